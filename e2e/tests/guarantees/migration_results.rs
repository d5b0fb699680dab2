//! Once a StorageVersionMigration has succeeded, no object of its resource needs a former key or a
//! former version. A migration that cannot achieve this says why.

use std::path::Path;
use std::sync::mpsc;

use e2e::server::Backend;
use eventually::wait_for;
use serde_json::{Value, json};

use crate::support::{
    CRDS, Requests as _, Running, SECRETS, WEBHOOKS, Webhook, admission_review, crd, crd_version,
    launch, named, names, webhook_entry, with_flags,
};

const MIGRATIONS: &str = "/apis/storagemigration.k8s.io/v1/storageversionmigrations";
const RELOAD: &str = "--encryption-provider-config-automatic-reload";
const NAMES: [&str; 3] = ["a", "b", "c"];

/// Writes the encryption configuration. The first key encrypts.
fn write_keys(folder: &Path, names: &[&str]) {
    let key = |name: &&str| json!({ "name": name, "secret": format!("{name}{}=", "A".repeat(40)) });
    let providers = json!([{ "secretbox": { "keys": Vec::from_iter(names.iter().map(key)) } }]);
    let file = json!({ "apiVersion": "apiserver.config.k8s.io/v1", "kind": "EncryptionConfiguration",
        "resources": [{ "resources": ["secrets"], "providers": providers }] });
    std::fs::write(folder.join("keys.json"), file.to_string()).unwrap();
}

/// A server whose Secrets are encrypted with the key `old`.
fn with_old_key(flags: &[&str]) -> Running {
    let server = Running::launched(|folder| {
        write_keys(folder, &["old"]);
        let keys = format!("--encryption-provider-config={}", folder.join("keys.json").display());
        with_flags(launch(folder, Backend::Sled).flag(keys).flag("--controllers=*"), flags)
    });
    for name in NAMES {
        server.create(SECRETS, json!({ "metadata": { "name": name }, "stringData": { "a": "ü" } }));
    }
    server
}

#[track_caller]
fn assert_old_key_is_needless(server: Running) {
    write_keys(server.folder(), &["new"]);
    let secrets = server.restarted().get(SECRETS).1;
    assert_eq!(names(&secrets), NAMES);
    assert_eq!(secrets["items"][1]["data"]["a"], "w7w=");
}

fn begin(server: &Running, name: &str, group: &str, resource: &str) {
    let mut migration = named(name);
    migration["spec"] = json!({ "resource": { "group": group, "resource": resource } });
    server.create(MIGRATIONS, migration);
}

fn condition<'a>(object: &'a Value, name: &str) -> &'a Value {
    let mut conditions = object["status"]["conditions"].as_array().into_iter().flatten();
    conditions.find(|it| it["type"] == name).unwrap_or(&Value::Null)
}

/// Waits until a condition of the migration is true, with `text` in its message.
#[track_caller]
fn wait_until(server: &Running, migration: &str, name: &str, text: &str) -> Value {
    server.until(&format!("{MIGRATIONS}/{migration}"), |_, migration| {
        let found = condition(migration, name);
        found["status"] == "True" && found["message"].as_str().unwrap().contains(text)
    })
}

/// Sends the updates of the object `b` of a resource to `respond`, which returns the webhook's
/// `status`, or `null` to allow the update.
fn intercept(
    server: &Running,
    resource: &str,
    respond: impl Fn() -> Value + Send + 'static,
) -> Webhook {
    let webhook = Webhook::start(server.folder(), move |review| {
        let request = &review["request"];
        let status = if request["name"] == "b" { respond() } else { Value::Null };
        let response =
            json!({ "uid": request["uid"], "allowed": status.is_null(), "status": status });
        Some(admission_review(&response))
    });
    let entry = webhook_entry(json!({
        "clientConfig": webhook.client_config("/"),
        "rules": [{ "apiGroups": ["*"], "apiVersions": ["*"], "operations": ["UPDATE"],
            "resources": [resource] }],
        "timeoutSeconds": 30,
    }));
    server.create(WEBHOOKS, json!({ "metadata": { "name": "a" }, "webhooks": [entry] }));
    webhook
}

