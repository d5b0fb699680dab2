//! Writes compact JSON with Go's escaping. The functions append to a buffer, so that a caller can
//! record the byte offset of each part.

use std::fmt::Write as _;

use serde_json::Value;

use crate::byte_set::ByteSet;

/// The order in which the fields of objects are written.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Order {
    /// In the order in which the value holds them.
    Kept,
    /// Sorted by name.
    Sorted,
}

/// The bytes that may start an escaped character. 0xE2 starts U+2028 and U+2029.
static MAY_BE_ESCAPED: ByteSet =
    crate::byte_set!(..b' ' | b'"' | b'\\' | b'<' | b'>' | b'&' | 0xE2);

/// Appends a value as JSON.
pub fn push_value(out: &mut String, value: &Value, order: Order) {
    match value {
        Value::Null => out.push_str("null"),
        Value::Bool(flag) => out.push_str(if *flag { "true" } else { "false" }),
        Value::Number(number) => write!(out, "{number}").unwrap_or_default(),
        Value::String(text) => push_string(out, text),
        Value::Array(items) => push_array(out, items, |out, _, item| push_value(out, item, order)),
        Value::Object(fields) if fields.is_empty() => out.push_str("{}"),
        Value::Object(fields) => {
            push_object(out, fields.iter(), order, |out, _, field| push_value(out, field, order));
        }
    }
}

/// Appends an array. `push_item` is given each index and item, and appends the item.
pub fn push_array(
    out: &mut String,
    items: &[Value],
    mut push_item: impl FnMut(&mut String, usize, &Value),
) {
    out.push('[');
    for (index, item) in items.iter().enumerate() {
        if index > 0 {
            out.push(',');
        }
        push_item(out, index, item);
    }
    out.push(']');
}

/// Appends an object. `push_field` is given each name and value, and appends the value.
pub fn push_object<'v>(
    out: &mut String,
    fields: impl Iterator<Item = (&'v String, &'v Value)> + Clone,
    order: Order,
    mut push_field: impl FnMut(&mut String, &str, &Value),
) {
    out.push('{');
    let push = |(index, (name, field)): (usize, (&String, &Value))| {
        if index > 0 {
            out.push(',');
        }
        push_string(out, name);
        out.push(':');
        push_field(out, name, field);
    };

    if order == Order::Kept || fields.clone().is_sorted_by_key(|(name, _)| name) {
        fields.enumerate().for_each(push);
    } else {
        let mut fields: Vec<_> = fields.collect();
        fields.sort_unstable_by_key(|(name, _)| *name);
        fields.into_iter().enumerate().for_each(push);
    }
    out.push('}');
}

/// Appends a string, quoted and escaped.
pub fn push_string(out: &mut String, mut text: &str) {
    // Reserve extra room for escapes and later output, so that a long string is not reallocated.
    out.reserve(text.len() + text.len() / 8);
    out.push('"');

    while let Some(at) = MAY_BE_ESCAPED.find(text.as_bytes()) {
        out.push_str(&text[..at]);
        let mut rest = text[at..].chars();
        match rest.next() {
            Some('"') => out.push_str("\\\""),
            Some('\\') => out.push_str("\\\\"),
            Some('\u{8}') => out.push_str("\\b"),
            Some('\u{c}') => out.push_str("\\f"),
            Some('\n') => out.push_str("\\n"),
            Some('\r') => out.push_str("\\r"),
            Some('\t') => out.push_str("\\t"),
            Some(escaped @ (..' ' | '<' | '>' | '&' | '\u{2028}' | '\u{2029}')) => {
                out.push_str("\\u");
                let digits = [12, 8, 4, 0].map(|shift| (u32::from(escaped) >> shift) & 0xf);
                out.extend(digits.into_iter().filter_map(|digit| char::from_digit(digit, 16)));
            }
            plain => out.extend(plain),
        }
        text = rest.as_str();
    }

    out.push_str(text);
    out.push('"');
}
