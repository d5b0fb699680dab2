//! Replays kube-apiserver's warnings for creates and updates.
//!
//! Each line of `data/warnings.jsonl` has a body to create and its warnings. Some also have an
//! update and its warnings.

use serde_json::{Value, json};

use crate::recorded::{defaulted, kind_of, prepare, resource_of};

#[test]
fn warnings_match_kube_apiservers() {
    let mut count = 0;
    for line in include_str!("../data/warnings.jsonl").lines() {
        let case: Value = serde_json::from_str(line).unwrap();
        let name = &case["name"];
        let resource = resource_of(&case["body"]);
        let mut new = defaulted(&case["body"]);
        let mut lines = kind_of(&resource).early_warnings(&new);
        prepare(&resource, &mut new, None);
        lines.extend(kind_of(&resource).warnings(&new, None));
        assert_eq!(json!(lines), case["warnings"], "{name}");
        if case["update"].is_object() {
            let mut changed = defaulted(&case["update"]);
            prepare(&resource, &mut changed, Some(&new));
            let lines = kind_of(&resource).warnings(&changed, Some(&new));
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
    for (api_version, kind) in [
        ("v1", "Pod"),
        ("v1", "Service"),
        ("v1", "PersistentVolume"),
        ("v1", "PersistentVolumeClaim"),
        ("apps/v1", "StatefulSet"),
        ("batch/v1", "CronJob"),
    ] {
        let resource = resource_of(&json!({"apiVersion": api_version, "kind": kind}));
        for object in &malformed {
            drop(kind_of(&resource).early_warnings(object));
            drop(kind_of(&resource).warnings(object, Some(object)));
            drop(kind_of(&resource).warnings(object, None));
        }
    }
}
