//! The entries of the classification indexes. They sort in matching order.

use std::cmp::Ordering;
use std::sync::Arc;

use api::flowcontrol::v1::{FlowSchema, PolicyRulesWithSubjects};

use super::is_all;
use super::target_index::is_too_large_to_index;

/// A FlowSchema with its place in the matching order.
#[derive(Debug)]
pub(crate) struct RankedSchema {
    /// The lowest rank is matched first. Names decide between equal ranks.
    pub(crate) rank: i64,
    /// A unique number, which classification returns when this FlowSchema matches.
    pub(crate) position: usize,
    pub(crate) object: Arc<FlowSchema>,
}

impl RankedSchema {
    pub(super) fn matching_order(&self, other: &Self) -> Ordering {
        let by_name = || self.object.metadata.name.cmp(&other.object.metadata.name);
        self.rank.cmp(&other.rank).then_with(by_name).then(self.position.cmp(&other.position))
    }
}

/// One rule of a FlowSchema.
#[derive(Debug, Clone)]
pub(super) struct IndexedRule {
    pub(super) schema: Arc<RankedSchema>,
    /// The index of the rule within its FlowSchema.
    pub(super) number: u32,
    /// The precomputed result for resource requests: `Some(true)` if the rule matches all of them,
    /// `Some(false)` if it matches none, and `None` if it must be evaluated. This avoids evaluating
    /// most rules, which would mean following about ten pointers each.
    pub(super) of_resources: Option<bool>,
    pub(super) is_too_large_to_index: bool,
}

impl IndexedRule {
    pub(super) fn all_of(schema: &Arc<RankedSchema>) -> impl Iterator<Item = Self> {
        schema.object.spec.rules.iter().zip(0..).map(|(rule, number)| Self {
            schema: Arc::clone(schema),
            number,
            of_resources: precompute_resource_match(rule),
            is_too_large_to_index: is_too_large_to_index(rule),
        })
    }

    pub(super) fn spec(&self) -> &PolicyRulesWithSubjects {
        &self.schema.object.spec.rules[self.number as usize]
    }
}

impl Ord for IndexedRule {
    fn cmp(&self, other: &Self) -> Ordering {
        self.schema.matching_order(&other.schema).then(self.number.cmp(&other.number))
    }
}

impl PartialOrd for IndexedRule {
    fn partial_cmp(&self, other: &Self) -> Option<Ordering> {
        Some(self.cmp(other))
    }
}

impl PartialEq for IndexedRule {
    fn eq(&self, other: &Self) -> bool {
        self.cmp(other).is_eq()
    }
}

impl Eq for IndexedRule {}

/// Returns `Some(true)` if the rule matches every resource request, `Some(false)` if it has no
/// resource rules, and `None` if the result depends on the request.
fn precompute_resource_match(rule: &PolicyRulesWithSubjects) -> Option<bool> {
    let matches_all = rule.resource_rules.iter().any(|rule| {
        let lists = [&rule.verbs, &rule.api_groups, &rule.resources, &rule.namespaces];
        rule.cluster_scope && lists.into_iter().all(|list| is_all(list))
    });
    (matches_all || rule.resource_rules.is_empty()).then_some(matches_all)
}
