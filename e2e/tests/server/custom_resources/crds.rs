//! The lifecycle of CRDs: restarts, name conflicts and deletion.

use e2e::server::Backend;
use serde_json::json;

use super::support::{WIDGETS, condition, version, widget, widgets};
use crate::support::{AS_RECORDED, CRDS, Requests as _, Running, crd};

#[test]
fn custom_resources_are_served_after_a_restart() {
    let running = Running::on(Backend::Sled);
    running.define(&widgets());
    let created = running.call_ok("POST", WIDGETS, widget("a"));
    let running = running.restarted();
    // The very first request is served, without waiting for a controller.
    let (status, found) = running.get(&format!("{WIDGETS}/a"));
    assert_eq!((status, &found), (200, &created));
    assert_eq!(
        condition(&running.established("widgets.example.com"), "NamesAccepted"),
        "NoConflicts"
    );
}

#[test]
fn a_terminating_crd_deletes_its_objects_and_rejects_creates() {
    let running = Running::with(&[AS_RECORDED]);
    running.define(&widgets());
    let mut held = widget("held");
    held["metadata"]["finalizers"] = json!(["example.com/hold"]);
    running.call_ok("POST", WIDGETS, held);
    running.call_ok("POST", WIDGETS, widget("free"));

    let path = format!("{CRDS}/widgets.example.com");
    let (status, terminating) = running.delete(&path);
    assert_eq!(status, 200);
    assert_eq!(terminating["kind"], "CustomResourceDefinition");
    let finalizer = "customresourcecleanup.apiextensions.k8s.io";
    assert_eq!(terminating["metadata"]["finalizers"], json!([finalizer]));
    assert!(condition(&terminating, "Terminating").starts_with("InstanceDeletion"));
    running.until(WIDGETS, |_, list| list["items"].as_array().is_some_and(|i| i.len() == 1));

    let (status, rejected) = running.send("POST", WIDGETS, widget("late"));
    assert_eq!(status, 403, "{rejected}");
    assert_eq!(
        rejected["message"],
        "widgets.example.com \"late\" is forbidden: create not allowed while custom resource \
         definition is terminating"
    );

    let (status, _) =
        running.patch(&format!("{WIDGETS}/held"), json!({ "metadata": { "finalizers": null } }));
    assert_eq!(status, 200);
    running.until(&path, |status, _| status == 404);
    let nothing = running.until(WIDGETS, |status, _| status == 404);
    assert_eq!(nothing, "404 page not found\n");
    running.until("/apis/example.com", |status, _| status == 404);

    // The name is free again, and no old objects remain.
    running.define(&widgets());
    assert_eq!(running.get(WIDGETS).1["items"], json!([]));
}

#[test]
fn a_crd_with_a_name_conflict_is_established_once_the_name_is_free() {
    let running = Running::new();
    running.define(&widgets());
    let other = crd("gadgets", "Widget", &[version("v1", &json!({}))]);
    running.call_ok("POST", CRDS, other);
    let path = format!("{CRDS}/gadgets.example.com");
    let waiting =
        running.until(&path, |_, crd| condition(crd, "NamesAccepted") == "ListKindConflict");
    assert_eq!(waiting["status"]["conditions"][0]["message"], "\"WidgetList\" is already in use");
    assert_eq!(condition(&waiting, "Established"), "NotAccepted");
    assert_eq!(running.get("/apis/example.com/v1/gadgets").0, 404);
    running.delete(&format!("{CRDS}/widgets.example.com"));
    running.established("gadgets.example.com");
    assert_eq!(running.get("/apis/example.com/v1/gadgets").0, 200);
}

#[test]
fn exactly_one_of_several_concurrent_applies_creates_the_object() {
    let running = Running::on(Backend::Sled);
    running.define(&widgets());
    for round in 0..10 {
        let object = widget(&format!("w{round}"));
        let mut codes = std::thread::scope(|scope| {
            let running = &running;
            let object = &object;
            ["a", "b", "c", "d"]
                .map(|manager| scope.spawn(move || running.apply(WIDGETS, manager, object).0))
                .map(|applying| applying.join().unwrap())
        });
        codes.sort_unstable();
        assert_eq!(codes, [200, 200, 200, 201]);
    }
}

#[test]
fn an_applied_keyword_of_the_wrong_type_is_named_by_its_path_below_items() {
    let running = Running::with(&[AS_RECORDED]);
    let items = json!({"type": "object", "properties": {"größe": {"type": 1}}});
    let mut definition = widgets();
    definition["spec"]["versions"][0]["schema"]["openAPIV3Schema"]["properties"]["spec"] =
        json!({"type": "array", "items": items});

    let (status, message) = running.apply(CRDS, "test", &definition);
    let cause = "json: cannot unmarshal number into Go struct field JSONSchemaProps.properties.type \
                 of type string";
    assert!(status == 500 && message.contains(cause), "{status} {message}");
}
