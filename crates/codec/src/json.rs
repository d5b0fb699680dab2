//! Writes JSON with kube-apiserver's escapes for `<`, `>`, `&`, U+2028 and U+2029.

pub(crate) mod projection;
mod reader;

use std::io;

use api::json::html_escape;
use serde::Serialize;
use serde_json::ser::{CharEscape, CompactFormatter, Formatter, PrettyFormatter, Serializer};

pub use projection::Projection;
pub(crate) use reader::{JsonReader, Text};

/// Compact JSON without a newline at the end.
#[must_use]
pub fn to_vec(value: &impl Serialize) -> Vec<u8> {
    write(value, HtmlEscapingFormatter(CompactFormatter))
}

/// JSON indented by two spaces, without a newline at the end.
#[must_use]
pub fn to_vec_pretty(value: &impl Serialize) -> Vec<u8> {
    write(value, HtmlEscapingFormatter(PrettyFormatter::with_indent(b"  ")))
}

fn write(value: &impl Serialize, formatter: impl Formatter) -> Vec<u8> {
    let mut out = Vec::with_capacity(256);
    // Writing to memory cannot fail, and all map keys are strings.
    let written = value.serialize(&mut Serializer::with_formatter(&mut out, formatter));
    debug_assert!(written.is_ok(), "{written:?}");
    out
}

/// A formatter that also escapes `<`, `>`, `&`, U+2028 and U+2029, as Go's JSON encoder does.
struct HtmlEscapingFormatter<F>(F);

macro_rules! delegate {
    ($($name:ident($($argument:ident: $type:ty),*)),* $(,)?) => {$(
        fn $name<W: ?Sized + io::Write>(&mut self, writer: &mut W, $($argument: $type),*) -> io::Result<()> {
            self.0.$name(writer, $($argument),*)
        }
    )*};
}

impl<F: Formatter> Formatter for HtmlEscapingFormatter<F> {
    delegate! {
        begin_array(), end_array(), begin_array_value(first: bool), end_array_value(),
        begin_object(), end_object(), begin_object_key(first: bool), end_object_key(),
        begin_object_value(), end_object_value(), write_char_escape(escape: CharEscape),
    }

    fn write_string_fragment<W: ?Sized + io::Write>(
        &mut self,
        writer: &mut W,
        fragment: &str,
    ) -> io::Result<()> {
        let mut rest = fragment;
        while let Some((at, escape, length)) = next_escape(rest) {
            writer.write_all(&rest.as_bytes()[..at])?;
            writer.write_all(escape)?;
            rest = &rest[at + length..];
        }
        writer.write_all(rest.as_bytes())
    }
}

/// The first character to escape: its offset, its escape sequence and its length in bytes.
fn next_escape(text: &str) -> Option<(usize, &'static [u8], usize)> {
    // Fast path: most strings need no escape. 0xE2 is the first byte of U+2028 and U+2029.
    if !text.bytes().any(|byte| matches!(byte, b'<' | b'>' | b'&' | 0xE2)) {
        return None;
    }
    text.char_indices().find_map(|(at, character)| {
        Some((at, html_escape(character)?.as_bytes(), character.len_utf8()))
    })
}

/// The nesting depth of a value; JSON parsers reject values that are too deep.
pub fn levels(value: &serde_json::Value) -> usize {
    match value {
        serde_json::Value::Array(items) => 1 + items.iter().map(levels).max().unwrap_or_default(),
        serde_json::Value::Object(members) => {
            1 + members.values().map(levels).max().unwrap_or_default()
        }
        _ => 0,
    }
}

/// A float as it is read back from the JSON that Go writes: a whole one is an integer. `None` if it
/// is not finite.
#[must_use]
pub fn round_trip(number: f64) -> Option<serde_json::Number> {
    let digits = number.to_string();
    let whole = digits.parse::<i64>().map(Into::into);
    let whole = whole.or_else(|_| digits.parse::<u64>().map(Into::into));
    whole.ok().or_else(|| serde_json::Number::from_f64(number))
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn html_characters_are_escaped() {
        let text = to_vec(&json!({"a<b": "x>y & \"z\" \u{2028}"}));
        assert_eq!(
            String::from_utf8(text).unwrap(),
            r#"{"a\u003cb":"x\u003ey \u0026 \"z\" \u2028"}"#
        );
    }

    #[test]
    fn pretty_text_is_indented_by_two_spaces() {
        let text = to_vec_pretty(&json!({"a": [], "b": {"c": 1}}));
        assert_eq!(
            String::from_utf8(text).unwrap(),
            "{\n  \"a\": [],\n  \"b\": {\n    \"c\": 1\n  }\n}"
        );
    }
}
