//! The counter of stalled connection threads, which kube-apiserver does not have.

use std::sync::Arc;

use apf::metrics::{Kind, Metric, Stability};

use super::Metrics;
use super::families::{MetricFamilies, labels};

const STALLS: &str = "apiserver_connection_thread_stalls_total";

pub(super) const METRICS: &[Metric] = &[Metric::new(
    STALLS,
    Kind::Counter,
    Stability::Alpha,
    &[],
    "Number of times that a request kept a connection thread for 100 ms or more",
)];

/// Counts how often a request blocked a connection thread for too long.
#[derive(Debug, Clone)]
pub(crate) struct StallCounter(Arc<MetricFamilies>);

impl Metrics {
    pub(crate) fn stalls(&self) -> StallCounter {
        StallCounter(Arc::clone(&self.families))
    }
}

impl StallCounter {
    pub(crate) fn count(&self) {
        self.0.counter(STALLS, labels([])).get().inc();
    }
}
