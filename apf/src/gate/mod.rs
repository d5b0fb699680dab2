//! The gate of a priority level: the shell around its [`Level`].
//!
//! One lock for each level, held for microseconds and never across an await. Requests wait without
//! a thread, on a channel that their dispatch answers; a ticket leaves the queue and [`Seats`]
//! are freed exactly once, whatever becomes of the task that holds them.

mod flow;
mod pass;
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

pub(crate) use self::flow::{Flow, NameAndUid, Visitor};
pub use self::flow::{RequestDescription, RequestDetails};
pub use self::pass::Seats;
pub(crate) use self::pass::{Pass, Ticket};

/// The gate of a priority level.
#[repr(C)] // The lock next to the reference count: every request writes both.
pub(crate) struct Gate {
    state: Mutex<State>,
    surroundings: Surroundings,
}

/// Who hears of what happens at a gate.
pub(crate) struct Surroundings {
    pub(crate) observer: Arc<dyn LevelObserver>,
    pub(crate) in_flight: Arc<InFlight>,
    /// Told when the level is idle and no longer wanted.
    pub(crate) idle: Arc<Notify>,
}

#[repr(C)] // What every request writes comes first.
struct State {
    level: Level<Guest>,
    standing: Standing,
}

/// Whether a level is wanted.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Standing {
    Wanted,
    /// It only has requests to finish.
    Quiescing,
    /// It is out of use for good: whoever still comes has to be classified anew.
    Retired,
}

/// A request inside.
struct Guest {
    visitor: Visitor,
    arrived: Moment,
    /// Answers the task that waits.
    dispatched: Option<oneshot::Sender<()>>,
}

/// What became of a visitor.
pub(crate) enum Entered {
    Executing(Seats),
    Waiting(Ticket),
    /// Its client should try again after so many seconds.
    Rejected(RejectReason, u64),
}

/// The level is out of use; the visitor has to be classified anew.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Retired;

impl Gate {
    pub(crate) fn new(
        configuration: Configuration,
        ratios: LevelRatios,
        surroundings: Surroundings,
    ) -> Self {
        let level = Level::with_ratios(Moment::now(), configuration, ratios);
        Self { state: Mutex::new(State { level, standing: Standing::Wanted }), surroundings }
    }

    /// Takes a request in, or not.
    pub(crate) fn enter(
        self: &Arc<Self>,
        now: Moment,
        visitor: Visitor,
        hash: u64,
        work: WorkEstimate,
    ) -> Result<Entered, Retired> {
        let mut state = self.state.lock();
        if state.standing == Standing::Retired {
            return Err(Retired);
        }
        let data = Guest { visitor, arrived: now, dispatched: None };
        let (level, effects) = (&mut state.level, &mut Effects::new());
        let entered = match level.arrive(now, Arrival { work, hash, data }, effects) {
            Arrived::Executing(id) => {
                Entered::Executing(Seats::new(Pass { gate: Arc::clone(self), id }))
            }
            Arrived::Queued(id) => {
                let (sender, receiver) = oneshot::channel();
                if let Some(guest) = level.data_mut(id) {
                    guest.dispatched = Some(sender);
                }
                Entered::Waiting(Ticket::new(Pass { gate: Arc::clone(self), id }, receiver))
            }
            Arrived::Rejected(reason, guest) => {
                let observer = guest.visitor.flow.observer();
                observer.rejected(reason);
                observer.waited(std::time::Duration::ZERO, false);
                Entered::Rejected(reason, level.note_rejection(now))
            }
        };
        self.settle(state, now, effects);
        Ok(entered)
    }

