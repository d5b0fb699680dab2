//! Finds the FlowSchema that matches a request without scanning all FlowSchemas. Rules are indexed
//! by subject (user, group or service account), so only rules that apply to the requesting user are
//! evaluated.

use std::collections::BTreeMap;
use std::sync::{Arc, OnceLock};

use api::flowcontrol::v1::{FlowSchema, PolicyRulesWithSubjects};
use tuning::Tunable;

use super::target_index::{TargetIndex, is_too_large_to_index};
use super::{SERVICE_ACCOUNT_PREFIX, SubjectMatcher, is_all, target_matches};
use crate::digest::{RequestDigest, Target};

/// Finds the first FlowSchema that matches a request, using an index of the rules by subject.
#[derive(Debug, Default)]
pub struct Classifier {
    schemas: Vec<Arc<FlowSchema>>,
    subjects: SubjectIndex,
}

/// The FlowSchema that matches a request.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Claim {
    /// The FlowSchema's index in the list of FlowSchemas, which is sorted by matching precedence.
    pub position: usize,
    /// Whether all resource requests from this user are known to match this FlowSchema. That is the
    /// case if none of the evaluated rules depends on the verb, resource or namespace.
    pub of_all_resources: bool,
}

/// The number of rules per subject that are scanned linearly. If none of them matches, the
/// remaining rules are looked up in a [`TargetIndex`].
const FEW_RULES: Tunable = Tunable::new(16).at_least(0);

#[derive(Debug, Default)]
struct SubjectRules {
    list: Vec<IndexedRule>,
    /// Built lazily, when a request matches none of the first [`FEW_RULES`] rules.
    index: OnceLock<Box<TargetIndex>>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
struct IndexedRule {
    /// The index of the FlowSchema; `number` is the index of the rule within it.
    schema: usize,
    number: usize,
    /// The precomputed result for resource requests: `Some(true)` if the rule matches all of them,
    /// `Some(false)` if it matches none, and `None` if it must be evaluated. This avoids evaluating
    /// most rules, which would mean following about ten pointers each.
    of_resources: Option<bool>,
    is_too_large_to_index: bool,
}

/// Caches whether each large rule matches the current request, keyed by FlowSchema index and rule
/// index. Without it, a rule that names several of the user's groups would be evaluated repeatedly.
type RuleMatchCache = BTreeMap<(usize, usize), bool>;

#[derive(Debug, Default)]
struct SubjectIndex {
    everybody: SubjectRules,
    users: RulesByName,
    /// Rules for all service accounts of a namespace, keyed by `system:serviceaccount:NAMESPACE:`.
    user_name_prefixes: RulesByName,
    groups: RulesByName,
}

/// Maps a user or group name to its rules. The outer map is keyed by the name's length. Most names
/// share the prefix `system:`, so comparing lengths first avoids most string comparisons.
#[derive(Debug, Default)]
struct RulesByName(BTreeMap<usize, BTreeMap<String, SubjectRules>>);

impl RulesByName {
    fn entry(&mut self, name: String) -> &mut SubjectRules {
        self.0.entry(name.len()).or_default().entry(name).or_default()
    }

    fn get(&self, name: &str) -> Option<&SubjectRules> {
        self.0.get(&name.len())?.get(name)
    }
}

impl Classifier {
    /// Indexes `schemas`, which must be in matching order.
    #[must_use]
    pub fn new(schemas: Vec<Arc<FlowSchema>>) -> Self {
        let mut subjects = SubjectIndex::default();
        for (position, schema) in schemas.iter().enumerate() {
            for (number, rule) in schema.spec.rules.iter().enumerate() {
                let noted = IndexedRule {
                    schema: position,
                    number,
                    of_resources: precompute_resource_match(rule),
                    is_too_large_to_index: is_too_large_to_index(rule),
                };
                for subject in &rule.subjects {
                    subjects.add(SubjectMatcher::new(subject), noted);
                }
            }
        }
        Self { schemas, subjects }
    }

    /// Finds the first FlowSchema with a rule that matches the request (kube-apiserver's
    /// `matchesFlowSchema`). A FlowSchema without rules matches nothing.
    #[must_use]
    pub fn classify(&self, digest: &RequestDigest<'_>) -> Option<Claim> {
        let mut first = None;
        let mut evaluated = RuleMatchCache::new();
        let mut of_all_resources = matches!(digest.target, Target::Resource(_));
        for rules in self.subjects.rules_for_user(digest.user_name, digest.groups) {
            let is_earlier = |rule: &&IndexedRule| first.is_none_or(|first| rule.schema < first);
            let mut found =
                rules.list.iter().take(FEW_RULES.get()).take_while(is_earlier).find(|rule| {
                    of_all_resources &= rule.of_resources.is_some();
                    self.matches(rule, &digest.target, &mut evaluated)
                });
            if found.is_none() && rules.list.get(FEW_RULES.get()).filter(is_earlier).is_some() {
                of_all_resources = false;
                found = self
                    .find_rule_in_index(rules, &digest.target, &mut evaluated)
                    .filter(is_earlier);
            }
            first = found.map(|rule| rule.schema).or(first);
        }
        first.map(|position| Claim { position, of_all_resources })
    }

