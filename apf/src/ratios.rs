//! Utilization metrics: time-weighted histograms of usage relative to capacity, and the peak
//! numbers of in-flight requests.

use parking_lot::Mutex;

use crate::digest::RequestKind;
use crate::durations::ValueDurations;
use crate::integrator::{Integrator, Statistics};
use crate::moment::Moment;
use crate::queueset::Totals;
use crate::timing_histogram::{HistogramSnapshot, TimingHistogram};

/// The bucket bounds of the metric `demand_seats`.
pub(crate) const DEMAND_BOUNDS: &[f64] =
    &[0.2, 0.4, 0.6, 0.8, 1.0, 1.2, 1.4, 1.7, 2.0, 2.8, 4.0, 6.0];
/// The bucket bounds of the metric `priority_level_request_utilization`.
pub(crate) const REQUEST_BOUNDS: &[f64] =
    &[0.0, 0.001, 0.003, 0.01, 0.03, 0.1, 0.25, 0.5, 0.75, 1.0];
/// The bucket bounds of the metric `priority_level_seat_utilization`.
pub(crate) const SEAT_BOUNDS: &[f64] =
    &[0.0, 0.1, 0.2, 0.3, 0.4, 0.5, 0.6, 0.7, 0.8, 0.9, 0.95, 0.99, 1.0];
/// The bucket bounds of the metric `read_vs_write_current_requests`.
pub(crate) const KIND_BOUNDS: &[f64] =
    &[0.0, 0.001, 0.01, 0.1, 0.2, 0.3, 0.4, 0.5, 0.6, 0.7, 0.8, 0.9, 0.95, 0.99, 1.0];

/// The utilization histograms and seat demand of a priority level.
#[derive(Debug, Clone)]
pub(crate) struct LevelRatios {
    durations: ValueDurations<RatioNumerators>,
    histograms: Box<LevelHistograms>,
}

/// A level's current counts, which are divided by its capacity to give utilization ratios. They are
/// `u32` so that several of these structs fit in a cache line.
#[derive(Debug, Clone, Copy, PartialEq, Default)]
struct RatioNumerators {
    waiting: u32,
    executing: u32,
    seats_in_use: u32,
    demand: u32,
}

#[derive(Debug, Clone)]
struct LevelHistograms {
    demand_of_period: Integrator,
    demand: TimingHistogram,
    waiting: TimingHistogram,
    executing: TimingHistogram,
    seats: TimingHistogram,
}

impl LevelHistograms {
    fn record_duration(&mut self, level: RatioNumerators, nanos: u64) {
        self.demand_of_period.record_duration(level.demand.into(), nanos);
        self.demand.record_duration(level.demand.into(), nanos);
        self.waiting.record_duration(level.waiting.into(), nanos);
        self.executing.record_duration(level.executing.into(), nanos);
        self.seats.record_duration(level.seats_in_use.into(), nanos);
    }
}

/// A snapshot of a priority level's utilization histograms.
#[derive(Debug, Clone, PartialEq)]
pub struct LevelRatiosSnapshot {
    /// The level's name.
    pub priority_level: String,
    /// The seats needed by executing and waiting requests, as a fraction of the level's limit
    /// (metric `demand_seats`).
    pub demand_seats: HistogramSnapshot,
    /// Waiting requests, relative to the queues' capacity (metric
    /// `priority_level_request_utilization`, phase `waiting`).
    pub waiting_requests: HistogramSnapshot,
    /// Executing requests, relative to the level's limit (metric
    /// `priority_level_request_utilization`, phase `executing`).
    pub executing_requests: HistogramSnapshot,
    /// Seats in use, relative to the level's limit (metric `priority_level_seat_utilization`).
    pub seats: HistogramSnapshot,
}

impl LevelRatios {
    pub(crate) fn new(now: Moment) -> Self {
        Self {
            durations: ValueDurations::new(now, RatioNumerators::default()),
            histograms: Box::new(LevelHistograms {
                demand_of_period: Integrator::new(),
                demand: TimingHistogram::new(DEMAND_BOUNDS),
                waiting: TimingHistogram::new(REQUEST_BOUNDS),
                executing: TimingHistogram::new(REQUEST_BOUNDS),
                seats: TimingHistogram::new(SEAT_BOUNDS),
            }),
        }
    }

