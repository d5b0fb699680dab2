//! Responses that differ between Kubernetes 1.37 and 1.38.

use serde_json::{Value, json};

use super::{get, start};
use crate::support::{PODS, SECRETS, send};

fn version(object: &Value) -> Option<u64> {
    object["metadata"]["resourceVersion"].as_str()?.parse().ok()
}

#[test]
fn writes_return_their_resource_version_and_unknown_paths_a_status() {
    for (release, is_changed) in [("1.37", false), ("1.38", true)] {
        let server = start(release, &[]);
        let post = |path: &str, mut body: Value| {
            body["metadata"] = json!({"name": "a"});
            let (code, response) = send(server.target(), "POST", path, &body);
            assert_eq!(code, 201, "{response}");
            version(&response)
        };
        post(PODS, json!({"spec": {"containers": [{"name": "c", "image": "i"}]}}));
        for (action, body) in
            [("binding", json!({"target": {"name": "n"}})), ("eviction", json!({}))]
        {
            let returned = post(&format!("{PODS}/a/{action}"), body);
            let stored = version(&get(server.target(), &format!("{PODS}/a"))).unwrap();
            assert_eq!(returned, is_changed.then_some(stored), "{action}");
        }

        let created = post(SECRETS, json!({})).unwrap();
        let (_, deleted) = send(server.target(), "DELETE", &format!("{SECRETS}/a"), &json!({}));
        assert_eq!(deleted["status"], "Success");
        assert_eq!(version(&deleted).map(|gone| gone > created), is_changed.then_some(true));

        for path in ["/apis/example.com", "/apis/example.com/v1/things", "/nothing"] {
            let (code, body) = send(server.target(), "GET", path, &Value::Null);
            assert_eq!((code, body["reason"] == "NotFound"), (404, is_changed), "{path}");
        }
    }
}

#[test]
fn a_type_is_published_as_atomic_from_the_release_that_makes_it_so() {
    for (release, is_atomic) in [("1.37", false), ("1.38", true)] {
        let document = get(start(release, &[]).target(), "/openapi/v3/api/v1");
        let map_type = |name: &str| {
            &document["components"]["schemas"][format!("io.k8s.api.core.v1.{name}")]["x-kubernetes-map-type"]
        };
        assert_eq!(map_type("EventSeries") == "atomic", is_atomic, "{release}");
        assert_eq!(map_type("ObjectReference"), "atomic", "{release}");
    }
}

#[test]
fn the_error_for_a_changed_pod_shows_a_new_field() {
    let server = start("1.38", &["--feature-gates=NetworkIsolatedPods=true"]);
    let spec = json!({"podNetwork": "Isolated", "containers": [{"name": "c", "image": "i"}]});
    send(server.target(), "POST", PODS, &json!({"metadata": {"name": "a"}, "spec": spec}));
    let patch = json!({"spec": {"podNetwork": "Default"}});
    let (_, error) = send(server.target(), "PATCH", &format!("{PODS}/a"), &patch);
    assert!(error["message"].as_str().unwrap().contains(r#"+ "PodNetwork": "Default""#), "{error}");
}
