//! Read-only snapshots of a queue set, for dumps and tests.

use super::request::{RequestEntry, RequestPhase};
use super::{QueueRef, QueueSet, Totals, WaitingSums};
use crate::estimate::WorkEstimate;
use crate::moment::Moment;
use crate::seat_seconds::SeatSeconds;

/// A snapshot of a queue set.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Snapshot {
    /// The counts of requests and seats.
    pub totals: Totals,
    /// The fair queuing virtual time (upstream: R).
    pub progress: SeatSeconds,
    /// How many queues have waiting requests.
    pub queues_with_waiting: u64,
    /// The index of the queue that the last dispatched request came from.
    pub robin_index: isize,
    /// The number of requests for which a queue has been chosen so far.
    pub enqueues: u64,
    /// The queues by index.
    pub queues: Vec<QueueView>,
}

/// A snapshot of a queue.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct QueueView {
    /// The number of waiting requests.
    pub waiting: u64,
    /// The number of executing requests.
    pub executing: u64,
    /// The number of occupied seats.
    pub seats_in_use: u64,
    /// The virtual start time of the oldest waiting request; stale if the queue is idle.
    pub next_dispatch: SeatSeconds,
    /// The total seats and work of the waiting requests.
    pub sums: WaitingSums,
}

/// A snapshot of a waiting or executing request.
#[derive(Debug)]
pub struct RequestView<'a, T> {
    /// The index of its queue, if it has one.
    pub queue: Option<usize>,
    /// The position in its queue, if it is waiting.
    pub position: Option<usize>,
    /// The arrival time.
    pub arrived: Moment,
    /// The dispatch time, if it is executing.
    pub started: Option<Moment>,
    /// The request's work estimate. After dispatch from a queue, `final_seats` may have been
    /// reduced to the level's concurrency limit.
    pub work: WorkEstimate,
    /// The data that the caller attached to the request.
    pub data: &'a T,
}

impl<T> QueueSet<T> {
    /// Takes a snapshot of the counters and queues.
    #[must_use]
    pub fn snapshot(&self) -> Snapshot {
        let queues = self.queues.iter().map(|queue| QueueView {
            waiting: queue.waiting.len() as u64,
            executing: queue.executing,
            seats_in_use: queue.seats_in_use,
            next_dispatch: queue.next_dispatch,
            sums: queue.sums,
        });
        Snapshot {
            totals: self.totals,
            progress: self.progress,
            queues_with_waiting: self.non_empty.len() as u64,
            robin_index: self.robin_index,
            enqueues: self.enqueues,
            queues: queues.collect(),
        }
    }

    /// Lists the requests, grouped by queue. Within a queue, waiting requests come first, in order,
    /// followed by executing requests. Requests without a queue come last. Finished requests are
    /// omitted, even if they still hold seats.
    #[must_use]
    pub fn requests(&self) -> Vec<RequestView<'_, T>> {
        let mut views = Vec::new();
        let mut executing: Vec<&RequestEntry<T>> = self.requests.iter().collect();
        executing.retain(|request| matches!(request.phase, RequestPhase::Executing { .. }));
        executing.sort_by_key(|request| request.queue_index().unwrap_or(usize::MAX));
        let mut executing = executing.into_iter().peekable();
        for (index, queue) in self.queues.iter().enumerate() {
            let waiting = queue.waiting.iter().filter_map(|id| self.requests.get(*id));
            views.extend(
                waiting.enumerate().map(|(position, request)| request.view(Some(position))),
            );
            while let Some(request) =
                executing.next_if(|request| request.queue_ref == QueueRef::Queue(index))
            {
                views.push(request.view(None));
            }
        }
        views.extend(executing.map(|request| request.view(None)));
        views
    }
}

impl<T> RequestEntry<T> {
    fn view(&self, position: Option<usize>) -> RequestView<'_, T> {
        RequestView {
            queue: self.queue_index(),
            position,
            arrived: self.arrived,
            started: match self.phase {
                RequestPhase::Executing { started } => Some(started),
                RequestPhase::Waiting | RequestPhase::Lingering => None,
            },
            work: self.work,
            data: &self.data,
        }
    }
}
