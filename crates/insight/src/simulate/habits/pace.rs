//! Infers a client's pace from the timing of its calls: whether it sends on a schedule (open loop)
//! or waits for responses (closed loop), and how many workers it has.

use std::iter::successors;

use super::ClientCall;
use super::timing::{CallTimes, IntervalStats, median};
use crate::simulate::clients::ExtraPause;
use crate::trace::SECOND;

/// How many alternative `Pace` values are inferred for each client. The first is the likeliest.
pub(super) const PACE_CANDIDATES: usize = 3;
/// The minimum numbers of calls, and of pauses between calls, that are needed to infer a client's
/// `Pace`.
const CALLS_MIN: usize = 20;
const PAUSES_MIN: usize = 10;
/// If a client has more calls than this and shows no pattern overall, detection is repeated on the
/// busiest half of its calls, because idle periods can hide the pattern. That half must span less
/// than a third of the time of all the calls.
const BUSIEST_HALF_THRESHOLD: usize = 200;
const WORKERS_MAX: usize = 1000;
/// One timing model counts as clearly better than another if its error (`IntervalStats::spread`) is
/// less than this fraction of the other model's error.
const BETTER_FIT_RATIO: f64 = 0.6;
/// Thresholds for `IntervalStats::dispersion`, which is 1 for random arrivals. Start times count as
/// steady below `STEADY_DISPERSION_MAX`, and pauses count as constant below
/// `CONSTANT_DISPERSION_MAX`.
const STEADY_DISPERSION_MAX: f64 = 0.5;
const CONSTANT_DISPERSION_MAX: f64 = 0.15;
/// A pool counts as never pausing if fewer than this many workers are idle on average.
const BUSY_POOL_IDLE_WORKERS_MAX: f64 = 0.25;
/// Used to tell workers from a timer. Workers drift, because their delays add up, so long sequences
/// of calls vary more in duration than short sequences. A client counts as drifting if the ratio of
/// the two spreads (short / long) is below this value.
const DRIFT_SPREAD_RATIO: f64 = 0.8;
/// Candidate sleep times in milliseconds, for a worker that sleeps only after a success or only
/// after a 429.
const SLEEP_CANDIDATES_MILLIS: [u64; 11] = [10, 20, 50, 100, 200, 250, 300, 500, 1000, 2000, 5000];
/// A burst has at most `BURST_CALLS_MAX` calls, and ends with a gap of at least `BURST_GAP_MIN`.
const BURST_CALLS_MAX: usize = 100;
const BURST_GAP_MIN: u64 = SECOND / 20;
/// `waits_between_bursts` needs at least this many gaps between bursts to detect a pattern.
const BURST_GAP_COUNT_MIN: usize = 5;

/// A model of how a client decides when to send its next call.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Pace {
    /// An open loop: calls start at their logged times, regardless of the responses.
    Open,
    /// Calls start at their logged times, but at most this many are in flight. This models workers
    /// that are fed by a timer or a work queue.
    Capped(usize),
    /// A closed loop with this many workers. Each waits for its response, pauses, and sends the
    /// next call.
    Pool(usize, ExtraPause),
    /// Like `Pool`, but the workers send only the calls in the log, and never earlier than logged.
    /// If the client repeated a call after a 429, the repeat is sent only if the simulation also
    /// rejects the earlier call.
    LoggedWork(usize, ExtraPause),
}

type PaceCandidates = [Pace; PACE_CANDIDATES];

fn pool_without_extra_pause(workers: usize) -> Pace {
    Pace::Pool(workers, ExtraPause::default())
}

