//! The metrics of each Kubernetes release. The table declares them as the latest one has them.

use apf::metrics::{Kind, Metric, Stability};
use features::Release;

use super::etcd;
use super::table::{self, LEGACY_OBJECTS};

/// How a metric differed before a release.
#[derive(Debug, Clone, Copy)]
enum Before {
    Absent,
    Alpha,
    Labels(&'static [&'static str]),
    Bounds(&'static [f64]),
    Help(&'static str),
}

use Before::{Absent, Alpha, Bounds, Help, Labels};

/// Without `group`, the label `resource` has the form `deployments.apps`.
const RESOURCE: Before = Labels(&["resource"]);
const KIND: Before = Labels(&["group", "kind", "version"]);
const TYPE: Before = Labels(&["operation", "type"]);

/// What each release changed, latest first.
const CHANGES: &[(&str, &str, Before)] = &[
    ("1.37", "apiserver_watch_events_sizes", Alpha),
    ("1.37", "apiserver_watch_events_total", Alpha),
    (
        "1.37",
        "apiserver_watch_list_duration_seconds",
        Bounds(&[
            0.05, 0.1, 0.2, 0.4, 0.6, 0.8, 1.0, 2.0, 4.0, 6.0, 8.0, 10.0, 15.0, 20.0, 30.0, 45.0,
            60.0,
        ]),
    ),
    ("1.37", "apiserver_webhooks_x509_insecure_sha1_total", Alpha),
    ("1.37", "apiserver_webhooks_x509_missing_san_total", Alpha),
    ("1.37", "serviceaccount_legacy_tokens_total", Alpha),
    ("1.37", "serviceaccount_stale_tokens_total", Alpha),
    ("1.37", "serviceaccount_valid_tokens_total", Alpha),
    ("1.36", "apiserver_storage_events_received_total", Alpha),
    ("1.36", "apiserver_watch_list_duration_seconds", Alpha),
    ("1.36", "apiserver_websocket_streaming_requests_total", Absent),
    ("1.36", "kubernetes_build_info", Alpha),
    (
        "1.35",
        LEGACY_OBJECTS,
        Help(
            "[DEPRECATED, consider using apiserver_resource_objects instead] Number of stored \
             objects at the time of last check split by kind. In case of a fetching error, the \
             value will be -1.",
        ),
    ),
    ("1.35", "apiserver_validation_declarative_validation_panics_total", Absent),
    ("1.35", "apiserver_validation_declarative_validation_parity_discrepancies_total", Absent),
    ("1.35", "apiserver_validation_duplicate_validation_error_total", Absent),
    (
        "1.34",
        "apiserver_authentication_config_controller_automatic_reload_last_timestamp_seconds",
        Alpha,
    ),
    ("1.34", "apiserver_authentication_config_controller_automatic_reloads_total", Alpha),
    ("1.34", "apiserver_flowcontrol_work_estimated_seats", Bounds(&[1.0, 2.0, 4.0, 10.0])),
    ("1.34", "apiserver_init_events_total", RESOURCE),
    ("1.34", "apiserver_mutating_admission_policy_check_duration_seconds", Absent),
    ("1.34", "apiserver_mutating_admission_policy_check_total", Absent),
    ("1.34", "apiserver_request_body_size_bytes", Labels(&["resource", "verb"])),
    ("1.34", "apiserver_resource_objects", Absent),
    ("1.34", "apiserver_resource_size_estimate_bytes", Absent),
    ("1.34", "apiserver_storage_events_received_total", RESOURCE),
    ("1.34", "apiserver_terminated_watchers_total", RESOURCE),
    (
        "1.34",
        LEGACY_OBJECTS,
        Help(
            "Number of stored objects at the time of last check split by kind. In case of a \
             fetching error, the value will be -1.",
        ),
    ),
    ("1.34", "apiserver_watch_events_sizes", KIND),
    ("1.34", "apiserver_watch_events_total", KIND),
    ("1.34", etcd::DURATION, TYPE),
    ("1.34", etcd::ERRORS, TYPE),
    ("1.34", etcd::REQUESTS, TYPE),
];

/// Deprecated metrics: the version that deprecates one, the first release that says so, and the
/// first that hides it.
const DEPRECATIONS: &[(&str, &str, &str, &str)] = &[(LEGACY_OBJECTS, "1.34.0", "1.35", "1.37")];

/// The metrics that a release serves.
pub(super) fn metrics(release: Release) -> impl Iterator<Item = Metric> {
    let shown = table::all().filter(move |metric| !hidden(release).any(|it| it == metric.name));
    shown.filter_map(move |metric| {
        let later = CHANGES.iter().filter(|(since, ..)| !release.includes(since));
        later.filter(|(_, name, _)| *name == metric.name).try_fold(*metric, undo)
    })
}

fn undo(metric: Metric, (_, _, before): &(&str, &str, Before)) -> Option<Metric> {
    match *before {
        Absent => None,
        Alpha => Some(Metric { stability: Stability::Alpha, ..metric }),
        Labels(labels) => Some(Metric { labels, ..metric }),
        Bounds(bounds) => Some(Metric { kind: Kind::Histogram(bounds), ..metric }),
        Help(meaning) => Some(Metric { meaning, ..metric }),
    }
}

/// The names of the deprecated metrics that a release no longer serves.
pub(super) fn hidden(release: Release) -> impl Iterator<Item = &'static str> {
    DEPRECATIONS.iter().filter(move |(.., hides)| release.includes(hides)).map(|(name, ..)| *name)
}

/// The version that deprecated a metric; empty if the release knows of none.
pub(super) fn deprecated_version(release: Release, metric: &str) -> &'static str {
    let mut known = DEPRECATIONS.iter().filter(|(_, _, since, _)| release.includes(since));
    known.find(|(name, ..)| *name == metric).map_or("", |(_, version, ..)| version)
}

/// Whether the SLI duration includes dry runs.
pub(super) fn sli_has_dry_runs(release: Release) -> bool {
    !release.includes("1.35")
}

#[cfg(test)]
mod tests {
    use super::*;

    /// A property of a metric from 1.33 to 1.37.
    fn by_release<T>(name: &str, of: impl Fn(Metric) -> T) -> Vec<Option<T>> {
        let find = |release| metrics(release).find(|metric| metric.name == name).map(&of);
        Release::all().take(5).map(find).collect()
    }

    #[test]
    fn changes_name_known_metrics_and_are_in_order() {
        for (_, name, _) in CHANGES {
            assert!(table::all().any(|metric| metric.name == *name), "{name}");
        }
        assert!(CHANGES.iter().rev().is_sorted_by_key(|(since, ..)| *since));
    }

    #[test]
    fn the_count_of_objects_is_replaced_deprecated_and_hidden() {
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
    fn three_counters_of_tokens_are_beta_from_1_37() {
        for kind in ["legacy", "stale", "valid"] {
            let name = format!("serviceaccount_{kind}_tokens_total");
            let found = by_release(&name, |metric| metric.stability.as_str());
            assert_eq!(found, ["ALPHA", "ALPHA", "ALPHA", "ALPHA", "BETA"].map(Some), "{name}");
        }
    }

    #[test]
    fn stability_and_buckets_follow_the_release() {
        let found = by_release("apiserver_watch_list_duration_seconds", |metric| {
            let Kind::Histogram(bounds) = metric.kind else { panic!("{metric:?}") };
            (metric.stability.as_str(), bounds.len())
        });
        let alpha = ("ALPHA", 17);
        assert_eq!(found, [alpha, alpha, alpha, ("BETA", 17), ("BETA", 25)].map(Some));
    }
}
