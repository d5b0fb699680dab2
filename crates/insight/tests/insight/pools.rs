//! Worker pools, which wait for a response before they send again, and other clients that look like
//! them, in made-up logs whose truth is known.

use std::cmp::Reverse;
use std::collections::BinaryHeap;

use fastrand::Rng;
use insight::Metrics;
use insight::simulate::Intent;
use insight::simulate::{Forecast, Simulation};
use serde_json::json;

use crate::support::{
    SMALL, event, level, lines, on_bootstrap, rejected, schema, simulation, trace,
};

/// Predicts a queue of 100, from a log of three seats without a queue. `next` gets a request's
/// duration, 0 for a 429, and returns the milliseconds between its start and the next start.
fn with_a_queue(senders: u32, scale: &str, next: impl Fn(u32, &mut Rng) -> u32) -> Forecast {
    let mut random = Rng::with_seed(1);
    let mut due: BinaryHeap<_> = (0..senders).map(|_| Reverse(random.u32(..500))).collect();
    let mut ends = Vec::new();

    let events = (0..2000).map(|number| {
        let Reverse(now) = due.pop().unwrap();
        ends.retain(|end| *end > now);
        let start = f64::from(now) / 1e3;
        let millis = if ends.len() < 3 { random.u32(150..250) } else { 0 };
        ends.push(now + millis);
        due.push(Reverse(now + next(millis, &mut random)));

        let mut event = match millis {
            0 => rejected("ann", start),
            _ => event("ann", start, f64::from(millis) / 1e3),
        };
        event["auditID"] = number.to_string().into();
        event
    });

    let queuing = json!({ "queues": 1, "handSize": 1, "queueLengthLimit": 100 });
    let [base, new] = [json!({ "type": "Reject" }), json!({ "type": "Queue", "queuing": queuing })]
        .map(|response| {
            let mut level = level("tight", 20, 0);
            level["spec"]["limited"]["limitResponse"] = response;
            on_bootstrap(&[level, schema("tight", "tight", "*")], SMALL)
        });

    let metrics = Metrics::default();
    let scales = &[scale.parse().unwrap()];
    let simulation = Simulation { scales, ..simulation(&base, Some(&new), &metrics) };
    Forecast::of_log(&simulation, &trace(lines(events), &metrics), Intent::Unknown).unwrap()
}

#[test]
fn rejected_workers_cannot_fill_a_queue_that_holds_them_all() {
    for (forecast, workers) in [
        (with_a_queue(30, "1", |took, _| took + 400), 30..=30),
        (with_a_queue(30, "1", |took, _| if took == 0 { 1001 } else { took + 1 }), 30..=30),
        (with_a_queue(30, "1", |took, random| took + random.u32(200..600)), 20..=45),
    ] {
        let found = json!(forecast)["workerPools"][0]["workers"].as_u64().unwrap_or(0);
        assert!(workers.contains(&found), "{forecast}");
        assert_eq!(forecast.report.total.new.unwrap().rejected, 0, "{forecast}");
        // The workers would wait longer than the log shows, so only their deadline is in doubt.
        let doubts = forecast.report.distrust.concat();
        assert!(doubts.contains("fewer 429s if ann waits as long as it takes, "), "{forecast}");
    }
}

#[test]
fn a_scale_adds_workers() {
    let forecast = with_a_queue(30, "5", |took, _| took + 400);
    assert!(forecast.report.total.new.unwrap().queue_full > 1000, "{forecast}");
}

#[test]
fn random_or_rate_limited_requests_may_come_from_a_few_workers() {
    let at_random = |_, random: &mut Rng| (-20.0 * (1.0 - random.f64()).ln()) as u32;
    for forecast in [with_a_queue(1, "1", at_random), with_a_queue(1, "1", |_, _| 20)] {
        let range = forecast.range.unwrap();
        let text = forecast.to_string();
        assert!(range.least == 0 && range.most > 1000, "{text}");
        assert!(
            text.starts_with("CANNOT BE TRUSTED") && text.contains("fewer 429s if ann has only "),
            "{text}"
        );
    }
}