/// Infers how a client times its calls. Returns the likeliest `Pace` first, then alternatives that
/// also fit the log.
pub(super) fn infer_pace_candidates(calls: &[ClientCall]) -> PaceCandidates {
    if calls.len() < CALLS_MIN {
        return [Pace::Open; PACE_CANDIDATES];
    }
    let peak = peak_in_flight(calls);
    let recognised = [calls].into_iter().chain(busiest_half(calls)).find_map(|calls| {
        let timing = CallTimes::new(calls, ExtraPause::default());
        let found = detect_pool_from_pauses(calls, peak)
            .or_else(|| detect_periodic_starts(calls, &timing, peak));
        found.or_else(|| detect_pool_from_steady_rate(&timing, peak))
    });
    recognised.unwrap_or_else(|| match is_bursty(calls) {
        true => [Pace::Open; PACE_CANDIDATES],
        // The start times look random. That fits an open loop, but also a work queue, or workers
        // with long random pauses.
        false => fallback_pace_candidates(calls.len(), peak, 4 * peak),
    })
}

/// Returns the `Pace` that causes the least load and still fits the log. Used for clients that were
/// not recognised as worker pools.
pub(super) fn pace_with_least_load(calls: &[ClientCall]) -> Pace {
    // Rejected calls return immediately. If there are many, the logged peak underestimates how many
    // calls the client would have in flight if they were served.
    let hides_peak = is_often_rejected(calls) && calls.iter().all(|call| call.work_item.is_none());
    if calls.len() < CALLS_MIN || hides_peak {
        return Pace::Open;
    }
    Pace::LoggedWork(peak_in_flight(calls), ExtraPause::default())
}

fn peak_in_flight(calls: &[ClientCall]) -> usize {
    CallTimes::new(calls, ExtraPause::default()).in_flight_percentile(100)
}

/// Returns the `Pace` candidates for a client whose timing is inconclusive. A worker pool is
/// included only if each worker would have made several calls.
fn fallback_pace_candidates(calls: usize, peak: usize, workers: usize) -> PaceCandidates {
    let third =
        if calls >= PAUSES_MIN * workers { pool_without_extra_pause(workers) } else { Pace::Open };
    [Pace::Open, Pace::Capped(peak), third]
}

fn busiest_half(calls: &[ClientCall]) -> Option<&[ClientCall]> {
    let length = |calls: &[ClientCall]| calls[calls.len() - 1].start - calls[0].start;
    let half = calls.windows(calls.len() / 2).min_by_key(|half| length(half))?;
    (calls.len() > BUSIEST_HALF_THRESHOLD && 3 * length(half) < length(calls)).then_some(half)
}

/// Returns the worker counts to try, from `least` to `most`. They grow by about 4 %, and by at
/// least 1.
fn candidate_pool_sizes(least: usize, most: usize) -> impl Iterator<Item = usize> {
    let all = successors(Some(least), |size| Some(size + (size / 25).max(1)));
    all.take_while(move |size| *size <= most.min(WORKERS_MAX))
}

fn is_often_rejected(calls: &[ClientCall]) -> bool {
    calls.iter().filter(|call| call.is_rejected).count() * 20 > calls.len()
}

