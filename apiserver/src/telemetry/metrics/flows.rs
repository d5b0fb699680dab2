//! Request metrics per FlowSchema and priority level.
//!
//! A typical request updates about ten of these values. As ordinary series each would be a separate
//! allocation behind two pointers. Here they are contiguous per thread, and are converted to series
//! on scrape.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicI64, AtomicU64, Ordering};
use std::time::Duration;

use apf::metrics::{ESTIMATE_BOUNDS, QUEUE_LENGTH_BOUNDS, WAIT_BOUNDS, WATCHES_BOUNDS};
use apf::observe::{ExecutionType, FlowObserver};
use apf::queueset::RejectReason;
use apf::timing_histogram::{HistogramSnapshot, bucket_of};
use parking_lot::Mutex;

use super::families::labels;
use super::instruments::add_to_sum;
use super::per_thread::PerThread;
use super::reading::{SeriesSnapshot, SeriesValue};

/// The series of each FlowSchema and priority level that ever had a request. As in kube-apiserver,
/// they remain after these objects are deleted.
#[derive(Debug, Default)]
pub(super) struct AllFlowSeries(Mutex<BTreeMap<(String, String), Arc<FlowSeries>>>);

impl AllFlowSeries {
    pub(super) fn of(&self, flow_schema: &str, priority_level: &str) -> Arc<FlowSeries> {
        let names = (flow_schema.to_owned(), priority_level.to_owned());
        Arc::clone(self.0.lock().entry(names).or_default())
    }

    /// Reads all series. A counter or histogram appears after its first update, and a gauge
    /// together with its related counter or histogram.
    pub(super) fn read(&self) -> Vec<SeriesSnapshot> {
        // Clone the map to release the lock quickly. A flow's first request takes this lock, and
        // must not wait for a slow scrape.
        let flows = self.0.lock().clone();
        let mut readings = Vec::new();
        for ((flow_schema, priority_level), flow) in &flows {
            flow.read(|name, extra_label, value| {
                let mut labels =
                    labels([("flow_schema", flow_schema), ("priority_level", priority_level)]);
                labels.extend(extra_label.map(|(name, value)| (name, value.to_owned())));
                labels.sort_unstable();
                readings.push(SeriesSnapshot { metric: name, labels, value });
            });
        }
        readings
    }
}

/// The metrics of one FlowSchema and priority level.
#[derive(Debug, Default)]
pub(super) struct FlowSeries(PerThread<FlowShard>);

/// One thread's shard. A gauge can be negative here, if another thread did the increment.
#[derive(Debug, Default)]
#[repr(C)] // Keeps the fields that every request updates together, at the start.
struct FlowShard {
    dispatched: AtomicU64,
    executing: AtomicI64,
    executing_seats: AtomicI64,
    estimated: HistogramShard<{ ESTIMATE_BOUNDS.len() }>,
    queue_length: HistogramShard<{ QUEUE_LENGTH_BOUNDS.len() }>,
    /// Indexed by the `execute` label: false, true.
    waited: [HistogramShard<{ WAIT_BOUNDS.len() }>; 2],
    executed: [HistogramShard<{ WAIT_BOUNDS.len() }>; ExecutionType::ALL.len()],
    watches: HistogramShard<{ WATCHES_BOUNDS.len() }>,
    waiting: AtomicI64,
    waiting_seats: AtomicI64,
    not_accommodated: AtomicU64,
    rejected: [AtomicU64; RejectReason::ALL.len()],
}

/// One thread's shard of a histogram.
#[derive(Debug)]
#[repr(C)] // Keeps `sum` next to the low buckets, which get most observations.
struct HistogramShard<const BOUNDS: usize> {
    sum: AtomicU64,
    within: [AtomicU64; BOUNDS],
    beyond: AtomicU64,
}

impl<const BOUNDS: usize> Default for HistogramShard<BOUNDS> {
    fn default() -> Self {
        let zero = AtomicU64::default;
        Self { sum: zero(), within: std::array::from_fn(|_| zero()), beyond: zero() }
    }
}

impl<const BOUNDS: usize> HistogramShard<BOUNDS> {
    fn observe(&self, bounds: &[f64; BOUNDS], value: f64) {
        increment(self.within.get(bucket_of(value, bounds)).unwrap_or(&self.beyond));
        add_to_sum(&self.sum, value);
    }
}

fn increment(counter: &AtomicU64) {
    counter.fetch_add(1, Ordering::Relaxed);
}

fn add_to_gauge(gauge: &AtomicI64, by: i64) {
    gauge.fetch_add(by, Ordering::Relaxed);
}

