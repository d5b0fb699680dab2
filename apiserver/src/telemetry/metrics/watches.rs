//! Watch event metrics.

use super::families::{MetricFamilies, labels};
use super::instruments::{Counter, Histogram};

/// Counts the events of one watch.
#[derive(Debug, Clone)]
pub(crate) struct WatchMetrics {
    initial: Counter,
    events: Counter,
    sizes: Histogram,
}

impl WatchMetrics {
    pub(super) fn new(
        families: &MetricFamilies,
        group: &str,
        version: &str,
        resource: &str,
        kind: &str,
    ) -> Self {
        let labels_with_version = || {
            labels([("group", group), ("kind", kind), ("resource", resource), ("version", version)])
        };
        let initial = labels([("group", group), ("resource", resource)]);
        Self {
            initial: families.counter("apiserver_init_events_total", initial).get().clone(),
            events: families
                .counter("apiserver_watch_events_total", labels_with_version())
                .get()
                .clone(),
            sizes: families
                .histogram("apiserver_watch_events_sizes", labels_with_version())
                .get()
                .clone(),
        }
    }

    /// Counts the watch's initial events.
    pub(crate) fn begins_with(&self, events: usize) {
        self.initial.inc_by(events as u64);
    }

    /// Records a sent event and its size.
    pub(crate) fn sent(&self, bytes: usize) {
        self.events.inc();
        self.sizes.observe(super::float(bytes as u64));
    }
}
