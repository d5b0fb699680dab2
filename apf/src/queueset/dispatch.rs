//! Fair queuing: chooses the waiting request to dispatch next. Upstream: `dispatchLocked`.

use super::request::RequestPhase;
use super::{Bounds, DispatchOrder, Effect, Effects, QueueSet, RequestId};
use crate::moment::Moment;
use crate::seat_seconds::SeatSeconds;

/// The request to dispatch next, with its queue index and virtual finish time.
struct DispatchChoice {
    index: usize,
    id: RequestId,
    finish: SeatSeconds,
}

impl<T> QueueSet<T> {
    /// Dispatches waiting requests in order of virtual finish time, until no seat is free or
    /// `can_accommodate_seats` refuses the next one. Requests later in that order keep waiting,
    /// even if they need fewer seats (kube-apiserver's `dispatchAsMuchAsPossibleLocked`).
    pub(super) fn dispatch(&mut self, now: Moment, effects: &mut Effects<T>) {
        while self.totals.waiting > 0
            && self.totals.seats_in_use < self.configuration.concurrency_limit
            && self.dispatch_one(now, effects)
        {}
    }

    fn dispatch_one(&mut self, now: Moment, effects: &mut Effects<T>) -> bool {
        let Some((choice, order)) = self.choose_request() else { return false };
        let Some(seats) = self.requests.get(choice.id).map(|request| request.work.max_seats())
        else {
            return false;
        };
        if !self.can_accommodate_seats(seats) {
            effects.push(Effect::NotAccommodated { id: choice.id });
            return false;
        }
        self.order = Some(order);
        self.robin_index = choice.index.cast_signed();
        self.start_executing(now, &choice, effects);
        self.clamp_virtual_start_time(choice.index);
        true
    }

    /// Compares the first request of every queue, and picks the request with the earliest virtual
    /// finish time (kube-apiserver's `findDispatchQueueToBoundLocked`). The scan starts after the
    /// most recently served queue, so ties are broken round-robin.
    fn choose_request(&self) -> Option<(DispatchChoice, DispatchOrder)> {
        let first = (self.robin_index + 1).cast_unsigned();
        let mut starts = None;
        let mut discounted_starts = None;
        let mut best: Option<DispatchChoice> = None;

        for index in self.non_empty.cycle_from(first) {
            let queue = self.queues.get(index)?;
            let id = *queue.waiting.front()?;
            let start = queue.next_dispatch;
            starts = Some(Bounds::extend_to_include(starts, start));
            discounted_starts =
                Some(Bounds::extend_to_include(discounted_starts, queue.discounted_start()));
            let finish = start.plus(self.requests.get(id)?.total_work);
            if best.as_ref().is_none_or(|best| finish < best.finish) {
                best = Some(DispatchChoice { index, id, finish });
            }
        }

        let best = best?;
        let order = DispatchOrder {
            progress: self.progress,
            chosen: self.queues.get(best.index)?.next_dispatch,
            starts: starts?,
            discounted_starts: discounted_starts?,
        };
        Some((best, order))
    }

    fn start_executing(&mut self, now: Moment, choice: &DispatchChoice, effects: &mut Effects<T>) {
        let limit = self.configuration.concurrency_limit;
        let Some(request) = self.requests.get_mut(choice.id) else { return };
        let estimated = request.work;
        if estimated.final_seats > limit {
            // The request needs more seats after its response than the level has. Give it fewer
            // seats for proportionally longer, so that its total work stays the same.
            request.work.additional_latency =
                estimated.final_work().duration_per_seat(limit as f64);
            request.work.final_seats = limit;
        }

        request.phase = RequestPhase::Executing { started: now };
        let seats = request.work.max_seats();
        let total_work = request.total_work;
        self.change_queue(choice.index, |queue| {
            queue.waiting.pop_front();
            queue.sums.subtract(&estimated, total_work);
            queue.record_dispatch(seats, total_work);
        });

        self.totals.waiting -= 1;
        self.totals.seats_waiting -= estimated.max_seats();
        self.record_dispatch(seats);
        let seats_waited_for = Some(estimated.max_seats());
        effects.push(Effect::Dispatched { id: choice.id, seats_waited_for, seats });
    }

    pub(super) fn record_dispatch(&mut self, seats: u64) {
        self.totals.executing += 1;
        self.totals.dispatched += 1;
        self.totals.seats_in_use += seats;
    }
}
