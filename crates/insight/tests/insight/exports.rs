//! One log as consoles, command lines and log stores export it.

use std::io::Write as _;

use insight::Metrics;
use insight::trace::{Builder, Trace, TraceError};
use serde_json::{Value, json};

use crate::support::{event, lines, rejected, replay, trace};

const STREAM: &str = "kube-apiserver-audit-0a";

fn events() -> [Value; 3] {
    [event("dev", 1.0, 0.25), rejected("dev", 2.0), event("dev", 3.0, 0.5)]
}

fn each<T>(wrap: impl Fn(&Value) -> T) -> Vec<T> {
    events().iter().map(wrap).collect()
}

fn text(value: &Value) -> String {
    value.as_str().map_or_else(|| value.to_string(), str::to_owned)
}

fn csv(delimiter: &str, rows: &[Value]) -> String {
    let cell = |value: &Value| match value {
        Value::Null => String::new(),
        value => format!("\"{}\"", text(value).replace('"', "\"\"")),
    };
    let header: Vec<_> = rows[0].as_object().unwrap().keys().cloned().collect();
    let rows = rows.iter().map(|row| row.as_object().unwrap().values().map(cell).collect());
    lines([header].into_iter().chain(rows).map(|row| row.join(delimiter)))
}

fn aks_row(it: &Value) -> Value {
    json!({
        "AuditId": it["auditID"], "Stage": it["stage"], "Verb": it["verb"],
        "RequestUri": it["requestURI"], "User": it["user"], "PodName": "a",
        "ResponseStatus": it["responseStatus"], "Annotations": it["annotations"],
        "RequestReceivedTime": it["requestReceivedTimestamp"],
        "StageReceivedTime": it["stageTimestamp"],
    })
}

fn az_row(it: &Value) -> Value {
    let cell = |value: &Value| if value.is_null() { "None".to_owned() } else { text(value) };
    aks_row(it).as_object().unwrap().iter().map(|(name, value)| (name, cell(value))).collect()
}

fn portal(date: &str, end: &str) -> String {
    let csv = csv(",", &each(aks_row)).replace("Time", "Time [UTC]");
    csv.replace("2026-03-02T", date).replace('Z', end)
}

fn flat_row(it: &Value) -> Value {
    let paths = "auditID stage verb requestURI user.username user.groups.0 user.groups.1 \
                 responseStatus.code requestReceivedTimestamp stageTimestamp";
    let cell = |path: &str| it.pointer(&format!("/{}", path.replace('.', "/"))).cloned();
    paths.split(' ').map(|path| (format!("kubernetes.audit.{path}"), cell(path))).collect()
}

fn read(files: &[(&str, impl AsRef<[u8]>)], servers: Option<u16>) -> Result<Trace, TraceError> {
    let mut builder = Builder::default();
    files.iter().try_for_each(|(name, content)| builder.read(name, content.as_ref()))?;
    builder.finish(servers, &Metrics::default())
}

/// Requests, 429s and unreadable records.
fn counts(log: impl AsRef<[u8]>) -> [u64; 3] {
    let found = insight::explain::log(
        &trace(log, &Metrics::default()),
        &crate::support::one_level(3),
        None,
    );
    let (requests, rejected) =
        found.landings.iter().fold((0, 0), |sum, it| (sum.0 + it.requests, sum.1 + it.rejected));
    [requests, rejected, found.log.unreadable]
}

