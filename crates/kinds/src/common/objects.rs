//! Small changes to objects that several kinds share.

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

/// Drops a zero `deletionTimestamp` from an immutable template of a new object. In an update, it counts as a change.
pub(crate) fn drop_zero_deletion_time(template: &mut Value) {
    if template.member("metadata").text("deletionTimestamp") == api::internal::ZERO_TIME {
        template.ensure("metadata").take_member("deletionTimestamp");
    }
}
