//! Small helpers that modify objects, shared by several kinds.

use api::json::Fields;
use serde_json::{Map, Value, json};

/// Renames fields, keeping their order.
pub(crate) fn rename(object: &mut Value, names: &[(&str, &str)]) {
    let Value::Object(fields) = object else { return };
    let renamed: Map<String, Value> = std::mem::take(fields)
        .into_iter()
        .map(|(name, value)| {
            let new = names.iter().find(|(old, _)| *old == name).map(|(_, new)| (*new).to_owned());
            (new.unwrap_or(name), value)
        })
        .collect();
    *fields = renamed;
}

pub(crate) fn empty(_: &Value) -> Value {
    json!({})
}

pub(crate) fn keep_status(object: &mut Value, old: &Value) {
    if let (Value::Object(fields), Some(status)) = (object, old.get("status")) {
        fields.insert("status".to_owned(), status.clone());
    }
}

/// Drops a `deletionTimestamp` that is Go's zero time from an immutable template. Use it only on
/// create: in an update, such a timestamp counts as a change to the template.
pub(crate) fn drop_zero_deletion_time(template: &mut Value) {
    if template.member("metadata").text("deletionTimestamp") == api::decode::ZERO_TIME {
        template.ensure("metadata").take_member("deletionTimestamp");
    }
}