#[test]
fn every_export_gives_the_report_of_the_plain_log() {
    let insights = each(|it| json!({ "@timestamp": "2026-03-02 10:00:01.000", "@message": it }));
    let cells = each(
        |it| json!([{ "field": "@ptr", "value": "A" }, { "field": "@message", "value": text(it) }]),
    );
    let splunk = each(|it| json!({ "requestURI": "/", "_raw": text(it), "host": "a" }));
    let hits = each(
        |it| json!({ "_id": "1", "_source": { "log": { "offset": 1 }, "kubernetes": { "audit": it } } }),
    );
    let streams =
        [json!({ "stream": { "host": "a" }, "values": each(|it| json!(["1", text(it), {}])) })];
    let first = aks_row(&events()[0]);
    let columns: Vec<_> =
        first.as_object().unwrap().keys().map(|name| json!({ "name": name })).collect();
    let rows = each(|it| Value::from_iter(aks_row(it).as_object().unwrap().values().cloned()));

    let documents = [
        ("get-query-results", json!({ "results": cells, "status": "Complete" })),
        ("Logs Insights", json!(insights)),
        ("a list of lines", json!(each(text))),
        ("az", json!(each(az_row))),
        ("Log Analytics", json!({ "tables": [{ "columns": columns, "rows": rows }] })),
        ("Loki", json!({ "status": "success", "data": { "result": streams } })),
        ("Splunk", json!({ "fields": [{ "name": "requestURI" }], "results": splunk })),
        ("Elasticsearch", json!({ "took": 1, "hits": { "total": { "value": 3 }, "hits": hits } })),
    ];

    let texts = [
        ("Logs Insights CSV", csv(",", &insights)),
        ("CSV from a spreadsheet", format!("\u{feff}sep=;\r\n{};\r\n", csv(";", &insights))),
        ("joined CSV", csv(",", &insights[..1]) + &csv(",", &insights[1..])),
        ("Azure portal", portal("3/2/2026, ", "\u{202f}AM")),
        (
            "Kibana",
            csv("\t", &each(flat_row)).replace("2026-03-02T", "Mar 2, 2026 @ ").replace('Z', ""),
        ),
        ("Splunk CSV", csv(",", &splunk)),
        (
            "Splunk export",
            lines(splunk.iter().map(|it| json!({ "result": it }))) + r#"{"lastrow":true}"#,
        ),
        ("logcli jsonl", lines(each(|it| json!({ "labels": {}, "line": text(it) })))),
        ("logcli", lines(each(|it| format!("2026-03-02T10:00:01Z {{id={}}} {it}", it["auditID"])))),
        (
            "aws text",
            lines(each(|it| format!("EVENTS\t{}\t{STREAM}\t{it}\t17", text(&it["auditID"]).len()))),
        ),
        ("YAML", lines(each(|it| format!("- message: '{it}'\n  timestamp: 1")))),
    ];

    let documents = documents
        .iter()
        .flat_map(|(name, it)| [(*name, it.to_string()), (*name, format!("{it:#}"))]);
    let report = |log: String| {
        read(&[("log", log)], None).map(|it| replay(&it)).map_err(|it| it.to_string())
    };

    let expected = report(lines(events())).unwrap();
    assert_eq!((expected.total.base.requests, expected.total.logged_rejected), (3, Some(1)));
    let wrong = documents.chain(texts).map(|(name, log)| (name, report(log)));
    let wrong = wrong.filter(|(_, report)| report.as_ref() != Ok(&expected));
    assert_eq!(wrong.map(|(name, it)| (name, it.map(|it| it.log))).collect::<Vec<_>>(), []);
}

#[test]
fn what_would_be_misread_is_refused_with_its_cause() {
    for (log, cause) in [
        (portal("02/03/2026, ", ""), "the order of day and month is unknown"),
        (portal("2026-03-02 ", "").replace("ResponseStatus", "Other"), "responseStatus is missing"),
        (csv(",", &each(flat_row)).replace("groups", "other"), "user.groups is missing"),
        ("PK\x03\x04".to_owned(), "packed with zip"),
        ("---\na: [\n".to_owned(), "invalid YAML"),
        ("---\na: [!b,]\n".to_owned(), "invalid YAML"),
        (
            format!("{}{}{}", "{\"a\":".repeat(5000), events()[0], "}".repeat(5000)),
            "not an audit event",
        ),
    ] {
        let error = read(&[("log", log)], None).unwrap_err().to_string();
        assert!(error.contains(cause), "{error}");
    }
}

#[test]
fn an_event_in_a_clients_text_is_not_read() {
    let mut row = aks_row(&events()[0]);
    (row["UserAgent"], row["RequestObject"]) = (text(&events()[1]).into(), events()[1].clone());
    assert_eq!(counts(row.to_string()), [1, 0, 0]);
}

#[test]
fn only_requests_to_kubernetes_and_429s_of_flow_control_count() {
    let entries = [
        ("k8s.io", "io.k8s.core.v1.pods.list", "{code: 8, message: Too Many Requests}", "first"),
        (
            "k8s.io",
            "io.k8s.core.v1.pods.eviction.create",
            "{code: 8, message: Cannot evict}",
            "first",
        ),
        ("k8s.io", "io.k8s.core.v1.pods.watch", "{}", "first"),
        ("k8s.io", "io.k8s.core.v1.pods.watch", "{}", "last"),
        ("compute.googleapis.com", "v1.compute.instances.insert", "{code: 8}", "first"),
    ];

    let yaml = entries.iter().enumerate().map(|(number, (service, method, status, part))| {
        format!(
            "---\noperation: {{{part}: true}}\nprotoPayload:\n  methodName: {method}\n  \
             resourceName: core/v1/pods\n  serviceName: {service}\n  status: {status}\n\
             timestamp: '2026-03-02T10:00:0{number}Z'"
        )
    });
    assert_eq!(counts(lines(yaml)), [3, 1, 0]);

    let mut events = [1.0, 2.0, 3.0].map(|at| rejected("dev", at));
    events[0]["responseStatus"]["message"] = "storage is (re)initializing".into();
    events[1]["annotations"] = json!({ "authorization_k8s_io/decision": "allow" });
    events[2]["annotations"] = json!({ "rehearsal.apiserver.test/fault": "busy" });
    assert_eq!(counts(lines(events)), [3, 0, 0]);
}

