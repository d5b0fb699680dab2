//! Compares limits and borrowing with results recorded from kube-apiserver. The tests set each
//! level's demand directly, and send no requests.

use std::time::Duration;

use super::*;
use crate::config;
use crate::moment::Moment;
use crate::queueset::Totals;
use crate::ratios::LevelRatios;
use crate::test_support::{Json, load_test_vectors, seconds};

struct SeatingFixture {
    now: Moment,
    in_use: BTreeMap<String, LevelInUse>,
    seating: Seating,
    demands: BTreeMap<String, (LevelRatios, SeatDemandStatistics)>,
}

impl SeatingFixture {
    fn new(server_limit: u64) -> Self {
        let in_use = BTreeMap::new();
        let demands = BTreeMap::new();
        Self { now: Moment::now(), in_use, seating: Seating::new(server_limit), demands }
    }

    fn digest(&mut self, config: &Json) {
        let levels = config.as_array().unwrap().iter().map(|item| {
            let mut object = api::flowcontrol::v1::PriorityLevelConfiguration::default();
            item["name"].as_str().unwrap().clone_into(&mut object.metadata.name);
            object.spec = serde_json::from_value(item["spec"].clone()).unwrap();
            object.into()
        });
        self.apply_levels(levels.collect());
    }

    fn apply_default_levels(&mut self) {
        let levels = crate::bootstrap::priority_levels().map(|object| object.build().into());
        self.apply_levels(levels.collect());
    }

    fn apply_levels(
        &mut self,
        levels: Vec<std::sync::Arc<api::flowcontrol::v1::PriorityLevelConfiguration>>,
    ) {
        self.in_use = config::digest(vec![], levels, &self.in_use, |_| true).levels;
        self.seating.configure(&self.in_use);
        self.adjust();
    }

    /// Simulates one ten-second borrowing period, using the seat demand given in `step`.
    fn run_period(&mut self, step: &Json) {
        let start = self.now;
        for (name, demand) in step["demandSetAtStart"].as_object().into_iter().flatten() {
            self.set_demand(start, name, demand);
        }
        for change in step["demandChangesDuring"].as_array().into_iter().flatten() {
            let at = start + seconds(&change["atSecond"]);
            self.set_demand(at, change["level"].as_str().unwrap(), &change["demand"]);
        }
        self.now = start + Duration::from_secs(10);
    }

    fn set_demand(&mut self, at: Moment, name: &str, demand: &Json) {
        let totals = Totals { seats_waiting: demand.as_u64().unwrap(), ..Totals::default() };
        self.demands.get_mut(name).unwrap().0.record_totals(at, &totals);
    }

    fn adjust(&mut self) {
        self.seating.adjust(|name| {
            let new = || (LevelRatios::new(self.now), SeatDemandStatistics::default());
            let (ratios, demand) = self.demands.entry(name.to_owned()).or_insert_with(new);
            demand.update(&ratios.end_period(self.now));
            *demand
        });
    }

    fn assert_levels(&self, expected: &Json, when: &str) {
        let expected = expected.as_array().unwrap();
        assert_eq!(self.seating.levels().len(), expected.len(), "{when}");
        for level in expected {
            let name = level["name"].as_str().unwrap();
            let state = &self.seating.levels()[name];
            let in_use = &self.in_use[name];
            let max_seats = state.max_seats.unwrap_or_default();

            for (field, actual) in [
                ("currentCL", state.current),
                ("nominalCL", state.limits.nominal),
                ("minCL", state.limits.min),
                ("maxCL", state.limits.max),
                ("maxSeats", max_seats),
                ("demandHWM", state.demand.high_watermark),
            ] {
                assert_eq!(Some(actual), level[field].as_u64(), "{when}: {field} of {name}");
            }

            for (field, actual) in [
                ("demandAvg", state.demand.average),
                ("demandStdev", state.demand.deviation),
                ("demandSmoothed", state.demand.smoothed),
            ] {
                let expected = level[field].as_f64().unwrap();
                assert!((actual - expected).abs() < 1e-9, "{when}: {field} of {name}: {actual}");
            }
            assert_eq!(level["quiescing"], in_use.quiescing);
        }
    }
}

fn run_scenario(scenario: &Json) {
    let name = &scenario["name"];
    let mut server = SeatingFixture::new(scenario["serverCL"].as_u64().unwrap());
    server.digest(&scenario["config"]);
    for step in scenario["steps"].as_array().unwrap() {
        if let Some(levels) = step.get("levels") {
            server.assert_levels(levels, &format!("{name} after digestion"));
            continue;
        }
        server.run_period(step);
        server.adjust();
        let when = format!("{name}, period {}", step["period"]);
        server.assert_levels(&step["levelsAfterAdjustment"], &when);
    }
}

#[test]
fn seat_borrowing_matches_upstream() {
    for scenario in load_test_vectors("borrowing").as_array().unwrap() {
        run_scenario(scenario);
    }
}

#[test]
fn initial_limits_match_kube_apiserver() {
    let vectors = load_test_vectors("limits");
    for case in vectors["custom"].as_array().unwrap() {
        let mut server = SeatingFixture::new(case["serverCL"].as_u64().unwrap());
        server.digest(&case["config"]);
        server.assert_levels(&case["levels"], case["name"].as_str().unwrap());
        assert_eq!(Some(server.seating.nominal_sum()), case["nominalCLSum"].as_u64());
    }
    for case in vectors["defaults"].as_array().unwrap() {
        let mut server = SeatingFixture::new(case["serverCL"].as_u64().unwrap());
        server.digest(&Json::Array(vec![]));
        server.assert_levels(&case["beforeAnyConfig"], "before any configuration");
        server.apply_default_levels();
        server.assert_levels(&case["levels"], "defaults");
        assert_eq!(Some(server.seating.nominal_sum()), case["nominalCLSum"].as_u64());
    }
}
