//! Fair queuing in virtual time for one priority level. Upstream: `queueSet`.
//!
//! *Virtual time* (`progress`, or R in kube-apiserver) measures how much work, in seat-seconds,
//! each active queue would have received if the seats were shared perfectly evenly. A request's
//! *virtual start time* and *virtual finish time* say when it would run under such ideal sharing.
//! The request with the earliest virtual finish time is dispatched first.
//!
//! A finished request is *lingering* if it still holds its seats. Writes linger for the
//! `additional_latency` of their work estimate, to account for notifying watchers.
//!
//! This module reads no clock and wakes no task. Callers pass in the time, and get back [`Effects`]
//! that tell them which tasks to wake.
//!
//! kube-apiserver has three quirks here. First, when it reduces a request's `final_seats` on
//! dispatch, it subtracts only the reduced number from the count of waiting seats, so that count
//! drifts upwards. We subtract the original number.
//!
//! Second, after it removes a queue, a lingering request can still hold that queue's index and
//! cause an unrelated queue to be removed. We clear the index in such requests.
//!
//! Third, the subtraction behind the metric `next_discounted_s_bounds` can underflow and wrap. We
//! keep that behaviour, because it affects only the metric.

mod arrival;
mod completion;
mod dispatch;
mod effect;
mod inspect;
mod non_empty;
mod queue;
mod reconfigure;
mod request;
mod slab;
#[cfg(test)]
mod tests;

use std::collections::BTreeMap;

use self::non_empty::NonEmptyQueues;
use self::queue::FairQueue;
use self::request::{QueueRef, RequestEntry, RequestPhase};
use self::slab::Slab;
use crate::moment::Moment;
use crate::seat_seconds::SeatSeconds;
use crate::shuffle_shard::Dealer;

pub use self::arrival::{Arrival, Arrived};
pub use self::completion::Finished;
pub use self::effect::{Bounds, DispatchOrder, Effect, Effects, RejectReason};
pub use self::inspect::{QueueView, RequestView, Snapshot};
pub use self::queue::WaitingSums;
pub use self::slab::RequestId;

/// How a queue set handles arriving requests.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Intake {
    /// Every request executes immediately.
    Exempt,
    /// Requests are rejected when too few seats are free.
    Reject,
    /// Requests wait in queues when too few seats are free.
    Queue {
        /// Selects the queues that each flow may join, and also holds the configured number of
        /// queues.
        dealer: Dealer,
        /// How many requests may wait in a queue while all seats are taken.
        queue_length_limit: u64,
    },
}

/// The configuration of a queue set.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Configuration {
    /// How arriving requests are handled.
    pub intake: Intake,
    /// The number of seats (upstream: CurrentCL). An exempt level ignores it.
    pub concurrency_limit: u64,
}

/// The counters of a queue set.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct Totals {
    /// Waiting requests.
    pub waiting: u64,
    /// Executing requests.
    pub executing: u64,
    /// The number of seats in use, including seats that finished requests have not freed yet.
    pub seats_in_use: u64,
    /// The total number of seats that the waiting requests need.
    pub seats_waiting: u64,
    /// Requests that have been dispatched so far.
    pub dispatched: u64,
    /// The number of requests rejected so far. This includes the requests counted in `cancelled`.
    pub rejected: u64,
    /// Requests that timed out or were cancelled in a queue so far.
    pub cancelled: u64,
}

/// The queues and requests of one priority level. `T` is the caller's data for each request.
#[derive(Debug)]
// The field order matters for performance. Fields that every request writes are adjacent, so that
// as few cache lines as possible move between CPU cores from one request to the next.
#[repr(C)]
pub struct QueueSet<T> {
    totals: Totals,
    active_queues: u64,
    /// The sum of `seats_in_use` over all queues. Unlike `totals.seats_in_use`, it does not count
    /// requests that belong to no queue.
    queues_seats_in_use: u64,
    progress: SeatSeconds,
    synced: Moment,
    /// The index of the queue that the last dispatched request came from, for breaking ties
    /// round-robin. Removing queue 0 can make it -1.
    robin_index: isize,
    enqueues: u64,
    requests: Slab<RequestEntry<T>>,
    /// The virtual times that fair queuing compared at the last dispatch, kept for metrics.
    order: Option<DispatchOrder>,
    /// The indexes of the queues that have waiting requests.
    non_empty: NonEmptyQueues,
    lingering: BTreeMap<(Moment, u64), RequestId>,
    lingering_counter: u64,
    /// The most recently configured queue length limit. The utilization metrics still need it after
    /// the level switches from `Queue` to `Reject`.
    queue_length_limit: u64,
    configuration: Configuration,
    queues: Vec<FairQueue>,
}

impl<T> QueueSet<T> {
    /// An empty queue set.
    #[must_use]
    pub fn new(now: Moment, configuration: Configuration) -> Self {
        let mut set = Self {
            configuration,
            queue_length_limit: 0,
            requests: Slab::new(),
            queues: Vec::new(),
            non_empty: NonEmptyQueues::default(),
            active_queues: 0,
            queues_seats_in_use: 0,
            totals: Totals::default(),
            lingering: BTreeMap::new(),
            lingering_counter: 0,
            progress: SeatSeconds::ZERO,
            synced: now,
            robin_index: 0,
            enqueues: 0,
            order: None,
        };
        set.set_configuration(configuration);
        set
    }

