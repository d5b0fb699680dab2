//! Detects whether a client program retries after `Retry-After`, and which of its logged requests
//! are retries.
//!
//! A log records neither the header nor which requests are retries. But the header can be computed
//! from the level's logged 429s, and a retry is an equal request that arrives just after that
//! delay.

use std::collections::BTreeMap;

use super::Call;
use crate::simulate::backoff::{Backoff, GROWTH_SECONDS};
use crate::simulate::clients::{RETRIES, is_in_time};
use crate::simulate::plan::{Job, Plan};
use crate::trace::{Logged, Outcome, SECOND, Trace};

/// A request counts as a retry only if it arrives within this many microseconds after `Retry-After`
/// expires. The margin allows for a busy server.
const LATE_MAX: u64 = 300_000;
/// Retry detection needs at least `REJECTIONS_MIN` 429s, and examines at most `REJECTIONS_MAX`.
const REJECTIONS_MIN: usize = 5;
const REJECTIONS_MAX: usize = 1000;
/// Roughly how many retries must fit an alternative [`History`] before it can replace the default,
/// which assumes no overload before the log.
const HISTORY_RETRIES_MIN: usize = 40;
/// If the [`lateness`] score is this much lower for `Retry-After` than for a fixed one-second
/// sleep, the client obviously retries, and the [`excess`] check is skipped.
const OBVIOUSLY: f64 = 0.5;
/// Deliberately wrong offsets, in microseconds, that are added to the expected retry times to
/// measure how many requests match by chance.
const WRONG_TIMES: [i64; 3] = [1_000_000, -130_000, -370_000];
/// Requests count as retries only if their [`lateness`] score is below this fraction of the score
/// of chance matches. Also used as the share of expected retries that must arrive.
const CLEARLY: f64 = 0.7;
/// kube-apiserver counts 429s per second of its wall clock. Other servers' seconds may start at any
/// offset, so this many offsets are tried.
const PHASES: u64 = 10;

/// What a retry has in common with its original: (request class, hash of the object's name, hash of
/// the user and address).
type Key = (u32, u32, u16);
/// An arrival or an expected retry, as (request key, time, index in the client's requests).
type Mark = (Key, u64, usize);

fn key(request: &Logged) -> Key {
    (request.class, request.name, request.client)
}

pub(super) fn end(request: &Logged) -> u64 {
    request.arrival + u64::from(request.duration.unwrap_or(0))
}

/// The `Retry-After` values that one server may have sent, reconstructed from its logged 429s.
pub(super) struct Rejections<'a> {
    base: &'a Plan<'a>,
    /// The server's state at the start of the log is unknown, so there is one history for each
    /// possible state. The likeliest comes first.
    histories: Vec<History>,
}

struct History {
    start: Backoff,
    /// Each change of `Retry-After`, keyed by level and time.
    seconds: BTreeMap<(usize, u64), u64>,
}

impl<'a> Rejections<'a> {
    pub(super) fn new(trace: &Trace, base: &'a Plan<'a>, requests: &[Logged]) -> Self {
        let rejected = requests.iter().filter(|request| request.outcome == Outcome::Rejected);
        let mut times: Vec<_> =
            rejected.map(|it| (base.route(it.class).placed.level_index, end(it))).collect();
        times.sort_unstable();
        let phase = trace.start.unsigned_abs() % SECOND;
        let overloads = (0..=GROWTH_SECONDS).map(|seconds| Backoff::new(phase, seconds));
        let phases = (0..PHASES).map(|step| Backoff::new(step * SECOND / PHASES, 0));
        let histories = overloads.chain(phases).map(|start| {
            let mut seconds = BTreeMap::new();
            for level in times.chunk_by(|a, b| a.0 == b.0) {
                let (mut backoff, mut last) = (start.clone(), 0);
                let values = level.iter().map(|at| (*at, backoff.reject(at.1)));
                seconds.extend(values.filter(|(_, it)| std::mem::replace(&mut last, *it) != *it));
            }
            History { start, seconds }
        });
        Self { base, histories: histories.collect() }
    }

    pub(super) fn backoff(&self, history: usize) -> Backoff {
        self.histories[history].start.clone()
    }

    /// When the retry of a rejected request is due.
    fn due(&self, history: usize, request: &Logged) -> u64 {
        let at = (self.base.route(request.class).placed.level_index, end(request));
        let seconds = self.histories[history].seconds.range(..=at).next_back();
        end(request) + seconds.map_or(1, |(_, seconds)| *seconds) * SECOND
    }
}

