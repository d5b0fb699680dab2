//! Counters, gauges and histograms. Clones share their value.
//!
//! Every request updates counters and histograms, so these are split into shards, of which each
//! thread updates one. prometheus-client's `Counter` is one contended atomic, and its `Histogram`
//! takes a lock.

use std::fmt;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use apf::timing_histogram::bucket_of;
use prometheus_client::encoding::{EncodeMetric, MetricEncoder, NoLabelSet};
use prometheus_client::metrics::MetricType;
use prometheus_client::metrics::counter::ConstCounter;

use super::per_thread::{PerThread, PerThreadRows};

/// A monotonic counter.
#[derive(Debug, Clone, Default)]
pub(super) struct Counter(Arc<PerThread<AtomicU64>>);

impl Counter {
    pub(super) fn inc(&self) {
        self.inc_by(1);
    }

    pub(super) fn inc_by(&self, more: u64) {
        self.0.for_this_thread().fetch_add(more, Ordering::Relaxed);
    }

    pub(super) fn get(&self) -> u64 {
        self.0.all().map(|part| part.load(Ordering::Relaxed)).sum()
    }
}

impl EncodeMetric for Counter {
    fn encode(&self, encoder: MetricEncoder<'_>) -> fmt::Result {
        ConstCounter::new(self.get()).encode(encoder)
    }

    fn metric_type(&self) -> MetricType {
        MetricType::Counter
    }
}

/// Most gauges are set rather than added to, so gauges have no shards.
pub(super) type Gauge = prometheus_client::metrics::gauge::Gauge<f64, AtomicU64>;

/// A histogram with fixed buckets.
#[derive(Debug, Clone)]
pub(super) struct Histogram {
    bounds: &'static [f64],
    /// The sum, then the count of each bucket, including `+Inf`.
    rows: PerThreadRows,
}

/// The row indices of the sum (as `f64` bits) and of the first bucket.
const SUM: usize = 0;
const COUNTS: usize = 1;

impl Histogram {
    /// `bounds` are inclusive upper bounds, in ascending order.
    pub(super) fn new(bounds: &'static [f64]) -> Self {
        Self { bounds, rows: PerThreadRows::new(COUNTS + bounds.len() + 1) }
    }

    pub(super) fn observe(&self, value: f64) {
        self.rows
            .for_this_thread(COUNTS + bucket_of(value, self.bounds))
            .fetch_add(1, Ordering::Relaxed);
        add_to_sum(self.rows.for_this_thread(SUM), value);
    }

    fn count_in(&self, bucket: usize) -> u64 {
        self.rows.all(COUNTS + bucket).sum()
    }

    fn sum(&self) -> f64 {
        self.rows.all(SUM).map(f64::from_bits).sum()
    }
}

/// Atomically adds to the `f64` whose bits are in `sum`.
pub(super) fn add_to_sum(sum: &AtomicU64, value: f64) {
    if value != 0.0 {
        let add = |sum: u64| Some((f64::from_bits(sum) + value).to_bits());
        // Cannot fail: `add` always returns `Some`.
        let _before = sum.try_update(Ordering::Relaxed, Ordering::Relaxed, add);
    }
}

impl EncodeMetric for Histogram {
    fn encode(&self, mut encoder: MetricEncoder<'_>) -> fmt::Result {
        let bounds = self.bounds.iter().copied().chain([f64::INFINITY]);
        let buckets: Vec<_> =
            bounds.enumerate().map(|(bucket, bound)| (bound, self.count_in(bucket))).collect();
        let count = buckets.iter().map(|(_, count)| count).sum();
        encoder.encode_histogram::<NoLabelSet>(self.sum(), count, &buckets, None)
    }

    fn metric_type(&self) -> MetricType {
        MetricType::Histogram
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn in_many_threads(task: impl Fn() + Sync) {
        std::thread::scope(|scope| {
            for _ in 0..9 {
                scope.spawn(&task);
            }
        });
    }

    #[test]
    fn the_shards_of_all_threads_are_summed() {
        let counter = Counter::default();
        in_many_threads(|| counter.inc_by(3));
        assert_eq!(counter.get(), 27);
    }

    #[test]
    fn bucket_bounds_are_inclusive_and_larger_values_count_as_infinite() {
        let histogram = Histogram::new(&[1.0, 2.5]);
        in_many_threads(|| {
            for value in [0.5, 1.0, 2.0, 9.0] {
                histogram.observe(value);
            }
        });
        assert_eq!([0, 1, 2].map(|bucket| histogram.count_in(bucket)), [18, 9, 9]);
        assert_eq!(histogram.sum(), 9.0 * 12.5);
    }
}
