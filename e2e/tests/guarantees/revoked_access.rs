//! Revoked access ends within the documented time.
//!
//! `objects` has the rows in which a stored object revokes access. They run under each of the
//! [`SCENARIOS`] that applies to them. `credentials` has the rows for tokens, cached webhook
//! decisions and reloaded files.

mod aggregation;
mod completion;
mod controllers;
mod credentials;
mod objects;
mod operator;
mod program;

use std::fs;
use std::path::Path;

use e2e::case::Call;
use e2e::server::{Backend, Launch};
use e2e::target::Target;
use eventually::wait_for;
use serde_json::{Value, json};

use self::objects::{ObjectRow, Revocation, object};
use self::program::{ServerProcess, published_target};
use crate::support::{
    ROLES, SECRETS, WEBHOOKS, Webhook, admission_review, launch, send, webhook_entry, with_flags,
};

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum RevocationScenario {
    ThroughApi,
    /// A restart with `--load`, on a store without webhooks and policies.
    LoadWithoutRules,
    LoadWithRules,
    /// A stopped webhook blocks only manifests that revoke nothing.
    LoadWithUnrelatedWebhookDown,
    /// A stopped webhook blocks ClusterRole aggregation and the changed manifests, except those of
    /// webhooks, policies and policy bindings.
    LoadWithWebhookDown,
    LoadWithWebhookThatReadsTheApi,
    /// Like `LoadWithUnrelatedWebhookDown`, and then a restart without `--load`.
    RestartAfterUnfinishedLoad,
    /// The same manifests are loaded a second time, while a stopped webhook keeps the server from
    /// restoring the default roles.
    RepeatedLoadWithWebhookDown,
}

const SCENARIOS: [RevocationScenario; 8] = [
    RevocationScenario::ThroughApi,
    RevocationScenario::LoadWithoutRules,
    RevocationScenario::LoadWithRules,
    RevocationScenario::LoadWithUnrelatedWebhookDown,
    RevocationScenario::LoadWithWebhookDown,
    RevocationScenario::LoadWithWebhookThatReadsTheApi,
    RevocationScenario::RestartAfterUnfinishedLoad,
    RevocationScenario::RepeatedLoadWithWebhookDown,
];

/// A user who stays in a binding from which another user is removed, and so must keep access.
const BYSTANDER: &str = "bystander";

#[test]
fn access_that_was_taken_away_is_gone() {
    let mut threads = vec![("credentials".to_owned(), std::thread::spawn(credentials::run))];
    for scenario in SCENARIOS {
        threads.push((format!("{scenario:?}"), std::thread::spawn(move || run(scenario))));
    }

    let mut failures = Vec::new();
    for (name, thread) in threads {
        let found = thread.join().map_or_else(|_| vec!["panicked".to_owned()], |report| report.0);
        failures.extend(found.iter().map(|failure| format!("{name}: {failure}")));
    }
    assert!(failures.is_empty(), "\n{}", failures.join("\n"));
}

#[derive(Debug, PartialEq, Eq)]
enum Access {
    Granted,
    Denied,
    /// The client is told to try again.
    Postponed,
    Unexpected(u16),
}

impl Access {
    const fn of_status(status: u16) -> Self {
        match status {
            200 | 201 => Self::Granted,
            401 | 403 | 422 => Self::Denied,
            429 => Self::Postponed,
            other => Self::Unexpected(other),
        }
    }

    const fn granted_if(is_granted: bool) -> Self {
        if is_granted { Self::Granted } else { Self::Denied }
    }
}

/// Sends a request that needs the access under test.
type Attempt = Box<dyn Fn(&Target) -> Access>;

fn attempt(token: &str, call: Call) -> Attempt {
    let call = call.with_header("Authorization", &format!("Bearer {token}"));
    Box::new(move |target| Access::of_status(target.call(&call).unwrap().head.status))
}

fn list_secrets(token: &str) -> Attempt {
    attempt(token, Call::of("GET", SECRETS))
}

/// The rows that have failed.
#[derive(Default)]
struct FailureReport(Vec<String>);

impl FailureReport {
    fn check(&mut self, row: &str, moment: &str, found: &Access, expected: &[Access]) {
        if !expected.contains(found) {
            self.0.push(format!("{row}, {moment}: {found:?} instead of {expected:?}"));
        }
    }

