//! Detects whether a client program retries after `Retry-After`, and which of its logged requests
//! are retries.
//!
//! A log records neither the header nor which requests are retries. But the header can be computed
//! from the level's logged 429s, and a retry is an equal request that arrives just after that
//! delay.

use std::collections::BTreeMap;

use super::ClientCall;
use crate::simulate::backoff::{GROWTH_SECONDS, RetryAfterState};
use crate::simulate::clients::{RETRIES, is_retry_before_deadline};
use crate::simulate::plan::{RoutingPlan, SimulatedRequest};
use crate::trace::{LoggedRequest, Outcome, SECOND, Trace};

/// A request counts as a retry only if it arrives within this many microseconds after `Retry-After`
/// expires. The margin allows for a busy server.
const RETRY_LATENESS_MAX: u64 = 300_000;
/// Retry detection needs at least `REJECTIONS_MIN` 429s, and examines at most `REJECTIONS_MAX`.
const REJECTIONS_MIN: usize = 5;
const REJECTIONS_MAX: usize = 1000;
/// The default [`RetryAfterHistory`] assumes that the server was not overloaded before the log
/// starts. Another history is considered only if it explains more than `EVIDENCE_RATIO` of the
/// expected retries, which are taken to be at least this many.
const HISTORY_RETRIES_MIN: usize = 40;
/// The [`retry_lateness`] score is computed for two hypotheses: the client obeys `Retry-After`, or
/// it always sleeps for one second. If the first score is better by this much, the evidence is
/// conclusive and the [`excess_arrivals_near`] check is skipped.
const CONCLUSIVE_SCORE_GAP: f64 = 0.5;
/// Deliberately wrong offsets, in microseconds, that are added to the expected retry times to
/// measure how many requests match by chance.
const CONTROL_OFFSETS: [i64; 3] = [1_000_000, -130_000, -370_000];
/// A client's retries count as detected only if their [`retry_lateness`] score is below this
/// fraction of the scores at the `CONTROL_OFFSETS`. And a client counts as retrying consistently
/// only if this fraction of the expected retries arrives.
const EVIDENCE_RATIO: f64 = 0.7;
/// `Retry-After` depends on the number of 429s in each one-second bucket. kube-apiserver aligns the
/// buckets with the wall clock, but other servers may not, so this many alignments are tried.
const CLOCK_OFFSET_COUNT: u64 = 10;

/// The key that matches a retry to its original request: (request class, hash of the object's name,
/// hash of the user and address).
type RequestKey = (u32, u32, u16);
/// An arrival or an expected retry, as (request key, time, index in the client's requests).
type KeyedArrival = (RequestKey, u64, usize);

fn request_key(request: &LoggedRequest) -> RequestKey {
    (request.class, request.name, request.client)
}

pub(super) fn response_sent_at(request: &LoggedRequest) -> u64 {
    request.arrival + u64::from(request.duration.unwrap_or(0))
}

/// The `Retry-After` values that one server may have sent, reconstructed from its logged 429s.
pub(super) struct RetryAfterHistories<'a> {
    base: &'a RoutingPlan<'a>,
    /// The server's state at the start of the log is unknown, so there is one history for each
    /// possible state. The likeliest comes first.
    histories: Vec<RetryAfterHistory>,
}

struct RetryAfterHistory {
    start: RetryAfterState,
    /// Maps (level index, time) to the `Retry-After` value in seconds from that time on.
    seconds: BTreeMap<(usize, u64), u64>,
}

