//! The metrics that the server exposes.
//!
//! They are declared in [`apf::metrics::METRICS`], in `table`, and in the `METRICS` constants of
//! modules such as `admission` and `etcd`. Callers on hot paths usually look up a series once and
//! keep the handle. Values that other components maintain, such as APF utilization and the watch
//! cache counters, are read during each scrape.

mod admission;
mod audit;
mod endpoint;
mod etcd;
mod exposition;
mod families;
mod flow_control;
mod flows;
mod instruments;
mod per_thread;
mod pod_security;
mod process;
mod ratios;
mod reading;
mod releases;
mod reloads;
mod requests;
mod stalls;
mod stored;
mod streams;
mod table;
#[cfg(test)]
pub(crate) mod tests;
mod tokens;
mod validation;
mod watches;

use std::sync::Arc;
use std::time::Duration;

use apf::controller::FlowController;
use apf::digest::RequestKind;
use apf::ratios::{InFlight, Phase};
use features::Release;
use registry::catalog::Served;
use registry::resources::Resource;

use self::exposition::MetricsRenderer;
use self::families::{MetricFamilies, labels};
use self::flows::AllFlowSeries;
use self::ratios::RatioHistograms;

pub(crate) use audit::AuditMetrics;
pub(crate) use endpoint::Endpoint;
pub(crate) use endpoint::{LabelInputs, RouteKind, selection_scope};
pub(crate) use flow_control::FlowControlObserver;
pub(crate) use reloads::{ReloadMetricNames, ReloadMetrics};
pub(crate) use requests::{Answer, Filter, RequestMetrics, Watching};
pub(crate) use stalls::StallCounter;
pub(crate) use stored::StoreFiles;
pub(crate) use streams::StreamMetrics;
pub(crate) use tokens::{TokenKind, TokenMetrics};
pub(crate) use validation::ValidationObserver;
pub(crate) use watches::WatchMetrics;

const OBJECTS: &str = "apiserver_resource_objects";
const OBJECTS_BYTES: &str = "apiserver_resource_size_estimate_bytes";

/// Constant information about the server, exposed as metrics.
#[derive(Debug, Clone, Default)]
pub(crate) struct About {
    /// The server's start time, in Unix seconds.
    pub start_seconds: i64,
    /// The labels of `kubernetes_build_info` by their names.
    pub build: Vec<(&'static str, String)>,
    /// Feature gates: name, stage, whether it is on.
    pub feature_gates: Vec<(&'static str, &'static str, bool)>,
    /// The `filter` label of the impersonation filter.
    pub impersonation: &'static str,
}

/// All metrics.
#[derive(Debug)]
pub(crate) struct Metrics {
    /// Request and response metrics.
    pub requests: Arc<RequestMetrics>,
    families: Arc<MetricFamilies>,
    exposition: MetricsRenderer,
    start_seconds: f64,
}

/// Metric storage for use during startup, before [`Metrics`] can be built.
#[derive(Debug)]
pub(crate) struct Counting {
    families: Arc<MetricFamilies>,
    flows: Arc<AllFlowSeries>,
}

impl Counting {
    /// Creates empty storage for the metrics of a Kubernetes version.
    #[must_use]
    pub(crate) fn of(release: Release) -> Self {
        Self { families: Arc::new(MetricFamilies::of(release)), flows: Arc::default() }
    }

    /// An observer that records flow control metrics.
    #[must_use]
    pub(crate) fn observer(&self) -> FlowControlObserver {
        FlowControlObserver::new(Arc::clone(&self.families), Arc::clone(&self.flows))
    }

    /// The audit counters.
    pub(crate) fn audit(&self) -> AuditMetrics {
        AuditMetrics::new(Arc::clone(&self.families))
    }

    /// Builds the final [`Metrics`], which also exposes the APF utilization histograms of
    /// `in_flight` and `controller`.
    #[must_use]
    pub(crate) fn into_metrics(
        self,
        about: About,
        in_flight: Arc<InFlight>,
        controller: Option<Arc<FlowController>>,
    ) -> Metrics {
        let Self { families, flows } = self;

        let mut build = about.build;
        build.sort_unstable();
        families.gauge("kubernetes_build_info", build).get().set(1.0);
        for (name, stage, enabled) in about.feature_gates {
            let labels = labels([("name", name), ("stage", stage)]);
            families.gauge("kubernetes_feature_enabled", labels).get().set(enabled.into());
        }

        count_metrics(&families);
        process::start_timing_cel_rules(&families);

        let ratios = RatioHistograms { in_flight, controller };
        let exposition = MetricsRenderer::new(Arc::clone(&families), flows, ratios);
        Metrics {
            requests: Arc::new(RequestMetrics::new(Arc::clone(&families), about.impersonation)),
            exposition,
            families,
            #[expect(clippy::cast_precision_loss, reason = "far below 2^53")]
            start_seconds: about.start_seconds as f64,
        }
    }
}

impl Metrics {
    /// Sets the start time with millisecond precision. A client that scrapes through a load
    /// balancer can distinguish the replicas only by their start times.
    pub(crate) fn started_at(self, time: std::time::SystemTime) -> Self {
        let since = time.duration_since(std::time::UNIX_EPOCH).unwrap_or_default();
        Self { start_seconds: (since.as_secs_f64() * 1e3).floor() / 1e3, ..self }
    }

