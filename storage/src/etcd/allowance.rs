//! Timeouts for etcd calls that leave out delays caused by this server itself.
//!
//! A future may not be polled for a long time, and a thread or the whole process can stall. To
//! exclude such delays, a timeout is split into short sleeps, and each sleep is charged at most its
//! planned duration.

use std::pin::pin;
use std::time::Duration;

use tokio::time::{Instant, timeout};

/// Waiting time is counted in steps of this length. However long this server stalls, the stall uses
/// up at most one step of a timeout.
pub(super) const STEP: Duration = Duration::from_millis(250);

/// The time that etcd has left to respond.
#[derive(Debug)]
pub(super) struct TimeoutBudget(pub(super) Duration);

impl TimeoutBudget {
    pub(super) fn is_used_up(&self) -> bool {
        self.0.is_zero()
    }

    /// Awaits `work` and deducts the time from the budget. Returns `None` if the budget runs out
    /// first.
    pub(super) async fn run_within_budget<T>(
        &mut self,
        work: impl Future<Output = T>,
    ) -> Option<T> {
        let mut work = pin!(work);
        loop {
            let begin = Instant::now();
            let step = self.0.min(STEP);
            let outcome = timeout(step, &mut work).await;
            self.0 -= begin.elapsed().min(step);
            if outcome.is_ok() || self.is_used_up() {
                return outcome.ok();
            }
        }
    }

    /// Awaits `work` and deducts the time from the budget, but keeps waiting if the budget runs
    /// out.
    pub(super) async fn run_and_deduct_time<T>(&mut self, work: impl Future<Output = T>) -> T {
        let mut work = pin!(work);
        match self.run_within_budget(&mut work).await {
            Some(outcome) => outcome,
            None => work.await,
        }
    }
}

#[cfg(test)]
mod tests {
    use std::future::pending;

    use futures_util::FutureExt as _;
    use tokio::time::{advance, sleep};

    use super::*;

    const SECOND: Duration = Duration::from_secs(1);

    #[tokio::test(start_paused = true)]
    async fn a_minute_without_polling_deducts_only_one_step_from_the_timeout() {
        let mut allowance = TimeoutBudget(2 * SECOND);
        let mut waiting = pin!(allowance.run_within_budget(pending::<()>()));
        assert_eq!((&mut waiting).now_or_never(), None);
        advance(60 * SECOND).await;
        let resumed = Instant::now();
        assert_eq!(waiting.await, None);
        assert_eq!(resumed.elapsed(), 2 * SECOND - STEP);
    }

    #[tokio::test(start_paused = true)]
    async fn waits_share_one_timeout_budget_and_deduct_only_waits_may_exceed_it() {
        let mut allowance = TimeoutBudget(SECOND);
        for _ in 0..9 {
            assert_eq!(allowance.run_within_budget(sleep(SECOND / 10)).await, Some(()));
        }
        assert!(!allowance.is_used_up());
        let begin = Instant::now();
        allowance.run_and_deduct_time(sleep(5 * SECOND)).await;
        assert!(allowance.is_used_up() && begin.elapsed() == 5 * SECOND);
    }
}
