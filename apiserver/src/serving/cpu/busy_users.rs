//! Finds the users whose requests look short but are not.
//!
//! Sizes cannot predict every cost: a small object can have costly defaults, and a short selector
//! can be tried on many objects. So steps are timed as well. A user whose slow steps take more than
//! a fifth of a thread is *busy*, and all of that user's requests take turns for a while.

use std::cell::Cell;
use std::collections::BTreeMap;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use parking_lot::Mutex;
use system::os::thread_cpu_time;
use tokio::time::Instant;

use super::UserLane;

/// Shorter steps are not counted.
const SLOW_STEP_MIN: Duration = Duration::from_millis(1);
/// A slow step adds this multiple of its CPU time to its user's debt, which shrinks in real time.
const PAYOFF_FACTOR: u32 = 5;
/// A user with more debt than this is busy. About 20 ms of consecutive slow steps reach it.
const BUSY_DEBT_MIN: Duration = Duration::from_millis(100);
/// However slow the steps were, a user stops being busy this long after the last one.
const DEBT_MAX: Duration = Duration::from_secs(2);

#[derive(Default)]
pub(super) struct BusyUsers {
    /// When each user's slow steps will be paid off.
    paid_off_at: Mutex<BTreeMap<UserLane, Instant>>,
    /// False if nobody is busy, so that most steps take no lock.
    are_any: AtomicBool,
}

impl BusyUsers {
    pub(super) fn are_any(&self) -> bool {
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

    /// Counts a slow step.
    pub(super) fn charge(&self, lane: UserLane, cpu_time: Duration) {
        if cpu_time < SLOW_STEP_MIN {
            return;
        }
        let now = Instant::now();
        let mut debts = self.paid_off_at.lock();
        debts.retain(|_, paid_off| *paid_off > now);
        let paid_off = debts.entry(lane).or_insert(now);
        *paid_off = (*paid_off + cpu_time * PAYOFF_FACTOR).min(now + DEBT_MAX);
        if *paid_off > now + BUSY_DEBT_MIN {
            self.are_any.store(true, Ordering::Relaxed);
        }
    }
}

/// A reading of the thread's CPU clock.
#[derive(Clone, Copy)]
struct CpuClockReading {
    at: Instant,
    cpu_time: Duration,
}

thread_local! {
    static LAST_READING: Cell<Option<CpuClockReading>> = const { Cell::new(None) };
}

/// Times a step. Elapsed time alone would blame a user whenever the machine is busy. The CPU clock
/// costs a system call, so steps that follow each other closely share a reading.
pub(super) struct StepClock {
    started: Instant,
    before: CpuClockReading,
}

/// The times of a step that took long.
pub(super) struct SlowStep {
    pub(super) elapsed: Duration,
    /// A lower bound of the step's CPU time.
    pub(super) cpu_time: Duration,
}

impl StepClock {
    pub(super) fn start() -> Self {
        let started = Instant::now();
        let recent = LAST_READING.get().filter(|last| started - last.at < SLOW_STEP_MIN / 2);
        let before =
            recent.unwrap_or_else(|| CpuClockReading { at: started, cpu_time: thread_cpu_time() });
        LAST_READING.set(Some(before));
        Self { started, before }
    }

    /// `None` if the step was short.
    pub(super) fn stop(self) -> Option<SlowStep> {
        let elapsed = self.started.elapsed();
        if elapsed < SLOW_STEP_MIN {
            return None;
        }
        let since_reading = thread_cpu_time().saturating_sub(self.before.cpu_time);
        let before_step = self.started - self.before.at;
        Some(SlowStep { elapsed, cpu_time: since_reading.saturating_sub(before_step) })
    }
}

#[cfg(test)]
mod tests {
    use tokio::time::advance;

    use super::*;

    #[tokio::test(start_paused = true)]
    async fn a_user_is_busy_from_slow_steps_in_a_row_until_they_are_paid_off() {
        let users = BusyUsers::default();
        let alice = UserLane::of("level", "alice");
        let bob = UserLane::of("level", "bob");
        for _ in 0..5 {
            assert!(!users.contains(alice));
            users.charge(alice, Duration::from_millis(5));
        }
        assert!(users.are_any() && users.contains(alice) && !users.contains(bob));

        users.charge(alice, Duration::from_secs(60));
        advance(DEBT_MAX).await;
        assert!(!users.contains(alice) && !users.are_any());
    }

    #[tokio::test(start_paused = true)]
    async fn slow_steps_that_are_far_apart_make_nobody_busy() {
        let users = BusyUsers::default();
        for _ in 0..100 {
            users.charge(UserLane::of("level", "alice"), Duration::from_millis(5));
            assert!(!users.are_any());
            advance(Duration::from_millis(25)).await;
        }
    }
}
