//! Decodes text files, and escapes text for safe printing.
//!
//! The server and the commands share this decoder, so that they handle byte order marks and UTF-16
//! in the same way.

use std::borrow::Cow;
use std::fs::File;
use std::io::{self, Read as _};
use std::path::Path;

use crate::quote::go_quote;

/// The size limit for a file of certificates, keys, tokens or configuration.
pub const FILE_BYTES_MAX: u64 = 64 << 20;

const BYTE_ORDER_MARK: char = '\u{feff}';

/// Bytes that are invalid in the file's encoding.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("line {line}: invalid {encoding}: save the file as UTF-8")]
#[non_exhaustive]
pub struct EncodingError {
    /// The line of the first invalid byte, counted from 1.
    pub line: usize,
    /// The encoding that was detected from the file's first bytes.
    pub encoding: &'static str,
}

/// Decodes UTF-8, UTF-16 or UTF-32, and removes the byte order mark. UTF-16 and UTF-32 are detected
/// by that mark, or by the zero bytes among the first four bytes.
///
/// # Errors
///
/// [`EncodingError`] if the bytes are invalid in the detected encoding.
pub fn decode(bytes: &[u8]) -> Result<Cow<'_, str>, EncodingError> {
    match transcode(bytes) {
        (text, None) => Ok(text),
        (_, Some(error)) => Err(error),
    }
}

/// Like [`decode`], but replaces invalid bytes with U+FFFD. Use it for formats that ignore the text
/// around their content.
#[must_use]
pub fn decode_lossy(bytes: &[u8]) -> Cow<'_, str> {
    transcode(bytes).0
}

fn transcode(bytes: &[u8]) -> (Cow<'_, str>, Option<EncodingError>) {
    let (text, error) = match bytes {
        [0xff, 0xfe, 0, 0, ..] | [1..0x80, 0, 0, 0, ..] => utf_32(bytes, u32::from_le_bytes),
        [0, 0, 0xfe, 0xff, ..] | [0, 0, 0, 1..0x80, ..] => utf_32(bytes, u32::from_be_bytes),
        [0xff, 0xfe, ..] | [1..0x80, 0, _, 0, ..] => utf_16(bytes, u16::from_le_bytes),
        [0xfe, 0xff, ..] | [0, 1..0x80, 0, ..] => utf_16(bytes, u16::from_be_bytes),
        _ => return utf_8(bytes.strip_prefix(b"\xef\xbb\xbf").unwrap_or(bytes)),
    };
    (text.trim_start_matches(BYTE_ORDER_MARK).to_owned().into(), error)
}

fn utf_8(bytes: &[u8]) -> (Cow<'_, str>, Option<EncodingError>) {
    match std::str::from_utf8(bytes) {
        Ok(text) => (text.trim_start_matches(BYTE_ORDER_MARK).into(), None),
        Err(error) => {
            let line = bytes[..error.valid_up_to()].split(|byte| *byte == b'\n').count();
            (String::from_utf8_lossy(bytes), Some(EncodingError { line, encoding: "UTF-8" }))
        }
    }
}

fn utf_16(bytes: &[u8], unit: fn([u8; 2]) -> u16) -> (String, Option<EncodingError>) {
    let (units, rest) = bytes.as_chunks();
    collect(char::decode_utf16(units.iter().copied().map(unit)).map(Result::ok), rest, "UTF-16")
}

fn utf_32(bytes: &[u8], unit: fn([u8; 4]) -> u32) -> (String, Option<EncodingError>) {
    let (units, rest) = bytes.as_chunks();
    collect(units.iter().copied().map(unit).map(char::from_u32), rest, "UTF-32")
}

/// Collects decoded characters, with U+FFFD for each invalid one, and returns the first error.
/// `rest` holds the bytes of an incomplete last code unit, which counts as invalid.
fn collect(
    characters: impl Iterator<Item = Option<char>>,
    rest: &[u8],
    encoding: &'static str,
) -> (String, Option<EncodingError>) {
    let mut text = String::new();
    let mut error = None;
    for character in characters.chain(rest.first().map(|_| None)) {
        if character.is_none() && error.is_none() {
            error = Some(EncodingError { line: text.split('\n').count(), encoding });
        }
        text.push(character.unwrap_or(char::REPLACEMENT_CHARACTER));
    }
    (text, error)
}

