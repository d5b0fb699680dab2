//! Requests come, and may go before their turn.

use super::request::Phase;
use super::{
    Bounds, DispatchOrder, Effect, Effects, Intake, Place, QueueSet, RejectReason, Request,
    RequestId,
};
use crate::estimate::WorkEstimate;
use crate::moment::Moment;
use crate::seat_seconds::SeatSeconds;
use crate::shuffle_shard::Dealer;

/// A request that comes.
#[derive(Debug)]
pub struct Arrival<T> {
    /// Its work.
    pub work: WorkEstimate,
    /// The hash of its flow.
    pub hash: u64,
    /// What the shell keeps with it.
    pub data: T,
}

/// What became of a request that came.
#[derive(Debug, PartialEq, Eq)]
pub enum Arrived<T> {
    /// It executes.
    Executing(RequestId),
    /// It waits.
    Queued(RequestId),
    /// It is not served.
    Rejected(RejectReason, T),
}

impl<T> QueueSet<T> {
    /// Takes a request.
    pub fn arrive(
        &mut self,
        now: Moment,
        arrival: Arrival<T>,
        effects: &mut Effects<T>,
    ) -> Arrived<T> {
        self.sync(now, effects);
        match self.configuration.intake {
            Intake::Queue { dealer, queue_length_limit } => {
                let index = self.choose_queue(dealer, arrival.hash);
                if self.is_free_for(&arrival.work) {
                    Arrived::Executing(self.pass_through_queue(now, arrival, index, effects))
                } else {
                    self.arrive_at_queue(now, arrival, index, queue_length_limit, effects)
                }
            }
            Intake::Exempt | Intake::Reject => self.arrive_without_queue(now, arrival, effects),
        }
    }

    fn arrive_without_queue(
        &mut self,
        now: Moment,
        arrival: Arrival<T>,
        effects: &mut Effects<T>,
    ) -> Arrived<T> {
        let seats = arrival.work.max_seats();
        if !self.fits(seats) {
            self.totals.rejected += 1;
            return Arrived::Rejected(RejectReason::ConcurrencyLimit, arrival.data);
        }
        let phase = Phase::Executing { started: now };
        let total_work = arrival.work.total_work();
        let id = self.insert(now, arrival, total_work, Place::Queueless, phase);
        self.note_dispatch(seats);
        effects.push(Effect::Dispatched { id, seats_waited_for: None, seats });
        Arrived::Executing(id)
    }

    /// Whether nobody waits, and the seats are there.
    fn is_free_for(&self, work: &WorkEstimate) -> bool {
        let seats = self.totals.seats_in_use + work.max_seats();
        self.totals.waiting == 0 && seats <= self.configuration.concurrency_limit
    }

    /// What [`Self::arrive_at_queue`] comes to where the way is free, as it is for most requests.
    fn pass_through_queue(
        &mut self,
        now: Moment,
        arrival: Arrival<T>,
        index: usize,
        effects: &mut Effects<T>,
    ) -> RequestId {
        let (seats, total_work) = (arrival.work.max_seats(), arrival.work.total_work());
        let (phase, progress) = (Phase::Executing { started: now }, self.progress);
        let id = self.insert(now, arrival, total_work, Place::Queue(index), phase);
        self.order = self.change_queue(index, |queue| {
            let chosen =
                if queue.is_active() { queue.next_dispatch.max(progress) } else { progress };
            queue.next_dispatch = chosen;
            let starts = Bounds::widen(None, chosen);
            let discounted_starts = Bounds::widen(None, queue.discounted_start());
            queue.start(seats, total_work);
            DispatchOrder { progress, chosen, starts, discounted_starts }
        });
        self.robin_index = index.cast_signed();
        self.note_dispatch(seats);
        effects.push(Effect::Enqueued { id, queue_length: 1 });
        effects.push(Effect::Dispatched { id, seats_waited_for: Some(seats), seats });
        id
    }

    fn arrive_at_queue(
        &mut self,
        now: Moment,
        arrival: Arrival<T>,
        index: usize,
        queue_length_limit: u64,
        effects: &mut Effects<T>,
    ) -> Arrived<T> {
        let queue_length = self.queues.get(index).map_or(0, |queue| queue.waiting.len() as u64);
        let no_seat = self.totals.seats_in_use >= self.configuration.concurrency_limit;
        let outcome = if no_seat && queue_length >= queue_length_limit {
            self.totals.rejected += 1;
            Err(arrival.data)
        } else {
            let id = self.enqueue(now, arrival, index);
            effects.push(Effect::Enqueued { id, queue_length: queue_length + 1 });
            Ok(id)
        };
        self.bound_next_dispatch(index);
        self.dispatch(now, effects);
        match outcome {
            Err(data) => Arrived::Rejected(RejectReason::QueueFull, data),
            Ok(id) if self.is_waiting(id) => Arrived::Queued(id),
            Ok(id) => Arrived::Executing(id),
        }
    }

