//! Query strings, and percent-encoding in paths and header keys, as Go's `net/url` reads them.
//!
//! Results borrow from the input unless it contains an escape, such as `%2F` or a query's `+`.

pub(crate) mod parameters;

use std::borrow::Cow;

pub use parameters::Query;

/// A `%` that is not followed by two hexadecimal digits.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
#[error("a percent sign is not followed by two hexadecimal digits")]
pub struct BadEscape;

/// How `+` is decoded.
#[derive(Clone, Copy, PartialEq, Eq)]
enum PlusMeans {
    Itself,
    Space,
}

/// Decodes a path, or a part of one. Bytes that are not UTF-8 become U+FFFD.
///
/// # Errors
/// [`BadEscape`] if a `%` is not followed by two hexadecimal digits.
pub fn decode_path(text: &str) -> Result<Cow<'_, str>, BadEscape> {
    decode(text, PlusMeans::Itself)
}

/// The parameters of a query string, in order. As in kube-apiserver, a pair that contains a `;` or
/// a bad escape is silently dropped.
pub fn pairs(query: &str) -> impl Iterator<Item = (Cow<'_, str>, Cow<'_, str>)> {
    query.split('&').filter(|pair| !pair.is_empty() && !pair.contains(';')).filter_map(|pair| {
        let (key, value) = pair.split_once('=').unwrap_or((pair, ""));
        Some((decode(key, PlusMeans::Space).ok()?, decode(value, PlusMeans::Space).ok()?))
    })
}

/// The first value of the parameter `name`.
#[must_use]
pub fn first<'q>(query: &'q str, name: &str) -> Option<Cow<'q, str>> {
    pairs(query).find(|(key, _)| key == name).map(|(_, value)| value)
}

/// Reads the value of a boolean parameter: `0` and `false`, in any letter case, are false.
/// Everything else is true, even the empty string.
#[must_use]
pub fn is_true(value: &str) -> bool {
    value != "0" && !value.eq_ignore_ascii_case("false")
}

fn decode(text: &str, plus: PlusMeans) -> Result<Cow<'_, str>, BadEscape> {
    let is_special = |byte: &u8| *byte == b'%' || (*byte == b'+' && plus == PlusMeans::Space);
    if !text.as_bytes().iter().any(is_special) {
        return Ok(Cow::Borrowed(text));
    }

    let mut bytes = text.bytes();
    let mut decoded = Vec::with_capacity(text.len());
    while let Some(byte) = bytes.next() {
        decoded.push(match byte {
            b'%' => {
                let high = bytes.next().and_then(hex_digit).ok_or(BadEscape)?;
                let low = bytes.next().and_then(hex_digit).ok_or(BadEscape)?;
                high << 4 | low
            }
            b'+' if plus == PlusMeans::Space => b' ',
            other => other,
        });
    }
    Ok(Cow::Owned(match String::from_utf8(decoded) {
        Ok(text) => text,
        Err(error) => String::from_utf8_lossy(error.as_bytes()).into_owned(),
    }))
}

fn hex_digit(byte: u8) -> Option<u8> {
    match byte {
        b'0'..=b'9' => Some(byte - b'0'),
        b'a'..=b'f' => Some(byte - b'a' + 10),
        b'A'..=b'F' => Some(byte - b'A' + 10),
        _ => None,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn paths_are_unescaped_and_keep_plus_signs() {
        assert_eq!(decode_path("/a%2fb+c").unwrap(), "/a/b+c");
        assert_eq!(decode_path("%ff").unwrap(), "\u{fffd}");
    }

    #[test]
    fn cut_off_and_wrong_escapes_are_errors() {
        for text in ["%", "%4", "%4g", "a%zz"] {
            assert_eq!(decode_path(text), Err(BadEscape), "{text}");
        }
    }

    #[test]
    fn the_first_value_counts_and_is_borrowed_unless_escaped() {
        assert!(matches!(first("a=%zz&a=1&a=2", "a"), Some(Cow::Borrowed("1"))));
        assert_eq!(first("%61=%31", "a").as_deref(), Some("1"));
        assert_eq!(first("a=1", "b"), None);
    }

    #[test]
    fn bad_pairs_of_a_query_are_dropped() {
        let found: Vec<_> = pairs("a=1+2&b=%zz&c;d=1&&e&=f").collect();
        let expected = [("a", "1 2"), ("e", ""), ("", "f")];
        assert_eq!(found, expected.map(|(k, v)| (Cow::from(k), Cow::from(v))));
    }
}
