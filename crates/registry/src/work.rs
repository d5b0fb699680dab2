//! Keeps CPU-bound work off the threads that serve connections and feed the watch caches.
//!
//! tokio cannot preempt a task, so a request runs in *steps*: one step is one poll of its future. A
//! short step runs on the connection's thread. A long step normally first waits for a *turn*, which
//! is a CPU time slice that the server hands out. Before a long step runs, the thread's other tasks
//! move to another thread. Code inside a step uses this module to declare how much work it is about
//! to do.

use std::cell::Cell;
use std::future::poll_fn;
use std::ops::Add;
use std::time::Duration;

use tasks::run_blocking;
use tokio::time::Instant;
use tuning::Tunable;

/// The maximum `CpuCost` of one poll on a thread that serves connections. It takes about 2 ms.
const MAX_INLINE_COST: Tunable = Tunable::new(24 * 1024);
/// The maximum `CpuCost` of one CPU time slice. Beyond it, the request yields before it processes
/// the next object, so that other requests can run.
const MAX_COST_PER_SLICE: Tunable = Tunable::new(256 * 1024);
/// After evaluating admission expressions for this long, a request yields before the next policy.
const MAX_EVALUATION_TIME_PER_SLICE: Duration = Duration::from_millis(50);
/// Once a single poll has parsed this much stored JSON, the thread's other tasks move to another
/// thread, even if the poll has no CPU time slice.
const PARSED_BYTES_MAX: Tunable = Tunable::new(128 * 1024);

/// An estimate of CPU work. One unit is the cost of decoding, updating and validating one byte of
/// an object.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct CpuCost(usize);

impl CpuCost {
    /// No work worth counting.
    pub const NONE: Self = Self(0);
    /// A cost just above the limit for a connection's thread. Use it for work of unknown size.
    pub const LONG: Self = Self(MAX_INLINE_COST.usual() + 1);

    /// The cost of parsing this many bytes into values and processing them.
    #[must_use]
    pub const fn parsing(bytes: usize) -> Self {
        Self(bytes)
    }

    /// The cost of one pass over this many bytes, such as compressing them or encoding them as
    /// protobuf.
    #[must_use]
    pub const fn scanning(bytes: usize) -> Self {
        Self(bytes / 4)
    }

    /// The cost of copying this many bytes into a response.
    #[must_use]
    pub const fn copying(bytes: usize) -> Self {
        Self(bytes / 8)
    }

    /// Whether this work would block a thread that serves connections for too long.
    #[must_use]
    pub fn is_long(self) -> bool {
        self.0 > MAX_INLINE_COST.get()
    }
}

impl Add for CpuCost {
    type Output = Self;

    fn add(self, other: Self) -> Self {
        Self(self.0.saturating_add(other.0))
    }
}

impl std::iter::Sum for CpuCost {
    fn sum<I: Iterator<Item = Self>>(costs: I) -> Self {
        costs.fold(Self::NONE, Add::add)
    }
}

/// Where a step, which is one poll of a future, runs.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum RunsOn {
    /// On a connection's thread. For long work the request must ask for a CPU time slice.
    Connection,
    /// In a CPU time slice, where long work delays no connection.
    Turn,
    /// In a controller's task. There are few controllers, so they do not queue for CPU time slices.
    Controller,
}

/// What the current step, which is one poll of a future, has done so far.
#[derive(Debug, Clone, Copy)]
pub struct StepState {
    place: RunsOn,
    planned: CpuCost,
    parsed_bytes: usize,
    evaluating_since: Option<Instant>,
    /// Whether later polls of this future must wait for a CPU time slice.
    pub needs_turns: bool,
    /// Whether the thread's other tasks were moved to another thread.
    pub has_left_thread: bool,
    /// Whether the future yielded only to let other tasks run, so that it can be polled again at
    /// once.
    pub has_yielded: bool,
}

thread_local! {
    static STEP: Cell<Option<StepState>> = const { Cell::new(None) };
}

/// Calls `change` on the state of the current poll; `None` outside `run_step`.
fn update_step_state<T>(change: impl FnOnce(&mut StepState) -> T) -> Option<T> {
    let mut step = STEP.get()?;
    let result = change(&mut step);
    STEP.set(Some(step));
    Some(result)
}

