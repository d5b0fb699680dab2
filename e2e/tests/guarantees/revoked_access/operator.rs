//! While manifests wait for a stopped webhook, the webhook's operator can still write its Lease and
//! its Secrets, unless these manifests may restrict those writes.

use serde_json::{Value, json};

use super::objects::{apply, missing_service, object, path_of, writes_to};
use super::program::ServerProcess;
use super::{launch_with_users, with_items};
use crate::support::{send, webhook_entry};

fn lacking(label: &str) -> Value {
    json!({ "matchExpressions": [{ "key": label, "operator": "DoesNotExist" }] })
}

fn labelled(namespace: &str, label: &str) -> Value {
    object("Namespace", namespace, json!({ "metadata": { "labels": { label: "" } } }))
}

fn quota(namespace: &str, pods: &str, secrets: &str) -> Value {
    let spec = json!({ "hard": { "pods": pods, "secrets": secrets } });
    object("ResourceQuota", "a", json!({ "metadata": { "namespace": namespace }, "spec": spec }))
}

fn secret(namespace: &str, name: &str) -> Value {
    object("Secret", name, json!({ "metadata": { "namespace": namespace } }))
}

#[test]
fn an_operator_can_write_its_lease_and_its_certificate_unless_a_new_rule_covers_them() {
    // Each row has a namespace, its pending manifest, and the status codes for creating a Lease,
    // updating a Secret and creating a Secret.
    let rows = [
        ("exempted", labelled("exempted", "ignored"), [201, 200, 201]),
        ("other-label", labelled("other-label", "name"), [201, 200, 201]),
        ("selected", labelled("selected", "guarded"), [429, 429, 429]),
        ("fewer-pods", quota("fewer-pods", "1", "9"), [201, 200, 201]),
        ("fewer-secrets", quota("fewer-secrets", "9", "1"), [201, 200, 429]),
    ];

    let folder = tempfile::tempdir().unwrap();
    let launch = launch_with_users(folder.path(), &[]);
    let stored = rows.iter().flat_map(|(name, ..)| {
        [object("Namespace", name, json!({})), quota(name, "9", "9"), secret(name, "tls")]
    });
    let server = ServerProcess::start(&with_items(&launch, &Vec::from_iter(stored)));
    server.wait_until_ready();

    let entries = [
        ("namespaces", "Fail", json!({})),
        ("resourcequotas", "Fail", json!({})),
        ("*", "Ignore", lacking("ignored")),
        ("*", "Ignore", lacking("example.com/name")),
        ("*", "Ignore", json!({ "matchLabels": { "guarded": "" } })),
    ];
    for (index, (resource, failure_policy, selector)) in entries.into_iter().enumerate() {
        let webhooks = json!({ "webhooks": [webhook_entry(json!({
            "clientConfig": missing_service(),
            "rules": writes_to(&[resource]),
            "failurePolicy": failure_policy,
            "namespaceSelector": selector,
        }))] });
        apply(
            &server.target,
            &object("ValidatingWebhookConfiguration", &index.to_string(), webhooks),
        );
    }
    drop(server);

    let manifests = rows.each_ref().map(|(_, manifest, _)| manifest.clone());
    let server = ServerProcess::start(&with_items(&launch, &manifests));
    let found = rows.each_ref().map(|(name, ..)| {
        let leases = format!("/apis/coordination.k8s.io/v1/namespaces/{name}/leases");
        let writes = [
            ("POST", leases, json!({ "metadata": { "name": "leader" } })),
            ("PUT", path_of(&secret(name, "tls")), secret(name, "tls")),
            ("POST", format!("/api/v1/namespaces/{name}/secrets"), secret(name, "new")),
        ];
        (*name, writes.map(|(method, path, body)| send(&server.target, method, &path, &body).0))
    });
    assert_eq!(found, rows.map(|(name, _, codes)| (name, codes)));
}

#[test]
fn a_waiting_parameter_blocks_no_lease_in_a_namespace_that_its_policy_exempts_by_name() {
    let parameter = |value: &str| object("ConfigMap", "a", json!({ "data": { "a": value } }));
    let except = |name: &str| {
        json!({ "matchExpressions": [
        { "key": "kubernetes.io/metadata.name", "operator": "NotIn", "values": [name] },
        { "key": "guarded", "operator": "Exists" },
    ] })
    };

    let policy = json!({ "spec": {
        "paramKind": { "apiVersion": "v1", "kind": "ConfigMap" },
        "matchConstraints": { "resourceRules": writes_to(&["*"]), "namespaceSelector": except("first") },
        "validations": [{ "expression": "params.data.a == 'old'" }],
    } });
    let binding = json!({ "spec": {
        "policyName": "a",
        "paramRef": { "namespace": "default", "name": "a", "parameterNotFoundAction": "Deny" },
        "matchResources": { "namespaceSelector": except("second") },
        "validationActions": ["Deny"],
    } });
    let webhook = webhook_entry(
        json!({ "clientConfig": missing_service(), "rules": writes_to(&["configmaps"]) }),
    );

    let namespaces = ["first", "second", "covered"];
    let folder = tempfile::tempdir().unwrap();
    let launch = launch_with_users(folder.path(), &[]);
    let stored = namespaces.map(|name| labelled(name, "guarded"));
    let server = ServerProcess::start(&with_items(&launch, &stored));
    server.wait_until_ready();

    for manifest in [
        parameter("old"),
        object("ValidatingAdmissionPolicy", "a", policy),
        object("ValidatingAdmissionPolicyBinding", "a", binding),
        object("ValidatingWebhookConfiguration", "a", json!({ "webhooks": [webhook] })),
    ] {
        apply(&server.target, &manifest);
    }
    drop(server);

    let server = ServerProcess::start(&with_items(&launch, &[parameter("new")]));
    let codes = namespaces.map(|name| {
        let leases = format!("/apis/coordination.k8s.io/v1/namespaces/{name}/leases");
        send(&server.target, "POST", &leases, &json!({ "metadata": { "name": "leader" } })).0
    });
    assert_eq!(codes, [201, 201, 429]);
}
