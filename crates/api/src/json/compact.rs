//! Compacts and escapes JSON text as Go does. Key order, repeated keys and numbers stay as they are.

use serde::Serialize;

/// For each byte, whether [`compact`] must look at it. 0xE2 is the first byte of U+2028 and U+2029.
static IS_SPECIAL: [bool; 256] = {
    let mut table = [false; 256];
    let mut special: &[u8] = b"\"\\ \t\n\r<>&\xE2";
    while let [byte, rest @ ..] = special {
        table[*byte as usize] = true;
        special = rest;
    }
    table
};

/// Removes whitespace outside strings, and escapes `<`, `>`, `&`, U+2028 and U+2029. The input is
/// not validated.
#[must_use]
pub fn compact(text: &str) -> String {
    let bytes = text.as_bytes();
    let mut out = String::with_capacity(text.len() + 16);
    let mut in_string = false;
    // The text between two changes is copied in one piece.
    let mut copied = 0;
    let mut at = 0;

    loop {
        while at < bytes.len() && !IS_SPECIAL[usize::from(bytes[at])] {
            at += 1;
        }
        let Some(byte) = bytes.get(at) else { return out + &text[copied..] };

        let mut change = None;
        match byte {
            b'"' => in_string = !in_string,
            b'\\' => at += 1,
            b' ' | b'\t' | b'\n' | b'\r' if in_string => {}
            b' ' | b'\t' | b'\n' | b'\r' => change = Some(("", 1)),
            _ => change = escape_first(&text[at..]),
        }
        if let Some((replacement, length)) = change {
            out.push_str(&text[copied..at]);
            out.push_str(replacement);
            copied = at + length;
        }
        at += 1;
    }
}

/// Compact JSON, as Go's `json.Marshal` writes it.
#[must_use]
pub fn to_string(value: &impl Serialize) -> String {
    // Our maps have only string keys, so this cannot fail.
    compact(&serde_json::to_string(value).unwrap_or_default())
}

/// The JSON escape that Go writes for an HTML-sensitive character; `None` for other characters.
#[inline]
#[must_use]
pub fn html_escape(character: char) -> Option<&'static str> {
    match character {
        '<' => Some("\\u003c"),
        '>' => Some("\\u003e"),
        '&' => Some("\\u0026"),
        '\u{2028}' => Some("\\u2028"),
        '\u{2029}' => Some("\\u2029"),
        _ => None,
    }
}

/// The escape for the text's first character, if it needs one, and that character's length.
fn escape_first(text: &str) -> Option<(&'static str, usize)> {
    let first = text.chars().next()?;
    Some((html_escape(first)?, first.len_utf8()))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::json::{Order, push_value};

    #[test]
    fn whitespace_is_removed_only_outside_strings() {
        let text = "{ \"a b\" :\n[1, \"\\\" c \\\\\", \"<&>\"] }";
        assert_eq!(compact(text), r#"{"a b":[1,"\" c \\","\u003c\u0026\u003e"]}"#);
    }

    #[test]
    fn line_separators_are_escaped_but_not_the_characters_beside_them() {
        let text = "\"\u{2027}\u{2028}\u{2029}\u{20ac}\\\\<\"";
        assert_eq!(compact(text), "\"\u{2027}\\u2028\\u2029\u{20ac}\\\\\\u003c\"");
    }

    #[test]
    fn a_value_is_written_as_by_the_writer_of_values() {
        let characters =
            Vec::from_iter(('\0'..='\u{80}').chain(['é', '\u{2028}', '\u{2029}', '€']));
        for first in &characters {
            let text = String::from_iter(characters.iter().flat_map(|second| [first, second]));
            let value = serde_json::json!({ &text: [text, -1, null] });
            let mut expected = String::new();
            push_value(&mut expected, &value, Order::Kept);
            assert_eq!(compact(&format!("{value:#}")), expected);
            assert_eq!(to_string(&value), expected);
        }
    }
}
