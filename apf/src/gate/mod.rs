//! A *gate* makes a priority level usable from async tasks. It puts a lock around the [`Level`]
//! state machine, and wakes queued requests when they are dispatched.
//!
//! Each level has one lock, held for microseconds and never across an await. A queued request waits
//! on a oneshot channel that fires on dispatch. Drop guards ensure that a request leaves its queue
//! and frees its [`Seats`] exactly once, even if its task is cancelled or panics.
//!
//! Contention: the time for which a request holds the lock grows linearly with `handSize` and with
//! the number of non-empty queues. Cancelling a request takes time linear in the length of its
//! queue. Adding or dumping queues takes time linear in the number of queues.

mod flow;
mod guards;
mod no_seats;
#[cfg(test)]
mod tests;

use std::sync::Arc;

use parking_lot::{Mutex, MutexGuard};
use tokio::sync::{Notify, oneshot};

use crate::classify::DistinguisherMethod;
use crate::estimate::WorkEstimate;
use crate::integrator::SeatDemandStatistics;
use crate::level::Level;
use crate::moment::Moment;
use crate::observe::LevelObserver;
use crate::queueset::{
    Arrival, Arrived, Configuration, Effect, Effects, Finished, QueueSet, RejectReason, RequestId,
    Snapshot,
};
use crate::ratios::{InFlight, LevelRatios, Phase};
use crate::seating::Allotment;

pub(crate) use self::flow::{NameAndUid, RequestAttributes, SchemaAndLevel};
pub use self::flow::{RequestDescription, RequestDetails};
pub use self::guards::Seats;
pub(crate) use self::guards::{QueueTicket, RequestHandle};

/// The thread-safe wrapper of one priority level. A request calls [`submit`](Self::submit) to get
/// seats or a place in a queue, and gives them up by dropping the returned guard.
#[repr(C)] // Keeps the lock near the `Arc`'s refcount for cache locality: requests write both.
pub(crate) struct LevelGate {
    state: Mutex<GateState>,
    listeners: GateListeners,
    name: String,
}

/// Everything that a `LevelGate` reports to: the level's metrics, the server-wide request counts
/// and the controller.
pub(crate) struct GateListeners {
    pub(crate) observer: Arc<dyn LevelObserver>,
    pub(crate) in_flight: Arc<InFlight>,
    /// Notified when the level has been deleted and has no requests left.
    pub(crate) idle: Arc<Notify>,
}

#[repr(C)] // The fields that every request writes come first, to share cache lines.
struct GateState {
    level: Level<TrackedRequest>,
    stage: RemovalStage,
    no_seats: no_seats::NoSeatsWarning,
}

/// The stages that a priority level goes through when it is removed.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum RemovalStage {
    Active,
    /// Removed from the configuration, and draining its requests.
    Quiescing,
    /// The level has drained, and the controller has dropped it. A request that still reaches it
    /// must be classified again.
    Retired,
}

/// The data that a `LevelGate` keeps for each waiting or executing request.
struct TrackedRequest {
    attributes: RequestAttributes,
    arrived: Moment,
    /// Wakes the waiting task on dispatch.
    dispatched: Option<oneshot::Sender<()>>,
}

/// The result of submitting a request to a priority level.
pub(crate) enum SubmitOutcome {
    Executing(Seats),
    Waiting(QueueTicket),
    /// Rejected, with the `Retry-After` in seconds.
    Rejected(RejectReason, u64),
}

/// The priority level has been removed, so the request must be classified again.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct LevelRetired;

impl LevelGate {
    pub(crate) fn new(
        name: &str,
        configuration: Configuration,
        ratios: LevelRatios,
        listeners: GateListeners,
    ) -> Self {
        let level = Level::with_ratios(Moment::now(), configuration, ratios);
        let state = GateState {
            level,
            stage: RemovalStage::Active,
            no_seats: no_seats::NoSeatsWarning::default(),
        };
        Self { state: Mutex::new(state), listeners, name: name.to_owned() }
    }

