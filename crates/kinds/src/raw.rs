//! Fields of built-in kinds that hold raw JSON. kube-apiserver keeps their bytes as they were sent,
//! so a difference in whitespace, key order or number format counts as a change.

use api::raw::RawMember;

use crate::groups;

/// The fields of a kind that hold raw JSON. Most kinds have none.
#[must_use]
pub fn members(group: &str, kind: &str) -> &'static [RawMember] {
    groups::find(group, kind).map_or(&[], |kind| kind.raw)
}
