//! Hands out CPU permits, in the order that the `queue` module decides.
//!
//! The queue's lock is held only briefly. Each waiter that is dequeued costs about one iteration
//! over the users who are waiting or have held a permit in the last few minutes.

use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use tokio::runtime::Handle;
use tokio::sync::oneshot;
use tokio::time::Instant;
use tokio_util::task::AbortOnDropHandle;

use super::queue::{FairCpuQueue, UserLane, WorkProgress};

/// How long a CPU time slice stays reserved for a waiter. The waiter may never claim it, because a
/// response body is not polled while its client reads nothing.
const CLAIM_TIMEOUT: Duration = Duration::from_millis(500);

#[derive(Clone)]
pub(super) struct CpuPermitPool(Arc<Mutex<FairCpuQueue<oneshot::Sender<OfferedPermit>>>>);

/// The permission to run one CPU-heavy poll of a future. Dropping it lets the next waiter run.
pub(super) struct CpuPermit {
    pool: CpuPermitPool,
    lane: UserLane,
    /// The CPU time that is charged to the user when this permit is dropped.
    cpu_time: Duration,
}

/// A place in the queue for a CPU time slice. Dropping the ticket gives up that place.
pub(super) struct CpuQueueTicket(oneshot::Receiver<OfferedPermit>);

/// A CPU permit that was sent to a waiter. It is withdrawn if the waiter does not claim it within
/// [`CLAIM_TIMEOUT`].
struct OfferedPermit {
    permit: Arc<Mutex<Option<CpuPermit>>>,
    _withdrawal: Option<AbortOnDropHandle<()>>,
}

impl CpuPermitPool {
    pub(super) fn new(cores: usize) -> Self {
        Self(Arc::new(Mutex::new(FairCpuQueue::new(cores, Instant::now()))))
    }

    /// Waits for a CPU time slice. `ticket` is the place in the queue that `CpuPermit::end`
    /// returned for the job's previous slice, if any. This is cancel-safe.
    pub(super) async fn take(
        &self,
        lane: UserLane,
        progress: WorkProgress,
        mut ticket: Option<CpuQueueTicket>,
    ) -> CpuPermit {
        loop {
            let Some(CpuQueueTicket(offered)) =
                ticket.take().or_else(|| self.start_or_enqueue(lane, progress))
            else {
                return self.new_permit(lane);
            };
            let permit = offered.await.ok().and_then(|offer| offer.permit.lock().take());
            if let Some(permit) = permit {
                return permit;
            }
        }
    }

    /// Returns `None` if a CPU time slice could start at once. Otherwise enqueues the job and
    /// returns its ticket.
    fn start_or_enqueue(&self, lane: UserLane, progress: WorkProgress) -> Option<CpuQueueTicket> {
        let now = Instant::now();
        let mut queue = self.0.lock();
        if queue.try_start(lane, now) {
            return None;
        }
        let (waiter, offered) = oneshot::channel();
        queue.enqueue(lane, progress, waiter, now);
        Some(CpuQueueTicket(offered))
    }

    fn new_permit(&self, lane: UserLane) -> CpuPermit {
        CpuPermit { pool: self.clone(), lane, cpu_time: Duration::ZERO }
    }

    /// Takes every CPU permit, including the extra ones for idle users and priority levels.
    #[cfg(test)]
    pub(super) fn take_all(&self) -> Vec<CpuPermit> {
        let lanes = (0_u32..).map(|level| UserLane::of(&level.to_string(), ""));
        let started = lanes.take_while(|lane| self.0.lock().try_start(*lane, Instant::now()));
        started.map(|lane| self.new_permit(lane)).collect()
    }
}

impl CpuPermit {
    /// Releases the permit, and charges `cpu_time` to its user.
    ///
    /// Pass `requeue_as` if the job needs another permit immediately. The job then rejoins the
    /// queue before this permit is released, so that it can compete for it. Otherwise the permit
    /// would always go to another waiter, even if that waiter has used more CPU time.
    pub(super) fn end(
        mut self,
        cpu_time: Duration,
        requeue_as: Option<WorkProgress>,
    ) -> Option<CpuQueueTicket> {
        self.cpu_time = cpu_time;
        let progress = requeue_as?;
        let mut queue = self.pool.0.lock();
        if !queue.has_waiters() {
            return None;
        }
        let (waiter, offered) = oneshot::channel();
        queue.enqueue(self.lane, progress, waiter, Instant::now());
        Some(CpuQueueTicket(offered))
    }
}

