//! Compares the audit log, event by event, with the one that kube-apiserver 1.37.2 wrote for the
//! same requests and policy (`recorded.json`). UIDs, times, resourceVersions and generated names
//! are masked in both.

mod mask;
mod shutdown;

use std::collections::BTreeMap;
use std::io::{Read as _, Write as _};
use std::path::Path;
use std::time::Duration;

use e2e::case::{Body, Call, Sender};
use e2e::http::{Response, Timeouts};
use e2e::server::{Backend, Server, Signal};
use eventually::wait_for;
use serde_json::{Value, json};

use crate::support::{AS_RECORDED, Requests as _, launch, named, with_flags};

const WAIT: Duration = Duration::from_secs(60);

fn start(folder: &Path, policy: &str, flags: &[&str]) -> Server {
    let policy_file = folder.join("policy.yaml");
    std::fs::write(&policy_file, policy).unwrap();
    let launch = launch(folder, Backend::Memory)
        .flag(format!("--audit-policy-file={}", policy_file.display()))
        .flag(format!("--audit-log-path={}", folder.join("audit.log").display()));
    let launch = with_flags(launch, flags);
    launch.start().unwrap_or_else(|why| panic!("{why}"))
}

/// The events in the log, by audit id.
fn events(folder: &Path) -> BTreeMap<String, Vec<Value>> {
    let text = std::fs::read_to_string(folder.join("audit.log")).unwrap_or_default();
    let mut events: BTreeMap<String, Vec<Value>> = BTreeMap::new();
    for line in text.lines() {
        // The last line may still be being written.
        let Ok(event) = serde_json::from_str::<Value>(line) else { continue };
        let id = event["auditID"].as_str().unwrap().to_owned();
        events.entry(id).or_default().push(event);
    }
    events
}

fn text<'s>(step: &'s Value, field: &str) -> &'s str {
    step[field].as_str().unwrap_or_default()
}

fn call(step: &Value) -> Call {
    let mut call = Call::of(text(step, "method"), text(step, "path"));
    call.sender = match text(step, "user") {
        // The user `nobodys` sends an unknown token, which is added below.
        "" | "nobodys" => Sender::Anonymous,
        user => Sender::Named(user.to_owned()),
    };

    if text(step, "user") == "nobodys" {
        call = call.with_header("Authorization", "Bearer nobodystoken");
    }
    call =
        call.with_header("User-Agent", "recorder/1.0").with_header("Audit-ID", text(step, "name"));

    call.body = match &step["body"] {
        Value::Null => Body::None,
        Value::String(text) => Body::Text(text.clone()),
        value => Body::Json(value.clone()),
    };
    if call.body != Body::None {
        call = call.with_header("Content-Type", "application/json");
    }

    for (name, value) in step["headers"].as_object().into_iter().flatten() {
        call = call.with_header(name, value.as_str().unwrap());
    }
    call
}

fn send(server: &Server, step: &Value) -> Response {
    server.target().call(&call(step)).unwrap_or_else(|why| panic!("{step}: {why}"))
}

fn play(server: &Server, step: &Value) {
    let is_done = |response: &Response| match text(step, "until") {
        "200" => response.head.status == 200,
        "warning" => response.head.header("Warning").is_some(),
        _ => true,
    };
    wait_for(&step.to_string()).until(|| send(server, step), is_done);
}

