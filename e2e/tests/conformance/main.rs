//! Replays the recorded cases, and runs the scenarios of `cargo conformance`.
//!
//! The server binary is taken from `$APISERVER_BINARY`, or built if that is not set.

#![expect(
    clippy::unwrap_used,
    clippy::panic,
    clippy::print_stdout,
    reason = "all of this is tests"
)]

mod packaged;
mod recorded;
#[path = "../support/mod.rs"]
mod support;
mod switched_off;
mod tampered;
mod unattended;

use std::path::{Path, PathBuf};
use std::process::Command;

use e2e::conformance::RECORDED_VERSION;

use crate::support::{kubectl_or_skip, server_binary, write_program};

/// The Kubernetes versions that the deliberately broken servers emulate.
const VERSIONS: [&str; 2] = ["1.37", "1.34"];

/// Tests start in alphabetical order. This test's name sorts early, so that other tests can run
/// during its long waits.
#[test]
fn all_recorded_cases_agree() {
    recorded::replay_all();
}

fn script(folder: &Path, lines: &str) -> PathBuf {
    let path = folder.join("script");
    write_program(&path, &format!("#!/bin/sh\n{lines}\n"));
    path
}

/// Writes a script that starts the server with `flag` added to its arguments.
fn server_with(folder: &Path, flag: &str) -> PathBuf {
    script(folder, &format!("exec '{}' \"$@\" '{flag}'", server_binary().display()))
}

/// Unless `arguments` choose the server's version, it runs as the recorded one, which has all checks.
fn checker(server: &Path, arguments: &[&str]) -> Command {
    let mut command = Command::new(env!("CARGO_BIN_EXE_e2e"));
    command.args(["conformance", "--server-binary"]).arg(server);
    if !arguments.iter().any(|argument| argument.starts_with("--kubernetes-version")) {
        command.arg(format!("--kubernetes-version={RECORDED_VERSION}"));
    }
    command.args(arguments);
    // The checker must not pass the user's `APISERVER_FLAGS` on. This one would fail every start.
    command.env("APISERVER_FLAGS", "--no-such-flag");
    command
}

/// Runs `e2e conformance`, and returns its exit code and all that it printed.
fn conformance(server: &Path, arguments: &[&str]) -> (Option<i32>, String) {
    let output = checker(server, arguments).output().unwrap();
    (output.status.code(), String::from_utf8([output.stdout, output.stderr].concat()).unwrap())
}

#[track_caller]
fn assert_passes(arguments: &[&str]) -> String {
    let (code, report) = conformance(&server_binary(), &[&["--verbose"], arguments].concat());
    assert_eq!(code, Some(0), "{report}");
    let skipped = report.lines().filter_map(|line| line.strip_prefix("Skipped "));
    for reason in skipped.filter(|line| !line.contains(": known difference: ")) {
        eventually::skip(reason);
    }
    report
}

/// Asserts that `check` fails because of a wrong response, and not because the server is down.
fn assert_fails(server: &Path, version: &str, check: &str, fault: &str) {
    let (code, report) =
        conformance(server, &["--wait=2", "--only", check, "--kubernetes-version", version]);
    println!("as {version} with {fault}:\n{report}");
    assert_eq!(code, Some(1), "{fault}");
    for symptom in ["start the server", "expected: a response", "expected: it runs"] {
        assert!(!report.contains(symptom), "{fault}");
    }
}

/// The name sorts early, because the test waits for APF seat adjustments, which are 10 s apart.
#[test]
fn a_busy_level_borrows_seats_and_gives_them_back() {
    assert_passes(&["--only=borrowing/"]);
}

#[test]
fn every_discovered_resource_supports_its_operations() {
    let report = assert_passes(&["--area=operations"]);
    assert!(report.contains(" passed, 0 failed, 0 skipped\n"), "{report}");
}

#[test]
fn the_validation_cases_agree_in_every_api_version() {
    assert_passes(&["--only=validation/"]);
}

#[test]
fn the_other_scenarios_pass() {
    assert_passes(&["--only=fairness/"]);
    assert_passes(&["--only=objects/"]);
    assert_passes(&["--area=admission,controllers"]);
    if kubectl_or_skip().is_some() {
        assert_passes(&["--only=commands/"]);
    }
}

