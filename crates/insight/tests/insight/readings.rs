//! Logs of kube-apiserver that leave open how much work a client has, whether it retries, and how
//! long it waits.

use insight::simulate::Intent;
use insight::simulate::{Forecast, Simulation};
use insight::suggest::Goal;
use insight::trace::Trace;
use insight::{Configuration, Metrics, Server, page, top};
use serde_json::{Value, json};

use crate::support::{cluster, objects, recording, simulation, suggest, trace};

const CLIENT: &str = "system:serviceaccount:shop:a";

struct RecordedLoad {
    state: Value,
    base: Configuration,
    metrics: Metrics,
    trace: Trace,
}

impl RecordedLoad {
    fn read(name: &str) -> Self {
        let state = serde_json::from_str(&recording(&format!("controllers/{name}.json"))).unwrap();
        let (base, metrics) = cluster(&state);
        let mut trace = trace(recording(&format!("controllers/{name}.audit.jsonl")), &metrics);
        trace.time_streaming_lists(&base, &metrics);
        Self { state, base, metrics, trace }
    }

    fn changes(&self) -> &[Value] {
        self.state["changes"].as_array().unwrap()
    }

    fn forecast(&self, change: &str, expectations: &[&str]) -> Forecast {
        let change = self.changes().iter().find(|recorded| recorded["name"] == change).unwrap();
        let expectations = &Vec::from_iter(expectations.iter().map(|text| text.parse().unwrap()));
        let unchanged = Simulation { expectations, ..simulation(&self.base, None, &self.metrics) };
        for (goal, field) in [(Goal::Jail, "jail"), (Goal::Protect, "protect")] {
            if let Some(user) = change[field].as_str() {
                return suggest(goal, user, &unchanged, Some(&self.trace))
                    .unwrap()
                    .forecast
                    .unwrap();
            }
        }
        let before = objects(self.state["objects"]["items"].as_array().unwrap()).into_cluster();
        let server = Server { seats: self.metrics.seats().unwrap(), ..Server::default() };
        let new = Configuration::new(
            before.with(&objects(std::slice::from_ref(&change["level"]))),
            server,
        );
        Forecast::of_log(&Simulation { new: Some(&new), ..unchanged }, &self.trace, Intent::Unknown)
            .unwrap()
    }
}

#[test]
fn every_range_and_every_trusted_prediction_is_near_the_recording() {
    let mut trusted = Vec::new();
    for name in
        ["backoff", "events", "healthy", "kubectl", "sleepers", "stream", "tenants", "throttled"]
    {
        let load = RecordedLoad::read(name);
        for change in load.changes() {
            let change_name = change["name"].as_str().unwrap();
            let forecast = load.forecast(change_name, &[]);
            let recorded = change["rejected"].as_u64().unwrap();
            let slack = (recorded / 4).max(5).max(change["requests"].as_u64().unwrap() / 100);
            let predicted = forecast.report.total.new.unwrap().rejected;
            let range = forecast.range.unwrap();
            let distrust = &forecast.report.distrust;

            println!(
                "{name}-{change_name}: {predicted} predicted, {recorded} recorded, {range:?} {distrust:?}"
            );
            assert!(
                recorded.clamp(range.least, range.most).abs_diff(recorded) <= slack,
                "{forecast}"
            );
            if distrust.is_empty() {
                assert!(predicted.abs_diff(recorded) <= slack, "{forecast}");
                trusted.push(format!("{name}-{change_name}"));
            }
        }
    }

    for name in ["kubectl-queue", "stream-jail", "tenants-jail"] {
        assert!(trusted.contains(&name.to_owned()), "{name} is not in {trusted:?}");
    }
}

#[test]
fn a_wide_range_names_the_open_question() {
    for (load, change, if_few, if_many) in [
        ("events", "twelve", "had no more work than it sent", "always has more work"),
        ("healthy", "fewer", "has only 10 workers and retries", "sends on a schedule"),
    ] {
        let doubts = RecordedLoad::read(load).forecast(change, &[]).report.distrust.concat();
        let (few, many) = doubts.split_once(", and more if it ").unwrap();
        assert!(
            few.contains(CLIENT) && few.ends_with(if_few) && many.contains(if_many),
            "{doubts}"
        );
    }
}

#[test]
fn an_expectation_must_hold_in_every_reading() {
    let load = RecordedLoad::read("events");
    let passes = |bound| load.forecast("twelve", &[bound]).passes();
    assert_eq!(["rejected<100", "rejected<20", "rejected>20"].map(passes), [true, false, false]);
}

#[test]
fn a_forecast_advises_no_seats_for_the_user_with_the_most_429s() {
    let load = RecordedLoad::read("kubectl");
    let forecast = Forecast::of_log(
        &simulation(&load.base, None, &load.metrics),
        &load.trace,
        Intent::Unknown,
    )
    .unwrap();
    assert_eq!(json!(forecast).get("fix"), None, "{forecast}");
    for text in [forecast.to_string(), page::forecast(&forecast)] {
        assert!(text.contains(CLIENT) && !text.contains("suggest"), "{text}");
    }
}

#[test]
fn a_loop_goes_on_to_its_patches_when_its_list_is_served() {
    let load = RecordedLoad::read("kubectl");
    for change in load.changes() {
        let forecast = load.forecast(change["name"].as_str().unwrap(), &[]);
        let served = change["requests"].as_u64().unwrap() - change["rejected"].as_u64().unwrap();
        let total = forecast.report.total.new.unwrap();
        assert!((total.requests - total.rejected).abs_diff(served) < served / 4, "{forecast}");
    }
}

#[test]
fn throughput_is_a_range_if_the_work_may_run_out() {
    let forecast = RecordedLoad::read("events").forecast("twelve", &[]);
    let range = &json!(forecast)["workerPools"][0]["servedPerSecondRange"];
    let [least, most] = ["least", "most"].map(|end| range[end].as_f64().unwrap());
    // kube-apiserver served 387 requests in 20 s.
    assert!((least..most).contains(&(387.0 / 20.0)), "{forecast}");
}

#[test]
fn slow_readers_of_streaming_lists_are_blamed_only_with_metrics() {
    let load = RecordedLoad::read("stream");
    let users =
        top::log(&load.trace, &load.base, &load.metrics, &top::Query::new(top::By::User)).unwrap();
    assert_eq!(users.rows[0].names, [CLIENT], "{users}");
    let metrics = Metrics::default();
    let untimed = trace(recording("controllers/stream.audit.jsonl"), &metrics);
    let forecast =
        Forecast::of_log(&simulation(&load.base, None, &metrics), &untimed, Intent::Unknown)
            .unwrap();
    let names_readers = |doubt: &String| doubt.contains("streaming list") && doubt.contains(CLIENT);
    assert!(forecast.report.distrust.iter().any(names_readers), "{forecast}");
}

#[test]
fn a_replay_without_a_change_does_not_doubt_the_clients() {
    for name in ["backoff", "kubectl"] {
        let load = RecordedLoad::read(name);
        let unchanged = simulation(&load.base, None, &load.metrics);
        let forecast = Forecast::of_log(&unchanged, &load.trace, Intent::Unknown).unwrap();
        assert!(forecast.report.distrust.is_empty(), "{forecast}");
    }
}
