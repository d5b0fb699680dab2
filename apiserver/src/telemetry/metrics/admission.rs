//! The metrics of admission plugins, webhooks and policies.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use admission::observer::{CallEnding, Observer, PodSecurityCounter, PolicyCheck, WebhookCall};
use apf::metrics::Kind::{self, Counter as Count};
use apf::metrics::Metric;
use apf::metrics::Stability::{Alpha, Beta, Stable};
use parking_lot::Mutex;
use registry::admission::{AdmissionStep, AdmissionTimer, Operation};

use super::Metrics;
use super::families::{MetricFamilies, MetricFamily, MetricLabels, labels};
use super::instruments::{Counter, Histogram};
use super::per_thread::PerThread;
use super::pod_security::PodSecurityMetrics;

/// Status codes above this are reported as this value, to bound the label's cardinality.
const CODE_MAX: u16 = 600;
/// A metric with more series than this drops the series of deleted webhooks, policies and bindings.
const PRUNE_THRESHOLD: usize = 1000;
/// The labels that name a webhook, a policy or a binding.
const NAME_LABELS: [&str; 3] = ["name", "policy", "policy_binding"];

const PLUGIN_SECONDS: &str = "apiserver_admission_controller_admission_duration_seconds";
const STEP_SECONDS: &str = "apiserver_admission_step_admission_duration_seconds";
const WEBHOOK_SECONDS: &str = "apiserver_admission_webhook_admission_duration_seconds";
const WEBHOOK_CALLS: &str = "apiserver_admission_webhook_request_total";
const WEBHOOK_REJECTIONS: &str = "apiserver_admission_webhook_rejection_count";
const WEBHOOK_FAIL_OPEN: &str = "apiserver_admission_webhook_fail_open_count";
const WEBHOOK_REJECTIONS_TOTAL: &str = "apiserver_admission_webhook_rejection_total";
const WEBHOOK_FAIL_OPEN_TOTAL: &str = "apiserver_admission_webhook_fail_open_total";
const VALIDATION_SECONDS: &str = "apiserver_validating_admission_policy_check_duration_seconds";
const VALIDATIONS: &str = "apiserver_validating_admission_policy_check_total";
const MUTATION_SECONDS: &str = "apiserver_mutating_admission_policy_check_duration_seconds";
const MUTATIONS: &str = "apiserver_mutating_admission_policy_check_total";

const PLUGIN_BOUNDS: Kind = Kind::Histogram(&[0.005, 0.025, 0.1, 0.5, 1.0, 2.5]);
const WEBHOOK_BOUNDS: Kind = Kind::Histogram(&[0.005, 0.025, 0.1, 0.5, 1.0, 2.5, 10.0, 25.0]);
const POLICY_BOUNDS: Kind = Kind::Histogram(&[5e-7, 0.001, 0.01, 0.1, 1.0]);
const NAMED_CALL_LABELS: &[&str] = &["name", "operation", "rejected", "type"];
const VALIDATION: &[&str] = &["enforcement_action", "error_type", "policy", "policy_binding"];
const MUTATION: &[&str] = &["error_type", "policy", "policy_binding"];

