//! How the metrics differ between Kubernetes versions. `table` declares the metrics as 1.37
//! has them, plus the metrics that later versions add.

use apf::metrics::{Kind, Metric, Stability};
use features::Release;

use super::etcd;
use super::table::{self, LEGACY_OBJECTS};

/// How a metric looked before some Kubernetes version changed it.
#[derive(Debug, Clone, Copy)]
enum PreviousMetricDefinition {
    Absent,
    Alpha,
    Labels(&'static [&'static str]),
    Bounds(&'static [f64]),
    Help(&'static str),
}

use PreviousMetricDefinition::{Absent, Alpha, Bounds, Help, Labels};

/// The labels of a metric before it got a separate `group` label. `resource` then included the
/// group, as in `deployments.apps`.
const RESOURCE: PreviousMetricDefinition = Labels(&["resource"]);
const KIND: PreviousMetricDefinition = Labels(&["group", "kind", "version"]);
const TYPE: PreviousMetricDefinition = Labels(&["operation", "type"]);

/// Each entry has a Kubernetes version, a metric that it changed, and the metric's former form. The
/// latest version comes first.
const CHANGES: &[(Release, &str, PreviousMetricDefinition)] = &[
    (Release::v1(38), "apiserver_admission_webhook_fail_open_total", Absent),
    (Release::v1(38), "apiserver_admission_webhook_rejection_total", Absent),
    (Release::v1(37), "apiserver_watch_events_sizes", Alpha),
    (Release::v1(37), "apiserver_watch_events_total", Alpha),
    (
        Release::v1(37),
        "apiserver_watch_list_duration_seconds",
        Bounds(&[
            0.05, 0.1, 0.2, 0.4, 0.6, 0.8, 1.0, 2.0, 4.0, 6.0, 8.0, 10.0, 15.0, 20.0, 30.0, 45.0,
            60.0,
        ]),
    ),
    (Release::v1(37), "apiserver_webhooks_x509_insecure_sha1_total", Alpha),
    (Release::v1(37), "apiserver_webhooks_x509_missing_san_total", Alpha),
    (Release::v1(37), "serviceaccount_legacy_tokens_total", Alpha),
    (Release::v1(37), "serviceaccount_stale_tokens_total", Alpha),
    (Release::v1(37), "serviceaccount_valid_tokens_total", Alpha),
    (Release::v1(36), "apiserver_storage_events_received_total", Alpha),
    (Release::v1(36), "apiserver_watch_list_duration_seconds", Alpha),
    (Release::v1(36), "apiserver_websocket_streaming_requests_total", Absent),
    (Release::v1(36), "kubernetes_build_info", Alpha),
    (
        Release::v1(35),
        LEGACY_OBJECTS,
        Help(
            "[DEPRECATED, consider using apiserver_resource_objects instead] Number of stored \
             objects at the time of last check split by kind. In case of a fetching error, the \
             value will be -1.",
        ),
    ),
    (Release::v1(35), "apiserver_validation_declarative_validation_panics_total", Absent),
    (
        Release::v1(35),
        "apiserver_validation_declarative_validation_parity_discrepancies_total",
        Absent,
    ),
    (Release::v1(35), "apiserver_validation_duplicate_validation_error_total", Absent),
    (
        Release::v1(34),
        "apiserver_authentication_config_controller_automatic_reload_last_timestamp_seconds",
        Alpha,
    ),
    (Release::v1(34), "apiserver_authentication_config_controller_automatic_reloads_total", Alpha),
    (Release::v1(34), "apiserver_flowcontrol_work_estimated_seats", Bounds(&[1.0, 2.0, 4.0, 10.0])),
    (Release::v1(34), "apiserver_init_events_total", RESOURCE),
    (Release::v1(34), "apiserver_mutating_admission_policy_check_duration_seconds", Absent),
    (Release::v1(34), "apiserver_mutating_admission_policy_check_total", Absent),
    (Release::v1(34), "apiserver_request_body_size_bytes", Labels(&["resource", "verb"])),
    (Release::v1(34), "apiserver_resource_objects", Absent),
    (Release::v1(34), "apiserver_resource_size_estimate_bytes", Absent),
    (Release::v1(34), "apiserver_storage_events_received_total", RESOURCE),
    (Release::v1(34), "apiserver_terminated_watchers_total", RESOURCE),
    (
        Release::v1(34),
        LEGACY_OBJECTS,
        Help(
            "Number of stored objects at the time of last check split by kind. In case of a \
             fetching error, the value will be -1.",
        ),
    ),
    (Release::v1(34), "apiserver_watch_events_sizes", KIND),
    (Release::v1(34), "apiserver_watch_events_total", KIND),
    (Release::v1(34), etcd::DURATION, TYPE),
    (Release::v1(34), etcd::ERRORS, TYPE),
    (Release::v1(34), etcd::REQUESTS, TYPE),
];

/// Metrics that became beta after Kubernetes 1.37: the version, the metric, and its
/// upstream help text, which a beta metric must match.
const PROMOTIONS: &[(Release, &str, &str)] = &[
    (
        Release::v1(38),
        "apiserver_admission_webhook_fail_open_count",
        "Admission webhook fail open count, identified by name and broken out for each \
         admission type (validating or admit). Use apiserver_admission_webhook_fail_open_total \
         instead.",
    ),
    (
        Release::v1(38),
        "apiserver_admission_webhook_rejection_count",
        "Admission webhook rejection count, identified by name and broken out for each \
         admission type (validating or admit) and operation. Additional labels specify an error \
         type (calling_webhook_error or apiserver_internal_error if an error occurred; no_error \
         otherwise) and optionally a non-zero rejection code if the webhook rejects the request \
         with an HTTP status code (honored by the apiserver when the code is greater or equal \
         to 400). Codes greater than 600 are truncated to 600, to keep the metrics cardinality \
         bounded. Use apiserver_admission_webhook_rejection_total instead.",
    ),
    (
        Release::v1(38),
        "apiserver_admission_webhook_request_total",
        "Admission webhook request total, identified by name and broken out for each admission \
         type (validating or admit) and operation. Additional labels specify whether the \
         request was rejected or not and an HTTP status code. Codes greater than 600 are \
         truncated to 600, to keep the metrics cardinality bounded.",
    ),
    (
        Release::v1(38),
        "apiserver_flowcontrol_priority_level_seat_utilization",
        "Observations, at the end of every nanosecond, of utilization of seats for any stage of \
         execution (but only initial stage for WATCHes)",
    ),
    (
        Release::v1(38),
        "apiserver_resource_size_estimate_bytes",
        "Estimated size of stored objects in database. Estimate is based on sum of last \
         observed sizes of serialized objects.",
    ),
    (
        Release::v1(38),
        "apiserver_stream_translator_requests_total",
        "Total number of requests that were handled by the StreamTranslatorProxy, which \
         processes streaming RemoteCommand/V5",
    ),
    (
        Release::v1(38),
        "apiserver_stream_tunnel_requests_total",
        "Total number of requests that were handled by the StreamTunnelProxy, which processes \
         streaming PortForward/V2",
    ),
    (
        Release::v1(38),
        "apiserver_websocket_streaming_requests_total",
        "Total number of WebSocket streaming requests (exec/attach/portforward) routed by the \
         API server, labeled by subresource and proxy_type. proxy_type is proxied_to_kubelet \
         when the kubelet handles the request directly; otherwise translated_at_apiserver.",
    ),
];

/// Each entry has a deprecated metric, its `deprecated_version`, the first Kubernetes version that
/// reports it as deprecated, and the first version that hides it.
const DEPRECATIONS: &[(&str, &str, Release, Release)] =
    &[(LEGACY_OBJECTS, "1.34.0", Release::v1(35), Release::v1(37))];

/// Returns the metrics that a Kubernetes version exposes.
pub(super) fn metrics(release: Release) -> impl Iterator<Item = Metric> {
    let shown = table::all().filter(move |metric| !hidden(release).any(|name| name == metric.name));
    shown.filter_map(move |metric| {
        let later = CHANGES.iter().filter(|(since, ..)| !release.is_at_least(*since));
        later
            .filter(|(_, name, _)| *name == metric.name)
            .try_fold(with_beta_promotion(*metric, release), revert_change)
    })
}

fn with_beta_promotion(metric: Metric, release: Release) -> Metric {
    match PROMOTIONS.iter().find(|(_, name, _)| *name == metric.name) {
        Some(&(since, _, meaning)) if release.is_at_least(since) => {
            Metric { stability: Stability::Beta, meaning, ..metric }
        }
        _ => metric,
    }
}

fn revert_change(
    metric: Metric,
    (_, _, before): &(Release, &str, PreviousMetricDefinition),
) -> Option<Metric> {
    match *before {
        Absent => None,
        Alpha => Some(Metric { stability: Stability::Alpha, ..metric }),
        Labels(labels) => Some(Metric { labels, ..metric }),
        Bounds(bounds) => Some(Metric { kind: Kind::Histogram(bounds), ..metric }),
        Help(meaning) => Some(Metric { meaning, ..metric }),
    }
}

/// Returns the names of the deprecated metrics that a Kubernetes version no longer exposes.
pub(super) fn hidden(release: Release) -> impl Iterator<Item = &'static str> {
    DEPRECATIONS
        .iter()
        .filter(move |(.., hides)| release.is_at_least(*hides))
        .map(|(name, ..)| *name)
}

