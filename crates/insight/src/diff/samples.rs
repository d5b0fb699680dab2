//! Searches the requests that a clause matches, without trying each combination of its values.
//!
//! As in lint, a wildcard stands for a familiar value and for one that no rule names. That loses
//! nothing: an earlier rule that matches the unnamed value matches every other value too.

use std::ops::ControlFlow;

use apf::classify::{ResourceField, list_matches};
use api::flowcontrol::v1::ResourcePolicyRule;
use auth::request_info::RequestInfo;

use crate::lint::clause::{RuleClause, sample_values};
use crate::request::parse_request;

/// A request that flow control classifies, without its user.
pub(super) struct Sample {
    pub(super) method: String,
    pub(super) uri: String,
    pub(super) info: RequestInfo,
}

/// Calls `visit` with requests that `clause` matches, until it breaks with a result. To continue,
/// `visit` returns a clause that matches the request, and whose other requests need no visit.
pub(super) fn search<'c, T>(
    clause: RuleClause<'_>,
    unnamed: &str,
    mut visit: impl FnMut(Sample) -> ControlFlow<T, &'c RuleClause<'c>>,
) -> Option<T> {
    if let RuleClause::Path(mut rule) = clause {
        // All paths below `/api/v1/*` are those of resources, except `/api/v1/` itself.
        let urls = &mut rule.to_mut().non_resource_urls;
        let directories = urls.iter().filter_map(|url| url.strip_suffix("/*"));
        let directories: Vec<String> = directories.map(|path| format!("{path}/")).collect();
        urls.extend(directories);

        // Paths have few samples, so all are tried.
        let clause = RuleClause::Path(rule);
        return samples(&clause, unnamed).find_map(|sample| visit(sample).break_value());
    }

    let mut remaining = vec![clause];
    while let Some(part) = remaining.pop() {
        let Some(sample) = samples(&part, unnamed).next() else { continue };
        match (visit(sample), &part) {
            (ControlFlow::Break(found), _) => return Some(found),
            (ControlFlow::Continue(RuleClause::Resource(done)), RuleClause::Resource(part)) => {
                remaining.extend(subtract(part, done, unnamed).into_iter().map(RuleClause::from));
            }
            (ControlFlow::Continue(_), _) => {}
        }
    }
    None
}

fn samples<'s>(clause: &'s RuleClause<'_>, unnamed: &'s str) -> impl Iterator<Item = Sample> {
    clause.sample_requests(unnamed).filter_map(move |(method, uri)| {
        let (info, _) = parse_request(method, &uri).ok()?;
        let is_classified =
            info.is_subject_to_flow_control() && clause.matches(&info.flow_control_target());
        is_classified.then(|| Sample { method: method.to_ascii_uppercase(), uri, info })
    })
}

/// Splits the samples of `rule` that `other` does not match into rules that do not overlap. Each
/// of these differs from `other` in one field, and agrees with it in the fields before that one.
fn subtract(
    rule: &ResourcePolicyRule,
    other: &ResourcePolicyRule,
    unnamed: &str,
) -> Vec<ResourcePolicyRule> {
    let mut parts = Vec::new();
    let mut overlap = rule.clone();
    if rule.cluster_scope && !other.cluster_scope {
        parts.push(ResourcePolicyRule { namespaces: Vec::new(), ..rule.clone() });
        overlap.cluster_scope = false;
    }

    for field in ResourceField::ALL {
        let (shared, own): (Vec<String>, Vec<String>) = sample_values(rule, field, unnamed)
            .map(str::to_owned)
            .partition(|value| list_matches(field.values(other), value));
        if !own.is_empty() {
            let mut part = overlap.clone();
            *values_mut(&mut part, field) = own;
            part.cluster_scope &= field != ResourceField::Scope;
            parts.push(part);
        }
        *values_mut(&mut overlap, field) = shared;
    }
    parts
}

fn values_mut(rule: &mut ResourcePolicyRule, field: ResourceField) -> &mut Vec<String> {
    match field {
        ResourceField::Scope => &mut rule.namespaces,
        ResourceField::Verbs => &mut rule.verbs,
        ResourceField::ApiGroups => &mut rule.api_groups,
        ResourceField::Resources => &mut rule.resources,
    }
}
