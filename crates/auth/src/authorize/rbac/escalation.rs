//! Escalation prevention: checks that a user already holds the permissions that a role grants.

use std::collections::{BTreeMap, BTreeSet};

use api::quote::go_quote;

use super::held::{HeldRules, Right};
use super::rule::PolicyRule;
use crate::authorize::UserRules;

/// Limits on the number of permissions in one role, and on the total bytes of their names. A rule
/// grants the product of its lists, so a few kilobytes can expand to billions.
const RIGHTS_MAX: usize = 100_000;
const RIGHTS_BYTES_MAX: usize = 16 << 20;
/// The maximum number of missing permissions that are reported.
const REPORTED_RIGHTS_MAX: usize = 2_000;

/// The rules expand to more permissions than the limit.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
#[error("the rules grant too many permissions to be compared with those currently held")]
pub struct TooManyRights;

/// The permissions in `rules` that `own` does not cover, one line per target, in kube-apiserver's
/// format. Empty if all are covered. At most `REPORTED_RIGHTS_MAX` permissions are listed.
///
/// # Errors
/// [`TooManyRights`]
pub fn uncovered(own: &UserRules, rules: &[PolicyRule]) -> Result<Vec<String>, TooManyRights> {
    let all = || rules.iter().flat_map(rights);
    if all().nth(RIGHTS_MAX).is_some() || all().map(Right::bytes).sum::<usize>() > RIGHTS_BYTES_MAX
    {
        return Err(TooManyRights);
    }

    let held = HeldRules::new(own);
    Ok(describe(all().filter(|right| !held.has(*right)).take(REPORTED_RIGHTS_MAX)))
}

/// Whether the rules allow every verb on every resource and path.
#[must_use]
pub fn has_every_right(own: &UserRules) -> bool {
    let held = HeldRules::new(own);
    held.has(Right::Resource { group: "*", resource: "*", name: None, verb: "*" })
        && held.has(Right::Path { path: "*", verb: "*" })
}

impl Right<'_> {
    fn bytes(self) -> usize {
        match self {
            Self::Resource { group, resource, name, verb } => {
                group.len() + resource.len() + name.map_or(0, str::len) + verb.len()
            }
            Self::Path { path, verb } => path.len() + verb.len(),
        }
    }
}

fn rights(rule: &PolicyRule) -> impl Iterator<Item = Right<'_>> {
    let names = || {
        let any = rule.resource_names.is_empty().then_some(None);
        rule.resource_names.iter().map(|name| Some(name.as_str())).chain(any)
    };
    // A rule without resources grants nothing in its API groups, so do not loop over them for each
    // verb.
    let groups = if rule.resources.is_empty() { &[] } else { rule.api_groups.as_slice() };
    rule.verbs.iter().flat_map(move |verb| {
        let resources = groups.iter().flat_map(move |group| {
            rule.resources.iter().flat_map(move |resource| {
                names().map(move |name| Right::Resource { group, resource, name, verb })
            })
        });
        resources.chain(rule.non_resource_urls.iter().map(move |path| Right::Path { path, verb }))
    })
}

/// Formats permissions as one line per target, with its verbs.
fn describe<'a>(rights: impl Iterator<Item = Right<'a>>) -> Vec<String> {
    let mut verbs: BTreeMap<String, Vec<String>> = BTreeMap::new();
    let mut seen = BTreeSet::new();
    for right in rights.filter(|right| seen.insert(*right)) {
        let (place, verb) = match right {
            Right::Resource { group, resource, name, verb } => {
                let name = name.map(|name| format!(", ResourceNames:[{}]", go_quote(name)));
                let place = format!(
                    "APIGroups:[{}], Resources:[{}]{}",
                    go_quote(group),
                    go_quote(resource),
                    name.unwrap_or_default()
                );
                (place, verb)
            }
            Right::Path { path, verb } => (format!("NonResourceURLs:[{}]", go_quote(path)), verb),
        };
        verbs.entry(place).or_default().push(go_quote(verb));
    }

    let line =
        |(place, verbs): (String, Vec<String>)| format!("{{{place}, Verbs:[{}]}}", verbs.join(" "));
    verbs.into_iter().map(line).collect()
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;
    use crate::authorize::ResourceRule;

    fn own(verbs: &[&str], resources: &[&str]) -> UserRules {
        let texts = |list: &[&str]| list.iter().map(|text| (*text).to_owned()).collect();
        let rule = ResourceRule {
            verbs: texts(verbs),
            api_groups: vec![String::new()],
            resources: texts(resources),
            resource_names: Vec::new(),
        };
        UserRules { resource_rules: vec![rule], ..UserRules::default() }
    }

    fn rules(value: serde_json::Value) -> Vec<PolicyRule> {
        serde_json::from_value(value).unwrap()
    }

    #[test]
    fn held_permissions_can_be_granted() {
        let wanted = rules(json!([{ "verbs": ["get"], "apiGroups": [""], "resources": ["pods"] }]));
        assert!(uncovered(&own(&["*"], &["pods"]), &wanted).unwrap().is_empty());
        assert!(uncovered(&own(&["get"], &["*"]), &wanted).unwrap().is_empty());
        assert!(uncovered(&UserRules::all(), &wanted).unwrap().is_empty());
    }

    #[test]
    fn missing_permissions_are_reported_by_resource() {
        let wanted = rules(json!([
            { "verbs": ["get", "list"], "apiGroups": [""], "resources": ["pods", "secrets"] },
            { "verbs": ["get"], "nonResourceURLs": ["/x"] },
        ]));
        assert_eq!(
            uncovered(&own(&["get"], &["pods"]), &wanted).unwrap(),
            [
                r#"{APIGroups:[""], Resources:["pods"], Verbs:["list"]}"#,
                r#"{APIGroups:[""], Resources:["secrets"], Verbs:["get" "list"]}"#,
                r#"{NonResourceURLs:["/x"], Verbs:["get"]}"#,
            ]
        );
    }

    #[test]
    fn specific_permissions_do_not_cover_a_wildcard() {
        let all = rules(json!([{ "verbs": ["*"], "apiGroups": [""], "resources": ["pods"] }]));
        assert_eq!(uncovered(&own(&["get", "list"], &["pods"]), &all).unwrap().len(), 1);
    }

    #[test]
    fn a_rule_of_a_trillion_permissions_is_rejected_unexpanded() {
        let list: Vec<String> = (0..1_000).map(|number| number.to_string()).collect();
        let rule =
            json!({ "verbs": list, "apiGroups": list, "resources": list, "resourceNames": list });
        assert_eq!(uncovered(&UserRules::all(), &rules(json!([rule]))), Err(TooManyRights));
    }

    #[test]
    fn all_verbs_in_one_group_are_not_every_permission() {
        assert!(has_every_right(&UserRules::all()));
        assert!(!has_every_right(&own(&["*"], &["*"])));
    }
}
