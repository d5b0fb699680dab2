//! The events that queue set operations report to their caller.

use smallvec::SmallVec;

use super::RequestId;
use crate::seat_seconds::SeatSeconds;

/// The events of one operation, in order. There are rarely more than two.
pub type Effects<T> = SmallVec<Effect<T>, 2>;

/// Something that happened during a queue set operation. The caller uses it to update metrics and
/// wake tasks.
#[derive(Debug, Clone, PartialEq)]
pub enum Effect<T> {
    /// A request joined a queue.
    Enqueued {
        /// The request.
        id: RequestId,
        /// The length of the queue, including the request.
        queue_length: u64,
    },
    /// A request left its queue, if it had one, and began to execute.
    Dispatched {
        /// The request.
        id: RequestId,
        /// The number of seats that the request asked for while it was queued, which can be more
        /// than `seats`. It is `None` if the request did not join a queue.
        seats_waited_for: Option<u64>,
        /// The number of seats that the request holds while it executes.
        seats: u64,
    },
    /// A request's seats were freed.
    SeatsFreed {
        /// The data that the caller attached to the request.
        data: T,
        /// The number of seats.
        seats: u64,
    },
    /// The next request to dispatch did not fit in the free seats.
    NotAccommodated {
        /// The request.
        id: RequestId,
    },
    /// A constant was subtracted from all virtual times to keep them from overflowing.
    EpochAdvanced {
        /// False if the subtraction underflowed for any of the virtual times.
        success: bool,
    },
}

/// The virtual times that fair queuing compared when it chose a request. They are kept for metrics.
#[derive(Debug, Clone, Copy, PartialEq)]
pub struct DispatchOrder {
    /// The queue set's virtual time.
    pub progress: SeatSeconds,
    /// The virtual start time of the chosen request.
    pub chosen: SeatSeconds,
    /// The range of virtual start times over all non-empty queues.
    pub starts: Bounds,
    /// The range for the metric `next_discounted_s_bounds`. It is like `starts`, but the estimated
    /// work of each queue's seats in use is first subtracted from that queue's start time. The
    /// subtraction wraps on underflow.
    pub discounted_starts: Bounds,
}

/// The range of a set of virtual times.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Bounds {
    /// The minimum.
    pub min: SeatSeconds,
    /// The maximum.
    pub max: SeatSeconds,
}

/// The reason that a request is rejected.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum RejectReason {
    /// Its queue is full and no seat is free.
    QueueFull,
    /// Too few seats are free, and the level does not queue requests.
    ConcurrencyLimit,
    /// It waited too long, or its client went away.
    TimeOut,
}

impl RejectReason {
    /// All reasons.
    pub const ALL: [Self; 3] = [Self::QueueFull, Self::ConcurrencyLimit, Self::TimeOut];

    /// The value of the metric label `reason`.
    #[must_use]
    pub const fn as_str(self) -> &'static str {
        match self {
            Self::QueueFull => "queue-full",
            Self::ConcurrencyLimit => "concurrency-limit",
            Self::TimeOut => "time-out",
        }
    }
}

impl Bounds {
    pub(super) fn extend_to_include(bounds: Option<Self>, time: SeatSeconds) -> Self {
        bounds.map_or(Self { min: time, max: time }, |Self { min, max }| Self {
            min: min.min(time),
            max: max.max(time),
        })
    }
}
