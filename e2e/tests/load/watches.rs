//! The memory, the metrics and the shared encoding of watches.

use std::io::Read as _;

use e2e::case::Call;
use e2e::http::Timeouts;
use eventually::wait_for;
use serde_json::json;

use crate::loaded::{LoadedServer, PROMPT_TIMEOUT, as_user, level};
use crate::support::{LEVELS, Requests as _, json_call};

const ANNOTATION_BYTES: usize = 200 << 10;
/// Together these objects exceed the socket buffers.
const OBJECTS: usize = 64;

fn executing(loaded: &LoadedServer) -> f64 {
    let gauge = "apiserver_flowcontrol_current_executing_requests";
    loaded.metrics().sum(gauge, &[("priority_level", "watching")])
}

fn create_large_objects(loaded: &LoadedServer) {
    for number in 0..OBJECTS {
        let object = json!({
            "metadata": {
                "name": format!("large-{number}"),
                "annotations": { "filler": "x".repeat(ANNOTATION_BYTES) },
            },
            "spec": level(0, 0),
        });
        assert_eq!(loaded.server.send("POST", LEVELS, object).0, 201);
    }
}

#[test]
fn watches_that_are_not_read_hold_no_copies_of_all_objects() {
    const WATCHES: usize = 20;
    let loaded = LoadedServer::start(&[]);
    create_large_objects(&loaded);
    let before = loaded.resident_kilobytes();
    let watch = Call::of("GET", format!("{LEVELS}?watch=1"));
    let _unread = [(); WATCHES]
        .map(|()| loaded.server.target().open(&watch, Timeouts::of_seconds(60)).unwrap());
    let grown = usize::try_from(loaded.resident_kilobytes().saturating_sub(before)).unwrap();
    let copies = WATCHES * OBJECTS * ANNOTATION_BYTES / 1024;
    assert!(grown < copies / 4, "{grown} kB more; copies would take {copies}");
}

#[test]
fn a_watch_holds_its_seat_until_its_initial_events_are_read() {
    let mut loaded = with_level_of_watcher();
    let path = format!(
        "{LEVELS}?watch=1&allowWatchBookmarks=true&sendInitialEvents=true\
         &resourceVersionMatch=NotOlderThan"
    );
    let watch = as_user(Call::of("GET", path), "watcher");
    let (head, mut events) = loaded.server.target().open(&watch, Timeouts::of_seconds(60)).unwrap();
    assert_eq!(head.status, 200);

    // The server has sent several events by now, and the rest exceeds the socket buffers.
    events.read_exact(&mut vec![0; 3 * ANNOTATION_BYTES]).unwrap();
    assert_eq!(executing(&loaded), 1.0, "the seat is free though most events are still to come");

    let mut seen = Vec::new();
    while !contains(&seen, b"k8s.io/initial-events-end") {
        let mut piece = vec![0; 1 << 20];
        let count = events.read(&mut piece).unwrap();
        assert!(count > 0, "the watch ended");
        // Keep the tail of the last read: the marker may span two reads.
        seen = [&seen[seen.len().saturating_sub(64)..], &piece[..count]].concat();
    }

    assert_freed(&loaded);
    let watches = [("priority_level", "watching"), ("type", "watch")];
    let executed = "apiserver_flowcontrol_request_execution_seconds_count";
    assert_eq!(loaded.metrics().sum(executed, &watches), 1.0);
    let running = [("verb", "WATCH"), ("resource", "prioritylevelconfigurations")];
    // The gauge counts this watch, and the server's own watch of the APF configuration.
    assert_eq!(loaded.metrics().sum("apiserver_longrunning_requests", &running), 2.0);

    drop(events);
    let watches = || loaded.metrics().sum("apiserver_longrunning_requests", &running);
    wait_for("the end of the watch").within(PROMPT_TIMEOUT).until(watches, |count| *count == 1.0);
    loaded.assert_idle();
}

