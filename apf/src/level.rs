//! The runtime state of a priority level: its queue set, seat demand and `Retry-After`.
//! Upstream: `priorityLevelState`.
//!
//! This module never reads the clock: callers pass in the time. That lets both the server (through
//! [`crate::gate`], which adds locking) and the simulator's event loop use it.

use crate::integrator::SeatDemandStatistics;
use crate::moment::Moment;
use crate::queueset::{
    Arrival, Arrived, Configuration, Effects, Finished, QueueSet, RequestId, Totals,
};
use crate::ratios::LevelRatios;
use crate::retry_after::RetryAfter;

/// The state of a priority level. `T` is the caller's data for each request.
#[derive(Debug)]
#[repr(C)] // The fields that every request writes come first, to share cache lines.
pub struct Level<T> {
    pub(crate) ratios: LevelRatios,
    pub(crate) queue_set: QueueSet<T>,
    demand: SeatDemandStatistics,
    retry_after: RetryAfter,
    started: Moment,
}

impl<T> Level<T> {
    /// Creates a level without requests.
    #[must_use]
    pub fn new(now: Moment, configuration: Configuration) -> Self {
        Self::with_ratios(now, configuration, LevelRatios::new(now))
    }

    /// Creates a level with the given utilization histograms, which may come from a removed level
    /// of the same name.
    pub(crate) fn with_ratios(
        now: Moment,
        configuration: Configuration,
        ratios: LevelRatios,
    ) -> Self {
        Self {
            ratios,
            queue_set: QueueSet::new(now, configuration),
            demand: SeatDemandStatistics::default(),
            retry_after: RetryAfter::default(),
            started: now,
        }
    }

    /// The queue set's counters.
    #[must_use]
    pub const fn totals(&self) -> &Totals {
        self.queue_set.totals()
    }

    /// Returns the data that the caller attached to a request.
    pub fn data_mut(&mut self, id: RequestId) -> Option<&mut T> {
        self.queue_set.data_mut(id)
    }

    /// Dispatches, queues or rejects a new request. See [`QueueSet::arrive`].
    pub fn arrive(
        &mut self,
        now: Moment,
        arrival: Arrival<T>,
        effects: &mut Effects<T>,
    ) -> Arrived<T> {
        self.update_queue_set(now, |queue_set| queue_set.arrive(now, arrival, effects))
    }

    /// Removes a waiting request from its queue. See [`QueueSet::cancel`].
    pub fn cancel(&mut self, now: Moment, id: RequestId, effects: &mut Effects<T>) -> Option<T> {
        self.update_queue_set(now, |queue_set| queue_set.cancel(now, id, effects))
    }

    /// Ends a request's execution. See [`QueueSet::finish`].
    pub fn finish(&mut self, now: Moment, id: RequestId, effects: &mut Effects<T>) -> Finished {
        self.update_queue_set(now, |queue_set| queue_set.finish(now, id, effects))
    }

    /// Frees the seats that finished requests were due to hold until `now`. See
    /// [`QueueSet::advance`].
    pub fn advance(&mut self, now: Moment, effects: &mut Effects<T>) {
        self.update_queue_set(now, |queue_set| queue_set.advance(now, effects));
    }

    /// Applies new limits and queue settings. See [`QueueSet::reconfigure`].
    pub fn reconfigure(
        &mut self,
        now: Moment,
        configuration: Configuration,
        effects: &mut Effects<T>,
    ) {
        self.update_queue_set(now, |queue_set| queue_set.reconfigure(now, configuration, effects));
    }

    /// Records a 429 response and returns its `Retry-After` in seconds.
    pub(crate) fn note_rejection(&mut self, now: Moment) -> u64 {
        let second = now.since(self.started).as_secs();
        self.retry_after.record_drop(second.cast_signed());
        self.retry_after.seconds().unsigned_abs()
    }

    /// Updates and returns the statistics of seat demand, and starts a new measurement period.
    /// Called at each borrowing adjustment.
    pub fn end_period(&mut self, now: Moment) -> SeatDemandStatistics {
        self.demand.update(&self.ratios.end_period(now));
        self.demand
    }

    /// Changes the queue set, and then records its new totals as the level's demand and
    /// utilization.
    fn update_queue_set<R>(
        &mut self,
        now: Moment,
        change: impl FnOnce(&mut QueueSet<T>) -> R,
    ) -> R {
        let result = change(&mut self.queue_set);
        self.ratios.record_totals(now, self.queue_set.totals());
        result
    }
}