    fn check_all(
        &mut self,
        rows: &[ObjectRow],
        target: &Target,
        moment: &str,
        expected: &[Access],
    ) {
        for row in rows {
            self.check(row.name, moment, &(row.attempt)(target), expected);
        }
        self.check(BYSTANDER, moment, &list_secrets(BYSTANDER)(target), &[Access::Granted]);
    }
}

fn run(scenario: RevocationScenario) -> FailureReport {
    let folder = tempfile::tempdir().unwrap();
    let mut rows = objects::rows();
    rows.retain(|row| match scenario {
        RevocationScenario::ThroughApi => !row.is_cached && !row.is_default,
        RevocationScenario::RestartAfterUnfinishedLoad if row.is_default => false,
        RevocationScenario::LoadWithoutRules if row.has_admission_rules() => false,
        _ => matches!(row.revocation, Revocation::Apply(_)),
    });
    let launch = launch_with_users(folder.path(), &rows);
    let server = ServerProcess::start(&with_manifests(&launch, &rows, false));
    server.wait_until_ready();
    let mut report = FailureReport::default();
    report.check_all(&rows, &server.target, "at first", &[Access::Granted]);

    if scenario == RevocationScenario::ThroughApi {
        for row in &rows {
            row.revocation.send(&server.target);
            report.check(row.name, "at once", &(row.attempt)(&server.target), &[Access::Denied]);
        }
        drop(server);
        let server = ServerProcess::start(&launch);
        report.check_all(&rows, &server.target, "after a kill", &[Access::Denied]);
        return report;
    }

    let _webhook = store_webhook(scenario, &server.target, &launch);
    drop(server);
    let server = ServerProcess::start(&with_manifests(&launch, &rows, true));

    if matches!(
        scenario,
        RevocationScenario::LoadWithWebhookDown
            | RevocationScenario::LoadWithWebhookThatReadsTheApi
    ) {
        for row in &rows {
            let found = (row.attempt)(&server.target);
            report.check(row.name, "during the wait", &found, row.while_pending);
        }
        report.check_all(&[], &server.target, "during the wait", &[]);
        // The attempt above has put the token into the authentication cache for ten seconds.
        rows.retain(|row| !row.is_cached);
    } else {
        report.check_all(&rows, &server.target, "at once", &[Access::Denied]);
    }

    if scenario == RevocationScenario::RestartAfterUnfinishedLoad {
        drop(server);
        let server = ServerProcess::start(&launch);
        report.check_all(&rows, &server.target, "without --load", &[Access::Denied]);
        return report;
    }

    if scenario == RevocationScenario::RepeatedLoadWithWebhookDown {
        let server = restart_with_late_defaults(server, &with_manifests(&launch, &rows, true));
        report.check_all(&rows, &server.target, "after the same --load", &[Access::Denied]);
        return report;
    }

    if matches!(
        scenario,
        RevocationScenario::LoadWithWebhookDown | RevocationScenario::LoadWithUnrelatedWebhookDown
    ) {
        assert_eq!(send(&server.target, "GET", "/readyz", &Value::Null).0, 500);
        // The pending manifests must not recreate objects that are deleted while they wait.
        let deletions = objects::deleted_during_a_wait();
        for row in &deletions {
            row.revocation.send(&server.target);
        }
        rows.extend(deletions);
        assert_eq!(
            send(&server.target, "DELETE", &format!("{WEBHOOKS}/stored"), &json!({})).0,
            200
        );
    }

    server.wait_until_ready();
    report.check_all(&rows, &server.target, "when ready", &[Access::Denied]);
    report
}

/// Restarts the server, and lets it restore default roles and bindings only once it is ready.
fn restart_with_late_defaults(server: ServerProcess, launch: &Launch) -> ServerProcess {
    let marker = format!("{ROLES}/system:volume-scheduler");
    assert_eq!(send(&server.target, "DELETE", &marker, &json!({})).0, 200);
    let is_restoring = "request.userInfo.username == 'system:apiserver'";
    let entry = webhook_entry(json!({
        "clientConfig": objects::missing_service(),
        "rules": objects::writes_to(&["clusterroles", "clusterrolebindings"]),
        "matchConditions": [{ "name": "a", "expression": is_restoring }],
    }));
    objects::store_webhook_entry(&server.target, "stored", &entry);
    drop(server);

    let server = ServerProcess::start(launch);
    server.wait_until_ready();
    objects::delete_webhook(&server.target, "stored");
    // All blocked writes are retried at the same intervals, so it is enough to wait for one role.
    wait_for("the restored role")
        .until(|| send(&server.target, "GET", &marker, &Value::Null), |(status, _)| *status == 200);
    server
}

