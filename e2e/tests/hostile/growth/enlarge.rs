//! Enlarges the lists, maps and strings of a sample object.

use serde_json::Value;

/// Marks a name that may vary. Equal names change in the same way, so references stay intact.
const FREE: &str = "x-";
/// Marks a name that may vary in CEL, where a hyphen is not allowed.
const FREE_IDENTIFIER: &str = "x_";
/// Marks a number that may vary.
const FREE_NUMBER: usize = 1000;
/// A string grows by this many bytes for each item that a list gains.
const BYTES_PER_ITEM: usize = 64;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum GrowthMode {
    /// Lists repeat their first item. Maps get entries with new keys.
    Repeated,
    /// Lists and maps get items with new names.
    Distinct,
    /// Like `Distinct`, and the original names become long.
    Long,
    /// Like `Long`, even where validation rejects the result. Defaulting and mutating admission run
    /// before validation, so they still see it.
    Invalid,
}

/// The JSON pointers of all lists, maps and strings that can grow, except the fields in `fixed`.
pub(super) fn places(value: &Value, at: &str, way: GrowthMode, fixed: &[String]) -> Vec<String> {
    let can_grow = match value {
        Value::Array(_) => true,
        Value::Object(members) => members.keys().any(|key| is_free(key)),
        Value::String(text) => {
            is_free(text) && matches!(way, GrowthMode::Long | GrowthMode::Invalid)
        }
        _ => false,
    };
    let is_fixed = fixed.iter().any(|field| at.ends_with(&format!("/{field}")));
    let mut found = Vec::from_iter((can_grow && !is_fixed).then(|| at.to_owned()));

    for (index, item) in value.as_array().into_iter().flatten().enumerate() {
        found.extend(places(item, &format!("{at}/{index}"), way, fixed));
    }
    for (key, member) in value.as_object().into_iter().flatten() {
        found.extend(places(member, &format!("{at}/{}", key.replace('/', "~1")), way, fixed));
    }
    found
}

/// Grows all `places` at once, to reveal any cost that is the product of two of their sizes. New
/// items are copies of the small originals, so the result's size is linear in `count`.
pub(super) fn enlarged(sample: &Value, places: &[String], way: GrowthMode, count: usize) -> Value {
    let mut object = sample.clone();
    for place in places {
        let original = sample.pointer(place).unwrap();
        let grown = object.pointer_mut(place).unwrap();
        for number in 1..=count {
            match (&mut *grown, original) {
                (Value::String(text), _) => text.push_str(&"a".repeat(BYTES_PER_ITEM)),
                (Value::Array(items), Value::Array(own)) if way == GrowthMode::Repeated => {
                    items.extend(own.first().cloned());
                }
                (Value::Array(items), Value::Array(own)) => {
                    items.extend(own.last().map(|item| renamed(item, number)));
                }
                (Value::Object(members), Value::Object(own)) => {
                    let free = own.iter().filter(|(key, _)| is_free(key));
                    members.extend(free.map(|(key, it)| (rename(key, number), it.clone())));
                }
                _ => panic!("{place} cannot grow"),
            }
        }
    }
    object
}

fn is_free(name: &str) -> bool {
    (name.contains(FREE) || name.contains(FREE_IDENTIFIER)) && !name.starts_with("x-kubernetes")
}

fn rename(name: &str, number: usize) -> String {
    if !is_free(name) {
        return name.to_owned();
    }
    name.replace(FREE, &format!("x{number:05}-"))
        .replace(FREE_IDENTIFIER, &format!("x{number:05}_"))
}

fn renamed(value: &Value, number: usize) -> Value {
    match value {
        Value::String(text) => rename(text, number).into(),
        Value::Array(items) => items.iter().map(|item| renamed(item, number)).collect(),
        Value::Object(members) => {
            members.iter().map(|(key, it)| (rename(key, number), renamed(it, number))).collect()
        }
        _ if *value == FREE_NUMBER => (FREE_NUMBER + number).into(),
        other => other.clone(),
    }
}
