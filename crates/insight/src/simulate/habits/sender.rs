//! Turns the logged calls of one client into a simulated client. The calls have the same user and
//! user agent, and, except in a background client, the same address.

use std::collections::BTreeSet;

use super::pace::{self, PACE_CANDIDATES, Pace};
use super::reading::{ClientAssumptions, ClientBehaviour};
use super::retries::{self, RetryPolicy};
use super::script::PoolReplayScript;
use super::{ClientCall, WorkerPool};
use crate::simulate::clients::{Client, ExtraPause, UNLIMITED, WorkerTask};
use crate::simulate::tally::RunResults;
use crate::trace::{SECOND, Trace};

/// How long a pool's worker sleeps after a 429. Applies only if the client's retry behaviour is
/// unknown and the current run assumes that it does not retry.
const ASSUMED_BACKOFF: u64 = SECOND / 10;
/// No client is assumed to have a timeout shorter than this.
const TIMEOUT_MIN: u64 = SECOND;

#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum LoggedClientKind {
    /// Sends a program's watches and Lease requests, or all its calls if none has a logged
    /// duration. The calls are replayed as an open loop.
    Background,
    Informer,
    Foreground,
}

pub(super) struct LoggedClient {
    pub(super) calls: Vec<ClientCall>,
    pub(super) classes: BTreeSet<usize>,
    /// Whether the client starts a burst only when the previous burst is answered. The replay
    /// cannot model that, so the report warns if such clients get many 429s under the new
    /// configuration.
    pub(super) waits_between_bursts: bool,
    retries: RetryPolicy,
    /// Whether the client resends most rejected calls, but not at the time that `Retry-After`
    /// gives. They may still be retries, timed by the client's own backoff or rate limiter.
    resends_rejected_calls: bool,
    paces: [Pace; PACE_CANDIDATES],
    /// For each entry of `paces` that is a worker pool, the calls that its workers replay.
    scripts: [Option<PoolReplayScript>; PACE_CANDIDATES],
    logged_work: Pace,
    shortest_timeout: Option<u64>,
    /// Multiplies the number of workers; set by `--scale`.
    factor: f64,
}

/// Returns a lower bound for the client's timeout. The timeout is not logged, but it is at least as
/// long as the client was seen to wait.
fn shortest_timeout(trace: &Trace, calls: &[ClientCall], retries: RetryPolicy) -> Option<u64> {
    // If requests have a `timeout` parameter, the server rejects them from the queue long before
    // the client would give up.
    if calls.iter().all(|call| trace.classes[call.job.class as usize].shape.timeout.is_some()) {
        return None;
    }
    let longest = calls.iter().map(|call| call.last_response - call.start).max()?;
    let retry_window = if let RetryPolicy::Within(time) = retries { time } else { u64::MAX };
    Some(longest.min(retry_window).max(TIMEOUT_MIN))
}

impl LoggedClient {
    pub(super) fn new(
        trace: &Trace,
        mut calls: Vec<ClientCall>,
        kind: LoggedClientKind,
        retries: RetryPolicy,
    ) -> Self {
        let paces = match kind {
            LoggedClientKind::Background => [Pace::Open; PACE_CANDIDATES],
            // The client looks like an informer, but it could also be a worker pool that lists and
            // watches in a loop. The last candidate covers that case.
            LoggedClientKind::Informer => {
                [Pace::Open, Pace::Open, pace::infer_pace_candidates(&calls)[0]]
            }
            LoggedClientKind::Foreground => pace::infer_pace_candidates(&calls),
        };

        let scripts = paces.map(|pace| match pace {
            Pace::Pool(workers, extra) => {
                Some(PoolReplayScript::new(&calls, workers, extra, trace.span))
            }
            _ => None,
        });

        retries::link_repeated_calls(&mut calls);
        let rejected = || calls.iter().filter(|call| call.is_rejected);
        let repeated = rejected().filter(|call| call.work_item.is_some()).count();
        let resends_rejected_calls =
            retries == RetryPolicy::Never && 2 * repeated > rejected().count();

        let is_foreground = kind == LoggedClientKind::Foreground;
        let logged_work = match (paces[0], &scripts[0]) {
            (Pace::Pool(workers, extra), Some(script)) => {
                let served = extra.served + script.pause;
                let rejected = extra.rejected + script.pause;
                Pace::LoggedWork(workers, ExtraPause { served, rejected })
            }
            _ if is_foreground => pace::pace_with_least_load(&calls),
            _ => Pace::Open,
        };

        Self {
            classes: calls.iter().map(|call| call.job.class as usize).collect(),
            waits_between_bursts: scripts[0].is_none() && pace::waits_between_bursts(&calls),
            shortest_timeout: if is_foreground {
                shortest_timeout(trace, &calls, retries)
            } else {
                None
            },
            calls,
            retries,
            resends_rejected_calls,
            paces,
            scripts,
            logged_work,
            factor: 1.0,
        }
    }

