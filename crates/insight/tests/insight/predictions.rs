//! Predicts from the log of one configuration what kube-apiserver did under another.

#![expect(clippy::print_stdout, reason = "the manual's figures are read from here")]

use insight::Metrics;
use insight::simulate::{self, Report};
use insight::trace::Builder;
use serde_json::Value;

use crate::support::{cluster, json_lines, one_level, recording, replay, simulation, trace};

fn rejections(log: &str) -> u64 {
    json_lines(log).iter().filter(|event| event["responseStatus"]["code"] == 429).count() as u64
}

/// Asserts that the predicted 429s are off by at most 2 % of the non-exempt requests.
fn assert_close(name: &str, report: &Report, recorded: u64) {
    let limited = report.flows.iter().filter(|flow| flow.level != "exempt");
    let requests: u64 = limited.map(|flow| flow.base.requests).sum();
    let predicted = report.total.new.unwrap().rejected;
    let percent = 100.0 * predicted.abs_diff(recorded) as f64 / requests as f64;
    println!("{name}: {predicted} predicted, {recorded} recorded, {percent:.2} % of {requests}");
    assert!(percent <= 2.0, "{name}: {predicted} predicted, {recorded} recorded");
}

#[test]
fn the_log_at_three_seats_predicts_two_and_four() {
    let metrics = Metrics::default();
    let trace = trace(recording("one-level-p3.audit.jsonl"), &metrics);
    let base = one_level(3);
    for seats in [2, 3, 4] {
        let new = one_level(seats);
        let report = simulate::log(&simulation(&base, Some(&new), &metrics), &trace).unwrap();
        let recorded = rejections(&recording(&format!("one-level-p{seats}.audit.jsonl")));
        assert_close(&format!("{seats} seats"), &report, recorded);
        assert_eq!(report.distrust, [""; 0]);
        assert!(report.limits.iter().all(|limit| !limit.contains("Closed loops")));
    }
}

#[test]
fn the_servers_log_gives_the_true_service_times() {
    let mut builder = Builder::default();
    builder.read("audit.log", recording("one-level-p3.audit.jsonl").as_bytes()).unwrap();
    builder.read_server_log("log", recording("one-level-p3.server.log").as_bytes()).unwrap();
    let report = replay(&builder.finish(None, &Metrics::default()).unwrap());
    let times = report.service_times.unwrap();
    assert_eq!((times.server_log, times.inferred, times.drawn), (910 - 171, 0, 171));
    assert_close("4 seats", &report, 13);
}

/// Predicts each of the scenario's two configurations from the other. Returns the lesser misses:
/// median waits that are off by more than 15 % and 20 ms, and distrusted reports.
fn predict(scenario: &str) -> Vec<String> {
    let mut misses = Vec::new();
    let load = |variant: &str| {
        let state: Value =
            serde_json::from_str(&recording(&format!("{scenario}-{variant}.json"))).unwrap();
        (recording(&format!("{scenario}-{variant}.audit.jsonl")), state)
    };

    for (from, to) in [("a", "b"), ("b", "a")] {
        let (log, state) = load(from);
        let (other_log, other_state) = load(to);
        let (base, metrics) = cluster(&state);
        let (new, _) = cluster(&other_state);
        let report =
            simulate::log(&simulation(&base, Some(&new), &metrics), &trace(log, &metrics)).unwrap();
        assert_close(&format!("{scenario}, {from} to {to}"), &report, rejections(&other_log));

        for (user, recorded) in other_state["medianWaitSeconds"].as_object().unwrap() {
            let flow = report.flows.iter().find(|flow| flow.distinguisher == *user).unwrap();
            let predicted = flow.new.unwrap().median_wait_seconds;
            let recorded = recorded.as_f64().unwrap();
            println!("  {user}: median wait {predicted:.3} s predicted, {recorded:.3} s recorded");
            if (predicted - recorded).abs() > (0.15 * recorded).max(0.02) {
                misses.push(format!("{to}: {user}"));
            }
        }
        misses.extend(report.distrust.iter().map(|_| format!("{from}: distrusted")));
    }

    misses
}

#[test]
fn borrowing_is_predicted() {
    assert_eq!(predict("borrowing"), ["b: shop", "b: distrusted"]);
}

#[test]
fn wide_lists_are_predicted() {
    assert_eq!(predict("wide-lists"), [""; 0]);
}

#[test]
fn watched_writes_are_predicted() {
    assert_eq!(predict("watched-writes"), ["b: getter", "b: writer", "a: getter", "a: writer"]);
}
