//! What a write checks again after admission webhooks have run. The expected values are those of
//! kube-apiserver 1.34.3.

use std::sync::mpsc::channel;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use e2e::case::{Body, Call};
use serde_json::{Value, json};

use super::admission::{config_map, configure, hook, retry_until};
use super::support::{WAIT, WIDGETS, version, widget};
use crate::support::{
    CONFIG_MAPS, DEFAULT, Requests as _, Running, Webhook, admission_review, crd, named,
};

fn start(running: &Running, respond: impl Fn(&Value) -> Value + Send + 'static) -> Webhook {
    Webhook::start(running.folder(), move |review| {
        let mut response = respond(&review["request"]);
        response["uid"] = review["request"]["uid"].clone();
        Some(admission_review(&response))
    })
}

#[test]
fn metadata_from_a_webhook_is_treated_like_that_of_a_client() {
    let running = Running::new();
    // The webhook returns the JSON patch that it finds in the ConfigMap's `data.patch`.
    let webhook = start(&running, |request| {
        let patch = STANDARD.encode(request["object"]["data"]["patch"].as_str().unwrap());
        json!({ "allowed": true, "patchType": "JSONPatch", "patch": patch })
    });
    configure(&running, "Mutating", &[hook(&webhook, "/echo", &Value::Null)]);
    let setting = |field: &str, value: Value| {
        let patch = json!([{ "op": "add", "path": format!("/metadata/{field}"), "value": value }]);
        let mut object = config_map("a", "echo");
        object["data"]["patch"] = patch.to_string().into();
        object
    };

    let owner =
        json!({ "apiVersion": "v1", "kind": "A", "name": "a", "uid": "u", "controller": true });
    let owned_twice = setting("ownerReferences", json!([owner, owner]));
    retry_until(
        &running,
        ("POST", &format!("{CONFIG_MAPS}?dryRun=All"), owned_twice.clone()),
        |_, created| created["metadata"]["ownerReferences"] == json!([owner]),
    );

    running.call_ok("POST", CONFIG_MAPS, config_map("a", "none"));
    let path = format!("{CONFIG_MAPS}/a?dryRun=All&fieldManager=client");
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
    assert_eq!(running.patch(&path, setting("resourceVersion", json!("1"))).0, 409);
}

#[test]
fn a_scale_is_admitted_again_if_its_parent_changes_meanwhile() {
    let running = Running::new();
    let mut scalable = version("v1", &json!({ "size": { "type": "integer" } }));
    scalable["subresources"]["scale"] =
        json!({ "specReplicasPath": ".spec.size", "statusReplicasPath": ".status.size" });
    running.define(&crd("widgets", "Widget", &[scalable]));
    running.call_ok("POST", WIDGETS, widget("a"));
    let path = format!("{WIDGETS}/a");
    let scale = format!("{WIDGETS}/a/scale");
    let resize = |size: u64| running.patch(&path, json!({ "spec": { "size": size } })).0;
    assert_eq!(resize(2), 200);

    let (called, calls) = channel();
    let (resume, resumed) = channel();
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
        let scaling = scope.spawn(|| running.patch(&scale, to(3)).0);
        calls.recv_timeout(WAIT).unwrap();
        assert_eq!(resize(10), 200);
        resume.send(()).unwrap();
        assert_eq!(scaling.join().unwrap(), 400);
    });
    assert_eq!(running.get(&path).1["spec"]["size"], 10);
}

/// The fields of a webhook that matches all writes to a resource.
fn matching(resource: &str) -> Value {
    json!({ "objectSelector": {}, "rules": [{ "operations": ["*"], "apiGroups": ["*"],
        "apiVersions": ["*"], "resources": [resource] }] })
}

#[test]
fn a_service_gets_only_a_node_port_that_admission_has_seen() {
    let running = Running::new();
    let (called, calls) = channel();
    let (decide, decisions) = channel::<bool>();
    let webhook = start(&running, move |request| {
        called.send(request["object"]["spec"]["ports"][0]["nodePort"].clone()).unwrap();
        json!({ "allowed": decisions.recv_timeout(WAIT).unwrap() })
    });
    let rules = json!({ "rules": matching("services")["rules"] });
    configure(&running, "Validating", &[hook(&webhook, "/ports", &rules)]);
    let services = format!("{DEFAULT}/services");
    let plain = json!({ "metadata": { "name": "old" }, "spec": { "ports": [{ "port": 80 }] } });
    running.call_ok("POST", &services, plain);

    let old = format!("{services}/old");
    for (method, path, name, code) in [
        ("POST", &services, "new", 400),
        ("POST", &services, "new", 201),
        ("PUT", &old, "old", 400),
        ("PUT", &old, "old", 200),
    ] {
        let service = json!({ "metadata": { "name": name, "labels": { "hook": "ports" } },
            "spec": { "type": "NodePort", "ports": [{ "port": 80 }] } });
        std::thread::scope(|scope| {
            let writing = scope.spawn(|| running.send(method, path, service));
            let first = calls.recv_timeout(WAIT).unwrap();

            let rival = json!({ "metadata": { "generateName": "rival" },
                "spec": { "type": "NodePort", "ports": [{ "port": 80, "nodePort": first }] } });
            running.call_ok("POST", &services, rival);
            decide.send(true).unwrap();

            let second = calls.recv_timeout(WAIT).unwrap();
            decide.send(code != 400).unwrap();
            let (status, written) = writing.join().unwrap();
            assert_eq!(status, code, "{written}");
            assert!(code == 400 || written["spec"]["ports"][0]["nodePort"] == second, "{written}");
        });
    }
}

