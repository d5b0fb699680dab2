//! After a CRD's storage version changes, a list includes every write that was made in the former
//! version, so a storage migration misses no object. The list does not wait for writes that the
//! server will check again against the new CRD.

use std::sync::mpsc;

use e2e::server::Backend;
use eventually::wait_for;
use serde_json::{Value, json};

use crate::support::{
    CRDS, Requests as _, Running, WEBHOOKS, Webhook, admission_review, crd, crd_version, launch,
    webhook_entry,
};

const REPORTS: &str = "/apis/example.com/v1/namespaces/default/reports";
const WRITERS: usize = 6;

fn versions(stored: &str) -> Vec<Value> {
    let schema = json!({ "type": "object", "x-kubernetes-preserve-unknown-fields": true });
    let mut versions = vec![crd_version("v1", &schema), crd_version("v2", &schema)];
    for version in &mut versions {
        version["storage"] = json!(version["name"] == stored);
    }
    versions
}

#[test]
fn queued_large_creates_are_listed_or_stored_in_the_new_version() {
    let server = Running::launched(|folder| {
        launch(folder, Backend::Sled).variable("APISERVER_STORAGE_FAULTS", folder.join("fault"))
    });
    let set_fault = |fault| std::fs::write(server.folder().join("fault"), fault).unwrap();
    let crd_path = format!("{CRDS}/reports.example.com");
    server.create(CRDS, crd("reports", "Report", &versions("v1")));
    server.wait_for_status(REPORTS, 200);
    let list = || server.until(REPORTS, |status, _| status == 200)["items"].take();
    let report = json!({ "apiVersion": "example.com/v1", "kind": "Report",
        "metadata": { "generateName": "a-" }, "text": "x".repeat(300_000) });

    set_fault("slow-sync 300");
    let listed = std::thread::scope(|scope| {
        for _ in 0..WRITERS {
            scope.spawn(|| server.create(REPORTS, report.clone()));
        }
        wait_for("the first create").until(|| list().as_array().unwrap().len(), |count| *count > 0);
        server.call_ok("PATCH", &crd_path, json!({ "spec": { "versions": versions("v2") } }));
        let listed = list();
        set_fault("");
        listed
    });

    for report in listed.as_array().unwrap() {
        let path = format!("{REPORTS}/{}", report["metadata"]["name"].as_str().unwrap());
        server.call_ok("PATCH", &path, json!({ "text": "migrated" }));
    }
    let status = json!({ "status": { "storedVersions": ["v2"] } });
    server.call_ok("PATCH", &format!("{crd_path}/status"), status);
    server.call_ok("PATCH", &crd_path, json!({ "spec": { "versions": [versions("v2")[1]] } }));
    let (status, migrated) = server.get("/apis/example.com/v2/reports");
    assert_eq!(status, 200, "{}", migrated["message"]);
    assert_eq!(migrated["items"].as_array().unwrap().len(), WRITERS);
}

#[test]
fn a_list_does_not_wait_for_a_create_whose_quota_is_in_a_webhook() {
    const QUOTAS: &str = "/api/v1/namespaces/default/resourcequotas";
    const COUNT: &str = "count/reports.example.com";

    let server = Running::new();
    server.create(CRDS, crd("reports", "Report", &versions("v1")));
    server.wait_for_status(REPORTS, 200);
    let quota = json!({ "metadata": { "name": "a" }, "spec": { "hard": { COUNT: "9" } } });
    server.create(QUOTAS, quota);
    server.until(&format!("{QUOTAS}/a"), |_, quota| quota["status"]["used"][COUNT] == "0");

    let (called, calls) = mpsc::channel();
    let (hold, released) = mpsc::channel::<()>();
    let webhook = Webhook::start(server.folder(), move |review| {
        if review["request"]["object"]["status"]["used"][COUNT] == "1" {
            let _sent = called.send(());
            let _closed = released.recv();
        }
        Some(admission_review(&json!({ "uid": review["request"]["uid"], "allowed": true })))
    });
    let entry = webhook_entry(json!({
        "clientConfig": webhook.client_config("/"),
        "rules": [{ "apiGroups": [""], "apiVersions": ["v1"], "operations": ["UPDATE"],
            "resources": ["resourcequotas/status"] }],
        "timeoutSeconds": 30,
    }));
    server.create(WEBHOOKS, json!({ "metadata": { "name": "a" }, "webhooks": [entry] }));

    let report =
        json!({ "apiVersion": "example.com/v1", "kind": "Report", "metadata": { "name": "a" } });
    std::thread::scope(|scope| {
        scope.spawn(|| server.create(REPORTS, report));
        wait_for("the charge").until(|| calls.try_recv(), Result::is_ok).unwrap();
        let change = json!({ "spec": { "versions": versions("v2") } });
        server.call_ok("PATCH", &format!("{CRDS}/reports.example.com"), change);
        server.wait_for_status(REPORTS, 200);
        // Release the webhook. If the list above had waited for the create, the webhook would have
        // timed out, and the create would fail.
        drop(hold);
    });
}
