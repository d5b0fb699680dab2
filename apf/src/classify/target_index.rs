//! An index that speeds up classification when one user or group has many rules. It looks up rules
//! by verb, API group, resource, namespace or path.

use std::collections::BTreeMap;

use api::flowcontrol::v1::{PolicyRulesWithSubjects, ResourcePolicyRule};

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
    let mut bytes = of_resources.chain(of_paths).flat_map(|value| value.bytes().chain([b',']));
    rule.subjects.len() > FEW_SUBJECTS && bytes.nth(FEW_VALUE_BYTES).is_some()
}

/// Maps a request's verb, API group, resource, namespace or path to the rules that may match it.
/// Each list holds rule indexes in ascending order.
#[derive(Debug, Default)]
pub(super) struct TargetIndex {
    /// One map per field of [`ResourceField::ALL`]. Each resource rule is indexed only under its
    /// most selective field.
    by_field: [BTreeMap<String, Vec<usize>>; 4],
    /// Rules with `*` in every field.
    of_any_resource: Vec<usize>,
    /// Non-resource rules, keyed by URL pattern without its trailing `/*`.
    by_path: BTreeMap<String, Vec<usize>>,
    /// Unindexed rules (see [`is_too_large_to_index`]). They are candidates for every request.
    wide: Vec<usize>,
}

impl TargetIndex {
    pub(super) fn new(rules: &[&PolicyRulesWithSubjects]) -> Self {
        let mut uses: BTreeMap<(ResourceField, &str), usize> = BTreeMap::new();
        for rule in rules
            .iter()
            .filter(|rule| !is_too_large_to_index(rule))
            .flat_map(|rule| &rule.resource_rules)
        {
            for field in ResourceField::ALL {
                for key in index_keys(rule, field).unwrap_or_default() {
                    *uses.entry((field, key)).or_default() += 1;
                }
            }
        }
        let mut index = Self::default();
        for (number, rule) in rules.iter().enumerate() {
            if is_too_large_to_index(rule) {
                index.wide.push(number);
                continue;
            }
            for rule in &rule.resource_rules {
                let named = ResourceField::ALL.into_iter();
                let named = named.filter_map(|field| Some((field, index_keys(rule, field)?)));
                let rarest = named.min_by_key(|(field, keys)| {
                    keys.iter().filter_map(|key| uses.get(&(*field, *key))).max().copied()
                });
                let Some((field, keys)) = rarest else {
                    index.of_any_resource.push(number);
                    continue;
                };
                for key in keys {
                    index.by_field[field as usize].entry(key.to_owned()).or_default().push(number);
                }
            }
            for pattern in rule.non_resource_rules.iter().flat_map(|rule| &rule.non_resource_urls) {
                let key = pattern.trim_end_matches(['*', '/']).to_owned();
                index.by_path.entry(key).or_default().push(number);
            }
        }
        // A rule that repeats a value was added to the same list several times. Remove the
        // duplicates, because one evaluation covers the whole rule.
        let keyed =
            index.by_field.iter_mut().chain([&mut index.by_path]).flat_map(BTreeMap::values_mut);
        keyed.chain([&mut index.of_any_resource]).for_each(Vec::dedup);
        index
    }

    /// Returns lists of the indexes of rules that may match `target`. Every rule that does match is
    /// in at least one list.
    pub(super) fn candidates(&self, target: &Target<'_>) -> Vec<&Vec<usize>> {
        match target {
            Target::Resource(target) => {
                let values = [
                    target.namespace,
                    target.verb,
                    target.api_group,
                    without_subresource(target.resource),
                ];
                let lists = self.by_field.iter().zip(values);
                let lists = lists.filter_map(|(lists, value)| lists.get(value));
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
