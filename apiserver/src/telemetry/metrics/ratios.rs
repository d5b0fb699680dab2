//! Flow control's time-weighted histograms.

use std::fmt;
use std::sync::Arc;

use apf::controller::FlowController;
use apf::digest::RequestKind;
use apf::moment::Moment;
use apf::ratios::{InFlight, LevelRatiosSnapshot, Phase};

use super::families::labels;
use super::reading::{Reading, Value};

/// Reads the ratio histograms on scrape.
pub(super) struct Ratios {
    /// Server-wide in-flight requests.
    pub(super) in_flight: Arc<InFlight>,
    /// `None` if Priority and Fairness is disabled.
    pub(super) controller: Option<Arc<FlowController>>,
}

impl fmt::Debug for Ratios {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Ratios").field("in_flight", &self.in_flight).finish_non_exhaustive()
    }
}

impl Ratios {
    /// Refreshes the progress gauges, which are only updated on scrape.
    pub(super) fn look(&self) {
        if let Some(controller) = &self.controller {
            controller.tell_progress();
        }
    }

    /// The current value of every ratio histogram.
    pub(super) fn read(&self) -> Vec<Reading> {
        let mut ratios = Vec::new();
        for phase in [Phase::Executing, Phase::Waiting] {
            for kind in [RequestKind::Mutating, RequestKind::ReadOnly] {
                ratios.push(Reading {
                    metric: "read_vs_write_current_requests",
                    labels: labels([("phase", phase.as_str()), ("request_kind", kind.as_str())]),
                    value: Value::Histogram(self.in_flight.snapshot(Moment::now(), phase, kind)),
                });
            }
        }
        let levels = self.controller.as_ref().map(|controller| controller.level_ratios());
        for level in levels.into_iter().flatten() {
            push_level(&mut ratios, level);
        }
        ratios
    }
}

fn push_level(ratios: &mut Vec<Reading>, level: LevelRatiosSnapshot) {
    const REQUESTS: &str = "priority_level_request_utilization";
    let name = level.priority_level.as_str();
    let of_phase = |phase: Phase| labels([("phase", phase.as_str()), ("priority_level", name)]);
    ratios.extend([
        Reading {
            metric: "demand_seats",
            labels: labels([("priority_level", name)]),
            value: Value::Histogram(level.demand_seats),
        },
        Reading {
            metric: REQUESTS,
            labels: of_phase(Phase::Executing),
            value: Value::Histogram(level.executing_requests),
        },
        Reading {
            metric: REQUESTS,
            labels: of_phase(Phase::Waiting),
            value: Value::Histogram(level.waiting_requests),
        },
        Reading {
            metric: "priority_level_seat_utilization",
            labels: of_phase(Phase::Executing),
            value: Value::Histogram(level.seats),
        },
    ]);
}
