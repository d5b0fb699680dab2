//! Rate-limits writes to a FlowSchema's status, so that servers that disagree about it do not
//! overwrite each other in a tight loop. Upstream: `shouldDelayUpdate`.

use std::collections::{BTreeMap, VecDeque};
use std::time::{Duration, Instant};

use crate::config::ConditionUpdate;

/// The field manager under which FlowSchema statuses are written.
pub const FIELD_MANAGER: &str = "api-priority-and-fairness-config-consumer-v1";
const PERIOD: Duration = Duration::from_mins(1);
const WRITES_PER_PERIOD: usize = 6;
const MIN_DELAY: Duration = Duration::from_secs(30);
/// The exclusive upper bound, in seconds, of the random jitter that is added to the retry delay.
pub const JITTER_SECONDS: u64 = 45;

/// Remembers which FlowSchemas had their status written in the last minute.
#[derive(Debug, Default)]
pub struct StatusWriteLimiter {
    /// The time and FlowSchema name of each write, oldest first.
    writes: VecDeque<(Instant, String)>,
    /// The number of entries in `writes` for each FlowSchema.
    counts: BTreeMap<String, usize>,
}

/// The status updates to write now, and when to retry the rest.
#[derive(Debug, Default)]
pub struct StatusWrites {
    /// The updates to write now.
    pub now: Vec<ConditionUpdate>,
    /// The delay after which the caller should retry, or `None` if no update was rate-limited.
    pub again_after: Option<Duration>,
}

impl StatusWriteLimiter {
    /// Selects the updates to write now. `jitter_seconds` is random and below [`JITTER_SECONDS`].
    pub fn plan(
        &mut self,
        now: Instant,
        updates: Vec<ConditionUpdate>,
        jitter_seconds: u64,
    ) -> StatusWrites {
        self.forget_old_writes(now);
        let mut writes = StatusWrites::default();
        for update in updates {
            let count = self.counts.entry(update.flow_schema_name.clone()).or_default();
            if *count >= WRITES_PER_PERIOD {
                writes.again_after = Some(MIN_DELAY + Duration::from_secs(jitter_seconds));
            } else {
                *count += 1;
                self.writes.push_back((now, update.flow_schema_name.clone()));
                writes.now.push(update);
            }
        }
        writes
    }

    fn forget_old_writes(&mut self, now: Instant) {
        let is_old = |(at, _): &mut (Instant, String)| now.duration_since(*at) > PERIOD;
        while let Some((_, name)) = self.writes.pop_front_if(is_old) {
            match self.counts.get_mut(&name) {
                Some(count) if *count > 1 => *count -= 1,
                _ => drop(self.counts.remove(&name)),
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::test_support::tokio_now;

    fn update(name: &str) -> ConditionUpdate {
        ConditionUpdate {
            flow_schema_name: name.to_owned(),
            status: "True",
            reason: "NotFound",
            message: String::new(),
        }
    }

    #[test]
    fn a_status_is_written_at_most_six_times_a_minute() {
        let start = tokio_now();
        let mut limiter = StatusWriteLimiter::default();
        for second in 0..6 {
            let now = start + Duration::from_secs(second);
            let writes = limiter.plan(now, vec![update("a")], 0);
            assert_eq!((writes.now.len(), writes.again_after), (1, None));
        }
        let writes =
            limiter.plan(start + Duration::from_secs(30), vec![update("a"), update("b")], 7);
        assert_eq!(writes.now, [update("b")]);
        assert_eq!(writes.again_after, Some(Duration::from_secs(37)));
        let writes = limiter.plan(start + Duration::from_secs(61), vec![update("a")], 0);
        assert_eq!(writes.now.len(), 1);
    }
}
