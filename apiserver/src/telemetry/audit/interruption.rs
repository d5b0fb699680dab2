//! Decides which status the audit log records for a request that timed out or whose client
//! disconnected.
//!
//! In kube-apiserver, the step in progress (such as authentication) returns an error, which is
//! logged although the client never receives it. Here the request's future is just dropped. To log
//! the same error, each step registers itself in the audit context before it awaits anything.

use api::status::Status;

use super::parts::Part;

/// What a request is waiting for.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum AwaitedStep {
    Authentication,
    Impersonation,
    Seats,
    Authorization,
    AggregatedServer,
    /// The start of a watch. It is logged as a 200, because a watch has no deadline and normally
    /// ends when the client disconnects.
    Watch,
    /// The handler, or anything between the filters.
    Other,
}

/// The result with which an interrupted request is logged.
pub(super) enum InterruptionResult {
    Code(u16),
    Status(Box<Status>),
}

impl AwaitedStep {
    pub(super) fn result_if_interrupted(self, has_timed_out: bool) -> InterruptionResult {
        match self {
            Self::Authentication => InterruptionResult::Status(Box::new(Status::unauthorized())),
            Self::Impersonation => InterruptionResult::Code(403),
            Self::Seats => InterruptionResult::Code(429),
            Self::Authorization => InterruptionResult::Code(500),
            Self::AggregatedServer => InterruptionResult::Code(503),
            Self::Watch => InterruptionResult::Code(200),
            Self::Other => {
                let cause = if has_timed_out { "deadline exceeded" } else { "canceled" };
                let why =
                    format!("request did not complete within requested timeout - context {cause}");
                let mut status = Status::timeout(&why);
                status.details.get_or_insert_default();
                InterruptionResult::Status(Box::new(status))
            }
        }
    }

    /// The phase whose latency this wait is part of.
    pub(super) fn latency_phase(self) -> Option<Part> {
        match self {
            Self::Authentication => Some(Part::Authentication),
            Self::Impersonation => Some(Part::Impersonation),
            Self::Seats => Some(Part::ApfQueueWait),
            Self::Authorization => Some(Part::Authorization),
            Self::AggregatedServer | Self::Watch | Self::Other => None,
        }
    }
}
