//! Conversion for kinds that are served in several API versions. Objects are stored in one version,
//! called the hub.

use features::ResourceHistory;

use crate::groups;
pub use crate::groups::flowcontrol::PRESERVE_ZERO;
pub use crate::groups::flowcontrol::{OLDER_VERSIONS, Shares, shares};
pub use crate::kind::Conversion;

/// The conversion between a version and its hub; `None` if the version is stored as it is.
#[must_use]
pub fn of(group: &str, version: &str, kind: &str) -> Option<Conversion> {
    let kind = groups::find(group, kind)?;
    match ResourceHistory::of(group, version, kind.plural) {
        Some(row) if row.is_alias => {
            Some(Conversion { group: kind.group, version: "v1", to_hub: |_| {}, from_hub: |_| {} })
        }
        _ => (kind.conversion)(version),
    }
}

/// The key of an annotation that only mirrors a field of kube-apiserver's internal type.
/// Metadata-only and Table responses omit it.
#[must_use]
pub fn derived_annotation(group: &str, kind: &str) -> Option<&'static str> {
    groups::find(group, kind)?.derived_annotation
}
