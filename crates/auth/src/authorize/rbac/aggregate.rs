//! The index of ClusterRoles, including aggregated ones such as `admin`, `edit` and `view`. The
//! roles that an aggregated role selects are called its parts.
//!
//! The rules of an aggregated role are computed lazily: the first lookup after a change finds its
//! parts in an index of labels. So a change of one role updates no other role, and takes effect in
//! all aggregated roles at once.

use std::collections::btree_map::Entry;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use api::selector::Selector;
use parking_lot::Mutex;

use super::name_key::NameKey;
use super::objects::{LabelSelector, Role};
use super::roles::Rules;
use super::rule::PolicyRule;

/// Returns the rules of the ClusterRole `name`. An aggregated role includes the rules of the roles
/// that it selects.
///
/// The selected roles are taken in the order of their names, and duplicate rules are dropped. An
/// aggregated role can itself be selected by another.
#[must_use]
pub fn effective_rules(cluster_roles: &[Role], name: &str) -> Vec<PolicyRule> {
    ClusterRoles::of(cluster_roles).effective_rules(name)
}

/// A ClusterRole, ready for lookups.
#[derive(Debug)]
pub(super) struct ClusterRole {
    name: Arc<str>,
    key: NameKey,
    labels: BTreeMap<String, String>,
    content: RoleContent,
}

#[derive(Debug)]
enum RoleContent {
    Rules(Rules),
    /// An aggregated role: its stored rules, its selectors, and the cached rules of its parts. The
    /// stored rules apply in addition to those of the parts, until a controller replaces them.
    Aggregation(Rules, Vec<PartSelector>, Mutex<Option<CachedParts>>),
}

/// The cached rules of an aggregated role's parts. They are valid while `changes` equals
/// `ClusterRoles::changes`.
#[derive(Debug)]
struct CachedParts {
    changes: u64,
    rules: Arc<[Rules]>,
}

#[derive(Debug)]
struct PartSelector {
    selector: Selector,
    /// A label that every selected role must have, to narrow the search: its key and its allowed
    /// values. An empty set allows any value.
    required: Option<(String, BTreeSet<String>)>,
}

impl ClusterRole {
    pub(super) fn new(role: Role) -> Self {
        let content = match &role.aggregation_rule {
            Some(rule) => RoleContent::Aggregation(
                role.rules.into(),
                rule.distinct_selectors().map(PartSelector::new).collect(),
                Mutex::default(),
            ),
            None => RoleContent::Rules(role.rules.into()),
        };
        let key = NameKey::of(&role.metadata.name);
        Self { name: role.metadata.name.into(), key, labels: role.metadata.labels, content }
    }

    /// For each of the role's selectors, the key of the label that the selector requires, if any.
    fn required_keys(&self) -> impl Iterator<Item = Option<String>> {
        let selectors = match &self.content {
            RoleContent::Rules(_) => &[][..],
            RoleContent::Aggregation(_, selectors, _) => selectors,
        };
        selectors.iter().map(|it| it.required.as_ref().map(|(key, _)| key.clone()))
    }
}

impl PartSelector {
    fn new(selector: &LabelSelector) -> Self {
        let label = selector.match_labels.first_key_value();
        let required = label
            .map(|(key, value)| (key.clone(), BTreeSet::from([value.clone()])))
            .or_else(|| {
                selector.match_expressions.iter().find_map(|it| match it.operator.as_str() {
                    "In" => Some((it.key.clone(), it.values.iter().cloned().collect())),
                    "Exists" => Some((it.key.clone(), BTreeSet::new())),
                    _ => None,
                })
            });
        Self { selector: selector.to_selector(), required }
    }
}

type ByKey = BTreeMap<NameKey, Arc<ClusterRole>>;

/// All ClusterRoles.
#[derive(Debug, Default)]
pub(crate) struct ClusterRoles {
    /// The number of changes of roles that a selector may match. It invalidates the cached parts.
    changes: u64,
    /// How many selectors require each label key. `None` counts those that require no label.
    selectors_by_key: BTreeMap<Option<String>, usize>,
    by_name: BTreeMap<Arc<str>, Arc<ClusterRole>>,
    /// The roles by label key, and then by label value.
    by_label: BTreeMap<String, BTreeMap<String, ByKey>>,
}

impl ClusterRoles {
    pub(crate) fn of(roles: &[Role]) -> Self {
        let mut all = Self::default();
        for role in roles {
            all.put(Arc::new(ClusterRole::new(role.clone())));
        }
        all
    }

