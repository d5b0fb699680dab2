//! Metrics for requests to etcd. They are empty if another storage backend is used.

use std::sync::Arc;

use apf::metrics::{Kind, Metric, Stability};
use storage::etcd::EtcdCall;

use super::Counting;
use super::families::labels;

pub(super) const REQUESTS: &str = "etcd_requests_total";
pub(super) const ERRORS: &str = "etcd_request_errors_total";
pub(super) const DURATION: &str = "etcd_request_duration_seconds";

const LABELS: &[&str] = &["group", "operation", "resource"];
const BOUNDS: &[f64] = &[
    0.005, 0.025, 0.05, 0.1, 0.2, 0.4, 0.6, 0.8, 1.0, 1.25, 1.5, 2.0, 3.0, 4.0, 5.0, 6.0, 8.0,
    10.0, 15.0, 20.0, 30.0, 45.0, 60.0,
];

pub(super) const METRICS: &[Metric] = &[
    Metric::new(
        DURATION,
        Kind::Histogram(BOUNDS),
        Stability::Alpha,
        LABELS,
        "Duration of calls to etcd in seconds",
    ),
    Metric::new(ERRORS, Kind::Counter, Stability::Alpha, LABELS, "Number of failed calls to etcd"),
    Metric::new(REQUESTS, Kind::Counter, Stability::Alpha, LABELS, "Number of calls to etcd"),
];

impl Counting {
    /// Returns an observer that records etcd requests. `resource_of` maps an etcd key to its API
    /// group and resource name, if it belongs to a resource.
    pub(crate) fn etcd_calls(
        &self,
        resource_of: fn(&str) -> Option<(&str, &str)>,
    ) -> impl Fn(EtcdCall<'_>) + Send + Sync + use<> {
        let families = Arc::clone(&self.families);
        move |call: EtcdCall<'_>| {
            let (group, resource) =
                call.key.and_then(|key| resource_of(key.as_str())).unwrap_or_default();
            // Kubernetes 1.33 has `type` in place of `group` and `resource`.
            let qualified = [resource, if group.is_empty() { "" } else { "." }, group].concat();
            let labels = labels([
                ("group", group),
                ("operation", call.operation),
                ("resource", resource),
                ("type", &qualified),
            ]);
            families.counter(REQUESTS, labels.clone()).get().inc();
            if call.has_failed {
                families.counter(ERRORS, labels.clone()).get().inc();
            }
            families.histogram(DURATION, labels).get().observe(call.took.as_secs_f64());
        }
    }
}
