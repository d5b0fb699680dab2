//! Estimates the cost of a request in seats, APF's unit of concurrency. A request needs its
//! *initial seats* while it executes. A write may also need *final seats* after its response, to
//! account for notifying watchers; that extra time is its *additional latency*.
//! Upstream: `workEstimator`.

mod list;
mod mutating;
mod query;
#[cfg(test)]
mod tests;

use std::time::Duration;

use features::{Features, Gate, Release};

use crate::digest::{ResourceTarget, Target};
use crate::seat_seconds::SeatSeconds;

pub use query::{ListQuery, UndecodableQuery};

/// The execution time assumed for a request until its actual time is known.
pub(crate) const ESTIMATED_SERVICE_DURATION: Duration = Duration::from_millis(3);

/// The estimated cost of a request.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct WorkEstimate {
    /// The seats needed to serve the request; at least 1.
    pub initial_seats: u64,
    /// The seats needed after the response, to deliver watch events.
    pub final_seats: u64,
    /// How long the request keeps its seats after the response, to account for delivering watch
    /// events.
    pub additional_latency: Duration,
}

/// The feature gates and storage capabilities that affect estimates.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct EstimatorConfig {
    /// Whether the cost of a list is estimated from its size in bytes instead of its object count
    /// (feature gate `SizeBasedListCostEstimate`).
    pub size_based_list_cost_estimate: bool,
    /// The `WatchList` feature gate: a watch that sends initial events needs seats like a list
    /// does.
    pub watch_list: bool,
    /// Whether consistent reads can be served from the watch cache.
    pub consistent_read_from_cache: bool,
}

/// The count and size of a resource's stored objects.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ObjectStatistics {
    /// There are no statistics, for example because an aggregated API server serves the resource.
    Unknown,
    /// The statistics are out of date.
    Stale,
    /// The statistics are current.
    Known {
        /// The number of objects.
        count: u64,
        /// The average object size; 0 if unknown.
        average_bytes: u64,
    },
}

/// Provides the count and size of each resource's stored objects.
pub trait ObjectStatisticsSource: Send + Sync + 'static {
    /// The current statistics of a resource.
    fn object_statistics(&self, api_group: &str, resource: &str) -> ObjectStatistics;
}

/// Reports every resource's statistics as unknown, for a server that does not collect them.
#[derive(Debug, Clone, Copy, Default)]
pub(crate) struct NoObjectStatistics;

impl ObjectStatisticsSource for NoObjectStatistics {
    fn object_statistics(&self, _api_group: &str, _resource: &str) -> ObjectStatistics {
        ObjectStatistics::Unknown
    }
}

/// Estimates the seats that a request needs, from the configuration and the server's state.
pub struct Estimator<'a> {
    /// The feature gates and storage capabilities.
    pub config: EstimatorConfig,
    /// The priority level's cap on the seats of one request, if it has one.
    pub level_max_seats: Option<u64>,
    /// The source of object counts and sizes.
    pub objects: &'a dyn ObjectStatisticsSource,
    /// Returns the number of watches that a write to the target would notify.
    pub interested_watches: &'a dyn Fn(&ResourceTarget<'_>) -> u64,
}

/// A work estimate and the watch count it was based on.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Estimated {
    /// The work estimate.
    pub work: WorkEstimate,
    /// The number of watches that the request would notify. It is set for the verbs `create`,
    /// `update`, `patch` and `delete`, except on `serviceaccounts/token`.
    pub watch_count: Option<u64>,
}

impl From<&Features> for EstimatorConfig {
    fn from(features: &Features) -> Self {
        Self {
            size_based_list_cost_estimate: features.on(Gate::SizeBasedListCostEstimate),
            watch_list: features.on(Gate::WatchList),
            consistent_read_from_cache: true,
        }
    }
}

impl Default for EstimatorConfig {
    fn default() -> Self {
        Self::from(&Features::default())
    }
}

impl WorkEstimate {
    /// The minimum estimate: one seat and no work after the response.
    pub const ONE_SEAT: Self = Self::with_initial_seats(1);

    const fn with_initial_seats(initial_seats: u64) -> Self {
        Self { initial_seats, final_seats: 0, additional_latency: Duration::ZERO }
    }

    /// The larger of the initial and final seats. The request holds this many for its whole
    /// duration, but dispatch from a queue first caps `final_seats` at the level's limit.
    #[must_use]
    pub fn max_seats(&self) -> u64 {
        self.initial_seats.max(self.final_seats)
    }

    /// The work done after the response is sent: the final seats times the additional latency.
    #[must_use]
    pub(crate) fn final_work(&self) -> SeatSeconds {
        if self.additional_latency.is_zero() {
            return SeatSeconds::ZERO;
        }
        SeatSeconds::new(self.final_seats as f64, self.additional_latency)
    }

    /// The total work, assuming that execution takes [`ESTIMATED_SERVICE_DURATION`].
    #[must_use]
    pub(crate) fn total_work(&self) -> SeatSeconds {
        SeatSeconds::estimated(self.initial_seats).plus(self.final_work())
    }
}

impl Estimator<'_> {
    /// Estimates the work of a request. `query` is its raw query string.
    #[must_use]
    pub fn estimate(&self, release: Release, target: &Target<'_>, query: &str) -> Estimated {
        let (work, watch_count) = match target {
            Target::NonResource { .. } => (WorkEstimate::ONE_SEAT, None),
            Target::Resource(resource) => match resource.verb {
                "list" => (self.estimate_list(release, resource, query), None),
                "watch" if self.config.watch_list => {
                    (self.estimate_list(release, resource, query), None)
                }
                "create" | "update" | "patch" | "delete" => self.estimate_mutating(resource),
                _ => (WorkEstimate::ONE_SEAT, None),
            },
        };
        Estimated { work, watch_count }
    }

    /// Returns the maximum number of seats for one request. `of_verb` is the maximum for the
    /// request's verb. If the priority level has a lower maximum, that is returned instead.
    fn seat_cap(&self, of_verb: u64) -> u64 {
        self.level_max_seats.filter(|seats| (1..=of_verb).contains(seats)).unwrap_or(of_verb)
    }
}
