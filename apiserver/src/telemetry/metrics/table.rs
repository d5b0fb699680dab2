//! The table of the server's own metrics; those of flow control are in [`apf::metrics::METRICS`].
//!
//! The names, kinds, labels and buckets in this file match kube-apiserver in the default Kubernetes
//! version (`tests/data/metrics.json`). So do the help texts of stable, beta and PodSecurity
//! metrics. The module `releases` has the differences of other versions.

use apf::metrics::{Kind, METRICS, Metric, Stability};

use Kind::{Counter, Gauge, Histogram};
use Stability::{Alpha, Beta, Internal, Stable};

pub(super) const LEGACY_OBJECTS: &str = "apiserver_storage_objects";

const RELOAD: &[&str] = &["apiserver_id_hash", "status"];
const RESOURCE: &[&str] = &["group", "resource"];
const RESOURCE_VERSION: &[&str] = &["group", "resource", "version"];
const RESULT: &[&str] = &["result"];
const RULES: &[&str] = &["validation_identifier"];
const ENDPOINT: &[&str] =
    &["component", "group", "resource", "scope", "subresource", "verb", "version"];
const ACCESS_BOUNDS: &[f64] = &[
    0.001, 0.002, 0.004, 0.008, 0.016, 0.032, 0.064, 0.128, 0.256, 0.512, 1.024, 2.048, 4.096,
    8.192, 16.384,
];
/// Prometheus' default histogram buckets.
pub(super) const DEFAULT_BOUNDS: &[f64] =
    &[0.005, 0.01, 0.025, 0.05, 0.1, 0.25, 0.5, 1.0, 2.5, 5.0, 10.0];
/// The buckets for request body sizes: from 50 kB to 3.05 MB in steps of 100 kB.
const BODY_BOUNDS: &[f64] = &steps::<31>(50_000.0, 100_000.0);

/// Returns `COUNT` evenly spaced histogram bounds, starting at `first`.
const fn steps<const COUNT: usize>(first: f64, step: f64) -> [f64; COUNT] {
    let mut bounds = [first; COUNT];
    let mut index = 1;
    while index < COUNT {
        bounds[index] = bounds[index - 1] + step;
        index += 1;
    }
    bounds
}

pub(super) fn all() -> impl Iterator<Item = &'static Metric> {
    METRICS
        .iter()
        .chain(SERVER)
        .chain(super::admission::METRICS)
        .chain(super::etcd::METRICS)
        .chain(super::pod_security::METRICS)
        .chain(super::stalls::METRICS)
        .chain(super::streams::METRICS)
        .chain(super::tokens::METRICS)
}