#[test]
fn every_event_is_as_kube_apiserver_wrote_it() {
    let recorded: Value = serde_json::from_str(include_str!("recorded.json")).unwrap();
    let folder = tempfile::tempdir().unwrap();
    let server = start(folder.path(), text(&recorded, "policy"), &[AS_RECORDED]);

    let steps = recorded["steps"].as_array().unwrap();
    for step in steps {
        play(&server, step);
    }

    let all = |step: &Value| step["events"].as_array().map_or(0, Vec::len);
    let incomplete = || {
        let events = events(folder.path());
        let logged = |step: &Value| events.get(text(step, "name")).map_or(0, Vec::len);
        let steps = steps.iter().filter(|step| logged(step) < all(step));
        Vec::from_iter(steps.map(|step| (text(step, "name"), logged(step))))
    };
    wait_for("no step to lack events").until(incomplete, Vec::is_empty);

    let events = events(folder.path());
    let mut differing = String::new();
    for step in steps.iter().filter(|step| all(step) > 0) {
        let name = text(step, "name");
        let ours: Vec<Value> = events.get(name).into_iter().flatten().map(mask::event).collect();
        // Compare as strings, so that the order of fields matters.
        let ours = json!(ours).to_string();
        let theirs = step["events"].to_string();
        if ours != theirs {
            differing.push_str(&format!("{name}\n  reference {theirs}\n  ours      {ours}\n"));
        }
    }
    assert!(differing.is_empty(), "{differing}");
}

/// The expected annotations are recorded in `pod-security.json`.
#[test]
fn pod_security_annotations_match_the_recording() {
    let steps: Value = serde_json::from_str(include_str!("pod-security.json")).unwrap();
    let steps = steps.as_array().unwrap();
    let policy = "apiVersion: audit.k8s.io/v1\nkind: Policy\nomitStages: [RequestReceived]\n\
                  rules:\n- level: Metadata\n  users: [admin]\n";
    let folder = tempfile::tempdir().unwrap();
    let server = start(folder.path(), policy, &[]);

    for (index, step) in steps.iter().enumerate() {
        let mut call = Call::of(text(step, "method"), text(step, "path"));
        call.sender = Sender::Named("admin".to_owned());
        call.body = Body::Json(step["body"].clone());
        let call = call
            .with_header("Content-Type", text(step, "type"))
            .with_header("Audit-ID", &format!("step-{index}"));
        let response = server.target().call(&call).unwrap_or_else(|why| panic!("{step}: {why}"));
        // The service account that pods need may already exist.
        if !text(step, "path").ends_with("/serviceaccounts") {
            assert_eq!(u64::from(response.head.status), step["status"].as_u64().unwrap(), "{step}");
        }
    }

    let events = wait_for("an event of every step").until(
        || events(folder.path()),
        |events| (0..steps.len()).all(|step| events.contains_key(&format!("step-{step}"))),
    );

    for (index, step) in steps.iter().enumerate() {
        let annotations = events[&format!("step-{index}")][0]["annotations"].as_object().cloned();
        let mut annotations = annotations.unwrap_or_default();
        annotations.retain(|key, _| key.starts_with("pod-security.kubernetes.io/"));
        assert_eq!(Value::Object(annotations), step["annotations"], "{step}");
    }
}

const ALL_METADATA: &str =
    "apiVersion: audit.k8s.io/v1\nkind: Policy\nrules:\n- level: Metadata\n  users: [alice]\n";

#[test]
fn batched_events_are_counted_in_metrics_and_flushed_at_shutdown() {
    let folder = tempfile::tempdir().unwrap();
    let flags = ["--audit-log-mode=batch", "--audit-log-format=legacy"];
    let mut server = start(folder.path(), ALL_METADATA, &flags);
    let get = Call::of("GET", "/version").sent_by(Sender::Named("alice".to_owned()));
    for _ in 0..50 {
        server.response(&get);
    }

    let metrics = server.metrics();
    assert!(metrics.contains("apiserver_audit_event_total 100\n"), "{metrics}");
    assert!(metrics.contains("apiserver_audit_level_total{level=\"Metadata\"} 50\n"));

    server.signal(Signal::TERM);
    assert_eq!(server.wait(WAIT).and_then(|status| status.code()), Some(0));
    let log = std::fs::read_to_string(folder.path().join("audit.log")).unwrap();
    assert_eq!(log.lines().count(), 100);
    assert!(
        log.lines().all(|line| line.contains(" AUDIT: id=\"") && line.contains("as=\"<self>\""))
    );
}

