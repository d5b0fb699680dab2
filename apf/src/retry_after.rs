//! The adaptive `Retry-After` of a priority level. Upstream: `droppedRequestsTracker`.

use std::collections::VecDeque;

const MAX_SECONDS: i64 = 32;
/// The average rejection rate at which `Retry-After` doubles. The averaging window is as long as
/// the current `Retry-After`: at 4 seconds, it takes 12 rejections in the last 4 seconds.
const DROPS_PER_SECOND: i64 = 3;

/// Computes the `Retry-After` header for a priority level, and raises it while rejections are
/// frequent. The value is recomputed only on a rejection, so it stays the same during quiet
/// periods.
#[derive(Debug, Clone)]
pub struct RetryAfter {
    history: VecDeque<RejectionsInSecond>,
    current: RejectionsInSecond,
    seconds: i64,
    last_increase: i64,
}

#[derive(Debug, Clone, Copy, Default)]
struct RejectionsInSecond {
    at: i64,
    drops: i64,
}

impl Default for RetryAfter {
    fn default() -> Self {
        let history = VecDeque::new();
        let current = RejectionsInSecond::default();
        Self { history, current, seconds: 1, last_increase: 0 }
    }
}

impl RetryAfter {
    /// Returns the current `Retry-After` in seconds. It doubles (up to 32) when rejections are
    /// frequent, and falls in steps of one second when they are rare.
    #[must_use]
    pub const fn seconds(&self) -> i64 {
        self.seconds
    }

    /// Records a rejected request. `second` is the current time in seconds on any monotonic clock.
    pub fn record_drop(&mut self, second: i64) {
        if second == self.current.at {
            self.current.drops += 1;
            return;
        }
        self.history.push_back(self.current);
        let kept = (2 * self.seconds).min(MAX_SECONDS);
        while self.history.front().is_some_and(|old| self.current.at - old.at > kept) {
            self.history.pop_front();
        }
        self.current = RejectionsInSecond { at: second, drops: 1 };
        self.update_retry_after(second);
    }

    fn update_retry_after(&mut self, now: i64) {
        let window = now - self.seconds..now;
        let in_window = self.history.iter().filter(|second| window.contains(&second.at));
        let drops: i64 = in_window.map(|second| second.drops).sum();
        if now - self.last_increase >= self.seconds && drops >= DROPS_PER_SECOND * self.seconds {
            self.seconds = (2 * self.seconds).min(MAX_SECONDS);
            self.last_increase = now;
        } else if drops < self.seconds && self.seconds > 1 {
            self.seconds -= 1;
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::test_support::load_test_vectors;

    #[test]
    fn retry_after_values_match_upstream() {
        for scenario in load_test_vectors("retry-after").as_array().unwrap() {
            let mut retry_after = RetryAfter::default();
            for step in scenario["steps"].as_array().unwrap() {
                for _ in 0..step["drops"].as_u64().unwrap() {
                    retry_after.record_drop(step["second"].as_i64().unwrap());
                }
                let expected = step["retryAfterAfterwards"].as_i64();
                assert_eq!(Some(retry_after.seconds()), expected, "{} {step}", scenario["name"]);
            }
        }
    }
}
