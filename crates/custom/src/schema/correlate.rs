//! Which part of an object was which part of the object that it replaces.

use std::collections::BTreeMap;

use api::json::equal;
use serde_json::Value;

use super::lists::canonical;
use super::node::{ListKind, Node};

/// Below this every whole number is a floating-point number of its own.
const EXACT_MAX: f64 = 9_007_199_254_740_992.0;

/// The value that a value replaces.
#[derive(Debug, Clone, Copy)]
pub(crate) enum Old<'v> {
    Known(&'v Value),
    /// There is none, or it cannot be told which.
    Unknown,
}

impl<'v> Old<'v> {
    pub(crate) fn value(self) -> Option<&'v Value> {
        match self {
            Self::Known(value) => Some(value),
            Self::Unknown => None,
        }
    }

    /// What a member was.
    pub(crate) fn member(self, name: &str) -> Self {
        match self {
            Self::Known(value) => value.get(name).map_or(Self::Unknown, Self::Known),
            Self::Unknown => Self::Unknown,
        }
    }

    /// What the items of a list were. Only those of list maps can be told apart, by their keys.
    pub(crate) fn items<'k>(self, keys: Option<&'k [String]>) -> OldItems<'k, 'v> {
        let (Self::Known(Value::Array(items)), Some(keys)) = (self, keys) else {
            return OldItems { keys: &[], items: BTreeMap::new() };
        };
        let mut by_key = BTreeMap::new();
        for item in items {
            by_key.entry(key_of(item, keys)).or_insert(item);
        }
        OldItems { keys, items: by_key }
    }
}

/// The items of a list that a list replaces.
pub(crate) struct OldItems<'k, 'v> {
    keys: &'k [String],
    items: BTreeMap<Key, &'v Value>,
}

impl<'v> OldItems<'_, 'v> {
    /// What an item was.
    pub(crate) fn of(&self, item: &Value) -> Old<'v> {
        if self.items.is_empty() {
            return Old::Unknown;
        }
        let found = self.items.get(&key_of(item, self.keys));
        found.map_or(Old::Unknown, |found| Old::Known(found))
    }
}

/// The values of the keys of an item, as texts.
type Key = Vec<Option<String>>;

fn key_of(item: &Value, keys: &[String]) -> Key {
    keys.iter().map(|key| item.get(key).map(key_text)).collect()
}

/// Whole numbers are the same however they are written.
fn key_text(value: &Value) -> String {
    let float = value.as_f64().filter(|float| value.is_f64() && float.fract() == 0.0);
    match float.filter(|float| float.abs() < EXACT_MAX) {
        Some(float) => format!("{:.0}", float + 0.0),
        None => canonical(value),
    }
}

/// Whether a value is what it was. In objects kube-apiserver only compares what the schema knows: one in
/// which there is anything else counts as changed.
pub(crate) fn is_unchanged(node: &Node, value: &Value, old: &Value) -> bool {
    match (value, old) {
        (Value::Array(items), Value::Array(before)) => {
            let (ListKind::Map(keys), Some(schema)) = (&node.list, &node.items) else {
                return equal(value, old);
            };
            items.len() == before.len() && {
                let old_items = Old::Known(old).items(Some(keys));
                items.iter().all(|item| {
                    let before = old_items.of(item).value();
                    before.is_some_and(|before| is_unchanged(schema, item, before))
                })
            }
        }
        (Value::Object(members), Value::Object(before)) => {
            members.len() == before.len()
                && members.iter().all(|(name, member)| {
                    let schema = node.property(name).or_else(|| node.additional_schema());
                    schema
                        .zip(before.get(name))
                        .is_some_and(|(schema, before)| is_unchanged(schema, member, before))
                })
        }
        _ => equal(value, old),
    }
}