#[test]
fn an_archive_is_read_without_its_other_files() {
    let mut archive = tar::Builder::new(Vec::new());
    for (path, content) in [
        ("audit_logs/kube-apiserver/a-audit.log", lines(events())),
        ("audit_logs/kube-apiserver/b-audit.log", lines([event("dev", 2.5, 0.1)])),
        ("audit_logs/openshift-apiserver/a-audit.log", lines([event("dev", 2.6, 0.1)])),
        ("timestamp", "today".to_owned()),
    ] {
        let mut header = tar::Header::new_gnu();
        header.set_size(content.len() as u64);
        archive.append_data(&mut header, path, content.as_bytes()).unwrap();
    }
    let mut packed = flate2::write::GzEncoder::new(Vec::new(), flate2::Compression::fast());
    packed.write_all(&archive.into_inner().unwrap()).unwrap();
    let packed = packed.finish().unwrap();
    assert_eq!(counts(&packed), [4, 1, 0]);
    assert_eq!(replay(&trace(packed, &Metrics::default())).servers, 2);
}

#[test]
fn parts_of_a_log_are_one_server() {
    let servers = |names: [&str; 2], second: [f64; 2], said| {
        let log = |times: [f64; 2]| lines(times.map(|at| event("dev", at, 0.1)));
        replay(&read(&[(names[0], log([1.0, 3.0])), (names[1], log(second))], said).unwrap())
            .servers
    };
    let interleaved = [2.0, 4.0];
    let later = [5.0, 6.0];
    let overlapping = [3.0, 2.0];

    for (names, second, expected) in [
        (["s/000000.gz", "s/000001.gz"], interleaved, 1),
        (["s/000000.gz", "t/000000.gz"], interleaved, 2),
        (["kube.log", "kube.log.1"], interleaved, 1),
        (["cp1.log", "cp2.log"], interleaved, 2),
        (["audit-node-1.log", "audit-node-2.log"], interleaved, 2),
        (["10.0.0.1.log", "10.0.0.2.log"], interleaved, 2),
        (["xaa", "xab"], later, 1),
        (["03-01/audit.log", "03-02/audit.log"], later, 1),
        (["first.json", "again.json"], overlapping, 1),
    ] {
        assert_eq!(servers(names, second, None), expected, "{names:?}");
    }

    assert_eq!(servers(["a", "b"], interleaved, Some(1)), 1);
    assert_eq!(servers(["a", "b"], later, Some(2)), 2);
}

#[test]
fn envelopes_name_servers_and_another_count_contradicts_them() {
    let wraps: [fn(&str, &Value) -> String; 4] = [
        |host, it| format!("EVENTS\t1\t{host}\t{it}\t1"),
        |host, it| format!("2026-03-02T10:00:01Z {{job=\"audit\", host=\"{host}\"}} {it}"),
        |host, it| json!({ "line": text(it), "labels": { "node": host } }).to_string(),
        |host, it| json!({ "message": text(it), "host": { "name": host } }).to_string(),
    ];
    for wrap in wraps {
        let log = [(
            "log",
            lines(["a", "b", "a"].iter().zip(&events()).map(|(host, it)| wrap(host, it))),
        )];
        let servers =
            [None, Some(1), Some(2)].map(|said| replay(&read(&log, said).unwrap()).servers);
        assert_eq!(servers, [2, 1, 2], "{log:?}");
        assert!(matches!(read(&log, Some(3)), Err(TraceError::HasServers(2))));
    }
}

#[test]
fn an_escaped_empty_cell_is_empty() {
    let mut rows = each(flat_row);
    rows.iter_mut().for_each(|row| row["kubernetes.audit.impersonatedUser.username"] = "'-".into());
    let table =
        |rows: &[Value]| format!("{:?}", replay(&read(&[("log", csv(",", rows))], None).unwrap()));
    assert_eq!(table(&rows), table(&each(flat_row)));
}

#[test]
fn a_search_that_timed_out_is_reported() {
    for timed_out in [false, true] {
        let result = json!({ "timed_out": timed_out, "hits": { "hits": each(|it| json!({ "_source": it })) } });
        for log in [format!("{result}"), format!("{result:#}")] {
            assert_eq!(counts(log), [3, 1, timed_out.into()]);
        }
    }
}
