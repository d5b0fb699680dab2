//! Compacts JSON as kube-apiserver does for embedded objects.

use std::fmt::Write as _;

/// Removes whitespace outside strings, and escapes `<`, `>`, `&`, U+2028 and U+2029. The input is
/// not validated.
pub(crate) fn compact(text: &str) -> String {
    let mut out = String::with_capacity(text.len() + 16);
    let mut in_string = false;
    let mut escaped = false;
    for c in text.chars() {
        match c {
            ' ' | '\t' | '\n' | '\r' if !in_string => continue,
            '<' | '>' | '&' | '\u{2028}' | '\u{2029}' => {
                // Writing to a String cannot fail.
                let _written = write!(out, "\\u{:04x}", u32::from(c));
            }
            _ => out.push(c),
        }
        if in_string {
            in_string = escaped || c != '"';
            escaped = !escaped && c == '\\';
        } else {
            in_string = c == '"';
        }
    }
    out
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
