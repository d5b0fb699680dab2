//! Replays recorded warnings: what kube-apiserver told the makers of objects, and those who changed
//! them.
//!
//! `data/warnings.jsonl` has a line for each: the body of a create and its warnings, and of some an
//! update of it and its warnings.

#![expect(clippy::unwrap_used, reason = "a panic fails the test, which is what it is for")]

use kinds::{defaults, warnings};
mod recorded;

use recorded::{filled, of_body};
use serde_json::{Value, json};

#[test]
fn everybody_is_told_what_kube_apiserver_tells_them() {
    let mut count = 0;
    for line in include_str!("data/warnings.jsonl").lines() {
        let case: Value = serde_json::from_str(line).unwrap();
        let name = &case["name"];
        let (group, kind, _) = of_body(&case["body"]);
        let mut new = filled(&case["body"]);
        let mut lines = warnings::before_creation(group, kind, &new);
        defaults::prepare_create(group, kind, &mut new);
        lines.extend(warnings::of(group, kind, &new, None));
        assert_eq!(json!(lines), case["warnings"], "{name}");
        if case["update"].is_object() {
            let mut changed = filled(&case["update"]);
            defaults::prepare_update(group, kind, &mut changed, &new);
            let lines = warnings::of(group, kind, &changed, Some(&new));
            assert_eq!(json!(lines), case["update_warnings"], "update of {name}");
        }
        count += 1;
    }
    assert!(count >= 70, "{count}");
}

#[test]
fn no_object_is_too_odd_to_be_looked_at() {
    let odd = [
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
        for object in &odd {
            drop(warnings::before_creation(group, kind, object));
            drop(warnings::of(group, kind, object, Some(object)));
            drop(warnings::of(group, kind, object, None));
        }
    }
}
