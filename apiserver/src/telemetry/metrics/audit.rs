//! Audit log metrics.

use std::sync::Arc;

use audit::Level;

use super::families::{LazySeries, MetricFamilies, MetricLabels, labels};
use super::instruments::Counter;

/// The audit counters. Clones share their values.
#[derive(Debug, Clone)]
pub(crate) struct AuditMetrics {
    families: Arc<MetricFamilies>,
    events: Arc<LazySeries<Counter>>,
    rejected: Arc<LazySeries<Counter>>,
    /// Indexed by [`Level`].
    levels: Arc<[LazySeries<Counter>; Level::ALL.len()]>,
}

impl AuditMetrics {
    pub(super) fn new(families: Arc<MetricFamilies>) -> Self {
        let total = |name| Arc::new(families.counter(name, MetricLabels::new()));
        let level = |level: Level| {
            families.counter("apiserver_audit_level_total", labels([("level", level.name())]))
        };
        Self {
            events: total("apiserver_audit_event_total"),
            rejected: total("apiserver_audit_requests_rejected_total"),
            levels: Arc::new(Level::ALL.map(level)),
            families,
        }
    }

    #[cfg(test)]
    pub(crate) fn for_tests() -> Self {
        Self::new(Arc::new(MetricFamilies::new()))
    }

    /// Counts an event.
    pub(crate) fn event(&self) {
        self.events.get().inc();
    }

    /// Counts a request that was rejected because its audit event could not be written.
    pub(crate) fn rejected(&self) {
        self.rejected.get().inc();
    }

    /// Counts a request at its audit level.
    pub(crate) fn level(&self, level: Level) {
        self.levels[level as usize].get().inc();
    }

    /// Counts events that were lost.
    pub(crate) fn failed(&self, plugin: &'static str, events: u64) {
        let labels = labels([("plugin", plugin)]);
        self.families.counter("apiserver_audit_error_total", labels).get().inc_by(events);
    }
}