#[test]
fn a_create_through_the_status_obeys_the_rules_for_the_status() {
    let running = Running::new();
    let webhook = start(&running, |request| json!({ "allowed": request["name"] == "allowed" }));
    configure(&running, "Validating", &[hook(&webhook, "/status", &matching("services/status"))]);
    for (name, codes) in [("denied", (400, 404)), ("allowed", (201, 200))] {
        let path = format!("{DEFAULT}/services/{name}");
        let service =
            json!({ "metadata": { "name": name }, "spec": { "ports": [{ "port": 80 }] } });
        let (code, response) = running.send("PUT", &format!("{path}/status"), service);
        assert_eq!((code, running.get(&path).0), codes, "{response}");
    }
}

#[test]
fn a_create_through_the_status_is_not_mutated_as_a_service_and_allocates_nothing() {
    let running = Running::new();
    let webhook = start(&running, |_| {
        let patch = r#"[{"op": "add", "path": "/metadata/labels", "value": {"a": "b"}}]"#;
        json!({ "allowed": true, "patchType": "JSONPatch", "patch": STANDARD.encode(patch) })
    });
    configure(&running, "Mutating", &[hook(&webhook, "/main", &matching("services"))]);
    let path = format!("{DEFAULT}/services/a");
    let status = format!("{path}/status");
    let service = |ports: Value| json!({ "metadata": { "name": "a" }, "spec": { "type": "NodePort", "ports": ports } });
    // In a create through `status`, this server rejects a Service that names only some of its
    // NodePorts. kube-apiserver stores it without reserving the named port.
    let partial =
        json!([{ "name": "a", "port": 80, "nodePort": 30_080 }, { "name": "b", "port": 81 }]);
    assert_eq!(running.send("PUT", &status, service(partial)).0, 403);

    let created = running.call_ok("PUT", &status, service(json!([{ "port": 80 }])));
    let updated = running.call_ok("PUT", &path, created.clone());
    for field in ["/metadata/labels", "/spec/ipFamilies", "/spec/ports/0/nodePort"] {
        assert!(created.pointer(field).is_none() && updated.pointer(field).is_some(), "{field}");
    }
    assert_eq!(updated["spec"]["clusterIP"], Value::Null);
}

