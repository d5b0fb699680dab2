//! Conversion webhooks.

use std::path::Path;

use e2e::case::Call;
use eventually::wait_for;
use serde_json::{Value, json};

use super::support::{WIDGETS, condition, version, widget, widgets};
use crate::support::{CRDS, Requests as _, Running, Webhook, crd, named, webhook_entry};

pub(crate) fn start(folder: &Path) -> Webhook {
    Webhook::start(folder, |review| Some(converted(review)))
}

pub(crate) fn conversion(webhook: &Webhook) -> Value {
    json!({ "strategy": "Webhook", "webhook": {
        "clientConfig": webhook.client_config("/convert"),
        "conversionReviewVersions": ["v1"],
    } })
}

/// Converts between `spec.size: 5` in `v1` and `spec.words: "size 5"` in `v2`.
fn converted(review: &Value) -> Value {
    let request = &review["request"];
    let wanted = request["desiredAPIVersion"].as_str().unwrap();

    let objects = request["objects"].as_array().unwrap().iter().map(|object| {
        let mut object = object.clone();
        object["apiVersion"] = json!(wanted);
        if object["spec"].as_object().is_none_or(serde_json::Map::is_empty) {
            return object;
        }
        object["spec"] = if wanted.ends_with("v2") {
            json!({ "words": format!("size {}", object["spec"]["size"]) })
        } else {
            let words = object["spec"]["words"].as_str().unwrap();
            json!({ "size": words.strip_prefix("size ").unwrap().parse::<i64>().unwrap() })
        };
        object
    });

    json!({
        "apiVersion": "apiextensions.k8s.io/v1",
        "kind": "ConversionReview",
        "response": {
            "uid": request["uid"],
            "result": { "status": "Success" },
            "convertedObjects": objects.collect::<Vec<_>>(),
        },
    })
}

const NEWER: &str = "/apis/example.com/v2/namespaces/default/widgets";

fn define(running: &Running, conversion: &Value) {
    let mut newer = version("v2", &json!({ "words": { "type": "string" } }));
    newer["selectableFields"] = json!([{ "jsonPath": ".spec.words" }]);
    let older = version("v1", &json!({ "size": { "type": "integer" } }));
    let mut widgets = crd("widgets", "Widget", &[older, newer]);
    widgets["spec"]["conversion"] = conversion.clone();
    running.define(&widgets);
}

#[test]
fn objects_are_read_and_written_in_every_version() {
    let running = Running::new();
    let webhook = start(running.folder());
    define(&running, &conversion(&webhook));
    running.call_ok("POST", WIDGETS, widget("a"));
    let mut second = widget("b");
    second["apiVersion"] = json!("example.com/v2");
    second["spec"] = json!({ "words": "size 5" });
    let created = running.call_ok("POST", NEWER, second);
    assert_eq!(created["spec"], json!({ "words": "size 5" }));

    let (_, list) = running.get(NEWER);
    let words = |list: &Value| {
        let items = list["items"].as_array().unwrap().iter();
        items.map(|item| item["spec"]["words"].as_str().unwrap().to_owned()).collect::<Vec<_>>()
    };
    assert_eq!(words(&list), ["size 1", "size 5"]);
    let (_, chosen) = running.get(&format!("{NEWER}?fieldSelector=spec.words%3Dsize%205"));
    assert_eq!(words(&chosen), ["size 5"]);
    let (_, older) = running.get(&format!("{WIDGETS}/b"));
    assert_eq!(
        (&older["apiVersion"], &older["spec"]["size"]),
        (&json!("example.com/v1"), &json!(5))
    );

    let patch = json!({ "spec": { "words": "size 7" } });
    let (status, patched) = running.patch(&format!("{NEWER}/a"), patch);
    assert_eq!(status, 200, "{patched}");
    assert_eq!(patched["metadata"]["generation"], 2);
    assert_eq!(running.get(&format!("{WIDGETS}/a")).1["spec"]["size"], 7);

    let call = Call::of("GET", format!("{NEWER}?watch=1&timeoutSeconds=1"));
    let (status, events) = running.text(&call);
    assert_eq!(status, 200);
    assert!(events.contains("size 7") && !events.contains("\"size\":"), "{events}");
    assert_eq!(running.delete(&format!("{NEWER}/a")).0, 200);
}