/// Restores the thread's previous `StepState` when a poll ends, even by a panic.
struct StepGuard(Option<StepState>);

impl Drop for StepGuard {
    fn drop(&mut self) {
        STEP.set(self.0);
    }
}

/// Runs one poll of a future, and returns its result with a record of its work. Pass the
/// `needs_turns` that the previous poll reported.
pub fn run_step<T>(place: RunsOn, needs_turns: bool, poll: impl FnOnce() -> T) -> (T, StepState) {
    let has_left_thread = place == RunsOn::Turn;
    let begun = StepState {
        place,
        planned: CpuCost::NONE,
        parsed_bytes: 0,
        evaluating_since: None,
        needs_turns,
        has_left_thread,
        has_yielded: false,
    };
    let _restore = StepGuard(STEP.replace(Some(begun)));
    let output = run_blocking(has_left_thread, poll);
    (output, STEP.get().unwrap_or(begun))
}

/// Runs a controller's future. When a poll parses a lot of JSON, the thread's other tasks are moved
/// to another thread so that they are not blocked.
pub async fn run_controller<F: Future>(controller: F) -> F::Output {
    let mut controller = Box::pin(controller);
    poll_fn(|context| run_step(RunsOn::Controller, false, || controller.as_mut().poll(context)).0)
        .await
}

/// Declares that the caller is about to do this much work. If that is too much for the current
/// poll, the request yields and continues in a CPU time slice. Outside a request this does nothing.
pub async fn announce(cost: CpuCost) {
    let ends_step = update_step_state(|step| {
        let has_worked = step.planned > CpuCost::NONE;
        step.planned = step.planned + cost;
        step.needs_turns |= step.planned.is_long();
        match step.place {
            RunsOn::Connection => step.planned.is_long(),
            RunsOn::Turn => has_worked && step.planned.0 > MAX_COST_PER_SLICE.get(),
            RunsOn::Controller => false,
        }
    });
    if ends_step == Some(true) {
        end_step().await;
        update_step_state(|step| step.planned = cost);
    }
}

/// Waits for a CPU time slice in which to evaluate expressions. A request that already has a slice
/// keeps it for up to `MAX_EVALUATION_TIME_PER_SLICE`. Yielding sooner would use more memory,
/// because more writes would hold a parsed object at the same time.
pub(crate) async fn wait_for_cpu_slice() {
    if !has_cpu_slice() {
        announce(CpuCost::LONG).await;
    }
    let has_lasted_long = update_step_state(|step| {
        step.needs_turns = true;
        step.evaluating_since.get_or_insert_with(Instant::now).elapsed()
            > MAX_EVALUATION_TIME_PER_SLICE
    });
    if has_lasted_long == Some(true) {
        end_step().await;
        update_step_state(|step| step.evaluating_since = Some(Instant::now()));
    }
}

/// Ends the current CPU time slice, if there is one, so that other requests run before a retry.
pub(crate) async fn yield_cpu_slice() {
    if has_cpu_slice() {
        end_step().await;
    }
}

/// Yields to the runtime. The future is polled again after the thread has polled its sockets.
pub async fn end_step() {
    update_step_state(|step| step.has_yielded = true);
    tokio::task::yield_now().await;
}

/// Awaits an I/O-bound future, such as reading a request body, without queuing for a CPU time slice
/// on every wakeup. Any cost that was declared with `announce` is cleared during the wait, and
/// declared again afterwards.
pub async fn without_turns<F: Future>(waiting: F) -> F::Output {
    let planned = update_step_state(|step| {
        let planned = std::mem::take(&mut step.planned);
        if std::mem::take(&mut step.needs_turns) { planned.max(CpuCost::LONG) } else { planned }
    });
    let output = waiting.await;
    announce(planned.unwrap_or_default()).await;
    output
}

/// Whether the current poll runs in a CPU time slice.
pub(crate) fn has_cpu_slice() -> bool {
    STEP.get().is_some_and(|step| step.place == RunsOn::Turn)
}

