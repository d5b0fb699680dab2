//! How requests slow each other down.
//!
//! Requests share the server's CPU and etcd, so a service time depends on the concurrency. A
//! [`SlowdownCurve`] is fitted for each of the log's heaviest kinds of requests, and one for the
//! rest. Each request has an amount of work, and its curve gives its speed at the current
//! concurrency. Much lighter requests do not count towards that concurrency: they pile up behind
//! the heavy ones, but hardly slow them.

mod concurrency;
mod curve;
mod processor;

pub(super) use concurrency::ConcurrencyTimeline;
pub(super) use curve::{ExecutionSample, SlowdownCurve};
pub(super) use processor::{ExecutingRequests, ExecutionTotals};

/// The number of curves is small, because every simulated event visits each curve.
pub(super) const CURVES: usize = 8;

/// The slowdown curves that were fitted to a log. The default has no slowdown, and is used for
/// workload files.
#[derive(Debug, Default)]
pub(super) struct SlowdownModel {
    /// The first curve is shared by all classes that have none of their own.
    pub(super) curves: [SlowdownCurve; CURVES],
    /// For each class, the index of its curve.
    pub(super) curve_of: Vec<u8>,
    /// How heavy each request class is: the 10th percentile of the service times of similar
    /// requests.
    pub(super) weights: Vec<u32>,
    /// For each curve, the minimum value in `weights` at which a request counts towards the curve's
    /// concurrency.
    pub(super) least_weights: [u32; CURVES],
}

/// Selects which estimate of the service times a simulation run uses.
#[derive(Debug, Clone, Copy, PartialEq)]
pub(super) enum ServiceTimeEstimate {
    /// The likeliest times, multiplied by this factor.
    Likely(f64),
    /// The shortest times that fit the log.
    Short,
    /// The longest times that fit the log.
    Long,
}

impl ServiceTimeEstimate {
    pub(super) const LIKELY: Self = Self::Likely(1.0);
}

impl SlowdownModel {
    pub(super) fn counts_towards_concurrency(&self, class: u32, curve: usize) -> bool {
        self.weights.get(class as usize).is_none_or(|weight| *weight >= self.least_weights[curve])
    }

    pub(super) fn curve_of(&self, class: u32) -> usize {
        self.curve_of.get(class as usize).map_or(0, |curve| usize::from(*curve))
    }
}
