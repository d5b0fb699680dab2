//! Removes or extracts a set of fields from an object.
//!
//! Upstream: `TypedValue.RemoveItems` and `TypedValue.ExtractItems`.

use api::schema::TypeDef;
use serde_json::{Map, Value};

use super::item::path_element;
use super::node::{SchemaNode, ValueForm};
use crate::fieldset::{FieldSet, PathElement};

/// Removes `fields` and their descendants. Maps and lists that end up empty become `null`.
#[must_use]
pub fn remove(type_def: &TypeDef, value: &Value, fields: &FieldSet) -> Value {
    prune_value(SchemaNode::Struct(type_def), value, fields, Keep::Others)
}

/// Keeps only `fields` and the key fields of enclosing list items. A field without children in the
/// set is kept whole.
#[must_use]
#[deprecated(since = "0.1.5", note = "use `patch::typed::remove` with the other fields")]
pub fn extract(type_def: &TypeDef, value: &Value, fields: &FieldSet) -> Value {
    prune_value(SchemaNode::Struct(type_def), value, fields, Keep::Fields)
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Keep {
    Fields,
    Others,
}

fn prune_value(node: SchemaNode<'_>, value: &Value, fields: &FieldSet, kept: Keep) -> Value {
    let node = node.resolved(value);
    match (node.form(), value) {
        (ValueForm::Scalar, _) => value.clone(),
        _ if node.is_atomic() => match kept {
            Keep::Fields => value.clone(),
            Keep::Others => Value::Null,
        },
        (ValueForm::Map, Value::Object(members)) => {
            let left = prune_members(node, members, fields, kept);
            if left.is_empty() { Value::Null } else { Value::Object(left) }
        }
        (ValueForm::List, Value::Array(items)) => {
            let left = prune_items(node, items, fields, kept);
            if left.is_empty() { Value::Null } else { Value::Array(left) }
        }
        _ => Value::Null,
    }
}

fn prune_members(
    node: SchemaNode<'_>,
    members: &Map<String, Value>,
    fields: &FieldSet,
    kept: Keep,
) -> Map<String, Value> {
    members
        .iter()
        .filter_map(|(name, member)| {
            let element = PathElement::field(name);
            let left = prune_child(node.member_or_untyped(name), member, &element, fields, kept)?;
            Some((name.clone(), left))
        })
        .collect()
}

fn prune_items(node: SchemaNode<'_>, items: &[Value], fields: &FieldSet, kept: Keep) -> Vec<Value> {
    items
        .iter()
        .filter_map(|item| match path_element(node, item) {
            Ok(element) => {
                let left = prune_child(node.item(), item, &element, fields, kept)?;
                Some(if kept == Keep::Fields { with_key(&element, left) } else { left })
            }
            Err(_) => (kept == Keep::Others).then(|| item.clone()),
        })
        .collect()
}

/// Prunes one field or item; `None` if it is removed entirely.
fn prune_child(
    node: SchemaNode<'_>,
    value: &Value,
    element: &PathElement,
    fields: &FieldSet,
    kept: Keep,
) -> Option<Value> {
    match (kept, fields.has(element), fields.below(element)) {
        (Keep::Others, true, _) | (Keep::Fields, false, None) => None,
        (Keep::Others, false, None) | (Keep::Fields, true, None) => Some(value.clone()),
        (_, _, Some(below)) => Some(prune_value(node, value, below, kept)),
    }
}

fn with_key(element: &PathElement, item: Value) -> Value {
    match (element, item) {
        (PathElement::Key(fields), Value::Object(mut members)) => {
            for (name, value) in fields {
                members.entry(name.clone()).or_insert_with(|| value.0.clone());
            }
            Value::Object(members)
        }
        (_, item) => item,
    }
}

#[cfg(test)]
#[expect(deprecated, reason = "tests may assume the default Kubernetes version")]
mod tests {
    use api::flowcontrol::v1::FlowSchema;
    use api::schema::Described;
    use serde_json::json;

    use super::*;

    fn object() -> Value {
        json!({
            "metadata": {"labels": {"a": "1", "b": "2"}, "finalizers": ["x/a", "x/b"]},
            "spec": {"matchingPrecedence": 1, "rules": [{}]},
            "status": {"conditions": [{"type": "A", "status": "s", "reason": "r"}, {"type": "B"}]},
        })
    }

    fn set(fields: &Value) -> FieldSet {
        FieldSet::from_fields_v1(fields).unwrap()
    }

    #[test]
    fn fields_are_removed_with_what_is_in_them() {
        let fields = set(&json!({
            "f:metadata": {"f:labels": {"f:a": {}}, "f:finalizers": {"v:\"x/b\"": {}}},
            "f:spec": {"f:rules": {}},
            "f:status": {"f:conditions": {"k:{\"type\":\"A\"}": {"f:reason": {}}, "k:{\"type\":\"B\"}": {}}},
        }));
        assert_eq!(
            remove(FlowSchema::type_def().unwrap(), &object(), &fields),
            json!({
                "metadata": {"labels": {"b": "2"}, "finalizers": ["x/a"]},
                "spec": {"matchingPrecedence": 1},
                "status": {"conditions": [{"type": "A", "status": "s"}]},
            })
        );
    }

    #[test]
    fn emptied_containers_become_null() {
        let fields = set(&json!({"f:metadata": {"f:labels": {"f:a": {}, "f:b": {}}}}));
        let left = remove(FlowSchema::type_def().unwrap(), &object(), &fields);
        assert_eq!(left["metadata"]["labels"], Value::Null);
        assert_eq!(left["metadata"]["finalizers"], json!(["x/a", "x/b"]));
    }

    #[test]
    fn only_the_wanted_fields_are_extracted_with_the_keys_of_their_items() {
        let fields = set(&json!({
            "f:metadata": {"f:labels": {"f:a": {}}},
            "f:spec": {"f:rules": {}},
            "f:status": {"f:conditions": {"k:{\"type\":\"A\"}": {".": {}, "f:reason": {}}}},
        }));
        assert_eq!(
            extract(FlowSchema::type_def().unwrap(), &object(), &fields),
            json!({
                "metadata": {"labels": {"a": "1"}},
                "spec": {"rules": [{}]},
                "status": {"conditions": [{"reason": "r", "type": "A"}]},
            })
        );
    }
}