    /// Adds a role, and returns the previous role of that name.
    pub(super) fn put(&mut self, role: Arc<ClusterRole>) -> Option<Arc<ClusterRole>> {
        let replaced = self.remove(&role.name);
        for key in role.required_keys() {
            *self.selectors_by_key.entry(key).or_default() += 1;
        }
        self.invalidate_cached_parts(&role);

        for (key, value) in &role.labels {
            let roles = self.by_label.entry(key.clone()).or_default().entry(value.clone());
            roles.or_default().insert(role.key.clone(), Arc::clone(&role));
        }
        self.by_name.insert(Arc::clone(&role.name), role);
        replaced
    }

    pub(super) fn remove(&mut self, name: &str) -> Option<Arc<ClusterRole>> {
        let role = self.by_name.remove(name)?;
        self.invalidate_cached_parts(&role);

        for key in role.required_keys() {
            let Entry::Occupied(mut count) = self.selectors_by_key.entry(key) else { continue };
            *count.get_mut() -= 1;
            if *count.get() == 0 {
                count.remove();
            }
        }

        for (key, value) in &role.labels {
            let Some(by_value) = self.by_label.get_mut(key) else { continue };
            let Some(roles) = by_value.get_mut(value) else { continue };
            roles.remove(&role.key);
            if roles.is_empty() {
                by_value.remove(value);
            }
            if by_value.is_empty() {
                self.by_label.remove(key);
            }
        }
        Some(role)
    }

    /// Invalidates the cached parts of all aggregated roles, unless no selector can match `role`.
    fn invalidate_cached_parts(&mut self, role: &ClusterRole) {
        let mut keys = role.labels.keys().cloned().map(Some).chain([None]);
        self.changes += u64::from(keys.any(|key| self.selectors_by_key.contains_key(&key)));
    }

    /// Whether any rule of a role passes the test; `None` if there is no such role.
    pub(super) fn any(&self, name: &str, test: impl Fn(&PolicyRule) -> bool) -> Option<bool> {
        let role = self.by_name.get(name)?;
        Some(match &role.content {
            RoleContent::Rules(rules) => rules.iter().any(test),
            RoleContent::Aggregation(..) => {
                self.parts(role).rules.iter().any(|it| it.iter().any(&test))
            }
        })
    }

    /// The rules of a role; `None` if there is no such role.
    pub(super) fn find(&self, name: &str) -> Option<RuleSnapshot> {
        Some(self.parts(self.by_name.get(name)?))
    }

    pub(crate) fn effective_rules(&self, name: &str) -> Vec<PolicyRule> {
        self.find(name).map(|parts| parts.iter().cloned().collect()).unwrap_or_default()
    }

    fn parts(&self, role: &ClusterRole) -> RuleSnapshot {
        let found = match &role.content {
            RoleContent::Rules(rules) => return RuleSnapshot::of(rules),
            RoleContent::Aggregation(.., found) => found,
        };
        let mut found = found.lock();
        found.take_if(|found| found.changes != self.changes);
        let search = || CachedParts { changes: self.changes, rules: self.search(role).into() };
        RuleSnapshot {
            rules: Arc::clone(&found.get_or_insert_with(search).rules),
            is_aggregated: true,
        }
    }

    /// A role's stored rules, and then those of its parts, depth first and in the order of their
    /// names. Aggregation can nest and form cycles, so each role is visited once.
    fn search(&self, role: &ClusterRole) -> Vec<Rules> {
        let mut waiting = vec![role];
        let mut visited = BTreeSet::new();
        let mut found = Vec::new();
        // Many roles may have the same selector, whose parts need to be found only once.
        let mut followed = BTreeMap::new();

        while let Some(role) = waiting.pop() {
            if !visited.insert(std::ptr::from_ref(role)) {
                continue;
            }
            match &role.content {
                RoleContent::Rules(rules) => found.push(Arc::clone(rules)),
                RoleContent::Aggregation(own, selectors, _) => {
                    if !own.is_empty() {
                        found.push(Arc::clone(own));
                    }
                    let mut parts = BTreeMap::new();
                    for part in selectors {
                        if followed.insert(&part.required, &part.selector) != Some(&part.selector) {
                            self.select(part, &mut parts);
                        }
                    }
                    let parts = parts.into_values().rev();
                    waiting
                        .extend(parts.filter(|part| !visited.contains(&std::ptr::from_ref(*part))));
                }
            }
        }

        found
    }

