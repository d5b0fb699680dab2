//! Converts a worker pool's logged calls into tasks for simulated workers. Each call is attributed
//! to the worker that has been idle longest.

use std::cmp::Reverse;
use std::collections::BinaryHeap;
use std::iter::repeat_n;

use super::ClientCall;
use super::timing::median;
use crate::simulate::clients::{ExtraPause, WorkerTask};
use crate::simulate::plan::SimulatedRequest;
use crate::trace::SECOND;

/// A worker is assumed to have run out of work if it sends nothing for
/// `IDLE_PAUSES * median pause + IDLE_MIN`.
const IDLE_PAUSES: u64 = 3;
const IDLE_MIN: u64 = SECOND / 2;
/// If a worker was busy for at least this long, or for half of the log, the replay keeps it busy
/// for the same duration, so faster responses lead to more calls. For shorter busy periods, the
/// replay keeps the number of calls instead.
const LOOP_MIN: u64 = 5 * SECOND;
/// The minimum pause between a worker's calls, in microseconds. Without it, a worker whose calls
/// are rejected immediately would loop forever at the same simulated time.
const PAUSE_MIN: u64 = 100;

/// The calls that a simulated worker pool sends, grouped by the busy periods of its workers.
pub(super) struct PoolReplayScript {
    /// Sorted by start time.
    busy_periods: Vec<BusyPeriod>,
    /// The `steps` of all entries in `busy_periods`, concatenated.
    all_steps: Vec<(u64, SimulatedRequest)>,
    /// The median pause between a worker's calls, not counting the `ExtraPause`.
    pub(super) pause: u64,
    span: u64,
}

/// The consecutive calls of one worker, until it ran out of work.
struct BusyPeriod {
    start: u64,
    end: u64,
    /// Each request, with the pause before it.
    steps: Vec<(u64, SimulatedRequest)>,
}

impl PoolReplayScript {
    pub(super) fn new(calls: &[ClientCall], workers: usize, extra: ExtraPause, span: u64) -> Self {
        // `links[i]` is (index of the same worker's previous call, pause before call `i`), or
        // `None` for a worker's first call.
        let mut links = Vec::new();
        let mut free = BinaryHeap::new();
        let ready = |call: &ClientCall| call.end + extra.after(call.is_rejected);
        for (number, call) in calls.iter().enumerate() {
            let previous = if number < workers { None } else { free.pop() };
            links.push(previous.map(|Reverse((at, it))| (it, call.start.saturating_sub(at))));
            free.push(Reverse((ready(call), number)));
        }

        let pause = median(links.iter().flatten().map(|(_, pause)| *pause as f64)) as u64;
        let mut script = Self { busy_periods: Vec::new(), all_steps: Vec::new(), pause, span };
        let mut period_of: Vec<usize> = Vec::new();
        for (call, link) in calls.iter().zip(links) {
            let (index, pause) = match link {
                Some((previous, pause)) if pause < script.idle_threshold() => {
                    (period_of[previous], pause)
                }
                _ => {
                    script.busy_periods.push(BusyPeriod {
                        start: call.start,
                        end: 0,
                        steps: Vec::new(),
                    });
                    (script.busy_periods.len() - 1, pause)
                }
            };

            // An immediate 429 takes a short time on a real server, but none in the simulation. Add
            // its logged duration to the pause to compensate.
            let rejection_duration =
                Some(call.end - call.start).filter(|it| call.is_rejected && *it < IDLE_MIN);
            let period = &mut script.busy_periods[index];
            period.steps.push(((pause + rejection_duration.unwrap_or(0)).max(PAUSE_MIN), call.job));
            period.end = ready(call);
            period_of.push(index);
        }

        script.all_steps =
            script.busy_periods.iter().flat_map(|period| &period.steps).copied().collect();
        script
    }

    fn idle_threshold(&self) -> u64 {
        IDLE_PAUSES * self.pause + IDLE_MIN
    }

    /// Creates `factor` tasks, on average, for each busy period of a worker.
    pub(super) fn tasks(&self, factor: f64) -> impl Iterator<Item = WorkerTask<'_>> {
        let total = move |count: usize| (count as f64 * factor).ceil() as usize;
        let copies = self.busy_periods.iter().enumerate();
        let copies = copies.flat_map(move |(at, it)| repeat_n(it, total(at + 1) - total(at)));
        let mut random = fastrand::Rng::with_seed(0);
        copies.filter_map(move |BusyPeriod { start, end, steps }| {
            let outlasts_log = end + self.idle_threshold() > self.span;
            let (count, end) = match end - start >= LOOP_MIN.min(self.span / 2) {
                true if outlasts_log => (usize::MAX, u64::MAX),
                true => (usize::MAX, end + self.pause / 2),
                false => (steps.len(), u64::MAX),
            };
            // A worker that got slow responses has few calls in the log, and the simulation may
            // need more. After its own calls, reuse the whole pool's calls, starting at a random
            // position.
            let (earlier, later) = self.all_steps.split_at(random.usize(..self.all_steps.len()));
            let further = later.iter().chain(earlier).cycle();
            let mut steps = steps.iter().chain(further).take(count).copied();
            let first = WorkerTask::single(*start, steps.next()?.1);
            Some(WorkerTask { rest: Box::new(steps), end, ..first })
        })
    }
}
