//! Histograms in which every nanosecond counts as an observation.

/// Counts for how long a ratio had which value. It has no clock: it is told how much time passes.
#[derive(Debug, Clone)]
pub(crate) struct TimingHistogram {
    bounds: &'static [f64],
    /// For each bound, and beyond the last one, the nanoseconds that fell there.
    nanos: Vec<u64>,
    sum: f64,
    numerator: f64,
    denominator: f64,
    /// The present ratio, and where it falls.
    value: f64,
    bucket: usize,
}

/// What a timing histogram has seen, in the form of an ordinary histogram.
#[derive(Debug, Clone, PartialEq)]
pub struct HistogramSnapshot {
    /// The upper bounds, inclusive, and how many observations fell on or below each.
    pub buckets: Vec<(f64, u64)>,
    /// The number of observations: nanoseconds since it was made.
    pub count: u64,
    /// The sum of the observations.
    pub sum: f64,
}

impl TimingHistogram {
    /// Starts at 0 with denominator 1. `bounds` ascend.
    pub(crate) fn new(bounds: &'static [f64]) -> Self {
        let nanos = vec![0; bounds.len() + 1];
        let (numerator, denominator, value) = (0.0, 1.0, 0.0);
        let bucket = bucket_of(value, bounds);
        Self { bounds, nanos, sum: 0.0, numerator, denominator, value, bucket }
    }

    /// The numerator is this for so many nanoseconds.
    pub(crate) fn count(&mut self, numerator: f64, nanos: u64) {
        if numerator != self.numerator {
            self.numerator = numerator;
            self.find_bucket();
        }
        self.nanos[self.bucket] += nanos;
        self.sum += self.value * nanos as f64;
    }

    pub(crate) fn set_denominator(&mut self, denominator: f64) {
        if denominator != self.denominator {
            self.denominator = denominator;
            self.find_bucket();
        }
    }

    /// What was seen.
    pub(crate) fn snapshot(&self) -> HistogramSnapshot {
        let mut count = 0;
        let cumulated = self.bounds.iter().zip(&self.nanos).map(|(bound, nanos)| {
            count += nanos;
            (*bound, count)
        });
        let buckets = cumulated.collect();
        HistogramSnapshot { buckets, count: self.nanos.iter().sum(), sum: self.sum }
    }

    fn find_bucket(&mut self) {
        self.value = self.numerator / self.denominator;
        self.bucket = bucket_of(self.value, self.bounds);
    }
}

/// The first bound that is not below a value, or the place beyond the last one.
#[must_use]
pub fn bucket_of(value: f64, bounds: &[f64]) -> usize {
    bounds.iter().take_while(|bound| **bound < value).count()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_nanosecond_counts_with_the_ratio_of_its_time() {
        let mut histogram = TimingHistogram::new(&[0.0, 0.5, 1.0]);
        histogram.count(0.0, 10);
        histogram.set_denominator(4.0);
        histogram.count(2.0, 20);
        histogram.count(8.0, 5);
        let snapshot = histogram.snapshot();
        assert_eq!(snapshot.buckets, [(0.0, 10), (0.5, 30), (1.0, 30)]);
        assert_eq!((snapshot.count, snapshot.sum), (35, 20.0));
    }
}
