//! Workloads, scales, expectations, and the caveats of a report.

use insight::simulate::{self, Error, Expectation, Report, Scale, Simulation, Workload};
use insight::{Metrics, page};
use serde_json::{Value, json};

use crate::support::{SMALL, on_bootstrap, one_level, recording, replay, simulation, trace};

fn run(client: &Value) -> Result<Report, Error> {
    let document = json!({ "duration": "60s", "clients": [client] });
    let base = one_level(2);
    let new = one_level(4);
    let metrics = Metrics::default();
    simulate::workload(
        &simulation(&base, Some(&new), &metrics),
        &Workload::from_json(&document).unwrap(),
    )
}

fn client(more: &Value) -> Value {
    let mut client = json!({ "as": "ann", "groups": ["dev"], "request": "GET /api/v1/pods", "service": "100ms" });
    client.as_object_mut().unwrap().extend(more.as_object().unwrap().clone());
    client
}

#[test]
fn a_closed_loop_sends_as_much_as_its_seats_serve() {
    let total = run(&client(&json!({ "workers": 8 }))).unwrap().total;
    // Ten requests per second for each seat, plus the requests that are still queued at the end.
    assert_eq!((total.base.requests, total.new.unwrap().requests), (1200 + 6, 2400 + 4));
    assert_eq!(total.base.rejected, 0);
}

#[test]
fn an_open_loop_loses_what_exceeds_its_seats_and_retries_add_requests() {
    let total = run(&client(&json!({ "rate": 30 }))).unwrap().total;
    assert_eq!(total.base.requests, total.new.unwrap().requests);
    assert!((total.base.requests - total.base.queue_full).abs_diff(1205) < 15, "{total:?}");
    let retried = run(&client(&json!({ "rate": 30, "retry": "client-go" }))).unwrap().total;
    assert!(retried.base.requests > total.base.requests + 300, "{retried:?}");
}

#[test]
fn wrong_workloads_name_their_field() {
    let error = |more| {
        let document = json!({ "duration": "1m", "clients": [client(&more)] });
        Workload::from_json(&document).unwrap_err().to_string()
    };
    assert_eq!(error(json!({})), "clients[0]: needs either rate or workers, above 0");
    assert!(error(json!({ "rat": 1 })).starts_with("clients[0].rat: unknown field"));
    assert!(error(json!({ "rate": 1, "service": "2s..1s" })).starts_with("clients[0].service: "));
    assert!(
        error(json!({ "rate": 1, "request": "LIST pods" }))
            .starts_with("clients[0].request: unknown method")
    );
    assert_eq!(run(&client(&json!({ "rate": 1e9 }))), Err(Error::TooMany));
}

#[test]
fn scales_multiply_traffic_and_expectations_judge_the_result() {
    let metrics = Metrics::default();
    let trace = trace(recording("one-level-p3.audit.jsonl"), &metrics);
    let base = one_level(3);

    let with = |scale: &str, expectation: &str| {
        let scales = &[scale.parse().unwrap()];
        let expectations = &[expectation.parse().unwrap()];
        simulate::log(
            &Simulation { scales, expectations, ..simulation(&base, None, &metrics) },
            &trace,
        )
    };
    let bob = |report: &Report| {
        report.flows.iter().find(|it| it.name() == "tight/bob").unwrap().base.requests
    };

    let plain = with("1", "user=bob,rejected<=0,median<1s").unwrap();
    let scaled = with("user=bob:3", "level=tight,rejected<20%").unwrap();
    assert_eq!(bob(&scaled), 3 * bob(&plain));
    assert_eq!((plain.passes(), scaled.passes(), scaled.distrust.len()), (true, false, 0));

    assert_eq!(
        with("1", "level=tihgt,rejected<1"),
        Err(Error::SelectsNothing("level=tihgt,rejected<1".into()))
    );
    assert!("user=bob".parse::<Scale>().is_err() && "level=tight".parse::<Expectation>().is_err());
}

#[test]
fn a_replay_that_misses_the_log_says_so_first_and_meets_no_expectation() {
    let metrics = Metrics::default();
    let trace = trace(recording("one-level-p3.audit.jsonl"), &metrics);
    let wrong = on_bootstrap(&[], SMALL);
    let expectations = &["rejected<1000".parse().unwrap()];
    let report =
        simulate::log(&Simulation { expectations, ..simulation(&wrong, None, &metrics) }, &trace)
            .unwrap();
    assert!(report.to_string().starts_with("CANNOT BE TRUSTED: "), "{report}");
    assert!(report.expectations[0].met && !report.passes());
}

#[test]
fn a_closed_loop_in_a_log_is_named() {
    let report = replay(&trace(recording("one-level-c3.audit.jsonl"), &Metrics::default()));
    assert!(
        report.limits[0].starts_with("Closed loops") && report.limits[0].contains(": alice, bob."),
        "{report}"
    );
}

#[test]
fn an_annotated_wait_is_no_service_time() {
    let event = json!({
        "auditID": "a", "stage": "ResponseComplete", "verb": "get", "requestURI": "/version",
        "user": { "username": "ann" },
        "requestReceivedTimestamp": "2026-01-01T00:00:00Z", "stageTimestamp": "2026-01-01T00:00:03Z",
        "annotations": { "apiserver.latency.k8s.io/apf-queue-wait": "2s" },
    });
    let last = event.to_string().replace("00:00:0", "00:10:0");
    let report = replay(&trace(format!("{event}\n{last}"), &Metrics::default()));
    let seat_seconds = report.timelines.base[0].points[0].seats * report.timelines.step_seconds;
    assert_eq!((report.service_times.unwrap().annotated, seat_seconds), (2, 1.0));
}

#[test]
fn names_stay_text_on_the_page_and_in_a_terminal() {
    let report = run(&client(&json!({ "as": "<img src=x>\"\u{1b}[2J", "rate": 30 }))).unwrap();
    let html = page::simulation(&report);
    assert!(html.contains(r"tight/&lt;img src=x&gt;&quot;\x1b[2J") && !html.contains("<img"));
    // Seats, queues and rejections, before and after.
    assert_eq!(html.matches("<svg").count(), 6);
    assert!(!report.to_string().contains('\u{1b}'));
}