/// Like [`intercept`], but calls `meanwhile` while the first update of `b` waits for the webhook.
fn during_migration(
    server: &Running,
    group: &str,
    resource: &str,
    meanwhile: impl FnOnce(),
) -> Value {
    let (called, calls) = mpsc::channel();
    let (hold, released) = mpsc::channel::<()>();
    let _webhook = intercept(server, resource, move || {
        let _sent = called.send(());
        let _closed = released.recv();
        Value::Null
    });
    begin(server, "held", group, resource);
    wait_for("the patch").until(|| calls.try_recv(), Result::is_ok).unwrap();
    meanwhile();
    drop(hold);

    let migration = wait_until(server, "held", "Succeeded", "");
    server.call_ok("DELETE", &format!("{WEBHOOKS}/a"), json!({}));
    migration
}

#[test]
fn the_old_key_is_needless_after_a_migration_that_follows_a_restart_or_a_new_file() {
    for flags in [&[][..], &[RELOAD]] {
        let mut server = with_old_key(flags);
        write_keys(server.folder(), &["new", "old"]);
        if flags.is_empty() {
            server = server.restarted();
        }

        begin(&server, "a", "", "secrets");
        let migration = wait_until(&server, "a", "Succeeded", "Migration completed");
        assert_eq!(condition(&migration, "Running")["status"], "False");
        assert!(migration["status"]["resourceVersion"].is_string(), "{migration}");
        assert_old_key_is_needless(server);
    }
}

#[test]
fn a_migration_waits_for_a_forgotten_restart() {
    let server = with_old_key(&[]);
    write_keys(server.folder(), &["new", "old"]);
    begin(&server, "a", "", "secrets");
    wait_until(&server, "a", "Running", "restart the server");
    begin(&server, "unencrypted", "", "configmaps");
    wait_until(&server, "unencrypted", "Succeeded", "");

    let server = server.restarted();
    wait_until(&server, "a", "Succeeded", "");
    assert_old_key_is_needless(server);
}

#[test]
fn without_reloads_a_key_file_that_is_invalid_gone_or_writes_the_same_blocks_nothing() {
    let server = with_old_key(&[]);
    let file = server.folder().join("keys.json");
    let changes: [&dyn Fn(); 3] = [
        &|| write_keys(server.folder(), &["old", "new"]),
        &|| std::fs::write(&file, "{").unwrap(),
        &|| std::fs::remove_file(&file).unwrap(),
    ];
    for (name, change) in NAMES.into_iter().zip(changes) {
        change();
        begin(&server, name, "", "secrets");
        wait_until(&server, name, "Succeeded", "");
    }
}

#[test]
fn a_key_that_arrives_during_a_migration_is_used_for_all_objects() {
    let server = with_old_key(&[RELOAD]);
    during_migration(&server, "", "secrets", || write_keys(server.folder(), &["new", "old"]));
    assert_old_key_is_needless(server);
}

#[test]
fn a_migration_waits_for_a_key_file_that_can_be_loaded() {
    let server = with_old_key(&[RELOAD]);
    let file = server.folder().join("keys.json");
    let second_block = r#","resources":[{"resources":["pods"],"providers":[{"identity":{}}]}]}"#;
    let text = std::fs::read_to_string(&file).unwrap();
    std::fs::write(&file, text.strip_suffix('}').unwrap().to_owned() + second_block).unwrap();
    begin(&server, "a", "", "secrets");
    wait_until(&server, "a", "Running", "the encryption configuration is not reloaded");
    wait_for("the cause").until(|| server.log_tail(), |log| log.contains("already set in map"));

    write_keys(server.folder(), &["new", "old"]);
    wait_until(&server, "a", "Succeeded", "");
    assert_old_key_is_needless(server);
}

