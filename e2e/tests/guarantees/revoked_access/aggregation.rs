//! A rule that `--load` removes stays revoked, even if the ClusterRole aggregation controller has
//! just copied it and a slow webhook delays that write until after the last manifest.

use std::path::Path;
use std::sync::mpsc;

use e2e::target::Target;
use eventually::wait_for;
use serde_json::{Value, json};

use super::objects::{
    ObjectRow, Revocation, aggregated, delete_webhook, missing_service, object,
    store_webhook_entry, writes_to,
};
use super::program::ServerProcess;
use super::{Access, FailureReport, launch_with_users, with_manifests};
use crate::support::{ROLES, Webhook, send, webhook_entry};

const IS_CONTROLLER: &str = "request.userInfo.username.endsWith('aggregation-controller')";
const IS_OF_ROW: &str = "!(request.name in ['admin', 'edit', 'view'])";
const HAS_SECRETS: &str = "object.rules[0].resources[0] == 'secrets'";

#[test]
fn a_late_copy_of_a_removed_rule_grants_nothing() {
    let mut rows = [
        aggregated("part-narrowed").setting("/rules/0/resources/0", "pods"),
        aggregated("part-emptied").setting("/rules", json!([])),
        aggregated("part-unlabelled").setting("/metadata/labels/part", "other"),
    ];
    let folder = tempfile::tempdir().unwrap();
    let launch = launch_with_users(folder.path(), &rows);
    let server = ServerProcess::start(&with_manifests(&launch, &rows, false));
    wait_for_copies(&server.target, &rows);
    let slow = SlowWebhook::store(&server.target, folder.path());
    let is_part = "request.name.endsWith('-part')";
    store_stopped_webhook(&server.target, "parts", is_part);
    let is_correction = format!("{IS_CONTROLLER} && !({HAS_SECRETS})");
    store_stopped_webhook(&server.target, "corrections", &is_correction);
    drop(server);

    // Change the aggregated roles, because applying one empties its rules. The controller then
    // copies the old rules again.
    for row in &mut rows {
        row.granting[1]["metadata"]["labels"] = json!({ "version": "2" });
    }
    let server = ServerProcess::start(&with_manifests(&launch, &rows, true));
    slow.wait_for_calls(rows.len());
    delete_webhook(&server.target, "parts");
    server.wait_until_ready();
    drop(slow);
    wait_for_copies(&server.target, &rows);

    let mut report = FailureReport::default();
    for row in &rows {
        report.check(row.name, "at the end", &(row.attempt)(&server.target), &[Access::Denied]);
    }
    assert!(report.0.is_empty(), "\n{}", report.0.join("\n"));
}

#[test]
fn a_late_copy_does_not_land_in_a_role_that_is_no_longer_aggregated() {
    let mut rows = [aggregated("marker"), aggregated("plain")];
    let folder = tempfile::tempdir().unwrap();
    let launch = launch_with_users(folder.path(), &rows);
    // Without the controller the roles stay empty, so the next start begins to fill them at once.
    let without_controller = launch
        .clone()
        .without_flag("--controllers=*")
        .flag("--controllers=*,-clusterrole-aggregation");
    let server = ServerProcess::start(&with_manifests(&without_controller, &rows, false));
    let slow = SlowWebhook::store(&server.target, folder.path());
    let is_manifest = format!("request.name == 'plain' && !{IS_CONTROLLER}");
    store_stopped_webhook(&server.target, "manifest", &is_manifest);
    drop(server);

    rows[1].revocation = Revocation::Apply(object("ClusterRole", "plain", json!({ "rules": [] })));
    let server = ServerProcess::start(&with_manifests(&launch, &rows, true));
    slow.wait_for_calls(rows.len());
    delete_webhook(&server.target, "manifest");
    server.wait_until_ready();
    drop(slow);
    wait_for_copies(&server.target, &rows[..1]);
    assert_eq!((rows[1].attempt)(&server.target), Access::Denied);
}

/// A webhook that never answers when the aggregation controller copies the rule for Secrets. It
/// fails open, so these writes are stored once it is dropped.
struct SlowWebhook {
    _webhook: Webhook,
    calls: mpsc::Receiver<()>,
}

impl SlowWebhook {
    fn store(target: &Target, folder: &Path) -> Self {
        let (called, calls) = mpsc::channel();
        let webhook = Webhook::start(folder, move |_| {
            called.send(()).unwrap();
            None
        });
        let entry = webhook_entry(json!({
            "clientConfig": webhook.client_config("/"),
            "rules": writes_to(&["clusterroles"]),
            "matchConditions": [{ "name": "a", "expression": format!("{IS_CONTROLLER} && {HAS_SECRETS} && {IS_OF_ROW}") }],
            "failurePolicy": "Ignore",
            "timeoutSeconds": 30,
        }));
        store_webhook_entry(target, "slow", &entry);
        Self { _webhook: webhook, calls }
    }

    fn wait_for_calls(&self, count: usize) {
        for _ in 0..count {
            wait_for("the controller's write")
                .until(|| self.calls.try_recv(), Result::is_ok)
                .unwrap();
        }
    }
}

fn store_stopped_webhook(target: &Target, name: &str, condition: &str) {
    let entry = webhook_entry(json!({
        "clientConfig": missing_service(),
        "rules": writes_to(&["clusterroles"]),
        "matchConditions": [{ "name": "a", "expression": condition }],
    }));
    store_webhook_entry(target, name, &entry);
}

fn wait_for_copies(target: &Target, rows: &[ObjectRow]) {
    for row in rows {
        wait_for("the copied rule").until(
            || send(target, "GET", &format!("{ROLES}/{}", row.name), &Value::Null).1,
            |role| role["rules"][0]["resources"][0] == "secrets",
        );
    }
}
