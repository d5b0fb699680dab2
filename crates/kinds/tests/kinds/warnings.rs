//! Replays kube-apiserver's warnings for creates and updates.
//!
//! Each line of `data/warnings.jsonl` has a body to create and its warnings. Some also have an
//! update and its warnings.

use kinds::{defaults, warnings};

use serde_json::{Value, json};

use crate::recorded::{defaulted, resource_of};

#[test]
fn warnings_match_kube_apiservers() {
    let mut count = 0;
    for line in include_str!("../data/warnings.jsonl").lines() {
        let case: Value = serde_json::from_str(line).unwrap();
        let name = &case["name"];
        let (group, kind, _) = resource_of(&case["body"]);
        let mut new = defaulted(&case["body"]);
        let mut lines = warnings::before_creation(group, kind, &new);
        defaults::prepare_create(group, kind, &mut new);
        lines.extend(warnings::of(group, kind, &new, None));
        assert_eq!(json!(lines), case["warnings"], "{name}");
        if case["update"].is_object() {
            let mut changed = defaulted(&case["update"]);
            defaults::prepare_update(group, kind, &mut changed, &new);
            let lines = warnings::of(group, kind, &changed, Some(&new));
            assert_eq!(json!(lines), case["update_warnings"], "update of {name}");
        }
        count += 1;
    }
    assert!(count >= 70, "{count}");
}

#[test]
fn malformed_objects_do_not_panic() {
    let malformed = [
        json!(null),
        json!([]),
        json!({"metadata": 1, "spec": [1]}),
        json!({"spec": {
        "containers": [null, 1, {"env": {}, "ports": [[]]}], "volumes": [1, {"projected": {"sources": [0]}}],
        "hostAliases": [{"ip": 5}], "template": [], "loadBalancerSourceRanges": ["x/y", 1]}}),
    ];
    for (group, kind) in [
        ("", "Pod"),
        ("", "Service"),
        ("", "PersistentVolume"),
        ("", "PersistentVolumeClaim"),
        ("apps", "StatefulSet"),
        ("batch", "CronJob"),
    ] {
        for object in &malformed {
            drop(warnings::before_creation(group, kind, object));
            drop(warnings::of(group, kind, object, Some(object)));
            drop(warnings::of(group, kind, object, None));
        }
    }
}
