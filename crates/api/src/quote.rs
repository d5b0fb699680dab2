//! Strings and floats as Go formats them in messages.

use std::fmt::Write as _;

/// Text in double quotes, escaped as in Go source.
#[must_use]
pub fn go_quote(text: &str) -> String {
    let mut out = String::with_capacity(text.len() + 2);
    out.push('"');
    for character in text.chars() {
        match character {
            '"' => out.push_str("\\\""),
            '\\' => out.push_str("\\\\"),
            '\u{7}' => out.push_str("\\a"),
            '\u{8}' => out.push_str("\\b"),
            '\u{c}' => out.push_str("\\f"),
            '\n' => out.push_str("\\n"),
            '\r' => out.push_str("\\r"),
            '\t' => out.push_str("\\t"),
            '\u{b}' => out.push_str("\\v"),
            other if is_printable(other) => out.push(other),
            other => push_code(&mut out, u32::from(other)),
        }
    }
    out.push('"');
    out
}

/// The content of the quoted string with which `text` begins, still escaped.
#[must_use]
pub fn leading_string(text: &str) -> Option<&str> {
    let content = text.strip_prefix('"')?;
    Some(&content[..closing_quote(content)?])
}

/// The offset of the first double quote that is not escaped.
fn closing_quote(text: &str) -> Option<usize> {
    let mut is_escaped = false;
    text.bytes().position(|byte| {
        let closes = byte == b'"' && !is_escaped;
        is_escaped = byte == b'\\' && !is_escaped;
        closes
    })
}

fn push_code(out: &mut String, code: u32) {
    // Writing into a String cannot fail.
    let _written = match code {
        0..=0x7f => write!(out, "\\x{code:02x}"),
        0x80..=0xffff => write!(out, "\\u{code:04x}"),
        _ => write!(out, "\\U{code:08x}"),
    };
}

/// Whether a character is a letter, mark, number, punctuation mark, symbol or the plain space.
/// Combining marks outside the common ranges may count as unprintable.
#[must_use]
pub fn is_printable(character: char) -> bool {
    if matches!(character, ' '..='~') {
        return true;
    }
    let escaped = character.escape_debug().next() == Some('\\');
    !escaped || is_mark(character)
}

/// Whether a character is in one of the common ranges of combining marks. Go prints combining
/// marks, but Rust's `escape_debug` escapes them.
fn is_mark(character: char) -> bool {
    matches!(character,
        '\u{300}'..='\u{36f}' | '\u{483}'..='\u{489}' | '\u{591}'..='\u{5bd}' | '\u{610}'..='\u{61a}'
        | '\u{64b}'..='\u{65f}' | '\u{900}'..='\u{903}' | '\u{93a}'..='\u{94f}'
        | '\u{1ab0}'..='\u{1aff}' | '\u{1dc0}'..='\u{1dff}' | '\u{20d0}'..='\u{20f0}'
        | '\u{3099}' | '\u{309a}' | '\u{fe00}'..='\u{fe0f}' | '\u{fe20}'..='\u{fe2f}')
}

/// Numbers of at least ten to this power are printed with an exponent.
const GO_EXPONENT_MAX: i32 = 6;

/// A float as Go's `%v` prints it.
#[must_use]
pub fn go_float(number: f64) -> String {
    if number == 0.0 {
        return if number.is_sign_negative() { "-0" } else { "0" }.to_owned();
    }
    if !number.is_finite() {
        return if number.is_nan() {
            "NaN"
        } else if number > 0.0 {
            "+Inf"
        } else {
            "-Inf"
        }
        .to_owned();
    }

    let scientific = format!("{number:e}");
    let (digits, exponent) = scientific.split_once('e').unwrap_or((&scientific, "0"));
    let exponent: i32 = exponent.parse().unwrap_or(0);
    if (-4..GO_EXPONENT_MAX).contains(&exponent) {
        return number.to_string();
    }
    let sign = if exponent < 0 { '-' } else { '+' };
    format!("{digits}e{sign}{:02}", exponent.unsigned_abs())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn quoting_is_that_of_go_source() {
        assert_eq!(go_quote("a\"\\\n\u{7}\u{7f}\u{1}é x"), r#""a\"\\\n\a\x7f\x01é x""#);
        assert_eq!(go_quote("\u{200b}\u{a0}'e\u{301}"), "\"\\u200b\\u00a0'e\u{301}\"");
    }

    #[test]
    fn floats_are_printed_as_in_go() {
        for (number, text) in [
            (0.5, "0.5"),
            (100_000.0, "100000"),
            (1e21, "1e+21"),
            (12_345_678_901.0, "1.2345678901e+10"),
            (1.5e-7, "1.5e-07"),
            (3.0, "3"),
        ] {
            assert_eq!(go_float(number), text);
        }
    }
}
