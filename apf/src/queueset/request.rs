//! One request of a queue set.

use crate::estimate::WorkEstimate;
use crate::moment::Moment;
use crate::seat_seconds::SeatSeconds;

#[derive(Debug)]
pub(super) struct RequestEntry<T> {
    /// The work estimate. Dispatch may cap its final seats at the concurrency limit.
    pub(super) work: WorkEstimate,
    /// The total work, which capping the final seats does not change.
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
    /// The level had no queues when the request arrived.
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

    pub(super) fn queue(&self) -> Option<usize> {
        match self.queue_ref {
            QueueRef::Queue(index) => Some(index),
            QueueRef::Queueless | QueueRef::RemovedQueue => None,
        }
    }
}
