//! How values are written inside messages.

pub use api::quote::{go_quote, is_printable};
use serde::Serialize;

/// Compact JSON in which what could be HTML is escaped.
#[must_use]
pub fn json(value: &impl Serialize) -> String {
    // Our values have text keys only, so this cannot fail.
    let text = serde_json::to_string(value).unwrap_or_default();
    if !text.contains(['<', '>', '&', '\u{2028}', '\u{2029}']) {
        return text;
    }
    let mut out = String::with_capacity(text.len() + 16);
    for character in text.chars() {
        match json_escape(character) {
            Some(escape) => out.push_str(escape),
            None => out.push(character),
        }
    }
    out
}

/// What stands in JSON for a character that could be HTML.
#[must_use]
pub fn json_escape(character: char) -> Option<&'static str> {
    match character {
        '<' => Some("\\u003c"),
        '>' => Some("\\u003e"),
        '&' => Some("\\u0026"),
        '\u{2028}' => Some("\\u2028"),
        '\u{2029}' => Some("\\u2029"),
        _ => None,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn json_escapes_what_could_be_html() {
        assert_eq!(json(&"x<y"), "\"x\\u003cy\"");
    }
}
