//! A fast path for YAML bodies that are plain JSON, as most server-side apply requests are. The
//! YAML parser is several times slower than the JSON parser.

use api::byte_set;
use api::byte_set::ByteSet;
use api::decode::{Tree, parse_json};

use super::limits::DEPTH_MAX;

/// A field name of this length fits YAML's limit of 1,024 characters per key, even if every
/// character is escaped.
const NAME_BYTES_MAX: usize = 160;

/// Quotes, backslashes, and all that is not printable ASCII.
static NOTABLE: ByteSet = byte_set!(b'"' | b'\\' | ..b' ' | 0x7f..);

/// Parses the text as JSON; `None` unless the YAML parser is sure to give the same result.
pub(super) fn read(text: &[u8]) -> Option<Tree> {
    let text = text.strip_suffix(b"\n").unwrap_or(text);
    let is_plain = text.starts_with(b"{") && str::from_utf8(text).is_ok_and(has_plain_characters);

    let mut tree = is_plain.then(|| parse_json(text))?.ok()?;
    sort(&mut tree, 1).then_some(tree)
}

/// Whether YAML and JSON agree on each character and escape. The descriptions in a CRD often have
/// characters beyond ASCII, and its patterns have backslashes.
fn has_plain_characters(mut text: &str) -> bool {
    let mut is_in_string = false;
    while let Some(at) = NOTABLE.find(text.as_bytes()) {
        let (skipped, rest) = text.split_at(at);
        if !is_in_string && skipped.len() > 1 && skipped.contains(" :") {
            return false;
        }

        let mut rest = rest.chars();
        match rest.next() {
            Some('"') => is_in_string = !is_in_string,
            Some('\\') => match rest.as_str().as_bytes() {
                [b'/', ..] | [b'u', b'd' | b'D', ..] => return false,
                _ => _ = rest.next(),
            },
            // YAML reads U+2028 and U+2029 as line breaks.
            Some('\u{a0}'..='\u{2027}' | '\u{202a}'..='\u{d7ff}') => {}
            _ => return false,
        }
        text = rest.as_str();
    }
    !text.contains(" :")
}

/// Sorts fields as the YAML reader does. Returns `false` on anything that the YAML reader might
/// reject, report or read differently, such as duplicate keys and floats.
fn sort(tree: &mut Tree, depth: usize) -> bool {
    match tree {
        _ if depth >= DEPTH_MAX => false,
        Tree::Number(number) => number.is_i64(),
        Tree::List(items) => items.iter_mut().all(|item| sort(item, depth + 1)),
        Tree::Object(fields) => {
            fields.sort_unstable_by(|left, right| left.0.cmp(&right.0));
            fields.is_sorted_by(|left, right| left.0 < right.0)
                && fields
                    .iter_mut()
                    .all(|(name, field)| name.len() <= NAME_BYTES_MAX && sort(field, depth + 1))
        }
        Tree::Null | Tree::Bool(_) | Tree::String(_) => true,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn json_is_read_as_the_yaml_parser_reads_it_or_is_left_to_it() {
        for text in [
            r#"{"b":[1,-2,null,true,{}],"a":{"<<":{"y":"no"},"1":"0x1","":"~"}}"#,
            r#"{ "a": " x  # y: \" \\ \n \t \b \f \u003c \u0000 \u2028 " }"#,
            r#"{"é":"a : \" : ’ 語","z":"^\\/\\ud$"}"#,
            "{\"a\":\" \u{a0} \u{200b} \u{3000} \"}",
        ] {
            let as_yaml = crate::yaml::parse(format!("---\n{text}").as_bytes());
            assert_eq!(read(text.as_bytes()), Some(as_yaml.unwrap()), "{text}");
        }
        for text in [
            r#"{"a":1,"a":2}"#,
            r#"{"a":1.0}"#,
            r#"{"a":"\/"}"#,
            r#"{"a":"\ud83d\ude00"}"#,
            r#"{"a":"\\\/"}"#,
            r#"{"a\\" :1}"#,
            "{\"a\":\" \u{85} \"}",
            "{\"a\":\" \u{2028} \"}",
            "{\"a\":\"\u{feff}\"}",
            "{a: 1}",
            "{\"a\"\n:1}",
        ] {
            assert_eq!(read(text.as_bytes()), None, "{text}");
        }
    }
}
