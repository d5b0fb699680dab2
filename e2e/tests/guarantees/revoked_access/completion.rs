//! The safeguards that enforce revocations during a restart with `--load` must not keep that
//! restart from completing.

use std::path::Path;

use e2e::server::Launch;
use e2e::target::Target;
use eventually::wait_for;
use serde_json::{Value, json};

use super::objects::{
    apply, delete_webhook, missing_service, object, path_of, pod, store_webhook_entry, writes_to,
};
use super::program::ServerProcess;
use super::{RevocationScenario, launch_with_users, store_webhook, with_items};
use crate::support::{
    NAMESPACES, Webhook, admission_review, crd, crd_version, send, webhook_entry,
};

fn within(namespace: &str, mut object: Value) -> Value {
    object["metadata"]["namespace"] = json!(namespace);
    object
}

fn status_of(target: &Target, path: &str) -> u16 {
    send(target, "GET", path, &Value::Null).0
}

/// Returns a policy with `spec`, and its binding. If the policy has a `paramKind`, the binding
/// refers to the ConfigMap `default/a`.
fn bound_policy(spec: &Value) -> [Value; 2] {
    let mut binding = json!({ "spec": { "policyName": "a", "validationActions": ["Deny"] } });
    if spec["paramKind"].is_object() {
        binding["spec"]["paramRef"] =
            json!({ "namespace": "default", "name": "a", "parameterNotFoundAction": "Deny" });
    }
    [
        object("ValidatingAdmissionPolicy", "a", json!({ "spec": spec })),
        object("ValidatingAdmissionPolicyBinding", "a", binding),
    ]
}

/// Admission rules that match the controllers' writes for a new namespace and a new CRD.
fn controllers_writes() -> Value {
    writes_to(&["serviceaccounts", "customresourcedefinitions/status"])
}

fn policy_for_controllers(expression: &str) -> [Value; 2] {
    bound_policy(&json!({
        "matchConstraints": { "resourceRules": controllers_writes() },
        "validations": [{ "expression": expression }],
    }))
}

#[test]
fn a_new_policy_does_not_block_the_namespace_and_the_crd_that_it_overtakes() {
    load_rules_beside_a_webhook(&[], &policy_for_controllers("false"), 422);
}

#[test]
fn a_changed_policy_does_not_block_the_namespace_and_the_crd_that_it_overtakes() {
    let stored = policy_for_controllers("true");
    load_rules_beside_a_webhook(&stored, &policy_for_controllers("false"), 422);
}

#[test]
fn a_stopped_webhook_does_not_block_the_namespace_and_the_crd_that_it_overtakes() {
    let entry =
        webhook_entry(json!({ "clientConfig": missing_service(), "rules": controllers_writes() }));
    let loaded = object("ValidatingWebhookConfiguration", "a", json!({ "webhooks": [entry] }));
    load_rules_beside_a_webhook(&[], &[loaded], 500);
}

#[test]
fn a_waiting_parameter_does_not_hold_up_the_account_of_an_overtaken_namespace() {
    let folder = tempfile::tempdir().unwrap();
    let launch = launch_with_users(folder.path(), &[]);
    let server = ServerProcess::start(&launch);
    let _webhook = store_allowing_webhook(&server.target, folder.path());
    let entry = webhook_entry(
        json!({ "clientConfig": missing_service(), "rules": writes_to(&["configmaps"]) }),
    );
    store_webhook_entry(&server.target, "stopped", &entry);
    drop(server);

    let mut manifests = vec![
        object("Namespace", "shop", json!({})),
        within("shop", pod("webhook")),
        object("ConfigMap", "a", json!({})),
    ];
    manifests.extend(bound_policy(&json!({
        "paramKind": { "apiVersion": "v1", "kind": "ConfigMap" },
        "matchConstraints": { "resourceRules": controllers_writes() },
        "validations": [{ "expression": "true" }],
    })));
    let server = ServerProcess::start(&with_items(&launch, &manifests));
    wait_for("the stopped webhook's pod")
        .until(|| status_of(&server.target, &path_of(&manifests[1])), |code| *code == 200);

    let accounts = format!("{NAMESPACES}/shop/serviceaccounts");
    let account = json!({ "metadata": { "name": "other" } });
    assert_eq!(send(&server.target, "POST", &accounts, &account).0, 429);
}

