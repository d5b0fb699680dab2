//! The errors of custom resources and CRDs as kube-apiserver 1.33.4 words them.

use api::json::Fields as _;
use apiserver::TestServer;
use eventually::wait_for;
use serde_json::{Value, json};

use crate::support::{CRDS, Client, crd_in, crd_version, start_from};

const THINGS: &str = "/apis/example.com/v1/things";

fn crd(schema: &Value) -> Value {
    let version = crd_version("v1", schema);
    crd_in("example.com", "Cluster", "things", "Thing", &[version])
}

async fn assert_rejected(admin: &mut Client, path: &str, body: &Value, expected: &str) {
    let status = admin.call("POST", path, body).await.1;
    let message = status.text("message");
    assert!(message.contains(expected), "{expected} is not in {status}");
}

#[tokio::test]
async fn as_1_33_errors_show_values_in_the_syntax_of_go() {
    let (_server, mut admin) = start_from(TestServer::builder().kubernetes_version("1.33")).await;
    let with_rule = |rule: Value| json!({"type": "object", "x-kubernetes-validations": [rule]});
    for (schema, expected) in [
        (Value::Null, "Required value: schemas are required"),
        (with_rule(json!({"rule": "true", "message": " "})), ": message must be non-empty if"),
        (with_rule(json!({"rule": "true", "fieldPath": ".a"})), ": fieldPath must be a valid path"),
        (with_rule(json!({"rule": "self.z"})), r#": apiextensions.ValidationRule{Rule:"self.z", "#),
        (
            json!({"type": "object", "properties": {"a": {"type": "object", "default": {"c": 1}}}}),
            r#"map[string]interface {}{"c":1}: must not have unknown fields"#,
        ),
    ] {
        assert_rejected(&mut admin, CRDS, &crd(&schema), expected).await;
    }

    let numbers = json!({"type": "array", "maxItems": 1, "items": {"type": "integer"}});
    let mut schema = with_rule(json!({"rule": "true"}));
    schema["properties"] = json!({
        "set": {"type": "array", "x-kubernetes-list-type": "set", "items": numbers},
        "choice": {"type": "string", "nullable": true, "enum": ["a"]},
        "inner": {"type": "object", "x-kubernetes-embedded-resource": true,
            "x-kubernetes-preserve-unknown-fields": true},
    });
    assert_eq!(admin.call("POST", CRDS, &crd(&schema)).await.0, 201);
    wait_for("the CRD").until_async(async || admin.get(THINGS).await.0, |code| *code == 200).await;
    let inner = |metadata| json!({"apiVersion": "v1", "kind": "A", "metadata": metadata});
    for (field, value, expected) in [
        ("set", json!([[1], [1]]), "set[1]: Duplicate value: []interface {}{1}"),
        ("set", json!([[1, 2]]), "must have at most 1 items"),
        ("choice", Value::Null, r#"Unsupported value: "null": supported"#),
        ("choice", json!("b"), r#"Invalid value: "null": some validation rules were not checked"#),
        ("inner", json!({}), "inner.kind: Required value: must not be empty"),
        ("inner", inner(json!({"labels": 1})), r#"map[string]interface {}{"labels":1}: json: "#),
        (
            "inner",
            inner(json!({"ownerReferences": [{}]})),
            r#"inner.metadata.ownerReferences.uid: Invalid value: "": uid must not be empty"#,
        ),
        (
            "metadata",
            json!({"name": "a", "finalizers": ["orphan", "foregroundDeletion"]}),
            r#"[]string{"orphan", "foregroundDeletion"}: finalizer orphan"#,
        ),
    ] {
        let mut thing =
            json!({"apiVersion": "example.com/v1", "kind": "Thing", "metadata": {"name": "a"}});
        thing[field] = value;
        assert_rejected(&mut admin, THINGS, &thing, expected).await;
    }
}
