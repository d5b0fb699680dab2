//! Replays requests recorded from kube-apiserver, and checks that we return the same validation
//! errors (the `details.causes` of the Status response).

use api::decode::{Tree, decode};
use api::flowcontrol::v1::{FlowSchema, PriorityLevelConfiguration};
use api::json::Fields as _;
use api::schema::{Described, TypeDef};
use serde_json::{Map, Value, json};

use std::sync::atomic::{AtomicU64, Ordering};

use super::*;
use crate::field::ErrorList;
use crate::lifecycle::Silent;

const RECORDED: &str = include_str!("../../tests/data/flowcontrol.json");
const GATE_OFF: &str = include_str!("../../tests/data/flowcontrol-beta-gate-off.json");
const STORED_INVALID: &str = include_str!("../../tests/data/flowcontrol-stored-invalid.json");

const APF: &str = include_str!("../../tests/data/apf-validation.json");
const HTTP: &str = include_str!("../../tests/data/flowcontrol-http.json");

const GATE_OFF_GATES: Gates = Gates { declarative_beta: false };

#[derive(Default)]
struct CountingObserver {
    mismatches: AtomicU64,
}

impl Observer for CountingObserver {
    fn mismatch(&self, _identifier: &str, _message: &str) {
        self.mismatches.fetch_add(1, Ordering::Relaxed);
    }

    fn panic(&self, identifier: &str, value: &str) {
        panic!("{identifier} panicked: {value}");
    }

    fn duplicate(&self, _kind: &str, _error: &str) {}
}

fn cases(text: &str) -> Vec<Value> {
    let document: Value = serde_json::from_str(text).unwrap();
    document["cases"].as_array().unwrap().clone()
}

fn type_def(kind: &str) -> &'static TypeDef {
    match kind {
        "FlowSchema" => FlowSchema::type_def().unwrap(),
        _ => PriorityLevelConfiguration::type_def().unwrap(),
    }
}

fn decode_with_defaults(kind: &str, object: &Value) -> Value {
    let mut object = decode(type_def(kind), Tree::from(object.clone())).unwrap().value;
    type_def(kind).apply_defaults(&mut object);
    object
}

/// Prepares a new object as the server does before validating it.
fn prepared_for_create(kind: &str, object: &Value) -> Value {
    let mut object = decode_with_defaults(kind, object);
    let metadata = object["metadata"].as_object_mut().unwrap();
    for field in
        ["creationTimestamp", "uid", "deletionTimestamp", "deletionGracePeriodSeconds", "namespace"]
    {
        metadata.remove(field);
    }
    let generated = metadata.get("generateName").and_then(Value::as_str).map(str::to_owned);
    if let Some(prefix) = generated
        && !metadata.contains_key("name")
    {
        let kept: String = prefix.chars().take(58).collect();
        metadata.insert("name".to_owned(), json!(format!("{kept}zzzzz")));
    }
    metadata.insert("generation".to_owned(), json!(1));
    object["status"] = json!({});
    object
}

/// Prepares an updated object as the server does before validating it.
fn prepared_for_update(kind: &str, object: &Value, old: &Value, status: bool) -> Value {
    let mut object = decode_with_defaults(kind, object);
    if status {
        object["spec"] = old["spec"].clone();
        object["metadata"] = old["metadata"].clone();
    } else {
        object["status"] = old["status"].clone();
        let old = old["metadata"].as_object().unwrap();
        let metadata = object["metadata"].as_object_mut().unwrap();
        metadata.remove("namespace");
        for field in [
            "generation",
            "uid",
            "creationTimestamp",
            "deletionTimestamp",
            "deletionGracePeriodSeconds",
        ] {
            if let Some(value) = old.get(field) {
                metadata.insert(field.to_owned(), value.clone());
            }
        }
    }
    object
}

fn stored_object(case: &Value, kind: &str) -> Value {
    let mut old = prepared_for_create(kind, &case["oldObject"]);
    if case["oldObject"].get("status").is_some() {
        old["status"] = decode_with_defaults(kind, &case["oldObject"])["status"].clone();
    }
    let metadata = old["metadata"].as_object_mut().unwrap();
    metadata.insert("uid".to_owned(), json!("3c0a7f9e-3f0c-4f3a-9d6e-0f1f5d8f7c11"));
    metadata.insert("creationTimestamp".to_owned(), json!("2026-01-01T00:00:00Z"));
    if case.get("oldMeta").is_some() {
        metadata.insert("deletionTimestamp".to_owned(), json!("2026-01-01T00:00:00Z"));
        metadata.insert("deletionGracePeriodSeconds".to_owned(), json!(0));
    }
    old
}

fn validate_case(case: &Value, context: Context<'_>) -> ErrorList {
    let kind = case["kind"].as_str().unwrap();
    match case["operation"].as_str().unwrap() {
        "create" => FlowControlKind::new(type_def(kind))
            .create(&prepared_for_create(kind, &case["object"]), context),
        operation => {
            let old = stored_object(case, kind);
            let status = operation == "status";
            let object = prepared_for_update(kind, &case["object"], &old, status);
            FlowControlKind::new(type_def(kind)).update(
                &object,
                &old,
                if status { STATUS } else { "" },
                context,
            )
        }
    }
}

/// Converts `errors` to Status causes, normalized so that they can be compared with the test case.
fn actual_causes(errors: &ErrorList, case: &Value) -> Vec<(String, String, String)> {
    let random = |text: &str| {
        if case.get("dynamicName").is_some() {
            text.replace("zzzzz", "{random}")
        } else {
            text.to_owned()
        }
    };
    let mut causes: Vec<_> = errors
        .causes()
        .into_iter()
        .map(|cause| (cause.reason, cause.field, random(&cause.message)))
        .collect();
    if case.get("unordered").is_some() {
        causes.sort();
    }
    causes
}