    pub(super) fn as_worker_pool(&self) -> Option<WorkerPool> {
        let Pace::Pool(workers, extra) = self.paces[0] else { return None };
        Some(WorkerPool {
            classes: self.calls.iter().map(|call| call.job.class as usize).collect(),
            workers,
            pause: self.scripts[0].as_ref()?.pause + extra.served,
            retries: (self.retries != RetryPolicy::Unknown)
                .then_some(self.retries != RetryPolicy::Never),
        })
    }

    fn scaled_worker_count(&self, workers: usize) -> usize {
        (workers as f64 * self.factor).ceil() as usize
    }

    /// Whether setting `inverts_retry_guess` could change the result of `run`. It can if the
    /// client's retry behaviour is only a guess and the client got a 429 in that run.
    pub(super) fn depends_on_retry_assumption(
        &self,
        assumptions: ClientAssumptions,
        run: &RunResults,
    ) -> bool {
        self.behaviour(assumptions)
            != self.behaviour(ClientAssumptions { inverts_retry_guess: true, ..assumptions })
            && self.classes.iter().any(|class| run.tallies[*class].has_rejections())
    }

    /// Whether the client may have waited longer in this run than it was seen to wait in the log.
    pub(super) fn might_time_out(&self, run: &RunResults) -> bool {
        self.shortest_timeout.is_some_and(|timeout| {
            self.classes
                .iter()
                .any(|class| run.tallies[*class].may_have_waited_longer_than(timeout))
        })
    }

    pub(super) fn behaviour(&self, assumptions: ClientAssumptions) -> ClientBehaviour {
        // If the log does not tell, assume that a worker pool retries, because most use client-go.
        let is_pool = self.scripts[0].is_some();
        let pace = self.paces.get(assumptions.pace).copied().unwrap_or(self.logged_work);
        // The log already contains the calls that the client resent. Only `LoggedWork` can skip
        // them, so with any other pace, simulating retries would send them twice.
        let may_retry = self.resends_rejected_calls && matches!(pace, Pace::LoggedWork(..));
        ClientBehaviour {
            pace,
            retry_window: match self.retries {
                RetryPolicy::Within(time) => time,
                RetryPolicy::Unknown if is_pool != assumptions.inverts_retry_guess => u64::MAX,
                RetryPolicy::Never if may_retry && assumptions.inverts_retry_guess => u64::MAX,
                RetryPolicy::Unknown | RetryPolicy::Never => 0,
            },
            timeout: if assumptions.uses_shortest_timeout { self.shortest_timeout } else { None },
        }
    }

    pub(super) fn to_simulated_client(
        &self,
        assumptions: ClientAssumptions,
        end: u64,
    ) -> Client<'_> {
        let ClientBehaviour { pace, retry_window, timeout } = self.behaviour(assumptions);
        let (workers, mut extra_pause) = match pace {
            Pace::Open => (UNLIMITED, ExtraPause::default()),
            Pace::Capped(workers) => (self.scaled_worker_count(workers), ExtraPause::default()),
            Pace::Pool(workers, extra) | Pace::LoggedWork(workers, extra) => {
                (self.scaled_worker_count(workers), extra)
            }
        };

        let script = self.scripts.get(assumptions.pace).and_then(Option::as_ref);
        if script.is_some() && self.retries == RetryPolicy::Unknown && retry_window == 0 {
            extra_pause.rejected += ASSUMED_BACKOFF;
        }

        let skips_repeats = matches!(pace, Pace::LoggedWork(..));
        let tasks: Box<dyn Iterator<Item = WorkerTask<'_>>> = match script {
            Some(script) => Box::new(script.tasks(self.factor)),
            None => Box::new(self.calls.iter().map(move |call| WorkerTask {
                rest: Box::new(call.watch.iter().copied()),
                end: call.deadline,
                deadline: call.deadline,
                stops_on_rejection: true,
                work_item: if skips_repeats { call.work_item } else { None },
                ..WorkerTask::single(call.start, call.job)
            })),
        };

        Client {
            tasks,
            workers,
            extra_pause,
            retry_window,
            timeout: timeout.unwrap_or(u64::MAX),
            end,
        }
    }

    /// Multiplies the client's traffic as `--scale` asks. A pool gets more workers. Otherwise each
    /// call is made `factor` times, on average. The copies are spread over a second, to avoid
    /// creating bursts.
    pub(super) fn scale(
        &mut self,
        factor: impl Fn(&ClientCall) -> f64,
        end: u64,
        random: &mut fastrand::Rng,
    ) {
        self.factor = self.calls.iter().map(&factor).sum::<f64>() / self.calls.len() as f64;
        for call in std::mem::take(&mut self.calls) {
            let latest = end.min(call.deadline).min(call.start + SECOND);
            for copy in 0..(factor(&call) + random.f64()) as u64 {
                let start = match copy {
                    0 => call.start,
                    _ => random.u64(latest.saturating_sub(SECOND)..latest),
                };
                let work_item = if copy == 0 { call.work_item } else { None };
                self.calls.push(ClientCall { start, work_item, ..call });
            }
        }
        self.calls.sort_by_key(|call| call.start);
    }
}
