//! Writes through the `scale` and `status` subresources, and their managedFields.

use e2e::case::{Body, Call};
use serde_json::{Value, json};

use crate::support::{Requests as _, Running};

const DEPLOYMENTS: &str = "/apis/apps/v1/namespaces/default/deployments";
const CATCH_ALL_STATUS: &str =
    "/apis/flowcontrol.apiserver.k8s.io/v1/prioritylevelconfigurations/catch-all/status";

fn deployment() -> Value {
    json!({
        "metadata": { "name": "d", "labels": { "kept": "1" } },
        "spec": {
            "replicas": 1,
            "selector": { "matchLabels": { "a": "b" } },
            "template": {
                "metadata": { "labels": { "a": "b" } },
                "spec": { "containers": [{ "name": "c", "image": "i" }] },
            },
        },
    })
}

fn scale(replicas: i64) -> Value {
    json!({ "apiVersion": "autoscaling/v1", "kind": "Scale", "spec": { "replicas": replicas } })
}

fn apply(server: &Running, query: &str, scale: Value) -> (u16, Value) {
    let call = Call::of("PATCH", format!("{DEPLOYMENTS}/d/scale?{query}"))
        .with_header("Content-Type", "application/apply-patch+yaml")
        .with_body(Body::Json(scale));
    server.call(&call)
}

/// The Deployment's managedFields entry for `manager`.
fn entry(server: &Running, manager: &str) -> Value {
    let found = server.find(&format!("{DEPLOYMENTS}/d")).unwrap();
    let entries = found["metadata"]["managedFields"].as_array().unwrap();
    entries.iter().find(|entry| entry["manager"] == manager).cloned().unwrap_or_default()
}

#[test]
fn the_manager_that_applies_a_scale_owns_the_replicas() {
    let server = Running::new();
    server.create(&format!("{DEPLOYMENTS}?fieldManager=maker"), deployment());

    let (status, rejected) = apply(&server, "fieldManager=scaler", scale(2));
    assert_eq!(status, 409, "{rejected}");
    assert_eq!(rejected["details"]["causes"][0]["field"], ".spec.replicas");
    let (status, scaled) = apply(&server, "fieldManager=scaler&force=true", scale(2));
    assert_eq!(status, 200, "{scaled}");
    assert_eq!((&scaled["kind"], &scaled["spec"]["replicas"]), (&json!("Scale"), &json!(2)));

    let own = entry(&server, "scaler");
    assert_eq!(own["subresource"], "scale");
    assert_eq!(own["operation"], "Apply");
    assert_eq!(own["fieldsV1"], json!({ "f:spec": { "f:replicas": {} } }));
    assert!(entry(&server, "maker")["fieldsV1"]["f:spec"].get("f:replicas").is_none());
    let found = server.find(&format!("{DEPLOYMENTS}/d")).unwrap();
    assert_eq!(
        (&found["spec"]["replicas"], &found["metadata"]["generation"]),
        (&json!(2), &json!(2))
    );
}

#[test]
fn an_applied_scale_is_validated() {
    let server = Running::new();
    server.create(DEPLOYMENTS, deployment());
    let (status, _) = apply(&server, "fieldManager=m&force=true", deployment());
    assert_eq!(status, 400);
    let (status, _) = apply(&server, "fieldManager=m&force=true", scale(-1));
    assert_eq!(status, 422);
    let (status, _) = apply(&server, "force=true", scale(2));
    assert_eq!(status, 422, "an apply names its manager");
    let found = server.find(&format!("{DEPLOYMENTS}/d")).unwrap();
    assert_eq!(found["spec"]["replicas"], 1);
}

#[test]
fn a_merge_patch_of_a_scale_is_recorded_for_the_subresource() {
    let server = Running::new();
    server.create(DEPLOYMENTS, deployment());
    let path = format!("{DEPLOYMENTS}/d/scale?fieldManager=merger");
    let (status, response) = server.patch(&path, json!({ "spec": { "replicas": 3 } }));
    assert_eq!(status, 200, "{response}");
    let own = entry(&server, "merger");
    assert_eq!((&own["subresource"], &own["operation"]), (&json!("scale"), &json!("Update")));
    assert_eq!(own["fieldsV1"], json!({ "f:spec": { "f:replicas": {} } }));
}

#[test]
fn a_status_write_sets_annotations_only_for_kinds_that_allow_it() {
    let server = Running::new();
    server.create(DEPLOYMENTS, deployment());
    let patch_body =
        json!({ "metadata": { "annotations": { "a": "1" }, "labels": { "new": "1" } } });
    let path = format!("{DEPLOYMENTS}/d/status?fieldManager=m");
    let (status, response) = server.patch(&path, patch_body.clone());
    assert_eq!(status, 200, "{response}");
    let metadata = &server.find(&format!("{DEPLOYMENTS}/d")).unwrap()["metadata"];
    assert_eq!(metadata["annotations"], json!({ "a": "1" }));
    assert_eq!(metadata["labels"], json!({ "kept": "1" }));
    let expected = json!({ "f:metadata": { "f:annotations": { ".": {}, "f:a": {} } } });
    assert_eq!(entry(&server, "m")["fieldsV1"], expected);

    let (status, response) = server.patch(CATCH_ALL_STATUS, patch_body);
    assert_eq!(status, 200, "{response}");
    assert!(response["metadata"]["annotations"].get("a").is_none(), "{response}");

    let invalid = json!({ "metadata": { "annotations": { "-": "1" } } });
    let (status, response) = server.patch(&path, invalid);
    assert_eq!(status, 422, "{response}");
}
