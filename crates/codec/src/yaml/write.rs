//! Writes values as YAML: sorted keys, two-space indentation, and lists not indented under a key.

use std::cmp::Ordering;

use serde_json::{Map, Value};

use super::scalar::{self, Position};

/// Longer keys are written as explicit keys, after `?`.
const KEY_BYTES_MAX: usize = 128;

/// The value as a YAML document.
#[must_use]
pub fn to_vec(value: &Value) -> Vec<u8> {
    let mut out = String::new();
    node(&mut out, value, 0);
    // Scalars are written without their last line break, so a block scalar needs this one too.
    out.push('\n');
    out.into_bytes()
}

/// Writes a value at the current position; continuation lines are indented by `indent`.
fn node(out: &mut String, value: &Value, indent: usize) {
    match value {
        Value::Object(fields) if !fields.is_empty() => mapping(out, fields, indent),
        Value::Array(items) if !items.is_empty() => sequence(out, items, indent),
        _ => inline(out, value, indent),
    }
}

fn inline(out: &mut String, value: &Value, indent: usize) {
    match value {
        Value::Null => out.push_str("null"),
        Value::Bool(value) => out.push_str(if *value { "true" } else { "false" }),
        Value::Number(number) => out.push_str(&number.to_string()),
        Value::String(text) => {
            let column = out.len() - out.rfind('\n').map_or(0, |at| at + 1);
            scalar::write(out, text, Position::new(column, indent));
        }
        Value::Array(_) => out.push_str("[]"),
        Value::Object(_) => out.push_str("{}"),
    }
}

fn mapping(out: &mut String, fields: &Map<String, Value>, indent: usize) {
    for (at, (key, value)) in sort_fields(fields.iter().collect()).into_iter().enumerate() {
        if at > 0 {
            new_line(out, indent);
        }

        if needs_explicit_key(key) {
            out.push_str("? ");
            scalar::write(out, key, Position::new(indent + 2, indent + 2));
            new_line(out, indent);
            out.push_str(": ");
            node(out, value, indent + 2);
            continue;
        }

        scalar::write(out, key, Position::of_key(indent));
        out.push(':');
        match value {
            Value::Object(fields) if !fields.is_empty() => {
                new_line(out, indent + 2);
                mapping(out, fields, indent + 2);
            }
            Value::Array(items) if !items.is_empty() => {
                new_line(out, indent);
                sequence(out, items, indent);
            }
            scalar => {
                out.push(' ');
                inline(out, scalar, indent + 2);
            }
        }
    }
}

/// Whether a key needs `?`, because it is too long or has a line break.
fn needs_explicit_key(key: &str) -> bool {
    key.len() > KEY_BYTES_MAX || key.contains(['\n', '\r', '\u{85}', '\u{2028}', '\u{2029}'])
}

fn sequence(out: &mut String, items: &[Value], indent: usize) {
    for (at, item) in items.iter().enumerate() {
        if at > 0 {
            new_line(out, indent);
        }
        out.push_str("- ");
        node(out, item, indent + 2);
    }
}

fn new_line(out: &mut String, indent: usize) {
    out.push('\n');
    out.extend(std::iter::repeat_n(' ', indent));
}

/// Sorts fields by key with a merge sort. `sort_by` could panic, because `natural_order` is not
/// transitive: `1a` < `2` < `12` < `1a`.
fn sort_fields<'a>(mut fields: Vec<(&'a String, &'a Value)>) -> Vec<(&'a String, &'a Value)> {
    if fields.len() < 2 {
        return fields;
    }
    let mut sorted = Vec::with_capacity(fields.len());
    let mut back = sort_fields(fields.split_off(fields.len() / 2)).into_iter().peekable();
    for field in sort_fields(fields) {
        while let Some(earlier) = back.next_if(|(key, _)| natural_order(key, field.0).is_lt()) {
            sorted.push(earlier);
        }
        sorted.push(field);
    }
    sorted.extend(back);
    sorted
}

/// kube-apiserver's key order: letters after other characters, digit runs by value.
fn natural_order(a: &str, b: &str) -> Ordering {
    let (a, b): (Vec<char>, Vec<char>) = (a.chars().collect(), b.chars().collect());
    let Some(at) = a.iter().zip(&b).position(|(x, y)| x != y) else {
        return a.len().cmp(&b.len());
    };

    let x = a[at];
    let y = b[at];
    match (x.is_alphabetic(), y.is_alphabetic()) {
        (true, true) => x.cmp(&y),
        (true, false) => Ordering::Greater,
        (false, true) => Ordering::Less,
        (false, false) => {
            let first = digits(&a[at..]);
            let second = digits(&b[at..]);
            // A zero after a non-zero digit is not a leading zero: `100` sorts after `19`.
            let mut before = a[..at].iter().rev().take_while(|c| c.is_ascii_digit());
            let lead = u128::from((x == '0' || y == '0') && before.any(|digit| *digit != '0'));
            let by_number = number(lead, first).cmp(&number(lead, second));
            by_number.then(first.len().cmp(&second.len())).then(x.cmp(&y))
        }
    }
}

fn digits(text: &[char]) -> &[char] {
    let end = text.iter().position(|c| !c.is_ascii_digit()).unwrap_or(text.len());
    &text[..end]
}

fn number(lead: u128, digits: &[char]) -> u128 {
    digits
        .iter()
        .take(30)
        .fold(lead, |sum, digit| sum * 10 + u128::from(digit.to_digit(10).unwrap_or(0)))
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn lists_are_not_indented_and_keys_are_sorted() {
        let value = json!({
            "versions": [{"version": "v1", "groupVersion": "g/v1"}], "kind": "APIGroup", "e": {}, "l": [],
        });
        assert_eq!(
            String::from_utf8(to_vec(&value)).unwrap(),
            "e: {}\nkind: APIGroup\nl: []\nversions:\n- groupVersion: g/v1\n  version: v1\n"
        );
    }

    fn keys_as_written(keys: impl IntoIterator<Item = String>) -> Vec<String> {
        let value: Value = keys.into_iter().map(|key| (key, 0)).collect();
        let text = String::from_utf8(to_vec(&value)).unwrap();
        text.lines().map(|line| line.trim_end_matches(": 0").to_owned()).collect()
    }

    #[test]
    fn numbers_in_keys_are_in_order_also_with_zeros_inside() {
        let keys = ["k100", "k19", "k20", "k101", "k9", "k10", "k110"].map(str::to_owned);
        assert_eq!(keys_as_written(keys), ["k9", "k10", "k19", "k20", "k100", "k101", "k110"]);
    }

    #[test]
    fn keys_with_a_cyclic_order_are_all_written() {
        let keys = (1..=500_u32).map(|number| format!("k{:x}", number.wrapping_mul(0x9e37_79b9)));
        let mut written = keys_as_written(keys.clone());
        let mut given = keys.collect::<Vec<_>>();
        written.sort();
        given.sort();
        assert_eq!(written, given);
    }

    #[test]
    fn long_top_level_string_does_not_start_another_document() {
        let word = "a".repeat(81);
        let written = to_vec(&json!(format!("{word} --- b")));
        assert_eq!(String::from_utf8(written).unwrap(), format!("{word}\n  --- b\n"));
    }

    #[test]
    fn nested_lists_and_maps_keep_their_depth() {
        let value = json!({"a": {"b": [["c", {"d": 1}]]}});
        assert_eq!(String::from_utf8(to_vec(&value)).unwrap(), "a:\n  b:\n  - - c\n    - d: 1\n");
    }
}
