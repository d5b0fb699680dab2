//! The representation of a document during a JSON patch.

use std::collections::BTreeMap;

use serde_json::Value;

/// A value in the document. Only the containers along an operation's path are converted from
/// `Value`, so the rest of the document costs no time. Converted objects end up with sorted fields.
pub(super) enum DocumentNode {
    Untouched(Value),
    Object(BTreeMap<String, Self>),
    List(Vec<Self>),
}

/// A mutable view of an object or list.
pub(super) enum Container<'d> {
    Object(&'d mut BTreeMap<String, DocumentNode>),
    List(&'d mut Vec<DocumentNode>),
}

impl DocumentNode {
    /// Converts one level for editing; `None` for a scalar.
    pub(super) fn open(&mut self) -> Option<Container<'_>> {
        match self {
            Self::Untouched(Value::Object(members)) => {
                let members = std::mem::take(members).into_iter();
                let members = members.map(|(name, value)| (name, Self::Untouched(value)));
                *self = Self::Object(members.collect());
            }
            Self::Untouched(Value::Array(items)) => {
                let items = std::mem::take(items).into_iter();
                *self = Self::List(items.map(Self::Untouched).collect());
            }
            _ => {}
        }

        match self {
            Self::Object(members) => Some(Container::Object(members)),
            Self::List(items) => Some(Container::List(items)),
            Self::Untouched(_) => None,
        }
    }

    /// The nesting depth and the number of values.
    pub(super) fn extent(&self) -> (usize, usize) {
        match self {
            Self::Untouched(value) => extent_of(value),
            Self::Object(members) => container_extent(members.values().map(Self::extent)),
            Self::List(items) => container_extent(items.iter().map(Self::extent)),
        }
    }

    pub(super) fn equals(&self, value: &Value) -> bool {
        match (self, value) {
            (Self::Untouched(own), value) => own == value,
            (Self::Object(own), Value::Object(members)) => {
                own.len() == members.len()
                    && own.iter().all(|(name, node)| {
                        members.get(name).is_some_and(|member| node.equals(member))
                    })
            }
            (Self::List(own), Value::Array(items)) => {
                own.len() == items.len()
                    && own.iter().zip(items).all(|(node, item)| node.equals(item))
            }
            _ => false,
        }
    }

    pub(super) fn to_value(&self) -> Value {
        match self {
            Self::Untouched(value) => value.clone(),
            Self::Object(members) => {
                let members = members.iter();
                Value::Object(members.map(|(name, node)| (name.clone(), node.to_value())).collect())
            }
            Self::List(items) => Value::Array(items.iter().map(Self::to_value).collect()),
        }
    }

    pub(super) fn into_value(self) -> Value {
        match self {
            Self::Untouched(value) => value,
            Self::Object(members) => {
                let members = members.into_iter();
                Value::Object(members.map(|(name, node)| (name, node.into_value())).collect())
            }
            Self::List(items) => Value::Array(items.into_iter().map(Self::into_value).collect()),
        }
    }
}

fn extent_of(value: &Value) -> (usize, usize) {
    match value {
        Value::Object(members) => container_extent(members.values().map(extent_of)),
        Value::Array(items) => container_extent(items.iter().map(extent_of)),
        _ => (0, 1),
    }
}

/// The depth and value count of a container, given those of its children.
fn container_extent(parts: impl Iterator<Item = (usize, usize)>) -> (usize, usize) {
    let (levels, values) =
        parts.fold((0, 0), |(levels, values), part| (levels.max(part.0), values + part.1));
    (levels + 1, values + 1)
}
