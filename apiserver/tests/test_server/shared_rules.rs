//! Rules that several kinds share. The expected responses are those of kube-apiserver 1.34.3.

use serde_json::{Value, json};

use crate::support::{CRDS, Client, crd_in, crd_version, start};

const URLS: &str = include_str!("../data/urls.jsonl");
const SERVICES: &str = include_str!("../data/webhook-services.jsonl");
const WEBHOOKS: &str = "/apis/admissionregistration.k8s.io/v1/validatingwebhookconfigurations";

fn cases(lines: &str) -> impl Iterator<Item = Value> {
    lines.lines().map(|line| serde_json::from_str(line).unwrap())
}

fn crd(group: &str) -> Value {
    crd_in(group, "Cluster", "ws", "W", &[crd_version("v1", &json!({ "type": "object" }))])
}

/// The field errors of a dry run, without `prefix` in their paths.
async fn errors(admin: &mut Client, collection: &str, object: &Value, prefix: &str) -> Value {
    let (code, status) = admin.call("POST", &format!("{collection}?dryRun=All"), object).await;
    if code == 201 {
        return json!([]);
    }
    let error = |cause: &Value| {
        let field = cause["field"].as_str().unwrap().strip_prefix(prefix).unwrap();
        format!("{field}: {}", cause["message"].as_str().unwrap())
    };
    status["details"]["causes"].as_array().unwrap().iter().map(error).collect()
}

#[tokio::test]
async fn admission_and_conversion_webhooks_validate_their_client_config_alike() {
    let (_server, mut admin) = start(&["--emulated-version=1.34"]).await;
    for case in cases(URLS).chain(cases(SERVICES)) {
        let config = json!({ "url": case["url"], "service": case["service"] });
        let webhook = json!({
            "name": "a.b.c", "sideEffects": "None", "admissionReviewVersions": ["v1"], "clientConfig": config,
        });
        let object = json!({ "metadata": { "name": "a" }, "webhooks": [webhook] });
        let found = errors(&mut admin, WEBHOOKS, &object, "webhooks[0].clientConfig.").await;
        assert_eq!(found, case["webhook"], "admission: {config}");

        let webhook = json!({ "conversionReviewVersions": ["v1"], "clientConfig": config });
        let mut crd = crd("a.io");
        crd["spec"]["conversion"] = json!({ "strategy": "Webhook", "webhook": webhook });
        let found = errors(&mut admin, CRDS, &crd, "spec.conversion.webhookClientConfig.").await;
        assert_eq!(found, case["webhook"], "conversion: {config}");
    }
}

#[tokio::test]
async fn an_approval_url_needs_a_scheme_and_a_host() {
    let (_server, mut admin) = start(&[]).await;
    for case in cases(URLS) {
        let mut crd = crd("a.k8s.io");
        crd["metadata"]["annotations"] = json!({ "api-approved.kubernetes.io": case["url"] });
        let found = errors(&mut admin, CRDS, &crd, "metadata.annotations").await;
        assert_eq!(found == json!([]), case["approval"], "{}: {found}", case["url"]);
    }
}

#[tokio::test]
async fn a_scale_keeps_the_order_of_requirements_with_the_same_key() {
    let (_server, mut admin) = start(&[]).await;
    let replica_sets = "/apis/apps/v1/namespaces/default/replicasets";
    let labels = json!({ "a": "x" });
    let spec = json!({
        "replicas": 0,
        "selector": { "matchLabels": labels, "matchExpressions": [
            { "key": "a", "operator": "NotIn", "values": ["z"] },
            { "key": "a", "operator": "In", "values": ["y", "x"] },
            { "key": "a", "operator": "Exists" },
        ] },
        "template": { "metadata": { "labels": labels }, "spec": { "containers": [{ "name": "a", "image": "a" }] } },
    });
    let object = json!({ "metadata": { "name": "a" }, "spec": spec });
    assert_eq!(admin.call("POST", replica_sets, &object).await.0, 201);
    let (_, scale) = admin.get(&format!("{replica_sets}/a/scale")).await;
    assert_eq!(scale["status"]["selector"], "a=x,a notin (z),a in (x,y),a");
}