    /// Takes a request out of its queue; `None` if it executes by now. Otherwise its client, if it
    /// is still there, should try again after so many seconds.
    fn cancel(&self, id: RequestId) -> Option<u64> {
        let now = Moment::now();
        let mut state = self.state.lock();
        let (level, effects) = (&mut state.level, &mut Effects::new());
        let seats_before = level.totals().seats_waiting;
        let cancelled = level.cancel(now, id, effects);
        if let Some(guest) = &cancelled {
            let seats = seats_before - level.totals().seats_waiting;
            let observer = guest.visitor.flow.observer();
            observer.rejected(RejectReason::TimeOut);
            observer.dequeued(seats);
            // That it counts as executed is a quirk of kube-apiserver.
            observer.waited(now.since(guest.arrived), true);
            self.surroundings.in_flight.leave(now, Phase::Waiting, guest.visitor.kind);
        }
        let retry_after_seconds = cancelled.map(|_| level.note_rejection(now));
        self.settle(state, now, effects);
        retry_after_seconds
    }

    /// Ends the main phase of a request.
    fn finish(self: &Arc<Self>, now: Moment, id: RequestId) {
        let mut state = self.state.lock();
        let (level, effects) = (&mut state.level, &mut Effects::new());
        if let Some((guest, started)) = level.queue_set.executing(id) {
            let Visitor { flow, kind, execution, .. } = &guest.visitor;
            flow.observer().executed(*execution, now.since(started));
            self.surroundings.in_flight.leave(now, Phase::Executing, *kind);
        }
        let finished = level.finish(now, id, effects);
        self.settle(state, now, effects);
        if let Finished::Lingering { until } = finished {
            self.free_seats_at(until);
        }
    }

    fn free_seats_at(self: &Arc<Self>, until: Moment) {
        let gate = Arc::clone(self);
        match tokio::runtime::Handle::try_current() {
            Ok(runtime) => {
                // Nobody waits for this task: it ends by itself.
                drop(runtime.spawn(async move {
                    tokio::time::sleep_until(until.instant()).await;
                    gate.free_lingering_seats(Moment::now());
                }));
            }
            // Without a runtime there is nobody left to wait for.
            Err(_) => gate.free_lingering_seats(until),
        }
    }

    fn free_lingering_seats(&self, now: Moment) {
        let mut state = self.state.lock();
        let (level, effects) = (&mut state.level, &mut Effects::new());
        level.advance(now, effects);
        self.settle(state, now, effects);
    }

    /// Tells everyone what happened. Every operation ends here.
    fn settle(&self, mut state: MutexGuard<'_, State>, now: Moment, effects: &Effects<Guest>) {
        let State { level: Level { queue_set, .. }, standing } = &mut *state;
        for effect in effects {
            self.tell(effect, queue_set, now);
        }
        let unwanted_and_idle = *standing == Standing::Quiescing && queue_set.is_idle();
        drop(state);
        if unwanted_and_idle {
            self.surroundings.idle.notify_one();
        }
    }

    fn tell(&self, effect: &Effect<Guest>, queue_set: &mut QueueSet<Guest>, now: Moment) {
        match *effect {
            Effect::Enqueued { id, queue_length } => {
                let waits = queue_set.is_waiting(id);
                let Some((guest, seats)) = queue_set.data_and_seats(id) else { return };
                let observer = guest.visitor.flow.observer();
                observer.queued(queue_length);
                if waits {
                    observer.enqueued(seats);
                    self.surroundings.in_flight.enter(now, Phase::Waiting, guest.visitor.kind);
                }
            }
            Effect::Dispatched { id, seats_waited_for, seats } => {
                let exempt = queue_set.is_exempt();
                if let Some(guest) = queue_set.data_mut(id) {
                    self.tell_dispatched(guest, seats_waited_for, seats, exempt, now);
                }
            }
            Effect::SeatsFreed { ref data, seats } => {
                data.visitor.flow.observer().seats_freed(seats);
            }
            Effect::NotAccommodated { id } => {
                if let Some(guest) = queue_set.data_mut(id) {
                    guest.visitor.flow.observer().not_accommodated();
                }
            }
            Effect::EpochAdvanced { success } => self.surroundings.observer.epoch_advanced(success),
        }
    }