    /// Dispatches, queues or rejects a request. `hash` is the hash of the request's flow, which
    /// determines the queues that it may join.
    pub(crate) fn submit(
        self: &Arc<Self>,
        now: Moment,
        attributes: RequestAttributes,
        hash: u64,
        work: WorkEstimate,
    ) -> Result<SubmitOutcome, LevelRetired> {
        let mut state = self.state.lock();
        if state.stage == RemovalStage::Retired {
            return Err(LevelRetired);
        }

        let data = TrackedRequest { attributes, arrived: now, dispatched: None };
        let level = &mut state.level;
        let effects = &mut Effects::new();
        let entered = match level.arrive(now, Arrival { work, hash, data }, effects) {
            Arrived::Executing(id) => {
                SubmitOutcome::Executing(Seats::new(RequestHandle { gate: Arc::clone(self), id }))
            }
            Arrived::Queued(id) => {
                let (sender, receiver) = oneshot::channel();
                if let Some(request) = level.data_mut(id) {
                    request.dispatched = Some(sender);
                }
                SubmitOutcome::Waiting(QueueTicket::new(
                    RequestHandle { gate: Arc::clone(self), id },
                    receiver,
                ))
            }
            Arrived::Rejected(reason, request) => {
                let observer = request.attributes.flow.observer();
                observer.rejected(reason);
                observer.waited(std::time::Duration::ZERO, false);
                SubmitOutcome::Rejected(reason, level.note_rejection(now))
            }
        };

        self.report_and_unlock(state, now, effects);
        Ok(entered)
    }

    /// Removes a request from its queue and returns its `Retry-After` in seconds. Returns `None` if
    /// the request has been dispatched in the meantime.
    fn cancel(&self, id: RequestId) -> Option<u64> {
        let now = Moment::now();
        let mut state = self.state.lock();
        let level = &mut state.level;
        let effects = &mut Effects::new();
        // `cancel` does not return the request's seats, so derive them from the change in the
        // total.
        let seats_before = level.totals().seats_waiting;
        let cancelled = level.cancel(now, id, effects);
        if let Some(request) = &cancelled {
            let seats = seats_before - level.totals().seats_waiting;
            let observer = request.attributes.flow.observer();
            observer.rejected(RejectReason::TimeOut);
            observer.dequeued(seats);
            // kube-apiserver labels this wait `execute="true"` although the request never executes.
            observer.waited(now.since(request.arrived), true);
            self.listeners.in_flight.decrement(now, Phase::Waiting, request.attributes.kind);
        }
        let retry_after_seconds = cancelled.map(|_| level.note_rejection(now));
        self.report_and_unlock(state, now, effects);
        retry_after_seconds
    }

    /// Ends a request's execution and frees its seats, now or after its additional latency.
    fn finish(self: &Arc<Self>, now: Moment, id: RequestId) {
        let mut state = self.state.lock();
        let level = &mut state.level;
        let effects = &mut Effects::new();
        if let Some((request, started)) = level.queue_set.executing_request(id) {
            let RequestAttributes { flow, kind, execution, .. } = &request.attributes;
            flow.observer().executed(*execution, now.since(started));
            self.listeners.in_flight.decrement(now, Phase::Executing, *kind);
        }
        let finished = level.finish(now, id, effects);
        self.report_and_unlock(state, now, effects);
        if let Finished::Lingering { until } = finished {
            self.free_seats_at(until);
        }
    }

    /// Schedules the seats of a finished request to be freed at `until`. A write keeps its seats
    /// for a while after the response, to account for the work of notifying watchers.
    fn free_seats_at(self: &Arc<Self>, until: Moment) {
        let gate = Arc::clone(self);
        match tokio::runtime::Handle::try_current() {
            Ok(runtime) => {
                // The task is detached and ends on its own.
                drop(runtime.spawn(async move {
                    tokio::time::sleep_until(until.instant()).await;
                    gate.free_lingering_seats(Moment::now());
                }));
            }
            // Without a runtime there are no timers, so free the seats now.
            Err(_) => gate.free_lingering_seats(until),
        }
    }