    /// The queue of the flow's hand with the least waiting work. Arrivals start at different cards
    /// so that equal queues are used alike.
    fn choose_queue(&mut self, dealer: Dealer, hash: u64) -> usize {
        let offset = (self.enqueues % u64::from(dealer.hand_size())) as usize;
        self.enqueues += 1;
        if self.totals.waiting == 0 {
            // All are equal, and need not be fetched from the processor that saw them last.
            return dealer.card(hash, offset) as usize;
        }
        let hand = dealer.deal(hash);
        let (before, after) = hand.cards().split_at(offset);
        let rotated = after.iter().chain(before).map(|card| *card as usize);
        let work = |index: &usize| self.queues.get(*index).map(|queue| queue.sums.total_work);
        rotated.min_by_key(work).unwrap_or_default()
    }

    fn enqueue(&mut self, now: Moment, arrival: Arrival<T>, index: usize) -> RequestId {
        let work = arrival.work;
        let total_work = work.total_work();
        let id = self.insert(now, arrival, total_work, Place::Queue(index), Phase::Waiting);
        let progress = self.progress;
        self.change_queue(index, |queue| {
            if !queue.is_active() {
                queue.next_dispatch = progress;
            }
            queue.waiting.push_back(id);
            queue.sums.add(&work, total_work);
        });
        self.totals.waiting += 1;
        self.totals.seats_waiting += work.max_seats();
        id
    }

    fn insert(
        &mut self,
        now: Moment,
        arrival: Arrival<T>,
        total_work: SeatSeconds,
        place: Place,
        phase: Phase,
    ) -> RequestId {
        self.requests.insert(Request {
            work: arrival.work,
            total_work,
            arrived: now,
            arrival_progress: self.progress,
            phase,
            place,
            data: arrival.data,
        })
    }

    /// Whether a request waits.
    pub(crate) fn is_waiting(&self, id: RequestId) -> bool {
        self.requests.get(id).is_some_and(|request| request.phase == Phase::Waiting)
    }

    /// Takes a request out of its queue unserved, and gives back what the shell kept with it;
    /// `None` if it does not wait (any more).
    pub fn cancel(&mut self, now: Moment, id: RequestId, effects: &mut Effects<T>) -> Option<T> {
        self.sync(now, effects);
        if !self.is_waiting(id) {
            return None;
        }
        let request = self.requests.remove(id)?;
        if let Some(index) = request.queue() {
            self.change_queue(index, |queue| {
                queue.waiting.retain(|other| *other != id);
                queue.sums.subtract(&request.work, request.total_work);
            });
            self.bound_next_dispatch(index);
        }
        self.totals.waiting -= 1;
        self.totals.seats_waiting -= request.work.max_seats();
        self.totals.rejected += 1;
        self.totals.cancelled += 1;
        Some(request.data)
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use proptest::collection::vec;
    use proptest::prelude::*;

    use super::*;
    use crate::queueset::Configuration;

    proptest! {
        #[test]
        fn to_pass_through_a_queue_is_to_be_enqueued_and_dispatched(
            steps in vec((0..9_000_u64, any::<u64>(), 1..5_u64, 0..9_u64, 0..3_usize), 1..40),
        ) {
            let dealer = Dealer::new(3, 2).unwrap();
            let intake = Intake::Queue { dealer, queue_length_limit: 2 };
            let configuration = Configuration { intake, concurrency_limit: 7 };
            let mut now = Moment::now();
            let [mut short, mut long] = [(); 2].map(|()| QueueSet::new(now, configuration));
            let (mut told_short, mut told_long) = (Effects::new(), Effects::new());
            let mut executing = Vec::new();
            for (micros, hash, initial_seats, final_seats, ending) in steps {
                now += Duration::from_micros(micros);
                for id in executing.drain(..ending.min(executing.len())) {
                    short.finish(now, id, &mut told_short);
                    long.finish(now, id, &mut told_long);
                }
                let work = WorkEstimate { initial_seats, final_seats, ..WorkEstimate::ONE_SEAT };
                let arrival = || Arrival { work, hash, data: () };
                short.arrive(now, arrival(), &mut told_short);
                long.sync(now, &mut told_long);
                let index = long.choose_queue(dealer, hash);
                long.arrive_at_queue(now, arrival(), index, 2, &mut told_long);
                prop_assert_eq!(format!("{short:?}"), format!("{long:?}"));
                prop_assert_eq!(&told_short, &std::mem::take(&mut told_long));
                executing.extend(told_short.drain(..).filter_map(|effect| match effect {
                    Effect::Dispatched { id, .. } => Some(id),
                    _ => None,
                }));
            }
        }
    }
}
