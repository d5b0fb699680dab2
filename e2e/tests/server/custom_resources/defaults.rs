//! The metadata of embedded resources in defaults and in stored objects.

use serde_json::{Value, json};

use super::support::{WIDGETS, version, widget};
use crate::support::{CRDS, Requests as _, Running, crd};

fn embedded() -> Value {
    json!({ "type": "object", "x-kubernetes-embedded-resource": true,
        "x-kubernetes-preserve-unknown-fields": true })
}

fn resource(metadata: &Value) -> Value {
    json!({ "apiVersion": "v1", "kind": "ConfigMap", "metadata": metadata })
}

#[test]
fn a_default_may_have_metadata_that_is_not_kept() {
    let running = Running::new();
    let lossy =
        resource(&json!({ "name": "a", "color": "red", "labels": {}, "creationTimestamp": null }));
    let mut by_field = embedded();
    by_field["default"] = resource(&json!({ "name": "a" }));
    by_field["properties"] = json!({ "metadata": { "type": "object",
        "properties": { "color": { "type": "string", "default": "red" } } } });

    let spec = json!({
        "nested": { "type": "object", "properties": { "e": embedded() }, "default": { "e": lossy } },
        "list": { "type": "array", "items": embedded(), "default": [lossy] },
        "field": by_field,
    });
    running.define(&crd("widgets", "Widget", &[version("v1", &spec)]));

    let created = running.call_ok("POST", WIDGETS, widget("a"));
    let kept = resource(&json!({ "name": "a" }));
    assert_eq!(created["spec"], json!({ "nested": { "e": kept }, "list": [kept], "field": kept }));
    assert_eq!(running.call_ok("PUT", &format!("{WIDGETS}/a"), created.clone()), created);
}

#[test]
fn invalid_stored_metadata_blocks_the_removal_of_a_finalizer_until_it_is_repaired() {
    let running = Running::new();
    let open = json!({ "e": { "type": "object", "x-kubernetes-preserve-unknown-fields": true } });
    running.define(&crd("widgets", "Widget", &[version("v1", &open)]));
    let mut object = widget("a");
    object["metadata"]["finalizers"] = json!(["example.com/mine"]);
    object["spec"] = json!({ "e": resource(&json!({ "labels": { "a": "x y" }, "color": "red" })) });
    running.call_ok("POST", WIDGETS, object);
    let versions = json!({ "spec": { "versions": [version("v1", &json!({ "e": embedded() }))] } });
    assert_eq!(running.patch(&format!("{CRDS}/widgets.example.com"), versions).0, 200);
    let path = format!("{WIDGETS}/a");
    running.until(&path, |_, object| object["spec"]["e"]["metadata"].get("color").is_none());

    assert_eq!(running.delete(&path).0, 200);
    let mut patch = json!({ "metadata": { "finalizers": null } });
    assert_eq!(running.patch(&path, patch.clone()).0, 422);
    patch["spec"] = json!({ "e": { "metadata": { "labels": null } } });
    assert_eq!(running.patch(&path, patch).0, 200);
    assert_eq!(running.get(&path).0, 404);
}