    /// Frees the seats that finished requests were due to hold until `now`, and dispatches waiting
    /// requests into the freed seats.
    fn free_lingering_seats(&self, now: Moment) {
        let mut state = self.state.lock();
        let level = &mut state.level;
        let effects = &mut Effects::new();
        level.advance(now, effects);
        self.report_and_unlock(state, now, effects);
    }

    /// Updates the metrics and wakes tasks according to `effects`, then releases the lock. Every
    /// method that changes the queue set releases the lock by calling this.
    fn report_and_unlock(
        &self,
        mut state: MutexGuard<'_, GateState>,
        now: Moment,
        effects: &Effects<TrackedRequest>,
    ) {
        let GateState { level: Level { queue_set, .. }, stage, no_seats } = &mut *state;
        for effect in effects {
            self.report_effect(effect, queue_set, now);
        }
        let drained = *stage == RemovalStage::Quiescing && queue_set.is_idle();
        let warning = no_seats.take_due_warning(now, queue_set.totals().waiting);
        drop(state);
        if let Some(cause) = warning {
            cause.log(&self.name);
        }
        if drained {
            self.listeners.idle.notify_one();
        }
    }

    /// Records one queue set event in the metrics. If a request was dispatched, this also wakes its
    /// task.
    fn report_effect(
        &self,
        effect: &Effect<TrackedRequest>,
        queue_set: &mut QueueSet<TrackedRequest>,
        now: Moment,
    ) {
        match *effect {
            Effect::Enqueued { id, queue_length } => {
                // If the request was enqueued and dispatched in one operation, it is not counted as
                // waiting.
                let waits = queue_set.is_waiting(id);
                let Some((request, seats)) = queue_set.data_and_seats(id) else { return };
                let observer = request.attributes.flow.observer();
                // `queued` records the queue's length, and `enqueued` counts a waiting request.
                observer.queued(queue_length);
                if waits {
                    observer.enqueued(seats);
                    self.listeners.in_flight.increment(
                        now,
                        Phase::Waiting,
                        request.attributes.kind,
                    );
                }
            }
            Effect::Dispatched { id, seats_waited_for, seats } => {
                let exempt = queue_set.is_exempt();
                if let Some(request) = queue_set.data_mut(id) {
                    self.report_dispatched(request, seats_waited_for, seats, exempt, now);
                }
            }
            Effect::SeatsFreed { ref data, seats } => {
                data.attributes.flow.observer().seats_freed(seats);
            }
            Effect::NotAccommodated { id } => {
                if let Some(request) = queue_set.data_mut(id) {
                    request.attributes.flow.observer().not_accommodated();
                }
            }
            Effect::EpochAdvanced { success } => self.listeners.observer.epoch_advanced(success),
        }
    }

    /// Records in the metrics that a request began to execute, and wakes its task if it was queued.
    /// `seats_waited_for` is `None` if the level was not queuing when the request arrived.
    fn report_dispatched(
        &self,
        request: &mut TrackedRequest,
        seats_waited_for: Option<u64>,
        seats: u64,
        exempt: bool,
        now: Moment,
    ) {
        let observer = request.attributes.flow.observer();
        let in_flight = &self.listeners.in_flight;
        let kind = request.attributes.kind;

        match (seats_waited_for, request.dispatched.take()) {
            // The request has waited, and now moves from the waiting to the executing phase.
            (Some(queued_seats), Some(sender)) => {
                observer.dequeued(queued_seats);
                in_flight.move_to_executing(now, kind);
                // Sending does not fail, because a `QueueTicket` removes its request from the queue
                // before it drops the receiver.
                let _gone = sender.send(());
            }
            // The request was enqueued and dispatched in the same call, so it never waited.
            (Some(_), None) => in_flight.record_immediate_dispatch(now, kind),
            (None, _) => in_flight.increment(now, Phase::Executing, kind),
        }

        if !exempt {
            observer.waited(now.since(request.arrived), true);
        }
        observer.dispatched(seats);
    }

