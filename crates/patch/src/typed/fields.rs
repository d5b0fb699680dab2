//! Computes the field set of a value.
//!
//! Upstream: `TypedValue.ToFieldSet`.

use api::schema::TypeDef;
use serde_json::{Map, Value};

use super::item::by_element;
use super::node::{SchemaNode, ValueForm, items, members};
use crate::fieldset::{FieldSet, FieldSetBuilder, PathElement};

/// The ownable fields of an object: leaves, atomic values, items of sets and list maps, map
/// entries, and fields that are `{}` or `null`. Enclosing structs and lists are excluded.
#[must_use]
pub fn field_set(type_def: &TypeDef, value: &Value) -> FieldSet {
    collect(SchemaNode::Struct(type_def), value).1
}

/// Returns whether the value is atomic, and the ownable fields inside it.
fn collect(node: SchemaNode<'_>, value: &Value) -> (bool, FieldSet) {
    let node = node.resolved(value);
    if node.is_atomic() {
        return (true, FieldSet::new());
    }

    let mut steps = FieldSetBuilder::default();
    match node.form() {
        ValueForm::Map => {
            for (name, member) in members(Some(value)).into_iter().flatten() {
                let (is_whole, below) = collect(node.member_or_untyped(name), member);
                let is_empty = member.is_null() || member.as_object().is_some_and(Map::is_empty);
                let is_owned = is_whole || is_empty || node.named_field(name).is_none();
                steps.add(|| PathElement::field(name), is_owned, below);
            }
        }
        ValueForm::List => {
            for (element, items) in by_element(node, items(Some(value))) {
                // Duplicate items are owned as a unit, without their fields.
                let below = match items.as_slice() {
                    [item] => collect(node.item(), item).1,
                    _ => FieldSet::new(),
                };
                steps.add(|| element, true, below);
            }
        }
        ValueForm::Scalar => {}
    }

    (false, steps.finish())
}

#[cfg(test)]
mod tests {
    use api::flowcontrol::v1::FlowSchema;
    use api::schema::Described;
    use serde_json::json;

    use super::*;

    fn fields(value: &Value) -> Value {
        field_set(FlowSchema::type_def().unwrap(), value).to_fields_v1()
    }

    #[test]
    fn structs_are_not_owned_but_their_leaves_are() {
        let value = json!({"spec": {"priorityLevelConfiguration": {"name": "x"}, "rules": [{}]}});
        assert_eq!(
            fields(&value),
            json!({"f:spec": {"f:priorityLevelConfiguration": {"f:name": {}}, "f:rules": {}}})
        );
    }

    #[test]
    fn members_of_maps_and_items_of_lists_are_owned() {
        let value = json!({
            "metadata": {"labels": {"a": "1"}, "finalizers": ["x/a"]},
            "status": {"conditions": [{"type": "A", "lastTransitionTime": null}]},
        });
        assert_eq!(
            fields(&value),
            json!({
                "f:metadata": {"f:finalizers": {"v:\"x/a\"": {}}, "f:labels": {"f:a": {}}},
                "f:status": {"f:conditions": {
                    "k:{\"type\":\"A\"}": {".": {}, "f:lastTransitionTime": {}, "f:type": {}},
                }},
            })
        );
    }

    #[test]
    fn empty_and_null_fields_are_owned() {
        let value = json!({"metadata": {"labels": {}, "annotations": null}, "spec": {}});
        assert_eq!(
            fields(&value),
            json!({"f:metadata": {"f:annotations": {}, "f:labels": {}}, "f:spec": {}})
        );
    }

    #[test]
    fn atomic_structs_and_lists_are_leaves() {
        let value = json!({"metadata": {"ownerReferences": [{"uid": "u", "name": "n"}]}});
        assert_eq!(
            fields(&value),
            json!({"f:metadata": {"f:ownerReferences": {"k:{\"uid\":\"u\"}": {}}}})
        );
    }

    #[test]
    fn items_that_come_twice_are_owned_as_one() {
        let value =
            json!({"status": {"conditions": [{"type": "A"}, {"type": "A", "status": "x"}]}});
        assert_eq!(
            fields(&value),
            json!({"f:status": {"f:conditions": {"k:{\"type\":\"A\"}": {}}}})
        );
    }
}
