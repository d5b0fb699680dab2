//! Reformats raw JSON text.

use patch::go_text;
use serde_json::Value;
use validation::text::json_escape;

use crate::json;

/// Removes whitespace and escapes HTML characters, as in responses. Key order, duplicate keys and
/// number formatting are preserved.
pub(super) fn compact(text: &str) -> String {
    let mut out = String::with_capacity(text.len());
    let mut quoted = false;
    let mut escaped = false;
    for character in text.chars() {
        if !quoted {
            quoted = character == '"';
            if !matches!(character, ' ' | '\t' | '\n' | '\r') {
                out.push(character);
            }
            continue;
        }

        quoted = escaped || character != '"';
        escaped = !escaped && character == '\\';
        match json_escape(character) {
            Some(escape) => out.push_str(escape),
            None => out.push(character),
        }
    }
    out
}

/// Serializes a value as Go serializes untyped maps: with sorted keys and normalized numbers.
pub(super) fn canonical_json(value: &Value) -> String {
    let mut out = String::new();
    put(&mut out, value);
    out
}

fn put(out: &mut String, value: &Value) {
    match value {
        Value::Number(number) => out.push_str(&go_text::json_number(number)),
        Value::Array(items) => {
            out.push('[');
            for (index, item) in items.iter().enumerate() {
                if index > 0 {
                    out.push(',');
                }
                put(out, item);
            }
            out.push(']');
        }
        Value::Object(members) => {
            let mut sorted: Vec<_> = members.iter().collect();
            sorted.sort_unstable_by_key(|(name, _)| *name);
            out.push('{');
            for (index, (name, value)) in sorted.into_iter().enumerate() {
                if index > 0 {
                    out.push(',');
                }
                put_serialized(out, name);
                out.push(':');
                put(out, value);
            }
            out.push('}');
        }
        plain => put_serialized(out, plain),
    }
}

fn put_serialized(out: &mut String, value: &(impl serde::Serialize + ?Sized)) {
    out.push_str(&String::from_utf8(json::to_vec(&value)).unwrap_or_default());
}
