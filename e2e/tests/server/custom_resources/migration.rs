//! Custom resources that release 0.1.1 stored and served, but that the
//! current rules reject.

use std::fs::{self, File};
use std::io::Read as _;

use e2e::binary;
use e2e::server::Backend;
use flate2::read::GzDecoder;
use serde_json::{Value, json};
use tempfile::TempDir;

use super::conversion;
use super::support::{version, widget};
use crate::support::{CRDS, Requests as _, Running, launch, storage};

const WIDGETS: &str = "/apis/example.com/v1/namespaces/shop/widgets";
const ONE: &str = "/apis/example.com/v1/namespaces/shop/widgets/one";

/// Imports the export of release 0.1.1 into a new folder, with `change` applied to its widget, the
/// widget's CRD and the CRD's APIService.
fn imported(change: impl Fn(&mut Value)) -> TempDir {
    let mut export = String::new();
    let released = File::open(binary::home().join("data/release-0.1.1/export.jsonl.gz"));
    GzDecoder::new(released.unwrap()).read_to_string(&mut export).unwrap();
    let lines = export.lines().map(|line| {
        let mut line: Value = serde_json::from_str(line).unwrap();
        if line["key"].as_str().is_some_and(|key| key.contains("example.com")) {
            let mut object = serde_json::from_str(line["value"].as_str().unwrap()).unwrap();
            change(&mut object);
            line["value"] = object.to_string().into();
        }
        line.to_string() + "\n"
    });

    let folder = tempfile::tempdir().unwrap();
    fs::write(folder.path().join("export.jsonl"), lines.collect::<String>()).unwrap();
    storage(&launch(folder.path(), Backend::Sled), &["import", "-f", "export.jsonl"]);
    folder
}

/// Rewrites a widget as if it had been stored in `v2`, a version that the CRD does not have.
fn move_to_removed_version(object: &mut Value, spec: Value) {
    if object["kind"] == "Widget" {
        object["apiVersion"] = json!("example.com/v2");
        object["metadata"]["managedFields"][0]["apiVersion"] = json!("example.com/v2");
        object["spec"] = spec;
    }
}

#[test]
fn an_object_in_a_removed_version_is_migrated_once() {
    let folder =
        imported(|object| move_to_removed_version(object, json!({ "old": true, "size": 3 })));
    let running = Running::in_folder(folder, Backend::Sled);
    assert!(running.log_tail().contains("migrated objects from a removed version"));
    let (status, served) = running.get(ONE);
    assert_eq!((status, &served["spec"]), (200, &json!({ "size": 3 })), "{served}");
    assert_eq!(served["metadata"]["generation"], 1);
    assert_eq!(running.get(WIDGETS).1["items"], json!([served]));

    let running = running.restarted();
    assert_eq!(running.get(ONE).1, served);
    assert_eq!(running.apply(WIDGETS, "m&force=true", &widget("one")).0, 200);

    // The migration runs only once: if the stored version is removed later, a read fails with a
    // 500, as in kube-apiserver.
    let crd = format!("{CRDS}/widgets.example.com");
    let [mut old, mut new] = ["v1", "v3"].map(|name| version(name, &json!({})));
    old["storage"] = json!(false);
    new["storage"] = json!(true);
    running.patch(&crd, json!({ "spec": { "versions": [old, new] } }));
    running.patch(&format!("{crd}/status"), json!({ "status": { "storedVersions": ["v3"] } }));
    assert_eq!(running.patch(&crd, json!({ "spec": { "versions": [new] } })).0, 200);
    assert_eq!(running.restarted().get(&ONE.replace("v1", "v3")).0, 500);
}

#[test]
fn an_object_that_needs_a_webhook_is_named_with_a_remedy_that_works() {
    const NAMED: &str =
        "shop/one (example.com/v2). Add the version to the CRD's spec.versions again";
    let folder = imported(|object| {
        move_to_removed_version(object, json!({ "words": "size 3" }));
        if object["kind"] != "Widget" {
            object["spec"]["conversion"] = json!({ "strategy": "Webhook", "webhook": {
                "clientConfig": { "service": { "namespace": "shop", "name": "gone", "port": 443 } },
                "conversionReviewVersions": ["v1"],
            } });
        }
    });

    assert!(storage(&launch(folder.path(), Backend::Sled), &["check"]).contains(NAMED));
    let running = Running::in_folder(folder, Backend::Sled).restarted();
    assert!(running.log_tail().contains(NAMED), "{}", running.log_tail());
    assert_eq!(running.get(ONE).0, 500);

    let webhook = conversion::start(running.folder());
    let crd = format!("{CRDS}/widgets.example.com");
    let mut definition = running.get(&crd).1;
    let current = definition["spec"]["versions"][0].take();
    definition["spec"]["versions"] =
        json!([current, version("v2", &json!({ "words": { "type": "string" } }))]);
    definition["spec"]["conversion"] = conversion::conversion(&webhook);

    running.call_ok("PUT", &crd, definition);
    running.call_ok("PUT", ONE, running.until(ONE, |status, _| status == 200));
    assert_eq!(running.patch(&crd, json!({ "spec": { "versions": [current] } })).0, 200);
    assert_eq!(running.restarted().get(ONE).1["spec"], json!({ "size": 3 }));
}

#[test]
fn an_object_with_invalid_metadata_can_be_repaired_and_deleted() {
    let folder = imported(|object| {
        if object["kind"] == "Widget" {
            let metadata = &mut object["metadata"];
            metadata["finalizers"] = json!(["example.com/mine"]);
            metadata["labels"] = json!({ "a": "x y" });
            metadata["annotations"] = json!({ "a": 1 });
        }
    });
    let running = Running::in_folder(folder, Backend::Sled);
    let (status, marked) = running.delete(ONE);
    assert_eq!((status, marked["metadata"].get("annotations")), (200, None));
    assert_eq!(running.patch(ONE, json!({ "spec": { "size": 4 } })).0, 422);
    assert_eq!(running.patch(ONE, json!({ "metadata": { "finalizers": null } })).0, 422);
    let repair = json!({ "metadata": { "finalizers": null, "labels": null } });
    assert_eq!(running.patch(ONE, repair).0, 200);
    assert_eq!(running.get(ONE).0, 404);
}
