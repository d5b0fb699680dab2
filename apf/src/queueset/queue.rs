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
    /// The seats held by requests from this queue, including finished requests during their
    /// additional latency.
    pub(super) seats_in_use: u64,
}

/// Sums over the waiting requests of a queue.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct WaitingSums {
    /// The sum of their initial seats.
    pub initial_seats: u64,
    /// The sum of their [`WorkEstimate::max_seats`].
    pub max_seats: u64,
    /// The sum of their work.
    pub total_work: SeatSeconds,
}

impl FairQueue {
    /// Whether the queue has waiting or executing requests, and so gets a share of the seats.
    pub(super) fn is_active(&self) -> bool {
        !self.waiting.is_empty() || self.executing > 0
    }

    /// The virtual start time minus the estimated work of the seats in use. It is used only in
    /// metrics, and wraps on underflow.
    pub(super) fn discounted_start(&self) -> SeatSeconds {
        self.next_dispatch.minus(SeatSeconds::estimated(self.seats_in_use))
    }

    /// Records the dispatch of a request and advances the virtual start time by its work.
    pub(super) fn start(&mut self, seats: u64, total_work: SeatSeconds) {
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
