//! Formatting of values in error messages.

use serde::Serialize;

/// Compact JSON with HTML-sensitive characters escaped, as Go's `json.Marshal` writes it.
#[must_use]
pub fn json(value: &impl Serialize) -> String {
    // Our maps have only string keys, so this cannot fail.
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

/// The JSON escape that Go writes for an HTML-sensitive character; `None` for other characters.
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
    fn json_escapes_html_characters() {
        assert_eq!(json(&"x<y"), "\"x\\u003cy\"");
    }
}
