//! Aligned timers for periodic work. Waking an idle process costs more than most of that work, so
//! tasks that sleep until a tick share one wake-up.

use std::sync::LazyLock;
use std::time::Duration;

use tokio::time::{Instant, Sleep, sleep_until};

static FIRST_TICK: LazyLock<Instant> = LazyLock::new(Instant::now);

/// The first tick after `time`. Ticks are `period` apart, and aligned across the whole process.
#[must_use]
pub fn tick_after(time: Instant, period: Duration) -> Instant {
    // The difference is signed, because a test's paused clock may be earlier than the first tick.
    let nanos = |later: Instant, earlier| later.duration_since(earlier).as_nanos().cast_signed();
    let since_first = nanos(time, *FIRST_TICK) - nanos(*FIRST_TICK, time);
    let since_last = since_first.checked_rem_euclid(period.as_nanos().cast_signed());
    time + period - Duration::from_nanos_u128(since_last.unwrap_or(0).cast_unsigned())
}

/// Sleeps until the next tick, which is at most `period` away.
pub fn next_tick(period: Duration) -> Sleep {
    sleep_until(tick_after(Instant::now(), period))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn times_within_one_period_share_their_tick() {
        let second = Duration::from_secs(1);
        for tick in [*FIRST_TICK - 2 * second, *FIRST_TICK, *FIRST_TICK + 7 * second] {
            for later in [Duration::ZERO, second / 3, second - Duration::from_nanos(1)] {
                assert_eq!(tick_after(tick + later, second), tick + second);
            }
        }
        assert_eq!(tick_after(*FIRST_TICK + second, 5 * second), *FIRST_TICK + 5 * second);
    }
}