#[test]
fn a_refused_patch_never_counts_as_done() {
    let server = with_old_key(&[RELOAD]);
    write_keys(server.folder(), &["new", "old"]);

    // A webhook can choose the codes that otherwise mean that an object is gone or rewritten.
    for (code, shown, text) in [
        (403, "Failed", "2/3 not yet migrated. migration encountered unhandled error: admission"),
        (404, "Failed", "2/3 not yet migrated"),
        (409, "Failed", "2/3 not yet migrated"),
        (500, "Running", "2/3 objects not yet migrated; transient error: admission"),
    ] {
        // The denial is longer than a condition's message may be.
        let denial = json!({ "code": code, "message": "geheim ä ".repeat(5000) });
        let _webhook = intercept(&server, "secrets", move || denial.clone());
        let name = format!("code-{code}");
        begin(&server, &name, "", "secrets");
        let migration = wait_until(&server, &name, shown, text);
        assert_eq!(condition(&migration, "Succeeded"), &Value::Null, "{code}");
        assert!(!server.log_tail().contains("geheim"), "{code}");
        server.call_ok("DELETE", &format!("{WEBHOOKS}/a"), json!({}));
    }

    // The migration that has not failed goes on, also after a restart.
    let server = server.restarted();
    wait_until(&server, "code-500", "Succeeded", "");
    assert_old_key_is_needless(server);
}

#[test]
fn an_object_that_is_deleted_during_a_migration_stays_deleted() {
    let server = with_old_key(&[]);
    let delete = || drop(server.call_ok("DELETE", &format!("{SECRETS}/c"), json!({})));
    during_migration(&server, "", "secrets", delete);
    assert_eq!(names(&server.get(SECRETS).1), ["a", "b"]);
}

#[test]
fn a_resource_without_stored_objects_fails_its_migration() {
    let server = Running::with(&["--controllers=*"]);
    begin(&server, "a", "authentication.k8s.io", "tokenreviews");
    wait_until(&server, "a", "Failed", "does not support discovery operations");
}

#[test]
fn stored_versions_are_trimmed_only_after_success_with_an_unchanged_crd() {
    const REPORTS: &str = "/apis/example.com/v1/namespaces/default/reports";
    let server = Running::with(&["--controllers=*"]);
    let path = format!("{CRDS}/reports.example.com");
    let schema = json!({ "type": "object", "x-kubernetes-preserve-unknown-fields": true });
    let [mut v1, mut v2] = ["v1", "v2"].map(|name| crd_version(name, &schema));
    server.create(CRDS, crd("reports", "Report", &[v1.clone(), v2.clone()]));
    server.wait_for_status(REPORTS, 200);
    for name in NAMES {
        let report = json!({ "apiVersion": "example.com/v1", "kind": "Report",
            "metadata": { "name": name }, "text": "ü" });
        server.create(REPORTS, report);
    }
    v1["storage"] = json!(false);
    v2["storage"] = json!(true);
    server.call_ok("PATCH", &path, json!({ "spec": { "versions": [v1, v2] } }));

    let assert_crd = |stored: &[&str], reason: &str| {
        let crd = server.get(&path).1;
        assert_eq!(crd["status"]["storedVersions"], json!(stored), "{reason}");
        let migrating = condition(&crd, "StorageMigrating");
        assert_eq!(migrating["reason"], reason);
        assert_eq!(migrating["observedGeneration"], crd["metadata"]["generation"]);
    };

    let _webhook = intercept(&server, "reports", || json!({ "code": 403 }));
    begin(&server, "denied", "example.com", "reports");
    wait_until(&server, "denied", "Failed", "");
    assert_crd(&["v1", "v2"], "MigrationFailed");
    server.call_ok("DELETE", &format!("{WEBHOOKS}/a"), json!({}));

    during_migration(&server, "example.com", "reports", || {
        assert_crd(&["v1", "v2"], "MigrationRunning");
        server.call_ok("PATCH", &path, json!({ "spec": { "names": { "shortNames": ["rp"] } } }));
    });
    assert_crd(&["v1", "v2"], "MigrationSucceeded");

    begin(&server, "plain", "example.com", "reports");
    wait_until(&server, "plain", "Succeeded", "");
    assert_crd(&["v2"], "MigrationSucceeded");

    server.call_ok("PATCH", &path, json!({ "spec": { "versions": [v2] } }));
    let reports = server.until("/apis/example.com/v2/reports", |status, _| status == 200);
    assert_eq!(names(&reports), NAMES);
    assert_eq!(reports["items"][1]["text"], "ü");
}