    /// Returns the FlowSchemas, sorted by matching precedence.
    #[must_use]
    pub fn schemas(&self) -> &[Arc<FlowSchema>] {
        &self.schemas
    }

    /// Finds the first matching rule through the subject's [`TargetIndex`].
    fn find_rule_in_index<'r>(
        &self,
        rules: &'r SubjectRules,
        target: &Target<'_>,
        evaluated: &mut RuleMatchCache,
    ) -> Option<&'r IndexedRule> {
        let index = rules.index.get_or_init(|| {
            let read = |rule: &IndexedRule| &self.schemas[rule.schema].spec.rules[rule.number];
            Box::new(TargetIndex::new(&rules.list.iter().map(read).collect::<Vec<_>>()))
        });
        let mut matches = |number: &&usize| self.matches(&rules.list[**number], target, evaluated);
        let lists = index.candidates(target).into_iter();
        rules.list.get(*lists.filter_map(|list| list.iter().find(&mut matches)).min()?)
    }

    fn matches(
        &self,
        rule: &IndexedRule,
        target: &Target<'_>,
        evaluated: &mut RuleMatchCache,
    ) -> bool {
        if let (Target::Resource(_), Some(matches)) = (target, rule.of_resources) {
            return matches;
        }
        let evaluate =
            || target_matches(&self.schemas[rule.schema].spec.rules[rule.number], target);
        match rule.is_too_large_to_index {
            true => *evaluated.entry((rule.schema, rule.number)).or_insert_with(evaluate),
            false => evaluate(),
        }
    }
}

/// Returns `Some(true)` if the rule matches every resource request, `Some(false)` if it has no
/// resource rules, and `None` if the result depends on the request.
fn precompute_resource_match(rule: &PolicyRulesWithSubjects) -> Option<bool> {
    let matches_all = rule.resource_rules.iter().any(|rule| {
        let lists = [&rule.verbs, &rule.api_groups, &rule.resources, &rule.namespaces];
        rule.cluster_scope && lists.into_iter().all(|list| is_all(list))
    });
    (matches_all || rule.resource_rules.is_empty()).then_some(matches_all)
}

impl SubjectIndex {
    fn add(&mut self, subject: SubjectMatcher, rule: IndexedRule) {
        let rules = match subject {
            SubjectMatcher::Nobody => return,
            SubjectMatcher::Everybody => &mut self.everybody,
            SubjectMatcher::User(name) => self.users.entry(name),
            SubjectMatcher::UserNamePrefix(prefix) => self.user_name_prefixes.entry(prefix),
            SubjectMatcher::Group(name) => self.groups.entry(name),
        };
        if rules.list.last() != Some(&rule) {
            rules.list.push(rule);
        }
    }

    /// The rule lists that apply to a user: one for each subject that the user matches.
    fn rules_for_user<'a>(
        &'a self,
        user_name: &str,
        groups: &'a [String],
    ) -> impl Iterator<Item = &'a SubjectRules> + use<'a> {
        let account = service_account_prefix(user_name);
        let account = account.and_then(|prefix| self.user_name_prefixes.get(prefix));
        let groups = groups.iter().filter_map(|group| self.groups.get(group));
        [Some(&self.everybody), self.users.get(user_name), account]
            .into_iter()
            .flatten()
            .chain(groups)
    }
}

