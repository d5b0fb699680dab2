//! Who uses the seats.

use insight::Metrics;
use insight::top::{self, By, Order, Query, QueryError, Top};
use insight::trace::Builder;
use serde_json::{Value, json};

use crate::support::{event, lines, one_level, recording, rejected, trace};

/// The level has two seats, and `light` waits a second for `heavy` to free one.
fn sum(change: impl FnOnce(&mut Query)) -> Result<Top, QueryError> {
    let events = [
        event("heavy", 0.0, 2.0),
        event("heavy", 0.5, 3.0),
        event("light", 1.0, 1.5),
        rejected("light", 60.0),
    ];
    let metrics = Metrics::default();
    let mut query = Query::new(By::User);
    change(&mut query);
    top::log(&trace(lines(events), &metrics), &one_level(2), &metrics, &query)
}

#[test]
fn a_wait_is_no_seat_time() {
    let rows = sum(|_| {}).unwrap().rows;
    let rows: Vec<_> = rows
        .iter()
        .map(|it| (&*it.names[0], it.requests, it.rejected, it.seat_seconds, it.p99_wait_seconds))
        .collect();
    assert_eq!(
        rows,
        [("heavy", 2, 0, Some(5.0), Some(0.0)), ("light", 2, 1, Some(0.5), Some(1.0))]
    );
}

#[test]
fn rows_are_by_any_keys_and_in_any_order() {
    let by = ["verb", "resource", "namespace", "user-agent"].map(|it| it.parse().unwrap());
    let top = sum(|query| (query.by, query.order) = (by.into(), Order::Rejected)).unwrap();
    assert_eq!(top.rows[0].names, ["list", "pods", "shop", "light/1"]);
}

#[test]
fn times_select_arrivals() {
    let requests = |after: &str, before: &str| {
        let top = sum(|it| (it.after, it.before) = (after.parse().ok(), before.parse().ok()));
        top.map(|top| top.total.requests)
    };
    assert_eq!(requests("10:00:01", "10:01"), Ok(1));
    assert_eq!(requests("09:00", "2026-03-02T11:00:01+01:00"), Ok(2));
    assert_eq!(requests("2026-03-02 10:01", ""), Ok(1));
    assert_eq!(requests("10:01", "10:00"), Err(QueryError::Backwards));
    assert!(matches!(requests("11:00", ""), Err(QueryError::Empty(..))));
}

#[test]
fn seat_time_is_that_of_the_servers_own_log() {
    let metrics = Metrics::default();
    let trace = trace(recording("one-level-p3.audit.jsonl"), &metrics);
    let total = top::log(&trace, &one_level(3), &metrics, &Query::new(By::User)).unwrap().total;
    // The sum of `apf_execution_time` in the server's log.
    assert!((total.seat_seconds.unwrap() - 239.8).abs() < 2.0, "{total:?}");
}

/// The two events of a watch whose response starts at once.
fn watch(user: &str, query: &str, seconds: f64) -> [Value; 2] {
    [("ResponseStarted", 0.0), ("ResponseComplete", seconds)].map(|(stage, seconds)| {
        let mut event = event(user, 0.0, seconds);
        event["stage"] = stage.into();
        event["verb"] = "watch".into();
        event["requestURI"] = format!("/api/v1/namespaces/shop/pods?watch=true&{query}").into();
        event
    })
}

/// `measured` is the sum and the count of the watches' execution times in the metrics.
fn top_of_watches(measured: Option<(u32, u32)>, server_log: Option<&str>) -> Top {
    let metrics = measured.map_or_else(Metrics::default, |(sum, count)| {
        let name = "apiserver_flowcontrol_request_execution_seconds";
        let labels = r#"{flow_schema="tight",priority_level="tight",type="watch"}"#;
        Metrics::parse(&format!("{name}_sum{labels} {sum}\n{name}_count{labels} {count}\n"))
            .unwrap()
    });
    let events = [
        watch("brief", "sendInitialEvents=true", 1.0),
        watch("resumed", "resourceVersion=7", 30.0),
        watch("slow", "sendInitialEvents=true&resourceVersion=7", 30.0),
    ];
    let mut builder = Builder::default();
    builder.read("audit.log", lines(events.concat()).as_bytes()).unwrap();
    if let Some(log) = server_log {
        builder.read_server_log("server.log", log.as_bytes()).unwrap();
    }
    let mut trace = builder.finish(None, &metrics).unwrap();
    trace.time_streaming_lists(&one_level(4), &metrics);
    top::log(&trace, &one_level(4), &metrics, &Query::new(By::User)).unwrap()
}