/// The metrics that are declared neither by flow control nor in a sibling module.
const SERVER: &[Metric] = &[
    Metric::new(
        "aggregator_unavailable_apiservice",
        Gauge,
        Alpha,
        &["name"],
        "Whether an APIService is unavailable",
    ),
    Metric::new(
        "aggregator_unavailable_apiservice_total",
        Counter,
        Alpha,
        &["name", "reason"],
        "Number of times that an APIService stopped being available",
    ),
    Metric::new(
        "apiserver_audit_error_total",
        Counter,
        Alpha,
        &["plugin"],
        "Number of audit events that were lost",
    ),
    Metric::new(
        "apiserver_audit_event_total",
        Counter,
        Alpha,
        &[],
        "Number of audit events written",
    ),
    Metric::new(
        "apiserver_audit_level_total",
        Counter,
        Alpha,
        &["level"],
        "Number of requests by how much is told of them",
    ),
    Metric::new(
        "apiserver_audit_requests_rejected_total",
        Counter,
        Alpha,
        &[],
        "Number of requests refused because they could not be audited",
    ),
    Metric::new(
        "apiserver_authentication_config_controller_automatic_reload_last_timestamp_seconds",
        Gauge,
        Beta,
        RELOAD,
        "Timestamp of the last automatic reload of authentication configuration split by status \
         and apiserver identity.",
    ),
    Metric::new(
        "apiserver_authentication_config_controller_automatic_reloads_total",
        Counter,
        Beta,
        RELOAD,
        "Total number of automatic reloads of authentication configuration split by status and \
         apiserver identity.",
    ),
    Metric::new(
        "apiserver_authorization_config_controller_automatic_reload_last_timestamp_seconds",
        Gauge,
        Beta,
        RELOAD,
        "Timestamp of the last automatic reload of authorization configuration split by status \
         and apiserver identity.",
    ),
    Metric::new(
        "apiserver_authorization_config_controller_automatic_reloads_total",
        Counter,
        Beta,
        RELOAD,
        "Total number of automatic reloads of authorization configuration split by status and \
         apiserver identity.",
    ),
    Metric::new(
        "apiserver_cel_compilation_duration_seconds",
        Histogram(DEFAULT_BOUNDS),
        Beta,
        &[],
        "CEL compilation time in seconds.",
    ),
    Metric::new(
        "apiserver_cel_evaluation_duration_seconds",
        Histogram(DEFAULT_BOUNDS),
        Beta,
        &[],
        "CEL evaluation time in seconds.",
    ),
    Metric::new(
        "apiserver_client_certificate_expiration_seconds",
        Histogram(&[
            0.0,
            1800.0,
            3600.0,
            7200.0,
            21_600.0,
            43_200.0,
            86_400.0,
            172_800.0,
            345_600.0,
            604_800.0,
            2_592_000.0,
            7_776_000.0,
            15_552_000.0,
            31_104_000.0,
        ]),
        Alpha,
        &[],
        "Time until the client certificate of a request expires",
    ),
    Metric::new(
        "apiserver_init_events_total",
        Counter,
        Alpha,
        RESOURCE,
        "Number of events that watches began with",
    ),
    Metric::new(
        "apiserver_longrunning_requests",
        Gauge,
        Stable,
        ENDPOINT,
        "Gauge of all active long-running apiserver requests broken out by verb, group, version, \
         resource, scope and component. Not all requests are tracked this way.",
    ),
    Metric::new(
        "apiserver_request_aborts_total",
        Counter,
        Alpha,
        &["group", "resource", "scope", "subresource", "verb", "version"],
        "Number of responses that were cut off after they had begun",
    ),
    Metric::new(
        "apiserver_request_body_size_bytes",
        Histogram(BODY_BOUNDS),
        Alpha,
        &["group", "resource", "verb"],
        "Size of the bodies of requests",
    ),
    Metric::new(
        "apiserver_request_duration_seconds",
        Histogram(&[
            0.005, 0.025, 0.05, 0.1, 0.2, 0.4, 0.6, 0.8, 1.0, 1.25, 1.5, 2.0, 3.0, 4.0, 5.0, 6.0,
            8.0, 10.0, 15.0, 20.0, 30.0, 45.0, 60.0,
        ]),
        Stable,
        &["component", "dry_run", "group", "resource", "scope", "subresource", "verb", "version"],
        "Response latency distribution in seconds for each verb, dry run value, group, version, \
         resource, subresource, scope and component.",
    ),
    Metric::new(
        "apiserver_requested_deprecated_apis",
        Gauge,
        Stable,
        &["group", "removed_release", "resource", "subresource", "version"],
        "Gauge of deprecated APIs that have been requested, broken out by API group, version, \
         resource, subresource, and removed_release.",
    ),
    Metric::new(
        "apiserver_resource_objects",
        Gauge,
        Alpha,
        RESOURCE,
        "Number of stored objects when they were last counted",
    ),
    Metric::new(
        "apiserver_resource_size_estimate_bytes",
        Gauge,
        Alpha,
        RESOURCE,
        "Size of stored objects when they were last counted",
    ),
    Metric::new(
        "apiserver_response_sizes",
        Histogram(&[1e3, 1e4, 1e5, 1e6, 1e7, 1e8, 1e9]),
        Stable,
        ENDPOINT,
        "Response size distribution in bytes for each group, version, verb, resource, \
         subresource, scope and component.",
    ),
    Metric::new(
        "apiserver_storage_events_received_total",
        Counter,
        Beta,
        RESOURCE,
        "Number of etcd events received split by kind.",
    ),
    Metric::new(
        LEGACY_OBJECTS,
        Gauge,
        Stable,
        &["resource"],
        "(Deprecated since 1.34.0) [DEPRECATED, consider using apiserver_resource_objects \
         instead] Number of stored objects at the time of last check split by kind. In case of a \
         fetching error, the value will be -1.",
    ),
    Metric::new(
        "apiserver_storage_size_bytes",
        Gauge,
        Stable,
        &["storage_cluster_id"],
        "Size of the storage database file physically allocated in bytes.",
    ),
    Metric::new(
        "apiserver_terminated_watchers_total",
        Counter,
        Alpha,
        RESOURCE,
        "Number of watches that were ended because their client read too slowly",
    ),
    Metric::new(
        "apiserver_tls_handshake_errors_total",
        Counter,
        Alpha,
        &[],
        "Number of TLS handshakes that failed",
    ),
    Metric::new(
        "apiserver_validation_declarative_validation_mismatch_total",
        Counter,
        Beta,
        &[],
        "Number of times declarative validation results differed from handwritten validation \
         results for core types.",
    ),
    Metric::new(
        "apiserver_validation_declarative_validation_panic_total",
        Counter,
        Beta,
        &[],
        "Number of times declarative validation has panicked during validation.",
    ),
    Metric::new(
        "apiserver_validation_declarative_validation_panics_total",
        Counter,
        Alpha,
        RULES,
        "Number of times that declared rules panicked, by request",
    ),
    Metric::new(
        "apiserver_validation_declarative_validation_parity_discrepancies_total",
        Counter,
        Alpha,
        RULES,
        "Number of errors that declared and handwritten rules did not both report, by request",
    ),
    Metric::new(
        "apiserver_validation_duplicate_validation_error_total",
        Counter,
        Internal,
        &[],
        "Number of errors of refused updates that read like another one",
    ),
    Metric::new(
        "apiserver_watch_events_sizes",
        Histogram(&[1024.0, 2048.0, 4096.0, 8192.0, 16384.0, 32768.0, 65536.0, 131_072.0]),
        Beta,
        RESOURCE_VERSION,
        "Watch event size distribution in bytes",
    ),
    Metric::new(
        "apiserver_watch_events_total",
        Counter,
        Beta,
        RESOURCE_VERSION,
        "Number of events sent in watch clients",
    ),
    Metric::new(
        "apiserver_watch_list_duration_seconds",
        Histogram(&[
            0.05, 0.1, 0.2, 0.4, 0.6, 0.8, 1.0, 1.25, 1.5, 2.0, 3.0, 4.0, 5.0, 6.0, 8.0, 10.0,
            15.0, 20.0, 30.0, 45.0, 60.0, 90.0, 120.0, 180.0, 300.0,
        ]),
        Beta,
        &["group", "resource", "scope", "version"],
        "Response latency distribution in seconds for watch list requests broken by group, \
         version, resource and scope.",
    ),
    Metric::new(
        "apiserver_webhooks_x509_insecure_sha1_total",
        Counter,
        Beta,
        &[],
        "Counts the number of requests to servers with insecure SHA1 signatures in their serving \
         certificate OR the number of connection failures due to the insecure SHA1 signatures \
         (either/or, based on the runtime environment)",
    ),
    Metric::new(
        "apiserver_webhooks_x509_missing_san_total",
        Counter,
        Beta,
        &[],
        "Counts the number of requests to servers missing SAN extension in their serving \
         certificate OR the number of connection failures due to the lack of x509 certificate SAN \
         extension missing (either/or, based on the runtime environment)",
    ),
    Metric::new(
        "authenticated_user_requests",
        Counter,
        Alpha,
        &["username"],
        "Number of authenticated requests by the kind of user",
    ),
    Metric::new(
        "authentication_attempts",
        Counter,
        Alpha,
        RESULT,
        "Number of attempts at authentication by their result",
    ),
    Metric::new(
        "authentication_duration_seconds",
        Histogram(ACCESS_BOUNDS),
        Alpha,
        RESULT,
        "Time authentication took",
    ),
    Metric::new(
        "authorization_attempts_total",
        Counter,
        Alpha,
        RESULT,
        "Number of decisions whether a request is allowed",
    ),
    Metric::new(
        "authorization_duration_seconds",
        Histogram(ACCESS_BOUNDS),
        Alpha,
        RESULT,
        "Time it took to decide whether a request is allowed",
    ),
    Metric::new("disabled_metrics_total", Counter, Beta, &[], "The count of disabled metrics."),
    Metric::new(
        "go_goroutines",
        Gauge,
        Alpha,
        &[],
        "Number of tasks, under the name that dashboards know",
    ),
    Metric::new("hidden_metrics_total", Counter, Beta, &[], "The count of hidden metrics."),
    Metric::new(
        "kubernetes_build_info",
        Gauge,
        Beta,
        &[
            "build_date",
            "compiler",
            "git_commit",
            "git_tree_state",
            "git_version",
            "go_version",
            "major",
            "minor",
            "platform",
        ],
        "A metric with a constant '1' value labeled by major, minor, git version, git commit, git \
         tree state, build date, Go version, and compiler from which Kubernetes was built, and \
         platform on which it is running.",
    ),
    Metric::new(
        "kubernetes_feature_enabled",
        Gauge,
        Beta,
        &["name", "stage"],
        "This metric records the data about the stage and enablement of a k8s feature.",
    ),
    Metric::new(
        "process_cpu_seconds_total",
        Counter,
        Alpha,
        &[],
        "Time that processors spent on this process",
    ),
    Metric::new("process_max_fds", Gauge, Alpha, &[], "Number of files this process may have open"),
    Metric::new("process_open_fds", Gauge, Alpha, &[], "Number of files this process has open"),
    Metric::new(
        "process_resident_memory_bytes",
        Gauge,
        Alpha,
        &[],
        "Memory that this process holds, in bytes",
    ),
    Metric::new(
        "process_start_time_seconds",
        Gauge,
        Alpha,
        &[],
        "When this process started, in seconds since 1970",
    ),
    Metric::new(
        "process_virtual_memory_bytes",
        Gauge,
        Alpha,
        &[],
        "Addresses that this process has mapped, in bytes",
    ),
    Metric::new(
        "registered_metrics_total",
        Counter,
        Beta,
        &["deprecated_version", "stability_level"],
        "The count of registered metrics broken by stability level and deprecation version.",
    ),
    Metric::new(
        "rest_client_requests_total",
        Counter,
        Alpha,
        &["code", "host", "method"],
        "Number of calls to admission and conversion webhooks",
    ),
];

