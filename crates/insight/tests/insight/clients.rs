//! Predictions for real client-go workers, polling scripts and informers on kube-apiserver.

#![expect(clippy::print_stdout, reason = "the manual's figures are read from here")]

use insight::Metrics;
use insight::simulate::Forecast;
use insight::simulate::Intent;
use serde_json::{Value, json};

use crate::support::{SMALL, cluster, level, on_bootstrap, recording, schema, simulation, trace};

/// The names of the predictions that fall short.
#[derive(Debug, Default)]
struct Shortfalls {
    distrusted: Vec<String>,
    /// The range misses by more than a trusted prediction may.
    outside_range: Vec<String>,
    /// The served requests are off by more than a quarter.
    wrong_throughput: Vec<String>,
    /// The range of a pool's throughput misses by more than a quarter.
    outside_throughput_range: Vec<String>,
}

/// Predicts each change of each load. Each trusted prediction must be within a
/// quarter of the recorded 429s, or within 1 % of the requests.
fn predict(loads: &str) -> Shortfalls {
    let mut shortfalls = Shortfalls::default();
    for load in serde_json::from_str::<Vec<Value>>(loads).unwrap() {
        let mut runs = load["configurations"].as_array().unwrap().iter().map(|configuration| {
            let name = [&load, configuration].map(|part| part["name"].as_str().unwrap()).join("-");
            let file = |kind| recording(&format!("clients/{name}.{kind}"));
            (cluster(&serde_json::from_str(&file("json")).unwrap()), file("audit.jsonl"), name)
        });
        let ((base, metrics), log, _) = runs.next().unwrap();
        let trace = trace(log, &metrics);

        for ((new, _), log, name) in runs {
            let forecast =
                Forecast::of_log(&simulation(&base, Some(&new), &metrics), &trace, Intent::Unknown)
                    .unwrap();

            let requests = log.lines().filter(|line| line.contains("ResponseComplete"));
            let (rejected, served): (Vec<_>, Vec<_>) =
                requests.partition(|line| line.contains(r#""code":429"#));
            let recorded = rejected.len() as u64;
            let slack = (recorded / 4).max((recorded + served.len() as u64) / 100);
            let total = forecast.report.total.new.unwrap();
            let range = forecast.range.unwrap();
            let distrust = &forecast.report.distrust;

            println!(
                "{name}: {} predicted, {recorded} recorded, {range:?} {distrust:?}",
                total.rejected
            );

            for pool in json!(forecast)["workerPools"].as_array().unwrap() {
                let count =
                    served.iter().filter(|line| line.contains(&pool["user"].to_string())).count();
                let rate = count as f64 / forecast.report.seconds;
                let [least, most] = ["least", "most"]
                    .map(|end| pool["servedPerSecondRange"][end].as_f64().unwrap());
                println!("  pool: {least:.1} to {most:.1}/s predicted, {rate:.1}/s recorded");
                if (rate.clamp(least, most) - rate).abs() > rate / 4.0 {
                    shortfalls.outside_throughput_range.push(name.clone());
                }
            }

            let predicted_served = (total.requests - total.rejected) as usize;
            if predicted_served.abs_diff(served.len()) > served.len() / 4 {
                shortfalls.wrong_throughput.push(name.clone());
            }
            if recorded.clamp(range.least, range.most).abs_diff(recorded) > slack {
                shortfalls.outside_range.push(name.clone());
            }
            if distrust.is_empty() {
                assert!(total.rejected.abs_diff(recorded) <= slack, "{name}: {forecast}");
            } else {
                shortfalls.distrusted.push(name);
            }
        }
    }
    shortfalls
}

#[test]
fn the_development_loads_are_predicted() {
    let shortfalls = predict(include_str!("../data/clients/development.json"));
    assert_eq!(
        shortfalls.distrusted,
        [
            "workers-queue",
            "retries-seats",
            "retries-jail",
            "script-seats",
            "script-queue",
            "informers-queue",
            "informers-jail",
            "mixture-seats",
            "mixture-jail"
        ]
    );

    // In this recording from a busy machine, a client outside the jail got 40 of the 130 429s.
    assert_eq!(shortfalls.outside_range, ["retries-jail"]);
    assert_eq!(shortfalls.outside_throughput_range, ["script-queue"]);
    assert_eq!(
        shortfalls.wrong_throughput,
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
    let shortfalls = predict(include_str!("../data/clients/held-out.json"));
    assert_eq!(
        shortfalls.distrusted,
        ["controller-seats", "poller-queue", "poller-jail", "relists-jail", "cluster-queue"]
    );
    assert_eq!(shortfalls.outside_range, [""; 0]);
    assert_eq!(shortfalls.wrong_throughput, ["controller-seats", "cluster-jail"]);
    assert_eq!(shortfalls.outside_throughput_range, [""; 0]);
}

#[test]
fn the_loads_of_an_idle_machine_are_predicted() {
    let shortfalls = predict(include_str!("../data/clients/fresh.json"));
    assert_eq!(
        shortfalls.distrusted,
        ["crawler-queue", "reconciler-seats", "monitor-queue", "agents-jail", "platform-queue"]
    );
    assert_eq!(shortfalls.outside_range, [""; 0]);
    assert_eq!(shortfalls.wrong_throughput, ["reconciler-jail", "platform-jail"]);
    assert_eq!(shortfalls.outside_throughput_range, [""; 0]);
}

/// Predicts a change from a log that was recorded with 20 shares (three seats) and no queue.
fn from_three_seats(name: &str, shares: u32, response: Value) -> Forecast {
    let [base, new] =
        [(20, json!({ "type": "Reject" })), (shares, response)].map(|(shares, response)| {
            let mut level = level("tight", shares, 0);
            level["spec"]["limited"]["limitResponse"] = response;
            on_bootstrap(&[level, schema("tight", "tight", "*")], SMALL)
        });
    let metrics = Metrics::default();
    let trace = trace(recording(&format!("clients/{name}.audit.jsonl")), &metrics);
    Forecast::of_log(&simulation(&base, Some(&new), &metrics), &trace, Intent::Unknown).unwrap()
}

#[test]
fn the_range_covers_a_batch_that_ends_sooner_with_more_seats() {
    // With these eight seats, kube-apiserver rejected 16 requests.
    let forecast = from_three_seats("batch", 80, json!({ "type": "Reject" }));
    assert!(forecast.range.is_some_and(|it| (it.least..=it.most).contains(&16)), "{forecast}");
}

#[test]
fn bursts_that_a_queue_would_delay_are_not_trusted() {
    // kube-apiserver rejected 84 requests, a third of what a replay at the logged times predicts.
    let queuing = json!({ "queues": 1, "handSize": 1, "queueLengthLimit": 6 });
    let forecast = from_three_seats("bursts", 20, json!({ "type": "Queue", "queuing": queuing }));
    assert!(forecast.to_string().starts_with("CANNOT BE TRUSTED: each burst of"), "{forecast}");
}
