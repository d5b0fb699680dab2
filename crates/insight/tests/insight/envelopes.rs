//! Reads one log in the formats of several log stores, and in several encodings.

use std::io::Write as _;

use insight::Metrics;
use insight::simulate::{self, Error, Report};
use insight::trace::{Builder, TraceError};
use serde_json::{Value, json};

use crate::support::{json_lines, lines, one_level, recording, replay, simulation, trace};

fn log() -> String {
    recording("one-level-p3.audit.jsonl").split_inclusive('\n').take(200).collect()
}

fn report(log: impl AsRef<[u8]>) -> Report {
    replay(&trace(log, &Metrics::default()))
}

fn gzip(bytes: &[u8]) -> Vec<u8> {
    let mut encoder = flate2::write::GzEncoder::new(Vec::new(), flate2::Compression::fast());
    encoder.write_all(bytes).unwrap();
    encoder.finish().unwrap()
}

fn aks_row(event: &Value) -> Value {
    json!({
        "AuditId": event["auditID"], "Stage": event["stage"], "Verb": event["verb"],
        "RequestUri": event["requestURI"], "User": event["user"].to_string(),
        "ResponseStatus": event["responseStatus"], "Annotations": event["annotations"],
        "RequestReceivedTime": event["requestReceivedTimestamp"],
        "StageReceivedTime": event["stageTimestamp"], "PodName": "kube-apiserver-1",
    })
}

#[test]
fn every_envelope_gives_the_same_report() {
    let log = log();
    let events = json_lines(&log);
    let each = |wrap: fn(&Value) -> Value| events.iter().map(wrap).collect::<Vec<_>>();
    let messages = each(|event| json!({ "id": "1", "timestamp": 1, "message": event.to_string() }));
    let batches =
        messages.chunks(50).map(|it| json!({ "logStream": "a", "logEvents": it }).to_string());
    let aks = each(|event| json!({ "properties": { "log": event.to_string(), "pod": "a" } }));

    let texts = [
        ("EventList", json!({ "kind": "EventList", "items": events }).to_string()),
        ("indented EventList", format!("{:#}", json!({ "items": events, "kind": "EventList" }))),
        ("indented events", lines(events.iter().map(|event| format!("{event:#}")))),
        ("must-gather", lines(events.iter().map(|event| format!("master-0 {event}")))),
        ("EKS subscription", batches.collect()),
        ("EKS command line", format!("{:#}", json!({ "events": messages, "nextToken": "a" }))),
        (
            "EKS export",
            lines(
                events.iter().map(|it| format!("{} {it}", it["stageTimestamp"].as_str().unwrap())),
            ),
        ),
        ("AKS storage", lines(aks.iter())),
        ("AKS event hub", json!({ "records": aks }).to_string()),
        (
            "AKS diagnostics",
            json!(each(|it| json!({ "log_s": it.to_string(), "pod_s": "a" }))).to_string(),
        ),
        ("AKSAudit", format!("{:#}", json!(each(aks_row)))),
        ("BOM, CRLF, blank lines", format!("\u{feff}\r\n{}", log.replace('\n', "\r\n\r\n"))),
        ("CR", log.replace('\n', "\r")),
        ("reversed", lines(log.lines().rev())),
        ("codes as decimals", log.replace("\"code\":429", "\"code\":429.0")),
        ("twice", log.repeat(2)),
    ];

    let (first, second) = log.as_bytes().split_at(1000);
    let binary = [
        ("gzip in two members", [gzip(first), gzip(second)].concat()),
        ("UTF-16", format!("\u{feff}{log}").encode_utf16().flat_map(u16::to_le_bytes).collect()),
    ];

    let expected = report(&log);
    assert_eq!(expected.total.base.requests, 200);
    for (name, bytes) in
        texts.map(|(name, text)| (name, text.into_bytes())).into_iter().chain(binary)
    {
        assert!(report(bytes) == expected, "{name}");
    }
}

