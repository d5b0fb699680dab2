//! Identifies the items of sets and list maps.

use std::collections::BTreeMap;

use api::json::find;
use api::schema::{ListType, Shape};
use serde_json::{Map, Value};

use super::node::SchemaNode;
use crate::fieldset::{Literal, PathElement};

/// Why an item has no path element.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub(super) enum ItemError {
    #[error("invalid indexing of non-associative list")]
    NotAssociative,
    #[error("associative list with keys may not have a null element")]
    NullWithKeys,
    #[error("associative list with keys may not have non-map elements")]
    NotAMap,
    #[error(
        "associative list with keys has an element that omits all key fields [{0}] (and doesn't have \
         default values for any key fields)"
    )]
    NoKeys(String),
    #[error("associative list without keys has an element that's a map type")]
    Map,
    #[error("not supported: associative list with lists as elements")]
    List,
    #[error("associative list without keys has an element that's an explicit null")]
    Null,
}

/// The path element of an item of a set or list map. An item of a list map needs at least one of
/// its key fields, or a default for one.
pub(super) fn path_element(node: SchemaNode<'_>, item: &Value) -> Result<PathElement, ItemError> {
    let SchemaNode::List(list) = node else { return Err(ItemError::NotAssociative) };
    match &list.list_type {
        ListType::Unset | ListType::Atomic => Err(ItemError::NotAssociative),
        ListType::Set => match item {
            Value::Object(_) => Err(ItemError::Map),
            Value::Array(_) => Err(ItemError::List),
            Value::Null => Err(ItemError::Null),
            scalar => Ok(PathElement::Value(Literal(scalar.clone()))),
        },
        ListType::Map(keys) => match item {
            Value::Object(members) => key_fields(&list.item, keys, members),
            Value::Null => Err(ItemError::NullWithKeys),
            _ => Err(ItemError::NotAMap),
        },
    }
}

/// Fails exactly when [`path_element`] does, but avoids building the element in the common case.
pub(super) fn check_element(node: SchemaNode<'_>, item: &Value) -> Result<(), ItemError> {
    if let (SchemaNode::List(list), Value::Object(members)) = (node, item)
        && let ListType::Map(keys) = &list.list_type
        && keys.iter().any(|key| find(members, key).is_some())
    {
        return Ok(());
    }
    path_element(node, item).map(drop)
}

/// Groups items by path element, skipping those without one.
pub(super) fn by_element<'v>(
    node: SchemaNode<'_>,
    items: &'v [Value],
) -> BTreeMap<PathElement, Vec<&'v Value>> {
    let mut by_element: BTreeMap<PathElement, Vec<&Value>> = BTreeMap::new();
    for item in items {
        if let Ok(element) = path_element(node, item) {
            by_element.entry(element).or_default().push(item);
        }
    }
    by_element
}

fn key_fields(
    shape: &Shape,
    keys: &[String],
    members: &Map<String, Value>,
) -> Result<PathElement, ItemError> {
    let mut fields = Vec::with_capacity(keys.len());
    for key in keys {
        if let Some(value) = find(members, key).or_else(|| default(shape, key)) {
            fields.push((key.clone(), Literal(value.clone())));
        }
    }
    if fields.is_empty() {
        let quoted: Vec<_> = keys.iter().map(|key| format!("{key:?}")).collect();
        return Err(ItemError::NoKeys(quoted.join(" ")));
    }
    fields.sort();
    Ok(PathElement::Key(fields))
}

/// The schema's default for an omitted key field.
fn default<'s>(shape: &'s Shape, key: &str) -> Option<&'s Value> {
    let Shape::Struct(type_def) = shape else { return None };
    let field = type_def.field(key)?;
    field.default.as_ref().or(field.openapi_default.as_ref())
}