/// Recognises a pool by the regular pause between the end of a call and the start of another.
fn detect_pool_from_pauses(calls: &[ClientCall], peak: usize) -> Option<PaceCandidates> {
    let is_rejected = is_often_rejected(calls);
    let sleeps = SLEEP_CANDIDATES_MILLIS.iter().filter(|_| is_rejected).flat_map(|millis| {
        [(millis * 1000, 0), (0, millis * 1000)]
            .map(|(served, rejected)| ExtraPause { served, rejected })
    });

    let fits = [ExtraPause::default()].into_iter().chain(sleeps).filter_map(|extra| {
        let timing = CallTimes::new(calls, extra);
        let least = timing.in_flight_percentile(95);
        let sizes =
            candidate_pool_sizes(least, (least + least / 2 + 4).min(calls.len() - PAUSES_MIN));
        let fits = sizes.map(|workers| (workers, timing.pause_stats(workers)));
        let (workers, pauses) = fits.min_by(|a, b| a.1.spread.total_cmp(&b.1.spread))?;
        // Assume a sleep only if it fits clearly better than no sleep.
        let bonus = if extra == ExtraPause::default() { BETTER_FIT_RATIO } else { 1.0 };
        Some((pauses.spread * bonus, extra, workers, pauses, timing.start_interval_stats(workers)))
    });
    let (_, extra, workers, pauses, periods) = fits.min_by(|a, b| a.0.total_cmp(&b.0))?;

    let spacing = periods.median.max(1.0) / workers as f64;
    let idle = pauses.median / spacing;
    let is_constant = pauses.dispersion(spacing) < CONSTANT_DISPERSION_MAX;
    let follows_ends = pauses.spread < BETTER_FIT_RATIO * periods.spread;
    let is_mostly_busy = idle < workers as f64 / 2.0;

    // A full queue keeps the number of calls in flight constant, just as a pool does. So if there
    // are many 429s, also require constant pauses.
    let is_pool = match is_rejected {
        true => follows_ends && is_constant,
        false if follows_ends => is_constant || is_mostly_busy,
        // If all calls take the same time, the spreads cannot tell a pool from a timer. Assume a
        // pool, because each call starts right after a response, which would be a coincidence for a
        // timer.
        false if 0.0 < idle && idle < BUSY_POOL_IDLE_WORKERS_MAX => true,
        false => {
            is_mostly_busy
                && pauses.spread < periods.spread
                && pauses.dispersion(spacing) < STEADY_DISPERSION_MAX / 2.0
        }
    };

    // If pauses vary, the workers are never all in flight at once, so `workers` is an
    // underestimate. Allow for the idle workers.
    let idle_workers = if is_constant { 0 } else { idle.round() as usize };
    let most = workers.max(peak) + 2 * idle_workers;
    is_pool.then(|| [workers + idle_workers / 2, workers, most].map(|it| Pace::Pool(it, extra)))
}

/// Detects a client whose start times repeat every N calls (one "round"). Such a client has either
/// N timers, or N workers with a constant pause.
fn detect_periodic_starts(
    calls: &[ClientCall],
    timing: &CallTimes,
    peak: usize,
) -> Option<PaceCandidates> {
    let spread = |size: usize| timing.start_interval_stats(size).spread;
    let first = candidate_pool_sizes(2, timing.count() / 5).find(|size| {
        let bound = spread(*size) / BETTER_FIT_RATIO;
        bound < spread(size / 2) && bound < spread(size + size / 2)
    })?;

    let best = |spread: &dyn Fn(usize) -> f64| {
        let fits = (first..=first + first / 3).map(|size| (size, spread(size)));
        fits.min_by(|a, b| a.1.total_cmp(&b.1))
    };
    let (round, of_periods) = best(&spread)?;
    let (workers, of_pauses) = best(&|size| timing.pause_stats(size).spread)?;

    // A timer returns to its schedule after a delay, but a worker's delays accumulate. So more
    // variation over four rounds than over one indicates workers.
    let drifts = timing.count() >= 8 * round && of_periods < BETTER_FIT_RATIO * spread(4 * round);
    let capped = Pace::Capped(round.max(peak));
    Some(if timing.in_flight_percentile(95) > workers {
        [Pace::Open, capped, Pace::Open]
    } else if of_pauses < BETTER_FIT_RATIO * of_periods
        || (drifts && BETTER_FIT_RATIO * of_pauses < of_periods)
    {
        let counted = timing.first_burst_size(peak.max(workers * 2 / 3)..=workers * 3 / 2);
        let most = workers.max(peak) + workers / 20;
        counted
            .map_or([workers, workers, most], |it| [it; PACE_CANDIDATES])
            .map(pool_without_extra_pause)
    } else if !is_often_rejected(calls) && is_bursty(calls) {
        [Pace::Open; PACE_CANDIDATES]
    } else if of_periods < BETTER_FIT_RATIO * of_pauses
        || timing.keeps_schedule_after_slow_responses(round)
    {
        [Pace::Open, capped, Pace::Open]
    } else {
        [Pace::Open, capped, pool_without_extra_pause(workers)]
    })
}