impl<'a> RetryAfterHistories<'a> {
    pub(super) fn new(
        trace: &Trace,
        base: &'a RoutingPlan<'a>,
        requests: &[LoggedRequest],
    ) -> Self {
        let rejected = requests.iter().filter(|request| request.outcome == Outcome::Rejected);
        let mut times: Vec<_> = rejected
            .map(|it| (base.route(it.class).placed.level_index, response_sent_at(it)))
            .collect();
        times.sort_unstable();

        let phase = trace.start.unsigned_abs() % SECOND;
        let overloads = (0..=GROWTH_SECONDS).map(|seconds| RetryAfterState::new(phase, seconds));
        let phases = (0..CLOCK_OFFSET_COUNT)
            .map(|step| RetryAfterState::new(step * SECOND / CLOCK_OFFSET_COUNT, 0));

        let histories = overloads.chain(phases).map(|start| {
            let mut seconds = BTreeMap::new();
            for level in times.chunk_by(|a, b| a.0 == b.0) {
                let mut backoff = start.clone();
                let mut last = 0;
                let values = level.iter().map(|at| (*at, backoff.reject(at.1)));
                seconds.extend(values.filter(|(_, it)| std::mem::replace(&mut last, *it) != *it));
            }
            RetryAfterHistory { start, seconds }
        });

        Self { base, histories: histories.collect() }
    }

    pub(super) fn initial_state(&self, history: usize) -> RetryAfterState {
        self.histories[history].start.clone()
    }

    /// When the retry of a rejected request is due.
    fn expected_retry_time(&self, history: usize, request: &LoggedRequest) -> u64 {
        let at = (self.base.route(request.class).placed.level_index, response_sent_at(request));
        let seconds = self.histories[history].seconds.range(..=at).next_back();
        response_sent_at(request) + seconds.map_or(1, |(_, seconds)| *seconds) * SECOND
    }
}

/// A program's calls after retries were merged into them, and the retry behaviour that was
/// detected.
pub(super) struct MergedCalls {
    pub(super) calls: Vec<ClientCall>,
    pub(super) retries: RetryPolicy,
    /// The server's `Retry-After` state at the start of the log. It is unknown, so this is the
    /// candidate that best matches the client's retries.
    pub(super) backoff: RetryAfterState,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum RetryPolicy {
    /// The log has too few 429s to show whether the client retries.
    Unknown,
    Never,
    /// The client retries for up to this many microseconds after the first attempt.
    Within(u64),
}

struct RetryDetector<'a> {
    requests: &'a [(&'a LoggedRequest, SimulatedRequest)],
    attempts: &'a [ClientCall],
    rejections: &'a RetryAfterHistories<'a>,
    /// The indexes of the rejected requests.
    rejected: Vec<usize>,
    arrivals: Vec<KeyedArrival>,
    /// When the program's last request arrived. Retries that are due after this time are ignored,
    /// because the program may have exited.
    last: u64,
}

/// Merges each request and its retries into one call. On input, `calls[i]` belongs to
/// `requests[i]`.
pub(super) fn merge_retries(
    requests: &[(&LoggedRequest, SimulatedRequest)],
    calls: Vec<ClientCall>,
    rejections: &RetryAfterHistories<'_>,
    is_known_to_retry: bool,
) -> MergedCalls {
    let backoff = rejections.initial_state(0);
    let rejected: Vec<_> = (0..calls.len()).filter(|it| calls[*it].is_rejected).collect();
    if rejected.len() < REJECTIONS_MIN && !is_known_to_retry {
        return MergedCalls { calls, retries: RetryPolicy::Unknown, backoff };
    }
    let arrivals =
        sorted(requests.iter().zip(0..).map(|((it, _), at)| (request_key(it), it.arrival, at)));
    let last = calls.last().map_or(0, |call| call.start);
    let program =
        RetryDetector { requests, attempts: &calls, rejections, rejected, arrivals, last };
    match program.best_fitting_history().or(is_known_to_retry.then_some(0)) {
        Some(history) => program.merge_retries(history),
        None => MergedCalls { calls, retries: RetryPolicy::Never, backoff },
    }
}

