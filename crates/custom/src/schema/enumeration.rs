//! The values of `enum`, indexed so that a long list of them is not searched for each value.

use std::collections::BTreeSet;

use api::json::equal;
use serde_json::Value;

use crate::value::cut;

#[derive(Debug, Default)]
pub(crate) struct Enumeration {
    /// In the order in which they are written, which errors show.
    pub(crate) values: Vec<Value>,
    texts: BTreeSet<String>,
    integers: BTreeSet<i64>,
    /// The indexes of the values of all other types.
    others: Vec<usize>,
}

impl Enumeration {
    pub(super) fn new(values: &[Value]) -> Self {
        let mut enumeration = Self { values: values.to_vec(), ..Self::default() };
        for (index, value) in values.iter().enumerate() {
            match (value.as_str(), value.as_i64()) {
                (Some(text), _) => drop(enumeration.texts.insert(text.to_owned())),
                (_, Some(integer)) => drop(enumeration.integers.insert(integer)),
                (None, None) => enumeration.others.push(index),
            }
        }
        enumeration
    }

    /// Whether a value is listed, or nothing is. As in kube-apiserver, `null` never is, and a
    /// fraction is cut off before it is compared with an integer.
    pub(super) fn allows(&self, value: &Value) -> bool {
        let is_other = || self.others.iter().any(|index| equal(&self.values[*index], value));
        self.values.is_empty()
            || match value {
                Value::Null => false,
                Value::String(text) => self.texts.contains(text),
                Value::Number(number) => {
                    let whole = number.as_i64().or_else(|| number.as_f64().map(cut));
                    whole.is_some_and(|whole| self.integers.contains(&whole)) || is_other()
                }
                _ => is_other(),
            }
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn texts_and_integers_are_found_without_a_search() {
        let listed = Enumeration::new(&[json!("a"), json!(2), json!(0.5), json!([1]), json!(null)]);
        assert_eq!(listed.others, [2, 3, 4]);
        for value in [json!("a"), json!(2), json!(2.5), json!(0.5), json!([1])] {
            assert!(listed.allows(&value), "{value}");
        }
        for value in [json!("2"), json!(3), json!(null), json!([2])] {
            assert!(!listed.allows(&value), "{value}");
        }
        assert!(Enumeration::default().allows(&Value::Null));
    }
}
