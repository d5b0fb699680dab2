//! Converts a schema to a [`TypeDef`], which server-side apply and managedFields work with.

use std::sync::Arc;

use api::meta::ObjectMeta;
use api::schema::{
    ANY_SCALAR, Described, Field, FieldParts, List, ListType, Presence, Shape, TypeDef, TypeRef,
};
use serde_json::Value;

use super::node::{ListKind, Node, SchemaType};
use super::{KindName, META};

/// The shape of an arbitrary JSON value.
const ANY: Shape = Shape::Json("io.k8s.apiextensions-apiserver.pkg.apis.apiextensions.v1.JSON");

const RESOURCE: StructScope = StructScope { is_resource: true, open: false };

/// The [`TypeDef`] of a version's objects with only `apiVersion`, `kind` and `metadata`.
pub(super) fn head(kind: KindName<'_>) -> TypeDef {
    structure(kind.kind, &openapi_name(kind), &Node::default(), RESOURCE)
}

/// Builds the [`TypeDef`] of a version's objects from its [`head`] and the root schema.
pub(super) fn whole(head: &TypeDef, root: &Node) -> TypeDef {
    structure(&head.name, &head.openapi_name, root, RESOURCE)
}

/// Copies a [`TypeDef`] for another version with an equal schema. The nested types are shared and
/// keep their names, which clients never see.
pub(super) fn renamed(kind: KindName<'_>, type_def: &TypeDef) -> TypeDef {
    TypeDef { openapi_name: openapi_name(kind), ..type_def.clone() }
}

fn openapi_name(kind: KindName<'_>) -> String {
    let labels = kind.group.rsplit('.').collect::<Vec<_>>().join(".");
    format!("{labels}.{}.{}", kind.version, kind.kind)
}

#[derive(Clone, Copy)]
struct StructScope {
    /// Whether the value is a resource, with `apiVersion`, `kind` and `metadata`.
    is_resource: bool,
    /// Whether an ancestor preserves unknown fields; in server-side apply, descendants then do too.
    open: bool,
}

fn structure(name: &str, openapi_name: &str, node: &Node, scope: StructScope) -> TypeDef {
    let StructScope { is_resource, open } = scope;
    let open = open || node.preserves_unknown;

    let mut fields =
        Vec::with_capacity(node.properties.len() + if is_resource { META.len() } else { 0 });
    let required = node.required();
    if is_resource {
        fields.push(field("apiVersion", Shape::String(&[]), None));
        fields.push(field("kind", Shape::String(&[]), None));
        fields.push(field("metadata", ObjectMeta::shape(), None));
    }

    for (name, property) in &node.properties {
        if is_resource && META.contains(&name.as_str()) {
            continue;
        }
        let openapi_name = format!("{openapi_name}.{name}");
        let mut field =
            field(name, shape(name, &openapi_name, property, open), property.default.clone());
        field.atomic = property.atomic_map;
        field.required = required.contains(name.as_str());
        fields.push(field);
    }

    TypeDef {
        name: name.to_owned(),
        openapi_name: openapi_name.to_owned(),
        description: String::new(),
        fields,
        atomic: node.atomic_map,
        open,
        unions: Vec::new(),
        rules: Vec::new(),
    }
}

/// Builds an optional field. Server-side apply uses the default for an omitted key field of a list
/// item. Defaulting is done from the schema instead, which also handles `nullable`.
fn field(name: &str, shape: Shape, default: Option<Value>) -> Field {
    let parts = FieldParts {
        name: "",
        description: "",
        shape,
        presence: Presence::Optional,
        number: 0,
        required: false,
        default: None,
    };
    Field { name: name.to_owned(), openapi_default: default, ..Field::described(parts) }
}

fn shape(name: &str, openapi_name: &str, node: &Node, open: bool) -> Shape {
    if node.int_or_string {
        return Shape::Json(ANY_SCALAR);
    }
    let open = open || node.preserves_unknown;

    let below = |node: &Node| {
        let openapi_name = format!("{openapi_name}.item");
        if node.atomic_map && node.additional_schema().is_some() {
            // An atomic map as a list item or map value has no `Field` to carry the atomic flag, so
            // it becomes an open atomic struct.
            let whole = structure(
                name,
                &openapi_name,
                node,
                StructScope { is_resource: false, open: true },
            );
            return Shape::Struct(TypeRef::Owned(Arc::new(whole)));
        }
        shape(name, &openapi_name, node, open)
    };

    match node.kind {
        // For server-side apply, kube-apiserver treats a formatted string as an untyped scalar.
        Some(SchemaType::String)
            if node.format.as_ref().is_some_and(|format| format.name != "byte") =>
        {
            Shape::Json(ANY_SCALAR)
        }
        Some(SchemaType::String) => Shape::String(&[]),
        Some(SchemaType::Boolean) => Shape::Bool,
        Some(SchemaType::Integer) => Shape::Int64,
        Some(SchemaType::Number) => Shape::Double,
        Some(SchemaType::Array) => {
            let item = node.items.as_deref().map_or(ANY, below);
            let list_type = match &node.list {
                ListKind::Atomic => ListType::Atomic,
                ListKind::Set => ListType::Set,
                ListKind::Map(keys) => ListType::Map(keys.clone()),
            };
            Shape::List(Box::new(List { item, list_type, patch_merge: None }))
        }
        Some(SchemaType::Object) => match node.additional_schema() {
            Some(schema) => Shape::Map(Box::new(below(schema))),
            None if node.properties.is_empty() && !node.embedded && !node.atomic_map => ANY,
            None => {
                let type_def = structure(
                    name,
                    openapi_name,
                    node,
                    StructScope { is_resource: node.embedded, open },
                );
                Shape::Struct(TypeRef::Owned(Arc::new(type_def)))
            }
        },
        None => ANY,
    }
}
