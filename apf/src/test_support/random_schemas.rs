//! FlowSchemas and subjects for property tests.

use std::sync::Arc;

use api::flowcontrol::v1::FlowSchema;
use proptest::prelude::*;
use serde_json::json;

pub(crate) fn subject(kind: usize, name: usize) -> serde_json::Value {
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

fn wildcard_or_subset_of(
    values: &'static [&'static str],
) -> impl Strategy<Value = Vec<&'static str>> {
    prop_oneof![1 => Just(vec!["*"]), 6 => prop::sample::subsequence(values, 0..3)]
}

pub(crate) fn arbitrary_schema_for_all_users() -> impl Strategy<Value = Arc<FlowSchema>> {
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