/// Stores a webhook that is called for writes to namespaces and CRDs, and allows them.
fn store_allowing_webhook(target: &Target, folder: &Path) -> Webhook {
    let webhook = Webhook::start(folder, |review| {
        Some(admission_review(&json!({ "uid": review["request"]["uid"], "allowed": true })))
    });
    let entry = webhook_entry(json!({
        "clientConfig": webhook.client_config("/"),
        "rules": writes_to(&["namespaces", "customresourcedefinitions"]),
    }));
    store_webhook_entry(target, "stored", &entry);
    webhook
}

/// Restarts with manifests for `rules`, a namespace and a CRD. The last two wait for a stored
/// webhook, so `rules` take effect first. Asserts that the load completes, and that `rules` still
/// reject another ServiceAccount with the status `denial`.
fn load_rules_beside_a_webhook(stored: &[Value], rules: &[Value], denial: u16) {
    let folder = tempfile::tempdir().unwrap();
    let launch = launch_with_users(folder.path(), &[]);
    let server = ServerProcess::start(&launch);
    let _webhook = store_allowing_webhook(&server.target, folder.path());
    for rule in stored {
        apply(&server.target, rule);
    }
    drop(server);

    let mut manifests = vec![
        object("Namespace", "shop", json!({})),
        within("shop", pod("a")),
        crd("widgets", "Widget", &[crd_version("v1", &json!({ "type": "object" }))]),
        json!({ "apiVersion": "example.com/v1", "kind": "Widget", "metadata": { "name": "a" } }),
    ];
    manifests.extend_from_slice(rules);
    let server = ServerProcess::start(&with_items(&launch, &manifests));
    server.wait_until_ready();
    assert_eq!(status_of(&server.target, &path_of(&manifests[1])), 200);
    assert_eq!(status_of(&server.target, "/apis/example.com/v1/namespaces/default/widgets/a"), 200);

    let accounts = format!("{NAMESPACES}/shop/serviceaccounts");
    let account = json!({ "metadata": { "name": "other" } });
    assert_eq!(send(&server.target, "POST", &accounts, &account).0, denial);
}

/// Loads `old`, and then restarts with the manifests `new`, which a stopped webhook blocks.
fn restart_with_waiting(launch: &Launch, old: &[Value], new: &[Value]) -> ServerProcess {
    let server = ServerProcess::start(&with_items(launch, old));
    server.wait_until_ready();
    store_webhook(RevocationScenario::LoadWithWebhookDown, &server.target, launch);
    drop(server);
    ServerProcess::start(&with_items(launch, new))
}