impl RetryDetector<'_> {
    /// Returns the expected retry times for the first `most` rejected requests.
    fn expected_retries(&self, history: usize, most: usize) -> Vec<KeyedArrival> {
        let events = self.rejected.iter().take(most).map(|number| {
            let (request, _) = self.requests[*number];
            (request_key(request), self.rejections.expected_retry_time(history, request), *number)
        });
        sorted(events.filter(|(_, at, it)| {
            *at <= self.last && is_retry_before_deadline(*at, self.attempts[*it].deadline)
        }))
    }

    /// Returns the index of the `Retry-After` history that predicts the most retries; `None` if the
    /// client does not retry.
    fn best_fitting_history(&self) -> Option<usize> {
        let fits = (0..self.rejections.histories.len()).filter_map(|history| {
            let expected = self.expected_retries(history, REJECTIONS_MAX);
            let support = self.estimate_on_time_retries(&expected)?;
            // Many histories are tried, so an alternative may match a few requests by chance.
            // Require more evidence for it than for the default.
            (history == 0
                || support > EVIDENCE_RATIO * expected.len().max(HISTORY_RETRIES_MIN) as f64)
                .then_some((history, support))
        });
        // A less likely history wins only if it explains 10 % more retries.
        let best = fits.reduce(|best, it| if it.1 > best.1 * 1.1 { it } else { best });
        best.map(|(history, _)| history)
    }

    /// Estimates how many of the `expected` retries really arrived on time. Returns `None` if the
    /// matches could be coincidence, or if a client with a fixed one-second sleep fits better.
    fn estimate_on_time_retries(&self, expected: &[KeyedArrival]) -> Option<f64> {
        let late = retry_lateness(expected, &self.arrivals);
        let beats = |shift| {
            late < EVIDENCE_RATIO
                * self.lateness_with_shifted_times(expected, |(_, at, _)| {
                    at.saturating_add_signed(shift)
                })
        };
        // Compare with a client that always sleeps for one second after a 429, and ignores a
        // growing `Retry-After`.
        let after_sleep = self.lateness_with_shifted_times(expected, |(.., it)| {
            response_sent_at(self.requests[*it].0) + SECOND
        });
        let inner = || expected.iter().filter(|(_, at, _)| at + 2 * RETRY_LATENESS_MAX < self.last);
        let is_supported = expected.len() >= REJECTIONS_MIN
            && CONTROL_OFFSETS.into_iter().all(beats)
            && late <= after_sleep
            && (late + CONCLUSIVE_SCORE_GAP < after_sleep
                || 2 * excess_arrivals_near(inner(), &self.arrivals)
                    >= excess_arrivals_near(inner(), expected).max(0));
        is_supported.then_some((1.0 - late) * expected.len() as f64)
    }

    /// Returns the `retry_lateness` score that results if each retry is expected at `time(retry)`
    /// instead.
    fn lateness_with_shifted_times(
        &self,
        expected: &[KeyedArrival],
        time: impl Fn(&KeyedArrival) -> u64,
    ) -> f64 {
        let moved = expected.iter().map(|due| (due.0, time(due), due.2));
        retry_lateness(&sorted(moved.filter(|(_, at, _)| *at <= self.last)), &self.arrivals)
    }

    fn merge_retries(&self, history: usize) -> MergedCalls {
        let expected = self.expected_retries(history, usize::MAX);
        let next: BTreeMap<_, _> = pair_retries_with_arrivals(&expected, &self.arrivals)
            .map(|(from, to)| (from.2, to.2))
            .collect();

        let mut attempts: Vec<_> = self.attempts.iter().copied().map(Some).collect();
        // `calls` collects (merged call, time at which its next retry would be due). `ages`
        // collects the time from the first attempt to each retry.
        let mut calls = Vec::new();
        let mut ages = vec![0];
        for first in 0..attempts.len() {
            let Some(mut call) = attempts[first].take() else { continue };
            let mut number = first;
            for _ in 0..RETRIES {
                let Some(&retry) = next.get(&number) else { break };
                let Some(attempt) = attempts[retry].take() else { break };
                ages.push(attempt.start - call.start);
                call = ClientCall { start: call.start, ..attempt };
                number = retry;
            }
            calls.push((
                call,
                self.rejections.expected_retry_time(history, self.requests[number].0),
            ));
        }

        ages.sort_unstable();
        let gives_up = (next.len() as f64) < EVIDENCE_RATIO * expected.len() as f64;
        let retry_window =
            if gives_up { ages[ages.len() * 2 / 3] + RETRY_LATENESS_MAX } else { u64::MAX };

        let calls = calls.into_iter().map(|(mut call, due)| {
            if call.is_rejected
                && due + RETRY_LATENESS_MAX > self.last
                && due - call.start <= retry_window
            {
                call.end = due.max(self.last + 1);
                call.is_rejected = false;
            }
            call
        });

        let backoff = self.rejections.initial_state(history);
        MergedCalls { calls: calls.collect(), retries: RetryPolicy::Within(retry_window), backoff }
    }
}

