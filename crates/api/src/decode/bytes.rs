//! Base64 for byte fields, with Go's error offsets.

use base64::Engine;
use base64::engine::DecodePaddingMode;
use base64::engine::general_purpose::{GeneralPurpose, GeneralPurposeConfig, STANDARD};

use crate::byte_set::ByteSet;

static NON_BASE64_DIGITS: ByteSet = {
    let mut table = [false; 256];
    let mut byte = 0;
    while byte < table.len() {
        table[byte] = !is_digit(byte as u8);
        byte += 1;
    }
    ByteSet(table)
};

/// A base64 decoder that ignores the unused bits of the last digit.
const LENIENT: GeneralPurpose = GeneralPurpose::new(
    &base64::alphabet::STANDARD,
    GeneralPurposeConfig::new()
        .with_decode_allow_trailing_bits(true)
        .with_decode_padding_mode(DecodePaddingMode::RequireCanonical),
);

/// Re-encodes base64 in canonical form. Line breaks are ignored.
///
/// # Errors
///
/// The byte offset at which the input is invalid.
pub fn canonical_base64(text: &str) -> Result<String, usize> {
    into_canonical(text.to_owned())
}

/// Decodes base64 as Go does, which ignores line breaks and the unused bits of the last digit.
///
/// # Errors
///
/// The byte offset at which the input is invalid.
pub fn decode_base64(text: &str) -> Result<Vec<u8>, usize> {
    STANDARD.decode(canonical_base64(text)?).map_err(|_| 0)
}

/// Like [`canonical`], but reuses the string.
pub(super) fn into_canonical(mut text: String) -> Result<String, usize> {
    // A complete group of four digits is already canonical, so usually only the padded last group
    // needs decoding.
    let digits = NON_BASE64_DIGITS.find(text.as_bytes()).unwrap_or(text.len());
    let start = digits - digits % 4;
    let mut rest = text.split_off(start).into_bytes();
    if let Some(at) = first_error_offset(&rest) {
        return Err(start + at);
    }
    rest.retain(|byte| !is_line_end(*byte));
    text.push_str(&encode(&LENIENT.decode(rest).map_err(|_| start)?));
    Ok(text)
}

pub(super) fn encode(bytes: &[u8]) -> String {
    STANDARD.encode(bytes)
}

fn is_line_end(byte: u8) -> bool {
    matches!(byte, b'\n' | b'\r')
}

const fn is_digit(byte: u8) -> bool {
    byte.is_ascii_alphanumeric() || matches!(byte, b'+' | b'/')
}

/// The offset of the first error, if any. Valid input consists of groups of four digits, and the
/// last group may end with one or two `=`.
fn first_error_offset(text: &[u8]) -> Option<usize> {
    let mut in_group = 0;
    for (at, &byte) in text.iter().enumerate() {
        if is_line_end(byte) {
            continue;
        }
        if is_digit(byte) {
            in_group = (in_group + 1) % 4;
        } else if byte == b'=' && in_group >= 2 {
            return padding_error_offset(text, at, in_group);
        } else {
            return Some(at);
        }
    }
    (in_group != 0).then(|| text.len() - in_group)
}

/// The offset of a padding error. The first `=` is at `at`, after `in_group` digits of its group.
fn padding_error_offset(text: &[u8], at: usize, in_group: usize) -> Option<usize> {
    let next = |from: usize| (from..text.len()).find(|&at| !is_line_end(text[at]));
    let end = if in_group == 2 {
        match next(at + 1) {
            None => return Some(text.len()),
            Some(second) if text[second] != b'=' => return Some(second - 1),
            Some(second) => second,
        }
    } else {
        at
    };
    next(end + 1)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn error_offsets_match_kube_apiservers() {
        let cases = [
            ("!!", 0),
            ("YQ=", 3),
            ("YQ", 0),
            ("Y Q=", 1),
            ("YWJjZ", 4),
            ("YQ==x", 4),
            ("YQ=x", 2),
            ("=", 0),
            ("Y===", 1),
        ];
        for (text, at) in cases {
            assert_eq!(canonical_base64(text), Err(at), "{text:?}");
            assert_eq!(canonical_base64(&format!("YWJjYWJjYWJj{text}")), Err(12 + at), "{text:?}");
        }
    }

    #[test]
    fn bytes_are_written_in_one_form() {
        let cases = [("", ""), ("YQ==", "YQ=="), ("Y\nQ=\r\n=\n", "YQ=="), ("YR==", "YQ==")];
        for (text, canonical_text) in cases {
            assert_eq!(canonical_base64(text).as_deref(), Ok(canonical_text), "{text:?}");
            assert_eq!(
                canonical_base64(&format!("YWJj{text}")),
                Ok(format!("YWJj{canonical_text}"))
            );
        }
    }

    #[test]
    fn decoding_ignores_line_breaks_and_unused_bits() {
        assert_eq!(decode_base64("YWJj\r\nYR==\n"), Ok(b"abca".to_vec()));
        assert_eq!(decode_base64("YWJjYü=="), Err(5));
    }
}
