//! A `null` that a mutating webhook adds to a custom resource is not dropped like one in a request.
//! The expected responses are those of kube-apiserver 1.34.3.

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use https::webhook::testing::Answering;
use serde_json::json;

use crate::support::{
    CRDS, admission_review, crd, crd_version, start, wait_for_code, webhook_entry,
};

const WEBHOOKS: &str = "/apis/admissionregistration.k8s.io/v1/mutatingwebhookconfigurations";

#[tokio::test]
async fn a_null_from_a_webhook_is_validated() {
    // The webhook sets the field that the object is named after.
    let webhook = Answering::start(|review| {
        let request = &review["request"];
        let path = format!("/spec/{}", request["name"].as_str().unwrap());
        let patch = json!([{ "op": "add", "path": path, "value": null }]);
        admission_review(&json!({ "uid": request["uid"], "allowed": true,
            "patchType": "JSONPatch", "patch": STANDARD.encode(patch.to_string()) }))
    })
    .await;
    let (_server, mut admin) = start(&[]).await;

    let schema = json!({ "type": "object", "properties": { "spec": { "type": "object", "properties": {
        "list": { "type": "array", "items": { "type": "string" } },
        "defaulted": { "type": "string", "default": "a" },
        "nullable": { "type": "string", "nullable": true },
        "untyped": { "x-kubernetes-preserve-unknown-fields": true },
    } } } });
    let versions = ["v1", "v2"].map(|name| crd_version(name, &schema));
    admin.create(CRDS, &crd("kites", "Kite", &versions)).await;
    wait_for_code(&mut admin, "/apis/example.com/v2/kites", 200).await;
    let rule = json!({ "operations": ["CREATE"], "apiGroups": ["example.com"],
        "apiVersions": ["v1"], "resources": ["kites"] });
    let entry = webhook_entry(json!({ "clientConfig": webhook.client_config(), "rules": [rule] }));
    admin.create(WEBHOOKS, &json!({ "metadata": { "name": "a" }, "webhooks": [entry] })).await;

    for version in ["v1", "v2"] {
        let path = format!("/apis/example.com/{version}/namespaces/default/kites");
        let kite = |name: &str| {
            json!({ "apiVersion": format!("example.com/{version}"), "kind": "Kite",
                "metadata": { "name": name }, "spec": { "list": null } })
        };

        let (code, status) = admin.call("POST", &path, &kite("list")).await;
        assert_eq!(code, 422, "{status}");
        assert!(status["message"].as_str().unwrap().ends_with("must be of type array: \"null\""));

        for (name, spec) in [
            ("defaulted", json!({ "defaulted": "a" })),
            ("nullable", json!({ "defaulted": "a", "nullable": null })),
            ("untyped", json!({ "defaulted": "a" })),
        ] {
            assert_eq!(admin.create(&path, &kite(name)).await["spec"], spec, "{name}");
            admin.delete(&format!("{path}/{name}")).await;
        }
    }
}
