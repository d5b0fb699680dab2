//! Predictions for real client-go workers, polling scripts and informers on kube-apiserver.

#![expect(clippy::print_stdout, reason = "the manual's figures are read from here")]

use insight::Metrics;
use insight::simulate::Forecast;
use serde_json::{Value, json};

use crate::support::{SMALL, cluster, level, on_bootstrap, recording, schema, simulation, trace};

/// Predicts each change of each load. Returns those that are not trusted, those that are but miss
/// the recorded 429s by more than a quarter and by more than 1 % of the requests, and all that miss
/// the served requests by more than a quarter.
fn predict(loads: &str) -> [Vec<String>; 3] {
    let [mut distrusted, mut missed, mut wrong_throughput] = [const { Vec::new() }; 3];
    for load in serde_json::from_str::<Vec<Value>>(loads).unwrap() {
        let mut runs = load["configurations"].as_array().unwrap().iter().map(|configuration| {
            let name = [&load, configuration].map(|it| it["name"].as_str().unwrap()).join("-");
            let file = |kind| recording(&format!("clients/{name}.{kind}"));
            (cluster(&serde_json::from_str(&file("json")).unwrap()), file("audit.jsonl"), name)
        });
        let ((base, metrics), log, _) = runs.next().unwrap();
        let trace = trace(log, &metrics);
        for ((new, _), log, name) in runs {
            let forecast = Forecast::of_log(&simulation(&base, Some(&new), &metrics), &trace);
            let report = forecast.unwrap().report;
            let requests = || log.lines().filter(|line| line.contains("ResponseComplete"));
            let recorded = requests().filter(|line| line.contains(r#""code":429"#)).count();
            let (total, served) = (report.total.new.unwrap(), requests().count() - recorded);
            let predicted = total.rejected as usize;
            let predicted_served = total.requests as usize - predicted;
            println!("{name}: {predicted} predicted, {recorded} recorded {:?}", report.distrust);
            println!("  served: {predicted_served} predicted, {served} recorded");
            if predicted_served.abs_diff(served) > served / 4 {
                wrong_throughput.push(name.clone());
            }
            if !report.distrust.is_empty() {
                distrusted.push(name);
            } else if predicted.abs_diff(recorded) > (recorded / 4).max(requests().count() / 100) {
                missed.push(name);
            }
        }
    }
    [distrusted, missed, wrong_throughput]
}

#[test]
fn the_development_loads_are_predicted() {
    let [distrusted, missed, wrong_throughput] =
        predict(include_str!("../data/clients/development.json"));
    assert_eq!(distrusted, ["script-queue", "informers-queue", "informers-jail", "mixture-seats"]);
    // On the busy machine, a client outside the jail got 40 of the 130 recorded 429s.
    assert_eq!(missed, ["retries-jail"]);
    assert_eq!(
        wrong_throughput,
        [
            "workers-seats",
            "workers-queue",
            "retries-jail",
            "script-seats",
            "script-queue",
            "mixture-seats",
            "mixture-jail"
        ]
    );
}

#[test]
fn the_loads_that_were_once_held_out_are_predicted() {
    let [distrusted, missed, wrong_throughput] =
        predict(include_str!("../data/clients/held-out.json"));
    assert_eq!(distrusted, ["controller-seats", "poller-queue", "poller-jail", "relists-jail"]);
    assert_eq!(missed, [""; 0]);
    assert_eq!(wrong_throughput, ["cluster-jail"]);
}

#[test]
fn the_loads_that_the_model_has_not_seen_are_predicted() {
    let [distrusted, missed, wrong_throughput] =
        predict(include_str!("../data/clients/fresh.json"));
    assert_eq!(distrusted, ["crawler-queue", "monitor-queue", "agents-jail"]);
    assert_eq!(missed, [""; 0]);
    assert_eq!(wrong_throughput, [""; 0]);
}

/// For a log of 20 shares, which are three seats, without a queue.
fn from_three_seats(name: &str, shares: u32, response: Value) -> Forecast {
    let [base, new] =
        [(20, json!({ "type": "Reject" })), (shares, response)].map(|(shares, response)| {
            let mut level = level("tight", shares, 0);
            level["spec"]["limited"]["limitResponse"] = response;
            on_bootstrap(&[level, schema("tight", "tight", "*")], SMALL)
        });
    let metrics = Metrics::default();
    let trace = trace(recording(&format!("clients/{name}.audit.jsonl")), &metrics);
    Forecast::of_log(&simulation(&base, Some(&new), &metrics), &trace).unwrap()
}

#[test]
fn the_range_covers_a_batch_that_ends_sooner_with_more_seats() {
    // With these eight seats, kube-apiserver rejected 16 requests.
    let forecast = from_three_seats("batch", 80, json!({ "type": "Reject" }));
    assert!(forecast.range.is_some_and(|it| (it.least..=it.most).contains(&16)), "{forecast}");
}

#[test]
fn bursts_that_a_queue_would_delay_are_not_trusted() {
    // kube-apiserver rejected 84 requests, a third of what the logged times give.
    let queuing = json!({ "queues": 1, "handSize": 1, "queueLengthLimit": 6 });
    let forecast = from_three_seats("bursts", 20, json!({ "type": "Queue", "queuing": queuing }));
    assert!(forecast.to_string().starts_with("CANNOT BE TRUSTED: each burst of"), "{forecast}");
}