#[test]
fn unreadable_records_are_counted_and_the_first_is_shown() {
    let log = log();
    let report = report(format!("{log}{{\"kind\":\"Pod\"}}\nrotated \x1b[2J\n{}", &log[..300]));
    assert_eq!(report.total.base.requests, 200);
    let expected = "3 unreadable records; the first is audit.log:201: not an audit event: \
                    requestURI is missing: {\"kind\":\"Pod\"}\n";
    assert!(report.to_string().contains(expected), "{report}");
}

#[test]
fn a_file_that_is_cut_off_is_read_up_to_there() {
    let packed = gzip(log().as_bytes());
    let array = json!(json_lines(&log())).to_string();
    for cut in [&packed[..packed.len() - 200], &array.as_bytes()[..array.len() - 200]] {
        let report = report(cut);
        assert_eq!(report.log.unwrap().unreadable, 1);
        assert!((150..200).contains(&report.total.base.requests), "{:?}", report.total);
    }
}

#[test]
fn servers_are_told_apart_by_envelope_or_file_but_rotated_files_are_one() {
    let servers = |files: [&str; 2], lead: [&str; 2]| {
        let mut builder = Builder::default();
        for ((file, lead), line) in files.into_iter().zip(lead).zip(log().lines()) {
            builder.read(file, format!("{lead}{line}").as_bytes()).unwrap();
        }
        replay(&builder.finish(None, &Metrics::default()).unwrap()).servers
    };
    assert_eq!(servers(["a/audit.log", "a/audit-2026-01-01T00.log.gz"], ["", ""]), 1);
    assert_eq!(servers(["a/audit.log", "b/audit.log"], ["", ""]), 2);
    assert_eq!(servers(["m1-audit.log.gz", "m2-audit.log.gz"], ["", ""]), 2);
    assert_eq!(servers(["log", "log"], ["m1 ", "m2 "]), 2);
}

#[test]
fn a_log_without_requests_or_of_months_is_refused() {
    let finish = |log: String| {
        let mut builder = Builder::default();
        builder.read("audit.log", log.as_bytes()).unwrap();
        builder.finish(None, &Metrics::default()).unwrap_err()
    };
    assert!(
        finish("a,b\n".into()).to_string().ends_with("the first is audit.log:1: not JSON: a,b")
    );
    assert!(matches!(
        finish(log().replacen("2026-12-26", "2026-10-26", 2)),
        TraceError::TooLong(62)
    ));
}

#[test]
fn a_gke_log_needs_groups_and_execution_times_from_elsewhere() {
    let entries = json_lines(&recording("one-level-p3.audit.jsonl")).into_iter().map(|event| {
        json!({ "insertId": event["auditID"], "timestamp": event["requestReceivedTimestamp"], "protoPayload": {
            "authenticationInfo": { "principalEmail": event["user"]["username"] },
            "methodName": "io.k8s.core.v1.configmaps.create",
            "resourceName": "core/v1/namespaces/default/configmaps/s",
            "status": { "code": if event["responseStatus"]["code"] == 429 { 8 } else { 0 } },
        } })
    });
    let mut builder = Builder::new(["alice", "bob"].map(|user| (user.into(), "dev".into())).into());
    builder.read("gke.json", lines(entries).as_bytes()).unwrap();
    let trace = builder.finish(None, &Metrics::default()).unwrap();
    let base = one_level(3);
    let without = simulate::log(&simulation(&base, None, &Metrics::default()), &trace);
    assert_eq!(without, Err(Error::NoDurations("tight".to_owned())));
    // The sum and count of the execution times in the server's log.
    let metrics = Metrics::parse(
        "apiserver_flowcontrol_request_execution_seconds_sum{flow_schema=\"tight\"} 239.8\n\
         apiserver_flowcontrol_request_execution_seconds_count{flow_schema=\"tight\"} 739\n",
    );
    let total = simulate::log(&simulation(&base, None, &metrics.unwrap()), &trace).unwrap().total;
    assert_eq!(total.logged_rejected, Some(171));
    assert!(total.base.rejected.abs_diff(171) <= 18, "{total:?}");
}
