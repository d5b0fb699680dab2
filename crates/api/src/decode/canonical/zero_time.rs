//! Go's zero time. It is written as `null`, and so is decoded as no time, except where a rule of
//! kube-apiserver tells the two apart.

use super::Step;

/// Go's zero time in RFC 3339.
pub const ZERO_TIME: &str = "0001-01-01T00:00:00Z";

/// Whether the zero time in this field must reach validation. A kind that accepts it drops it itself.
pub(super) fn counts_as_set(path: &[Step<'_>]) -> bool {
    let fields = path.iter().filter_map(|step| match step {
        Step::Field(parent, name) => Some((parent.name.as_str(), *name)),
        Step::Key(_) | Step::Item(_) => None,
    });
    matches!(
        fields.collect::<Vec<_>>()[..],
        [("Event", "deprecatedFirstTimestamp" | "deprecatedLastTimestamp")]
            | [("Job", "status"), (_, "completionTime")]
            | [("Job", "spec"), (_, "template"), _, (_, "deletionTimestamp")]
            | [("StatefulSet", "spec"), (_, "volumeClaimTemplates"), _, (_, "deletionTimestamp")]
            | [.., ("PersistentVolumeClaimTemplate", "metadata"), _]
            | [.., ("ResourceClaimTemplateSpec", "metadata"), (_, "creationTimestamp")]
    )
}