/// Gives a rejected call and the next identical call for the same object the same `work_item`. A
/// client may repeat a call on its own schedule, as a work queue does, instead of after
/// `Retry-After`.
pub(super) fn link_repeated_calls(calls: &mut [ClientCall]) {
    let mut rejected = BTreeMap::<(u32, u32), usize>::new();
    for number in 0..calls.len() {
        let ClientCall { job, name, is_rejected, .. } = calls[number];
        if let Some(earlier) = rejected.remove(&(job.class, name)) {
            calls[number].work_item = Some(*calls[earlier].work_item.get_or_insert(earlier as u32));
        }
        if is_rejected && name != 0 {
            rejected.insert((job.class, name), number);
        }
    }
}

fn sorted(events: impl Iterator<Item = KeyedArrival>) -> Vec<KeyedArrival> {
    let mut events: Vec<_> = events.collect();
    events.sort_unstable();
    events
}

/// Pairs each expected retry with the next unpaired arrival that has the same key, if it comes
/// within `RETRY_LATENESS_MAX`.
fn pair_retries_with_arrivals(
    expected: &[KeyedArrival],
    arrivals: &[KeyedArrival],
) -> impl Iterator<Item = (KeyedArrival, KeyedArrival)> {
    let mut rest = arrivals;
    expected.iter().filter_map(move |due| {
        rest = &rest[rest.partition_point(|it| (it.0, it.1) < (due.0, due.1))..];
        rest.first().filter(|it| it.0 == due.0 && it.1 < due.1 + RETRY_LATENESS_MAX)?;
        Some((*due, *rest.split_off_first()?))
    })
}

/// Scores how late the expected retries arrive: 0 if all are exactly on time, 1 if none arrives.
fn retry_lateness(expected: &[KeyedArrival], arrivals: &[KeyedArrival]) -> f64 {
    let spare: u64 = pair_retries_with_arrivals(expected, arrivals)
        .map(|(due, it)| due.1 + RETRY_LATENESS_MAX - it.1)
        .sum();
    1.0 - spare as f64 / (RETRY_LATENESS_MAX * expected.len().max(1) as u64) as f64
}

/// Measures whether traffic peaks at the `expected` retry times. Returns the number of `events`
/// close to those times, minus the number in the adjacent time windows. A busy client always has
/// some request that looks like a retry, but only real retries cause a peak.
fn excess_arrivals_near<'m>(
    expected: impl Iterator<Item = &'m KeyedArrival>,
    events: &[KeyedArrival],
) -> i64 {
    let each = expected.map(|(key, at, _)| {
        let before = |time| events.partition_point(|it| (it.0, it.1) < (*key, time)) as i64;
        let within = |reach| before(at + reach) - before(at.saturating_sub(reach));
        2 * within(RETRY_LATENESS_MAX) - within(2 * RETRY_LATENESS_MAX)
    });
    each.sum()
}
