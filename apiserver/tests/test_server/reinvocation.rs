//! Which patches make an earlier `IfNeeded` webhook run again. The expected numbers of calls are
//! those of kube-apiserver 1.34.3.

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use https::webhook::testing::Answering;
use serde_json::{Value, json};

use crate::support::{
    CRDS, admission_review, crd, crd_version, reviews, start, wait_for_code, webhook_entry,
};

const WEBHOOKS: &str = "/apis/admissionregistration.k8s.io/v1/mutatingwebhookconfigurations";
const SECRETS: &str = "/api/v1/namespaces/default/secrets";
const KITES: &str = "/apis/example.com/v1/namespaces/default/kites";

#[tokio::test]
async fn a_patch_counts_as_a_change_even_if_defaulting_or_pruning_undoes_it() {
    let first = Answering::start(|review| {
        admission_review(&json!({ "uid": review["request"]["uid"], "allowed": true }))
    })
    .await;
    // The second webhook takes its patch from the object.
    let second = Answering::start(|review| {
        let request = &review["request"];
        let patch = request["object"]["metadata"]["annotations"]["patch"].as_str().unwrap();
        admission_review(&json!({ "uid": request["uid"], "allowed": true,
            "patchType": "JSONPatch", "patch": STANDARD.encode(patch) }))
    })
    .await;

    let (_server, mut admin) = start(&[]).await;
    let schema = json!({ "type": "object",
        "properties": { "type": { "type": "string", "default": "Opaque" } } });
    admin.create(CRDS, &crd("kites", "Kite", &[crd_version("v1", &schema)])).await;
    wait_for_code(&mut admin, KITES, 200).await;
    let rule = json!({ "operations": ["CREATE"], "apiGroups": ["*"], "apiVersions": ["v1"],
        "resources": ["secrets", "kites"] });
    let entries = [("a.example.com", &first), ("b.example.com", &second)].map(|(name, webhook)| {
        webhook_entry(json!({ "name": name, "clientConfig": webhook.client_config(),
            "rules": [rule], "reinvocationPolicy": "IfNeeded" }))
    });
    admin.create(WEBHOOKS, &json!({ "metadata": { "name": "a" }, "webhooks": entries })).await;

    let add = |path: &str, value: Value| json!({ "op": "add", "path": path, "value": value });
    let remove_type = json!({ "op": "remove", "path": "/type" });
    for (path, operation, calls) in [
        (SECRETS, remove_type.clone(), 2),
        (SECRETS, add("/type", json!("Opaque")), 1),
        (SECRETS, add("/data", json!({})), 1),
        (SECRETS, add("/unknown", json!(1)), 1),
        (KITES, remove_type, 2),
        (KITES, add("/type", json!("Opaque")), 1),
        (KITES, add("/unknown", json!(1)), 2),
    ] {
        let (version, kind) =
            if path == KITES { ("example.com/v1", "Kite") } else { ("v1", "Secret") };
        let annotations = json!({ "patch": json!([operation]).to_string() });
        let object = json!({ "apiVersion": version, "kind": kind,
            "metadata": { "generateName": "a-", "annotations": annotations } });

        let before = reviews(&first.0).len();
        assert_eq!(admin.create(path, &object).await["type"], "Opaque");
        assert_eq!(reviews(&first.0).len() - before, calls, "{kind} {operation}");
    }
}