#[test]
fn a_watch_of_events_frees_its_seats_before_anything_is_read() {
    const EVENTS: &str = "/api/v1/namespaces/default/events";
    let loaded = with_level_of_watcher();
    for number in 0..OBJECTS {
        let event = json!({
            "metadata": { "name": format!("large-{number}") },
            "involvedObject": { "kind": "Pod", "namespace": "default", "name": "a" },
            "message": "x".repeat(ANNOTATION_BYTES),
        });
        assert_eq!(loaded.server.send("POST", EVENTS, event).0, 201);
    }

    let watch = as_user(Call::of("GET", format!("{EVENTS}?watch=1")), "watcher");
    let (head, _unread) = loaded.server.target().open(&watch, Timeouts::of_seconds(60)).unwrap();
    assert_eq!(head.status, 200);
    assert_freed(&loaded);
}

/// Starts a server with large objects, and a priority level for the user `watcher` alone.
fn with_level_of_watcher() -> LoadedServer {
    let loaded = LoadedServer::start(&[]);
    create_large_objects(&loaded);
    loaded.create(LEVELS, "watching", &level(1, 64));
    loaded.route("watcher", &["watcher"], "watching", 600);
    loaded
}

fn assert_freed(loaded: &LoadedServer) {
    wait_for("a free seat")
        .within(PROMPT_TIMEOUT)
        .until(|| executing(loaded), |count| *count == 0.0);
}

fn contains(text: &[u8], part: &[u8]) -> bool {
    text.windows(part.len()).any(|window| window == part)
}

#[test]
fn watches_of_one_change_each_get_it_in_their_own_form() {
    const JSON: &str = "application/json";
    const PROTOBUF: &str = "application/vnd.kubernetes.protobuf";
    const TABLE: &str = "application/json;as=Table;g=meta.k8s.io;v=v1";
    let loaded = LoadedServer::start(&[]);
    let path = |version| {
        format!("/apis/autoscaling/{version}/namespaces/default/horizontalpodautoscalers")
    };

    let target = json!({ "apiVersion": "apps/v1", "kind": "Deployment", "name": "a" });
    let object = json!({ "metadata": { "name": "a" }, "spec": { "maxReplicas": 2, "scaleTargetRef": target } });
    let created = loaded.server.target().call(&json_call("POST", path("v2"), object));
    let mut object: serde_json::Value = serde_json::from_slice(&created.unwrap().body).unwrap();

    let from = object["metadata"]["resourceVersion"].as_str().unwrap().to_owned();
    object["metadata"]["labels"] = json!({ "new": "" });
    assert_eq!(loaded.server.send("PUT", &(path("v2") + "/a"), object).0, 200);

    let forms = [
        (
            "v2",
            "",
            JSON,
            r#"{"type":"MODIFIED","object":{"kind":"HorizontalPodAutoscaler","apiVersion":"autoscaling/v2""#,
        ),
        ("v1", "", JSON, r#""HorizontalPodAutoscaler","apiVersion":"autoscaling/v1""#),
        ("v2", "new", JSON, r#"{"type":"ADDED""#),
        ("v2", "!new", JSON, r#"{"type":"DELETED""#),
        ("v2", "", PROTOBUF, "k8s\0"),
        ("v2", "", TABLE, r#""kind":"Table""#),
    ];

    // Keep the watches open, so that each of the server's threads gets watches of every form.
    let mut open = Vec::new();
    for (version, labels, accept, expected) in forms.into_iter().flat_map(|form| [form; 16]) {
        let path =
            format!("{}?watch=1&resourceVersion={from}&labelSelector={labels}", path(version));
        let watch = Call::of("GET", &path).with_header("Accept", accept);
        let (_, mut events) =
            loaded.server.target().open(&watch, Timeouts::of_seconds(60)).unwrap();
        let mut start = [0; 128];
        events.read_exact(&mut start).unwrap();
        let start = String::from_utf8_lossy(&start);
        assert!(start.contains(expected), "{path} as {accept}: {start}");
        open.push(events);
    }
}
