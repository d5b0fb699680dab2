//! What a write checks again after admission. The expected values are those of kube-apiserver 1.34.3.

use std::sync::mpsc::channel;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use serde_json::{Value, json};

use super::admission::{MAPS, configure, hook, map, retry_until};
use super::support::{Running, WAIT, WIDGETS, crd, version, widget};
use super::webhook::Webhook;

fn start(running: &Running, respond: impl Fn(&Value) -> Value + Send + 'static) -> Webhook {
    Webhook::start(&running.folder().join("data/pki"), move |review| {
        let mut response = respond(&review["request"]);
        response["uid"] = review["request"]["uid"].clone();
        Some(json!({ "apiVersion": "admission.k8s.io/v1", "kind": "AdmissionReview",
            "response": response }))
    })
}

#[test]
fn metadata_from_a_webhook_is_treated_like_that_of_a_client() {
    let running = Running::new();
    // Each ConfigMap carries the patch that it gets.
    let webhook = start(&running, |request| {
        let patch = STANDARD.encode(request["object"]["data"]["patch"].as_str().unwrap());
        json!({ "allowed": true, "patchType": "JSONPatch", "patch": patch })
    });
    configure(&running, "Mutating", &[hook(&webhook, "/echo", &Value::Null)]);
    let setting = |field: &str, value: Value| {
        let patch = json!([{ "op": "add", "path": format!("/metadata/{field}"), "value": value }]);
        let mut object = map("a", "echo");
        object["data"]["patch"] = patch.to_string().into();
        object
    };
    let owner =
        json!({ "apiVersion": "v1", "kind": "A", "name": "a", "uid": "u", "controller": true });
    let owned_twice = setting("ownerReferences", json!([owner, owner]));
    retry_until(
        &running,
        ("POST", &format!("{MAPS}?dryRun=All"), owned_twice.clone()),
        |_, created| created["metadata"]["ownerReferences"] == json!([owner]),
    );

    running.call_ok("POST", MAPS, map("a", "none"));
    let path = format!("{MAPS}/a?dryRun=All&fieldManager=client");
    let updated = |object| running.call_ok("PUT", &path, object)["metadata"].take();
    assert_eq!(updated(owned_twice)["ownerReferences"], json!([owner]));
    assert_eq!(updated(setting("managedFields", json!([])))["managedFields"], Value::Null);
    let restored = updated(setting("managedFields", json!([{ "manager": "invalid" }])));
    assert!(
        restored["managedFields"]
            .as_array()
            .unwrap()
            .iter()
            .any(|entry| entry["manager"] == "client")
    );
    assert_eq!(running.merge(&path, setting("resourceVersion", json!("1"))).0, 409);
}

#[test]
fn a_scale_is_admitted_again_if_its_parent_changes_meanwhile() {
    let running = Running::new();
    let mut scalable = version("v1", &json!({ "size": { "type": "integer" } }));
    scalable["subresources"]["scale"] =
        json!({ "specReplicasPath": ".spec.size", "statusReplicasPath": ".status.size" });
    running.define(&crd("widgets", "Widget", &[scalable]));
    running.call_ok("POST", WIDGETS, widget("a"));
    let (path, scale) = (format!("{WIDGETS}/a"), format!("{WIDGETS}/a/scale"));
    let resize = |size: u64| running.merge(&path, json!({ "spec": { "size": size } })).0;
    assert_eq!(resize(2), 200);

    let ((called, calls), (resume, resumed)) = (channel(), channel());
    let webhook = start(&running, move |request| {
        let [old, new] =
            ["oldObject", "object"].map(|which| request[which]["spec"]["replicas"].as_u64());
        if new > old {
            called.send(()).unwrap();
            resumed.recv_timeout(WAIT).unwrap();
        }
        json!({ "allowed": new > old })
    });
    let rules = json!({ "objectSelector": {}, "rules": [{ "operations": ["*"], "apiGroups": ["*"],
        "apiVersions": ["*"], "resources": ["widgets/scale"] }] });
    configure(&running, "Validating", &[hook(&webhook, "/only-up", &rules)]);
    let to =
        |replicas: u64| json!({ "metadata": { "name": "a" }, "spec": { "replicas": replicas } });
    retry_until(&running, ("PUT", &format!("{scale}?dryRun=All"), to(1)), |code, _| code == 400);

    std::thread::scope(|scope| {
        let scaling = scope.spawn(|| running.merge(&scale, to(3)).0);
        calls.recv_timeout(WAIT).unwrap();
        assert_eq!(resize(10), 200);
        resume.send(()).unwrap();
        assert_eq!(scaling.join().unwrap(), 400);
    });
    assert_eq!(running.get(&path).1["spec"]["size"], 10);
}