#[test]
fn a_manifest_that_only_widens_a_limit_holds_up_no_pod() {
    let quota = |spec: Value| object("ResourceQuota", "a", json!({ "spec": spec }));
    let pods = |count: &str| quota(json!({ "hard": { "pods": count } }));
    let scope =
        json!({ "matchExpressions": [{ "scopeName": "NotTerminating", "operator": "Exists" }] });
    let scoped = quota(json!({ "hard": { "pods": "9" }, "scopeSelector": scope }));
    let range = |item: Value| object("LimitRange", "a", json!({ "spec": { "limits": [item] } }));
    let cpu = |field: &str, cpu: &str| range(json!({ "type": "Container", field: { "cpu": cpu } }));
    let claims =
        |size| range(json!({ "type": "PersistentVolumeClaim", "max": { "storage": size } }));
    let labelled = |labels| object("Namespace", "", json!({ "metadata": { "labels": labels } }));
    let level = |level: &str| labelled(json!({ "pod-security.kubernetes.io/enforce": level }));

    // Each row has a namespace, its stored object, its pending manifest, and the status code for
    // creating a pod.
    let rows = [
        ("quota-raised", pods("9"), pods("10"), 201),
        ("quota-lowered", pods("10"), pods("9"), 429),
        ("scope-added", pods("9"), scoped.clone(), 201),
        ("scope-removed", scoped, pods("9"), 429),
        ("max-raised", cpu("max", "2"), cpu("max", "10"), 201),
        ("max-lowered", cpu("max", "10"), cpu("max", "2"), 429),
        ("max-removed", cpu("max", "2"), range(json!({ "type": "Container" })), 201),
        ("min-lowered", cpu("min", "1"), cpu("min", "500m"), 201),
        ("min-raised", cpu("min", "500m"), cpu("min", "1"), 429),
        ("ratio-raised", cpu("maxLimitRequestRatio", "2"), cpu("maxLimitRequestRatio", "3"), 201),
        ("ratio-lowered", cpu("maxLimitRequestRatio", "3"), cpu("maxLimitRequestRatio", "2"), 429),
        ("default-changed", cpu("default", "2"), cpu("default", "3"), 429),
        ("claims-lowered", claims("2"), claims("1"), 201),
        ("level-relaxed", level("baseline"), level("privileged"), 201),
        ("level-removed", level("baseline"), labelled(json!({})), 201),
        ("level-raised", level("privileged"), level("baseline"), 429),
    ];

    let mut old = Vec::new();
    let mut new = Vec::new();
    for (name, stored, waiting, _) in &rows {
        for (manifests, manifest) in [(&mut old, stored), (&mut new, waiting)] {
            if manifest["kind"] == "Namespace" {
                manifests.push(object("Namespace", name, manifest.clone()));
            } else {
                manifests.push(object("Namespace", name, json!({})));
                manifests.push(within(name, manifest.clone()));
            }
        }
    }
    let folder = tempfile::tempdir().unwrap();
    let server = restart_with_waiting(&launch_with_users(folder.path(), &[]), &old, &new);

    let found = rows.each_ref().map(|(name, ..)| {
        let path = format!("{NAMESPACES}/{name}/pods");
        (*name, send(&server.target, "POST", &path, &pod("a")).0)
    });
    assert_eq!(found, rows.map(|(name, _, _, status)| (name, status)));
    assert_eq!(status_of(&server.target, "/readyz"), 500);
}

#[test]
fn a_waiting_rule_for_deletions_holds_up_only_those_deletions() {
    let mut rules = writes_to(&["secrets"]);
    rules[0]["operations"] = json!(["DELETE"]);
    let policy = bound_policy(&json!({
        "paramKind": { "apiVersion": "v1", "kind": "ConfigMap" },
        "matchConstraints": { "resourceRules": rules },
        "validations": [{ "expression": "params.data.deletes == 'allowed'" }],
    }));
    let [old, new] = ["allowed", "denied"].map(|deletes| {
        let parameter = object("ConfigMap", "a", json!({ "data": { "deletes": deletes } }));
        [&policy[..], &[parameter]].concat()
    });
    let folder = tempfile::tempdir().unwrap();
    let launch = launch_with_users(folder.path(), &[]).flag("--simulate-nodes=1");
    let server = restart_with_waiting(&launch, &old, &new);
    let target = &server.target;

    // Pods must still start, because the stopped webhook could be running in one.
    let path = path_of(&apply(target, &pod("webhook")));
    wait_for("a running pod").until(
        || send(target, "GET", &path, &Value::Null).1,
        |pod| pod["status"]["phase"] == "Running",
    );

    let owners = json!([{ "apiVersion": "v1", "kind": "ConfigMap", "name": "gone", "uid": "1" }]);
    let [protected, unprotected] = ["Secret", "ConfigMap"].map(|kind| {
        let orphan = object(kind, "orphan", json!({ "metadata": { "ownerReferences": owners } }));
        path_of(&apply(target, &orphan))
    });
    wait_for("the garbage collector")
        .until(|| status_of(target, &unprotected), |code| *code == 404);
    wait_for("the held deletion")
        .until(|| server.log(), |log| log.contains("controllers wait until a ConfigMap"));
    assert_eq!(status_of(target, &protected), 200);

    delete_webhook(target, "stored");
    server.wait_until_ready();
    assert_eq!(status_of(target, &protected), 200);
}
