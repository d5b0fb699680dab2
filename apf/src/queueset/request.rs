//! One request of a queue set.

use crate::estimate::WorkEstimate;
use crate::moment::Moment;
use crate::seat_seconds::SeatSeconds;

#[derive(Debug)]
pub(super) struct RequestEntry<T> {
    /// The request's work estimate. On dispatch, `final_seats` may be reduced to the level's
    /// concurrency limit.
    pub(super) work: WorkEstimate,
    /// The total estimated work in seat-seconds. It is computed on arrival and stays the same even
    /// if dispatch adjusts `work`.
    pub(super) total_work: SeatSeconds,
    pub(super) arrived: Moment,
    pub(super) arrival_progress: SeatSeconds,
    pub(super) phase: RequestPhase,
    pub(super) queue_ref: QueueRef,
    pub(super) data: T,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum RequestPhase {
    Waiting,
    Executing { started: Moment },
    Lingering,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum QueueRef {
    /// The level was not configured to queue when the request arrived.
    Queueless,
    /// The queue with this index.
    Queue(usize),
    /// A queue that has since been removed.
    RemovedQueue,
}

impl<T> RequestEntry<T> {
    pub(super) fn virtual_arrival_time_if_waiting(&mut self) -> Option<&mut SeatSeconds> {
        (self.phase == RequestPhase::Waiting).then_some(&mut self.arrival_progress)
    }

    pub(super) fn queue_index(&self) -> Option<usize> {
        match self.queue_ref {
            QueueRef::Queue(index) => Some(index),
            QueueRef::Queueless | QueueRef::RemovedQueue => None,
        }
    }
}