#[test]
fn a_planted_fault_is_reported_with_request_expected_and_actual() {
    let folder = tempfile::tempdir().unwrap();
    let junit = folder.path().join("junit.xml");
    let faulty = server_with(folder.path(), "--anonymous-auth=false");
    let (code, report) =
        conformance(&faulty, &["--only=server/anonymous", "--junit", junit.to_str().unwrap()]);

    assert_eq!(code, Some(1), "{report}");
    for part in [
        "FAILED server/anonymous (discovery-and-access)\n  request:  step 0: GET /",
        "\n  expected: /",
        "/status = 401",
        "[0 passed, 1 failed, 0 skipped] finished server\n",
        "\n0 passed, 1 failed, 0 skipped\n",
    ] {
        assert!(report.contains(part), "{part:?} in {report}");
    }
    assert!(
        std::fs::read_to_string(junit).unwrap().contains(r#"tests="1" failures="1" errors="0""#)
    );
}

#[test]
fn the_list_has_the_checks_of_a_run_and_needs_no_server() {
    // The text is in the names of recorded cases and of scenarios, also outside these areas.
    let filters = ["--area=watches,admission", "--only=-and-"];
    let (code, list) = conformance(Path::new("/absent"), &[&filters[..], &["--list"]].concat());
    assert_eq!(code, Some(0), "{list}");

    // This server starts only for the question of its version, so every check fails at once.
    let folder = tempfile::tempdir().unwrap();
    let once = format!("mkdir \"$0.started\" && exec '{}' \"$@\"", server_binary().display());
    let (_, report) = conformance(&script(folder.path(), &once), &filters);
    let ran: Vec<_> = report.lines().filter_map(|line| line.strip_prefix("Failed ")).collect();
    let listed: Vec<_> = list.lines().filter_map(|line| line.split_whitespace().nth(1)).collect();
    assert_eq!(listed, ran);
    assert!(list.starts_with("watches                 watch/"), "{list}");
    assert!(list.contains("\nadmission               admission/"), "{list}");

    let (code, message) = conformance(Path::new("/absent"), &["--list", "--only=no-such-check"]);
    assert_eq!(code, Some(2), "{message}");
}

#[test]
fn checks_have_distinct_names_as_junit_needs() {
    let (code, list) = conformance(Path::new("/absent"), &["--list"]);
    let mut checks: Vec<_> = list.lines().collect();
    checks.sort_unstable();
    let repeated: Vec<_> = checks.windows(2).filter(|pair| pair[0] == pair[1]).collect();
    assert!(code == Some(0) && checks.len() > 100 && repeated.is_empty(), "{repeated:?}");
}

#[test]
fn a_run_that_cannot_check_anything_is_an_error() {
    let (code, message) = conformance(&server_binary(), &["--only=no-such-check"]);
    assert_eq!(code, Some(2), "{message}");
    assert!(message.contains("no check in the selected areas has \"no-such-check\""), "{message}");

    let (code, message) = conformance(Path::new("/bin/sh"), &[]);
    assert_eq!(code, Some(2), "{message}");
    assert!(message.contains("ended before it was ready"), "{message}");
}

#[test]
fn without_a_version_the_checker_expects_the_one_that_the_server_reports() {
    let folder = tempfile::tempdir().unwrap();
    let server = server_with(folder.path(), "--emulated-version=1.34");
    let mut command = Command::new(env!("CARGO_BIN_EXE_e2e"));
    command.args(["conformance", "--only=crud/plc-create", "--server-binary"]).arg(server);
    let output = command.output().unwrap();
    let report = String::from_utf8([output.stdout, output.stderr].concat()).unwrap();
    assert!(output.status.success() && report.contains(" as Kubernetes 1.34"), "{report}");
}

#[test]
fn some_cases_that_differ_in_older_versions_agree() {
    for version in ["--kubernetes-version=1.33", "--kubernetes-version=1.34"] {
        assert_passes(&[version, "--area=discovery-and-access"]);
        assert_passes(&[version, "--only=crud/plc-create"]);
    }
}

/// The server also plays etcd here, because the checker only needs etcd to print a version and to
/// listen on its port.
#[test]
fn this_server_is_never_recorded() {
    let assets = tempfile::tempdir().unwrap();
    let lines = format!(
        r#"[ "$1" = --version ] && echo 'etcd Version: 3.6.0' && exit
cd "$(dirname "$0")" && exec '{}' --storage-backend=memory --secure-port="${{2##*:}}"
"#,
        server_binary().display()
    );

    let etcd = script(assets.path(), &lines);
    let output = Command::new(env!("CARGO_BIN_EXE_e2e"))
        .args(["conformance", "--record", "--only=no-such-file", "--etcd"])
        .arg(&etcd)
        .arg("--kube-apiserver")
        .arg(server_binary())
        .output()
        .unwrap();

    let message = String::from_utf8_lossy(&output.stderr);
    assert!(message.ends_with("--record: only kube-apiserver may be recorded\n"), "{message}");
}
