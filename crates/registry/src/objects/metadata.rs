//! Reads and writes the `metadata` of JSON objects.

use std::collections::BTreeSet;

use api::json::Fields as _;
use serde_json::{Map, Value};

/// The metadata fields that precede `resourceVersion`.
pub(super) const BEFORE_RESOURCE_VERSION: [&str; 5] =
    ["name", "generateName", "namespace", "selfLink", "uid"];

/// All metadata fields, in serialization order.
const ORDER: [&str; 15] = [
    "name",
    "generateName",
    "namespace",
    "selfLink",
    "uid",
    "resourceVersion",
    "generation",
    "creationTimestamp",
    "deletionTimestamp",
    "deletionGracePeriodSeconds",
    "labels",
    "annotations",
    "ownerReferences",
    "finalizers",
    "managedFields",
];

/// The metadata fields that the server maintains. A create discards the values that a client sends
/// for them, except for `managedFields`.
pub const SERVER_OWNED: [&str; 6] = [
    "creationTimestamp",
    "uid",
    "deletionTimestamp",
    "deletionGracePeriodSeconds",
    "selfLink",
    "managedFields",
];

/// The metadata fields. Inserts empty metadata if there is none.
pub(crate) fn members_mut(object: &mut Value) -> &mut Map<String, Value> {
    if !object.member("metadata").is_object() {
        object["metadata"] = Value::Object(Map::new());
    }
    #[expect(clippy::expect_used, reason = "made an object above")]
    object.present_mut("metadata").and_then(Value::as_object_mut).expect("metadata is an object")
}

/// A string field of the metadata; empty if unset.
#[must_use]
pub fn text<'a>(object: &'a Value, field: &str) -> &'a str {
    object.member("metadata").text(field)
}

/// The uid, if there is one.
#[must_use]
pub fn uid(object: &Value) -> Option<String> {
    Some(text(object, "uid").to_owned()).filter(|uid| !uid.is_empty())
}

/// Sets a metadata field, keeping the field order. Passing `null` removes the field.
pub fn set(object: &mut Value, field: &str, value: Value) {
    let fields = members_mut(object);
    if value.is_null() {
        fields.shift_remove(field);
        return;
    }
    if let Some(present) = fields.get_mut(field) {
        *present = value;
        return;
    }
    let rank = ORDER.iter().position(|name| *name == field).unwrap_or(ORDER.len());
    let at = fields
        .keys()
        .position(|key| ORDER.iter().position(|name| name == key).is_some_and(|p| p > rank))
        .unwrap_or(fields.len());
    fields.shift_insert(at, field.to_owned(), value);
}

/// Adds labels or annotations, overwriting existing entries that have the same keys.
pub fn extend(object: &mut Value, field: &str, added: Map<String, Value>) {
    if added.is_empty() {
        return;
    }
    let mut all = object["metadata"][field].as_object().cloned().unwrap_or_default();
    all.extend(added);
    all.sort_keys();
    set(object, field, all.into());
}

/// Sets the resource version.
pub(crate) fn set_resource_version(object: &mut Value, revision: u64) {
    let fields = members_mut(object);
    fields.shift_remove("resourceVersion");
    let at =
        fields.keys().take_while(|key| BEFORE_RESOURCE_VERSION.contains(&key.as_str())).count();
    fields.shift_insert(at, "resourceVersion".to_owned(), revision.to_string().into());
}

/// The finalizers.
#[must_use]
pub fn finalizers(object: &Value) -> Vec<String> {
    let list = object["metadata"]["finalizers"].as_array();
    list.into_iter().flatten().filter_map(Value::as_str).map(str::to_owned).collect()
}

/// Whether `deletionTimestamp` is set.
#[must_use]
pub fn is_being_deleted(object: &Value) -> bool {
    object["metadata"]["deletionTimestamp"].is_string()
}

/// Removes duplicate owner references, and returns a warning if there were any. `when` is inserted
/// into the warning to say at which stage they were found, and is empty for the first check.
pub fn drop_repeated_owners(object: &mut Value, when: &str) -> Option<String> {
    let owners = object["metadata"]["ownerReferences"].as_array()?;
    let mut seen = BTreeSet::new();
    let mut repeated = BTreeSet::new();
    let mut kept = Vec::new();
    for owner in owners {
        if seen.insert(owner.to_string()) {
            kept.push(owner.clone());
        } else {
            repeated.insert(owner.text("uid").to_owned());
        }
    }
    if repeated.is_empty() {
        return None;
    }
    set(object, "ownerReferences", Value::Array(kept));
    let uids: Vec<String> = repeated.into_iter().collect();
    Some(format!(
        ".metadata.ownerReferences contains duplicate entries{when}; API server dedups owner references \
         in 1.20+, and may reject such requests as early as 1.24; please fix your requests; \
         duplicate UID(s) observed: {}",
        uids.join(", ")
    ))
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn fields_are_set_in_order() {
        let mut object = json!({"metadata": {"name": "a", "labels": {}}});
        set(&mut object, "creationTimestamp", json!("t"));
        set(&mut object, "uid", json!("u"));
        set_resource_version(&mut object, 7);
        assert_eq!(
            object["metadata"].to_string(),
            r#"{"name":"a","uid":"u","resourceVersion":"7","creationTimestamp":"t","labels":{}}"#
        );
        set(&mut object, "uid", Value::Null);
        assert!(object["metadata"].get("uid").is_none());
    }
}
