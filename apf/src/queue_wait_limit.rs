//! The limit on a request's time in a queue. Upstream: `getRequestWaitContext`.

use std::time::{Duration, Instant};

const MAX_WAIT: Duration = Duration::from_mins(1);
/// A request may spend at most a quarter of its timeout in a queue.
const TIMEOUT_DIVISOR: u32 = 4;

/// Determines how long a request may wait in a queue. The deadline itself is computed only if the
/// request has to wait.
#[derive(Debug, Clone, Copy)]
pub struct QueueWaitLimit {
    /// The time the server received the request, if known.
    pub received: Option<Instant>,
    /// The request's deadline; watches have none.
    pub request_deadline: Option<Instant>,
    /// The wait limit of a request without a deadline: a quarter of `--request-timeout`.
    pub default_wait: Duration,
}

impl QueueWaitLimit {
    /// Creates the limit for a request without a deadline. It may wait for `default_wait`, but at
    /// most one minute.
    #[must_use]
    pub const fn without_deadline(default_wait: Duration) -> Self {
        Self { received: None, request_deadline: None, default_wait }
    }

    /// How long a request with the timeout `allotted` may wait in a queue.
    #[must_use]
    pub fn longest_wait(allotted: Duration) -> Duration {
        (allotted / TIMEOUT_DIVISOR).min(MAX_WAIT)
    }

    /// Returns the time at which a request queued at `now` stops waiting. The request may wait for
    /// a quarter of its timeout, or for `default_wait` if it has no deadline, but at most a minute.
    /// The wait counts from `received`, or from `now` if that is unknown. If the request's own
    /// deadline has already passed, that deadline is returned.
    #[must_use]
    pub fn deadline(&self, now: Instant) -> Instant {
        if let Some(passed) = self.request_deadline.filter(|deadline| *deadline <= now) {
            return passed;
        }
        let start = self.received.unwrap_or(now);
        let part =
            |deadline: Instant| Self::longest_wait(deadline.saturating_duration_since(start));
        start + self.request_deadline.map_or(self.default_wait.min(MAX_WAIT), part)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::test_support::{load_test_vectors, seconds, tokio_now};

    #[test]
    fn queue_deadlines_match_upstream() {
        for case in load_test_vectors("queue-wait-limit").as_array().unwrap() {
            let start = tokio_now();
            if case["contextDone"] == true {
                let limit = QueueWaitLimit::without_deadline(Duration::MAX);
                let limit = QueueWaitLimit { request_deadline: Some(start), ..limit };
                assert_eq!(limit.deadline(start), start);
                continue;
            }
            let at = |field: &str| {
                let second = &case[field];
                if second.is_number() { Some(start + seconds(second)) } else { None }
            };
            let now = at("nowSecond").unwrap();
            let limit = QueueWaitLimit {
                received: at("requestReceivedSecond"),
                request_deadline: at("contextDeadlineSecond"),
                default_wait: seconds(&case["defaultWaitLimitSeconds"]),
            };
            let deadline = limit.deadline(now);
            assert_eq!(Some(deadline), at("queueWaitDeadlineSecond"), "{case}");
            assert_eq!(deadline - now, seconds(&case["waitFromNowSeconds"]), "{case}");
        }
    }
}