#[test]
fn a_streaming_list_holds_its_seats_until_its_initial_events_are_sent() {
    let line = Some(r#"audit-ID="slow-0" apf_fs="tight" apf_execution_time="8.5s""#);
    for (measured, server_log, brief, slow) in [
        (Some((9, 3)), None, 1.0, 8.0),
        (Some((50, 100)), None, 0.5, 0.5),
        (None, line, 0.0, 8.5),
        (Some((9, 3)), line, 0.5, 8.5),
    ] {
        let rows = top_of_watches(measured, server_log).rows;
        let seat_seconds = ["brief", "resumed", "slow"]
            .map(|user| rows.iter().find(|row| row.names == [user]).unwrap().seat_seconds.unwrap());
        assert_eq!(seat_seconds, [brief, 0.0, slow], "{measured:?}, {server_log:?}");
    }
}

#[test]
fn the_users_of_streaming_lists_are_named_if_their_seat_time_is_unknown() {
    let unknown = "streaming lists of brief, slow is unknown";
    let text = top_of_watches(None, None).to_string();
    assert!(text.contains(unknown), "{text}");
    let text = top_of_watches(Some((9, 3)), None).to_string();
    assert!(!text.contains(unknown), "{text}");
}

#[test]
fn the_answer_comes_first() {
    let text = sum(|_| {}).unwrap().to_string();
    let answer = "4 requests from 2026-03-02T10:00:00Z to 2026-03-02T10:01:00Z; 1 got a 429.\n\
        Level tight rejected 1 request, and made 1 request wait for a second or more.\n  \
        Most of the seat time (91%) went to heavy.\n  \
        The main request was list pods, with 100% of that seat time.\n\
        The lightest users who got 429s:\n  light: 1 of 2 requests in level tight\n\n";
    assert!(text.starts_with(answer), "{text}");
}

#[test]
fn a_window_has_no_warning_about_requests_outside_it() {
    let mut get = event("late", 90.0, 0.1);
    (get["verb"], get["requestURI"]) = ("get".into(), "/version".into());
    let watches = [watch("stream", "sendInitialEvents=true", 30.0), watch("latest", "", 30.0)];
    let metrics = Metrics::default();
    let trace = trace(lines(watches.concat().into_iter().chain([get])), &metrics);

    for (after, is_warned) in [("10:00", true), ("10:01", false)] {
        let mut query = Query::new(By::User);
        query.after = after.parse().ok();
        let text = top::log(&trace, &one_level(4), &metrics, &query).unwrap().to_string();
        let warnings = ["lists of stream", "watches of latest", "sizes of objects"];
        assert_eq!(warnings.map(|it| text.contains(it)), [is_warned; 3], "{text}");
    }
}

#[test]
fn the_seat_time_of_a_watch_without_a_revision_is_unknown_too() {
    let events = [
        watch("any", "resourceVersion=0", 30.0),
        watch("latest", "", 30.0),
        watch("resumed", "resourceVersion=7", 30.0),
    ];
    let metrics = Metrics::default();
    let trace = trace(lines(events.concat()), &metrics);
    let top = top::log(&trace, &one_level(4), &metrics, &Query::new(By::User)).unwrap();
    assert!(top.to_string().contains("the watches of any, latest is unknown"), "{top}");
}

#[test]
fn the_429s_that_flow_control_did_not_send_are_counted_apart() {
    let refused = |second: u32| {
        let mut event = event("operator", f64::from(second), 0.004);
        event["responseStatus"] = json!({ "code": 429, "reason": "TooManyRequests" });
        event
    };
    let mut eviction = refused(70);
    eviction["verb"] = "create".into();
    eviction["requestURI"] = "/api/v1/namespaces/shop/pods/a/eviction".into();
    // Overlapping exports repeat an event.
    let events = [refused(1), refused(2), refused(2), eviction, rejected("ann", 80.0)];
    let metrics = Metrics::default();
    let trace = trace(lines(events), &metrics);
    let report = |after: &str| {
        let query = Query { after: after.parse().ok(), ..Query::new(By::User) };
        top::log(&trace, &one_level(4), &metrics, &query).unwrap()
    };

    let text = report("").to_string();
    for expected in [
        "; flow control rejected 1. The table counts no other 429s.\n",
        "\n2 requests got a 429 that flow control did not send.",
        "The most 429s were for pods (2).\n1 request for pods/eviction got a 429",
    ] {
        assert!(text.contains(expected), "{expected}: {text}");
    }
    let whole = json!(report(""));
    assert_eq!([&whole["otherRejections"]["rejected"], &whole["rejectedEvictions"]], [2, 1]);
    assert!(report("10:01:15").to_string().contains("; 1 got a 429.\nLevel"));
}