    fn tell_dispatched(
        &self,
        guest: &mut Guest,
        seats_waited_for: Option<u64>,
        seats: u64,
        exempt: bool,
        now: Moment,
    ) {
        let observer = guest.visitor.flow.observer();
        let (in_flight, kind) = (&self.surroundings.in_flight, guest.visitor.kind);
        match (seats_waited_for, guest.dispatched.take()) {
            (Some(seats), Some(sender)) => {
                observer.dequeued(seats);
                in_flight.advance(now, kind);
                // A task that is gone has dropped its ticket, which finds the request executing
                // and ends it.
                let _gone = sender.send(());
            }
            // Its turn came as it did.
            (Some(_), None) => in_flight.enter_through_queue(now, kind),
            (None, _) => in_flight.enter(now, Phase::Executing, kind),
        }
        if !exempt {
            observer.waited(now.since(guest.arrived), true);
        }
        observer.dispatched(seats);
    }

    /// Ends the period over which the demand for seats is watched.
    pub(crate) fn end_period(&self) -> SeatDemandStatistics {
        let now = Moment::now();
        self.state.lock().level.end_period(now)
    }

    /// Takes another configuration. Ratios are relative to `denominator` seats.
    pub(crate) fn reconfigure(&self, configuration: Configuration, denominator: u64) {
        let now = Moment::now();
        let mut state = self.state.lock();
        let (level, effects) = (&mut state.level, &mut Effects::new());
        level.reconfigure(now, configuration, effects);
        let waiting = level.queue_set.waiting_capacity();
        level.ratios.set_denominators(now, waiting, denominator);
        self.settle(state, now, effects);
    }

    pub(crate) fn set_wanted(&self, wanted: bool) {
        let standing = if wanted { Standing::Wanted } else { Standing::Quiescing };
        let now = Moment::now();
        let mut state = self.state.lock();
        state.standing = standing;
        self.settle(state, now, &Effects::new());
    }

    /// Puts the level out of use for good if it is idle, and says whether it was.
    pub(crate) fn retire_if_idle(&self) -> bool {
        let mut state = self.state.lock();
        let idle = state.level.queue_set.is_idle();
        if idle {
            state.standing = Standing::Retired;
            self.tell_progress_of(&state);
        }
        idle
    }

    /// Tells what the progress meter reads and how the last dispatch was decided.
    pub(crate) fn tell_progress(&self) {
        self.tell_progress_of(&self.state.lock());
    }

    fn tell_progress_of(&self, state: &State) {
        self.surroundings.observer.progressed(state.level.queue_set.progress());
        if let Some(order) = state.level.queue_set.order() {
            self.surroundings.observer.ordered(order);
        }
    }

    /// What the level's ratios have been.
    pub(crate) fn ratios(&self) -> LevelRatios {
        self.state.lock().level.ratios.clone()
    }

    /// The level as it is.
    pub(crate) fn view(&self) -> GateView {
        let state = self.state.lock();
        GateView {
            snapshot: state.level.queue_set.snapshot(),
            idle: state.level.queue_set.is_idle(),
            quiescing: state.standing == Standing::Quiescing,
        }
    }

    /// The requests that wait or execute, as they are dumped.
    pub(crate) fn requests(&self) -> Vec<GuestView> {
        let state = self.state.lock();
        let views = state.level.queue_set.requests().into_iter().map(|view| GuestView {
            flow: Arc::clone(&view.data.visitor.flow),
            distinguished: view.data.visitor.distinguished,
            details: Arc::clone(&view.data.visitor.details),
            queue: view.queue,
            position: view.position,
            arrived: view.arrived,
            started: view.started,
            work: view.work,
        });
        views.collect()
    }
}

/// A level as it is.
pub(crate) struct GateView {
    pub(crate) snapshot: Snapshot,
    pub(crate) idle: bool,
    pub(crate) quiescing: bool,
}

/// A request that waits or executes.
pub(crate) struct GuestView {
    pub(crate) flow: Arc<Flow>,
    pub(crate) distinguished: DistinguisherMethod,
    pub(crate) details: Arc<dyn RequestDetails>,
    pub(crate) queue: Option<usize>,
    pub(crate) position: Option<usize>,
    pub(crate) arrived: Moment,
    pub(crate) started: Option<Moment>,
    pub(crate) work: WorkEstimate,
}
