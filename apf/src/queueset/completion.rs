//! Handles requests that finish executing. Their seats are freed immediately, or after a delay if
//! the work estimate has an `additional_latency`.

use super::request::RequestPhase;
use super::{Effect, Effects, Intake, QueueRef, QueueSet, RequestId};
use crate::estimate::ESTIMATED_SERVICE_DURATION;
use crate::moment::{Moment, nanos};
use crate::seat_seconds::SeatSeconds;

/// The result of [`QueueSet::finish`].
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Finished {
    /// The request was not executing, so there was nothing to finish.
    NotExecuting,
    /// The request's seats were freed.
    SeatsFreed,
    /// The request keeps its seats a little longer, to account for notifying watchers. Call
    /// [`QueueSet::advance`] at `until` to free them.
    Lingering {
        /// The time at which the seats are due to be freed.
        until: Moment,
    },
}

impl<T> QueueSet<T> {
    /// Marks a request as finished and dispatches waiting requests (kube-apiserver's
    /// `finishRequestLocked`). Dispatching the request advanced its queue's virtual start time by
    /// an estimated execution time. That estimate is now replaced with the actual execution time.
    pub fn finish(&mut self, now: Moment, id: RequestId, effects: &mut Effects<T>) -> Finished {
        self.sync_virtual_time(now, effects);
        let Some(request) = self.requests.get_mut(id) else { return Finished::NotExecuting };
        let RequestPhase::Executing { started } = request.phase else {
            return Finished::NotExecuting;
        };

        request.phase = RequestPhase::Lingering;
        let work = request.work;
        let queue = request.queue_index();
        self.totals.executing -= 1;

        if let Some(index) = queue {
            let early = nanos(ESTIMATED_SERVICE_DURATION) as f64 - now.nanos_since(started) as f64;
            let overestimate = SeatSeconds::from_nanos(work.initial_seats as f64, early);
            self.change_queue(index, |queue| {
                queue.executing -= 1;
                queue.next_dispatch = queue.next_dispatch.minus(overestimate);
            });
            self.clamp_virtual_start_time(index);
        }

        let finished = if work.additional_latency.is_zero() {
            self.free_seats(id, effects);
            Finished::SeatsFreed
        } else {
            let until = now + work.additional_latency;
            self.lingering_counter += 1;
            self.lingering.insert((until, self.lingering_counter), id);
            Finished::Lingering { until }
        };

        self.dispatch(now, effects);
        finished
    }

    /// Frees the seats that finished requests were due to hold until `now`, and dispatches waiting
    /// requests into the freed seats.
    pub fn advance(&mut self, now: Moment, effects: &mut Effects<T>) {
        while let Some(entry) = self.lingering.first_entry().filter(|entry| entry.key().0 <= now) {
            let id = entry.remove();
            self.sync_virtual_time(now, effects);
            self.free_seats(id, effects);
            self.dispatch(now, effects);
        }
    }

    fn free_seats(&mut self, id: RequestId, effects: &mut Effects<T>) {
        let Some(request) = self.requests.remove(id) else { return };
        let seats = request.work.max_seats();
        self.totals.seats_in_use -= seats;
        if let Some(index) = request.queue_index() {
            let active = self.change_queue(index, |queue| {
                queue.seats_in_use -= seats;
                queue.is_active()
            });
            if active == Some(false) && self.queues.len() > self.configured_queue_count() {
                self.remove_queue(index);
            }
        }
        effects.push(Effect::SeatsFreed { data: request.data, seats });
    }

    pub(super) fn configured_queue_count(&self) -> usize {
        match self.configuration.intake {
            Intake::Exempt | Intake::Reject => 0,
            Intake::Queue { dealer, .. } => dealer.deck_size() as usize,
        }
    }

    /// Removes a queue that has no waiting or executing requests, and shifts later indexes down.
    /// Finished requests from this queue may still hold seats.
    fn remove_queue(&mut self, removed: usize) {
        let queue = self.queues.remove(removed);
        self.queues_seats_in_use -= queue.seats_in_use;
        let robin_moves = self.robin_index >= removed.cast_signed();
        self.robin_index -= isize::from(robin_moves);
        self.non_empty.decrement_indexes_after(removed);
        for request in self.requests.values_mut() {
            request.queue_ref = match request.queue_ref {
                QueueRef::Queue(index) if index == removed => QueueRef::RemovedQueue,
                QueueRef::Queue(index) => QueueRef::Queue(index - usize::from(index > removed)),
                other => other,
            };
        }
    }
}