    fn select<'a>(
        &'a self,
        part: &PartSelector,
        selected: &mut BTreeMap<&'a NameKey, &'a ClusterRole>,
    ) {
        let consider = |role: &'a Arc<ClusterRole>| {
            if part.selector.matches(&role.labels) {
                selected.insert(&role.key, role);
            }
        };

        let Some((key, values)) = &part.required else {
            return self.by_name.values().for_each(consider);
        };
        let Some(by_value) = self.by_label.get(key) else { return };
        if values.is_empty() {
            by_value.values().flat_map(ByKey::values).for_each(consider);
        } else {
            let listed = values.iter().filter_map(|value| by_value.get(value));
            listed.flat_map(ByKey::values).for_each(consider);
        }
    }
}

/// A snapshot of a role's rules, which can be read after the policy's lock is released.
pub(super) struct RuleSnapshot {
    rules: Arc<[Rules]>,
    is_aggregated: bool,
}

impl RuleSnapshot {
    pub(super) fn of(rules: &Rules) -> Self {
        Self { rules: Arc::new([Arc::clone(rules)]), is_aggregated: false }
    }

    /// Iterates over the rules. Duplicates are skipped only for an aggregated role.
    pub(super) fn iter(&self) -> impl Iterator<Item = &PolicyRule> {
        let mut seen = BTreeSet::new();
        let all = self.rules.iter().flat_map(|rules| rules.iter());
        all.filter(move |rule| !self.is_aggregated || seen.insert(*rule))
    }
}

#[cfg(test)]
mod tests {
    use serde::Deserialize as _;
    use serde_json::{Value, json};

    use super::*;

    /// Builds a ClusterRole. Without selectors, it has one rule, whose verb is the role's name.
    fn role(name: &str, label: &str, selectors: Option<Value>) -> Role {
        let rule = selectors.map(|it| json!({ "clusterRoleSelectors": it }));
        let rules = rule.is_none().then(|| json!([{ "verbs": [name] }]));
        let role = json!({ "metadata": { "name": name, "labels": { "of": label } },
            "rules": rules, "aggregationRule": rule });
        Role::deserialize(role).unwrap()
    }

    fn whole(name: &str, label: &str) -> Role {
        role(name, label, Some(json!([{ "matchLabels": { "of": name } }])))
    }

    fn verbs(all: &ClusterRoles, name: &str) -> String {
        all.effective_rules(name).into_iter().flat_map(|rule| rule.verbs).collect()
    }

    #[test]
    fn a_changed_part_changes_every_role_that_reaches_it_also_in_a_cycle() {
        let parts = [role("a", "x", None), role("b", "y", None), role("z", "x", None)];
        let mut all = ClusterRoles::of(&[&parts[..], &[whole("x", "y"), whole("y", "x")]].concat());
        assert_eq!([verbs(&all, "x"), verbs(&all, "y")], ["abz", "baz"]);
        all.put(Arc::new(ClusterRole::new(role("a", "none", None))));
        all.remove("z");
        assert_eq!([verbs(&all, "x"), verbs(&all, "y")], ["b", "b"]);
        for name in ["a", "b", "x", "y"] {
            assert!(all.remove(name).is_some());
        }
        assert!(all.by_label.is_empty() && all.selectors_by_key.is_empty());
    }

    #[test]
    fn only_a_role_that_a_selector_can_match_causes_a_new_search() {
        let mut all = ClusterRoles::of(&[role("a", "x", None), whole("x", "none")]);
        let mut unlabeled = role("b", "x", None);
        let before = all.find("x").unwrap();
        unlabeled.metadata.labels.clear();
        all.put(Arc::new(ClusterRole::new(unlabeled)));
        assert!(Arc::ptr_eq(&before.rules, &all.find("x").unwrap().rules));

        let without =
            json!([{ "matchExpressions": [{ "key": "of", "operator": "DoesNotExist" }] }]);
        all.put(Arc::new(ClusterRole::new(role("y", "none", Some(without)))));
        assert_eq!(verbs(&all, "y"), "b");
        all.remove("b");
        assert_eq!(verbs(&all, "y"), "");
    }

    #[test]
    fn the_index_finds_what_each_operator_selects() {
        for (operator, values, expected) in [
            ("In", json!(["2", "1"]), "ab"),
            ("In", json!([]), ""),
            ("NotIn", json!(["1"]), "bc"),
            ("Exists", json!([]), "abc"),
            ("DoesNotExist", json!([]), ""),
        ] {
            let expression = json!({ "key": "of", "operator": operator, "values": values });
            let whole = role("whole", "1", Some(json!([{ "matchExpressions": [expression] }])));
            let roles = [role("a", "1", None), role("b", "2", None), role("c", "3", None), whole];
            assert_eq!(verbs(&ClusterRoles::of(&roles), "whole"), expected, "{operator}");
        }
    }
}
