//! An index that speeds up classification when one user or group has many rules. It looks up rules
//! by verb, API group, resource, namespace or path.

use std::collections::{BTreeMap, BTreeSet};

use api::flowcontrol::v1::{PolicyRulesWithSubjects, ResourcePolicyRule};

use super::indexed_rule::IndexedRule;
use super::{ResourceField, is_all};
use crate::digest::Target;

const FEW_SUBJECTS: usize = 8;
const FEW_VALUE_BYTES: usize = 256;

/// Whether a rule has both many subjects and long value lists. Indexing or evaluating such a rule
/// once per subject would cost too much.
pub(super) fn is_too_large_to_index(rule: &PolicyRulesWithSubjects) -> bool {
    let of_resources = rule
        .resource_rules
        .iter()
        .flat_map(|resource_rule| ResourceField::ALL.map(|field| field.values(resource_rule)))
        .flatten();
    let of_paths = rule
        .non_resource_rules
        .iter()
        .flat_map(|url_rule| url_rule.verbs.iter().chain(&url_rule.non_resource_urls));
    let mut bytes = of_resources.chain(of_paths).flat_map(|value| value.bytes().chain(*b","));
    rule.subjects.len() > FEW_SUBJECTS && bytes.nth(FEW_VALUE_BYTES).is_some()
}

/// Maps a request's verb, API group, resource, namespace or path to the rules that may match it.
#[derive(Debug, Clone, Default)]
pub(super) struct TargetIndex {
    /// One map per field of [`ResourceField::ALL`]. Each resource rule is indexed only under the
    /// field that was its most selective one when the rule was added.
    by_field: [BTreeMap<String, RulesOfValue>; 4],
    /// Rules with `*` in every field.
    of_any_resource: BTreeSet<IndexedRule>,
    /// Non-resource rules, keyed by URL pattern without any trailing `/` and `*` characters.
    by_path: BTreeMap<String, BTreeSet<IndexedRule>>,
    /// Unindexed rules (see [`is_too_large_to_index`]). They are candidates for every request.
    wide: BTreeSet<IndexedRule>,
}

/// The rules that are indexed under one value of a field, such as the verb `get`.
#[derive(Debug, Clone, Default)]
struct RulesOfValue {
    rules: BTreeSet<IndexedRule>,
    /// How often the indexed rules name the value, whichever field they are indexed under.
    uses: usize,
}

impl TargetIndex {
    pub(super) fn new(rules: &BTreeSet<IndexedRule>) -> Self {
        let mut index = Self::default();
        for rule in rules {
            index.count_uses(rule);
        }
        for rule in rules {
            index.insert_counted(rule);
        }
        index
    }

    /// Adds a rule that is not in the index.
    pub(super) fn insert(&mut self, rule: &IndexedRule) {
        self.count_uses(rule);
        self.insert_counted(rule);
    }

    /// Removes a rule that is in the index.
    pub(super) fn remove(&mut self, rule: &IndexedRule) {
        if rule.is_too_large_to_index {
            self.wide.remove(rule);
            return;
        }

        self.of_any_resource.remove(rule);
        for (field, keys) in rule.spec().resource_rules.iter().flat_map(keys_by_field) {
            let values = &mut self.by_field[field as usize];
            for key in keys {
                let Some(value) = values.get_mut(key) else { continue };
                value.rules.remove(rule);
                value.uses -= 1;
                if value.uses == 0 {
                    values.remove(key);
                }
            }
        }

        for key in path_keys(rule.spec()) {
            let Some(rules) = self.by_path.get_mut(key) else { continue };
            rules.remove(rule);
            if rules.is_empty() {
                self.by_path.remove(key);
            }
        }
    }

    fn count_uses(&mut self, rule: &IndexedRule) {
        if rule.is_too_large_to_index {
            return;
        }
        for (field, keys) in rule.spec().resource_rules.iter().flat_map(keys_by_field) {
            for key in keys {
                self.by_field[field as usize].entry(key.to_owned()).or_default().uses += 1;
            }
        }
    }

    /// Adds a rule for which [`Self::count_uses`] was called.
    fn insert_counted(&mut self, rule: &IndexedRule) {
        if rule.is_too_large_to_index {
            self.wide.insert(rule.clone());
            return;
        }
        for resource_rule in &rule.spec().resource_rules {
            let rarest = keys_by_field(resource_rule).min_by_key(|(field, keys)| {
                let values = &self.by_field[*field as usize];
                keys.iter().filter_map(|key| values.get(*key)).map(|value| value.uses).max()
            });
            let Some((field, keys)) = rarest else {
                self.of_any_resource.insert(rule.clone());
                continue;
            };
            for key in keys {
                if let Some(value) = self.by_field[field as usize].get_mut(key) {
                    value.rules.insert(rule.clone());
                }
            }
        }
        for key in path_keys(rule.spec()) {
            self.by_path.entry(key.to_owned()).or_default().insert(rule.clone());
        }
    }

    /// Returns sets of rules that may match `target`. Every rule that does match is in at least one
    /// set.
    pub(super) fn candidates(&self, target: &Target<'_>) -> Vec<&BTreeSet<IndexedRule>> {
        match target {
            Target::Resource(target) => {
                let values = [
                    target.namespace,
                    target.verb,
                    target.api_group,
                    without_subresource(target.resource),
                ];
                let lists = self.by_field.iter().zip(values);
                let lists = lists.filter_map(|(lists, value)| Some(&lists.get(value)?.rules));
                lists.chain([&self.of_any_resource, &self.wide]).collect()
            }
            Target::NonResource { path, .. } => {
                let parents = path.match_indices('/').map(|(end, _)| &path[..end]);
                let keys = parents.chain(["", path.trim_end_matches(['*', '/'])]);
                keys.filter_map(|key| self.by_path.get(key)).chain([&self.wide]).collect()
            }
        }
    }
}

fn path_keys(rule: &PolicyRulesWithSubjects) -> impl Iterator<Item = &str> {
    let patterns = rule.non_resource_rules.iter().flat_map(|rule| &rule.non_resource_urls);
    patterns.map(|pattern| pattern.trim_end_matches(['*', '/']))
}

/// The index keys of each field that is not the wildcard.
fn keys_by_field(rule: &ResourcePolicyRule) -> impl Iterator<Item = (ResourceField, Vec<&str>)> {
    ResourceField::ALL.into_iter().filter_map(|field| Some((field, index_keys(rule, field)?)))
}

/// The index keys for one field of a rule; `None` if the field is the wildcard.
fn index_keys(rule: &ResourcePolicyRule, field: ResourceField) -> Option<Vec<&str>> {
    let values = Some(field.values(rule)).filter(|values| !is_all(values))?;
    let values = values.iter().map(String::as_str);
    Some(match field {
        ResourceField::Scope => values.chain(rule.cluster_scope.then_some("")).collect(),
        ResourceField::Resources => values.map(without_subresource).collect(),
        ResourceField::Verbs | ResourceField::ApiGroups => values.collect(),
    })
}

fn without_subresource(resource: &str) -> &str {
    resource.split('/').next().unwrap_or_default()
}