impl Drop for CpuPermit {
    fn drop(&mut self) {
        let now = Instant::now();
        let mut started = Vec::new();
        let mut queue = self.pool.0.lock();
        queue.finish(self.lane, self.cpu_time, now);
        while let Some((lane, waiter)) = queue.start_next(now) {
            if waiter.is_closed() {
                queue.finish(lane, Duration::ZERO, now);
            } else {
                started.push((lane, waiter));
            }
        }
        drop(queue);
        for (lane, waiter) in started {
            // If the waiter has just been dropped, dropping the offer passes the permit to the next
            // waiter.
            drop(waiter.send(OfferedPermit::of(self.pool.new_permit(lane))));
        }
    }
}

impl OfferedPermit {
    fn of(permit: CpuPermit) -> Self {
        let permit = Arc::new(Mutex::new(Some(permit)));
        let offered = Arc::downgrade(&permit);
        let withdraw = async move {
            tokio::time::sleep(CLAIM_TIMEOUT).await;
            let unclaimed = offered.upgrade().and_then(|permit| permit.lock().take());
            drop(unclaimed);
        };
        let withdrawal = Handle::try_current().ok().map(|runtime| runtime.spawn(withdraw));
        Self { permit, _withdrawal: withdrawal.map(AbortOnDropHandle::new) }
    }
}

#[cfg(test)]
mod tests {
    use futures_util::FutureExt as _;

    use super::*;

    fn take<'a>(pool: &'a CpuPermitPool, user: &str) -> impl Future<Output = CpuPermit> + use<'a> {
        pool.take(UserLane::of("level", user), WorkProgress::New, None)
    }

    #[tokio::test(start_paused = true)]
    async fn a_user_keeps_the_permit_until_their_cpu_usage_exceeds_that_of_a_waiter() {
        let pool = CpuPermitPool::new(1);
        take(&pool, "alice").await.end(Duration::from_millis(100), None);
        let _another_users_step = take(&pool, "carol").await;
        let mut permit = take(&pool, "bob").await;
        let mut alice = Box::pin(take(&pool, "alice"));
        for _ in 0..3 {
            assert!(alice.as_mut().now_or_never().is_none());
            let ticket = permit.end(Duration::from_millis(30), Some(WorkProgress::Begun));
            let next = pool.take(UserLane::of("level", "bob"), WorkProgress::Begun, ticket);
            permit = next.now_or_never().unwrap();
        }
        let _ticket = permit.end(Duration::from_millis(30), Some(WorkProgress::Begun));
        assert!(alice.now_or_never().is_some(), "bob has now had more CPU time");
    }

    #[tokio::test(start_paused = true)]
    async fn a_dropped_or_unpolled_waiter_does_not_keep_a_cpu_permit() {
        let pool = CpuPermitPool::new(1);
        let holder = take(&pool, "alice").await;
        assert!(take(&pool, "alice").now_or_never().is_none());
        let mut stalled = Box::pin(take(&pool, "alice"));
        assert!(stalled.as_mut().now_or_never().is_none());

        drop(holder);
        drop(take(&pool, "alice").await);
        drop(stalled.await);
        assert!(!pool.0.lock().has_waiters());
        assert_eq!(pool.take_all().len(), CpuPermitPool::new(1).take_all().len());
    }

    #[tokio::test(start_paused = true)]
    async fn a_cpu_permit_stays_reserved_for_a_late_waiter_until_the_timeout() {
        for (delay, is_reserved) in [(CLAIM_TIMEOUT / 2, true), (CLAIM_TIMEOUT * 3 / 2, false)] {
            let pool = CpuPermitPool::new(1);
            let holder = take(&pool, "alice").await;
            let mut late = Box::pin(take(&pool, "alice"));
            let mut next = Box::pin(take(&pool, "alice"));
            assert!(late.as_mut().now_or_never().is_none());
            assert!(next.as_mut().now_or_never().is_none());

            drop(holder);
            tokio::time::sleep(delay).await;
            let permits = [late.as_mut().now_or_never(), next.as_mut().now_or_never()];
            assert_eq!(permits.map(|it| it.is_some()), [is_reserved, !is_reserved], "{delay:?}");
        }
    }
}