fn expected_causes(case: &Value) -> Vec<(String, String, String)> {
    let text = |cause: &Map<String, Value>, field: &str| cause[field].as_str().unwrap().to_owned();
    let mut causes: Vec<_> = case["expected"]
        .as_array()
        .unwrap()
        .iter()
        .map(|cause| cause.as_object().unwrap())
        .map(|cause| (text(cause, "reason"), text(cause, "field"), text(cause, "message")))
        .collect();
    if case.get("unordered").is_some() {
        causes.sort();
    }
    causes
}

fn assert_case_matches(case: &Value, gates: Gates) {
    let observer = CountingObserver::default();
    let errors = validate_case(case, Context { gates, observer: &observer });
    let name = format!("{} {}", case["id"], case["name"]);
    let mismatches = case["mismatchIncrements"].as_u64().unwrap_or(0);
    assert_eq!(observer.mismatches.into_inner(), mismatches, "{name}: mismatches");
    assert_eq!(actual_causes(&errors, case), expected_causes(case), "{name}");
    if let Some(message) = case.pointer("/expectedStatus/message").and_then(Value::as_str)
        && case.get("unordered").is_none()
        && case.get("dynamicName").is_none()
    {
        let aggregate = errors.aggregate().unwrap();
        assert!(message.ends_with(&format!(" is invalid: {aggregate}")), "{name}: {aggregate}");
    }
}

#[test]
fn validation_errors_match_kube_apiserver() {
    let cases = cases(RECORDED);
    assert_eq!(cases.len(), 348);
    for case in &cases {
        assert_case_matches(case, Gates::default());
    }
}

#[test]
fn without_the_beta_gate_only_handwritten_rules_are_enforced() {
    let with_gate = cases(RECORDED);
    let without_gate = cases(GATE_OFF);
    for mut case in with_gate {
        if let Some(other) = without_gate.iter().find(|other| other["id"] == case["id"]) {
            case["expected"] = other["expected"].clone();
            case["expectedStatus"] = other["expectedStatus"].clone();
        }
        assert_case_matches(&case, GATE_OFF_GATES);
    }
}

#[test]
fn errors_for_updates_of_invalid_objects_match_kube_apiserver() {
    for case in &cases(STORED_INVALID) {
        assert_case_matches(case, Gates::default());
    }
}

#[test]
fn accepted_requests_store_the_same_object_as_kube_apiserver() {
    for case in cases(RECORDED).iter().filter(|case| case["operation"] == "create") {
        let Some(expected) = case.get("expectedObject") else { continue };
        let kind = case["kind"].as_str().unwrap();
        let mut object = prepared_for_create(kind, &case["object"]);
        type_def(kind).prune(&mut object);
        let expected = decode_with_defaults(kind, &json!({ "spec": expected["spec"] }));
        assert_eq!(object["spec"], expected["spec"], "{} {}", case["id"], case["name"]);
    }
}

/// Converts the `causes` of a recorded Status response to tuples for comparison.
fn recorded_causes(causes: &Value) -> Vec<(String, String, String)> {
    let text = |cause: &Value, field: &str| cause[field].as_str().unwrap().to_owned();
    let causes = causes.as_array().into_iter().flatten();
    causes
        .map(|cause| (text(cause, "reason"), text(cause, "field"), text(cause, "message")))
        .collect()
}

fn causes_on_create(kind: &str, object: &Value) -> Vec<(String, String, String)> {
    let context = Context { gates: Gates::default(), observer: &Silent };
    let errors =
        FlowControlKind::new(type_def(kind)).create(&prepared_for_create(kind, object), context);
    errors.causes().into_iter().map(|cause| (cause.reason, cause.field, cause.message)).collect()
}

#[test]
fn errors_for_the_apf_test_vectors_match_kube_apiserver() {
    let cases = cases(APF);
    assert_eq!(cases.len(), 67);
    for case in &cases {
        let kind = case["kind"].as_str().unwrap();
        let causes = causes_on_create(kind, &case["object"]);
        assert_eq!(causes, recorded_causes(&case["expect"]["causes"]), "{}", case["case"]);
        let rejected = case["expect"]["code"] == 422;
        assert_eq!(!causes.is_empty(), rejected, "{}", case["case"]);
    }
}

/// Expands the placeholder `{repeat:x:3}` to `xxx`.
fn expand_repeat_placeholder(object: &Value) -> Value {
    let text = object.to_string();
    let Some((before, rest)) = text.split_once("{repeat:") else { return object.clone() };
    let (pattern, after) = rest.split_once('}').unwrap();
    let (character, count) = pattern.split_once(':').unwrap();
    let repeated = character.repeat(count.parse().unwrap());
    serde_json::from_str(&format!("{before}{repeated}{after}")).unwrap()
}

#[test]
fn errors_match_the_http_responses_of_kube_apiserver() {
    let mut checked = 0;
    for case in &cases(HTTP) {
        let details = &case["status"]["details"];
        let kind = details.text("kind");
        let known = ["FlowSchema", "PriorityLevelConfiguration"].contains(&kind);
        if case["code"] != 422 || case["request"]["method"] == "PATCH" || !known {
            continue;
        }
        let causes = causes_on_create(kind, &expand_repeat_placeholder(&case["request"]["body"]));
        assert_eq!(causes, recorded_causes(&details["causes"]), "{} {}", case["id"], case["case"]);
        checked += 1;
    }
    assert_eq!(checked, 6);
}
