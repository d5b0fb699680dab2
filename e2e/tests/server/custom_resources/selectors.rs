//! Label and field selectors match a custom resource as it appears in the requested version.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

use e2e::case::Call;
use serde_json::{Value, json};

use super::conversion::conversion;
use super::support::{WIDGETS, version, widget};
use crate::support::{ADMISSION, CRDS, Requests as _, Running, Webhook, crd, names};

const NEWER: &str = "/apis/example.com/v2/namespaces/default/widgets";

/// A server with widgets named `a`, `b` and so on. Its conversion webhook adds `spec.size` as the
/// label `size` to every widget that it converts.
struct LabelledWidgets {
    running: Running,
    /// How many objects have been sent to the webhook.
    converted: Arc<AtomicUsize>,
    webhook: Webhook,
}

impl LabelledWidgets {
    fn with_sizes(sizes: &[u8]) -> Self {
        let running = Running::new();
        let converted = Arc::new(AtomicUsize::new(0));
        let counted = Arc::clone(&converted);
        let webhook = Webhook::start(running.folder(), move |review| {
            counted.fetch_add(review["request"]["objects"].as_array()?.len(), Ordering::Relaxed);
            Some(convert_by_uid(&review["request"]))
        });

        let versions =
            ["v1", "v2"].map(|name| version(name, &json!({ "size": { "type": "integer" } })));
        let mut widgets = crd("widgets", "Widget", &versions);
        widgets["spec"]["conversion"] = conversion(&webhook);
        running.define(&widgets);

        for (size, name) in sizes.iter().zip('a'..) {
            let mut object = widget(&name.to_string());
            object["spec"]["size"] = json!(size);
            running.call_ok("POST", WIDGETS, object);
        }
        Self { running, converted, webhook }
    }
}

fn convert_by_uid(request: &Value) -> Value {
    let sent = request["objects"].as_array().unwrap();
    let uid = |object: &Value| object["metadata"]["uid"].to_string();
    let mut done = BTreeMap::new();
    for mut object in sent.iter().cloned() {
        object["apiVersion"] = request["desiredAPIVersion"].clone();
        object["metadata"]["labels"] = json!({ "size": object["spec"]["size"].to_string() });
        done.insert(uid(&object), object);
    }
    let objects = Vec::from_iter(sent.iter().map(|object| &done[&uid(object)]));
    json!({ "apiVersion": "apiextensions.k8s.io/v1", "kind": "ConversionReview", "response": {
        "uid": request["uid"], "result": { "status": "Success" }, "convertedObjects": objects } })
}

/// Watches for a second from the resourceVersion of `list`, and returns each event's type and
/// `spec.size`.
fn events_since(running: &Running, list: &Value, path_and_query: &str) -> Vec<String> {
    let since = list["metadata"]["resourceVersion"].as_str().unwrap();
    let path = format!("{path_and_query}&watch=1&timeoutSeconds=1&resourceVersion={since}");
    let (_, text) = running.text(&Call::of("GET", path));
    let events = text.lines().map(|line| serde_json::from_str::<Value>(line).unwrap());
    events
        .map(|it| format!("{} {}", it["type"].as_str().unwrap(), it["object"]["spec"]["size"]))
        .collect()
}

#[test]
fn lists_and_deletes_see_the_converted_labels() {
    let LabelledWidgets { running, .. } = &LabelledWidgets::with_sizes(&[1, 2, 1]);
    assert_eq!(names(&running.get(&format!("{NEWER}?labelSelector=size=1")).1).concat(), "ac");
    assert_eq!(names(&running.get(&format!("{WIDGETS}?labelSelector=size=1")).1).concat(), "");
    for (selector, left) in [("!size", "abc"), ("size!=1", "ac"), ("size=1", "")] {
        assert_eq!(running.delete(&format!("{NEWER}?labelSelector={selector}")).0, 200);
        assert_eq!(names(&running.get(WIDGETS).1).concat(), left, "{selector}");
    }
}

#[test]
fn a_page_converts_few_objects_beyond_its_end() {
    let LabelledWidgets { running, converted, .. } =
        &LabelledWidgets::with_sizes(&[1, 2, 1, 1, 2, 2, 2, 2, 1, 1, 2]);
    let mut token = String::new();
    for (expected, conversions) in [("ac", 4), ("di", 7), ("j", 0)] {
        let (_, page) =
            running.get(&format!("{NEWER}?labelSelector=size=1&limit=2&continue={token}"));
        assert_eq!(names(&page).concat(), expected);
        assert_eq!(converted.swap(0, Ordering::Relaxed), conversions);
        token = page["metadata"]["continue"].as_str().unwrap().to_owned();
    }
    assert_eq!(token, "");
}

