//! Pauses that double.

use std::time::Duration;

/// A pause that doubles after each failure, up to a limit.
#[derive(Debug, Clone, Copy)]
pub struct Backoff {
    /// The pause after the first failure.
    pub first: Duration,
    /// The longest pause.
    pub max: Duration,
}

impl Backoff {
    /// The pause after a failure, given the number of failures in a row before it.
    pub fn pause(self, earlier_failures: u32) -> Duration {
        self.first.saturating_mul(2_u32.saturating_pow(earlier_failures)).min(self.max)
    }

    /// The pause that follows `pause`.
    pub fn after(self, pause: Duration) -> Duration {
        pause.saturating_mul(2).min(self.max)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_pause_doubles_up_to_its_limit() {
        let seconds = Duration::from_secs;
        let backoff = Backoff { first: seconds(3), max: seconds(20) };
        let pauses = [0, 1, 2, 3, u32::MAX].map(|failures| backoff.pause(failures));
        assert_eq!(pauses, [3, 6, 12, 20, 20].map(seconds));
        assert_eq!([3, 12].map(|pause| backoff.after(seconds(pause))), [6, 20].map(seconds));
    }
}
