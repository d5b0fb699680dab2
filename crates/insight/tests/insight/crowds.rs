//! Predictions for kube-apiserver under its controller manager and a noisy client, whose requests
//! compete for processors.

use insight::simulate::Forecast;
use insight::simulate::Intent;
use insight::suggest::Goal;
use serde_json::Value;

use crate::support::{cluster, json_lines, recording, simulation, suggest, trace};

const NOISY: &str = "system:serviceaccount:shop:reporter";

fn load(name: &str, variant: &str) -> (String, Value) {
    let file = |kind| recording(&format!("crowd-{name}-{variant}.{kind}"));
    (file("audit.jsonl"), serde_json::from_str(&file("json")).unwrap())
}

/// Counts the 429s of the noisy client, and of all other clients.
fn rejections(log: &str) -> (u64, u64) {
    let all = json_lines(log).into_iter().filter(|it| it["responseStatus"]["code"] == 429);
    let (noisy, others): (Vec<_>, Vec<_>) =
        all.partition(|it| it["impersonatedUser"]["username"] == NOISY);
    (noisy.len() as u64, others.len() as u64)
}

#[test]
fn a_suggested_jail_ends_the_others_429s_as_predicted() {
    for (name, error_percent) in [("lists", 2), ("pages", 8)] {
        let ((log, state), (jailed_log, jailed_state)) = (load(name, "a"), load(name, "b"));
        let (base, metrics) = cluster(&state);
        let simulation = simulation(&base, None, &metrics);
        let trace = trace(&log, &metrics);
        let suggestion = suggest(Goal::Jail, NOISY, &simulation, Some(&trace)).unwrap();
        let applied = jailed_state["objects"]["items"].as_array().unwrap();
        // The recorded jail sends Leases to `leader-election`, and the client requests none.
        let [level, _lease_level, leases, schema] = &suggestion.objects[..] else {
            panic!("{suggestion}")
        };
        let mut leases = leases.clone();
        leases["spec"]["priorityLevelConfiguration"]["name"] = "leader-election".into();
        for object in [level, &leases, schema] {
            assert!(applied.iter().any(|it| it["spec"] == object["spec"]), "{object}");
        }
        let ((_, before), (noisy, after)) = (rejections(&log), rejections(&jailed_log));
        println!("{suggestion}recorded: {noisy}; of others: {before} -> {after}\n");
        let text = suggestion.to_string();
        let row = text.lines().find(|line| line.starts_with(NOISY) && line.contains("->")).unwrap();
        assert_eq!(row.split_whitespace().nth(2), Some("waits"), "{text}");
        let Forecast { report, range, .. } = suggestion.forecast.unwrap();
        let others = report.flows.iter().filter(|flow| flow.distinguisher != NOISY);
        let predicted: u64 = others.map(|flow| flow.new.unwrap().rejected).sum();
        assert_eq!((before > 30, predicted, after), (true, 0, 0));
        assert!(range.is_some_and(|it| (it.least..=it.most).contains(&noisy)), "{range:?}");
        let error = report.total.new.unwrap().rejected.abs_diff(noisy);
        assert!(error * 100 <= error_percent * noisy, "{name}: off by {error}");
        assert_eq!(report.distrust, [""; 0]);
    }
}

#[test]
fn a_range_that_misses_the_recording_is_not_trusted() {
    let ((log, state), (new_log, new_state)) = (load("selectors", "a"), load("selectors", "b"));
    let ((base, metrics), (new, _)) = (cluster(&state), cluster(&new_state));
    let forecast = Forecast::of_log(
        &simulation(&base, Some(&new), &metrics),
        &trace(log, &metrics),
        Intent::Unknown,
    )
    .unwrap();
    let ((noisy, others), range) = (rejections(&new_log), forecast.range.unwrap());
    println!("{forecast}recorded: {}\n", noisy + others);
    assert_eq!(
        (range.least..=range.most).contains(&(noisy + others)),
        forecast.report.distrust.is_empty()
    );
}
