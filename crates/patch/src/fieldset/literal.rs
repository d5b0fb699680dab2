//! A JSON value with a total order, in which numbers compare by value.

use std::cmp::Ordering;
use std::fmt;

use api::json::find;
use api::quote::go_quote;
use serde_json::{Map, Number, Value};

use crate::go_text;

/// The value in a path element: an item of a set, or a key field of a list map.
#[derive(Debug, Clone)]
pub struct Literal(pub Value);

impl Ord for Literal {
    fn cmp(&self, other: &Self) -> Ordering {
        compare(&self.0, &other.0)
    }
}

impl PartialOrd for Literal {
    fn partial_cmp(&self, other: &Self) -> Option<Ordering> {
        Some(self.cmp(other))
    }
}

impl PartialEq for Literal {
    fn eq(&self, other: &Self) -> bool {
        self.cmp(other) == Ordering::Equal
    }
}

impl Eq for Literal {}

/// Formats the value as in a field path: `"text"`, `5`, `true`.
impl fmt::Display for Literal {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match &self.0 {
            Value::Null => f.write_str("null"),
            Value::String(text) => f.write_str(&go_quote(text)),
            Value::Array(items) => {
                let items: Vec<String> =
                    items.iter().map(|item| Self(item.clone()).to_string()).collect();
                write!(f, "[{}]", items.join(","))
            }
            Value::Object(members) => members
                .iter()
                .try_for_each(|(name, value)| write!(f, "{name}={}", Self(value.clone()))),
            scalar => f.write_str(&go_text::plain(scalar)),
        }
    }
}

/// Deep equality that ignores field order and treats `1` and `1.0` as equal.
pub(crate) fn equal(left: &Value, right: &Value) -> bool {
    match (left, right) {
        (Value::Array(left), Value::Array(right)) => all_equal(left, right),
        (Value::Object(left), Value::Object(right)) => {
            // Try the same position first: objects are mostly compared with their own copies.
            left.len() == right.len()
                && left.iter().zip(right).all(|((name, left), opposite)| {
                    let right =
                        if name == opposite.0 { Some(opposite.1) } else { find(right, name) };
                    right.is_some_and(|right| equal(left, right))
                })
        }
        (Value::String(left), Value::String(right)) => left == right,
        _ => compare(left, right) == Ordering::Equal,
    }
}

/// Whether two lists are [`equal`].
pub(crate) fn all_equal(left: &[Value], right: &[Value]) -> bool {
    left.len() == right.len() && left.iter().zip(right).all(|(left, right)| equal(left, right))
}

/// Types sort in the order: numbers, strings, booleans, lists, maps, `null`.
fn compare(left: &Value, right: &Value) -> Ordering {
    match (left, right) {
        (Value::Number(left), Value::Number(right)) => compare_numbers(left, right),
        (Value::String(left), Value::String(right)) => left.cmp(right),
        (Value::Bool(left), Value::Bool(right)) => left.cmp(right),
        (Value::Array(left), Value::Array(right)) => compare_items(left, right),
        (Value::Object(left), Value::Object(right)) => compare_members(left, right),
        _ => rank(left).cmp(&rank(right)),
    }
}

fn rank(value: &Value) -> u8 {
    match value {
        Value::Number(_) => 0,
        Value::String(_) => 1,
        Value::Bool(_) => 2,
        Value::Array(_) => 3,
        Value::Object(_) => 4,
        Value::Null => 5,
    }
}

fn compare_numbers(left: &Number, right: &Number) -> Ordering {
    match (left.as_i128(), right.as_i128()) {
        (Some(left), Some(right)) => left.cmp(&right),
        _ => {
            let [left, right] = [left, right].map(|number| number.as_f64().unwrap_or(f64::NAN));
            left.total_cmp(&right)
        }
    }
}

fn compare_items(left: &[Value], right: &[Value]) -> Ordering {
    left.iter()
        .zip(right)
        .map(|(left, right)| compare(left, right))
        .find(|ordering| ordering.is_ne())
        .unwrap_or_else(|| left.len().cmp(&right.len()))
}

fn compare_members(left: &Map<String, Value>, right: &Map<String, Value>) -> Ordering {
    let [left, right] = [left, right].map(|members| {
        let mut members: Vec<_> = members.iter().collect();
        members.sort_by_key(|(name, _)| *name);
        members
    });
    left.iter()
        .zip(&right)
        .map(|(left, right)| left.0.cmp(right.0).then_with(|| compare(left.1, right.1)))
        .find(|ordering| ordering.is_ne())
        .unwrap_or_else(|| left.len().cmp(&right.len()))
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn numbers_are_equal_by_value_and_members_in_any_order() {
        assert!(equal(&json!(1), &json!(1.0)));
        assert!(equal(&json!({"a": 1, "b": 2}), &json!({"b": 2, "a": 1})));
        assert!(!equal(&json!("1"), &json!(1)));
        assert!(!equal(&json!([]), &json!(null)));
    }

    #[test]
    fn kinds_of_values_have_an_order() {
        let ordered = [json!(2), json!("a"), json!(true), json!([0]), json!({}), json!(null)];
        assert!(ordered.windows(2).all(|pair| compare(&pair[0], &pair[1]).is_lt()));
    }
}
