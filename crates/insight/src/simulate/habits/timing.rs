//! Statistics of when one client's calls start and end.
//!
//! In a pool of N workers, the gap from response `i` to the start of call `i + N` is nearly
//! constant. With N timers, the gap from the start of call `i` to the start of call `i + N` is
//! nearly constant. Finding the gap that varies least therefore gives both the kind of client and
//! N.

use std::cmp::Reverse;
use std::ops::RangeInclusive;

use super::ClientCall;
use crate::simulate::clients::ExtraPause;

/// At most this many intervals are sampled to compute a median and a spread.
const SAMPLES: usize = 400;
/// The step between sampled positions, as a fraction of all intervals. The golden ratio spreads the
/// samples evenly and avoids aliasing with periodic traffic.
const GOLDEN_RATIO: f64 = 0.618_033_988_749_895;
/// For normally distributed values, [`IntervalStats::spread`] is this fraction of the standard
/// deviation. Used to convert a spread to a standard deviation.
const NORMAL_SPREAD: f64 = 0.66;

pub(super) struct CallTimes {
    /// `starts` and `ends` are sorted independently.
    starts: Vec<u64>,
    ends: Vec<u64>,
}

/// Statistics of time intervals, in microseconds.
#[derive(Debug, Clone, Copy)]
pub(super) struct IntervalStats {
    pub(super) median: f64,
    /// The mean absolute deviation from the median, ignoring the 10 % of values that deviate most.
    pub(super) spread: f64,
}

pub(super) fn median(values: impl Iterator<Item = f64>) -> f64 {
    let mut values: Vec<f64> = values.collect();
    match values.len() {
        0 => 0.0,
        count => *values.select_nth_unstable_by(count / 2, f64::total_cmp).1,
    }
}

impl IntervalStats {
    pub(super) fn between(from: &[u64], to: &[u64]) -> Self {
        let index = |sample: usize| match to.len() <= SAMPLES {
            true => sample,
            false => ((sample as f64 * GOLDEN_RATIO).fract() * to.len() as f64) as usize,
        };
        let gaps = (0..to.len().min(SAMPLES)).map(index).map(|at| to[at] as f64 - from[at] as f64);
        let mut gaps: Vec<f64> = gaps.collect();
        let median = median(gaps.iter().copied());
        let kept = gaps.len() * 9 / 10;
        gaps.iter_mut().for_each(|gap| *gap = (*gap - median).abs());
        let (nearest, ..) = gaps.select_nth_unstable_by(kept, f64::total_cmp);
        Self { median, spread: nearest.iter().sum::<f64>() / kept.max(1) as f64 }
    }

    /// The variance of the intervals, divided by the variance that random (Poisson) arrivals would
    /// have if they were `spacing` apart on average.
    pub(super) fn dispersion(self, spacing: f64) -> f64 {
        (self.spread / NORMAL_SPREAD).powi(2) / (self.median * spacing).max(1.0)
    }
}

impl CallTimes {
    pub(super) fn new(calls: &[ClientCall], extra: ExtraPause) -> Self {
        let mut ends: Vec<_> =
            calls.iter().map(|it| it.end + extra.after(it.is_rejected)).collect();
        ends.sort_unstable();
        Self { starts: calls.iter().map(|call| call.start).collect(), ends }
    }

    pub(super) fn count(&self) -> usize {
        self.starts.len()
    }

    /// A percentile of the number of calls in flight, measured just after each start.
    pub(super) fn in_flight_percentile(&self, percent: usize) -> usize {
        let mut ended = 0;
        let counts = self.starts.iter().enumerate().map(|(number, start)| {
            ended += self.ends[ended..number].iter().take_while(|end| *end <= start).count();
            number + 1 - ended
        });
        *counts.collect::<Vec<_>>().select_nth_unstable((self.count() - 1) * percent / 100).1
    }

    /// Returns statistics of the pause between a response and the same worker's next call, assuming
    /// that the client has `workers` workers. There must be more calls than workers.
    pub(super) fn pause_stats(&self, workers: usize) -> IntervalStats {
        IntervalStats::between(&self.ends, &self.starts[workers..])
    }

    /// Statistics of the time from the start of call `i` to the start of call `i + calls`.
    pub(super) fn start_interval_stats(&self, calls: usize) -> IntervalStats {
        IntervalStats::between(&self.starts, &self.starts[calls..])
    }

    /// Whether slow responses leave the start of the next round of calls unchanged, which indicates
    /// a timer and not a worker pool. If most calls are rejected immediately, the few slow
    /// responses are the only evidence. They need this separate check because
    /// [`IntervalStats::spread`] discards outliers.
    pub(super) fn keeps_schedule_after_slow_responses(&self, round: usize) -> bool {
        let mut slowest = Vec::from_iter(0..self.count() - round);
        slowest.sort_by_key(|it| Reverse(self.ends[*it] - self.starts[*it]));
        slowest.truncate(slowest.len() / round);
        let deviation = |from: &[u64], usual: IntervalStats| {
            let gaps = slowest.iter().map(|it| self.starts[it + round] as f64 - from[*it] as f64);
            median(gaps.map(|gap| (gap - usual.median).abs()))
        };
        2.0 * deviation(&self.starts, self.start_interval_stats(round))
            < deviation(&self.ends, self.pause_stats(round))
    }

    /// Returns the number of calls in the client's first burst. If all workers start together, this
    /// is the number of workers. Returns `None` if there is no clear burst, or its size is outside
    /// `sizes`.
    pub(super) fn first_burst_size(&self, sizes: RangeInclusive<usize>) -> Option<usize> {
        let silence = |size: usize| self.starts[size] - self.starts[size - 1];
        let size = (1..self.count()).take(*sizes.end()).max_by_key(|size| silence(*size))?;
        let length = self.starts[size - 1] - self.starts[0];
        let usual = self.start_interval_stats(size).median;
        let is_clear = (length as f64) < usual / 2.0 && silence(size) as f64 > usual / 4.0;
        (is_clear && sizes.contains(&size)).then_some(size)
    }

    /// Measures how irregular the start times are over windows of `calls` calls: 1 for random
    /// arrivals, more for bursts, and less for a steady rate.
    pub(super) fn dispersion(&self, calls: usize) -> f64 {
        let periods = self.start_interval_stats(calls);
        periods.dispersion(periods.median / calls as f64)
    }
}