#[test]
fn a_watch_whose_client_disconnects_logs_all_stages() {
    let folder = tempfile::tempdir().unwrap();
    let server = start(folder.path(), ALL_METADATA.replace("[alice]", "[admin]").as_str(), &[]);
    let watch = Call::of("GET", "/api/v1/namespaces?watch=1").with_header("Audit-ID", "hangs-up");
    let response = server.target().open(&watch, Timeouts::of_seconds(30)).unwrap();
    let stages = || {
        let events = events(folder.path());
        let stages = events.get("hangs-up").into_iter().flatten();
        stages.map(|event| event["stage"].as_str().unwrap().to_owned()).collect::<Vec<_>>()
    };
    wait_for("the start of the response").until(stages, |stages| stages.len() == 2);
    drop(response);
    let ended = wait_for("the end of the response").until(stages, |stages| stages.len() == 3);
    assert_eq!(ended, ["RequestReceived", "ResponseStarted", "ResponseComplete"]);
}

/// The `ResponseComplete` event of a request.
fn completed(folder: &Path, id: &str) -> Value {
    let last = || events(folder).remove(id).and_then(|mut events| events.pop()).unwrap_or_default();
    wait_for(&format!("the last event of {id}"))
        .until(last, |event| event["stage"] == "ResponseComplete")
}

#[test]
fn a_request_whose_client_disconnects_within_its_body_has_failed() {
    let folder = tempfile::tempdir().unwrap();
    let server = start(folder.path(), &ALL_METADATA.replace("[alice]", "[admin]"), &[]);
    let mut connection = server.target().address.connect(Timeouts::of_seconds(60)).unwrap();
    let head = "POST /api/v1/namespaces HTTP/1.1\r\nHost: a\r\nAuthorization: Bearer admintoken\r\nAudit-ID: a\r\n\
                Content-Type: application/json\r\nContent-Length: 100\r\nExpect: 100-continue\r\n\r\n";
    connection.write_all(head.as_bytes()).and_then(|()| connection.flush()).unwrap();
    let mut start = [0; 12];
    connection.read_exact(&mut start).unwrap();
    assert_eq!(&start, b"HTTP/1.1 100");
    drop(connection);
    assert_eq!(completed(folder.path(), "a")["responseStatus"]["code"], 500);
}

#[test]
fn the_name_in_a_review_is_in_its_object_reference() {
    let folder = tempfile::tempdir().unwrap();
    let server = start(folder.path(), &ALL_METADATA.replace("[alice]", "[admin]"), &[]);
    let path = "/apis/authorization.k8s.io/v1/subjectaccessreviews";
    let body = named("x");
    send(
        &server,
        &json!({"name": "a", "user": "admin", "method": "POST", "path": path, "body": body}),
    );
    assert_eq!(completed(folder.path(), "a")["objectRef"]["name"], "x");
}

#[test]
fn blocking_strict_mode_rejects_requests_if_the_log_cannot_be_written() {
    // Every write to this file fails with ENOSPC.
    let full = Path::new("/dev/full");
    if !full.exists() {
        return eventually::skip("needs /dev/full");
    }
    let folder = tempfile::tempdir().unwrap();
    let flags =
        ["--audit-log-path=/dev/full", "--audit-log-maxsize=0", "--audit-log-mode=blocking-strict"];
    let server = start(folder.path(), ALL_METADATA, &flags);
    let get = Call::of("GET", "/version").sent_by(Sender::Named("alice".to_owned()));
    let rejected = server.response(&get);
    assert_eq!(rejected.head.status, 500);
    let text = String::from_utf8(rejected.body).unwrap();
    assert_eq!(text, "Internal Server Error: \"/version\": failed to store audit event\n");
    let metrics = server.metrics();
    assert!(metrics.contains("apiserver_audit_requests_rejected_total 1\n"), "{metrics}");
    assert!(metrics.contains("apiserver_audit_error_total{plugin=\"log\"}"), "{metrics}");
}
