//! Access to untyped JSON objects by field name, and the parsing, splitting and writing of JSON text.
//!
//! An absent field, `null` and a value of another type all read as empty, like a zero value in Go,
//! so no object can make an accessor fail.

mod compact;
mod members;
mod parse;
mod split;
pub(crate) mod write;

use serde_json::{Map, Value};
use tuning::Tunable;

pub use compact::{compact, html_escape, to_string};
pub use members::Members;
pub use parse::{deserialize, parse, try_parse};
pub use split::{Splitter, is_valid, items};
pub use write::{Order, push_array, push_object, push_string, push_value};

static NOTHING: Value = Value::Null;

/// Up to this many fields, a linear search is faster than hashing the name.
const LINEAR_SEARCH_FIELDS_MAX: Tunable = Tunable::new(16);

/// Like [`Map::get`], but faster for small objects, which are the most common.
#[inline]
#[must_use]
pub fn find<'a>(fields: &'a Map<String, Value>, name: &str) -> Option<&'a Value> {
    if fields.len() > LINEAR_SEARCH_FIELDS_MAX.get() {
        return fields.get(name);
    }
    fields.iter().find(|(found, _)| *found == name).map(|(_, value)| value)
}

fn find_mut<'a>(fields: &'a mut Map<String, Value>, name: &str) -> Option<&'a mut Value> {
    if fields.len() > LINEAR_SEARCH_FIELDS_MAX.get() {
        return fields.get_mut(name);
    }
    fields.iter_mut().find(|(found, _)| *found == name).map(|(_, value)| value)
}

/// Reads and writes the fields of a JSON object by name.
pub trait Fields {
    /// The value itself if it is a string, or `""`. Use it for the items of lists and maps.
    fn as_text(&self) -> &str;
    /// The items of the value itself, if it is a list.
    fn as_items(&self) -> &[Value];
    /// The field, or `null`.
    fn member(&self, name: &str) -> &Value;
    /// A string field, or `""`.
    fn text(&self, name: &str) -> &str;
    /// An integer field.
    fn int(&self, name: &str) -> Option<i64>;
    /// Whether the field is `true`.
    fn flag(&self, name: &str) -> bool;
    /// The items of a list field.
    fn items(&self, name: &str) -> &[Value];
    /// The strings in a list field; other items are skipped.
    fn texts(&self, name: &str) -> Vec<String>;
    /// The entries of a map field, in stored order.
    fn entries(&self, name: &str) -> impl Iterator<Item = (&String, &Value)>;
    /// The entries of a map field, sorted by key.
    fn sorted(&self, name: &str) -> Vec<(&String, &Value)>;
    /// Whether the field is present and not `null`. It may be empty.
    fn has(&self, name: &str) -> bool;
    /// Whether the field is absent, `null`, or an empty string, list or map.
    fn is_blank(&self, name: &str) -> bool;
    /// Sets a field. Does nothing unless `self` is an object.
    fn set(&mut self, name: &str, value: impl Into<Value>);
    /// Sets a field if it is absent, `null` or `""`.
    fn set_default(&mut self, name: &str, value: impl Into<Value>);
    /// Sets a field if it is absent or `null`. Use it for fields in which `""` is a real value.
    fn set_absent(&mut self, name: &str, value: impl Into<Value>);
    /// Removes a field and returns it. The other fields keep their order.
    fn take_member(&mut self, name: &str) -> Option<Value>;
    /// Returns the field, after setting it to an empty object if it is absent or `null`. If `self`
    /// is not an object, it is first replaced by an empty one.
    fn ensure(&mut self, name: &str) -> &mut Value;
    /// The field, unless it is absent or `null`.
    fn present_mut(&mut self, name: &str) -> Option<&mut Value>;
    /// The items of a list field.
    fn items_mut(&mut self, name: &str) -> std::slice::IterMut<'_, Value>;
    /// Adds the entries of `others` that a map field lacks, and sorts the map.
    fn add_missing(&mut self, name: &str, others: &Value);
    /// Appends to a list field, creating it if it is absent.
    fn push_item(&mut self, name: &str, item: Value);
}

impl Fields for Value {
    #[inline]
    fn as_text(&self) -> &str {
        self.as_str().unwrap_or_default()
    }

    #[inline]
    fn as_items(&self) -> &[Value] {
        self.as_array().map(Vec::as_slice).unwrap_or_default()
    }

    #[inline]
    fn member(&self, name: &str) -> &Value {
        self.as_object().and_then(|fields| find(fields, name)).unwrap_or(&NOTHING)
    }

    #[inline]
    fn text(&self, name: &str) -> &str {
        self.member(name).as_text()
    }

    #[inline]
    fn int(&self, name: &str) -> Option<i64> {
        self.member(name).as_i64()
    }

    #[inline]
    fn flag(&self, name: &str) -> bool {
        self.member(name) == &Self::Bool(true)
    }

    #[inline]
    fn items(&self, name: &str) -> &[Value] {
        self.member(name).as_items()
    }

    fn texts(&self, name: &str) -> Vec<String> {
        self.items(name).iter().filter_map(Self::as_str).map(str::to_owned).collect()
    }

    fn entries(&self, name: &str) -> impl Iterator<Item = (&String, &Self)> {
        self.member(name).as_object().into_iter().flat_map(Map::iter)
    }

    fn sorted(&self, name: &str) -> Vec<(&String, &Value)> {
        let mut entries: Vec<_> = self.entries(name).collect();
        entries.sort_by_key(|(key, _)| *key);
        entries
    }

    #[inline]
    fn has(&self, name: &str) -> bool {
        !self.member(name).is_null()
    }

