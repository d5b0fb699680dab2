//! Service time as a function of concurrency, fitted to a log. Samples are binned by concurrency,
//! the bins' means are made non-decreasing (isotonic regression), and power laws interpolate
//! between them.

use std::collections::BTreeMap;

use super::ServiceTimeEstimate;

const BINS_PER_DOUBLING: f64 = 2.0;
const BIN_SAMPLES_MIN: usize = 4;
/// A curve that rises by less than this factor is treated as flat.
const RISE_MIN: f64 = 1.2;
/// The margin of error is this many standard errors, which is about a 95 % confidence interval.
const MARGIN_IN_STANDARD_ERRORS: f64 = 2.0;
/// The log is cut into this many periods, to see how much the server's speed varies.
const PERIODS: usize = 4;
/// The server's speed is assumed to vary by at least this fraction.
const SPEED_VARIATION_MIN: f64 = 0.1;
/// How far a curve may be extrapolated and still be trusted: up to the highest observed concurrency
/// times a factor between these two values, and down to the lowest divided by the first value.
const EXTRAPOLATION_FACTOR_MIN: f64 = 1.1;
const EXTRAPOLATION_FACTOR_MAX: f64 = 1.4;
/// If the log shows no slowdown, none is assumed at higher concurrency either, but only if the
/// observed concurrencies span at least this many requests. A narrower span proves nothing, because
/// one extra request may simply have run on an idle core.
const FLAT_SPAN_MIN: f64 = 1.5;
/// The fit alternately estimates the curve and each group's base service time. This is the number
/// of iterations.
const FIT_ITERATIONS: usize = 4;

/// One data point for the fit: a served request's execution time and the concurrency that it ran
/// at.
#[derive(Debug, Clone, Copy)]
pub(in crate::simulate) struct ExecutionSample {
    /// The index of the request's group. Requests in a group are assumed to need similar work.
    pub(in crate::simulate) group: u32,
    pub(in crate::simulate) micros: f32,
    /// The harmonic mean of the concurrency while the request executed, counting the request
    /// itself.
    pub(in crate::simulate) concurrency: f32,
    /// When the request started executing, as a fraction of the log's length.
    pub(in crate::simulate) time: f32,
}

/// The slowdown at each concurrency. The default curve has no data and no slowdown.
#[derive(Debug, Default)]
pub(in crate::simulate) struct SlowdownCurve {
    /// The points between which the curve interpolates, sorted by concurrency. The first has a
    /// slowdown factor of 1.
    knots: Vec<CurvePoint>,
    speed_variation: f64,
    /// The mean service time at the lowest observed concurrency.
    pub(in crate::simulate) micros: f64,
}

#[derive(Debug, Clone, Copy)]
struct CurvePoint {
    concurrency: f64,
    factor: f64,
    /// The standard error, relative to the factor.
    error: f64,
    samples: f64,
}

fn mean(values: impl Iterator<Item = f64>) -> f64 {
    let (sum, count) = values.fold((0.0, 0.0), |(sum, count), value| (sum + value, count + 1.0));
    sum / f64::max(count, 1.0)
}

impl SlowdownCurve {
    pub(in crate::simulate) fn fit(mut samples: Vec<ExecutionSample>) -> Self {
        let mut curve = Self::default();
        if samples.len() < BIN_SAMPLES_MIN {
            return curve;
        }
        samples.sort_by(|a, b| a.concurrency.total_cmp(&b.concurrency));
        let bins = bin_by_concurrency(&samples);
        let mut base_times = curve.base_service_time_by_group(&bins);
        for _ in 0..if base_times.len() == 1 { 1 } else { FIT_ITERATIONS } {
            curve.knots = bins.iter().map(|bin| CurvePoint::new(bin, &base_times)).collect();
            make_non_decreasing(&mut curve.knots);
            base_times = curve.base_service_time_by_group(&bins);
        }
        curve.micros = mean(samples.iter().map(|sample| base_times[&sample.group]));
        curve.speed_variation = curve.speed_variation_over_time(&samples, &base_times);
        curve
    }

    /// Returns the mean service time that each group would have without any slowdown.
    fn base_service_time_by_group(&self, bins: &[&[ExecutionSample]]) -> BTreeMap<u32, f64> {
        let mut sums = BTreeMap::<u32, (f64, f64)>::new();
        for (number, bin) in bins.iter().enumerate() {
            let factor = self.knots.get(number).map_or(1.0, |knot| knot.factor);
            for sample in *bin {
                let sum = sums.entry(sample.group).or_default();
                *sum = (sum.0 + f64::from(sample.micros), sum.1 + factor);
            }
        }
        sums.into_iter().map(|(group, (micros, factors))| (group, micros / factors)).collect()
    }

