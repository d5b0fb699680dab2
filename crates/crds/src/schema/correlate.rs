//! Matches the values of an updated object to the old ones, for ratcheting and transition rules.

use std::collections::BTreeMap;

use api::json::{equal, find};
use serde_json::Value;

use super::lists::{ItemKey, item_key};
use super::node::{ListKind, Node};

/// 2^53: below this, an `f64` represents every integer exactly.
const EXACT_MAX: f64 = 9_007_199_254_740_992.0;

/// The old value that corresponds to a value of the updated object.
#[derive(Debug, Clone, Copy)]
pub(crate) enum OldValue<'v> {
    Known(&'v Value),
    /// The value is new, or cannot be correlated.
    Unknown,
}

impl<'v> OldValue<'v> {
    pub(crate) fn value(self) -> Option<&'v Value> {
        match self {
            Self::Known(value) => Some(value),
            Self::Unknown => None,
        }
    }

    /// The old value of a field of this object.
    pub(crate) fn field(self, name: &str) -> Self {
        let field = self.value().and_then(|value| find(value.as_object()?, name));
        field.map_or(Self::Unknown, Self::Known)
    }

    /// Indexes the old items of a map list by key. Items that lack a key field cannot be
    /// correlated, nor can the items of a set or an atomic list.
    pub(crate) fn items<'k>(self, list: &'k ListKind) -> OldItems<'k, 'v> {
        let (Self::Known(Value::Array(items)), ListKind::Map(keys)) = (self, list) else {
            return OldItems { keys: &[], items: BTreeMap::new() };
        };
        let mut by_key = BTreeMap::new();
        for item in items {
            let key = item_key(item, keys, key_of);
            if !key.contains(&ItemKey::Missing) {
                by_key.entry(key).or_insert(item);
            }
        }
        OldItems { keys, items: by_key }
    }
}

/// The old items of a map list, indexed by their keys.
pub(crate) struct OldItems<'k, 'v> {
    keys: &'k [String],
    items: BTreeMap<Vec<ItemKey<'v>>, &'v Value>,
}

impl<'v> OldItems<'_, 'v> {
    /// Finds the old item that has the same keys as `item`.
    pub(crate) fn of(&self, item: &Value) -> OldValue<'v> {
        if self.items.is_empty() {
            return OldValue::Unknown;
        }
        let found = self.items.get(&item_key(item, self.keys, key_of)).copied();
        found.map_or(OldValue::Unknown, OldValue::Known)
    }
}

/// Like [`ItemKey::of`], but `2` and `2.0` are equal.
fn key_of(value: &Value) -> ItemKey<'_> {
    let float = value.as_f64().filter(|float| value.is_f64() && float.fract() == 0.0);
    match float.filter(|float| float.abs() < EXACT_MAX) {
        Some(float) => ItemKey::Serialized(format!("{:.0}", float + 0.0)),
        None => ItemKey::of(value),
    }
}

/// Whether a value equals its old value, for ratcheting. As in kube-apiserver, an object with a
/// field that the schema does not describe counts as changed.
pub(crate) fn is_unchanged(node: &Node, value: &Value, old: &Value) -> bool {
    match (value, old) {
        (Value::Array(items), Value::Array(before)) => {
            let (ListKind::Map(_), Some(schema)) = (&node.list, &node.items) else {
                return equal(value, old);
            };
            items.len() == before.len() && {
                let old_items = OldValue::Known(old).items(&node.list);
                items.iter().all(|item| {
                    let before = old_items.of(item).value();
                    before.is_some_and(|before| is_unchanged(schema, item, before))
                })
            }
        }
        (Value::Object(fields), Value::Object(before)) => {
            fields.len() == before.len()
                && fields.iter().all(|(name, child)| {
                    let schema = node.property(name).or_else(|| node.additional_schema());
                    schema
                        .zip(find(before, name))
                        .is_some_and(|(schema, before)| is_unchanged(schema, child, before))
                })
        }
        _ => equal(value, old),
    }
}