#[cfg(test)]
mod tests {
    use serde_json::Value;

    use super::*;

    #[test]
    fn metrics_have_the_recorded_kinds_labels_and_bounds() {
        let recorded: Value =
            serde_json::from_str(include_str!("../../../tests/data/metrics.json")).unwrap();

        // Missing from the recording, because they are hidden or nothing had triggered them yet.
        let later = [
            LEGACY_OBJECTS,
            "aggregator_unavailable_apiservice_total",
            "apiserver_authentication_config_controller_automatic_reload_last_timestamp_seconds",
            "apiserver_authentication_config_controller_automatic_reloads_total",
            "apiserver_authorization_config_controller_automatic_reload_last_timestamp_seconds",
            "apiserver_authorization_config_controller_automatic_reloads_total",
            "apiserver_init_events_total",
            "apiserver_request_aborts_total",
            "apiserver_terminated_watchers_total",
            "apiserver_validation_declarative_validation_panics_total",
        ];

        for metric in SERVER.iter().filter(|metric| !later.contains(&metric.name)) {
            let expected = &recorded[metric.name];
            let exposed_type = match metric.kind {
                Counter => "counter",
                Gauge => "gauge",
                Histogram(_) | Kind::TimingHistogram(_) => "histogram",
            };
            assert_eq!(exposed_type, expected["type"], "{}", metric.name);
            assert_eq!(serde_json::json!(metric.labels), expected["labels"], "{}", metric.name);
            if let Histogram(bounds) = metric.kind {
                let texts = expected["buckets"].as_array().unwrap();
                let texts = texts.iter().filter_map(Value::as_str).filter(|text| *text != "+Inf");
                let expected: Vec<f64> = texts.map(|text| text.parse().unwrap()).collect();
                assert_eq!(bounds, expected, "{}", metric.name);
            }
        }
    }

    #[test]
    fn metric_names_are_unique_and_labels_are_sorted() {
        let mut names: Vec<_> = all().map(|metric| metric.name).collect();
        names.sort_unstable();
        assert!(names.windows(2).all(|pair| pair[0] != pair[1]), "{names:?}");
        assert!(all().all(|metric| metric.labels.is_sorted()));
    }
}
