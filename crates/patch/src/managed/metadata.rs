//! Reads, sets and removes an object's `metadata.managedFields`.

use serde_json::{Map, Value};

use crate::typed::TraversalScope;

const MANAGED_FIELDS: &str = "managedFields";

pub(super) fn managed_fields(object: &Value) -> &[Value] {
    object
        .get("metadata")
        .and_then(|metadata| metadata.get(MANAGED_FIELDS))
        .and_then(Value::as_array)
        .map_or(&[], Vec::as_slice)
}

pub(super) fn without_managed_fields(mut object: Value) -> Value {
    if let Some(Value::Object(metadata)) = object.get_mut("metadata") {
        metadata.shift_remove(MANAGED_FIELDS);
    }
    object
}

/// Copies an object without its managedFields, which are often half of its size.
#[must_use]
pub fn copy_without_managed_fields(object: &Value) -> Value {
    copy(object, TraversalScope::Object)
}

fn copy(value: &Value, scope: TraversalScope) -> Value {
    let (Value::Object(members), TraversalScope::Object | TraversalScope::Metadata) =
        (value, scope)
    else {
        return value.clone();
    };
    let mut copied = Map::with_capacity(members.len());
    for (name, member) in members {
        copied.extend(scope.enter(name).map(|scope| (name.clone(), copy(member, scope))));
    }
    Value::Object(copied)
}

/// Sets `managedFields` as the last metadata field, or removes it if `entries` is empty.
pub(super) fn with_managed_fields(object: Value, entries: Vec<Value>) -> Value {
    let mut object = without_managed_fields(object);
    if entries.is_empty() {
        return object;
    }
    if let Value::Object(members) = &mut object {
        let metadata = members.entry("metadata").or_insert_with(|| Value::Object(Map::new()));
        if let Value::Object(metadata) = metadata {
            metadata.insert(MANAGED_FIELDS.to_owned(), Value::Array(entries));
        }
    }
    object
}