    /// Flushes the buffered durations and returns the histograms.
    fn flushed_histograms(&mut self, now: Moment) -> &mut LevelHistograms {
        let Self { durations, histograms } = self;
        durations.flush(now, |level, nanos| histograms.record_duration(level, nanos));
        histograms
    }

    pub(crate) fn record_totals(&mut self, now: Moment, totals: &Totals) {
        let Totals { waiting, executing, seats_in_use, seats_waiting, .. } = *totals;
        let small = |number| u32::try_from(number).unwrap_or(u32::MAX);
        let numerators = RatioNumerators {
            waiting: small(waiting),
            executing: small(executing),
            seats_in_use: small(seats_in_use),
            demand: small(seats_in_use + seats_waiting),
        };
        let Self { durations, histograms } = self;
        durations
            .set_value(now, numerators, |level, nanos| histograms.record_duration(level, nanos));
    }

    /// Returns the statistics of seat demand since the last call.
    pub(crate) fn end_period(&mut self, now: Moment) -> Statistics {
        self.flushed_histograms(now).demand_of_period.reset()
    }

    pub(crate) fn set_denominators(&mut self, now: Moment, waiting: u64, concurrency: u64) {
        let histograms = self.flushed_histograms(now);
        histograms.waiting.set_denominator(waiting as f64);
        let concurrency = concurrency as f64;
        histograms.demand.set_denominator(concurrency);
        histograms.executing.set_denominator(concurrency);
        histograms.seats.set_denominator(concurrency);
    }

    pub(crate) fn snapshot(mut self, now: Moment, priority_level: &str) -> LevelRatiosSnapshot {
        let histograms = self.flushed_histograms(now);
        LevelRatiosSnapshot {
            priority_level: priority_level.to_owned(),
            demand_seats: histograms.demand.snapshot(),
            waiting_requests: histograms.waiting.snapshot(),
            executing_requests: histograms.executing.snapshot(),
            seats: histograms.seats.snapshot(),
        }
    }
}

/// Whether a request is waiting or executing.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Phase {
    /// In a queue.
    Waiting,
    /// Being served.
    Executing,
}

impl Phase {
    /// Both phases.
    pub const ALL: [Self; 2] = [Self::Waiting, Self::Executing];

    const fn index(self) -> usize {
        match self {
            Self::Waiting => 0,
            Self::Executing => 1,
        }
    }

    /// The value of the metric label `phase`.
    #[must_use]
    pub const fn as_str(self) -> &'static str {
        match self {
            Self::Waiting => "waiting",
            Self::Executing => "executing",
        }
    }
}

/// Counts the whole server's waiting and executing requests, split into read-only and mutating.
#[derive(Debug)]
pub struct InFlight {
    kinds: [Mutex<InFlightCounts>; 2],
}

/// The counts for one [`RequestKind`]. Each array is indexed by [`Phase`].
#[derive(Debug)]
struct InFlightCounts {
    durations: ValueDurations<[u64; 2]>,
    highest: [u64; 2],
    ratios: [TimingHistogram; 2],
}

impl InFlight {
    /// Starts with no requests.
    #[must_use]
    pub fn new(now: Moment) -> Self {
        let counts = || {
            Mutex::new(InFlightCounts {
                durations: ValueDurations::new(now, [0; 2]),
                highest: [0; 2],
                ratios: Phase::ALL.map(|_| TimingHistogram::new(KIND_BOUNDS)),
            })
        };
        Self { kinds: [counts(), counts()] }
    }

    fn update_counts(&self, now: Moment, kind: RequestKind, change: impl FnOnce(&mut [u64; 2])) {
        self.kinds[kind.index()].lock().update_counts(now, change);
    }

    pub(crate) fn increment(&self, now: Moment, phase: Phase, kind: RequestKind) {
        self.update_counts(now, kind, |counts| counts[phase.index()] += 1);
    }

    pub(crate) fn decrement(&self, now: Moment, phase: Phase, kind: RequestKind) {
        self.update_counts(now, kind, |counts| counts[phase.index()] -= 1);
    }