pub(super) const METRICS: &[Metric] = &[
    Metric::new(
        PLUGIN_SECONDS,
        PLUGIN_BOUNDS,
        Stable,
        NAMED_CALL_LABELS,
        "Admission controller latency histogram in seconds, identified by name and broken out for \
         each operation and API resource and type (validate or admit).",
    ),
    Metric::new(
        STEP_SECONDS,
        PLUGIN_BOUNDS,
        Stable,
        &["operation", "rejected", "type"],
        "Admission sub-step latency histogram in seconds, broken out for each operation and API \
         resource and step type (validate or admit).",
    ),
    Metric::new(
        WEBHOOK_SECONDS,
        WEBHOOK_BOUNDS,
        Stable,
        NAMED_CALL_LABELS,
        "Admission webhook latency histogram in seconds, identified by name and broken out for \
         each operation and API resource and type (validate or admit).",
    ),
    Metric::new(
        WEBHOOK_CALLS,
        Count,
        Alpha,
        &["code", "name", "operation", "rejected", "type"],
        "Number of calls to an admission webhook",
    ),
    Metric::new(
        WEBHOOK_REJECTIONS,
        Count,
        Alpha,
        &["error_type", "name", "operation", "rejection_code", "type"],
        "Number of requests rejected by a webhook or because its call failed",
    ),
    Metric::new(
        WEBHOOK_FAIL_OPEN,
        Count,
        Alpha,
        &["name", "type"],
        "Number of failed calls to a webhook that were ignored",
    ),
    Metric::new(
        WEBHOOK_REJECTIONS_TOTAL,
        Count,
        Beta,
        &["error_type", "name", "operation", "rejection_code", "type"],
        "Total number of admission webhook rejections, identified by name and broken out for \
         each admission type (validating or admit) and operation. Additional labels specify an \
         error type (calling_webhook_error or apiserver_internal_error if an error occurred; \
         no_error otherwise) and optionally a non-zero rejection code if the webhook rejects \
         the request with an HTTP status code (honored by the apiserver when the code is \
         greater or equal to 400). Codes greater than 600 are truncated to 600, to keep the \
         metrics cardinality bounded.",
    ),
    Metric::new(
        WEBHOOK_FAIL_OPEN_TOTAL,
        Count,
        Beta,
        &["name", "type"],
        "Total number of admission webhook calls that failed open, identified by name and \
         broken out for each admission type (validating or admit).",
    ),
    Metric::new(
        VALIDATION_SECONDS,
        POLICY_BOUNDS,
        Beta,
        VALIDATION,
        "Validation admission latency for individual validation expressions in seconds, labeled \
         by policy and further including binding and enforcement action taken.",
    ),
    Metric::new(
        VALIDATIONS,
        Count,
        Beta,
        VALIDATION,
        "Validation admission policy check total, labeled by policy and further identified by \
         binding and enforcement action taken.",
    ),
    Metric::new(
        MUTATION_SECONDS,
        POLICY_BOUNDS,
        Alpha,
        MUTATION,
        "Time a mutation of a policy took",
    ),
    Metric::new(MUTATIONS, Count, Alpha, MUTATION, "Number of mutations of a policy that ran"),
];

impl Metrics {
    /// Returns an observer that records admission metrics.
    pub(crate) fn admission(&self) -> Arc<dyn Observer> {
        let families = Arc::clone(&self.families);
        Arc::new(AdmissionMetrics {
            families,
            counters: SeriesCache::default(),
            histograms: SeriesCache::default(),
        })
    }
}

#[derive(Debug)]
struct AdmissionMetrics {
    families: Arc<MetricFamilies>,
    counters: SeriesCache<Counter>,
    histograms: SeriesCache<Histogram>,
}

