//! Slowdowns, ranges, and who gains, on logs whose truth is known.

use insight::simulate::Intent;
use insight::simulate::{Forecast, Simulation, Verdict, Workload};
use insight::{Metrics, Server, page};
use serde_json::{Value, json};

use crate::support::{
    event, level, lines, on_bootstrap, one_level, rejected, schema, simulation, trace,
};

/// Predicts one seat and a queue of 25, from a base configuration with seats to spare.
fn at_one_seat(events: impl IntoIterator<Item = Value>, expectation: &str) -> Forecast {
    let metrics = Metrics::default();
    let server = Server { seats: 240, ..Server::default() };
    let mut jail = level("jail", 1, 0);
    jail["spec"]["limited"]["limitResponse"]["queuing"] =
        json!({ "queues": 1, "handSize": 1, "queueLengthLimit": 25 });
    let base = on_bootstrap(&[level("wide", 200, 0), schema("dev", "wide", "*")], server);
    let new = on_bootstrap(&[jail, schema("dev", "jail", "*")], server);
    let expectations = &[expectation.parse().unwrap()];
    let simulation = Simulation { expectations, ..simulation(&base, Some(&new), &metrics) };
    Forecast::of_log(&simulation, &trace(lines(events), &metrics), Intent::Unknown).unwrap()
}

/// Every 3 s, a burst of 20 requests of 1 s. `alone` is the duration of a single request between
/// bursts.
fn bursts(alone: Option<f64>) -> impl Iterator<Item = Value> {
    (0..40).map(|round| f64::from(round) * 3.0).flat_map(move |start| {
        let burst = (0..20).map(move |number| event("dev", start + f64::from(number) / 1e3, 1.0));
        burst.chain(alone.map(|seconds| event("dev", start + 1.5, seconds)))
    })
}

/// Eight workers whose requests have a `timeout` parameter, so that the simulation need not guess
/// when the workers give up.
fn patient_workers(user: &str) -> impl Iterator<Item = Value> {
    (0..400).map(move |number| {
        let mut event = event(user, f64::from(number) / 8.0, 0.99);
        event["requestURI"] = "/api/v1/namespaces/shop/pods?timeout=1m".into();
        event
    })
}

#[test]
fn requests_that_share_a_processor_lose_nothing_at_one_seat() {
    let forecast = at_one_seat(bursts(Some(0.05)), "rejected<1");
    let text = forecast.to_string();
    assert!(text.contains("429s (new): 0, in a range from 0 to 0\n"), "{text}");
    assert!(text.contains("list pods by dev: 50ms with 1 executing, 1.0s with "), "{text}");
    assert!(forecast.passes() && forecast.extrapolation.is_none(), "{text}");
}

#[test]
fn requests_that_only_wait_keep_their_service_times() {
    let forecast = at_one_seat(bursts(Some(1.0)), "rejected>0");
    // One request per second is served until the last arrival, and for the 15 s of the wait limit.
    assert!(
        forecast.report.total.new.unwrap().rejected.abs_diff(840 - 119 - 15) <= 1,
        "{forecast}"
    );
    assert!(forecast.slowdowns.is_empty() && forecast.passes(), "{forecast}");
    assert!(!forecast.report.distrust.concat().contains("service times"), "{forecast}");
}

#[test]
fn a_log_that_cannot_tell_the_two_apart_says_so() {
    let forecast = at_one_seat(bursts(None), "rejected>100");
    let range = forecast.range.unwrap();
    let text = forecast.to_string();
    assert!(range.least == 0 && range.most > 650, "{text}");
    assert!(text.starts_with("CANNOT BE TRUSTED") && forecast.extrapolation.is_some());
    assert!(text.contains("fewer 429s with the shortest service times"), "{text}");
    // A client that retries gets more 429s than it has requests.
    assert!(!forecast.passes() && at_one_seat(bursts(None), "rejected<2000").passes(), "{text}");
}

#[test]
fn a_closed_loop_may_give_up_in_a_queue() {
    let workers = (0..400).map(|number| event("dev", f64::from(number) / 8.0, 0.99));
    let forecast = at_one_seat(workers, "p99<8s");
    let text = forecast.to_string();
    let doubt = "fewer 429s if dev waits as long as it takes, and more if it gives up after 1.0s.";
    assert!(text.contains(doubt) && !text.contains("7.9/s"), "{text}");
    assert!(forecast.passes() && text.contains("met: p99<8s (it holds in the whole"), "{text}");
}

#[test]
fn a_closed_loop_that_states_its_timeout_pays_with_throughput_and_latency_instead_of_429s() {
    let forecast = at_one_seat(patient_workers("dev"), "rejected<1");
    assert!(forecast.passes() && forecast.report.distrust.is_empty(), "{forecast}");

    let words =
        Vec::from_iter(forecast.to_string().split_whitespace().map(str::to_owned)).join(" ");
    // Eight workers share one seat, so each waits for the seven others.
    assert!(words.contains("dev unknown 8 10ms 7.9/s -> 1.0/s ("), "{forecast}");
    assert!(words.contains(") 990ms -> 7."), "{forecast}");
    assert!(words.contains("429s before: 0 logged, 0 simulated"), "{forecast}");
    assert!(page::forecast(&forecast).contains("7.9/s → 1.0/s"));
}

#[test]
fn a_jail_is_no_harm_but_a_smaller_level_is() {
    let jailed = at_one_seat(patient_workers("dev"), "rejected<1");
    let client = json!({
        "as": "ann", "groups": ["dev"], "request": "GET /api/v1/pods", "service": "100ms", "rate": 30,
    });
    let workload = Workload::from_json(&json!({ "duration": "10s", "clients": [client] })).unwrap();
    let base = one_level(4);
    let new = one_level(2);
    let metrics = Metrics::default();
    let shrunk =
        Forecast::of_workload(&simulation(&base, Some(&new), &metrics), &workload).unwrap();

    let shown =
        |it: &Forecast| (it.changes[0].verdict, page::forecast(it).contains("class=\"worse\""));
    assert_eq!([&jailed, &shrunk].map(shown), [(Verdict::Jailed, false), (Verdict::Loses, true)]);
}

#[test]
fn a_name_stays_text_in_the_changes_the_pools_and_the_top_users() {
    let html = page::forecast(&at_one_seat(patient_workers("<img>"), "rejected<1"));
    assert_eq!((html.matches("<td>&lt;img&gt;</td>").count(), html.contains("<img")), (3, false));
}

#[test]
fn clients_that_gave_up_in_a_queue_are_not_taken_for_a_wrong_base() {
    for (waited, hint) in [(1.0, "Requests of ann left their queues early"), (0.0, "Check --base")]
    {
        let events = (0..10).map(f64::from).flat_map(|start| {
            let mut abandoned = rejected("ann", start);
            abandoned["stageTimestamp"] = event("ann", start, waited)["stageTimestamp"].take();
            [abandoned, event("bob", start, 0.1)]
        });
        let forecast = at_one_seat(events, "rejected<1");
        assert!(forecast.report.distrust[0].contains(hint), "{forecast}");
    }
}