/// Replaces CRLF and CR line endings with LF.
#[must_use]
pub fn with_line_feeds(text: Cow<'_, str>) -> Cow<'_, str> {
    if text.contains('\r') { text.replace("\r\n", "\n").replace('\r', "\n").into() } else { text }
}

/// Reads a file of at most [`FILE_BYTES_MAX`] bytes.
///
/// # Errors
///
/// The file cannot be read, or is too large.
pub fn read_bytes(path: &Path) -> io::Result<Vec<u8>> {
    let mut bytes = Vec::new();
    File::open(path)?.take(FILE_BYTES_MAX + 1).read_to_end(&mut bytes)?;
    if bytes.len() as u64 > FILE_BYTES_MAX {
        let why = format!("the file is larger than the limit of {} MiB", FILE_BYTES_MAX >> 20);
        return Err(io::Error::new(io::ErrorKind::FileTooLarge, why));
    }
    Ok(bytes)
}

/// Reads and decodes a text file, and converts its line endings to LF.
///
/// # Errors
///
/// The errors of [`read_bytes`] and [`decode`].
pub fn read(path: &Path) -> io::Result<String> {
    let bytes = read_bytes(path)?;
    let text = decode(&bytes).map_err(|error| io::Error::new(io::ErrorKind::InvalidData, error))?;
    Ok(with_line_feeds(text).into_owned())
}

/// Makes text safe to print on one line: line breaks, control characters and bidirectional
/// overrides get Go's escapes.
#[must_use]
pub fn printable(text: &str) -> Cow<'_, str> {
    let controls = |character: char| {
        character.is_control()
            || matches!(character, '\u{2028}'..='\u{202e}' | '\u{2066}'..='\u{2069}')
            || matches!(character, '\u{fffe}' | '\u{ffff}')
    };
    if !text.contains(controls) {
        return text.into();
    }

    let mut escaped = String::with_capacity(text.len());
    for character in text.chars() {
        if controls(character) {
            escaped.push_str(go_quote(&character.to_string()).trim_matches('"'));
        } else {
            escaped.push(character);
        }
    }
    escaped.into()
}

#[cfg(test)]
mod tests {
    use super::*;

    const TEXT: &str = "a: \u{e4}\nb: \u{1f600}\n";

    #[test]
    fn every_encoding_reads_like_utf_8_with_or_without_its_mark() {
        for text in [TEXT.to_owned(), format!("\u{feff}{TEXT}")] {
            let units = || text.chars().map(u32::from);
            let saved: [Vec<u8>; 5] = [
                text.clone().into_bytes(),
                text.encode_utf16().flat_map(u16::to_le_bytes).collect(),
                text.encode_utf16().flat_map(u16::to_be_bytes).collect(),
                units().flat_map(u32::to_le_bytes).collect(),
                units().flat_map(u32::to_be_bytes).collect(),
            ];
            for bytes in saved {
                assert_eq!(decode(&bytes).unwrap(), TEXT, "{bytes:?}");
            }
        }
    }

    #[test]
    fn an_invalid_byte_is_reported_with_its_line() {
        let error = decode(b"a\nb\xe9\n").unwrap_err();
        assert_eq!(error.to_string(), "line 2: invalid UTF-8: save the file as UTF-8");
        assert_eq!(decode_lossy(b"a\nb\xe9\n"), "a\nb\u{fffd}\n");
        let error = decode(b"\xff\xfea\0\n\0b").unwrap_err();
        assert_eq!((error.line, error.encoding), (2, "UTF-16"));
    }

    #[test]
    fn all_line_ends_become_line_feeds() {
        assert_eq!(with_line_feeds("a\r\nb\rc\n".into()), "a\nb\nc\n");
    }

    #[test]
    fn an_endless_file_is_rejected_with_the_limit() {
        let error = read(Path::new("/dev/zero")).unwrap_err();
        assert_eq!(error.to_string(), "the file is larger than the limit of 64 MiB");
    }

    #[test]
    fn control_characters_are_escaped_and_nothing_else() {
        assert_eq!(printable("a\n\x1b[31m\u{9b}\u{202e}"), r"a\n\x1b[31m\u009b\u202e");
        assert_eq!(printable("\"é\\\" \u{1f600}"), "\"é\\\" \u{1f600}");
    }
}
