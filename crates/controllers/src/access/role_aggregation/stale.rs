//! Computes the rules that aggregated ClusterRoles should have.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use api::json::Fields as _;
use auth::authorize::rbac::AggregationRule;
use serde::Deserialize as _;
use serde_json::Value;

use super::has_own_rules;

/// Interns the rules of all roles. A role is then a list of indexes, and each distinct rule is
/// stored only once.
#[derive(Default)]
struct RuleTable {
    numbers: BTreeMap<String, usize>,
    rules: Vec<Arc<Value>>,
}

impl RuleTable {
    fn number(&mut self, rule: &Value) -> usize {
        // Stored rules have a canonical field order, so equal rules have equal JSON.
        *self.numbers.entry(rule.to_string()).or_insert_with(|| {
            self.rules.push(Arc::new(rule.clone()));
            self.rules.len() - 1
        })
    }
}

/// An aggregated ClusterRole. Roles are identified by their index in the list that is sorted by
/// name.
struct AggregatedRole {
    position: usize,
    /// The roles that it selects, without duplicates, ordered by selector and then by name.
    parts: Vec<usize>,
    has_own_rules: bool,
}

impl AggregatedRole {
    fn at(position: usize, roles: &[Value]) -> Option<Self> {
        let rule = AggregationRule::deserialize(&roles[position]["aggregationRule"]).ok()?;
        let labels = roles.iter().map(|role| role.member("metadata").member("labels"));
        let mut others: Vec<_> = labels.enumerate().filter(|(it, _)| *it != position).collect();
        let mut parts = Vec::new();
        for selector in rule.selectors() {
            let selected = others.extract_if(.., |(_, labels)| selector.matches(*labels));
            parts.extend(selected.map(|(part, _)| part));
        }
        Some(Self { position, parts, has_own_rules: has_own_rules(&roles[position]) })
    }

    /// The distinct rules of the selected roles, or `None` if this role needs no change.
    fn wanted(&self, rules: &[Vec<usize>]) -> Option<Vec<usize>> {
        let mut seen = BTreeSet::new();
        let all = self.parts.iter().flat_map(|part| &rules[*part]).copied();
        let wanted: Vec<_> = all.filter(|rule| seen.insert(*rule)).collect();
        let keeps_own = wanted.is_empty() && self.has_own_rules;
        (!keeps_own && wanted != rules[self.position]).then_some(wanted)
    }
}

/// The new rules of the out-of-date roles, by name. Aggregation can nest, so this iterates to a
/// fixed point, with at most one round for each aggregated role.
pub(super) fn stale_roles(mut roles: Vec<Value>) -> BTreeMap<String, Vec<Arc<Value>>> {
    roles.sort_by(|a, b| name(a).cmp(name(b)));
    let mut table = RuleTable::default();
    let numbered = |role: &Value| role.items("rules").iter().map(|it| table.number(it)).collect();
    let mut rules: Vec<Vec<usize>> = roles.iter().map(numbered).collect();
    let aggregated: Vec<_> =
        (0..roles.len()).filter_map(|it| AggregatedRole::at(it, &roles)).collect();

    let mut due: Vec<_> = aggregated.iter().collect();
    let mut stale = BTreeSet::new();
    for _ in 0..aggregated.len() {
        let changed: BTreeMap<_, _> =
            due.iter().filter_map(|it| Some((it.position, it.wanted(&rules)?))).collect();
        if changed.is_empty() {
            break;
        }
        due = aggregated
            .iter()
            .filter(|it| it.parts.iter().any(|part| changed.contains_key(part)))
            .collect();
        for (position, wanted) in changed {
            rules[position] = wanted;
            stale.insert(position);
        }
    }

    let rules_of =
        |role: usize| rules[role].iter().map(|it| Arc::clone(&table.rules[*it])).collect();
    stale.into_iter().map(|role| (name(&roles[role]).to_owned(), rules_of(role))).collect()
}

fn name(role: &Value) -> &str {
    role.member("metadata").text("name")
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    fn stale(roles: Vec<Value>) -> BTreeMap<String, Vec<Value>> {
        let copied = |rules: Vec<_>| rules.into_iter().map(Arc::unwrap_or_clone).collect();
        stale_roles(roles).into_iter().map(|(name, rules)| (name, copied(rules))).collect()
    }

    fn rule(verb: &str) -> Value {
        json!({ "verbs": [verb], "apiGroups": [""], "resources": ["pods"] })
    }

    fn source(name: &str, label: &str, verbs: &[&str]) -> Value {
        let rules: Vec<_> = verbs.iter().map(|verb| rule(verb)).collect();
        json!({ "metadata": { "name": name, "labels": { label: "true" } }, "rules": rules })
    }

    fn aggregated_role(name: &str, own: &str, parts: &str, rules: &[Value]) -> Value {
        json!({
            "metadata": { "name": name, "labels": { own: "true" } },
            "aggregationRule": { "clusterRoleSelectors": [{ "matchLabels": { parts: "true" } }] },
            "rules": rules,
        })
    }

    #[test]
    fn rules_are_aggregated_by_name_without_duplicates() {
        let stale = stale(vec![
            aggregated_role("view", "none", "to-view", &[]),
            source("b", "to-view", &["get", "list"]),
            source("a", "to-view", &["watch", "get"]),
            source("c", "to-edit", &["delete"]),
        ]);
        assert_eq!(stale["view"], [rule("watch"), rule("get"), rule("list")]);
        assert_eq!(stale.len(), 1);
    }

    #[test]
    fn aggregation_can_nest() {
        let stale = stale(vec![
            aggregated_role("admin", "none", "to-admin", &[]),
            aggregated_role("edit", "to-admin", "to-edit", &[]),
            source("x", "to-edit", &["get"]),
        ]);
        assert_eq!((&stale["admin"], &stale["edit"]), (&vec![rule("get")], &vec![rule("get")]));
    }

    #[test]
    fn extra_rules_are_removed_and_current_roles_are_unchanged() {
        let stale_role = aggregated_role("view", "none", "to-view", &[rule("get"), rule("own")]);
        let parts = source("x", "to-view", &["get"]);
        assert_eq!(stale(vec![stale_role, parts.clone()])["view"], [rule("get")]);
        let right = aggregated_role("view", "none", "to-view", &[rule("get")]);
        assert!(stale(vec![right, parts]).is_empty());
        assert!(stale(vec![aggregated_role("none", "none", "nothing", &[])]).is_empty());
    }

    #[test]
    fn aggregation_cycles_terminate() {
        let one = aggregated_role("one", "to-two", "to-one", &[rule("get")]);
        let two = aggregated_role("two", "to-one", "to-two", &[rule("list")]);
        assert!(stale(vec![one, two]).len() <= 2);
    }
}