#[test]
fn an_unreachable_webhook_fails_only_requests_that_need_conversion() {
    let running = Running::new();
    let webhook = start(running.folder());
    let conversion = conversion(&webhook);
    define(&running, &conversion);
    running.call_ok("POST", WIDGETS, widget("a"));
    drop(webhook);
    let (status, rejected) = running.get(NEWER);
    assert_eq!(status, 500);
    let message = rejected["message"].as_str().unwrap();
    let start =
        "conversion webhook for example.com/v1, Kind=Widget failed: Post \"https://127.0.0.1:";
    assert!(message.starts_with(start), "{message}");
    assert_eq!(running.get(WIDGETS).0, 200, "the stored version needs nobody");
    let path = format!("{CRDS}/widgets.example.com");
    assert_eq!(running.delete(&path).0, 200);
    running.until(&path, |status, _| status == 404);
}

#[test]
fn a_failed_conversion_for_an_admission_webhook_is_never_ignored() {
    let running = Running::new();
    let webhook = Webhook::start(running.folder(), |review| {
        let result = json!({ "status": "Failure", "message": "no words for it" });
        Some(json!({ "apiVersion": "apiextensions.k8s.io/v1", "kind": "ConversionReview",
            "response": { "uid": review["request"]["uid"], "result": result } }))
    });
    define(&running, &conversion(&webhook));

    let dry_run = || running.send("POST", &format!("{WIDGETS}?dryRun=All"), widget("a"));
    let until =
        |status: u16| wait_for(&format!("the status {status}")).until(dry_run, |it| it.0 == status);
    for (kind, wraps) in [("mutating", 2), ("validating", 1)] {
        for policy in ["Ignore", "Fail"] {
            until(201);

            let rules = json!([{ "apiGroups": ["example.com"], "apiVersions": ["v2"],
                "resources": ["widgets"], "operations": ["CREATE"] }]);
            let path = format!("/apis/admissionregistration.k8s.io/v1/{kind}webhookconfigurations");
            let configuration = json!({ "metadata": { "name": "a" }, "webhooks": [webhook_entry(json!({
                "clientConfig": webhook.client_config("/admit"),
                "failurePolicy": policy, "rules": rules }))] });
            running.call_ok("POST", &path, configuration);

            assert_eq!(
                until(500).1["message"],
                "Internal error occurred: ".repeat(wraps)
                    + "conversion webhook for example.com/v1, Kind=Widget failed: no words for it",
                "{kind}, {policy}"
            );
            assert_eq!(running.delete(&format!("{path}/a")).0, 200);
        }
    }
}

#[test]
fn field_ownership_follows_a_field_across_versions() {
    let running = Running::new();
    let webhook = start(running.folder());
    define(&running, &conversion(&webhook));
    assert_eq!(running.apply(WIDGETS, "first", &widget("a")).0, 201);
    let bare =
        json!({ "apiVersion": "example.com/v2", "kind": "Widget", "metadata": { "name": "a" } });
    let mut in_words = bare.clone();
    in_words["spec"] = json!({ "words": "size 2" });
    let (code, response) = running.apply(NEWER, "second", &in_words);
    assert_eq!(code, 409, "{response}");
    let (code, response) = running.apply(NEWER, "first", &bare);
    assert_eq!(code, 200, "{response}");
    assert_eq!(running.get(&format!("{WIDGETS}/a")).1["spec"]["size"], Value::Null);
}

#[test]
fn a_no_op_update_migrates_an_object_to_the_storage_version_once() {
    let running = Running::new();
    let webhook = start(running.folder());
    define(&running, &conversion(&webhook));
    let created = running.call_ok("POST", WIDGETS, widget("a"));

    let crd = format!("{CRDS}/widgets.example.com");
    let mut versions = running.get(&crd).1["spec"]["versions"].take();
    versions[0]["storage"] = json!(false);
    versions[1]["storage"] = json!(true);
    assert_eq!(running.patch(&crd, json!({ "spec": { "versions": versions } })).0, 200);

    let path = format!("{NEWER}/a");
    let version = |object: &Value| object["metadata"]["resourceVersion"].clone();
    let rewritten = |object: &Value| version(&running.call_ok("PUT", &path, object.clone()));
    running.until(&path, |_, object| rewritten(object) != version(&created));

    drop(webhook);
    let (_, moved) = running.get(&path);
    assert_eq!(moved["spec"]["words"], "size 1", "it needs no webhook any more");
    assert_eq!(rewritten(&moved), version(&moved));
}

#[test]
fn a_default_that_conversion_drops_is_not_returned_and_is_no_change() {
    let running = Running::new();
    let webhook = start(running.folder());
    let newer =
        json!({ "words": { "type": "string" }, "tone": { "type": "string", "default": "x" } });
    let versions =
        [version("v1", &json!({ "size": { "type": "integer" } })), version("v2", &newer)];
    let mut widgets = crd("widgets", "Widget", &versions);
    widgets["spec"]["conversion"] = conversion(&webhook);
    running.define(&widgets);

    let mut object = widget("a");
    object["apiVersion"] = json!("example.com/v2");
    object["spec"] = json!({ "words": "size 2" });
    let (_, created) = running.apply(NEWER, "m", &object);
    assert!(!created.contains("tone"), "{created}");
    assert_eq!(running.apply(NEWER, "m", &object), (200, created));
}