/// The prefix `system:serviceaccount:NAMESPACE:` of a service account's user name.
fn service_account_prefix(user_name: &str) -> Option<&str> {
    let account = user_name.strip_prefix(SERVICE_ACCOUNT_PREFIX)?;
    let end = SERVICE_ACCOUNT_PREFIX.len() + account.find(':')? + 1;
    user_name.get(..end)
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;
    use serde_json::json;

    use super::*;
    use crate::test_support::{TestRequest, schema_for_user};

    fn subject(kind: usize, name: usize) -> serde_json::Value {
        let name = ["*", "a", "b", "c"][name % 4];
        match kind % 3 {
            0 => json!({ "kind": "User", "user": { "name": name } }),
            1 => json!({ "kind": "Group", "group": { "name": name } }),
            _ => json!({
                "kind": "ServiceAccount",
                "serviceAccount": { "namespace": "b", "name": name },
            }),
        }
    }

    fn schema(rules: &[(Vec<(usize, usize)>, bool)]) -> Arc<FlowSchema> {
        let rules: Vec<_> = rules
            .iter()
            .map(|(subjects, all_paths)| {
                let subjects: Vec<_> =
                    subjects.iter().map(|(kind, name)| subject(*kind, *name)).collect();
                let path = if *all_paths { "*" } else { "/elsewhere" };
                json!({
                    "subjects": subjects,
                    "nonResourceRules": [{ "verbs": ["*"], "nonResourceURLs": [path] }],
                })
            })
            .collect();
        Arc::new(serde_json::from_value(json!({ "spec": { "rules": rules } })).unwrap())
    }

    /// The reference implementation: a linear scan of all rules.
    fn linear_scan(schemas: &[Arc<FlowSchema>], digest: &RequestDigest<'_>) -> Option<usize> {
        schemas.iter().position(|schema| {
            schema.spec.rules.iter().any(|rule| {
                let is_one =
                    |subject| SubjectMatcher::new(subject).matches(digest.user_name, digest.groups);
                rule.subjects.iter().any(is_one) && target_matches(rule, &digest.target)
            })
        })
    }

    fn wildcard_or_subset_of(
        values: &'static [&'static str],
    ) -> impl Strategy<Value = Vec<&'static str>> {
        prop_oneof![1 => Just(vec!["*"]), 6 => prop::sample::subsequence(values, 0..3)]
    }

    fn arbitrary_schema_for_all_users() -> impl Strategy<Value = Arc<FlowSchema>> {
        let lists = (
            wildcard_or_subset_of(&["get", "list", "create"]),
            wildcard_or_subset_of(&["", "apps", "batch"]),
            wildcard_or_subset_of(&["pods", "pods/status", "jobs"]),
            wildcard_or_subset_of(&["a", "b", "c"]),
            wildcard_or_subset_of(&[
                "/a", "/a/", "/a/*", "/a/b", "/a/b/*", "/ab", "/b", "/c", "/d", "/e",
            ]),
        );
        // Occasionally repeat the subjects and verbs 20 times, to also test rules for which
        // `is_too_large_to_index` is true.
        let copies = prop_oneof![9 => Just(1_usize), 1 => Just(20)];
        (lists, any::<bool>(), copies).prop_map(|(lists, scope, copies)| {
            let (verbs, groups, resources, namespaces, paths) = lists;
            let verbs = verbs.repeat(copies);
            let rule = json!({
                "subjects": vec![subject(0, 0); copies],
                "resourceRules": [{
                    "verbs": verbs, "apiGroups": groups, "resources": resources,
                    "namespaces": namespaces, "clusterScope": scope,
                }],
                "nonResourceRules": [{ "verbs": verbs, "nonResourceURLs": paths }],
            });
            Arc::new(serde_json::from_value(json!({ "spec": { "rules": [rule] } })).unwrap())
        })
    }

    proptest! {
        #[test]
        fn the_target_index_agrees_with_a_linear_scan(
            schemas in prop::collection::vec(arbitrary_schema_for_all_users(), 0..40),
            verb in prop::sample::select(&["get", "list"][..]),
            subresource in prop::sample::select(&["", "status"][..]),
            namespace in prop::sample::select(&["", "a", "z"][..]),
            path in prop::sample::select(&["/", "/a", "/a/", "/a/b", "/a/b/c", "/ab", "/z"][..]),
        ) {
            let schemas = [vec![schema(&[(vec![(0, 0)], false)]); FEW_RULES.get()], schemas].concat();
            let classifier = Classifier::new(schemas.clone());
            let resource = crate::digest::ResourceTarget {
                verb, api_group: "", resource: "pods", subresource, namespace, name: "",
            };
            for target in [Target::Resource(resource), Target::NonResource { verb, path }] {
                let digest = RequestDigest { user_name: "a", groups: &[], target };
                let found = classifier.classify(&digest).map(|claim| claim.position);
                prop_assert_eq!(found, linear_scan(&schemas, &digest));
            }
        }

        #[test]
        fn the_first_matching_flow_schema_is_found(
            schemas in prop::collection::vec(
                prop::collection::vec(
                    (prop::collection::vec((0..3_usize, 0..4_usize), 0..3), any::<bool>()),
                    0..3,
                ),
                0..12,
            ),
            user in 0..4_usize,
            groups in prop::collection::vec(0..4_usize, 0..3),
        ) {
            let schemas: Vec<_> = schemas.iter().map(|rules| schema(rules)).collect();
            let user_name =
                ["a", "system:serviceaccount:b:c", "system:serviceaccount:bb:c", "b"][user];
            let groups: Vec<_> =
                groups.iter().map(|group| ["a", "b", "c", "d"][*group].to_owned()).collect();
            let target = Target::NonResource { verb: "get", path: "/here" };
            let digest = RequestDigest { user_name, groups: &groups, target };
            let expected = linear_scan(&schemas, &digest);
            let claim = Classifier::new(schemas).classify(&digest);
            prop_assert_eq!(claim.map(|claim| claim.position), expected);
        }
    }

    #[test]
    fn a_match_is_cacheable_unless_an_earlier_rule_depends_on_the_verb() {
        let all = schema_for_user("a", "any");
        let only_paths = schema(&[(vec![(0, 0)], true)]);
        let mut only_lists = FlowSchema::clone(&all);
        only_lists.spec.rules[0].resource_rules[0].verbs = vec!["list".to_owned()];
        for (first, of_all_resources) in [(only_paths, true), (Arc::new(only_lists), false)] {
            let classifier = Classifier::new(vec![first, Arc::clone(&all)]);
            let claim = classifier.classify(&TestRequest::by("a").digest());
            assert_eq!(claim, Some(Claim { position: 1, of_all_resources }));
        }
    }
}
