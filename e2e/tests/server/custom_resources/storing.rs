//! The stored form of CRDs and custom resources, and the APIService of a CRD.

use e2e::case::{Body, Call};
use serde_json::{Value, json};

use super::support::{WIDGETS, version, widget, widgets};
use crate::support::{CRDS, Requests as _, Running, Webhook, crd};

fn with_spec(properties: &Value) -> Value {
    crd("widgets", "Widget", &[version("v1", properties)])
}

fn widget_of(spec: Value) -> Value {
    let mut object = widget("a");
    object["spec"] = spec;
    object
}

#[test]
fn a_whole_float_is_stored_as_an_integer() {
    let running = Running::new();
    running.define(&widgets());
    let created = running.call_ok("POST", WIDGETS, widget_of(json!({ "size": 3.0 })));
    assert_eq!(created["spec"].to_string(), r#"{"size":3}"#);
    let (_, same) = running.patch(&format!("{WIDGETS}/a"), json!({ "spec": { "size": 3 } }));
    assert_eq!(same["metadata"]["generation"], 1);
}

#[test]
fn a_dry_run_of_an_apply_is_pruned_and_keys_are_escaped() {
    let running = Running::new();
    let set =
        json!({ "type": "array", "x-kubernetes-list-type": "set", "items": { "type": "string" } });
    running.define(&with_spec(&json!({ "bare": { "type": "object" }, "set": set })));
    let object = widget_of(json!({ "bare": { "x": 1 }, "set": ["<"] }));
    let (_, text) = running.apply(WIDGETS, "m&dryRun=All", &object);
    let applied: Value = serde_json::from_str(&text).unwrap();
    assert_eq!(applied["spec"]["bare"], json!({}));
    let fields = &applied["metadata"]["managedFields"][0]["fieldsV1"];
    assert_eq!(fields["f:spec"]["f:set"], json!({ r#"v:"\u003c""#: {} }));
}

#[test]
fn schemas_below_items_are_decoded_like_the_others() {
    let running = Running::new();
    let list = |item: Value| json!({ "list": { "type": "array", "items": item } });
    let item = |b: Value| json!({ "type": "object", "properties": { "b": b, "a": { "type": "integer" } } });
    let dry = format!("{CRDS}?dryRun=All");

    let created = running.call_ok(
        "POST",
        &dry,
        with_spec(&list(item(json!({ "type": "string", "noSuch": 1 })))),
    );
    let spec = &created["spec"]["versions"][0]["schema"]["openAPIV3Schema"]["properties"]["spec"];
    assert_eq!(spec["properties"], list(item(json!({ "type": "string" }))));

    for (wrong, code) in [
        (json!({ "type": "string", "maxLength": "1" }), 400),
        (json!({ "type": "string", "x-kubernetes-list-type": "" }), 422),
    ] {
        assert_eq!(running.send("POST", &dry, with_spec(&list(item(wrong)))).0, code);
    }
}

#[test]
fn a_rejected_update_warns_of_ratcheted_rules() {
    let running = Running::new();
    running.define(&widgets());
    running.call_ok("POST", WIDGETS, widget_of(json!({ "size": 1, "color": "red" })));

    let ruled =
        |kind, rule| json!({ "type": kind, "x-kubernetes-validations": [{ "rule": rule }] });
    let spec =
        json!({ "size": ruled("integer", "self < 2"), "color": ruled("string", "self == ''") });
    running.patch(&format!("{CRDS}/widgets.example.com"), with_spec(&spec));

    let call = Call::of("PATCH", format!("{WIDGETS}/a?dryRun=All"))
        .with_header("Content-Type", "application/merge-patch+json")
        .with_body(Body::Json(json!({ "spec": { "size": 2 } })));
    running.until(WIDGETS, |_, _| running.text(&call).0 == 422);
    let head = format!("{:?}", running.response(&call).head);
    assert!(head.contains("spec.color: Invalid value"), "{head}");
}

#[test]
fn labels_from_a_conversion_webhook_are_validated() {
    let running = Running::new();
    let webhook = Webhook::start(running.folder(), |review| {
        let mut object = review["request"]["objects"][0].clone();
        object["apiVersion"] = review["request"]["desiredAPIVersion"].clone();
        object["metadata"]["labels"] = json!({ "a b": "1" });
        Some(json!({ "apiVersion": review["apiVersion"], "kind": "ConversionReview", "response": {
            "uid": review["request"]["uid"], "result": { "status": "Success" },
            "convertedObjects": [object] } }))
    });

    let mut crd = crd("widgets", "Widget", &["v1", "v2"].map(|name| version(name, &json!({}))));
    crd["spec"]["conversion"] = json!({ "strategy": "Webhook", "webhook": {
        "clientConfig": webhook.client_config("/"), "conversionReviewVersions": ["v1"] } });
    running.define(&crd);
    running.call_ok("POST", WIDGETS, widget("a"));

    let (code, status) = running.get("/apis/example.com/v2/namespaces/default/widgets/a");
    assert_eq!(code, 500);
    assert!(
        status["message"].as_str().unwrap().contains(r#"metadata.labels: Invalid value: "a b""#)
    );
}

#[test]
fn a_crd_has_an_api_service_and_lists_no_writes_while_it_terminates() {
    const API_SERVICE: &str = "/apis/apiregistration.k8s.io/v1/apiservices/v1.example.com";
    let running = Running::new();
    running.define(&widgets());
    let registered = running.until(API_SERVICE, |code, _| code == 200);
    assert_eq!(registered["spec"]["groupPriorityMinimum"], 1_000);

    let mut held = widget("a");
    held["metadata"]["finalizers"] = json!(["example.com/hold"]);
    running.call_ok("POST", WIDGETS, held);
    running.delete(&format!("{CRDS}/widgets.example.com"));
    let verbs = json!(["delete", "deletecollection", "get", "list", "watch"]);
    running.until("/apis/example.com/v1", |_, list| list["resources"][0]["verbs"] == verbs);

    let released =
        running.patch(&format!("{WIDGETS}/a"), json!({ "metadata": { "finalizers": null } }));
    assert_eq!(released.0, 200);
    running.until(API_SERVICE, |code, _| code == 404);
}

#[test]
fn an_applied_malformed_time_is_rejected_only_if_it_would_be_stored() {
    let running = Running::new();
    running.define(&widgets());
    for (name, field, time, on_update) in
        [("a", "creationTimestamp", json!(1), 200), ("b", "deletionTimestamp", json!("x"), 422)]
    {
        let mut object = widget(name);
        object["metadata"][field] = time.clone();
        for expected in [201, on_update] {
            let (code, body) = running.apply(WIDGETS, "m", &object);
            assert_eq!(
                (code, body.contains("parsing time")),
                (expected, expected == 422),
                "{body}"
            );
            assert_ne!(running.get(&format!("{WIDGETS}/{name}")).1["metadata"][field], time);
        }
    }
}