    /// Returns the statistics of seat demand since the last borrowing adjustment, and starts a new
    /// measurement period.
    pub(crate) fn end_period(&self) -> SeatDemandStatistics {
        let now = Moment::now();
        self.state.lock().level.end_period(now)
    }

    /// Applies new limits and queue settings. `denominator` is the number of seats that the
    /// utilization metrics treat as 100%.
    pub(crate) fn reconfigure(&self, allotment: &Allotment, denominator: u64) {
        let now = Moment::now();
        let mut state = self.state.lock();
        state.no_seats.set_limits(allotment.limits.nominal, allotment.current);
        let level = &mut state.level;
        let effects = &mut Effects::new();
        level.reconfigure(now, allotment.configuration(), effects);
        let waiting = level.queue_set.waiting_capacity();
        level.ratios.set_denominators(now, waiting, denominator);
        self.report_and_unlock(state, now, effects);
    }

    /// Sets whether the level is part of the configuration. An inactive level still serves its
    /// remaining requests, and notifies the controller when it has none left.
    pub(crate) fn set_active(&self, active: bool) {
        let stage = if active { RemovalStage::Active } else { RemovalStage::Quiescing };
        let now = Moment::now();
        let mut state = self.state.lock();
        state.stage = stage;
        self.report_and_unlock(state, now, &Effects::new());
    }

    /// If the level has no requests, permanently closes it to new ones and returns `true`.
    pub(crate) fn retire_if_idle(&self) -> bool {
        let mut state = self.state.lock();
        let idle = state.level.queue_set.is_idle();
        if idle {
            state.stage = RemovalStage::Retired;
            self.report_virtual_time_metrics_locked(&state);
        }
        idle
    }

    /// Reports the level's current virtual time, and the virtual times of its last dispatch, to the
    /// metrics observer.
    pub(crate) fn report_virtual_time_metrics(&self) {
        self.report_virtual_time_metrics_locked(&self.state.lock());
    }

    /// Like [`Self::report_virtual_time_metrics`], for a caller that already holds the lock.
    fn report_virtual_time_metrics_locked(&self, state: &GateState) {
        self.listeners.observer.progressed(state.level.queue_set.progress());
        if let Some(order) = state.level.queue_set.order() {
            self.listeners.observer.ordered(order);
        }
    }

    /// The histograms of the level's seat demand and utilization.
    pub(crate) fn ratios(&self) -> LevelRatios {
        self.state.lock().level.ratios.clone()
    }

    /// The state of the level and its queues, for dumps.
    pub(crate) fn debug_state(&self) -> LevelDebugState {
        let state = self.state.lock();
        LevelDebugState {
            snapshot: state.level.queue_set.snapshot(),
            idle: state.level.queue_set.is_idle(),
            quiescing: state.stage == RemovalStage::Quiescing,
        }
    }

    /// Snapshots of the waiting and executing requests, for dumps.
    pub(crate) fn requests(&self) -> Vec<DumpedRequest> {
        let state = self.state.lock();
        let views = state.level.queue_set.requests().into_iter().map(|view| DumpedRequest {
            flow: Arc::clone(&view.data.attributes.flow),
            distinguished: view.data.attributes.distinguished,
            details: Arc::clone(&view.data.attributes.details),
            queue: view.queue,
            position: view.position,
            arrived: view.arrived,
            started: view.started,
            work: view.work,
        });
        views.collect()
    }
}

pub(crate) struct LevelDebugState {
    pub(crate) snapshot: Snapshot,
    pub(crate) idle: bool,
    pub(crate) quiescing: bool,
}

/// A snapshot of a waiting or executing request.
pub(crate) struct DumpedRequest {
    pub(crate) flow: Arc<SchemaAndLevel>,
    pub(crate) distinguished: DistinguisherMethod,
    pub(crate) details: Arc<dyn RequestDetails>,
    pub(crate) queue: Option<usize>,
    pub(crate) position: Option<usize>,
    pub(crate) arrived: Moment,
    pub(crate) started: Option<Moment>,
    pub(crate) work: WorkEstimate,
}
