//! How requests slow each other down.
//!
//! Requests share the server's CPU and etcd, so they take longer when more of them run at once.
//! Each of the most expensive kinds of request in the log gets its own [`SlowdownCurve`], and all
//! other requests share one curve. A curve gives the slowdown factor at each concurrency. Requests
//! that are much cheaper than the curve's own requests do not count towards its concurrency,
//! because they pile up behind expensive requests but hardly slow them down.

mod concurrency;
mod curve;
mod processor;

pub(super) use concurrency::ConcurrencyTimeline;
pub(super) use curve::{ExecutionSample, SlowdownCurve};
pub(super) use processor::{ExecutingRequests, ExecutionTotals};

/// The maximum number of slowdown curves. It is small because every simulated event iterates over
/// all curves.
pub(super) const CURVES: usize = 8;

/// The slowdown curves that were fitted to a log. The default has no slowdown, and is used for
/// workload files.
#[derive(Debug, Default)]
pub(super) struct SlowdownModel {
    /// Curve 0 is the fallback for all request classes without a dedicated curve.
    pub(super) curves: [SlowdownCurve; CURVES],
    /// For each class, the index of its curve.
    pub(super) curve_of: Vec<u8>,
    /// How heavy each request class is: the 10th percentile of the service times of similar
    /// requests.
    pub(super) weights: Vec<u32>,
    /// A threshold for each curve. A request counts towards that curve's concurrency only if its
    /// entry in `weights` reaches the threshold.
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
