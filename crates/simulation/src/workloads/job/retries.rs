//! Counts the failures of each completion index, for `backoffLimitPerIndex`.
//!
//! The counts are stored only in the annotations of the index's latest pod. A failed pod therefore
//! keeps its finalizer until its replacement has been created.

use api::json::Fields;
use serde_json::Value;

use super::policies::{self, PodFailureAction};
use crate::cluster::object::{Object, number};
use crate::{Millis, ReconcilePass, time};

pub(super) const COUNTED: &str = "batch.kubernetes.io/job-index-failure-count";
const IGNORED: &str = "batch.kubernetes.io/job-index-ignored-failure-count";

pub(super) fn has_backoff_limit_per_index(job: &Object) -> bool {
    job.spec().has("backoffLimitPerIndex")
}

fn count_in_annotation(pod: &Object, key: &str) -> i64 {
    pod.annotation(key).and_then(|count| count.parse::<i32>().ok()).unwrap_or(0).max(0).into()
}

/// How many earlier pods with the same completion index have failed.
pub(super) fn earlier_failures(pod: &Object) -> i64 {
    count_in_annotation(pod, COUNTED) + count_in_annotation(pod, IGNORED)
}

/// Whether this pod's failure makes its completion index fail for good, without another retry.
/// Upstream: `isIndexFailed`.
pub(super) fn is_last_attempt(job: &Object, pod: &Object) -> bool {
    match policies::on_failure(job, pod) {
        PodFailureAction::Ignore => false,
        PodFailureAction::FailIndex => true,
        PodFailureAction::Count | PodFailureAction::FailJob(_) => {
            count_in_annotation(pod, COUNTED) >= number(job.spec(), "backoffLimitPerIndex")
        }
    }
}

/// Whether it is still too early to replace this failed pod.
pub(super) fn is_backing_off(pass: &mut ReconcilePass<'_>, pod: &Object, shortest: Millis) -> bool {
    let back_off = time::backoff(earlier_failures(pod) + 1).max(shortest);
    !pass.has_waited(pod.pod.finished.unwrap_or(0), back_off)
}

/// Writes the index's failure counts into a new pod's annotations: the counts of `predecessor`,
/// plus the failure of that pod itself. Upstream: `addIndexFailureCountAnnotation`.
pub(super) fn annotate(pod: &mut Value, job: &Object, predecessor: Option<&Object>) {
    let (counted, ignored) = predecessor.map_or((0, 0), |failed| {
        let is_ignored = policies::on_failure(job, failed) == PodFailureAction::Ignore;
        (
            count_in_annotation(failed, COUNTED) + i64::from(!is_ignored),
            count_in_annotation(failed, IGNORED) + i64::from(is_ignored),
        )
    });
    let annotations = pod["metadata"].ensure("annotations");
    annotations.set(COUNTED, counted.to_string());
    if ignored > 0 {
        annotations.set(IGNORED, ignored.to_string());
    }
}