pub(super) struct Joined {
    pub(super) calls: Vec<Call>,
    pub(super) retries: Retries,
    /// The state of `Retry-After` at the log's start that best explains the retries.
    pub(super) backoff: Backoff,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Retries {
    /// The log has too few 429s to tell.
    Unknown,
    Never,
    /// The client retries for up to this many microseconds after the first attempt.
    Within(u64),
}

struct Program<'a> {
    requests: &'a [(&'a Logged, Job)],
    attempts: &'a [Call],
    rejections: &'a Rejections<'a>,
    /// The indexes of the rejected requests.
    rejected: Vec<usize>,
    arrivals: Vec<Mark>,
    /// The program's last arrival. No retry is expected later, because the program may have
    /// stopped.
    last: u64,
}

/// Merges each request and its retries into one call. On input, `calls[i]` belongs to
/// `requests[i]`.
pub(super) fn join(
    requests: &[(&Logged, Job)],
    calls: Vec<Call>,
    rejections: &Rejections<'_>,
    is_known_to_retry: bool,
) -> Joined {
    let backoff = rejections.backoff(0);
    let rejected: Vec<_> = (0..calls.len()).filter(|it| calls[*it].is_rejected).collect();
    if rejected.len() < REJECTIONS_MIN && !is_known_to_retry {
        return Joined { calls, retries: Retries::Unknown, backoff };
    }
    let arrivals = sorted(requests.iter().zip(0..).map(|((it, _), at)| (key(it), it.arrival, at)));
    let last = calls.last().map_or(0, |call| call.start);
    let program = Program { requests, attempts: &calls, rejections, rejected, arrivals, last };
    match program.best_history().or(is_known_to_retry.then_some(0)) {
        Some(history) => program.join(history),
        None => Joined { calls, retries: Retries::Never, backoff },
    }
}

impl Program<'_> {
    /// Returns the expected retry times for the first `most` rejected requests.
    fn dues(&self, history: usize, most: usize) -> Vec<Mark> {
        let marks = self.rejected.iter().take(most).map(|number| {
            let (request, _) = self.requests[*number];
            (key(request), self.rejections.due(history, request), *number)
        });
        sorted(
            marks.filter(|(_, at, it)| {
                *at <= self.last && is_in_time(*at, self.attempts[*it].deadline)
            }),
        )
    }

    /// Returns the index of the `Retry-After` history that predicts the most retries; `None` if the
    /// client does not retry.
    fn best_history(&self) -> Option<usize> {
        let fits = (0..self.rejections.histories.len()).filter_map(|history| {
            let dues = self.dues(history, REJECTIONS_MAX);
            let support = self.support(&dues)?;
            // Many histories are tried, so an alternative may match a few requests by chance.
            // Require more evidence for it than for the default.
            (history == 0 || support > CLEARLY * dues.len().max(HISTORY_RETRIES_MIN) as f64)
                .then_some((history, support))
        });
        // A less likely history wins only if it explains 10 % more retries.
        let best = fits.reduce(|best, it| if it.1 > best.1 * 1.1 { it } else { best });
        best.map(|(history, _)| history)
    }

    /// Estimates how many retries arrived at the expected times `dues`. Returns `None` if chance or
    /// a fixed sleep explains the arrivals equally well.
    fn support(&self, dues: &[Mark]) -> Option<f64> {
        let late = lateness(dues, &self.arrivals);
        let beats = |shift| {
            late < CLEARLY * self.lateness_at(dues, |(_, at, _)| at.saturating_add_signed(shift))
        };
        // Compare with a client that always sleeps for one second after a 429, and ignores a
        // growing `Retry-After`.
        let after_sleep = self.lateness_at(dues, |(.., it)| end(self.requests[*it].0) + SECOND);
        let inner = || dues.iter().filter(|(_, at, _)| at + 2 * LATE_MAX < self.last);
        let is_supported = dues.len() >= REJECTIONS_MIN
            && WRONG_TIMES.into_iter().all(beats)
            && late <= after_sleep
            && (late + OBVIOUSLY < after_sleep
                || 2 * excess(inner(), &self.arrivals) >= excess(inner(), dues).max(0));
        is_supported.then_some((1.0 - late) * dues.len() as f64)
    }

    fn lateness_at(&self, dues: &[Mark], time: impl Fn(&Mark) -> u64) -> f64 {
        let moved = dues.iter().map(|due| (due.0, time(due), due.2));
        lateness(&sorted(moved.filter(|(_, at, _)| *at <= self.last)), &self.arrivals)
    }

    fn join(&self, history: usize) -> Joined {
        let dues = self.dues(history, usize::MAX);
        let next: BTreeMap<_, _> =
            matches(&dues, &self.arrivals).map(|(from, to)| (from.2, to.2)).collect();
        let mut attempts: Vec<_> = self.attempts.iter().copied().map(Some).collect();
        // `calls` pairs each call with the due time of its next retry. `ages` has each retry's time
        // since its first attempt.
        let (mut calls, mut ages) = (Vec::new(), vec![0]);
        for first in 0..attempts.len() {
            let Some(mut call) = attempts[first].take() else { continue };
            let mut number = first;
            for _ in 0..RETRIES {
                let Some(&retry) = next.get(&number) else { break };
                let Some(attempt) = attempts[retry].take() else { break };
                ages.push(attempt.start - call.start);
                (call, number) = (Call { start: call.start, ..attempt }, retry);
            }
            calls.push((call, self.rejections.due(history, self.requests[number].0)));
        }
        ages.sort_unstable();
        let gives_up = (next.len() as f64) < CLEARLY * dues.len() as f64;
        let patience = if gives_up { ages[ages.len() * 2 / 3] + LATE_MAX } else { u64::MAX };
        let calls = calls.into_iter().map(|(mut call, due)| {
            if call.is_rejected && due + LATE_MAX > self.last && due - call.start <= patience {
                (call.end, call.is_rejected) = (due.max(self.last + 1), false);
            }
            call
        });
        let backoff = self.rejections.backoff(history);
        Joined { calls: calls.collect(), retries: Retries::Within(patience), backoff }
    }
}

