//! Arrival of requests, and cancellation of queued ones.

use super::request::RequestPhase;
use super::{
    Bounds, DispatchOrder, Effect, Effects, Intake, QueueRef, QueueSet, RejectReason, RequestEntry,
    RequestId,
};
use crate::estimate::WorkEstimate;
use crate::moment::Moment;
use crate::seat_seconds::SeatSeconds;
use crate::shuffle_shard::Dealer;

/// An arriving request.
#[derive(Debug)]
pub struct Arrival<T> {
    /// The work estimate.
    pub work: WorkEstimate,
    /// The flow's hash.
    pub hash: u64,
    /// The data that the caller attached to the request.
    pub data: T,
}

/// The result of [`QueueSet::arrive`].
#[derive(Debug, PartialEq, Eq)]
pub enum Arrived<T> {
    /// The request was dispatched.
    Executing(RequestId),
    /// The request was queued.
    Queued(RequestId),
    /// The request was rejected, and the caller's data is returned.
    Rejected(RejectReason, T),
}

impl<T> QueueSet<T> {
    /// Dispatches, queues or rejects a request (kube-apiserver's `StartRequest`).
    pub fn arrive(
        &mut self,
        now: Moment,
        arrival: Arrival<T>,
        effects: &mut Effects<T>,
    ) -> Arrived<T> {
        self.sync_virtual_time(now, effects);
        match self.configuration.intake {
            Intake::Queue { dealer, queue_length_limit } => {
                let index = self.choose_queue(dealer, arrival.hash);
                if self.can_dispatch_immediately(&arrival.work) {
                    Arrived::Executing(self.dispatch_without_waiting(now, arrival, index, effects))
                } else {
                    self.enqueue_or_reject(now, arrival, index, queue_length_limit, effects)
                }
            }
            Intake::Exempt | Intake::Reject => self.dispatch_or_reject(now, arrival, effects),
        }
    }

    fn dispatch_or_reject(
        &mut self,
        now: Moment,
        arrival: Arrival<T>,
        effects: &mut Effects<T>,
    ) -> Arrived<T> {
        let seats = arrival.work.max_seats();
        if !self.can_accommodate_seats(seats) {
            self.totals.rejected += 1;
            return Arrived::Rejected(RejectReason::ConcurrencyLimit, arrival.data);
        }
        let phase = RequestPhase::Executing { started: now };
        let total_work = arrival.work.total_work();
        let id = self.insert(now, arrival, total_work, QueueRef::Queueless, phase);
        self.record_dispatch(seats);
        effects.push(Effect::Dispatched { id, seats_waited_for: None, seats });
        Arrived::Executing(id)
    }

    /// Whether no request is waiting and enough seats are free for `work`.
    fn can_dispatch_immediately(&self, work: &WorkEstimate) -> bool {
        let seats = self.totals.seats_in_use + work.max_seats();
        self.totals.waiting == 0 && seats <= self.configuration.concurrency_limit
    }

    /// The fast path of [`Self::enqueue_or_reject`] for the common case that the request need not
    /// wait. The resulting state is the same.
    fn dispatch_without_waiting(
        &mut self,
        now: Moment,
        arrival: Arrival<T>,
        index: usize,
        effects: &mut Effects<T>,
    ) -> RequestId {
        let seats = arrival.work.max_seats();
        let total_work = arrival.work.total_work();
        let phase = RequestPhase::Executing { started: now };
        let progress = self.progress;
        let id = self.insert(now, arrival, total_work, QueueRef::Queue(index), phase);

        self.order = self.change_queue(index, |queue| {
            let chosen =
                if queue.is_active() { queue.next_dispatch.max(progress) } else { progress };
            queue.next_dispatch = chosen;
            let starts = Bounds::extend_to_include(None, chosen);
            let discounted_starts = Bounds::extend_to_include(None, queue.discounted_start());
            queue.record_dispatch(seats, total_work);
            DispatchOrder { progress, chosen, starts, discounted_starts }
        });

        self.robin_index = index.cast_signed();
        self.record_dispatch(seats);
        effects.push(Effect::Enqueued { id, queue_length: 1 });
        effects.push(Effect::Dispatched { id, seats_waited_for: Some(seats), seats });
        id
    }