    /// An observer that records validation metrics.
    #[must_use]
    pub(crate) fn validation_observer(&self) -> ValidationObserver {
        ValidationObserver::new(Arc::clone(&self.families))
    }

    /// All metrics in the Prometheus text format. Some are read from the stores of `served`.
    pub(crate) fn scrape(&self, served: &Served) -> String {
        let mut readings = process::read(self.start_seconds);
        readings.extend(stored::read(served));
        self.exposition.text(readings)
    }

    /// The server's start time, in Unix seconds.
    #[must_use]
    pub(crate) const fn start_seconds(&self) -> f64 {
        self.start_seconds
    }

    /// Records the recent peak of executing or queued requests.
    pub(crate) fn note_watermark(&self, phase: Phase, kind: RequestKind, requests: u64) {
        let name = match phase {
            Phase::Executing => "apiserver_current_inflight_requests",
            Phase::Waiting => "apiserver_current_inqueue_requests",
        };
        let labels = labels([("request_kind", kind.as_str())]);
        self.families.gauge(name, labels).get().set(float(requests));
    }

    /// Records the number of Tokio tasks as `go_goroutines`.
    pub(crate) fn note_tasks(&self, runtimes: &[tokio::runtime::Handle]) {
        let tasks = runtimes.iter().map(|runtime| runtime.metrics().num_alive_tasks() as u64);
        let webhook_tasks = https::webhook_threads::WebhookThreads::shared().task_count() as u64;
        let total = tasks.sum::<u64>() + webhook_tasks;
        self.families.gauge("go_goroutines", Vec::new()).get().set(float(total));
    }

    /// Records the number and total size of a resource's stored objects. An unknown size is -1.
    pub(crate) fn note_objects(&self, group: &str, resource: &str, count: u64, bytes: Option<u64>) {
        let labels = || labels([("group", group), ("resource", resource)]);
        self.families.gauge(OBJECTS, labels()).get().set(float(count));
        self.families.gauge(table::LEGACY_OBJECTS, labels()).get().set(float(count));
        self.families.gauge(OBJECTS_BYTES, labels()).get().set(bytes.map_or(-1.0, float));
    }

    /// Removes the object gauges of a resource that is no longer served.
    pub(crate) fn forget_objects(&self, group: &str, resource: &str) {
        for name in [OBJECTS, OBJECTS_BYTES, table::LEGACY_OBJECTS] {
            self.families
                .remove_gauge_series(name, labels([("group", group), ("resource", resource)]));
        }
    }

    /// Counts a failed TLS handshake.
    pub(crate) fn handshake_failed(&self) {
        self.families.counter("apiserver_tls_handshake_errors_total", Vec::new()).get().inc();
    }

    /// The metrics for a watch of this resource.
    pub(crate) fn watch(&self, watched: &Resource) -> WatchMetrics {
        let kind = &watched.kind;
        let plural = &watched.described.plural;
        WatchMetrics::new(&self.families, &kind.group, &kind.version, plural, &kind.kind)
    }

    /// Records how long a watch with `sendInitialEvents` took to send its initial events.
    pub(crate) fn watch_listed(&self, watched: &Resource, scope: &str, took: Duration) {
        let labels = labels([
            ("group", &watched.kind.group),
            ("resource", &watched.described.plural),
            ("scope", scope),
            ("version", &watched.kind.version),
        ]);
        let series = self.families.histogram("apiserver_watch_list_duration_seconds", labels);
        series.get().observe(took.as_secs_f64());
    }
}

/// Sets `registered_metrics_total` and `hidden_metrics_total`. `disabled_metrics_total` stays zero.
fn count_metrics(families: &MetricFamilies) {
    let release = families.release;
    for metric in releases::metrics(release) {
        let labels = labels([
            ("deprecated_version", releases::deprecated_version(release, metric.name)),
            ("stability_level", metric.stability.as_str()),
        ]);
        families.counter("registered_metrics_total", labels).get().inc();
    }
    let hidden = releases::hidden(release).count() as u64;
    families.counter("hidden_metrics_total", Vec::new()).get().inc_by(hidden);
}

/// Converts to a gauge value; exact up to 2^53.
#[expect(clippy::cast_precision_loss, reason = "gauges are floating point numbers")]
const fn float(number: u64) -> f64 {
    number as f64
}
