//! Time-weighted histograms: each bucket counts the nanoseconds that a value spent in its range.
//! Upstream: `TimingRatioHistogram`.

/// Records how long a ratio held each value. It reads no clock: callers pass durations.
#[derive(Debug, Clone)]
pub(crate) struct TimingHistogram {
    bounds: &'static [f64],
    /// The nanoseconds spent in each bucket, including the overflow bucket.
    nanos: Vec<u64>,
    sum: f64,
    numerator: f64,
    denominator: f64,
    /// The current ratio, `numerator / denominator`. It falls in the histogram bucket `bucket`.
    value: f64,
    bucket: usize,
}

/// A snapshot of a timing histogram, in the form of an ordinary histogram.
#[derive(Debug, Clone, PartialEq)]
pub struct HistogramSnapshot {
    /// Each inclusive upper bound, with its cumulative count.
    pub buckets: Vec<(f64, u64)>,
    /// The number of observations: the nanoseconds since the histogram was created.
    pub count: u64,
    /// The sum of the observations.
    pub sum: f64,
}

impl TimingHistogram {
    /// Creates a histogram whose ratio is initially 0 / 1. The bucket `bounds` must be ascending.
    pub(crate) fn new(bounds: &'static [f64]) -> Self {
        let nanos = vec![0; bounds.len() + 1];
        let numerator = 0.0;
        let denominator = 1.0;
        let value = 0.0;
        let bucket = bucket_of(value, bounds);
        Self { bounds, nanos, sum: 0.0, numerator, denominator, value, bucket }
    }

    /// Records that the numerator held this value for `nanos` nanoseconds.
    pub(crate) fn record_duration(&mut self, numerator: f64, nanos: u64) {
        if numerator != self.numerator {
            self.numerator = numerator;
            self.update_ratio_and_bucket();
        }
        self.nanos[self.bucket] += nanos;
        self.sum += self.value * nanos as f64;
    }

    pub(crate) fn set_denominator(&mut self, denominator: f64) {
        if denominator != self.denominator {
            self.denominator = denominator;
            self.update_ratio_and_bucket();
        }
    }

    pub(crate) fn snapshot(&self) -> HistogramSnapshot {
        let mut count = 0;
        let cumulated = self.bounds.iter().zip(&self.nanos).map(|(bound, nanos)| {
            count += nanos;
            (*bound, count)
        });
        let buckets = cumulated.collect();
        HistogramSnapshot { buckets, count: self.nanos.iter().sum(), sum: self.sum }
    }

    fn update_ratio_and_bucket(&mut self) {
        self.value = self.numerator / self.denominator;
        self.bucket = bucket_of(self.value, self.bounds);
    }
}

/// The index of the first bound that is at least `value`, or `bounds.len()` if there is none.
#[must_use]
pub fn bucket_of(value: f64, bounds: &[f64]) -> usize {
    bounds.iter().take_while(|bound| **bound < value).count()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_ratio_is_weighted_by_how_long_it_was_held() {
        let mut histogram = TimingHistogram::new(&[0.0, 0.5, 1.0]);
        histogram.record_duration(0.0, 10);
        histogram.set_denominator(4.0);
        histogram.record_duration(2.0, 20);
        histogram.record_duration(8.0, 5);
        let snapshot = histogram.snapshot();
        assert_eq!(snapshot.buckets, [(0.0, 10), (0.5, 30), (1.0, 30)]);
        assert_eq!((snapshot.count, snapshot.sum), (35, 20.0));
    }
}
