//! The APF controller. It owns the priority levels and the active configuration, and decides when
//! each request may execute. Upstream: `configController`.
//!
//! Classification takes no lock, because the configuration is swapped atomically, and each level
//! has its own lock. Requests of different levels still share the short-lived locks of the
//! server-wide counts of requests and watches.
//!
//! A level that is removed from the configuration first serves its remaining requests. It is then
//! *retired*: it accepts nothing more, and a request that still reaches it is classified again.

mod admission;
#[cfg(test)]
mod edit_tests;
pub(crate) mod incremental;
mod occupation;
mod reconfigure;
mod snapshot;
#[cfg(test)]
mod tests;

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::SystemTime;

use api::time::Clock;
use arc_swap::ArcSwap;
use features::Release;
use parking_lot::Mutex;
use tokio::sync::Notify;

use self::snapshot::ActiveConfig;
use crate::config::LevelInUse;
use crate::digest::{RequestDigest, ResourceTarget};
use crate::estimate::{EstimatorConfig, NoObjectStatistics, ObjectStatisticsSource};
use crate::gate::LevelGate;
use crate::moment::Moment;
use crate::observe::{Observer, Unobserved};
use crate::ratios::{InFlight, LevelRatios, LevelRatiosSnapshot};
use crate::seating::Seating;
use crate::watch_tracker::{WatchRegistration, WatchTracker};

pub use self::admission::{Admitted, Rejected, Request};
pub use self::incremental::IncrementalConfig;
pub use self::occupation::NotOccupied;
pub use self::reconfigure::LevelLimits;
pub use self::snapshot::{Classification, Precedent};

/// The interval between the end of one [`FlowController::adjust`] call and the next.
pub const ADJUSTMENT_PERIOD: std::time::Duration = std::time::Duration::from_secs(10);

/// The settings and dependencies of a [`FlowController`].
pub struct Options {
    /// The server's total seats: the sum of the read-only and mutating in-flight limits (upstream:
    /// ServerCL).
    pub server_concurrency_limit: u32,
    /// The settings of the work estimator.
    pub estimator: EstimatorConfig,
    /// Receives events for metrics.
    pub observer: Arc<dyn Observer>,
    /// Provides object counts and sizes, for estimating the cost of list requests.
    pub objects: Arc<dyn ObjectStatisticsSource>,
}

/// The API Priority and Fairness controller (`configController` in kube-apiserver).
pub struct FlowController {
    options: Options,
    release: Release,
    in_use: ArcSwap<ActiveConfig>,
    levels: Mutex<PriorityLevels>,
    watches: Arc<WatchTracker>,
    in_flight: Arc<InFlight>,
    idle: Arc<Notify>,
    /// The same instant on the monotonic and wall clocks, for converting a [`Moment`] to wall time.
    anchor: (Moment, SystemTime),
}

/// The state of all priority levels. Configuration changes and borrowing adjustments update it.
struct PriorityLevels {
    in_use: BTreeMap<String, LevelInUse>,
    seating: Seating,
    states: BTreeMap<String, LevelState>,
    /// The utilization histograms of removed levels. If a level is recreated with the same name, it
    /// continues to use its old histograms.
    ratios: BTreeMap<String, LevelRatios>,
}

struct LevelState {
    gate: Arc<LevelGate>,
    observer: Arc<dyn crate::observe::LevelObserver>,
}

impl Default for Options {
    fn default() -> Self {
        Self {
            server_concurrency_limit: 600,
            estimator: EstimatorConfig::default(),
            observer: Arc::new(Unobserved),
            objects: Arc::new(NoObjectStatistics),
        }
    }
}

impl FlowController {
    /// Creates a controller with only the mandatory priority levels and FlowSchemas.
    #[must_use]
    pub fn new(options: Options, clock: &dyn Clock) -> Self {
        let start = Moment::now();
        let levels = PriorityLevels {
            in_use: BTreeMap::new(),
            seating: Seating::new(options.server_concurrency_limit.into()),
            states: BTreeMap::new(),
            ratios: BTreeMap::new(),
        };
        let controller = Self {
            options,
            release: Release::default(),
            in_use: ArcSwap::default(),
            levels: Mutex::new(levels),
            watches: Arc::default(),
            in_flight: Arc::new(InFlight::new(start)),
            idle: Arc::default(),
            anchor: (start, clock.now()),
        };
        // No FlowSchema is stored yet, so there are no conditions to write.
        drop(controller.digest(Vec::new(), Vec::new()));
        controller
    }

    /// Sets the emulated Kubernetes version, which affects work estimates.
    #[must_use]
    pub fn in_release(mut self, release: Release) -> Self {
        self.release = release;
        self
    }

    /// Finds the FlowSchema and priority level of a request, without queuing it or taking seats.
    #[must_use]
    pub fn classify(&self, digest: &RequestDigest<'_>) -> Option<Classification> {
        self.in_use.load().classify(digest, None).map(|(_, classification)| classification)
    }

    /// Waits until a deleted priority level has finished its remaining requests. The caller should
    /// then call [`Self::digest`] or `IncrementalConfig::apply`, which remove the level.
    pub async fn unwanted_level_idle(&self) {
        self.idle.notified().await;
    }

    /// Registers a watch until the returned guard is dropped. Call it when the watch is dispatched.
    /// The work estimate of a write grows with the number of registered watches that it notifies.
    /// `required_node_name` is the `spec.nodeName` that the watch's field selector requires.
    /// Returns `None` for a watch of one node's pods, which is not counted.
    #[must_use]
    pub fn register_watch(
        &self,
        target: &ResourceTarget<'_>,
        required_node_name: Option<&str>,
    ) -> Option<WatchRegistration> {
        self.watches.register(target, required_node_name)
    }

    /// The server-wide counts of waiting and executing requests, split into read-only and mutating.
    #[must_use]
    pub fn in_flight(&self) -> &Arc<InFlight> {
        &self.in_flight
    }

    /// Snapshots of the utilization histograms of all current and removed levels, sorted by name.
    #[must_use]
    pub fn level_ratios(&self) -> Vec<LevelRatiosSnapshot> {
        let now = Moment::now();
        let levels = self.levels.lock();
        let mut all = levels.ratios.clone();
        all.extend(levels.states.iter().map(|(name, state)| (name.clone(), state.gate.ratios())));
        all.into_iter().map(|(name, ratios)| ratios.snapshot(now, &name)).collect()
    }

    /// Reports each level's current virtual time, and the virtual times of its last dispatch, to
    /// the metrics observer. Call this before the metrics are scraped.
    pub fn tell_progress(&self) {
        for (_, gate) in self.gates() {
            gate.report_virtual_time_metrics();
        }
    }

    pub(crate) fn wall_time(&self, instant: Moment) -> SystemTime {
        self.anchor.1 + instant.since(self.anchor.0)
    }

    pub(crate) fn gates(&self) -> Vec<(String, Arc<LevelGate>)> {
        let levels = self.levels.lock();
        let gates = levels.states.iter();
        gates.map(|(name, state)| (name.clone(), Arc::clone(&state.gate))).collect()
    }
}
