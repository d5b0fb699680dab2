//! One queue of a queue set.

use std::collections::VecDeque;

use super::slab::RequestId;
use crate::estimate::WorkEstimate;
use crate::seat_seconds::SeatSeconds;

/// The waiting requests of one queue, oldest first, and its fair queuing state.
#[derive(Debug, Default)]
pub(super) struct FairQueue {
    pub(super) waiting: VecDeque<RequestId>,
    pub(super) sums: WaitingSums,
    /// The virtual start time of the oldest waiting request.
    pub(super) next_dispatch: SeatSeconds,
    /// The number of executing requests dispatched from this queue.
    pub(super) executing: u64,
    /// The number of seats held by requests from this queue, including finished requests that have
    /// not freed their seats yet.
    pub(super) seats_in_use: u64,
}

/// Sums over the waiting requests of a queue.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct WaitingSums {
    /// The sum of `initial_seats` over the waiting requests.
    pub initial_seats: u64,
    /// The sum of [`WorkEstimate::max_seats`] over the waiting requests.
    pub max_seats: u64,
    /// The total estimated work of the waiting requests.
    pub total_work: SeatSeconds,
}

impl FairQueue {
    /// Whether the queue has waiting or executing requests, and so gets a share of the seats.
    pub(super) fn is_active(&self) -> bool {
        !self.waiting.is_empty() || self.executing > 0
    }

    /// Returns this queue's value for the metric `next_discounted_s_bounds`: its virtual start
    /// time, minus the estimated work of its seats in use. Wraps on underflow.
    pub(super) fn discounted_start(&self) -> SeatSeconds {
        self.next_dispatch.minus(SeatSeconds::estimated(self.seats_in_use))
    }

    /// Records that a request from this queue began to execute. The queue's next request then
    /// starts `total_work` later in virtual time.
    pub(super) fn record_dispatch(&mut self, seats: u64, total_work: SeatSeconds) {
        self.executing += 1;
        self.seats_in_use += seats;
        self.next_dispatch = self.next_dispatch.plus(total_work);
    }
}

impl WaitingSums {
    pub(super) fn add(&mut self, work: &WorkEstimate, total_work: SeatSeconds) {
        self.initial_seats += work.initial_seats;
        self.max_seats += work.max_seats();
        self.total_work = self.total_work.plus(total_work);
    }

    pub(super) fn subtract(&mut self, work: &WorkEstimate, total_work: SeatSeconds) {
        self.initial_seats -= work.initial_seats;
        self.max_seats -= work.max_seats();
        self.total_work = self.total_work.minus(total_work);
    }
}