    fn enqueue_or_reject(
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

        self.clamp_virtual_start_time(index);
        self.dispatch(now, effects);

        match outcome {
            Err(data) => Arrived::Rejected(RejectReason::QueueFull, data),
            Ok(id) if self.is_waiting(id) => Arrived::Queued(id),
            Ok(id) => Arrived::Executing(id),
        }
    }

    /// Picks the queue with the least waiting work among the queues that the flow may join
    /// (kube-apiserver's `shuffleShardLocked`). The search starts at a different queue each time,
    /// so that ties do not always go to the same queue.
    fn choose_queue(&mut self, dealer: Dealer, hash: u64) -> usize {
        let offset = (self.enqueues % u64::from(dealer.hand_size())) as usize;
        self.enqueues += 1;
        if self.totals.waiting == 0 {
            // All queues are empty, so the first candidate would win. Return it without reading the
            // queues, to avoid CPU cache misses.
            return dealer.queue_index_at(hash, offset) as usize;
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
        let id =
            self.insert(now, arrival, total_work, QueueRef::Queue(index), RequestPhase::Waiting);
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
        queue_ref: QueueRef,
        phase: RequestPhase,
    ) -> RequestId {
        self.requests.insert(RequestEntry {
            work: arrival.work,
            total_work,
            arrived: now,
            arrival_progress: self.progress,
            phase,
            queue_ref,
            data: arrival.data,
        })
    }

    pub(crate) fn is_waiting(&self, id: RequestId) -> bool {
        self.requests.get(id).is_some_and(|request| request.phase == RequestPhase::Waiting)
    }

    /// Removes a request from its queue and returns the caller's data; `None` if it is not waiting.
    pub fn cancel(&mut self, now: Moment, id: RequestId, effects: &mut Effects<T>) -> Option<T> {
        self.sync_virtual_time(now, effects);
        if !self.is_waiting(id) {
            return None;
        }
        let request = self.requests.remove(id)?;
        if let Some(index) = request.queue_index() {
            self.change_queue(index, |queue| {
                queue.waiting.retain(|other| *other != id);
                queue.sums.subtract(&request.work, request.total_work);
            });
            self.clamp_virtual_start_time(index);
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
        fn the_fast_path_equals_enqueue_and_dispatch(
            steps in vec((0..9_000_u64, any::<u64>(), 1..5_u64, 0..9_u64, 0..3_usize), 1..40),
        ) {
            let dealer = Dealer::new(3, 2).unwrap();
            let intake = Intake::Queue { dealer, queue_length_limit: 2 };
            let configuration = Configuration { intake, concurrency_limit: 7 };
            let mut now = Moment::now();
            let [mut short, mut long] = [(); 2].map(|()| QueueSet::new(now, configuration));

            let mut fast_effects = Effects::new();
            let mut slow_effects = Effects::new();
            let mut executing = Vec::new();

            for (micros, hash, initial_seats, final_seats, ending) in steps {
                now += Duration::from_micros(micros);
                for id in executing.drain(..ending.min(executing.len())) {
                    short.finish(now, id, &mut fast_effects);
                    long.finish(now, id, &mut slow_effects);
                }

                let work = WorkEstimate { initial_seats, final_seats, ..WorkEstimate::ONE_SEAT };
                let arrival = || Arrival { work, hash, data: () };
                short.arrive(now, arrival(), &mut fast_effects);
                long.sync_virtual_time(now, &mut slow_effects);
                let index = long.choose_queue(dealer, hash);
                long.enqueue_or_reject(now, arrival(), index, 2, &mut slow_effects);

                prop_assert_eq!(format!("{short:?}"), format!("{long:?}"));
                prop_assert_eq!(&fast_effects, &std::mem::take(&mut slow_effects));
                executing.extend(fast_effects.drain(..).filter_map(|effect| match effect {
                    Effect::Dispatched { id, .. } => Some(id),
                    _ => None,
                }));
            }
        }
    }
}
