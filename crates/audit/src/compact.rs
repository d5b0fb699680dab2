//! Compacts JSON as kube-apiserver does for embedded objects.

use validation::text::json_escape;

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
pub(crate) fn compact(text: &str) -> String {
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

/// The escape for the text's first character, if it needs one, and that character's length.
fn escape_first(text: &str) -> Option<(&'static str, usize)> {
    let first = text.chars().next()?;
    Some((json_escape(first)?, first.len_utf8()))
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;
    use serde_json::Value;

    use super::*;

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

    proptest! {
        #[test]
        fn compacting_preserves_the_value(text in any::<String>(), number in any::<i64>()) {
            let value = serde_json::json!({ text.clone(): [text, number, null] });
            let compacted = compact(&serde_json::to_string_pretty(&value).unwrap());
            let left = compacted.contains(['<', '>', '&', '\n', '\u{2028}']);
            prop_assert!(!left, "{}", compacted);
            prop_assert_eq!(serde_json::from_str::<Value>(&compacted).unwrap(), value);
        }
    }
}
