//! Adjusts field sets to the schema.

use api::schema::TypeDef;

use super::node::SchemaNode;
use crate::fieldset::{FieldSet, FieldSetBuilder, PathElement};

/// Adds every ancestor that is a declared struct field. `.spec.limited.type` adds `.spec` and
/// `.spec.limited`, but `.metadata.labels.a.b` does not add the map key `a`.
#[must_use]
pub(crate) fn with_named_fields(type_def: &TypeDef, fields: &FieldSet) -> FieldSet {
    named(SchemaNode::Struct(type_def), fields)
}

fn named(node: SchemaNode<'_>, fields: &FieldSet) -> FieldSet {
    let mut out = FieldSetBuilder::default();
    for (element, member, below) in fields.children() {
        let is_named =
            matches!(element, PathElement::Field(name) if node.named_field(name).is_some());
        out.add(|| element.clone(), member || is_named, named(child_schema(node, element), below));
    }
    out.finish()
}

/// Replaces the paths inside each atomic value with the path of that value.
#[must_use]
pub(crate) fn with_whole_atomics(type_def: &TypeDef, fields: &FieldSet) -> FieldSet {
    collapse_atomics(SchemaNode::Struct(type_def), fields)
}

fn collapse_atomics(node: SchemaNode<'_>, fields: &FieldSet) -> FieldSet {
    let mut out = FieldSetBuilder::default();
    for (element, member, below) in fields.children() {
        match child_schema(node, element) {
            inner if inner.is_atomic() => out.add(|| element.clone(), true, FieldSet::new()),
            inner => out.add(|| element.clone(), member, collapse_atomics(inner, below)),
        }
    }
    out.finish()
}

fn child_schema<'s>(node: SchemaNode<'s>, element: &PathElement) -> SchemaNode<'s> {
    match element {
        PathElement::Field(name) => node.member_or_untyped(name),
        PathElement::Key(_) => node.item(),
        PathElement::Value(_) | PathElement::Index(_) => SchemaNode::Untyped,
    }
}

#[cfg(test)]
mod tests {
    use api::flowcontrol::v1::FlowSchema;
    use api::schema::Described;
    use serde_json::json;

    use super::*;

    #[test]
    fn declared_fields_above_a_member_become_members() {
        let fields = json!({
            "f:metadata": {"f:labels": {"f:a": {}}},
            "f:status": {"f:conditions": {"k:{\"type\":\"A\"}": {"f:status": {}}}},
        });
        let fields = FieldSet::from_fields_v1(&fields).unwrap();
        assert_eq!(
            with_named_fields(FlowSchema::type_def().unwrap(), &fields).to_fields_v1(),
            json!({
                "f:metadata": {".": {}, "f:labels": {".": {}, "f:a": {}}},
                "f:status": {".": {}, "f:conditions": {".": {}, "k:{\"type\":\"A\"}": {"f:status": {}}}},
            })
        );
    }
}
