//! Removes a set of fields from an object.
//!
//! Upstream: `TypedValue.RemoveItems`.

use api::schema::TypeDef;
use serde_json::{Map, Value};

use super::item::path_element;
use super::node::{SchemaNode, ValueForm};
use crate::fieldset::{FieldSet, PathElement};

/// Removes `fields` and their descendants. Maps and lists that end up empty become `null`.
#[must_use]
pub fn remove(type_def: &TypeDef, value: &Value, fields: &FieldSet) -> Value {
    prune_value(SchemaNode::Struct(type_def), value, fields)
}

fn prune_value(node: SchemaNode<'_>, value: &Value, fields: &FieldSet) -> Value {
    let node = node.resolved(value);
    match (node.form(), value) {
        (ValueForm::Scalar, _) => value.clone(),
        _ if node.is_atomic() => Value::Null,
        (ValueForm::Map, Value::Object(members)) => {
            let left = prune_members(node, members, fields);
            if left.is_empty() { Value::Null } else { Value::Object(left) }
        }
        (ValueForm::List, Value::Array(items)) => {
            let left = prune_items(node, items, fields);
            if left.is_empty() { Value::Null } else { Value::Array(left) }
        }
        _ => Value::Null,
    }
}

fn prune_members(
    node: SchemaNode<'_>,
    members: &Map<String, Value>,
    fields: &FieldSet,
) -> Map<String, Value> {
    members
        .iter()
        .filter_map(|(name, member)| {
            let element = PathElement::field(name);
            let left = prune_child(node.member_or_untyped(name), member, &element, fields)?;
            Some((name.clone(), left))
        })
        .collect()
}

fn prune_items(node: SchemaNode<'_>, items: &[Value], fields: &FieldSet) -> Vec<Value> {
    items
        .iter()
        .filter_map(|item| match path_element(node, item) {
            Ok(element) => prune_child(node.item(), item, &element, fields),
            Err(_) => Some(item.clone()),
        })
        .collect()
}

/// Prunes one field or item; `None` if it is removed entirely.
fn prune_child(
    node: SchemaNode<'_>,
    value: &Value,
    element: &PathElement,
    fields: &FieldSet,
) -> Option<Value> {
    if fields.has(element) {
        return None;
    }
    Some(
        fields
            .below(element)
            .map_or_else(|| value.clone(), |below| prune_value(node, value, below)),
    )
}

#[cfg(test)]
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
}