/// Parses stored JSON, and counts its size. This catches work that was not declared with
/// `announce`, such as the reads of an admission plugin or a controller. Once the total is large,
/// the thread's other tasks move to another thread.
pub(crate) fn parse_stored<T>(bytes: usize, parse: impl FnOnce() -> T) -> T {
    let must_leave = update_step_state(|step| {
        step.parsed_bytes += bytes;
        let is_much = step.parsed_bytes > PARSED_BYTES_MAX.get();
        step.has_left_thread |= is_much;
        step.needs_turns |= is_much;
        is_much
    });
    run_blocking(must_leave.unwrap_or(bytes > PARSED_BYTES_MAX.get()), parse)
}

#[cfg(test)]
mod tests {
    use std::pin::pin;
    use std::task::{Context, Waker};

    use tokio::sync::oneshot;

    use super::*;

    /// Polls a future to its end, and returns where each poll ran.
    fn where_each_poll_runs(future: impl Future) -> Vec<RunsOn> {
        let mut future = pin!(future);
        let mut context = Context::from_waker(Waker::noop());
        let mut places = Vec::new();
        let mut needs_turns = false;
        loop {
            let place = if needs_turns { RunsOn::Turn } else { RunsOn::Connection };
            places.push(place);
            let (polled, step) =
                run_step(place, needs_turns, || future.as_mut().poll(&mut context));
            if polled.is_ready() {
                return places;
            }
            needs_turns = step.needs_turns;
        }
    }

    #[test]
    fn short_work_stays_on_the_connections_thread() {
        assert_eq!(
            where_each_poll_runs(announce(CpuCost(MAX_INLINE_COST.get()))),
            [RunsOn::Connection]
        );
        assert_eq!(
            where_each_poll_runs(announce(CpuCost::LONG)),
            [RunsOn::Connection, RunsOn::Turn]
        );
    }

    #[test]
    fn work_on_many_objects_is_split_into_cpu_slices() {
        let objects = async {
            for _ in 0..6 {
                announce(CpuCost::parsing(100 * 1024)).await;
            }
        };
        assert_eq!(
            where_each_poll_runs(objects),
            [RunsOn::Connection, RunsOn::Turn, RunsOn::Turn, RunsOn::Turn]
        );
    }

    #[test]
    fn a_request_yields_between_slow_policies() {
        let write = async {
            for _ in 0..2 {
                crate::blocking::evaluate(|| std::thread::sleep(2 * MAX_EVALUATION_TIME_PER_SLICE))
                    .await;
            }
        };
        assert_eq!(where_each_poll_runs(write), [RunsOn::Connection, RunsOn::Turn, RunsOn::Turn]);
    }

    #[tokio::test(start_paused = true)]
    async fn a_write_evaluates_many_quick_policies_in_one_cpu_slice() {
        for bytes in [1, 1 << 20] {
            let write = async {
                announce(CpuCost::parsing(bytes)).await;
                for _ in 0..20 {
                    assert!(crate::blocking::evaluate(has_cpu_slice).await);
                }
            };
            assert_eq!(where_each_poll_runs(write), [RunsOn::Connection, RunsOn::Turn]);
        }
    }

    #[test]
    fn waiting_for_a_request_body_needs_no_cpu_slice() {
        let request = async {
            announce(CpuCost::LONG).await;
            without_turns(end_step()).await;
        };
        assert_eq!(
            where_each_poll_runs(request),
            [RunsOn::Connection, RunsOn::Turn, RunsOn::Connection, RunsOn::Turn]
        );
    }

    #[test]
    fn the_cost_of_a_body_adds_to_the_cost_announced_earlier() {
        let request = async {
            announce(CpuCost(MAX_INLINE_COST.get())).await;
            without_turns(end_step()).await;
            announce(CpuCost::parsing(1)).await;
        };
        assert_eq!(
            where_each_poll_runs(request),
            [RunsOn::Connection, RunsOn::Connection, RunsOn::Turn]
        );
    }

    #[tokio::test(flavor = "multi_thread", worker_threads = 1)]
    async fn heavy_parsing_in_a_controller_does_not_block_other_tasks() {
        let controller = tokio::spawn(run_controller(async {
            let (sender, receiver) = oneshot::channel();
            tokio::spawn(async move { sender.send(7) });
            parse_stored(PARSED_BYTES_MAX.get(), || ());
            // Blocks the only worker thread, which the sending task needs.
            parse_stored(1, || receiver.blocking_recv())
        }));
        assert_eq!(controller.await.unwrap(), Ok(7));
    }
}