#[test]
fn a_delete_that_cannot_be_converted_changes_nothing() {
    let running = Running::new();
    let webhook = start(running.folder());
    define(&running, &conversion(&webhook));
    let mut held = widget("held");
    held["metadata"]["finalizers"] = json!(["example.com/mine"]);
    running.call_ok("POST", WIDGETS, held);
    running.call_ok("POST", WIDGETS, widget("a"));
    drop(webhook);
    let before = running.get(WIDGETS).1["items"].take();
    for rest in ["/a", "/a?dryRun=All", "/held", ""] {
        assert_eq!(running.delete(&format!("{NEWER}{rest}")).0, 500, "{rest}");
    }
    assert_eq!(running.get(WIDGETS).1["items"], before);
    assert_eq!(running.delete(&format!("{WIDGETS}/a")).0, 200);
}

#[test]
fn a_crd_is_established_only_with_a_valid_ca_bundle_and_cannot_lose_it() {
    const LINE_BREAK: &str = "Cg==";
    let running = Running::new();
    let valid = conversion(&start(running.folder()));
    let with_bundle = |bundle: &str| {
        let mut conversion = valid.clone();
        conversion["webhook"]["clientConfig"]["caBundle"] = json!(bundle);
        conversion
    };

    let path = format!("{CRDS}/widgets.example.com");
    let change = |conversion| running.patch(&path, json!({ "spec": { "conversion": conversion } }));
    let mut definition = widgets();
    definition["spec"]["conversion"] = with_bundle(LINE_BREAK);
    running.call_ok("POST", CRDS, definition);
    running.until(&path, |_, crd| condition(crd, "Established") == "InvalidCABundle");
    // A blank caBundle counts as absent, so the resource is served, but possibly only after the
    // condition has been written.
    running.until(WIDGETS, |status, _| status == 200);
    let documents =
        || ["/apis/example.com/v1", "/openapi/v3/apis/example.com/v1"].map(|it| running.get(it).0);
    assert_eq!(documents(), [404, 404]);

    assert_eq!(change(with_bundle("eA==")).0, 200);
    let failure = running.until(WIDGETS, |status, _| status == 500);
    assert_eq!(failure["message"], "Internal error occurred: error resolving resource");

    assert_eq!(change(valid.clone()).0, 200);
    running.established("widgets.example.com");
    assert_eq!(documents(), [200, 200]);
    let (status, rejected) = change(with_bundle(LINE_BREAK));
    let why = "spec.conversion.webhookClientConfig.caBundle: Invalid value: \"Cg==\": unable to load \
               root certificates: unable to parse bytes as PEM block";
    assert!(status == 422 && rejected["message"].as_str().unwrap().ends_with(why), "{rejected}");
}

#[test]
fn a_delete_held_by_a_finalizer_migrates_the_object_to_the_storage_version() {
    let running = Running::new();
    let webhook = start(running.folder());
    define(&running, &conversion(&webhook));

    let mut held = widget("held");
    held["metadata"]["finalizers"] = json!(["example.com/mine"]);
    running.call_ok("POST", WIDGETS, held.clone());
    running.call_ok("POST", "/api/v1/namespaces", named("doomed"));
    running.call_ok("POST", &WIDGETS.replace("default", "doomed"), held);

    let path = format!("{CRDS}/widgets.example.com");
    let mut versions = running.get(&path).1["spec"]["versions"].take();
    versions[0]["storage"] = json!(false);
    versions[1]["storage"] = json!(true);
    assert_eq!(running.patch(&path, json!({ "spec": { "versions": versions } })).0, 200);

    assert_eq!(running.delete(&format!("{WIDGETS}/held")).0, 200);
    assert_eq!(running.delete("/api/v1/namespaces/doomed").0, 200);
    let doomed = format!("{NEWER}/held").replace("default", "doomed");
    wait_for("the controller's delete")
        .until(|| running.get(&doomed).1, |it| it["metadata"]["deletionTimestamp"].is_string());

    drop(webhook);
    assert_eq!(running.get(&doomed).0, 200);
    let (code, held) = running.get(&format!("{NEWER}/held"));
    assert_eq!(code, 200, "{held}");
    assert!(held["metadata"]["deletionTimestamp"].is_string(), "{held}");
}
