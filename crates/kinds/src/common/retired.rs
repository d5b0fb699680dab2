//! Drops the fields of features that Kubernetes has removed but whose API types still have them.

use api::json::Fields;
use serde_json::Value;

/// The names of the nested fields that lead to a field. If one of them is a list, the rest of the
/// path applies to each item.
type FieldPath = &'static [&'static str];

/// Removes the fields at `paths` unless `old` already sets them. Returns whether any was removed.
pub(crate) fn remove_new(object: &mut Value, old: &Value, paths: &[FieldPath]) -> bool {
    let new: Vec<FieldPath> =
        paths.iter().copied().filter(|path| is_set(object, path) && !is_set(old, path)).collect();
    for path in &new {
        remove_at(object, path);
    }
    !new.is_empty()
}

fn is_set(value: &Value, path: &[&str]) -> bool {
    match (value, path.split_first()) {
        (Value::Null, _) => false,
        (_, None) => true,
        (Value::Array(items), _) => items.iter().any(|item| is_set(item, path)),
        (_, Some((first, rest))) => is_set(value.member(first), rest),
    }
}

fn remove_at(value: &mut Value, path: &[&str]) {
    match (value, path) {
        (Value::Array(items), _) => items.iter_mut().for_each(|item| remove_at(item, path)),
        (value, [last]) if value.has(last) => drop(value.take_member(last)),
        (value, [first, rest @ ..]) => {
            if let Some(inner) = value.present_mut(first) {
                remove_at(inner, rest);
            }
        }
        (_, []) => {}
    }
}