impl FlowObserver for FlowSeries {
    fn estimated(&self, max_seats: u64) {
        self.0.for_this_thread().estimated.observe(ESTIMATE_BOUNDS, super::float(max_seats));
    }

    fn watches_counted(&self, watches: u64) {
        self.0.for_this_thread().watches.observe(WATCHES_BOUNDS, super::float(watches));
    }

    fn queued(&self, queue_length: u64) {
        self.0
            .for_this_thread()
            .queue_length
            .observe(QUEUE_LENGTH_BOUNDS, super::float(queue_length));
    }

    fn enqueued(&self, seats: u64) {
        let shard = self.0.for_this_thread();
        add_to_gauge(&shard.waiting, 1);
        add_to_gauge(&shard.waiting_seats, seats.cast_signed());
    }

    fn dequeued(&self, seats: u64) {
        let shard = self.0.for_this_thread();
        add_to_gauge(&shard.waiting, -1);
        add_to_gauge(&shard.waiting_seats, seats.cast_signed().wrapping_neg());
    }

    fn not_accommodated(&self) {
        increment(&self.0.for_this_thread().not_accommodated);
    }

    fn dispatched(&self, seats: u64) {
        let shard = self.0.for_this_thread();
        increment(&shard.dispatched);
        add_to_gauge(&shard.executing, 1);
        add_to_gauge(&shard.executing_seats, seats.cast_signed());
    }

    fn waited(&self, duration: Duration, execute: bool) {
        self.0.for_this_thread().waited[usize::from(execute)]
            .observe(WAIT_BOUNDS, duration.as_secs_f64());
    }

    fn rejected(&self, reason: RejectReason) {
        increment(&self.0.for_this_thread().rejected[reason as usize]);
    }

    fn executed(&self, execution: ExecutionType, duration: Duration) {
        let shard = self.0.for_this_thread();
        add_to_gauge(&shard.executing, -1);
        shard.executed[execution as usize].observe(WAIT_BOUNDS, duration.as_secs_f64());
    }

    fn seats_freed(&self, seats: u64) {
        add_to_gauge(&self.0.for_this_thread().executing_seats, seats.cast_signed().wrapping_neg());
    }
}

/// An optional label in addition to `flow_schema` and `priority_level`.
type ExtraLabel = Option<(&'static str, &'static str)>;

impl FlowSeries {
    /// Calls `report` with the metric name, extra label and value of each series.
    fn read(&self, mut report: impl FnMut(&'static str, ExtraLabel, SeriesValue)) {
        let mut series = |name, extra_label, value: Option<SeriesValue>| {
            value.map(|value| report(name, extra_label, value)).is_some()
        };

        let estimated = self.histogram(ESTIMATE_BOUNDS, |shard| &shard.estimated);
        series("work_estimated_seats", None, estimated);
        let watches = self.histogram(WATCHES_BOUNDS, |shard| &shard.watches);
        series("watch_count_samples", None, watches);
        let queue_length = self.histogram(QUEUE_LENGTH_BOUNDS, |shard| &shard.queue_length);
        if series("request_queue_length_after_enqueue", None, queue_length) {
            // The queue gauges appear together with the histogram, even if no request had to wait.
            series("current_inqueue_requests", None, Some(self.gauge(|shard| &shard.waiting)));
            series("current_inqueue_seats", None, Some(self.gauge(|shard| &shard.waiting_seats)));
        }

        let not_accommodated = self.counter(|shard| &shard.not_accommodated);
        series("request_dispatch_no_accommodation_total", None, not_accommodated);
        if series("dispatched_requests_total", None, self.counter(|shard| &shard.dispatched)) {
            series("current_executing_requests", None, Some(self.gauge(|shard| &shard.executing)));
            let seats = self.gauge(|shard| &shard.executing_seats);
            series("current_executing_seats", None, Some(seats));
        }

        for (place, execute) in ["false", "true"].into_iter().enumerate() {
            let waited = self.histogram(WAIT_BOUNDS, |shard| &shard.waited[place]);
            series("request_wait_duration_seconds", Some(("execute", execute)), waited);
        }
        for execution in ExecutionType::ALL {
            let took = self.histogram(WAIT_BOUNDS, |shard| &shard.executed[execution as usize]);
            series("request_execution_seconds", Some(("type", execution.as_str())), took);
        }
        for reason in RejectReason::ALL {
            let rejected = self.counter(|shard| &shard.rejected[reason as usize]);
            series("rejected_requests_total", Some(("reason", reason.as_str())), rejected);
        }
    }

    /// Sums a counter over all shards. Returns `None` if the sum is zero.
    fn counter(&self, part: impl Fn(&FlowShard) -> &AtomicU64) -> Option<SeriesValue> {
        Some(self.total(part)).filter(|total| *total > 0).map(SeriesValue::Counter)
    }

    fn gauge(&self, part: impl Fn(&FlowShard) -> &AtomicI64) -> SeriesValue {
        SeriesValue::Gauge(self.0.all().map(|shard| part(shard).load(Ordering::Relaxed)).sum())
    }

    /// Merges a histogram from all shards. Returns `None` if it has no observations.
    fn histogram<const BOUNDS: usize>(
        &self,
        bounds: &[f64; BOUNDS],
        part: impl Fn(&FlowShard) -> &HistogramShard<BOUNDS>,
    ) -> Option<SeriesValue> {
        let mut count = 0;
        let buckets = bounds.iter().enumerate().map(|(bucket, bound)| {
            count += self.total(|shard| &part(shard).within[bucket]);
            (*bound, count)
        });
        let buckets = buckets.collect();
        count += self.total(|shard| &part(shard).beyond);
        let sums = self.0.all().map(|shard| part(shard).sum.load(Ordering::Relaxed));
        let sum = sums.map(f64::from_bits).sum();
        (count > 0).then_some(SeriesValue::Histogram(HistogramSnapshot { buckets, count, sum }))
    }

    fn total(&self, part: impl Fn(&FlowShard) -> &AtomicU64) -> u64 {
        self.0.all().map(|shard| part(shard).load(Ordering::Relaxed)).sum()
    }
}

#[cfg(test)]
mod tests {
    use apf::metrics::{Kind, METRICS};

