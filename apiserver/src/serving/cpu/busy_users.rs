//! Detects users whose requests were estimated to be cheap but turn out to use a lot of CPU time.
//!
//! Size does not predict every cost: a small object can have expensive defaults, and a short
//! selector can be matched against many objects. So each poll that is expected to be cheap is timed
//! as well. If a user's slow polls take more than 20% of one thread's time, the user is marked as
//! *busy*. For a while, even that user's cheap requests must then queue for a CPU permit.

use std::cell::Cell;
use std::collections::BTreeMap;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use parking_lot::Mutex;
use system::os::thread_cpu_time;
use tokio::time::Instant;

use super::UserLane;

/// A poll of a request's future is charged to the user only if it takes at least this long.
const SLOW_POLL_MIN: Duration = Duration::from_millis(1);
/// Each slow poll adds its CPU time, multiplied by this factor, to the user's CPU debt. The debt
/// drains in real time, like a leaky bucket. So with a factor of 5, it grows only if the user takes
/// more than 20% of a thread.
const DEBT_FACTOR: u32 = 5;
/// A user whose CPU debt exceeds this is busy, and must queue for CPU time. Consecutive slow polls
/// build up this much debt in 20 to 25 ms.
const BUSY_DEBT_MIN: Duration = Duration::from_millis(100);
/// The cap on a user's CPU debt. A user stops being busy at most this long after the last slow
/// poll.
const DEBT_MAX: Duration = Duration::from_secs(2);

/// Tracks which users have recently used so much CPU time that even their small requests must
/// queue.
#[derive(Default)]
pub(super) struct BusyUsers {
    /// For each user, the time at which the CPU debt from slow polls will have shrunk to zero.
    paid_off_at: Mutex<BTreeMap<UserLane, Instant>>,
    /// Whether any user may be busy. While this is false, callers need not lock `paid_off_at`.
    are_any: AtomicBool,
}

impl BusyUsers {
    pub(super) fn may_have_busy_users(&self) -> bool {
        self.are_any.load(Ordering::Relaxed)
    }

    pub(super) fn contains(&self, lane: UserLane) -> bool {
        let busy_beyond = Instant::now() + BUSY_DEBT_MIN;
        let debts = self.paid_off_at.lock();
        if debts.values().all(|paid_off| *paid_off <= busy_beyond) {
            self.are_any.store(false, Ordering::Relaxed);
        }
        debts.get(&lane).is_some_and(|paid_off| *paid_off > busy_beyond)
    }

    /// Adds the CPU time of a slow poll to the user's debt.
    pub(super) fn charge_cpu_time(&self, lane: UserLane, cpu_time: Duration) {
        if cpu_time < SLOW_POLL_MIN {
            return;
        }
        let now = Instant::now();
        let mut debts = self.paid_off_at.lock();
        debts.retain(|_, paid_off| *paid_off > now);
        let paid_off = debts.entry(lane).or_insert(now);
        *paid_off = (*paid_off + cpu_time * DEBT_FACTOR).min(now + DEBT_MAX);
        if *paid_off > now + BUSY_DEBT_MIN {
            self.are_any.store(true, Ordering::Relaxed);
        }
    }
}

/// The thread's total CPU time, sampled at the instant `at`.
#[derive(Clone, Copy)]
struct CpuClockSample {
    at: Instant,
    cpu_time: Duration,
}

thread_local! {
    static LAST_SAMPLE: Cell<Option<CpuClockSample>> = const { Cell::new(None) };
}

/// Measures the CPU time of one poll of a request's future. Elapsed time alone would blame a user
/// whenever the machine is busy. Sampling the CPU clock costs a system call, so polls in quick
/// succession share one sample.
pub(super) struct PollTimer {
    started: Instant,
    before: CpuClockSample,
}

/// The elapsed time and the CPU time of a poll that took at least `SLOW_POLL_MIN`.
pub(super) struct SlowPoll {
    pub(super) elapsed: Duration,
    /// A lower bound on the CPU time that the poll used.
    pub(super) cpu_time: Duration,
}

impl PollTimer {
    pub(super) fn start() -> Self {
        let started = Instant::now();
        let recent = LAST_SAMPLE.get().filter(|last| started - last.at < SLOW_POLL_MIN / 2);
        let before =
            recent.unwrap_or_else(|| CpuClockSample { at: started, cpu_time: thread_cpu_time() });
        LAST_SAMPLE.set(Some(before));
        Self { started, before }
    }

    /// Returns the measured times, or `None` if the poll took less than `SLOW_POLL_MIN`.
    pub(super) fn stop(self) -> Option<SlowPoll> {
        let elapsed = self.started.elapsed();
        if elapsed < SLOW_POLL_MIN {
            return None;
        }
        let since_reading = thread_cpu_time().saturating_sub(self.before.cpu_time);
        let before_step = self.started - self.before.at;
        Some(SlowPoll { elapsed, cpu_time: since_reading.saturating_sub(before_step) })
    }
}

#[cfg(test)]
mod tests {
    use tokio::time::advance;

    use super::*;

    #[tokio::test(start_paused = true)]
    async fn consecutive_slow_polls_mark_a_user_busy_until_the_cpu_debt_expires() {
        let users = BusyUsers::default();
        let alice = UserLane::of("level", "alice");
        let bob = UserLane::of("level", "bob");
        for _ in 0..5 {
            assert!(!users.contains(alice));
            users.charge_cpu_time(alice, Duration::from_millis(5));
        }
        assert!(users.may_have_busy_users() && users.contains(alice) && !users.contains(bob));

        users.charge_cpu_time(alice, Duration::from_secs(60));
        advance(DEBT_MAX).await;
        assert!(!users.contains(alice) && !users.may_have_busy_users());
    }

    #[tokio::test(start_paused = true)]
    async fn occasional_slow_polls_do_not_mark_a_user_busy() {
        let users = BusyUsers::default();
        for _ in 0..100 {
            users.charge_cpu_time(UserLane::of("level", "alice"), Duration::from_millis(5));
            assert!(!users.may_have_busy_users());
            advance(Duration::from_millis(25)).await;
        }
    }
}
