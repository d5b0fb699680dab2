//! Go writes its zero time as `null`, so the zero time in a `Shape::Time` field is decoded as
//! unset. This module lists the exceptions, where kube-apiserver's validation tells the two apart.

use super::PathStep;

/// Go's zero time in RFC 3339.
pub const ZERO_TIME: &str = "0001-01-01T00:00:00Z";

/// Whether a zero time at this path must be kept for validation. Some kinds remove it in their own
/// code.
pub(super) fn counts_as_set(path: &[PathStep<'_>]) -> bool {
    let fields = path.iter().filter_map(|step| match step {
        PathStep::Field(parent, name) => Some((parent.name.as_str(), *name)),
        PathStep::Key(_) | PathStep::Item(_) => None,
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