    use super::*;
    use crate::telemetry::metrics::reading::PREFIX;

    fn value_of(flows: &AllFlowSeries, name: &str) -> Option<SeriesValue> {
        flows.read().into_iter().find(|reading| reading.metric == name).map(|found| found.value)
    }

    #[test]
    fn each_flow_metric_has_its_declared_kind_labels_and_buckets() {
        let flows = AllFlowSeries::default();
        let flow = flows.of("schema", "level");
        flow.estimated(1);
        flow.watches_counted(1);
        flow.queued(1);
        flow.not_accommodated();
        flow.dispatched(1);
        flow.waited(Duration::ZERO, true);
        flow.rejected(RejectReason::TimeOut);
        flow.executed(ExecutionType::Watch, Duration::ZERO);

        let readings = flows.read();
        let of_flows = METRICS.iter().filter(|metric| metric.labels.contains(&"flow_schema"));
        assert_eq!(readings.len(), of_flows.clone().count());

        for metric in of_flows {
            let name = metric.name.strip_prefix(PREFIX).unwrap();
            let reading = readings.iter().find(|reading| reading.metric == name).unwrap();
            assert!(reading.labels.iter().map(|(name, _)| name).eq(metric.labels), "{name}");
            match (&reading.value, metric.kind) {
                (SeriesValue::Counter(_), Kind::Counter) | (SeriesValue::Gauge(_), Kind::Gauge) => {
                }
                (SeriesValue::Histogram(read), Kind::Histogram(bounds)) => {
                    assert!(read.buckets.iter().map(|(bound, _)| bound).eq(bounds), "{name}");
                }
                other => panic!("{name}: {other:?}"),
            }
        }
    }

    #[test]
    fn the_seat_gauge_sums_changes_from_different_threads() {
        let flows = AllFlowSeries::default();
        std::thread::scope(|scope| {
            for _ in 0..9 {
                scope.spawn(|| flows.of("schema", "level").dispatched(3));
            }
        });
        flows.of("schema", "level").seats_freed(20);
        assert_eq!(value_of(&flows, "current_executing_seats"), Some(SeriesValue::Gauge(7)));
    }

    #[test]
    fn an_observation_beyond_all_bounds_counts_in_no_bucket() {
        let flows = AllFlowSeries::default();
        for watches in [0, 10, 11, 20_000] {
            flows.of("schema", "level").watches_counted(watches);
        }
        let buckets = WATCHES_BOUNDS.iter().copied().zip([1, 1, 2, 3, 3, 3]).collect();
        let expected = HistogramSnapshot { buckets, count: 4, sum: 20_021.0 };
        assert_eq!(value_of(&flows, "watch_count_samples"), Some(SeriesValue::Histogram(expected)));
    }

    #[test]
    fn a_flow_that_never_queued_has_no_queue_series() {
        let flows = AllFlowSeries::default();
        flows.of("schema", "level").dispatched(1);
        assert_eq!(value_of(&flows, "current_inqueue_requests"), None);
    }
}