type FamiliesByName<M> = BTreeMap<&'static str, Arc<MetricFamily<M>>>;
type SeriesByLabels<M> = BTreeMap<(&'static str, MetricLabels), M>;

/// A per-thread cache of metric series, so that requests do not contend for one lock.
#[derive(Debug)]
pub(super) struct SeriesCache<M>(PerThread<Mutex<SeriesByLabels<M>>>);

impl<M> Default for SeriesCache<M> {
    fn default() -> Self {
        Self(PerThread::default())
    }
}

impl<M: Clone> SeriesCache<M> {
    /// Calls `record` on the series of the metric `name` that has these labels, and creates the
    /// series if needed. Does nothing if the metric is not in `families`.
    pub(super) fn update_series(
        &self,
        families: &FamiliesByName<M>,
        name: &'static str,
        labels: MetricLabels,
        record: impl FnOnce(&M),
    ) {
        let Some(family) = families.get(name) else { return };
        let mut cached = self.0.for_this_thread().lock();
        record(
            cached.entry((name, labels)).or_insert_with_key(|(_, labels)| family.series(labels)),
        );
    }

    /// Removes the series of deleted webhooks, policies and bindings from each metric that has more
    /// than `PRUNE_THRESHOLD` series.
    fn prune(&self, families: &FamiliesByName<M>, configured: &BTreeSet<&str>) {
        let is_gone = |labels: &MetricLabels| {
            let mut names = labels.iter().filter(|(label, _)| NAME_LABELS.contains(label));
            names.any(|(_, name)| !configured.contains(name.as_str()))
        };
        let named =
            METRICS.iter().filter(|metric| ![PLUGIN_SECONDS, STEP_SECONDS].contains(&metric.name));
        for family in named.filter_map(|metric| families.get(metric.name)) {
            let series = family.snapshot();
            if series.len() > PRUNE_THRESHOLD {
                for (labels, _) in series.iter().filter(|(labels, _)| is_gone(labels)) {
                    family.forget(labels);
                }
                for cached in self.0.all() {
                    cached.lock().clear();
                }
            }
        }
    }
}

impl AdmissionMetrics {
    fn count(&self, name: &'static str, labels: MetricLabels) {
        self.counters.update_series(&self.families.counters, name, labels, Counter::inc);
    }

    fn observe(&self, name: &'static str, labels: MetricLabels, took: Duration) {
        let observe = |histogram: &Histogram| histogram.observe(took.as_secs_f64());
        self.histograms.update_series(&self.families.histograms, name, labels, observe);
    }
}

impl Observer for AdmissionMetrics {
    fn timer(&self, plugin: Option<&'static str>) -> Box<dyn AdmissionTimer> {
        Box::new(PluginTimer {
            families: Arc::clone(&self.families),
            plugin,
            series: Default::default(),
        })
    }

    fn webhook_called(&self, call: &WebhookCall<'_>) {
        let (code, is_rejected, error_type) = match call.ending {
            CallEnding::Allowed => (200, false, None),
            CallEnding::Denied(code) => (code, true, Some("no_error")),
            CallEnding::Failed(code) => (code, call.fails_closed, Some("calling_webhook_error")),
            CallEnding::Cancelled => (503, call.fails_closed, None),
            CallEnding::Internal => (0, true, Some("apiserver_internal_error")),
        };

        let code = code.min(CODE_MAX).to_string();
        let name = ("name", call.name);
        let operation = ("operation", call.operation.name());
        let kind = ("type", if call.is_mutating { "admit" } else { "validating" });
        let rejected = rejected_label(is_rejected);

        self.observe(WEBHOOK_SECONDS, labels([name, operation, rejected, kind]), call.took);
        self.count(WEBHOOK_CALLS, labels([("code", &*code), name, operation, rejected, kind]));

        match error_type {
            Some(error_type) if is_rejected => {
                let error_type = ("error_type", error_type);
                let code = ("rejection_code", &*code);
                for metric in [WEBHOOK_REJECTIONS, WEBHOOK_REJECTIONS_TOTAL] {
                    self.count(metric, labels([error_type, name, operation, code, kind]));
                }
            }
            Some(_) => {
                for metric in [WEBHOOK_FAIL_OPEN, WEBHOOK_FAIL_OPEN_TOTAL] {
                    self.count(metric, labels([name, kind]));
                }
            }
            None => {}
        }
    }

    fn policy_checked(&self, check: &PolicyCheck<'_>) {
        let error = ("error_type", error_type(check.error));
        let policy = ("policy", check.policy);
        let binding = ("policy_binding", check.binding);
        let (total, seconds, labels) = match check.action {
            Some(action) => (
                VALIDATIONS,
                VALIDATION_SECONDS,
                labels([("enforcement_action", action), error, policy, binding]),
            ),
            None => (MUTATIONS, MUTATION_SECONDS, labels([error, policy, binding])),
        };
        self.count(total, labels.clone());
        self.observe(seconds, labels, check.took);
    }

    fn configured(&self, names: &BTreeSet<&str>) {
        self.counters.prune(&self.families.counters, names);
        self.histograms.prune(&self.families.histograms, names);
    }

    fn pod_security(&self) -> Box<dyn PodSecurityCounter> {
        Box::new(PodSecurityMetrics::new(Arc::clone(&self.families)))
    }
}

fn rejected_label(is_rejected: bool) -> (&'static str, &'static str) {
    ("rejected", if is_rejected { "true" } else { "false" })
}

/// Derives the `error_type` label from the message, as kube-apiserver does. So a validation that
/// simply evaluates to false is an `invalid_error`.
fn error_type(message: Option<&str>) -> &'static str {
    match message {
        None => "no_error",
        Some(message) if message.starts_with("compilation") => "compile_error",
        Some(message)
            if message.starts_with("validation failed due to running out of cost budget") =>
        {
            "out_of_budget"
        }
        Some(_) => "invalid_error",
    }
}

