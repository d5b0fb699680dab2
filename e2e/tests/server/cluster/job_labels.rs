//! When a Job itself gets the labels that are generated for its pods. The expected values are
//! kube-apiserver's.

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use serde_json::{Value, json};

use crate::support::{
    ADMISSION, Requests as _, Running, Webhook, admission_review, json_call, webhook_entry,
};

const JOBS: &str = "/apis/batch/v1/namespaces/default/jobs";

fn template_labels() -> Value {
    json!({ "app": "report" })
}

fn job(metadata: &Value) -> Value {
    let pod = json!({ "restartPolicy": "Never", "containers": [{ "name": "c", "image": "i" }] });
    let template = json!({ "metadata": { "labels": template_labels() }, "spec": pod });
    json!({ "apiVersion": "batch/v1", "kind": "Job", "metadata": metadata,
        "spec": { "template": template } })
}

/// Returns the Job as a dry-run POST creates it, and as a server-side apply creates it.
fn created_jobs(server: &Running, name: &str, labels: &Value) -> [Value; 2] {
    let manifest = job(&json!({ "name": name, "labels": labels }));
    let posted = server.create(&format!("{JOBS}?dryRun=All"), manifest.clone());
    let apply = json_call("PATCH", format!("{JOBS}/{name}?fieldManager=test"), manifest)
        .with_header("Content-Type", "application/apply-patch+yaml");
    let (status, applied) = server.call(&apply);
    assert_eq!(status, 201, "{applied}");
    [posted, applied]
}

#[test]
fn only_a_named_job_without_labels_gets_the_generated_labels() {
    let server = Running::new();
    for created in created_jobs(&server, "equal", &template_labels()) {
        assert_eq!(created["metadata"]["labels"], template_labels());
    }
    for created in created_jobs(&server, "bare", &json!({})) {
        let labels = &created["metadata"]["labels"];
        assert_eq!(labels["job-name"], "bare");
        assert_eq!(*labels, created["spec"]["template"]["metadata"]["labels"]);
    }
    let nameless = server.create(JOBS, job(&json!({ "generateName": "a-" })));
    assert_eq!(nameless["metadata"]["labels"], template_labels());
}

#[test]
fn a_job_that_a_webhook_patches_keeps_the_labels_that_the_webhook_saw() {
    let server = Running::new();
    let webhook = Webhook::start(server.folder(), |review| {
        let mut response = json!({ "uid": review["request"]["uid"], "allowed": true });
        if review["request"]["name"] == "patched" {
            let patch = json!([{ "op": "add", "path": "/spec/suspend", "value": true }]);
            response["patchType"] = json!("JSONPatch");
            response["patch"] = json!(STANDARD.encode(patch.to_string()));
        }
        Some(admission_review(&response))
    });
    let rule = json!({ "operations": ["CREATE"], "apiGroups": ["batch"], "apiVersions": ["v1"],
        "resources": ["jobs"] });
    let entry = json!({ "clientConfig": webhook.client_config("/"), "rules": [rule] });
    let configuration = json!({ "metadata": { "name": "a" }, "webhooks": [webhook_entry(entry)] });
    server.create(&format!("{ADMISSION}/mutatingwebhookconfigurations"), configuration);

    for created in created_jobs(&server, "patched", &json!({})) {
        assert_eq!(created["metadata"]["labels"], template_labels());
    }
    for created in created_jobs(&server, "allowed", &json!({})) {
        assert_eq!(created["metadata"]["labels"]["job-name"], "allowed");
    }
}
