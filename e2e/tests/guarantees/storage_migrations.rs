//! A list that follows a change of a CRD's storage version shows every write in the former version,
//! so a migration misses no object.

use e2e::server::Backend;
use eventually::wait_for;
use serde_json::{Value, json};

use crate::support::{CRDS, Requests as _, Running, crd, crd_version, launch};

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
