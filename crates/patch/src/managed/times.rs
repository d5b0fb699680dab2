//! The `managedFields` timestamps of no-op writes.
//!
//! Upstream: `IgnoreManagedFieldsTimestampsTransformer`.

use api::json::find;
use serde_json::Value;

use super::metadata::{managed_fields, with_managed_fields};
use crate::fieldset::equal;

/// Restores the old `managedFields` timestamps if nothing else differs, so that the write is
/// detected as a no-op.
pub fn keep_times_if_unchanged(old: &Value, new: &mut Value) {
    let old_entries = managed_fields(old);
    let new_entries = managed_fields(new);
    let is_unchanged = old_entries.len() == new_entries.len()
        && equal_except(&old["metadata"], &new["metadata"], "managedFields")
        && equal_except(old, new, "metadata")
        && old_entries.iter().zip(new_entries).all(|(old, new)| equal_except(old, new, "time"));
    if is_unchanged {
        *new = with_managed_fields(std::mem::take(new), old_entries.to_vec());
    }
}

fn equal_except(left: &Value, right: &Value, ignored: &str) -> bool {
    let (Value::Object(left), Value::Object(right)) = (left, right) else {
        return equal(left, right);
    };
    let [left_count, right_count] =
        [left, right].map(|fields| fields.len() - usize::from(find(fields, ignored).is_some()));
    left_count == right_count
        && left.iter().all(|(name, left)| {
            name == ignored || find(right, name).is_some_and(|right| equal(left, right))
        })
}