/// Unlike this server, kube-apiserver requires `create` only on `services/status`, not also on
/// `services`.
#[test]
fn a_create_through_the_status_needs_both_permissions() {
    let running = Running::new();
    let rbac = "/apis/rbac.authorization.k8s.io/v1";
    for (user, creates, lacking) in [
        ("neither", json!(["pods"]), Some("services/status")),
        ("main", json!(["services"]), Some("services/status")),
        ("status", json!(["services/status"]), Some("services")),
        ("both", json!(["services", "services/status"]), None),
    ] {
        let role = json!({ "metadata": { "name": user }, "rules": [
            { "apiGroups": [""], "resources": creates, "verbs": ["create"] },
            { "apiGroups": [""], "resources": ["services/status"], "verbs": ["update", "patch"] },
        ] });
        running.call_ok("POST", &format!("{rbac}/clusterroles"), role);
        let binding = json!({ "metadata": { "name": user },
            "roleRef": { "kind": "ClusterRole", "name": user },
            "subjects": [{ "kind": "User", "name": user }] });
        running.call_ok("POST", &format!("{rbac}/clusterrolebindings"), binding);

        for (method, media_type) in
            [("PUT", "application/json"), ("PATCH", "application/apply-patch+yaml")]
        {
            let name = format!("{user}-{}", method.to_lowercase());
            let path = format!("{DEFAULT}/services/{name}");
            let service = json!({ "apiVersion": "v1", "kind": "Service", "metadata": { "name": name },
                "spec": { "type": "ExternalName", "externalName": "a.example" } });
            let call = Call::of(method, format!("{path}/status?fieldManager=m"))
                .with_header("Content-Type", media_type)
                .with_header("Impersonate-User", user);
            let (code, text) = running.text(&call.with_body(Body::Json(service)));

            let codes = if lacking.is_some() { (403, 404) } else { (201, 200) };
            assert_eq!((code, running.get(&path).0), codes, "{text}");
            if let Some(resource) = lacking {
                let why = format!(r#"cannot create resource \"{resource}\""#);
                assert!(text.contains(&why), "{text}");
            }
        }
    }
}

#[test]
fn invalid_managed_fields_from_a_webhook_do_not_fail_a_scale() {
    let running = Running::new();
    let webhook = start(&running, |_| {
        let patch = json!([{ "op": "add", "path": "/metadata/managedFields", "value": [{ "manager": "a" }] }]);
        json!({ "allowed": true, "patchType": "JSONPatch", "patch": STANDARD.encode(patch.to_string()) })
    });
    configure(
        &running,
        "Mutating",
        &[hook(&webhook, "/fields", &matching("replicationcontrollers/scale"))],
    );
    let path = format!("{DEFAULT}/replicationcontrollers");
    let template = json!({ "metadata": { "labels": { "a": "b" } },
        "spec": { "containers": [{ "name": "a", "image": "a" }] } });
    running.call_ok(
        "POST",
        &path,
        json!({ "metadata": { "name": "a" }, "spec": { "template": template } }),
    );
    let (code, scale) =
        running.patch(&format!("{path}/a/scale"), json!({ "spec": { "replicas": 2 } }));
    assert_eq!(code, 200, "{scale}");
}

#[test]
fn an_ip_address_that_a_webhook_denies_is_not_reported_as_allocated() {
    let running = Running::new();
    let webhook = start(
        &running,
        |request| json!({ "allowed": request["kind"]["kind"] != "IPAddress", "status": { "code": 422 } }),
    );
    configure(&running, "Validating", &[hook(&webhook, "/addresses", &matching("*"))]);
    let service = json!({ "metadata": { "name": "a" }, "spec": { "ports": [{ "port": 80 }] } });
    let (_, status) = running.send("POST", &format!("{DEFAULT}/services"), service);
    assert!(status["message"].as_str().unwrap().contains("denied the request"), "{status}");
}

#[test]
fn a_pod_stays_marked_if_its_removal_is_denied() {
    let running = Running::new();
    let webhook = start(
        &running,
        |request| json!({ "allowed": request["oldObject"]["metadata"]["deletionTimestamp"].is_null() }),
    );
    configure(&running, "Validating", &[hook(&webhook, "/unmarked", &matching("pods"))]);
    let pod = json!({ "metadata": { "name": "a" }, "spec": { "containers": [{ "name": "a", "image": "a" }] } });
    retry_until(&running, ("POST", &format!("{DEFAULT}/pods"), pod), |code, _| code == 201);
    let path = format!("{DEFAULT}/pods/a");
    assert_eq!(running.delete(&path).0, 400);
    assert_eq!(running.get(&path).1["metadata"]["deletionGracePeriodSeconds"], 0);
}

#[test]
fn a_webhook_is_reinvoked_for_an_object_that_is_not_stored() {
    let running = Running::new();
    let webhook = start(&running, |_| {
        let patch = json!([{ "op": "add", "path": "/spec/audiences/-", "value": "added" }]);
        json!({ "allowed": true, "patchType": "JSONPatch", "patch": STANDARD.encode(patch.to_string()) })
    });
    let mut hooks =
        ["/a", "/b"].map(|path| hook(&webhook, path, &matching("serviceaccounts/token")));
    hooks[0]["reinvocationPolicy"] = json!("IfNeeded");
    configure(&running, "Mutating", &hooks);
    let accounts = format!("{DEFAULT}/serviceaccounts");
    running.call_ok("POST", &accounts, named("a"));
    let request = json!({ "spec": { "audiences": ["sent"] } });
    let token = running.call_ok("POST", &format!("{accounts}/a/token"), request);
    assert_eq!(token["spec"]["audiences"], json!(["sent", "added", "added", "added"]));
}

#[test]
fn reviews_reach_webhooks_before_1_37_and_never_reach_policies() {
    for (flag, code) in [("--emulated-version=1.36", 400), ("--emulated-version=1.37", 201)] {
        let running = Running::with(&[flag]);
        let post = |path: &str, body| running.send("POST", path, body).0;
        let review = || post("/apis/authentication.k8s.io/v1/selfsubjectreviews", json!({}));
        let policy = json!({ "matchConstraints": { "resourceRules": matching("*")["rules"] },
            "validations": [{ "expression": "false" }] });
        let binding = json!({ "policyName": "deny", "validationActions": ["Deny"] });
        for (plural, spec) in [("policies", policy), ("policybindings", binding)] {
            let path = format!("/apis/admissionregistration.k8s.io/v1/validatingadmission{plural}");
            running.call_ok("POST", &path, json!({ "metadata": { "name": "deny" }, "spec": spec }));
        }
        let of_pod = json!({ "metadata": { "name": "a" }, "target": { "name": "a" } });
        assert_eq!((post(&format!("{DEFAULT}/bindings"), of_pod), review()), (422, 201), "{flag}");

        // Unbind the policy first, because it would deny the webhook's configuration too.
        let bindings = "/apis/admissionregistration.k8s.io/v1/validatingadmissionpolicybindings";
        assert_eq!(running.delete(&format!("{bindings}/deny")).0, 200);
        let webhook = start(&running, |_| json!({ "allowed": false }));
        configure(&running, "Validating", &[hook(&webhook, "/deny", &matching("*"))]);
        assert_eq!(review(), code, "{flag}");
    }
}
