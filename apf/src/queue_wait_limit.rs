//! How long a request may wait in a queue.

use std::time::{Duration, Instant};

/// No request waits longer.
const MAX_WAIT: Duration = Duration::from_mins(1);
/// A request may wait for this part of its time.
const PARTS: u32 = 4;

/// What limits the wait of a request. Few wait, and only for them is it worked out.
#[derive(Debug, Clone, Copy)]
pub struct QueueWaitLimit {
    /// When it came in, if that is known.
    pub received: Option<Instant>,
    /// When it must be answered; watches have no such time.
    pub request_deadline: Option<Instant>,
    /// How long it may wait without a deadline: a quarter of `--request-timeout`.
    pub default_wait: Duration,
}

impl QueueWaitLimit {
    /// So long from when it begins to wait, and a minute at most.
    #[must_use]
    pub const fn without_deadline(default_wait: Duration) -> Self {
        Self { received: None, request_deadline: None, default_wait }
    }

    /// How long a request may wait that has so much time in all.
    #[must_use]
    pub fn longest_wait(allotted: Duration) -> Duration {
        (allotted / PARTS).min(MAX_WAIT)
    }

    /// The moment at which a request that begins to wait `now` leaves its queue unserved. It may
    /// wait for a quarter of the time from its receipt to its deadline. A deadline that has passed
    /// already is the answer itself.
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
    use crate::test_support::{epoch, seconds, vectors};

    #[test]
    fn waits_are_limited_as_recorded() {
        for case in vectors("queue-wait-limit").as_array().unwrap() {
            let start = epoch();
            if case["contextDone"] == true {
                let limit = QueueWaitLimit::without_deadline(Duration::MAX);
                let limit = QueueWaitLimit { request_deadline: Some(start), ..limit };
                assert_eq!(limit.deadline(start), start);
                continue;
            }
            let at = |field: &str| {
                Some(&case[field]).filter(|f| f.is_number()).map(|f| start + seconds(f))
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
