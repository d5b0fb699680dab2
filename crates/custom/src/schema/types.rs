//! The schema as a table, for those who read objects by tables: server-side apply and managedFields of
//! managed fields.

use std::sync::Arc;

use api::meta::ObjectMeta;
use api::schema::{
    Described, Field, FieldParts, List, ListType, Presence, Shape, TypeDef, TypeRef,
};
use serde_json::Value;

use super::KindName;
use super::node::{Kind, ListKind, Node};

/// Any JSON value, in the words of the tables.
const ANY: Shape = Shape::Json("io.k8s.apiextensions-apiserver.pkg.apis.apiextensions.v1.JSON");
const META: [&str; 3] = ["apiVersion", "kind", "metadata"];

/// The type of a version's objects.
pub(super) fn type_def(kind: KindName<'_>, node: &Node) -> TypeDef {
    structure(kind.kind, &openapi_name(kind), node, Scope { is_object: true, open: false })
}

/// The type of another version with an equal schema. The types of its fields are shared: their
/// names are never shown.
pub(super) fn renamed(kind: KindName<'_>, type_def: &TypeDef) -> TypeDef {
    TypeDef { openapi_name: openapi_name(kind), ..type_def.clone() }
}

fn openapi_name(kind: KindName<'_>) -> String {
    let labels = kind.group.rsplit('.').collect::<Vec<_>>().join(".");
    format!("{labels}.{}.{}", kind.version, kind.kind)
}

#[derive(Clone, Copy)]
struct Scope {
    /// The value is an object with metadata.
    is_object: bool,
    /// What is not declared is kept somewhere above; kube-apiserver takes that for all below.
    open: bool,
}

fn structure(name: &str, openapi_name: &str, node: &Node, scope: Scope) -> TypeDef {
    let Scope { is_object, open } = scope;
    let open = open || node.preserves_unknown;
    let mut fields =
        Vec::with_capacity(node.properties.len() + if is_object { META.len() } else { 0 });
    let required = node.required();
    if is_object {
        fields.push(field("apiVersion", Shape::String(&[]), None));
        fields.push(field("kind", Shape::String(&[]), None));
        fields.push(field("metadata", ObjectMeta::shape(), None));
    }
    for (name, property) in &node.properties {
        if is_object && META.contains(&name.as_str()) {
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

/// Defaults are only documented here: they are filled in by the schema, which knows more of `null`.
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
        return Shape::IntOrString;
    }
    let open = open || node.preserves_unknown;
    let below = |node: &Node| {
        let openapi_name = format!("{openapi_name}.item");
        if node.atomic_map && node.additional_schema().is_some() {
            // Only fields and structs can be atomic, and this is no field.
            let whole =
                structure(name, &openapi_name, node, Scope { is_object: false, open: true });
            return Shape::Struct(TypeRef::Owned(Arc::new(whole)));
        }
        shape(name, &openapi_name, node, open)
    };
    match node.kind {
        // To kube-apiserver, text of a format may be written otherwise as well.
        Some(Kind::String) if node.format.as_ref().is_some_and(|format| format.name != "byte") => {
            Shape::IntOrString
        }
        Some(Kind::String) => Shape::String(&[]),
        Some(Kind::Boolean) => Shape::Bool,
        Some(Kind::Integer) => Shape::Int64,
        Some(Kind::Number) => Shape::Double,
        Some(Kind::Array) => {
            let item = node.items.as_deref().map_or(ANY, below);
            let list_type = match &node.list {
                ListKind::Atomic => ListType::Atomic,
                ListKind::Set => ListType::Set,
                ListKind::Map(keys) => ListType::Map(keys.clone()),
            };
            Shape::List(Box::new(List { item, list_type, patch_merge: None }))
        }
        Some(Kind::Object) => match node.additional_schema() {
            Some(schema) => Shape::Map(Box::new(below(schema))),
            None if node.properties.is_empty() && !node.embedded && !node.atomic_map => ANY,
            None => {
                let type_def =
                    structure(name, openapi_name, node, Scope { is_object: node.embedded, open });
                Shape::Struct(TypeRef::Owned(Arc::new(type_def)))
            }
        },
        None => ANY,
    }
}
