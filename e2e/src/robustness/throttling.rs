//! The causes of a 429. No APF queue can fill up in this run, so every 429 must come from a wait
//! that has reached its time limit.

use std::time::Duration;

/// What the server says that a request has waited for.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum ThrottlingCause {
    Seats,
    Quota,
    Crd,
    /// Changed roles, webhooks, policies or flow control.
    Rules,
}

impl ThrottlingCause {
    /// The cause that a response names, if the request has taken long enough for it.
    pub(super) fn of(text: &str, took: Duration) -> Option<Self> {
        // The documented limits in seconds, for a request timeout of a minute.
        let causes = [
            (Self::Seats, "Too many requests", 15),
            (Self::Quota, "quota", 5),
            // A write is not repeated after an attempt that took a third of its timeout.
            (Self::Crd, "has just changed", 20),
            (Self::Rules, "not in force yet", 30),
        ];
        let (cause, _, limit) = causes.into_iter().find(|(_, words, _)| text.contains(*words))?;
        (took >= Duration::from_secs(limit)).then_some(cause)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_429_needs_a_known_cause_and_its_whole_wait() {
        let cause = |text, seconds| ThrottlingCause::of(text, Duration::from_secs(seconds));
        let seats = "Too many requests, please try again later.";
        assert_eq!([cause(seats, 14), cause(seats, 15)], [None, Some(ThrottlingCause::Seats)]);
        let roles = "changed roles are not in force yet";
        assert_eq!([cause(roles, 15), cause(roles, 30)], [None, Some(ThrottlingCause::Rules)]);
        let quota = "changed resource quotas are not in force yet";
        assert_eq!([cause(quota, 4), cause(quota, 5)], [None, Some(ThrottlingCause::Quota)]);
        assert_eq!(cause("the server is busy", 60), None);
    }
}
