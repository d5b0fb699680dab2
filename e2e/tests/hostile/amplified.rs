//! Requests with many items, most of them combined with one long value. A server that copied the
//! value for each item would need gigabytes of memory or minutes of CPU time.

use e2e::case::{Body, Call};
use e2e::usage;
use eventually::wait_for;
use serde_json::{Value, json};

use super::Victim;
use crate::support::{CRDS, PODS, Requests as _, crd_in, crd_version, json_call};

const NAMESPACE: &str = "/api/v1/namespaces/default";
const WIDGETS: &str = "/apis/example.com/v1/widgets";
const MEMORY_KIB_MAX: u64 = 500 << 10;

fn post(path: &str, object: Value) -> Call {
    json_call("POST", path, object)
}

fn patch(path: &str, form: &str, text: &impl ToString) -> Call {
    Call::of("PATCH", format!("{path}?fieldManager=test"))
        .with_header("Content-Type", &format!("application/{form}"))
        .with_body(Body::Text(text.to_string()))
}

/// An object with `count` fields whose values are empty strings.
fn empty_fields(count: usize) -> Value {
    (0..count).map(|number| (format!("m{number}"), "")).collect()
}

fn widget(spec: &Value) -> Value {
    json!({ "apiVersion": "example.com/v1", "kind": "Widget", "metadata": { "name": "w" }, "spec": spec })
}

impl Victim {
    fn with_widgets(spec: &Value) -> Self {
        let victim = Self::start();
        let schema = json!({ "type": "object", "properties": { "spec": spec } });
        let crd =
            crd_in("example.com", "Cluster", "widgets", "Widget", &[crd_version("v1", &schema)]);
        let define = post(CRDS, crd);
        assert_eq!(victim.server.status(&define), 201);
        let list = || victim.server.status(&Call::of("GET", WIDGETS));
        wait_for("the custom resource").until(list, |status| *status == 200);
        victim
    }

    #[track_caller]
    fn assert_memory_is_bounded(self, call: &Call, status: u16) {
        assert_eq!(self.server.status(call), status);
        let peak = usage::kilobytes(self.server.pid(), "VmHWM").unwrap();
        assert!(peak < MEMORY_KIB_MAX, "{peak} KiB");
        self.assert_healthy();
    }
}

#[test]
fn warnings_about_overlapping_files_are_capped() {
    let files = json!({ "name": "c".repeat(20_000), "items": vec![json!({ "key": "a", "path": "a" }); 300] });
    let spec = json!({
        "containers": [{ "name": "c", "image": "i" }],
        "volumes": [{ "name": "v", "configMap": files }],
    });
    let object = json!({ "metadata": { "name": "t" }, "template": { "spec": spec } });
    Victim::start()
        .assert_memory_is_bounded(&post(&format!("{NAMESPACE}/podtemplates"), object), 201);
}

#[test]
fn type_errors_of_an_apply_are_capped() {
    let spec = json!({ "containers": [{ "name": "a".repeat(50_000), "args": vec![1; 20_000] }] });
    let pod =
        json!({ "apiVersion": "v1", "kind": "Pod", "metadata": { "name": "p" }, "spec": spec });
    Victim::start()
        .assert_memory_is_bounded(&patch(&format!("{PODS}/p"), "apply-patch+yaml", &pod), 500);
}

#[test]
fn apply_conflicts_are_capped() {
    let victim = Victim::with_widgets(
        &json!({ "type": "object", "x-kubernetes-preserve-unknown-fields": true }),
    );
    let object = widget(&json!({ "a".repeat(100_000): empty_fields(10_000) }));
    // YAML allows a key this long only in the explicit `? key` form.
    let changed = object.to_string().replace(r#""""#, " 1").replace(r#"{"aa"#, r#"{? "aa"#);
    assert_eq!(victim.server.status(&post(WIDGETS, object)), 201);
    victim.assert_memory_is_bounded(
        &patch(&format!("{WIDGETS}/w"), "apply-patch+yaml", &changed),
        409,
    );
}

#[test]
fn a_long_key_in_a_patch_is_not_copied_for_each_child() {
    let object = json!({ "a".repeat(2_000_000): vec![0; 400_000] });
    Victim::start().assert_memory_is_bounded(&patch(NAMESPACE, "merge-patch+json", &object), 200);
}

#[test]
fn many_managers_share_one_diff_of_a_large_change() {
    let entry = |number: usize| {
        json!({
            "manager": number.to_string(), "operation": "Apply",
            "apiVersion": "v1", "fieldsType": "FieldsV1",
        })
    };
    let entries: Value = (0..10_000).map(entry).collect();
    let object =
        json!({ "metadata": { "labels": empty_fields(20_000), "managedFields": entries } });
    Victim::start().assert_memory_is_bounded(&patch(NAMESPACE, "merge-patch+json", &object), 200);
}

#[test]
fn defaulting_stops_once_an_object_is_too_large_to_store() {
    let text = json!({ "type": "string", "default": "x".repeat(50_000) });
    let item = json!({ "type": "object", "properties": { "a": text } });
    let victim = Victim::with_widgets(&json!({ "type": "array", "items": item }));
    victim.assert_memory_is_bounded(&post(WIDGETS, widget(&json!(vec![json!({}); 20_000]))), 500);
}

#[test]
fn enum_errors_are_capped() {
    let item = json!({ "type": "string", "enum": ["x".repeat(50_000)] });
    let victim = Victim::with_widgets(&json!({ "type": "array", "items": item }));
    victim.assert_memory_is_bounded(&post(WIDGETS, widget(&json!(vec![""; 20_000]))), 422);
}

#[test]
fn warnings_about_pruned_fields_are_capped() {
    let victim = Victim::with_widgets(
        &json!({ "type": "object", "additionalProperties": { "type": "object" } }),
    );
    let object = widget(&json!({ "a".repeat(50_000): empty_fields(20_000) }));
    victim.assert_memory_is_bounded(&post(WIDGETS, object), 201);
}

#[test]
fn validation_errors_of_a_review_are_capped() {
    let selector = json!({ "requirements": vec![json!({}); 200_000] });
    let review = json!({ "spec": { "resourceAttributes": { "labelSelector": selector } } });
    let path = "/apis/authorization.k8s.io/v1/selfsubjectaccessreviews";
    Victim::start().assert_memory_is_bounded(&post(path, review), 422);
}

#[test]
fn validation_errors_of_a_pod_are_capped() {
    let variables = vec![json!({}); 150_000];
    let ports = vec![json!({ "name": "-" }); 50_000];
    let container = json!({ "name": "c", "image": "i", "env": variables, "ports": ports });
    let pod = json!({ "metadata": { "name": "p" }, "spec": { "containers": [container] } });
    Victim::start().assert_memory_is_bounded(&post(PODS, pod), 422);
}

#[test]
#[ignore = "slow: sends large bodies"]
fn a_body_full_of_empty_objects_is_not_decoded() {
    let path = "/apis/authorization.k8s.io/v1/selfsubjectrulesreviews";
    for (item, count) in [(json!({}), 700_000), (Value::Null, 450_000)] {
        let review = json!({ "metadata": { "ownerReferences": vec![item; count] } });
        Victim::start().assert_memory_is_bounded(&post(path, review), 400);
    }
}
