//! A schema's `enum` values, indexed so that validation need not scan a long list for each value.

use std::collections::BTreeSet;

use api::json::equal;
use serde_json::Value;

use crate::float::{as_stored, truncate};

#[derive(Debug, Default)]
pub(crate) struct Enumeration {
    /// All values in schema order, for error messages.
    pub(crate) values: Vec<Value>,
    strings: BTreeSet<String>,
    integers: BTreeSet<i64>,
    /// The indexes of the entries of `values` that are neither strings nor integers.
    others: Vec<usize>,
}

impl Enumeration {
    pub(super) fn new(values: &[Value]) -> Self {
        let values: Vec<_> = values.iter().map(as_stored).collect();
        let mut enumeration = Self::default();
        for (index, value) in values.iter().enumerate() {
            if let Some(text) = value.as_str() {
                enumeration.strings.insert(text.to_owned());
            } else if let Some(integer) = value.as_i64() {
                enumeration.integers.insert(integer);
            } else {
                enumeration.others.push(index);
            }
        }
        Self { values, ..enumeration }
    }

    /// Whether the enum is empty or contains `value`. As in kube-apiserver, `null` never matches,
    /// and a float is truncated before it is compared with an integer.
    pub(super) fn allows(&self, value: &Value) -> bool {
        let is_other = || self.others.iter().any(|index| equal(&self.values[*index], value));
        self.values.is_empty()
            || match value {
                Value::Null => false,
                Value::String(text) => self.strings.contains(text),
                Value::Number(number) => {
                    let integer = number.as_i64().or_else(|| number.as_f64().map(truncate));
                    integer.is_some_and(|integer| self.integers.contains(&integer)) || is_other()
                }
                // Inside a list or an object, a float such as `3.0` equals no integer.
                _ => is_other() && as_stored(value) == *value,
            }
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn strings_and_integers_are_indexed() {
        let listed = Enumeration::new(&[json!("a"), json!(2), json!(0.5), json!([1]), json!(null)]);
        assert_eq!(listed.others, [2, 3, 4]);
        for value in [json!("a"), json!(2), json!(2.5), json!(0.5), json!([1])] {
            assert!(listed.allows(&value), "{value}");
        }
        for value in [json!("2"), json!(3), json!(null), json!([2]), json!([1.0])] {
            assert!(!listed.allows(&value), "{value}");
        }
        assert!(Enumeration::default().allows(&Value::Null));
    }
}
