//! A failed start must leave the files and the store unchanged.

use std::collections::BTreeMap;
use std::fs;
use std::net::TcpListener;
use std::path::{Path, PathBuf};
use std::process::Command;

use e2e::server::Backend;

use crate::config_maps::create;
use crate::support::{CONFIG_MAPS, Requests as _, launch, server_binary, start};

const FILES: [(&str, &str); 6] = [
    ("broken", "{"),
    ("policy", "{apiVersion: audit.k8s.io/v1, kind: Policy, rules: [{level: Metadata}]}"),
    ("foreign", "clusters: [{name: production}]"),
    (
        "keys",
        "{apiVersion: v1, kind: EncryptionConfig, resources: [{resources: ['*.*'], providers: \
         [{aesgcm: {keys: [{name: a, secret: AAAAAAAAAAAAAAAAAAAAAA==}]}}, {identity: {}}]}]}",
    ),
    (
        "invalid",
        "{apiVersion: v1, kind: Namespace, metadata: {name: a}}\n---\n\
         {apiVersion: v1, kind: Secret, metadata: {name: a, namespace: a}}\n---\n\
         {apiVersion: v1, kind: Secret, metadata: {name: A, namespace: a}}",
    ),
    ("unknown", "{apiVersion: example.com/v1, kind: Widget, metadata: {name: a}}"),
];

/// Reads all files below `directory`. Skips the store's files, because opening the store changes
/// them.
fn files(directory: &Path) -> BTreeMap<PathBuf, Vec<u8>> {
    let mut found = BTreeMap::new();
    for path in fs::read_dir(directory).unwrap().map(|entry| entry.unwrap().path()) {
        if path.is_dir() && !path.ends_with("objects") {
            found.extend(files(&path));
        }
        found.insert(path.clone(), fs::read(path).unwrap_or_default());
    }
    found
}

fn run(folder: &Path, arguments: &[&str]) -> std::process::Output {
    Command::new(server_binary()).args(arguments).current_dir(folder).output().unwrap()
}

fn assert_failed_starts_change_nothing(folder: &Path) {
    for (name, text) in FILES {
        fs::write(folder.join(name), text).unwrap();
    }

    let state = || (run(folder, &["storage", "export"]).stdout, files(folder));
    let before = state();
    let taken = TcpListener::bind("127.0.0.1:0").unwrap();
    let port = format!("--secure-port={}", taken.local_addr().unwrap().port());

    // With these flags, a successful start would write files and objects.
    let writing = [
        "--secure-port=0",
        "--bind-address=127.0.0.1",
        "--advertise-address=192.0.2.9",
        "--simulate-nodes=1",
        "--emulated-version=1.34",
        "--encryption-provider-config=keys",
        "--audit-policy-file=policy",
        "--audit-log-path=logs/audit",
        "--log-creates=creates",
    ];

    for (flag, cause) in [
        (&*port, "cannot listen"),
        ("--client-ca-file=broken", "broken"),
        ("--service-account-signing-key-file=broken", "broken"),
        ("--token-auth-file=missing", "missing"),
        ("--authentication-config=broken", "broken"),
        ("--authentication-token-webhook-config-file=broken", "broken"),
        ("--audit-policy-file=broken", "broken"),
        ("--audit-webhook-config-file=broken", "broken"),
        ("--audit-log-path=broken/audit", "broken/audit"),
        ("--kubeconfig-out=broken/kubeconfig", "broken/kubeconfig"),
        ("--log-creates=missing/creates", "missing/creates"),
        ("--kubeconfig-out=foreign", "production"),
        ("--data-dir=broken/data", "broken/data"),
        ("--runtime-config=apps/v1=false", "--runtime-config disables"),
        ("--load=invalid", "invalid:5: Secret \"A\" is invalid"),
        ("--load=unknown", "no matches for kind"),
    ] {
        let output = run(folder, &[&writing[..], &[flag]].concat());
        let error = String::from_utf8_lossy(&output.stderr);
        assert!(output.status.code() == Some(1) && error.contains(cause), "{flag}: {error}");
        assert!(state() == before, "{flag} has changed something");
    }
}

#[test]
fn a_first_start_that_fails_creates_nothing() {
    assert_failed_starts_change_nothing(tempfile::tempdir().unwrap().path());
}

#[test]
#[ignore = "slow: starts a server for each kind of failure"]
fn a_later_start_that_fails_changes_nothing() {
    let folder = tempfile::tempdir().unwrap();
    drop(start(&launch(folder.path(), Backend::Sled)));
    assert!(run(folder.path(), &["storage", "export"]).status.success());
    assert_failed_starts_change_nothing(folder.path());
}

#[test]
fn a_start_in_memory_that_fails_creates_no_log() {
    let folder = tempfile::tempdir().unwrap();
    let folder = folder.path();
    for (name, text) in FILES {
        fs::write(folder.join(name), text).unwrap();
    }
    let before = files(folder);

    for log in ["--log-creates=creates", "--audit-log-path=audit"] {
        let flags = ["run", "--audit-policy-file=policy", log, "--load=invalid", "--", "true"];
        let error = String::from_utf8(run(folder, &flags).stderr).unwrap();
        assert!(error.contains("Secret \"A\" is invalid"), "{log}: {error}");
        assert!(files(folder) == before, "{log}");
    }
}

#[test]
fn a_manifest_is_tried_on_what_is_stored_and_applied_once() {
    let folder = tempfile::tempdir().unwrap();
    let manifest = folder.path().join("manifest");
    let loading = |text: &str| {
        fs::write(&manifest, text).unwrap();
        start(&launch(folder.path(), Backend::Sled).flag(format!("--load={}", manifest.display())))
    };

    let server = loading("{apiVersion: v1, kind: Namespace, metadata: {name: a}}");
    assert_eq!(create(&server, "kept", 1).0, 201);
    drop(server);

    let server =
        loading("{apiVersion: v1, kind: Secret, metadata: {generateName: a, namespace: a}}");
    let secrets = server.get("/api/v1/namespaces/a/secrets").1;
    assert_eq!(secrets["items"].as_array().unwrap().len(), 1);
    assert_eq!(server.get(&format!("{CONFIG_MAPS}/kept")).0, 200);
}
