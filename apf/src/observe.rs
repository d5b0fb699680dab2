//! Observer traits, with one method for each event that changes a metric.
//!
//! The controller caches level and flow observers, but may ask for the same one again after a
//! configuration change. Observer methods may be called with locks held, so they must return
//! quickly and must not call into the controller.
//!
//! Time-weighted histograms do not use observers; see [`crate::ratios`]. The virtual time gauges
//! would change with every request, so they are updated only when a level is removed and before
//! metrics are scraped; see [`crate::controller::FlowController::tell_progress`].

use std::sync::Arc;
use std::time::Duration;

use crate::borrowing::AdjustedLevel;
use crate::config::Limits;
use crate::integrator::SeatDemandStatistics;
use crate::queueset::{DispatchOrder, RejectReason};
use crate::seat_seconds::SeatSeconds;

/// Receives server-wide events and creates the observers of levels and flows.
pub trait Observer: Send + Sync + 'static {
    /// Returns the observer for a priority level.
    fn level(&self, _priority_level: &str) -> Arc<dyn LevelObserver> {
        Arc::new(Unobserved)
    }

    /// Returns the observer for the requests of a FlowSchema in a priority level.
    fn flow(&self, _priority_level: &str, _flow_schema: &str) -> Arc<dyn FlowObserver> {
        Arc::new(Unobserved)
    }

    /// Called after each borrowing adjustment, with the factor by which the limited levels' targets
    /// were scaled, or 0 if they were not scaled (metric `seat_fair_frac`).
    fn seat_fair_frac(&self, _fraction: f64) {}
}

/// Receives the events of one priority level.
pub trait LevelObserver: Send + Sync + 'static {
    /// Called when the level's limits are configured (metrics `nominal_limit_seats` and
    /// `{lower,upper}_limit_seats`).
    fn limited(&self, _limits: &Limits) {}

    /// Called after each borrowing adjustment (metrics `current_limit_seats`, `target_seats` and
    /// `demand_seats_*`).
    fn adjusted(&self, _level: &AdjustedLevel, _demand: &SeatDemandStatistics) {}

    /// Called before metrics are scraped and when the level is removed, with the level's fair
    /// queuing virtual time (metric `current_r`).
    fn progressed(&self, _progress: SeatSeconds) {}

    /// Called after `progressed` with the virtual times of the level's last dispatch from a queue,
    /// if any (metrics `dispatch_r`, `latest_s`, `next_s_bounds` and `next_discounted_s_bounds`).
    fn ordered(&self, _order: &DispatchOrder) {}

    /// Virtual time was rewound to avoid overflow (`epoch_advance_total`).
    fn epoch_advanced(&self, _success: bool) {}
}

/// Receives the events for the requests of one FlowSchema in one priority level.
pub trait FlowObserver: Send + Sync + 'static {
    /// A request was classified and its work estimated (`work_estimated_seats`).
    fn estimated(&self, _max_seats: u64) {}

    /// Called with the number of watches that a write will notify, if its estimate has a
    /// `watch_count` (metric `watch_count_samples`).
    fn watches_counted(&self, _watches: u64) {}

    /// Called when a request joins a queue, even if it is dispatched immediately. The length
    /// includes the new request (metric `request_queue_length_after_enqueue`).
    fn queued(&self, _queue_length: u64) {}

    /// A request began to wait (`current_inqueue_*`).
    fn enqueued(&self, _seats: u64) {}

    /// Called when a waiting request leaves its queue, with the same number of seats that was
    /// passed to `enqueued` (metrics `current_inqueue_*`).
    fn dequeued(&self, _seats: u64) {}

    /// The next request to dispatch did not fit in the free seats
    /// (`request_dispatch_no_accommodation_total`).
    fn not_accommodated(&self) {}

    /// A request began to execute (`current_executing_*`, `dispatched_requests_total`).
    fn dispatched(&self, _seats: u64) {}

    /// Called with the wait time when a non-exempt request is dispatched or rejected (metric
    /// `request_wait_duration_seconds`). The `execute` label is false only for an immediate
    /// rejection. As in kube-apiserver, it is true for a request that timed out in a queue.
    fn waited(&self, _duration: Duration, _execute: bool) {}

    /// A request was rejected (`rejected_requests_total`).
    fn rejected(&self, _reason: RejectReason) {}

    /// A request finished executing (`current_executing_requests`, `request_execution_seconds`).
    fn executed(&self, _execution: ExecutionType, _duration: Duration) {}

    /// A request's seats are free (`current_executing_seats`).
    fn seats_freed(&self, _seats: u64) {}
}

/// The `type` label of `request_execution_seconds`.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum ExecutionType {
    /// The request executes until its response is ready or, for a large response, has been sent.
    Regular,
    /// The watch executes at most until its initial events are sent, then continues without seats.
    Watch,
}

impl ExecutionType {
    /// All execution types.
    pub const ALL: [Self; 2] = [Self::Regular, Self::Watch];

    /// The execution type of a request with this verb.
    #[must_use]
    pub fn of_verb(verb: &str) -> Self {
        if verb == "watch" { Self::Watch } else { Self::Regular }
    }

    /// The value of the metric label `type`.
    #[must_use]
    pub const fn as_str(self) -> &'static str {
        match self {
            Self::Regular => "regular",
            Self::Watch => "watch",
        }
    }
}

/// An observer that ignores all events.
#[derive(Debug, Clone, Copy, Default)]
pub struct Unobserved;

impl Observer for Unobserved {}
impl LevelObserver for Unobserved {}
impl FlowObserver for Unobserved {}
