//! The contents of the AdmissionReview that a webhook receives.

use std::sync::mpsc::{Receiver, channel};

use eventually::wait_for;
use serde_json::{Value, json};

use crate::support::{Requests as _, Running, Webhook, admission_review, named, webhook_entry};

const CORE: &str = "/api/v1/namespaces/default";

/// Registers a `mutating` or `validating` webhook for Secrets and Services. Returns it with a
/// receiver of its requests.
fn listen(running: &Running, kind: &str) -> (Webhook, Receiver<Value>) {
    let (sender, requests) = channel();
    let webhook = Webhook::start(running.folder(), move |review| {
        sender.send(review["request"].clone()).unwrap();
        Some(admission_review(&json!({ "uid": review["request"]["uid"], "allowed": true })))
    });
    let hook = webhook_entry(json!({
        "name": "listen.example.com",
        "clientConfig": webhook.client_config("/"),
        "rules": [{ "operations": ["*"], "apiGroups": [""], "apiVersions": ["v1"],
            "resources": ["secrets", "services", "services/status"] }],
    }));
    let path = format!("/apis/admissionregistration.k8s.io/v1/{kind}webhookconfigurations");
    running.call_ok("POST", &path, json!({ "metadata": { "name": "a" }, "webhooks": [hook] }));
    let create = || {
        running.call_ok("POST", &format!("{CORE}/secrets?dryRun=All"), named("a"));
        requests.try_recv()
    };
    wait_for("a call of the webhook").until(create, Result::is_ok).unwrap();
    (webhook, requests)
}

fn service(port: u16) -> Value {
    json!({ "metadata": { "name": "a" },
        "spec": { "type": "LoadBalancer", "ports": [{ "port": port }] } })
}

#[test]
fn options_are_those_that_were_sent_and_a_collection_has_no_name() {
    let running = Running::new();
    let (_webhook, requests) = listen(&running, "mutating");
    running.call_ok("POST", &format!("{CORE}/secrets?fieldValidation=Strict"), named("a"));
    assert_eq!(
        requests.try_recv().unwrap()["options"],
        json!({ "kind": "CreateOptions", "apiVersion": "meta.k8s.io/v1", "fieldValidation": "Strict" })
    );
    assert_eq!(running.delete(&format!("{CORE}/secrets")).0, 200);
    let request = requests.try_recv().unwrap();
    assert_eq!(request["name"], Value::Null);
    assert_eq!(request["oldObject"]["metadata"]["name"], "a");
}

#[test]
fn a_mutating_webhook_sees_fields_that_the_update_resets() {
    let running = Running::new();
    let created = running.call_ok("POST", &format!("{CORE}/services"), service(80));
    let (_webhook, requests) = listen(&running, "mutating");
    let stored = running.call_ok("PUT", &format!("{CORE}/services/a/status"), service(81));
    assert_eq!(requests.try_recv().unwrap()["object"]["spec"]["ports"][0]["port"], 81);
    assert_eq!(stored["spec"], created["spec"]);

    let mut sent = service(80);
    sent["status"] = json!({ "loadBalancer": { "ingress": [{ "hostname": "example.com" }] } });
    let stored = running.call_ok("PUT", &format!("{CORE}/services/a"), sent.clone());
    let received = &requests.try_recv().unwrap()["object"];
    assert_eq!(
        (&received["status"], &received["metadata"]["uid"]),
        (&sent["status"], &Value::Null)
    );
    assert_eq!(
        (&stored["status"], &stored["metadata"]["uid"]),
        (&created["status"], &created["metadata"]["uid"])
    );
}

#[test]
fn a_validating_webhook_sees_the_address_and_ports_of_a_new_service() {
    let running = Running::new();
    let (_webhook, requests) = listen(&running, "validating");
    let created = running.call_ok("POST", &format!("{CORE}/services"), service(80));
    assert!(
        created["spec"]["clusterIP"].is_string()
            && created["spec"]["ports"][0]["nodePort"].is_u64()
    );
    assert_eq!(requests.try_recv().unwrap()["object"]["spec"], created["spec"]);
}
