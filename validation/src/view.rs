//! Helpers that read fields directly from a decoded JSON object, without copying. Handwritten rules
//! use them because deserializing an object into Rust types would cost more than validating it.

use api::json::Fields as _;
use serde::Serialize;
use serde_json::{Map, Value};

/// The value returned for an absent field.
pub(crate) static NULL: Value = Value::Null;

/// Destructures a JSON object: binds one variable to each listed field, or to `null` if the field
/// is absent. It loops over the object's entries once. Objects have few fields, so that is faster
/// than a hash lookup for each field.
macro_rules! fields {
    ($object:expr => $($variable:ident: $name:literal),+ $(,)?) => {
        $(let mut $variable = &$crate::view::NULL;)+
        if let ::serde_json::Value::Object(fields) = $object {
            for (name, value) in fields {
                match name.as_str() {
                    $($name => $variable = value,)+
                    _ => {}
                }
            }
        }
    };
}

pub(crate) use fields;

/// The value as an `i32`, or 0.
pub(crate) fn int32(value: &Value) -> i32 {
    value.as_i64().and_then(|number| i32::try_from(number).ok()).unwrap_or_default()
}

/// The value, or `None` if it is `null`.
pub(crate) fn optional(value: &Value) -> Option<&Value> {
    (!value.is_null()).then_some(value)
}

/// A borrowed list of strings. Error messages print it as JSON.
#[derive(Debug, Clone, Copy, Serialize)]
#[serde(transparent)]
pub(crate) struct StringList<'a>(&'a [Value]);

impl<'a> StringList<'a> {
    pub(crate) fn of(value: &'a Value) -> Self {
        Self(value.as_items())
    }

    pub(crate) fn iter(self) -> impl Iterator<Item = &'a str> {
        self.0.iter().map(Value::as_text)
    }

    pub(crate) fn len(self) -> usize {
        self.0.len()
    }

    pub(crate) fn contains(self, wanted: &str) -> bool {
        self.iter().any(|text| text == wanted)
    }
}

/// A borrowed map of strings. Iteration follows the map's order, which decoding has sorted by key.
#[derive(Debug, Clone, Copy)]
pub(crate) struct StringMap<'a>(Option<&'a Map<String, Value>>);

impl<'a> StringMap<'a> {
    pub(crate) fn of(value: &'a Value) -> Self {
        Self(value.as_object())
    }

    pub(crate) fn iter(self) -> impl Iterator<Item = (&'a str, &'a str)> {
        self.0.into_iter().flatten().map(|(key, value)| (key.as_str(), value.as_text()))
    }

    pub(crate) fn contains_key(self, key: &str) -> bool {
        self.0.is_some_and(|map| map.contains_key(key))
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn fields_are_found_in_any_order() {
        let object = json!({"c": 1, "x": 2, "a": "b"});
        fields!(&object => a: "a", b: "b", c: "c");
        assert_eq!([a, b, c], [&json!("b"), &Value::Null, &json!(1)]);
        fields!(&NULL => d: "d");
        assert!(d.is_null());
    }

    #[test]
    fn absent_values_read_as_empty() {
        let absent = Value::Null.member("a");
        assert!(optional(absent).is_none());
        assert_eq!((absent.as_text(), int32(absent), absent.as_items().len()), ("", 0, 0));
        assert_eq!(StringList::of(absent).len(), 0);
        assert_eq!(StringMap::of(absent).iter().count(), 0);
    }

    #[test]
    fn strings_print_as_a_json_list() {
        let list = json!(["a", "<"]);
        assert_eq!(api::json::to_string(&StringList::of(&list)), "[\"a\",\"\\u003c\"]");
    }
}
