//! JSON in one line, as kube-apiserver writes what others wrote.

use std::fmt::Write as _;

/// JSON text without the space between its parts, with `<`, `>`, `&`, U+2028 and U+2029 escaped.
/// What is no JSON comes out with less space in it.
pub(crate) fn compact(text: &str) -> String {
    let mut out = String::with_capacity(text.len() + 16);
    let (mut in_text, mut escaped) = (false, false);
    for c in text.chars() {
        match c {
            ' ' | '\t' | '\n' | '\r' if !in_text => continue,
            '<' | '>' | '&' | '\u{2028}' | '\u{2029}' => {
                // Writing to a String cannot fail.
                let _written = write!(out, "\\u{:04x}", u32::from(c));
            }
            _ => out.push(c),
        }
        if in_text {
            in_text = escaped || c != '"';
            escaped = !escaped && c == '\\';
        } else {
            in_text = c == '"';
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
    fn space_in_texts_stays_and_other_space_goes() {
        let text = "{ \"a b\" :\n[1, \"\\\" c \\\\\", \"<&>\"] }";
        assert_eq!(compact(text), r#"{"a b":[1,"\" c \\","\u003c\u0026\u003e"]}"#);
    }

    proptest! {
        #[test]
        fn what_is_said_stays_the_same(text in any::<String>(), number in any::<i64>()) {
            let value = serde_json::json!({ text.clone(): [text, number, null] });
            let compacted = compact(&serde_json::to_string_pretty(&value).unwrap());
            let left = compacted.contains(['<', '>', '&', '\n', '\u{2028}']);
            prop_assert!(!left, "{}", compacted);
            prop_assert_eq!(serde_json::from_str::<Value>(&compacted).unwrap(), value);
        }
    }
}
