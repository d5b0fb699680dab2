//! Items for other crates of this workspace. They can change in any release.

pub use crate::admission::limits::check_changed_limits;
pub use crate::admission::namespaces::namespace_refusal;
pub use crate::definition::ca_bundle::awaits_ca_bundle;
pub use crate::groups::batch::schedule::{CronField, Schedule};
pub use crate::row_fields::{RowFields, row_fields};
pub use crate::rules::wording::reword_custom;
pub use crate::traits::Traits;

/// Why an object must not be deleted, whichever admission plugins run.
#[must_use]
pub fn deletion_refusal(group: &str, kind: &str, name: &str) -> Option<&'static str> {
    (crate::groups::find(group, kind)?.deletion.forbidden)(name)
}
