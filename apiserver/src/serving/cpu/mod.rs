//! Shares CPU time fairly between requests. API Priority and Fairness decides which requests may
//! run, and this module decides when they get time on a thread. A CPU-heavy poll of a request's
//! future needs a `CpuPermit`, unless the request is committing a write or is a forwarded webhook
//! call. [`registry::work`] has the details; it calls a poll a *step*, and a permit a
//! *turn*.
//!
//! A list, a `deletecollection` and a watch's initial events can release their permit between
//! objects. A poll is never interrupted, even if it parses a large object or searches for a
//! selector's matches. Response encoding has a separate pool of permits, so it waits only for other
//! responses. After a client disconnects, its request stops running unless it is committing a
//! write. If Priority and Fairness is disabled, all users count as one priority level.
//!
//! The number of permits also limits how many large writes have their object in memory. There is an
//! exception: a write keeps its object but holds no permit while it waits for a webhook or etcd,
//! and between slow admission policies. Only flow control's seats limit the number of such waiting
//! writes.

mod busy_users;
mod jobs;
mod queue;
#[cfg(test)]
mod tests;
mod turns;
mod usage;

use std::future::poll_fn;
use std::pin::Pin;
use std::task::{Context, Poll};
use std::time::Duration;

use https::log_limit::LogLimit;
use registry::work::{self, RunsOn, StepState};
use system::os::thread_cpu_time;
use tuning::Tunable;

use self::busy_users::{BusyUsers, PollTimer};
pub(crate) use self::jobs::{CpuJob, StreamJob};
use self::queue::{UserLane, WorkProgress};
use self::turns::CpuPermitPool;
use crate::telemetry::metrics::StallCounter;

/// Each pool has one regular permit per core, up to this many. A higher limit would mainly increase
/// the memory used by concurrent large writes.
const CORES_MAX: Tunable = Tunable::new(8);
/// A poll that blocks a connection's thread for this long is reported as a stall.
const STALL_MIN: Duration = Duration::from_millis(100);

/// Decides when, and on which thread, requests do CPU-heavy work.
pub(crate) struct CpuScheduler {
    /// The CPU permits for running filters and handlers.
    request_permits: CpuPermitPool,
    /// The CPU permits for encoding and compressing responses. This pool is separate because a list
    /// or watch briefly needs a permit for each chunk, and would otherwise wait behind a large
    /// write each time.
    response_permits: CpuPermitPool,
    busy_users: BusyUsers,
    stalls: StallCounter,
    stall_log: LogLimit,
}

impl CpuScheduler {
    pub(crate) fn new(stalls: StallCounter) -> Self {
        let cores = std::thread::available_parallelism().map_or(1, usize::from);
        Self {
            request_permits: CpuPermitPool::new(cores.min(CORES_MAX.get())),
            response_permits: CpuPermitPool::new(cores.min(CORES_MAX.get())),
            busy_users: BusyUsers::default(),
            stalls,
            stall_log: LogLimit::new(),
        }
    }

