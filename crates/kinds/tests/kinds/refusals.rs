//! Replays kube-apiserver's validation of invalid objects.
//!
//! Each line of `data/refusals.jsonl` has a body and the causes of its rejection, as
//! `[field, message]`.

use serde_json::Value;

use crate::recorded::{defaulted, prepare, resource_of, validate};

const UID: &str = "11111111-2222-3333-4444-555555555555";
const CREATED: &str = "2020-01-02T03:04:05Z";

/// The validation errors for creating the object, as `field: message`, deduplicated.
fn validation_errors(body: &Value) -> Vec<String> {
    let resource = resource_of(body);
    let mut object = defaulted(body);
    object["metadata"]["uid"] = UID.into();
    object["metadata"]["creationTimestamp"] = CREATED.into();
    if resource.namespaced {
        object["metadata"]["namespace"] = "default".into();
    }
    prepare(&resource, &mut object, None);
    resource.type_def.prune(&mut object);
    let mut messages = Vec::new();
    for error in validate(&resource, "", &object, None) {
        let text = error.to_string();
        if !messages.contains(&text) {
            messages.push(text);
        }
    }
    messages
}

#[test]
fn objects_are_rejected_for_the_recorded_reasons() {
    let lines = include_str!("../data/refusals.jsonl").lines();
    let mut wrong = Vec::new();
    for line in lines {
        let line: Value = serde_json::from_str(line).unwrap();
        let causes = line["causes"].as_array().unwrap().iter();
        let expected: Vec<String> = causes
            .map(|cause| format!("{}: {}", cause[0].as_str().unwrap(), cause[1].as_str().unwrap()))
            .collect();
        let messages = validation_errors(&line["body"]);
        if messages != expected {
            wrong.push(format!("{}\n  ours: {messages:#?}\n  theirs: {expected:#?}", line["body"]));
        }
    }
    assert!(wrong.is_empty(), "{} differ:\n{}", wrong.len(), wrong.join("\n"));
}