#[test]
fn a_watch_tells_the_states_of_an_object_apart() {
    let LabelledWidgets { running, converted, .. } = &LabelledWidgets::with_sizes(&[1]);
    let (_, list) = running.get(WIDGETS);
    for size in [2, 3] {
        assert_eq!(
            running.patch(&format!("{WIDGETS}/a"), json!({ "spec": { "size": size } })).0,
            200
        );
    }
    let events =
        |selector| events_since(running, &list, &format!("{NEWER}?labelSelector={selector}"));
    assert_eq!(events(""), ["MODIFIED 2", "MODIFIED 3"]);
    assert_eq!(converted.load(Ordering::Relaxed), 2);
    assert_eq!(events("size=2"), ["ADDED 2", "DELETED 2"]);
}

#[test]
fn lists_and_watches_share_a_conversion_until_the_crd_changes_but_gets_and_deletes_do_not() {
    let LabelledWidgets { running, converted, .. } = &LabelledWidgets::with_sizes(&[1, 2]);
    let take_conversions = || converted.swap(0, Ordering::Relaxed);
    let (_, list) = running.get(NEWER);
    assert_eq!(running.patch(&format!("{WIDGETS}/a"), json!({ "spec": { "size": 3 } })).0, 200);
    for query in ["labelSelector=size", "labelSelector="] {
        assert_eq!(events_since(running, &list, &format!("{NEWER}?{query}")), ["MODIFIED 3"]);
    }
    assert_eq!(names(&running.get(&format!("{NEWER}?labelSelector=size=3")).1), ["a"]);
    assert_eq!(take_conversions(), 3);

    assert_eq!(running.get(&format!("{NEWER}/a")).0, 200);
    assert_eq!(take_conversions(), 1);
    assert_eq!(running.delete(&format!("{NEWER}?labelSelector=size=4")).0, 200);
    assert_eq!(take_conversions(), 2);

    let path = json!({ "clientConfig": { "url": other_webhook_url(running) } });
    let change = json!({ "spec": { "conversion": { "webhook": path } } });
    assert_eq!(running.patch(&format!("{CRDS}/widgets.example.com"), change).0, 200);
    assert_eq!(running.get(NEWER).0, 200);
    assert_eq!(take_conversions(), 2);
}

/// Another URL of the same conversion webhook.
fn other_webhook_url(running: &Running) -> String {
    let (_, crd) = running.get(&format!("{CRDS}/widgets.example.com"));
    let url = &crd["spec"]["conversion"]["webhook"]["clientConfig"]["url"];
    format!("{}/other", url.as_str().unwrap())
}

#[test]
fn a_binding_selects_its_parameters_by_the_converted_labels_even_if_the_webhook_stops() {
    let LabelledWidgets { running, webhook, .. } = LabelledWidgets::with_sizes(&[1, 2]);
    let policy = json!({ "metadata": { "name": "a" }, "spec": {
        "paramKind": { "apiVersion": "example.com/v2", "kind": "Widget" },
        "matchConstraints": { "resourceRules": [{ "apiGroups": [""], "apiVersions": ["v1"],
            "operations": ["CREATE"], "resources": ["secrets"] }] },
        "validations": [{ "expression": "object.metadata.name != params.metadata.name" }] } });
    running.call_ok("POST", &format!("{ADMISSION}/validatingadmissionpolicies"), policy);
    let binding = json!({ "metadata": { "name": "a" }, "spec": {
        "policyName": "a", "validationActions": ["Deny"],
        "paramRef": { "selector": { "matchLabels": { "size": "2" } }, "parameterNotFoundAction": "Allow" } } });
    running.call_ok("POST", &format!("{ADMISSION}/validatingadmissionpolicybindings"), binding);

    let create = |name| {
        let secret = json!({ "metadata": { "name": name } });
        running.send("POST", "/api/v1/namespaces/default/secrets", secret).0
    };
    assert_eq!(["a", "b"].map(create), [201, 422]);

    drop(webhook);
    assert_eq!(running.get(&format!("{NEWER}/b")).0, 500);
    assert_eq!(["c", "b"].map(create), [201, 422]);
}

