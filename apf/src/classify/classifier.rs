//! Classifies requests with a fixed list of FlowSchemas.

use std::sync::Arc;

use api::flowcontrol::v1::FlowSchema;

use super::{RankedSchema, SubjectIndex};
use crate::digest::RequestDigest;

/// Finds the first FlowSchema that matches a request, using an index of the rules by subject.
#[derive(Debug, Default)]
pub(crate) struct Classifier {
    schemas: Vec<Arc<FlowSchema>>,
    subjects: SubjectIndex,
}

/// The FlowSchema that matches a request.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Claim {
    /// The FlowSchema's index in the list that was searched, such as `Classifier::schemas`.
    pub position: usize,
    /// Whether all resource requests from this user are known to match this FlowSchema. This is
    /// false for a non-resource request, if an evaluated rule depends on the request's target, or
    /// if the user has so many rules that they had to be looked up by target.
    pub of_all_resources: bool,
}

impl Classifier {
    /// Indexes `schemas`, which must be in matching order.
    #[must_use]
    pub(crate) fn new(schemas: Vec<Arc<FlowSchema>>) -> Self {
        let mut subjects = SubjectIndex::default();
        for ((position, object), rank) in schemas.iter().cloned().enumerate().zip(0..) {
            subjects.insert(&Arc::new(RankedSchema { rank, position, object }));
        }
        Self { schemas, subjects }
    }

    /// Finds the first FlowSchema with a rule that matches the request (kube-apiserver's
    /// `matchesFlowSchema`). A FlowSchema without rules matches nothing.
    #[must_use]
    pub(crate) fn classify(&self, digest: &RequestDigest<'_>) -> Option<Claim> {
        self.subjects.classify(digest)
    }

    /// Returns the FlowSchemas, sorted by matching precedence.
    #[must_use]
    pub(crate) fn schemas(&self) -> &[Arc<FlowSchema>] {
        &self.schemas
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;
    use serde_json::json;

    use super::*;
    use crate::classify::subject_index::FEW_RULES;
    use crate::classify::{SubjectMatcher, target_matches};
    use crate::digest::Target;
    use crate::test_support::{
        TestRequest, arbitrary_schema_for_all_users, schema_for_user, subject,
    };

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