/// Detects a worker pool whose pauses are random. Its request rate looks random over a short
/// window, but steady over a long window. With N workers pausing, the rate becomes steady at a
/// window of about N / 2 calls, which gives an estimate of the pool size.
fn detect_pool_from_steady_rate(timing: &CallTimes, peak: usize) -> Option<PaceCandidates> {
    let many = (timing.count() / CALLS_MIN).min(WORKERS_MAX / 2);
    let scales = [many / 4, many / 2, many].into_iter().filter(|it| *it >= PAUSES_MIN);
    let least = scales.map(|calls| timing.dispersion(calls)).min_by(f64::total_cmp)?;
    if least > STEADY_DISPERSION_MAX {
        return None;
    }

    // `middle` is halfway between the dispersion of long and of short windows. In theory the latter
    // is 1, but it is measured because a busy server accepts requests in batches, which raises it.
    let middle = least.midpoint(timing.dispersion(4).clamp(1.0, 1.5));
    let halfway = candidate_pool_sizes(2, many).find(|calls| timing.dispersion(*calls) < middle)?;
    let workers = peak.max(2 * halfway + timing.in_flight_percentile(50));
    let [short, long, longer] =
        [halfway, many, 3 * many].map(|calls| timing.start_interval_stats(calls).spread);

    Some(
        match short < DRIFT_SPREAD_RATIO * long.max(longer)
            && timing.dispersion(1) > CONSTANT_DISPERSION_MAX
        {
            true => {
                let least = peak.max(workers * 2 / 3);
                let most = workers * 3 / 2;
                timing
                    .first_burst_size(least..=most)
                    .map_or([workers, least, most], |it| [it; PACE_CANDIDATES])
                    .map(pool_without_extra_pause)
            }
            // A rate limiter or a timer sets the start times, so they do not reveal the number of
            // workers.
            false => fallback_pace_candidates(timing.count(), peak, workers),
        },
    )
}

/// Whether the client starts a burst only after all responses to the previous burst, like a shell
/// script that uses `wait`.
pub(super) fn waits_between_bursts(calls: &[ClientCall]) -> bool {
    if calls.len() < CALLS_MIN || !is_bursty(calls) {
        return false;
    }
    let mut starts = vec![calls[0].start];
    let mut ends = Vec::new();
    let mut end = 0;
    for (call, next) in calls.iter().zip(&calls[1..]) {
        end = call.end.max(end);
        if next.start >= end.max(call.start + BURST_GAP_MIN) {
            starts.push(next.start);
            ends.push(end);
        }
    }
    if ends.len() < BURST_GAP_COUNT_MIN {
        return false;
    }
    let [pauses, periods] = [&ends, &starts].map(|from| IntervalStats::between(from, &starts[1..]));
    // The second condition requires nearly constant pauses. It excludes random bursts that overlap,
    // which also meet the first condition.
    pauses.spread < BETTER_FIT_RATIO * periods.spread && pauses.spread < periods.median / 20.0
}

/// Whether most calls come in short bursts.
fn is_bursty(calls: &[ClientCall]) -> bool {
    let spacing = (calls[calls.len() - 1].start - calls[0].start) / calls.len() as u64;
    let usual = median(calls.windows(2).map(|pair| (pair[1].start - pair[0].start) as f64));
    let bursts = calls.chunk_by(|a, b| b.start - a.start < spacing.max(BURST_GAP_MIN));
    let in_short: usize = bursts.map(<[ClientCall]>::len).filter(|it| *it <= BURST_CALLS_MAX).sum();
    4.0 * usual < spacing as f64 && 2 * in_short > calls.len()
}
