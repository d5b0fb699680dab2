//! Replays kube-apiserver's PodSecurity results for pods at both levels and every version.

use kinds::admission::pod_security::{
    Pod, Standard, Version, check, details, read_fields, reasons, tested_fields,
};
use serde_json::{Value, json};

use crate::recorded::{defaulted, prepare, resource_of};

/// The highest minor version in the recording.
const LAST_MINOR: u64 = 38;

/// A pod after decoding, defaulting and preparation.
fn pod(body: &Value) -> Value {
    let mut object = body.clone();
    object["apiVersion"] = "v1".into();
    object["kind"] = "Pod".into();
    let resource = resource_of(&object);
    let mut object = defaulted(&object);
    prepare(&resource, &mut object, None);
    object
}

/// The PodSecurity violations at a level, as `[version, message]` for each version at which the
/// message changes. This is the recording's format.
fn results(level: &str, pod: &Value) -> Value {
    let minors = (0..=LAST_MINOR).map(Version::Minor);
    let mut runs: Vec<(String, Value)> = Vec::new();
    for version in minors.chain([Version::Latest]) {
        let standard = Standard { level: level.parse().unwrap(), version };
        let findings = check(features::Release::RECORDED, standard, Pod::of("Pod", pod).unwrap());
        let message = if findings.is_empty() { Value::Null } else { json!(details(&findings)) };
        if runs.last().is_none_or(|(_, last)| *last != message) {
            runs.push((version.to_string(), message));
        }
    }
    json!(runs)
}

#[test]
fn every_check_of_every_version_matches_kube_apiserver() {
    let mut count = 0;
    for line in include_str!("../data/pod-security.jsonl").lines() {
        let case: Value = serde_json::from_str(line).unwrap();
        let pod = pod(&case["pod"]);
        for level in ["baseline", "restricted"] {
            assert_eq!(results(level, &pod), case[level], "{level}: {}", case["name"]);
            count += 1;
        }
    }
    assert!(count >= 180, "{count}");
}

/// Removes all that is not at or below one of `paths`.
fn keep_only(value: &mut Value, paths: &[&str]) {
    match value {
        _ if paths.contains(&"") => {}
        Value::Array(items) => items.iter_mut().for_each(|item| keep_only(item, paths)),
        Value::Object(fields) => fields.retain(|name, field| {
            let steps = paths.iter().map(|path| path.split_once('.').unwrap_or((path, "")));
            let below: Vec<_> = steps.filter(|step| step.0 == name).map(|step| step.1).collect();
            keep_only(field, &below);
            !below.is_empty()
        }),
        _ => {}
    }
}

#[test]
fn the_listed_fields_decide_which_checks_a_pod_fails() {
    let paths: Vec<_> = read_fields().chain(tested_fields()).collect();
    let paths: Vec<_> = paths.iter().map(String::as_str).collect();
    for line in include_str!("../data/pod-security.jsonl").lines() {
        let case: Value = serde_json::from_str(line).unwrap();
        let whole = pod(&case["pod"]);
        let mut part = whole.clone();
        keep_only(&mut part, &paths);

        for level in ["baseline", "restricted"] {
            for version in (0..=LAST_MINOR).map(Version::Minor) {
                let standard = Standard { level: level.parse().unwrap(), version };
                let [expected, found] = [&whole, &part].map(|pod| {
                    reasons(&check(
                        features::Release::LATEST,
                        standard,
                        Pod::of("Pod", pod).unwrap(),
                    ))
                });
                assert_eq!(found, expected, "{standard}: {}", case["name"]);
            }
        }
    }
}
