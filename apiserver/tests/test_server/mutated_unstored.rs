//! An object that is never stored keeps only those fields from a mutating webhook that the emulated
//! release has.

use apiserver::TestServer;
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use https::webhook::testing::Answering;
use serde_json::json;

use crate::support::{admission_review, start_from, webhook_entry};

const WEBHOOKS: &str = "/apis/admissionregistration.k8s.io/v1/mutatingwebhookconfigurations";
const ACCOUNTS: &str = "/api/v1/namespaces/default/serviceaccounts";

#[tokio::test]
async fn a_field_of_a_later_release_is_dropped() {
    let webhook = Answering::start(|review| {
        let patch = json!([{ "op": "add", "path": "/spec/attestations", "value": { "a": ["b"] } }]);
        admission_review(&json!({ "uid": review["request"]["uid"], "allowed": true,
            "patchType": "JSONPatch", "patch": STANDARD.encode(patch.to_string()) }))
    })
    .await;
    let rule = json!({ "operations": ["CREATE"], "apiGroups": [""], "apiVersions": ["v1"],
        "resources": ["serviceaccounts/token"] });
    let entry = webhook_entry(json!({ "clientConfig": webhook.client_config(), "rules": [rule] }));

    // Since 1.37 the field exists, and is invalid in a token that is bound to nothing.
    for (release, expected) in [("1.36", 201), ("1.37", 422)] {
        let (_server, mut admin) =
            start_from(TestServer::builder().kubernetes_version(release)).await;
        admin.create(ACCOUNTS, &json!({ "metadata": { "name": "a" } })).await;
        admin.create(WEBHOOKS, &json!({ "metadata": { "name": "a" }, "webhooks": [entry] })).await;

        let (code, body) =
            admin.call("POST", &format!("{ACCOUNTS}/a/token"), &json!({ "spec": {} })).await;
        assert_eq!(code, expected, "{release}: {body}");
    }
}
