//! Flow control's time-weighted histograms.

use std::fmt;
use std::sync::Arc;

use apf::controller::FlowController;
use apf::digest::RequestKind;
use apf::moment::Moment;
use apf::ratios::{InFlight, LevelRatiosSnapshot, Phase};

use super::families::labels;
use super::reading::{SeriesSnapshot, SeriesValue};

/// Reads the ratio histograms on scrape.
pub(super) struct RatioHistograms {
    /// Server-wide in-flight requests.
    pub(super) in_flight: Arc<InFlight>,
    /// `None` if Priority and Fairness is disabled.
    pub(super) controller: Option<Arc<FlowController>>,
}

impl fmt::Debug for RatioHistograms {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Ratios").field("in_flight", &self.in_flight).finish_non_exhaustive()
    }
}

impl RatioHistograms {
    /// Refreshes the gauges of fair queuing's virtual time for a scrape. Requests do not update
    /// them.
    pub(super) fn refresh_virtual_time(&self) {
        if let Some(controller) = &self.controller {
            controller.tell_progress();
        }
    }

    /// The current value of every ratio histogram.
    pub(super) fn read(&self) -> Vec<SeriesSnapshot> {
        let mut ratios = Vec::new();
        for phase in [Phase::Executing, Phase::Waiting] {
            for kind in [RequestKind::Mutating, RequestKind::ReadOnly] {
                ratios.push(SeriesSnapshot {
                    metric: "read_vs_write_current_requests",
                    labels: labels([("phase", phase.as_str()), ("request_kind", kind.as_str())]),
                    value: SeriesValue::Histogram(self.in_flight.snapshot(
                        Moment::now(),
                        phase,
                        kind,
                    )),
                });
            }
        }
        let levels = self.controller.as_ref().map(|controller| controller.level_ratios());
        for level in levels.into_iter().flatten() {
            push_priority_level_series(&mut ratios, level);
        }
        ratios
    }
}

fn push_priority_level_series(ratios: &mut Vec<SeriesSnapshot>, level: LevelRatiosSnapshot) {
    const REQUESTS: &str = "priority_level_request_utilization";
    let name = level.priority_level.as_str();
    let of_phase = |phase: Phase| labels([("phase", phase.as_str()), ("priority_level", name)]);
    ratios.extend([
        SeriesSnapshot {
            metric: "demand_seats",
            labels: labels([("priority_level", name)]),
            value: SeriesValue::Histogram(level.demand_seats),
        },
        SeriesSnapshot {
            metric: REQUESTS,
            labels: of_phase(Phase::Executing),
            value: SeriesValue::Histogram(level.executing_requests),
        },
        SeriesSnapshot {
            metric: REQUESTS,
            labels: of_phase(Phase::Waiting),
            value: SeriesValue::Histogram(level.waiting_requests),
        },
        SeriesSnapshot {
            metric: "priority_level_seat_utilization",
            labels: of_phase(Phase::Executing),
            value: SeriesValue::Histogram(level.seats),
        },
    ]);
}