/// Returns the version that deprecated a metric, or "" if it is not deprecated in `release`.
pub(super) fn deprecated_version(release: Release, metric: &str) -> &'static str {
    let mut known = DEPRECATIONS.iter().filter(|(_, _, since, _)| release.is_at_least(*since));
    known.find(|(name, ..)| *name == metric).map_or("", |(_, version, ..)| version)
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns a property of a metric for each Kubernetes version from 1.33 to 1.37.
    fn by_release<T>(name: &str, of: impl Fn(Metric) -> T) -> Vec<Option<T>> {
        let find = |release| metrics(release).find(|metric| metric.name == name).map(&of);
        [33, 34, 35, 36, 37].map(Release::v1).map(find).into()
    }

    #[test]
    fn the_changes_table_is_sorted_and_lists_only_known_metrics() {
        for (_, name, _) in CHANGES {
            assert!(table::all().any(|metric| metric.name == *name), "{name}");
        }
        assert!(CHANGES.is_sorted_by(|later, earlier| later.0.is_at_least(earlier.0)));
    }

    /// `e2e/recordings.md` says how the levels are recorded.
    #[test]
    fn stability_levels_match_the_recording_of_the_latest_kubernetes_version() {
        let recorded = include_str!("../../../tests/data/metric-levels.txt").lines();
        let served: Vec<_> = metrics(Release::LATEST).collect();
        for (name, level) in recorded.map(|line| line.split_once(' ').unwrap()) {
            if let Some(metric) = served.iter().find(|metric| metric.name == name) {
                assert_eq!(metric.stability.as_str(), level, "{name}");
            }
        }
    }

    #[test]
    fn the_legacy_object_count_metric_is_deprecated_and_later_hidden() {
        let starts = by_release(LEGACY_OBJECTS, |metric| metric.help()[..20].to_owned());
        let deprecated = Some("[STABLE] (Deprecated");
        assert_eq!(
            starts.iter().map(Option::as_deref).collect::<Vec<_>>(),
            [
                Some("[STABLE] Number of s"),
                Some("[STABLE] [DEPRECATED"),
                deprecated,
                deprecated,
                None
            ]
        );
        let successor = by_release("apiserver_resource_objects", |_| ());
        assert_eq!(successor, [None, Some(()), Some(()), Some(()), Some(())]);
    }

    #[test]
    fn three_token_counters_are_beta_since_1_37() {
        for kind in ["legacy", "stale", "valid"] {
            let name = format!("serviceaccount_{kind}_tokens_total");
            let found = by_release(&name, |metric| metric.stability.as_str());
            assert_eq!(found, ["ALPHA", "ALPHA", "ALPHA", "ALPHA", "BETA"].map(Some), "{name}");
        }
    }

    #[test]
    fn stability_and_buckets_depend_on_the_emulated_version() {
        let found = by_release("apiserver_watch_list_duration_seconds", |metric| {
            let Kind::Histogram(bounds) = metric.kind else { panic!("{metric:?}") };
            (metric.stability.as_str(), bounds.len())
        });
        let alpha = ("ALPHA", 17);
        assert_eq!(found, [alpha, alpha, alpha, ("BETA", 17), ("BETA", 25)].map(Some));
    }
}