    /// Runs the filters and the handler of a request.
    pub(crate) fn run<'a, F: Future>(
        &'a self,
        job: &'a impl CpuJob,
        future: Pin<&'a mut F>,
    ) -> impl Future<Output = F::Output> {
        self.run_with_permits(&self.request_permits, job, future)
    }

    /// Encodes a response, or the next chunk of its body.
    pub(crate) fn run_response<'a, F: Future>(
        &'a self,
        job: &'a impl CpuJob,
        future: Pin<&'a mut F>,
    ) -> impl Future<Output = F::Output> {
        self.run_with_permits(&self.response_permits, job, future)
    }

    /// Polls `future` to completion, at first on the connection's thread. Once the future has
    /// declared that it does CPU-heavy work, or while its user is busy, each poll first waits for a
    /// permit from `pool`, unless the job is committing a write. Dropping the returned future stops
    /// the work before its next poll.
    async fn run_with_permits<F: Future>(
        &self,
        pool: &CpuPermitPool,
        job: &impl CpuJob,
        mut future: Pin<&mut F>,
    ) -> F::Output {
        let mut needs_turns = false;
        let mut progress = WorkProgress::New;
        let mut ticket = None;

        loop {
            let is_long = needs_turns || self.is_user_busy(job);
            // A committing write skips the queue, because it may hold reservations, such as quota,
            // that block other writes.
            let must_queue = is_long && !job.is_committing();
            let mut permit = None;
            if must_queue {
                let lane = job.lane().unwrap_or_default();
                permit = Some(Box::pin(pool.take(lane, progress, ticket.take())).await);
            }
            ticket = None;
            let place = if is_long { RunsOn::Turn } else { RunsOn::Connection };

            // A CPU permit covers a single poll of the future. If that poll returns `Pending`,
            // `step` releases the permit and waits until the future is woken. The next iteration of
            // the loop then acquires a new permit.
            let mut has_polled = false;
            let step = poll_fn(|context| {
                if std::mem::replace(&mut has_polled, true) {
                    return Poll::Ready(None);
                }
                let timed_permit = permit.take().map(|permit| (permit, thread_cpu_time()));
                let (polled, step) =
                    self.poll_and_measure(job, place, needs_turns, future.as_mut(), context);
                needs_turns = step.needs_turns;

                if let Some((permit, before)) = timed_permit {
                    let cpu_time = thread_cpu_time().saturating_sub(before);
                    // Jobs marked `Begun` are scheduled first, so that they free their parsed
                    // objects soon. A request that is still waiting for its body (`needs_turns` is
                    // false) has parsed nothing, so it stays `New`.
                    let has_begun = needs_turns && !job.is_many_writes();
                    progress = if has_begun { WorkProgress::Begun } else { WorkProgress::New };
                    let goes_on = step.has_yielded && polled.is_pending();
                    ticket = permit.end(cpu_time, goes_on.then_some(progress));
                }
                polled.map(Some)
            });
            if let Some(output) = step.await {
                return output;
            }
        }
    }

    /// Yields if the newly authenticated user has recently used much CPU time, so that the rest of
    /// the request has to queue for a time slice.
    pub(crate) async fn defer_if_busy(&self, job: &impl CpuJob) {
        if self.is_user_busy(job) {
            work::end_step().await;
        }
    }

    /// Whether the user's supposedly cheap requests have recently used so much CPU time that they
    /// must queue for time slices too.
    fn is_user_busy(&self, job: &impl CpuJob) -> bool {
        self.busy_users.may_have_busy_users()
            && job.lane().is_some_and(|lane| self.busy_users.contains(lane))
    }

    /// Polls the future once. If the poll was expected to be cheap but was slow, this charges the
    /// user for it, and may report a stall.
    fn poll_and_measure<F: Future>(
        &self,
        job: &impl CpuJob,
        place: RunsOn,
        needs_turns: bool,
        future: Pin<&mut F>,
        context: &mut Context<'_>,
    ) -> (Poll<F::Output>, StepState) {
        let clock = if needs_turns { None } else { Some(PollTimer::start()) };
        let (polled, step) = work::run_step(place, needs_turns, || future.poll(context));
        if let Some(slow) = clock.and_then(PollTimer::stop) {
            if let Some(lane) = job.lane() {
                self.busy_users.charge_cpu_time(lane, slow.cpu_time);
            }
            if slow.elapsed >= STALL_MIN && !step.has_left_thread {
                self.report_stall(job, slow.elapsed, slow.cpu_time);
            }
        }
        (polled, step)
    }

    /// Holds every CPU permit until the returned value is dropped.
    #[cfg(test)]
    pub(crate) fn take_all_permits(&self) -> impl Sized + use<> {
        [self.request_permits.take_all(), self.response_permits.take_all()]
    }

    fn report_stall(&self, job: &impl CpuJob, elapsed: Duration, cpu_time: Duration) {
        self.stalls.count();
        // A stall with little CPU time is not the request's fault: the OS did not run the thread.
        let is_own_work = cpu_time >= STALL_MIN;
        if is_own_work && self.stall_log.admit("stall").is_some() {
            let milliseconds = elapsed.as_millis();
            tracing::warn!(
                request = job.describe(),
                "a request stalled a connection thread for {milliseconds} ms"
            );
        }
    }
}
