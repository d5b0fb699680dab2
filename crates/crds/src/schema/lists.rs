//! Rejects duplicate items in sets and map lists, like Kubernetes' `ValidateListSetsAndMaps`.

use std::collections::BTreeMap;

use api::json::find;
use serde_json::{Map, Value};
use validation::field::{Error, ErrorList, Path, Shown};

use super::node::{ListKind, Node};

pub(super) fn validate(node: &Node, object: &Value) -> ErrorList {
    let mut errors = ErrorList::default();
    walk(&mut errors, node, object, &Path::nil());
    errors
}

fn walk(errors: &mut ErrorList, node: &Node, value: &Value, path: &Path) {
    match value {
        _ if !node.contains.unique_list => {}
        Value::Object(fields) => {
            for (name, child) in sorted(fields) {
                if let Some(schema) = node.property(name) {
                    walk(errors, schema, child, &path.child(name));
                } else if let Some(schema) = node.additional_schema() {
                    walk(errors, schema, child, &path.key(name));
                }
            }
        }
        Value::Array(items) => {
            match &node.list {
                ListKind::Atomic => {}
                ListKind::Set => unique(errors, items, ItemKey::of, Value::clone, path),
                ListKind::Map(keys) => list_map(errors, keys, items, path),
            }
            if let Some(schema) = node.items.as_ref().filter(|schema| schema.contains.unique_list) {
                for (index, item) in items.iter().enumerate() {
                    walk(errors, schema, item, &path.index(index));
                }
            }
        }
        _ => {}
    }
}

pub(crate) fn sorted(fields: &Map<String, Value>) -> Vec<(&String, &Value)> {
    let mut fields: Vec<_> = fields.iter().collect();
    fields.sort_by_key(|(name, _)| *name);
    fields
}

fn list_map(errors: &mut ErrorList, keys: &[String], items: &[Value], path: &Path) {
    let invalid = items.iter().position(|item| !item.is_object() && !item.is_null());
    if let Some(index) = invalid {
        let detail = "must be an object for an array of list-type map";
        errors.push(Error::invalid(&path.index(index), bad_value(&items[index]), detail));
        return;
    }

    let key_fields = |item: &Value| {
        let present = keys.iter().filter_map(|key| Some((key.clone(), item.get(key)?.clone())));
        let mut fields: Vec<(String, Value)> = present.collect();
        fields.sort_by(|left, right| left.0.cmp(&right.0));
        Value::Object(fields.into_iter().collect())
    };
    unique(errors, items, |item| item_key(item, keys, ItemKey::of), key_fields, path);
}

/// Reports each duplicated item once, at the index of its second occurrence.
fn unique<'v, K: Ord>(
    errors: &mut ErrorList,
    items: &'v [Value],
    key: impl Fn(&'v Value) -> K,
    shown: impl Fn(&Value) -> Value,
    path: &Path,
) {
    let mut seen: BTreeMap<K, usize> = BTreeMap::new();
    for (index, item) in items.iter().enumerate() {
        let times = seen.entry(key(item)).or_default();
        *times += 1;
        if *times == 2 {
            errors.push(Error::duplicate(&path.index(index), bad_value(&shown(item))));
        }
    }
}

/// A value that identifies a list item. Strings, the most common keys, are borrowed.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum ItemKey<'v> {
    Missing,
    Text(&'v str),
    Serialized(String),
}

impl<'v> ItemKey<'v> {
    pub(super) fn of(value: &'v Value) -> Self {
        value.as_str().map_or_else(|| Self::Serialized(canonical(value)), Self::Text)
    }
}

/// The values of an item's key fields.
pub(super) fn item_key<'v>(
    item: &'v Value,
    keys: &[String],
    of: fn(&'v Value) -> ItemKey<'v>,
) -> Vec<ItemKey<'v>> {
    let field = |name: &String| find(item.as_object()?, name);
    keys.iter().map(|name| field(name).map_or(ItemKey::Missing, of)).collect()
}

/// Serializes a value with sorted keys, so that equal values give equal strings.
fn canonical(value: &Value) -> String {
    match value {
        Value::Object(fields) => {
            let fields = sorted(fields).into_iter();
            let fields = fields.map(|(name, child)| format!("{name:?}:{}", canonical(child)));
            format!("{{{}}}", fields.collect::<Vec<_>>().join(","))
        }
        Value::Array(items) => {
            format!("[{}]", items.iter().map(canonical).collect::<Vec<_>>().join(","))
        }
        scalar => scalar.to_string(),
    }
}

/// Formats a JSON value as the bad value of a validation error.
pub(crate) fn bad_value(value: &Value) -> Shown {
    match value {
        Value::String(text) => text.into(),
        Value::Number(number) => match (number.as_i64(), number.as_f64()) {
            (Some(whole), _) => whole.into(),
            (None, Some(float)) => Shown::plain(api::quote::go_float(float)),
            (None, None) => Shown::json(value),
        },
        Value::Bool(flag) => (*flag).into(),
        Value::Null => Shown::null(),
        Value::Object(fields) => {
            Shown::json(&sorted(fields).into_iter().collect::<BTreeMap<_, _>>())
        }
        Value::Array(_) => Shown::json(value),
    }
}
