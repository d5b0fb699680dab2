//! Reading JSON by member names: what is absent, `null` or of another type reads as nothing.

use serde_json::{Map, Value};

static NOTHING: Value = Value::Null;

/// Members of JSON objects by name.
pub(crate) trait Members {
    /// The member, or `null`.
    fn member(&self, name: &str) -> &Value;
    /// The text of a member, or none of it.
    fn text(&self, name: &str) -> &str;
    /// Whether a member is `true`.
    fn flag(&self, name: &str) -> bool;
    /// Whether the member is there and not `null`.
    fn has(&self, name: &str) -> bool;
    /// The items of a list; none if it is absent.
    fn items(&self, name: &str) -> &[Value];
    /// The texts in a list.
    fn texts(&self, name: &str) -> Vec<String>;
    /// The entries of a map in the order of their keys.
    fn sorted(&self, name: &str) -> Vec<(&String, &Value)>;
}

impl Members for Value {
    fn member(&self, name: &str) -> &Value {
        self.get(name).unwrap_or(&NOTHING)
    }

    fn text(&self, name: &str) -> &str {
        self.member(name).as_str().unwrap_or_default()
    }

    fn flag(&self, name: &str) -> bool {
        self.member(name) == &Self::Bool(true)
    }

    fn has(&self, name: &str) -> bool {
        !self.member(name).is_null()
    }

    fn items(&self, name: &str) -> &[Value] {
        self.member(name).as_array().map(Vec::as_slice).unwrap_or_default()
    }

    fn texts(&self, name: &str) -> Vec<String> {
        self.items(name).iter().filter_map(Self::as_str).map(str::to_owned).collect()
    }

    fn sorted(&self, name: &str) -> Vec<(&String, &Value)> {
        let mut entries: Vec<_> =
            self.member(name).as_object().into_iter().flat_map(Map::iter).collect();
        entries.sort_by_key(|(key, _)| *key);
        entries
    }
}

/// The whole part of a number; of one that is too large, what kube-apiserver's machine makes of it.
pub(crate) fn cut(number: f64) -> i64 {
    if number.abs() < i64::MAX as f64 { number as i64 } else { i64::MIN }
}