    /// Whether no request is waiting or executing. Finished requests may still hold seats.
    #[must_use]
    pub fn is_idle(&self) -> bool {
        self.totals.waiting == 0 && self.totals.executing == 0
    }

    /// The counts of requests and seats.
    #[must_use]
    pub const fn totals(&self) -> &Totals {
        &self.totals
    }

    /// The virtual time as of the last operation.
    #[must_use]
    pub const fn progress(&self) -> SeatSeconds {
        self.progress
    }

    /// The virtual times that fair queuing compared at the last dispatch, for metrics.
    #[must_use]
    pub const fn order(&self) -> Option<&DispatchOrder> {
        self.order.as_ref()
    }

    /// Returns the data that the caller attached to a request.
    pub fn data_mut(&mut self, id: RequestId) -> Option<&mut T> {
        self.requests.get_mut(id).map(|request| &mut request.data)
    }

    /// Returns the data that the caller attached to a request, and the number of seats that the
    /// request needs.
    pub(crate) fn data_and_seats(&self, id: RequestId) -> Option<(&T, u64)> {
        self.requests.get(id).map(|request| (&request.data, request.work.max_seats()))
    }

    /// The caller's data and the dispatch time of an executing request.
    pub(crate) fn executing_request(&self, id: RequestId) -> Option<(&T, Moment)> {
        let request = self.requests.get(id)?;
        match request.phase {
            RequestPhase::Executing { started } => Some((&request.data, started)),
            RequestPhase::Waiting | RequestPhase::Lingering => None,
        }
    }

    /// Whether the level is exempt from concurrency limits.
    #[must_use]
    pub fn is_exempt(&self) -> bool {
        self.configuration.intake == Intake::Exempt
    }

    /// The next time at which a finished request's seats are due to be freed. The caller must call
    /// [`Self::advance`] then.
    #[must_use]
    pub fn next_event(&self) -> Option<Moment> {
        self.lingering.keys().next().map(|(at, _)| *at)
    }

    /// Advances virtual time to `now` (kube-apiserver's `syncTimeLocked`).
    fn sync_virtual_time(&mut self, now: Moment, effects: &mut Effects<T>) {
        let elapsed_nanos = now.nanos_since(self.synced);
        self.synced = self.synced.max(now);
        if self.active_queues == 0 || elapsed_nanos == 0 {
            return;
        }
        let requested = self.queues_seats_in_use + self.totals.seats_waiting;
        let seats = requested.min(self.configuration.concurrency_limit);
        let rate = seats as f64 / self.active_queues as f64;
        self.progress = self.progress.plus(SeatSeconds::from_nanos(rate, elapsed_nanos as f64));
        if self.progress >= SeatSeconds::EPOCH_END {
            let success = self.rewind_virtual_times();
            effects.push(Effect::EpochAdvanced { success });
        }
    }

    /// Subtracts a constant from all virtual times to keep them from overflowing (kube-apiserver's
    /// `advanceEpoch`). Returns `false` if any subtraction underflowed.
    fn rewind_virtual_times(&mut self) -> bool {
        let mut success = self.progress.rewind();
        for queue in &mut self.queues {
            if queue.is_active() {
                success &= queue.next_dispatch.rewind();
            } else {
                queue.next_dispatch = SeatSeconds::ZERO;
            }
        }
        for request in self.requests.values_mut() {
            if let Some(arrival) = request.virtual_arrival_time_if_waiting() {
                success &= arrival.rewind();
            }
        }
        success
    }

    /// Applies `change` to a queue and updates the aggregates over all queues.
    fn change_queue<R>(
        &mut self,
        index: usize,
        change: impl FnOnce(&mut FairQueue) -> R,
    ) -> Option<R> {
        let queue = self.queues.get_mut(index)?;
        let was_active = queue.is_active();
        let had_seats = queue.seats_in_use;
        let was_non_empty = !queue.waiting.is_empty();
        let result = change(queue);
        self.active_queues += u64::from(queue.is_active());
        self.active_queues -= u64::from(was_active);
        self.queues_seats_in_use += queue.seats_in_use;
        self.queues_seats_in_use -= had_seats;
        match (was_non_empty, !queue.waiting.is_empty()) {
            (false, true) => self.non_empty.insert(index),
            (true, false) => self.non_empty.remove(index),
            (false, false) | (true, true) => {}
        }
        Some(result)
    }

    /// Ensures that a queue's virtual start time is not before the arrival of its oldest request.
    /// Otherwise a flow could save up credit for seats that it did not use (kube-apiserver's
    /// `boundNextDispatchLocked`).
    fn clamp_virtual_start_time(&mut self, index: usize) {
        let Some(queue) = self.queues.get_mut(index) else { return };
        let oldest = queue.waiting.front().and_then(|id| self.requests.get(*id));
        if let Some(oldest) = oldest {
            queue.next_dispatch = queue.next_dispatch.max(oldest.arrival_progress);
        }
    }

    /// Whether a request that needs `seats` seats can execute now (kube-apiserver's
    /// `canAccommodateSeatsLocked`). If it needs more than the level's limit, it can start only
    /// when no other request is executing.
    fn can_accommodate_seats(&self, seats: u64) -> bool {
        let limit = self.configuration.concurrency_limit;
        if self.configuration.intake == Intake::Exempt {
            true
        } else if seats > limit {
            self.totals.executing == 0
        } else {
            self.totals.seats_in_use + seats <= limit
        }
    }
}