/// Stores the widget `a` in the first version, and then makes the second the storage version.
fn with_older_widget(mut versions: [Value; 2]) -> Running {
    let running = Running::new();
    running.define(&crd("widgets", "Widget", &versions));
    running.call_ok("POST", WIDGETS, widget("a"));
    versions[0]["storage"] = json!(false);
    versions[1]["storage"] = json!(true);
    let change = json!({ "spec": { "versions": versions } });
    assert_eq!(running.patch(&format!("{CRDS}/widgets.example.com"), change).0, 200);
    running
}

#[test]
fn a_field_that_the_new_storage_version_lacks_is_selected_in_older_objects() {
    let mut versions =
        [version("v1", &json!({ "size": { "type": "integer" } })), version("v2", &json!({}))];
    versions[0]["selectableFields"] = json!([{ "jsonPath": ".spec.size" }]);
    let running = with_older_widget(versions);

    let (_, deleted) = running.delete(&format!("{WIDGETS}?fieldSelector=spec.size!=1"));
    assert_eq!(names(&deleted).concat(), "");
    let selected = format!("{WIDGETS}?fieldSelector=spec.size=1");
    let (_, list) = running.get(&selected);
    assert_eq!(names(&list).concat(), "a");
    assert_eq!(running.patch(&format!("{WIDGETS}/a"), json!({ "spec": { "size": 2 } })).0, 200);
    assert_eq!(events_since(&running, &list, &selected), ["DELETED 1"]);
}

/// A version in which `spec.color` is selectable.
fn colored(name: &str, color: &Value) -> Value {
    let mut version = version(name, &json!({ "size": { "type": "integer" }, "color": color }));
    version["selectableFields"] = json!([{ "jsonPath": ".spec.color" }]);
    version
}

#[test]
fn a_default_of_the_new_storage_version_is_not_selected_in_older_objects() {
    let mut versions = [
        colored("v1", &json!({ "type": "string" })),
        colored("v2", &json!({ "type": "string", "default": "red" })),
    ];
    // Versions with identical `selectableFields` would need identical schemas.
    versions[1]["selectableFields"] =
        json!([{ "jsonPath": ".spec.color" }, { "jsonPath": ".spec.size" }]);
    let running = with_older_widget(versions);
    for path in [WIDGETS, NEWER] {
        assert_eq!(
            names(&running.get(&format!("{path}?fieldSelector=spec.color=red")).1).concat(),
            ""
        );
        assert_eq!(
            names(&running.get(&format!("{path}?fieldSelector=spec.color=")).1).concat(),
            "a"
        );
    }
}

#[test]
fn a_later_default_is_selected_in_the_only_version_of_a_crd_with_a_webhook() {
    let LabelledWidgets { running, .. } = &LabelledWidgets::with_sizes(&[1]);
    let only = colored("v1", &json!({ "type": "string", "default": "red" }));
    let change = json!({ "spec": { "versions": [only] } });
    assert_eq!(running.patch(&format!("{CRDS}/widgets.example.com"), change).0, 200);
    let others = format!("{WIDGETS}?fieldSelector=spec.color!=red");
    assert_eq!(names(&running.delete(&others).1).concat(), "");
    assert_eq!(
        names(&running.get(&format!("{WIDGETS}?fieldSelector=spec.color=red")).1).concat(),
        "a"
    );
}

#[test]
fn a_field_that_is_named_like_one_of_a_built_in_kind_is_selected_by_its_own_value() {
    let running = Running::new();
    let integer = json!({ "type": "integer" });
    let mut only =
        version("v1", &json!({ "size": integer, "unschedulable": { "type": "boolean" } }));
    let properties = &mut only["schema"]["openAPIV3Schema"]["properties"];
    properties["source"] = json!({ "type": "string" });
    properties["status"] =
        json!({ "type": "object", "properties": { "successful": integer, "replicas": integer } });
    only["subresources"] = Value::Null;
    let paths = [".source", ".status.successful", ".status.replicas", ".spec.unschedulable"];
    only["selectableFields"] = paths.map(|path| json!({ "jsonPath": path })).into();
    running.define(&crd("widgets", "Widget", &[only]));

    let mut kept = widget("a");
    kept["source"] = json!("git");
    kept["status"] = json!({ "successful": 3 });
    running.call_ok("POST", WIDGETS, kept);

    for term in ["source=git", "status.successful=3", "status.replicas=", "spec.unschedulable="] {
        let others = format!("{WIDGETS}?fieldSelector={}", term.replace('=', "!="));
        assert_eq!(names(&running.delete(&others).1).concat(), "", "{term}");
        let (_, list) = running.get(&format!("{WIDGETS}?fieldSelector={term}"));
        assert_eq!(names(&list).concat(), "a", "{term}");
    }
}
