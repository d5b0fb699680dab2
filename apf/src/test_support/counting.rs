//! An observer that records events for tests.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;

use crate::observe::{ExecutionType, FlowObserver, LevelObserver, Observer};
use crate::queueset::RejectReason;

/// Records the sequence of flow events, and the totals of some metrics over all flows.
#[derive(Debug, Default, Clone)]
pub(crate) struct CountingObserver(Arc<Mutex<ObservedEvents>>);

#[derive(Debug, Default)]
struct ObservedEvents {
    numbers: BTreeMap<&'static str, i64>,
    events: Vec<String>,
}

const GAUGES: [&str; 4] =
    ["inqueue_requests", "inqueue_seats", "executing_requests", "executing_seats"];

impl CountingObserver {
    fn add_to_metric(&self, name: &'static str, change: i64) {
        *self.0.lock().numbers.entry(name).or_default() += change;
    }

    fn record_event(&self, event: impl Into<String>) {
        self.0.lock().events.push(event.into());
    }

    pub(crate) fn metric_value(&self, name: &str) -> i64 {
        self.0.lock().numbers.get(name).copied().unwrap_or_default()
    }

    pub(crate) fn take_events(&self) -> Vec<String> {
        std::mem::take(&mut self.0.lock().events)
    }

    pub(crate) fn assert_gauges_are_zero(&self) {
        for gauge in GAUGES {
            assert_eq!(self.metric_value(gauge), 0, "{gauge}");
        }
    }
}

impl Observer for CountingObserver {
    fn level(&self, _priority_level: &str) -> Arc<dyn LevelObserver> {
        Arc::new(self.clone())
    }

    fn flow(&self, _priority_level: &str, _flow_schema: &str) -> Arc<dyn FlowObserver> {
        Arc::new(self.clone())
    }
}

impl LevelObserver for CountingObserver {}

impl FlowObserver for CountingObserver {
    fn estimated(&self, max_seats: u64) {
        self.add_to_metric("estimated", 1);
        self.record_event(format!("estimated {max_seats}"));
    }

    fn watches_counted(&self, watches: u64) {
        self.record_event(format!("watches {watches}"));
    }

    fn queued(&self, queue_length: u64) {
        self.record_event(format!("queued {queue_length}"));
    }

    fn enqueued(&self, seats: u64) {
        self.add_to_metric("inqueue_requests", 1);
        self.add_to_metric("inqueue_seats", seats.cast_signed());
        self.record_event(format!("enqueued {seats}"));
    }

    fn dequeued(&self, seats: u64) {
        self.add_to_metric("inqueue_requests", -1);
        self.add_to_metric("inqueue_seats", -seats.cast_signed());
        self.record_event(format!("dequeued {seats}"));
    }

    fn dispatched(&self, seats: u64) {
        self.add_to_metric("dispatched", 1);
        self.add_to_metric("executing_requests", 1);
        self.add_to_metric("executing_seats", seats.cast_signed());
        self.record_event(format!("dispatched {seats}"));
    }

    fn waited(&self, duration: Duration, execute: bool) {
        self.record_event(format!("waited {duration:?} {execute}"));
    }

    fn rejected(&self, reason: RejectReason) {
        self.add_to_metric("rejected", 1);
        self.record_event(format!("rejected {}", reason.as_str()));
    }

    fn executed(&self, execution: ExecutionType, duration: Duration) {
        self.add_to_metric("executing_requests", -1);
        self.record_event(format!("executed {} {duration:?}", execution.as_str()));
    }

    fn seats_freed(&self, seats: u64) {
        self.add_to_metric("executing_seats", -seats.cast_signed());
        self.record_event(format!("freed {seats}"));
    }
}