/// Records the latency of one admission plugin, or of whole admission steps if `plugin` is `None`.
/// Each series is looked up once and cached.
struct PluginTimer {
    families: Arc<MetricFamilies>,
    plugin: Option<&'static str>,
    /// Indexed by step, operation and rejection.
    series: [[[OnceLock<Histogram>; 2]; 4]; 2],
}

impl AdmissionTimer for PluginTimer {
    fn observe(
        &self,
        step: AdmissionStep,
        operation: Operation,
        is_rejected: bool,
        took: Duration,
    ) {
        let series = &self.series[step as usize][operation as usize][usize::from(is_rejected)];
        let histogram = series.get_or_init(|| {
            let kind = ("type", if step == AdmissionStep::Admit { "admit" } else { "validate" });
            let operation = ("operation", operation.name());
            let rejected = rejected_label(is_rejected);
            let (name, labels) = match self.plugin {
                Some(plugin) => {
                    (PLUGIN_SECONDS, labels([("name", plugin), operation, rejected, kind]))
                }
                None => (STEP_SECONDS, labels([operation, rejected, kind])),
            };
            self.families.histogram(name, labels).get().clone()
        });
        histogram.observe(took.as_secs_f64());
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::telemetry::metrics::tests::metrics;

    #[test]
    fn the_policy_error_type_is_derived_from_the_error_message() {
        let budget = "validation failed due to running out of cost budget, no further validation";
        assert_eq!(error_type(None), "no_error");
        assert_eq!(error_type(Some("compilation error: compilation failed")), "compile_error");
        assert_eq!(error_type(Some(budget)), "out_of_budget");
        assert_eq!(error_type(Some("failed expression: compilation")), "invalid_error");
    }

    #[test]
    fn series_of_deleted_webhooks_are_removed_only_above_the_series_limit() {
        let metrics = metrics();
        let observer = metrics.admission();
        let call = |name: &str| {
            observer.webhook_called(&WebhookCall {
                name,
                is_mutating: true,
                fails_closed: true,
                operation: Operation::Create,
                ending: CallEnding::Denied(403),
                took: Duration::ZERO,
            });
        };

        let configured = BTreeSet::from(["kept"]);
        call("kept");
        call("deleted");
        observer.configured(&configured);
        assert!(metrics.text().contains(r#"name="deleted""#));

        for number in 0..PRUNE_THRESHOLD {
            call(&format!("deleted-{number}"));
        }
        observer.configured(&configured);
        call("kept");
        let text = metrics.text();
        assert!(!text.contains(r#"name="deleted"#));
        let kept = r#"{code="403",name="kept",operation="CREATE",rejected="true",type="admit"} 2"#;
        assert!(text.contains(kept), "{text}");
    }
}
