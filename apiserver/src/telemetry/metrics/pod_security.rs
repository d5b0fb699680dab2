//! The metrics of the admission plugin PodSecurity.

use std::sync::Arc;

use admission::observer::{PodSecurityCounter, PodSecurityEvent, PodSecurityRequest};
use apf::metrics::Kind::Counter as Count;
use apf::metrics::Metric;
use apf::metrics::Stability::Alpha;
use kinds::admission::pod_security::{Level, Standard, Version};

use super::admission::SeriesCache;
use super::families::{MetricFamilies, MetricLabels, labels};
use super::instruments::Counter;

const EVALUATIONS: &str = "pod_security_evaluations_total";
const EXEMPTIONS: &str = "pod_security_exemptions_total";
const ERRORS: &str = "pod_security_errors_total";

pub(super) const METRICS: &[Metric] = &[
    Metric::new(
        ERRORS,
        Count,
        Alpha,
        &["fatal", "request_operation", "resource", "subresource"],
        "Number of errors preventing normal evaluation. Non-fatal errors may result in the latest \
         restricted profile being used for evaluation.",
    ),
    Metric::new(
        EVALUATIONS,
        Count,
        Alpha,
        &[
            "decision",
            "mode",
            "policy_level",
            "policy_version",
            "request_operation",
            "resource",
            "subresource",
        ],
        "Number of policy evaluations that occurred, not counting ignored or exempt requests.",
    ),
    Metric::new(
        EXEMPTIONS,
        Count,
        Alpha,
        &["request_operation", "resource", "subresource"],
        "Number of exempt requests, not counting ignored or out of scope requests.",
    ),
];

pub(super) struct PodSecurityMetrics {
    families: Arc<MetricFamilies>,
    counters: SeriesCache<Counter>,
}

impl PodSecurityMetrics {
    /// Creates the metrics, with the zero-valued series that kube-apiserver exposes from startup.
    pub(super) fn new(families: Arc<MetricFamilies>) -> Self {
        let metrics = Self { families, counters: SeriesCache::default() };
        let privileged = PodSecurityEvent::Evaluated {
            mode: "enforce",
            standard: Standard::default(),
            is_allowed: true,
        };
        let exempt = PodSecurityEvent::Exempt;
        for (event, is_pod) in [(privileged, true), (exempt, true), (exempt, false)] {
            for is_create in [true, false] {
                let request = PodSecurityRequest { is_create, is_pod, subresource: "" };
                metrics.update_series(event, request, |_| {});
            }
        }
        metrics
    }

    /// Calls `act` on the counter for this event and request, and creates the counter if needed.
    fn update_series(
        &self,
        event: PodSecurityEvent,
        request: PodSecurityRequest<'_>,
        act: fn(&Counter),
    ) {
        let (name, mut all) = match event {
            PodSecurityEvent::Evaluated { mode, standard, is_allowed } => {
                (EVALUATIONS, self.evaluation_labels(mode, standard, is_allowed))
            }
            PodSecurityEvent::Exempt => (EXEMPTIONS, MetricLabels::new()),
            PodSecurityEvent::Failed { is_fatal } => {
                (ERRORS, labels([("fatal", &is_fatal.to_string())]))
            }
        };
        all.extend(labels([
            ("request_operation", if request.is_create { "create" } else { "update" }),
            ("resource", if request.is_pod { "pod" } else { "controller" }),
            ("subresource", request.subresource),
        ]));
        self.counters.update_series(&self.families.counters, name, all, act);
    }

    fn evaluation_labels(&self, mode: &str, standard: Standard, is_allowed: bool) -> MetricLabels {
        let version = match (standard.level, standard.version) {
            (Level::Privileged, _) => Version::Latest.to_string(),
            // Report all newer versions as `future`. A namespace label can name any version, so
            // clients could otherwise add series without limit.
            (_, Version::Minor(minor)) if self.families.release.cap(minor) < minor => {
                "future".to_owned()
            }
            (_, version) => version.to_string(),
        };
        labels([
            ("decision", if is_allowed { "allow" } else { "deny" }),
            ("mode", mode),
            ("policy_level", &standard.level.to_string()),
            ("policy_version", &version),
        ])
    }
}

impl PodSecurityCounter for PodSecurityMetrics {
    fn count(&self, event: PodSecurityEvent, request: PodSecurityRequest<'_>) {
        self.update_series(event, request, Counter::inc);
    }
}