    fn is_blank(&self, name: &str) -> bool {
        match self.member(name) {
            Self::Null => true,
            Self::String(text) => text.is_empty(),
            Self::Array(items) => items.is_empty(),
            Self::Object(members) => members.is_empty(),
            Self::Bool(_) | Self::Number(_) => false,
        }
    }

    fn set(&mut self, name: &str, value: impl Into<Self>) {
        if let Self::Object(members) = self {
            members.insert(name.to_owned(), value.into());
        }
    }

    fn set_default(&mut self, name: &str, value: impl Into<Self>) {
        let absent = match self.member(name) {
            Self::Null => true,
            Self::String(text) => text.is_empty(),
            _ => false,
        };
        if absent {
            self.set(name, value);
        }
    }

    fn set_absent(&mut self, name: &str, value: impl Into<Self>) {
        if self.member(name).is_null() {
            self.set(name, value);
        }
    }

    fn take_member(&mut self, name: &str) -> Option<Value> {
        self.as_object_mut()?.shift_remove(name)
    }

    fn ensure(&mut self, name: &str) -> &mut Value {
        if !self.is_object() {
            *self = Self::Object(Map::new());
        }
        let member = &mut self[name];
        if member.is_null() {
            *member = Self::Object(Map::new());
        }
        member
    }

    fn present_mut(&mut self, name: &str) -> Option<&mut Value> {
        find_mut(self.as_object_mut()?, name).filter(|member| !member.is_null())
    }

    fn items_mut(&mut self, name: &str) -> std::slice::IterMut<'_, Value> {
        match self.present_mut(name) {
            Some(Self::Array(items)) => items.iter_mut(),
            _ => [].iter_mut(),
        }
    }

    fn add_missing(&mut self, name: &str, others: &Value) {
        let Some(others) = others.as_object().filter(|others| !others.is_empty()) else { return };
        let Self::Object(members) = self.ensure(name) else { return };
        for (key, value) in others {
            if !members.contains_key(key) {
                members.insert(key.clone(), value.clone());
            }
        }
        members.sort_keys();
    }

    fn push_item(&mut self, name: &str, item: Value) {
        match self.get_mut(name) {
            Some(Self::Array(items)) => items.push(item),
            _ => self.set(name, vec![item]),
        }
    }
}

/// Deep equality that ignores the order of fields and compares numbers by value: `1` equals `1.0`.
#[must_use]
pub fn equal(left: &Value, right: &Value) -> bool {
    match (left, right) {
        (Value::Number(left), Value::Number(right)) => {
            left == right || (left.as_f64() == right.as_f64() && (left.is_f64() || right.is_f64()))
        }
        (Value::Array(left), Value::Array(right)) => {
            left.len() == right.len()
                && left.iter().zip(right).all(|(left, right)| equal(left, right))
        }
        (Value::Object(left), Value::Object(right)) => {
            left.len() == right.len()
                && left
                    .iter()
                    .all(|(key, left)| find(right, key).is_some_and(|right| equal(left, right)))
        }
        _ => left == right,
    }
}

/// A lower bound on the size of the encoded value, in bytes.
#[must_use]
pub fn min_size(value: &Value) -> usize {
    1 + match value {
        Value::String(text) => text.len(),
        Value::Array(items) => items.iter().map(|item| 1 + min_size(item)).sum(),
        Value::Object(members) => {
            members.iter().map(|(name, member)| name.len() + 3 + min_size(member)).sum()
        }
        Value::Null | Value::Bool(_) | Value::Number(_) => 0,
    }
}

/// Whether two values are equal and have their fields in the same order. Unlike `==`, it hashes no
/// field names, so it is a fast first check for the parts of an object that a write only copied.
#[must_use]
pub fn is_copy(left: &Value, right: &Value) -> bool {
    match (left, right) {
        (Value::Object(left), Value::Object(right)) => {
            left.len() == right.len()
                && left
                    .iter()
                    .zip(right)
                    .all(|(left, right)| left.0 == right.0 && is_copy(left.1, right.1))
        }
        (Value::Array(left), Value::Array(right)) => {
            left.len() == right.len()
                && left.iter().zip(right).all(|(left, right)| is_copy(left, right))
        }
        _ => left == right,
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn absent_fields_read_as_empty() {
        for value in [json!(null), json!({}), json!({"a": null}), json!([1]), json!("a")] {
            assert!(value.member("a").is_null() && value.is_blank("a") && !value.has("a"));
            assert_eq!((value.text("a"), value.int("a"), value.flag("a")), ("", None, false));
            assert!(value.items("a").is_empty() && value.entries("a").next().is_none());
        }
    }

    #[test]
    fn defaults_replace_only_absent_fields_and_empty_strings() {
        let mut value = json!({"empty": "", "null": null, "zero": 0, "set": "x"});
        for name in ["empty", "null", "zero", "set", "new"] {
            value.set_default(name, "d");
        }
        let expected = json!({"empty": "d", "null": "d", "zero": 0, "set": "x", "new": "d"});
        assert_eq!(value, expected);
    }

    #[test]
    fn add_missing_keeps_existing_entries_and_sorts() {
        let mut value = json!({"m": {"b": 1}});
        value.add_missing("m", &json!({"b": 2, "a": 3}));
        assert_eq!(value.to_string(), r#"{"m":{"a":3,"b":1}}"#);
    }

    #[test]
    fn numbers_are_compared_by_value() {
        assert!(equal(&json!({"a": 1, "b": [2.0]}), &json!({"b": [2], "a": 1.0})));
        assert!(!equal(&json!([1]), &json!([1.5])));
    }
}
