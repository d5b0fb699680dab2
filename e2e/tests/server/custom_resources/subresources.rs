//! The `scale`, `status` and `eviction` subresources.

use e2e::case::Call;
use serde_json::{Value, json};

use super::support::{TABLE, WIDGETS, widget, widgets};
use crate::support::{PODS, Requests as _, Running, named};

#[test]
fn a_scale_needs_a_count_and_can_be_a_table() {
    let running = Running::new();
    let mut crd = widgets();
    crd["spec"]["versions"][0]["subresources"]["scale"] =
        json!({ "specReplicasPath": ".spec.size", "statusReplicasPath": ".status.size" });
    running.define(&crd);
    let mut object = widget("a");
    object["spec"] = json!({});
    running.call_ok("POST", WIDGETS, object);

    let scale = format!("{WIDGETS}/a/scale");
    let (code, status) = running.patch(&scale, json!({ "metadata": { "labels": { "a": "b" } } }));
    assert_eq!(code, 400);
    assert_eq!(status["message"], r#"the spec replicas field ".spec.size" cannot be empty"#);
    assert_eq!(running.patch(&scale, json!({ "spec": { "replicas": 2 } })).0, 200);

    let (_, text) = running.text(&Call::of("GET", scale).with_header("Accept", TABLE));
    let table: Value = serde_json::from_str(&text).unwrap();
    assert_eq!(
        table["rows"][0]["cells"].as_array().unwrap()[..3],
        [json!("a"), json!(2), json!(0)]
    );
}

#[test]
fn an_eviction_may_be_in_v1beta1_and_watchers_see_the_pod_marked_first() {
    let running = Running::new();
    let account = named("default");
    running.send("POST", "/api/v1/namespaces/default/serviceaccounts", account);
    let pod = json!({ "metadata": { "name": "a" }, "spec": { "containers": [{ "name": "c", "image": "i" }] } });
    let created = running.call_ok("POST", PODS, pod);

    let eviction =
        json!({ "apiVersion": "policy/v1beta1", "kind": "Eviction", "metadata": { "name": "a" } });
    running.call_ok("POST", &format!("{PODS}/a/eviction"), eviction);

    let since = created["metadata"]["resourceVersion"].as_str().unwrap();
    let watch = format!("{PODS}?watch=1&timeoutSeconds=1&resourceVersion={since}");
    let (_, text) = running.text(&Call::of("GET", watch));
    let events = text.lines().map(|line| serde_json::from_str::<Value>(line).unwrap());
    let marked =
        events.filter(|event| event["object"]["metadata"]["deletionTimestamp"].is_string());
    assert_eq!(Vec::from_iter(marked.map(|event| event["type"].clone())), ["MODIFIED", "DELETED"]);
}

#[test]
fn a_status_write_owns_none_of_the_metadata_that_it_cannot_change() {
    let running = Running::new();
    running.define(&widgets());
    let created = running.call_ok("POST", WIDGETS, widget("a"));
    let labelled = json!({ "metadata": { "labels": { "a": "b" } } });
    assert_eq!(
        running.patch(&format!("{WIDGETS}/a/status"), labelled).1["metadata"],
        created["metadata"]
    );
}
