//! A user cannot bypass a pending `--load` manifest by having a built-in controller make the write.

use e2e::target::Target;
use eventually::wait_for;
use serde_json::{Value, json};

use super::objects::{ObjectRow, admission_rows, pod};
use super::program::ServerProcess;
use super::{Access, RevocationScenario, launch_with_users, store_webhook, with_manifests};
use crate::support::{NAMESPACES, WEBHOOKS, names, send};

#[test]
fn simulated_pods_wait_for_the_manifests_that_restrict_them() {
    let mut rows = admission_rows();
    // Each of the remaining rows restricts pods in the namespace that has the row's name.
    rows.retain(|row| row.while_pending.contains(&Access::Postponed) && row.name != "schema");
    let folder = tempfile::tempdir().unwrap();
    let launch = launch_with_users(folder.path(), &rows).flag("--simulate-nodes=1");
    let server = ServerProcess::start(&with_manifests(&launch, &rows, false));
    server.wait_until_ready();
    store_webhook(RevocationScenario::LoadWithWebhookDown, &server.target, &launch);
    drop(server);

    let server = ServerProcess::start(&with_manifests(&launch, &rows, true));
    let target = &server.target;
    for row in &rows {
        create_replica_set(target, row.name, "forbidden", "1");
    }
    create_replica_set(target, "limit-lowered", "allowed", "100m");
    create_replica_set(target, "default", "unaffected", "1");
    wait_for_pod(target, "default", "unaffected");
    assert_no_pods(target, &rows);
    assert!(server.log().contains("start once without --load"), "{}", server.log());

    assert_eq!(send(target, "DELETE", &format!("{WEBHOOKS}/stored"), &json!({})).0, 200);
    server.wait_until_ready();
    wait_for_pod(target, "limit-lowered", "allowed");
    assert_no_pods(target, &rows);
}

fn create_replica_set(target: &Target, namespace: &str, name: &str, cpu: &str) {
    let labels = json!({ "app": name });
    let mut template = json!({ "metadata": { "labels": labels }, "spec": pod(name)["spec"] });
    template["spec"]["containers"][0]["resources"]["limits"]["cpu"] = json!(cpu);
    let spec = json!({ "selector": { "matchLabels": labels }, "template": template });
    let path = format!("/apis/apps/v1/namespaces/{namespace}/replicasets");
    let (status, body) =
        send(target, "POST", &path, &json!({ "metadata": { "name": name }, "spec": spec }));
    assert_eq!(status, 201, "{body}");
}

fn count_pods(target: &Target, namespace: &str, app: &str) -> usize {
    let path = format!("{NAMESPACES}/{namespace}/pods?labelSelector=app%3D{app}");
    names(&send(target, "GET", &path, &Value::Null).1).len()
}

fn wait_for_pod(target: &Target, namespace: &str, app: &str) {
    wait_for("a pod").until(|| count_pods(target, namespace, app), |count| *count == 1);
}

/// Asserts that each row's ReplicaSet has reported the wait in an Event, and has no pod.
fn assert_no_pods(target: &Target, rows: &[ObjectRow]) {
    let mut with_pods = Vec::new();
    for row in rows {
        let path = format!("{NAMESPACES}/{}/events", row.name);
        let read = || {
            let events = send(target, "GET", &path, &Value::Null).1.to_string();
            (events, count_pods(target, row.name, "forbidden"))
        };
        let (_, pods) = wait_for("the controller's attempt")
            .until(read, |(events, pods)| *pods > 0 || events.contains("is not in force yet"));
        if pods > 0 {
            with_pods.push(row.name);
        }
    }
    assert!(with_pods.is_empty(), "these rows have a forbidden pod: {with_pods:?}");
}