    /// Counts a request that was enqueued and dispatched at once. It also counts towards the peak
    /// number of waiting requests, because it was briefly in a queue.
    pub(crate) fn record_immediate_dispatch(&self, now: Moment, kind: RequestKind) {
        let mut counts = self.kinds[kind.index()].lock();
        let waiting = Phase::Waiting.index();
        counts.highest[waiting] =
            counts.highest[waiting].max(counts.durations.value()[waiting] + 1);
        counts.update_counts(now, |counts| counts[Phase::Executing.index()] += 1);
    }

    /// Moves a request from waiting to executing.
    pub(crate) fn move_to_executing(&self, now: Moment, kind: RequestKind) {
        self.update_counts(now, kind, |[waiting, executing]| {
            *waiting -= 1;
            *executing += 1;
        });
    }

    /// The current number of requests.
    #[must_use]
    pub fn current(&self, phase: Phase, kind: RequestKind) -> u64 {
        self.kinds[kind.index()].lock().durations.value()[phase.index()]
    }

    /// Returns the peak number of requests since the last call, for the metrics
    /// `current_inflight_requests` and `current_inqueue_requests`. As in kube-apiserver, the peak
    /// is then reset to 0 and not to the current count.
    #[must_use]
    pub fn take_watermark(&self, phase: Phase, kind: RequestKind) -> u64 {
        std::mem::take(&mut self.kinds[kind.index()].lock().highest[phase.index()])
    }

    /// A snapshot of `read_vs_write_current_requests`.
    #[must_use]
    pub fn snapshot(&self, now: Moment, phase: Phase, kind: RequestKind) -> HistogramSnapshot {
        self.kinds[kind.index()].lock().flushed_histograms(now)[phase.index()].snapshot()
    }

    /// Sets the capacity that utilization is measured against. With APF, read-only and mutating
    /// requests get the same value. Without APF, each kind gets its own in-flight limit.
    pub(crate) fn set_denominator(
        &self,
        now: Moment,
        phase: Phase,
        kind: RequestKind,
        denominator: u64,
    ) {
        let mut counts = self.kinds[kind.index()].lock();
        counts.flushed_histograms(now)[phase.index()].set_denominator(denominator.max(1) as f64);
    }
}

impl InFlightCounts {
    fn update_counts(&mut self, now: Moment, change: impl FnOnce(&mut [u64; 2])) {
        let Self { durations, highest, ratios } = self;
        let before = durations.value();
        let mut counts = before;
        change(&mut counts);
        for phase in 0..counts.len() {
            if counts[phase] != before[phase] {
                highest[phase] = highest[phase].max(counts[phase]);
            }
        }
        durations.set_value(now, counts, |counts, nanos| {
            record_durations_by_phase(ratios, counts, nanos);
        });
    }

    /// Flushes the buffered durations and returns the histograms.
    fn flushed_histograms(&mut self, now: Moment) -> &mut [TimingHistogram; 2] {
        let Self { durations, ratios, .. } = self;
        durations.flush(now, |counts, nanos| record_durations_by_phase(ratios, counts, nanos));
        ratios
    }
}

fn record_durations_by_phase(ratios: &mut [TimingHistogram; 2], counts: [u64; 2], nanos: u64) {
    for (ratio, count) in ratios.iter_mut().zip(counts) {
        ratio.record_duration(count as f64, nanos);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn take_watermark_resets_the_peak_to_zero() {
        let now = Moment::now();
        let in_flight = InFlight::new(now);
        let phase = Phase::Executing;
        let kind = RequestKind::Mutating;
        in_flight.increment(now, phase, kind);
        in_flight.increment(now, phase, kind);
        in_flight.decrement(now, phase, kind);
        assert_eq!(in_flight.take_watermark(phase, kind), 2);
        assert_eq!(in_flight.take_watermark(phase, kind), 0);
        in_flight.decrement(now, phase, kind);
        assert_eq!(in_flight.current(phase, kind), 0);
        assert_eq!(in_flight.take_watermark(phase, RequestKind::ReadOnly), 0);
    }
}
