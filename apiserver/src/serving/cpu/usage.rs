//! How much CPU time a user or a priority level has used lately.

use std::time::Duration;

use tokio::time::Instant;

/// Recorded CPU usage halves after this time. The value is meant to outlast even a slow poll.
const HALF_LIFE: Duration = Duration::from_secs(10);
/// Usage that has decayed below this threshold is treated as zero.
const USED_MIN: Duration = Duration::from_micros(100);

/// CPU time that decays exponentially as it ages. Lower usage sorts first.
///
/// Instead of the amount, this stores the instant at which the amount will have decayed to
/// [`USED_MIN`]. All usage decays at the same rate, so a later instant always means higher usage,
/// and the value needs no periodic update.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct RecentCpuUsage {
    forgotten_at: Instant,
}

impl RecentCpuUsage {
    pub(super) fn none(now: Instant) -> Self {
        Self { forgotten_at: now }
    }

    pub(super) fn has_decayed_to_zero(self, now: Instant) -> bool {
        self.forgotten_at <= now
    }

    pub(super) fn add(&mut self, cpu_time: Duration, now: Instant) {
        let halvings_left = (self.forgotten_at - now).div_duration_f64(HALF_LIFE);
        let multiple_of_min = halvings_left.exp2() + cpu_time.div_duration_f64(USED_MIN);
        self.forgotten_at = now + HALF_LIFE.mul_f64(multiple_of_min.log2());
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The usage after the given steps. Each step is a pair: the second at which it ended, and its
    /// CPU time in milliseconds.
    fn usage_after(start: Instant, steps: &[(u64, u64)]) -> RecentCpuUsage {
        let mut usage = RecentCpuUsage::none(start);
        for (second, milliseconds) in steps {
            usage.add(Duration::from_millis(*milliseconds), start + Duration::from_secs(*second));
        }
        usage
    }

    #[test]
    fn cpu_usage_accumulates_and_halves_every_ten_seconds() {
        let start = Instant::now();
        let used = usage_after(start, &[(0, 300), (0, 500), (10, 100)]);
        assert!(usage_after(start, &[(10, 490)]) < used && used < usage_after(start, &[(10, 510)]));
        assert!(!used.has_decayed_to_zero(start + 6 * HALF_LIFE));
        assert!(used.has_decayed_to_zero(start + 14 * HALF_LIFE));
    }
}
