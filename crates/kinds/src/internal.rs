//! Items for other crates of this workspace. They can change in any release.

use serde_json::Value;

use crate::admission::Refusal;
pub use crate::admission::limits::check_changed_limits;
pub use crate::admission::namespaces::namespace_refusal;
pub use crate::admission::priority::set_group_priority;
use crate::admission::quota::{self, Amounts, Counted};
pub use crate::common::selector_cell::{InvalidSelector, format_requirement, format_selector};
pub use crate::definition::ca_bundle::awaits_ca_bundle;
pub use crate::groups::batch::schedule::{CronField, Schedule};
pub use crate::row_fields::{RowFields, row_fields};
pub use crate::rules::tagged_part::TaggedPart;
pub use crate::rules::wording::reword_custom;
pub use crate::services::allocate::health_check_out_of_range;
pub use crate::simulated_addresses::{
    FIRST_RANGE, IPV6_PREFIX, SECOND_RANGE, is_simulated_address,
};
pub use crate::table_choice::TableChoice;
pub use crate::traits::Traits;

/// The reason why an object must not be deleted, if any. It applies regardless of which admission
/// plugins are enabled.
#[must_use]
pub fn deletion_refusal(group: &str, kind: &str, name: &str) -> Option<&'static str> {
    (crate::groups::find(group, kind)?.deletion.forbidden)(name)
}

/// Like [`quota::charge`], for a status update. A status reports resources that are already in use,
/// so the charge may exceed the quota's limits.
///
/// # Errors
///
/// The quota's usage is unknown, or a container of a pod lacks a CPU or memory request or limit
/// that the quota restricts.
pub fn charge_status(
    quota: &Value,
    counted: Counted<'_>,
    object: &Value,
    delta: &Amounts,
) -> Result<Option<Value>, Refusal> {
    quota::add_usage(quota, counted, object, delta, true)
}

/// The error message if a PodDisruptionBudget's `disruptedPods` is too full for another eviction.
#[must_use]
pub fn eviction_backlog(budget: &Value) -> Option<&'static str> {
    crate::eviction::is_overfull(budget)
        .then_some("DisruptedPods map too big - too many evictions not confirmed by PDB controller")
}