    /// Measures how much the server's speed varies over time. Splits the log into `PERIODS` parts,
    /// compares the logged and the fitted service times in each part, and returns the relative
    /// standard deviation.
    fn speed_variation_over_time(
        &self,
        samples: &[ExecutionSample],
        base_times: &BTreeMap<u32, f64>,
    ) -> f64 {
        let mut periods = [(0.0, 0.0); PERIODS];
        for ExecutionSample { group, micros, concurrency, time } in samples {
            let period = &mut periods[((time * PERIODS as f32) as usize).min(PERIODS - 1)];
            period.0 += f64::from(*micros);
            period.1 += base_times[group]
                * self.slowdown_factor((*concurrency).into(), ServiceTimeEstimate::LIKELY);
        }
        let used = || periods.iter().filter(|(_, fitted)| *fitted > 0.0);
        let squares: f64 = used().map(|(logged, fitted)| (logged - fitted).powi(2) / fitted).sum();
        (squares / used().map(|(_, fitted)| fitted).sum::<f64>()).sqrt()
    }

    /// The lowest and the highest concurrency for which the log has enough samples.
    pub(in crate::simulate) fn observed_concurrency_range(&self) -> Option<(f64, f64)> {
        Some((self.knots.first()?.concurrency, self.knots.last()?.concurrency))
    }

    /// The concurrencies at which the curve is trusted: the observed range, plus a margin that
    /// grows with that range.
    fn trusted_concurrency_range(&self) -> Option<(f64, f64)> {
        let (least, most) = self.observed_concurrency_range()?;
        let reach = (most / least).sqrt().clamp(EXTRAPOLATION_FACTOR_MIN, EXTRAPOLATION_FACTOR_MAX);
        Some((least / EXTRAPOLATION_FACTOR_MIN, most * reach))
    }

    pub(super) fn covers_concurrency(&self, concurrency: f64) -> bool {
        self.trusted_concurrency_range()
            .is_none_or(|(least, most)| (least..=most).contains(&concurrency))
    }

    pub(in crate::simulate) fn is_flat(&self) -> bool {
        self.knots.last().is_none_or(|last| last.factor == 1.0)
    }

    /// The factor by which a request's service time is multiplied at this concurrency.
    pub(in crate::simulate) fn slowdown_factor(
        &self,
        concurrency: f64,
        estimate: ServiceTimeEstimate,
    ) -> f64 {
        let (least, most) = self.observed_concurrency_range().unwrap_or((concurrency, concurrency));
        let edge = concurrency.clamp(least, most);
        let (factor, error) = self.interpolate_factor_and_error(edge);

        let inner = if concurrency < edge { most.min(edge * 2.0) } else { least.max(edge / 2.0) };
        let trend = match inner == edge {
            true => 0.0,
            false => (factor / self.interpolate_factor_and_error(inner).0)
                .log(edge / inner)
                .clamp(0.0, 1.0),
        };
        let followed = |to: f64| factor * (to / edge).powf(trend);

        // Outside the trusted range, the truth lies between two extremes. Either the service time
        // stays constant, or the server is saturated and the service time is proportional to the
        // concurrency.
        let known = self
            .trusted_concurrency_range()
            .map_or(edge, |(least, most)| concurrency.clamp(least, most));
        let beyond = concurrency / known;

        // Far above the trusted range, use the geometric mean of the continued trend and the
        // saturated case, unless the log shows that concurrency causes no slowdown.
        let middle =
            beyond.powf((1.0 - trend) / 2.0).min(concurrency / (most * EXTRAPOLATION_FACTOR_MAX));
        let only_waits = self.is_flat() && most - least >= FLAT_SPAN_MIN;
        let extra_slowdown = if only_waits { 1.0 } else { middle.max(1.0) };
        let likely = followed(concurrency) * extra_slowdown;

        let variation = self.speed_variation.max(SPEED_VARIATION_MIN);
        let margin = 1.0 + combined_error(MARGIN_IN_STANDARD_ERRORS * error, variation);
        match estimate {
            ServiceTimeEstimate::Likely(stretch) => likely * stretch,
            // The log does not show whether the concurrency caused the slowness, or the slowness
            // caused the concurrency, as when a webhook or etcd slows down. In the second case,
            // more requests at once are no slower than the slowest in the log.
            ServiceTimeEstimate::Short if concurrency > most => factor / margin,
            ServiceTimeEstimate::Short => followed(known) * beyond / margin,
            ServiceTimeEstimate::Long => followed(known) * beyond.max(1.0) * margin,
        }
    }

