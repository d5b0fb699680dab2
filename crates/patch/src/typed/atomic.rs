//! Finds atomic values, which are owned as a whole.

use api::schema::TypeDef;
use serde_json::Value;

use super::node::{SchemaNode, ValueForm};
use crate::fieldset::{Path, PathElement};

/// The paths of all atomic lists, maps and structs. Does not descend into maps with arbitrary keys.
#[must_use]
pub fn atomics(type_def: &TypeDef, value: &Value) -> Vec<Path> {
    let mut found = Vec::new();
    collect_atomics(SchemaNode::Struct(type_def), value, &mut Vec::new(), &mut found);
    found
}

fn collect_atomics(
    node: SchemaNode<'_>,
    value: &Value,
    path: &mut Vec<PathElement>,
    found: &mut Vec<Path>,
) {
    let node = node.resolved(value);
    match (node.form(), value) {
        (ValueForm::Map, Value::Object(members)) => {
            if node.is_atomic() {
                found.push(Path(path.clone()));
            }
            for (name, member) in members {
                if node.named_field(name).is_none() {
                    continue;
                }
                let Some(declared) = node.member(name) else { continue };
                path.push(PathElement::field(name));
                collect_atomics(declared, member, path, found);
                path.pop();
            }
        }
        (ValueForm::List, Value::Array(items)) => {
            if node.is_atomic() {
                found.push(Path(path.clone()));
            }
            for (index, item) in items.iter().enumerate() {
                path.push(PathElement::Index(i64::try_from(index).unwrap_or(i64::MAX)));
                collect_atomics(node.item(), item, path, found);
                path.pop();
            }
        }
        _ => {}
    }
}

/// Replaces each atomic list and each `null` of `to` with the value in the same place of `from`,
/// unless that value is missing or `null`. Skips `managedFields`.
pub fn copy_atomics(type_def: &TypeDef, from: &Value, to: &mut Value) {
    copy(SchemaNode::Struct(type_def), from, to);
}

fn copy(node: SchemaNode<'_>, from: &Value, to: &mut Value) {
    match to {
        _ if from.is_null() => {}
        Value::Null => to.clone_from(from),
        Value::Array(_) if node.is_atomic() => to.clone_from(from),
        Value::Array(items) => {
            for (index, item) in items.iter_mut().enumerate() {
                copy(node.item(), &from[index], item);
            }
        }
        Value::Object(fields) => {
            for (name, field) in fields.iter_mut().filter(|(name, _)| *name != "managedFields") {
                copy(node.member_or_untyped(name), &from[name], field);
            }
        }
        _ => {}
    }
}

#[cfg(test)]
mod tests {
    use api::flowcontrol::v1::FlowSchema;
    use api::schema::Described;
    use serde_json::json;

    use super::*;

    #[test]
    fn lists_that_are_replaced_as_a_whole_are_found_by_their_place() {
        let schema = json!({ "metadata": { "labels": { "a": "b" }, "finalizers": ["x"] },
            "spec": { "rules": [{ "subjects": [] }] } });
        let found = atomics(FlowSchema::type_def().unwrap(), &schema);
        let found: Vec<String> = found.iter().map(ToString::to_string).collect();
        assert_eq!(found, [".spec.rules", ".spec.rules[0].subjects"]);
    }
}
