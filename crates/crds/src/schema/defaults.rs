//! Defaulting of custom resources.

use api::json::{find, min_size};
use serde_json::{Map, Value};

use super::embedded;
use super::node::Node;

/// Defaulting stops once it has added this many bytes to one object. This is the store's size
/// limit, so the store rejects an object whose defaulting has stopped early.
const ADDED_BYTES_MAX: usize = 8 << 20;

/// Drops disallowed `null` fields, like Kubernetes' `PruneNonNullableNullsWithoutDefaults`.
/// Returns whether it dropped any field.
pub(super) fn drop_nulls(node: &Node, value: &mut Value) -> bool {
    let mut has_dropped = false;
    match (value, &node.items) {
        (Value::Object(fields), _) => fields.retain(|name, child| {
            let Some(schema) = schema_of(node, name, child) else { return true };
            let is_kept = !child.is_null() || schema.nullable || schema.default.is_some();
            has_dropped |= !is_kept || drop_nulls(schema, child);
            is_kept
        }),
        (Value::Array(items), Some(node)) => {
            for item in items {
                has_dropped |= drop_nulls(node, item);
            }
        }
        _ => {}
    }
    has_dropped
}

/// The schema of a field. `None` for a boolean, number or string, which defaulting never changes.
fn schema_of<'n>(node: &'n Node, name: &str, value: &Value) -> Option<&'n Node> {
    match value {
        Value::Null | Value::Array(_) | Value::Object(_) => node.field(name),
        Value::Bool(_) | Value::Number(_) | Value::String(_) => None,
    }
}

/// Sets defaults for missing fields and non-nullable nulls, like Kubernetes' `defaulting.Default`.
/// Stops once the value is too large to store. Returns whether it set any default.
pub(super) fn apply(node: &Node, value: &mut Value) -> bool {
    let mut defaulter = Defaulter { added_bytes: 0 };
    defaulter.apply(node, value);
    defaulter.added_bytes > 0
}

struct Defaulter {
    added_bytes: usize,
}

impl Defaulter {
    fn apply(&mut self, node: &Node, value: &mut Value) {
        if value.is_null()
            && !node.nullable
            && let Some(default) = self.default("", node)
        {
            *value = default;
        }
        match (value, &node.items) {
            (Value::Object(fields), _) => self.apply_to_fields(node, fields),
            (Value::Array(items), Some(node)) => {
                for item in items {
                    self.apply(node, item);
                }
            }
            _ => {}
        }
    }

    fn apply_to_fields(&mut self, node: &Node, fields: &mut Map<String, Value>) {
        for name in &node.defaulted {
            if find(fields, name).is_none()
                && let Some(property) = node.property(name)
            {
                fields.extend(self.default(name, property).map(|default| (name.clone(), default)));
            }
        }
        for (name, child) in fields.iter_mut() {
            if let Some(schema) = schema_of(node, name, child) {
                self.apply(schema, child);
            }
        }
        // A default may have metadata fields that ObjectMeta does not keep.
        if node.embedded && self.added_bytes > 0 {
            embedded::normalize(fields);
        }
    }

    fn default(&mut self, name: &str, node: &Node) -> Option<Value> {
        let default = node.default.as_ref().filter(|_| self.added_bytes < ADDED_BYTES_MAX)?;
        self.added_bytes += name.len() + min_size(default);
        Some(default.clone())
    }
}
