//! Replays what kube-apiserver said of objects in which one field is not as it should be.
//!
//! `data/refusals.jsonl` has a line for each: the body, and the causes of the refusal as
//! `[field, reason, message]`; none where it was taken.

#![expect(clippy::unwrap_used, reason = "a panic fails the test, which is what it is for")]

mod recorded;

use recorded::{filled, of_body};
use serde_json::Value;

const UID: &str = "11111111-2222-3333-4444-555555555555";
const CREATED: &str = "2020-01-02T03:04:05Z";

/// What is said of the object as it would be created, as `field: message`, each once.
fn refusal(body: &Value) -> Vec<String> {
    let (group, kind, resource) = of_body(body);
    let mut object = filled(body);
    object["metadata"]["uid"] = UID.into();
    object["metadata"]["creationTimestamp"] = CREATED.into();
    if resource.namespaced {
        object["metadata"]["namespace"] = "default".into();
    }
    kinds::defaults::prepare_create(group, kind, &mut object);
    resource.type_def.prune(&mut object);
    let mut said = Vec::new();
    for error in kinds::rules::validate_create(group, kind, &object) {
        let text = error.to_string();
        if !said.contains(&text) {
            said.push(text);
        }
    }
    said
}

#[test]
fn objects_are_refused_for_the_recorded_reasons() {
    let lines = include_str!("data/refusals.jsonl").lines();
    let mut wrong = Vec::new();
    for line in lines {
        let line: Value = serde_json::from_str(line).unwrap();
        let causes = line["causes"].as_array().unwrap().iter();
        let expected: Vec<String> = causes
            .map(|cause| format!("{}: {}", cause[0].as_str().unwrap(), cause[1].as_str().unwrap()))
            .collect();
        let said = refusal(&line["body"]);
        if said != expected {
            wrong.push(format!("{}\n  ours: {said:#?}\n  theirs: {expected:#?}", line["body"]));
        }
    }
    assert!(wrong.is_empty(), "{} differ:\n{}", wrong.len(), wrong.join("\n"));
}
