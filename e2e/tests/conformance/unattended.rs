//! The conformance checker in CI jobs: interrupted runs and wrong settings.

use std::io::{BufRead as _, BufReader};
use std::process::Stdio;

use quick_xml::events::Event;
use rustix::process::{Pid, Signal, kill_process};

use crate::support::server_binary;
use crate::{checker, server_with};

#[test]
fn a_failure_is_printed_at_once_and_is_in_the_junit_of_an_interrupted_run() {
    let folder = tempfile::tempdir().unwrap();
    let temporary = tempfile::tempdir().unwrap();
    let junit = folder.path().join("junit.xml");
    // The first check fails at once. A later one would wait ten minutes for LimitRange defaults.
    let server =
        server_with(folder.path(), "--disable-admission-plugins=NamespaceLifecycle,LimitRanger");
    let mut command = checker(&server, &["--area=admission", "--wait=600", "--junit"]);
    command
        .arg(&junit)
        .env("TMPDIR", temporary.path())
        .stdout(Stdio::piped())
        .stderr(Stdio::null());

    let mut run = command.spawn().unwrap();
    let first = BufReader::new(run.stdout.as_mut().unwrap()).lines().next();

    kill_process(Pid::from_child(&run), Signal::TERM).unwrap();
    assert_eq!(run.wait().unwrap().code(), None);
    assert!(first.unwrap().unwrap().starts_with("FAILED admission/only-an-active-namespace"));
    assert_eq!(std::fs::read_dir(temporary.path()).unwrap().count(), 0);

    let xml = std::fs::read_to_string(junit).unwrap();
    let mut reader = quick_xml::Reader::from_str(&xml);
    while reader.read_event().unwrap() != Event::Eof {}
    for part in ["<failure message=\"POST /api", "<error message=\"the run ended", "</testsuites>"]
    {
        assert!(xml.contains(part), "{part} in {xml}");
    }
}

#[test]
fn a_setting_that_cannot_work_is_named() {
    for (argument, expected) in [
        ("--area=kubectl", "KUBECTL=/absent: does not exist"),
        ("--area=kubectl", "APISERVER_FLAGS is ignored"),
        ("--etcd=etcd", "--etcd has no effect"),
        ("--record", "cannot be used with '--record"),
    ] {
        let output =
            checker(&server_binary(), &[argument]).env("KUBECTL", "/absent").output().unwrap();
        let message = String::from_utf8_lossy(&output.stderr);
        assert!(output.status.code() == Some(2) && message.contains(expected), "{message}");
    }
}