/// Gives a rejected call and the next identical call for the same object the same `work_item`. A
/// client may repeat a call on its own schedule, as a work queue does, instead of after
/// `Retry-After`.
pub(super) fn link_repeats(calls: &mut [Call]) {
    let mut rejected = BTreeMap::<(u32, u32), usize>::new();
    for number in 0..calls.len() {
        let Call { job, name, is_rejected, .. } = calls[number];
        if let Some(earlier) = rejected.remove(&(job.class, name)) {
            calls[number].work_item = Some(*calls[earlier].work_item.get_or_insert(earlier as u32));
        }
        if is_rejected && name != 0 {
            rejected.insert((job.class, name), number);
        }
    }
}

fn sorted(marks: impl Iterator<Item = Mark>) -> Vec<Mark> {
    let mut marks: Vec<_> = marks.collect();
    marks.sort_unstable();
    marks
}

/// Pairs each expected retry with the next unpaired arrival that has the same key, if it comes
/// within `LATE_MAX`.
fn matches(dues: &[Mark], arrivals: &[Mark]) -> impl Iterator<Item = (Mark, Mark)> {
    let mut rest = arrivals;
    dues.iter().filter_map(move |due| {
        rest = &rest[rest.partition_point(|it| (it.0, it.1) < (due.0, due.1))..];
        rest.first().filter(|it| it.0 == due.0 && it.1 < due.1 + LATE_MAX)?;
        Some((*due, *rest.split_off_first()?))
    })
}

/// Scores how late the expected retries arrive: 0 if all are exactly on time, 1 if none arrives.
fn lateness(dues: &[Mark], arrivals: &[Mark]) -> f64 {
    let spare: u64 = matches(dues, arrivals).map(|(due, it)| due.1 + LATE_MAX - it.1).sum();
    1.0 - spare as f64 / (LATE_MAX * dues.len().max(1) as u64) as f64
}

/// Counts how many more `marks` lie near the expected retry times than just before and after. A
/// busy client always has some request that looks like a retry, but real retries show as extra
/// traffic.
fn excess<'m>(dues: impl Iterator<Item = &'m Mark>, marks: &[Mark]) -> i64 {
    let each = dues.map(|(key, at, _)| {
        let before = |time| marks.partition_point(|it| (it.0, it.1) < (*key, time)) as i64;
        let within = |reach| before(at + reach) - before(at.saturating_sub(reach));
        2 * within(LATE_MAX) - within(2 * LATE_MAX)
    });
    each.sum()
}