/// Configures a server with a static token for each row. The token, its user and its group are all
/// named after the row.
fn launch_with_users(folder: &Path, rows: &[ObjectRow]) -> Launch {
    let mut lines =
        "admintoken,admin,1,system:masters\nnode,system:node:a,2,system:nodes\n".to_owned();
    let deleted = objects::deleted_during_a_wait();
    for name in rows.iter().chain(&deleted).map(|row| row.name).chain([BYSTANDER]) {
        lines += &format!("{name},{name},{name},{name}\n");
    }
    fs::write(folder.join("tokens.csv"), lines).unwrap();

    let flags = [
        "--token-auth-file=tokens.csv",
        "--authorization-mode=Node,RBAC",
        "--enable-bootstrap-token-auth",
        "--controllers=*",
    ];
    let launch = launch(folder, Backend::Sled).without_flag("--authorization-mode=RBAC");
    with_flags(launch, &flags)
}

/// Adds `--load` with the manifests that grant each row's access. If `revokes` is set, each row's
/// revoking manifest follows and overrides them.
fn with_manifests(launch: &Launch, rows: &[ObjectRow], revokes: bool) -> Launch {
    let changing = json!({ "changed": revokes.to_string() });
    let unrelated =
        json!({ "metadata": { "labels": { "unrelated": "" }, "annotations": changing } });
    let mut items = vec![
        object("Namespace", "unrelated", unrelated.clone()),
        object("ConfigMap", "unrelated", unrelated),
    ];
    items.extend(objects::deleted_during_a_wait().into_iter().flat_map(|row| row.granting));
    items.last_mut().unwrap()["metadata"]["annotations"] = changing;

    for row in rows {
        items.extend(row.granting.iter().cloned());
        if revokes && let Revocation::Apply(revoking) = &row.revocation {
            items.push(revoking.clone());
        }
    }
    with_items(launch, &items)
}

fn with_items(launch: &Launch, items: &[Value]) -> Launch {
    let list = json!({ "apiVersion": "v1", "kind": "List", "items": items });
    fs::write(launch.folder().join("manifests.json"), list.to_string()).unwrap();
    launch.clone().flag("--load=manifests.json")
}

/// Stores the webhook configuration that `scenario` needs, if any. It matches the writes of
/// `--load` and of ClusterRole aggregation, but not the rows' attempts.
fn store_webhook(
    scenario: RevocationScenario,
    target: &Target,
    launch: &Launch,
) -> Option<Webhook> {
    let is_of_start = "request.options.?fieldManager.orValue('') in \
                       ['apiserver-load', 'clusterrole-aggregation-controller']";
    let mut entry = webhook_entry(json!({
        "clientConfig": objects::missing_service(),
        "rules": [{ "operations": ["CREATE", "UPDATE"], "apiGroups": ["*"], "apiVersions": ["*"], "resources": ["*"] }],
        "matchConditions": [{ "name": "a", "expression": is_of_start }],
    }));

    let mut running = None;
    match scenario {
        RevocationScenario::LoadWithWebhookDown => {}
        RevocationScenario::LoadWithUnrelatedWebhookDown
        | RevocationScenario::RestartAfterUnfinishedLoad => {
            entry["objectSelector"] = json!({ "matchLabels": { "unrelated": "" } });
        }
        RevocationScenario::LoadWithWebhookThatReadsTheApi => {
            let kubeconfig = launch.kubeconfig();
            let webhook = Webhook::start(launch.folder(), move |review| {
                let access = list_secrets(BYSTANDER)(&published_target(&kubeconfig)?);
                let uid = &review["request"]["uid"];
                Some(admission_review(&json!({ "uid": uid, "allowed": access == Access::Granted })))
            });
            entry["clientConfig"] = webhook.client_config("/");
            running = Some(webhook);
        }
        _ => return None,
    }

    let configuration = json!({ "webhooks": [entry] });
    objects::apply(target, &object("ValidatingWebhookConfiguration", "stored", configuration));
    running
}