    /// Returns the slowdown factor and its relative error at a concurrency within the observed
    /// range.
    fn interpolate_factor_and_error(&self, concurrency: f64) -> (f64, f64) {
        let next = self.knots.partition_point(|knot| knot.concurrency < concurrency);
        match self.knots.get(..=next).unwrap_or_default() {
            [] => (1.0, 0.0),
            [only] => (only.factor, only.error),
            [.., low, high] => {
                let part = (concurrency / low.concurrency).log(high.concurrency / low.concurrency);
                let factor = low.factor * (high.factor / low.factor).powf(part);
                (factor, low.error + (high.error - low.error) * part)
            }
        }
    }
}

/// Splits samples, which are sorted by concurrency, into bins. A bin with too few samples is merged
/// with its neighbour.
fn bin_by_concurrency(samples: &[ExecutionSample]) -> Vec<&[ExecutionSample]> {
    let bin = |sample: &ExecutionSample| {
        (f64::from(sample.concurrency).log2() * BINS_PER_DOUBLING).round()
    };
    let mut bins = Vec::new();
    let mut rest = samples;
    while let Some(last) = rest.get(BIN_SAMPLES_MIN - 1) {
        let end = rest.partition_point(|sample| bin(sample) <= bin(last));
        let end = if rest.len() - end < BIN_SAMPLES_MIN { rest.len() } else { end };
        bins.push(&rest[..end]);
        rest = &rest[end..];
    }
    bins
}

impl CurvePoint {
    fn new(bin: &[ExecutionSample], base_times: &BTreeMap<u32, f64>) -> Self {
        let micros = mean(bin.iter().map(|it| it.micros.into()));
        let factor = micros / mean(bin.iter().map(|it| base_times[&it.group]));
        let residuals = bin.iter().map(|it| f64::from(it.micros) - factor * base_times[&it.group]);
        let samples = bin.len() as f64;
        Self {
            concurrency: mean(bin.iter().map(|it| it.concurrency.into())),
            factor,
            error: (mean(residuals.map(|it| it * it)) / (samples - 1.0)).sqrt() / micros,
            samples,
        }
    }

    fn weighted_average(self, other: Self) -> Self {
        let samples = self.samples + other.samples;
        Self {
            factor: (self.factor * self.samples + other.factor * other.samples) / samples,
            error: combined_error(self.error * self.samples, other.error * other.samples) / samples,
            samples,
            ..self
        }
    }
}

/// The standard error of the sum of two independent values.
fn combined_error(first: f64, second: f64) -> f64 {
    (first * first + second * second).sqrt()
}

/// Makes the slowdown factors non-decreasing by averaging neighbouring points (isotonic
/// regression). Flattens the whole curve if its rise may be noise.
fn make_non_decreasing(knots: &mut [CurvePoint]) {
    let mut pools: Vec<CurvePoint> = Vec::new();
    for mut knot in knots.iter().copied() {
        while let Some(before) = pools.pop_if(|before| before.factor >= knot.factor) {
            knot = before.weighted_average(knot);
        }
        pools.push(knot);
    }
    let margin = |pool: &CurvePoint| 1.0 + MARGIN_IN_STANDARD_ERRORS * pool.error;
    let low = pools.iter().map(|it| it.factor * margin(it)).fold(f64::INFINITY, f64::min);
    if pools.iter().all(|it| it.factor / margin(it) < low * RISE_MIN) {
        pools = pools.into_iter().reduce(CurvePoint::weighted_average).into_iter().collect();
    }
    for knot in knots {
        if let Some(pool) = pools.iter().rfind(|pool| pool.concurrency <= knot.concurrency) {
            // Averaging may have hidden a real difference between points, so increase this point's
            // error according to how far its value moved.
            let moved = (knot.factor / pool.factor).ln();
            knot.error = combined_error(knot.error, moved / MARGIN_IN_STANDARD_ERRORS);
            knot.factor = pool.factor / pools[0].factor;
        }
    }
}
