//! Decodes text, and escapes it for terminals and shells.
//!
//! Text is UTF-8, or UTF-16 with a byte order mark, as for kubectl. Only this module knows that.

use std::borrow::Cow;
use std::fs::File;
use std::io::{self, Cursor, Read};
use std::path::Path;

use encoding_rs::{Encoding, UTF_8};
use encoding_rs_io::DecodeReaderBytesBuilder;

use crate::quote::go_quote;

/// The size limit for a file of certificates, keys, tokens or configuration.
pub const FILE_BYTES_MAX: u64 = 64 << 20;

const BYTE_ORDER_MARK: char = '\u{feff}';

/// Why bytes cannot be decoded.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum EncodingError {
    /// Some bytes are invalid in the text's encoding.
    #[error("line {line}: invalid {encoding}: save the file as UTF-8")]
    Invalid {
        /// The line of the first invalid byte, counted from 1.
        line: usize,
        /// `UTF-8` or `UTF-16`.
        encoding: &'static str,
    },
    /// The text is in the named encoding, which kubectl rejects too.
    #[error("{0} is not supported: save the file as UTF-8")]
    Unsupported(&'static str),
}

impl From<EncodingError> for io::Error {
    fn from(error: EncodingError) -> Self {
        Self::new(io::ErrorKind::InvalidData, error)
    }
}

/// Decodes a file's text, without its leading byte order marks.
///
/// # Errors
///
/// [`EncodingError`]
pub fn decode(bytes: &[u8]) -> Result<Cow<'_, str>, EncodingError> {
    decode_body(bytes).map(without_marks)
}

/// Like [`decode`], but removes only the first byte order mark, as kube-apiserver does in a body.
///
/// # Errors
///
/// [`EncodingError`]
pub fn decode_body(bytes: &[u8]) -> Result<Cow<'_, str>, EncodingError> {
    let encoding = encoding_of(bytes)?;
    let (text, is_invalid) = encoding.decode_with_bom_removal(bytes);
    if !is_invalid {
        return Ok(text);
    }

    // This decoder stops at the first invalid byte. It needs room for one more character.
    let mut decoder = encoding.new_decoder_without_bom_handling();
    let mut valid = String::with_capacity(text.len() + 4);
    let _stop = decoder.decode_to_string_without_replacement(bytes, &mut valid, true);
    Err(EncodingError::Invalid {
        line: valid.split('\n').count(),
        encoding: if encoding == UTF_8 { "UTF-8" } else { "UTF-16" },
    })
}

/// Like [`decode`], but replaces invalid bytes with U+FFFD. Use it for formats that ignore the text
/// around their content.
///
/// # Errors
///
/// [`EncodingError::Unsupported`]
pub fn decode_lossy(bytes: &[u8]) -> Result<Cow<'_, str>, EncodingError> {
    let (text, _) = encoding_of(bytes)?.decode_without_bom_handling(bytes);
    Ok(without_marks(text))
}

/// Converts a stream to UTF-8, without its byte order mark. Invalid UTF-16 becomes U+FFFD, and UTF-8
/// passes unchecked.
///
/// # Errors
///
/// `input` cannot be read, or its encoding is [`EncodingError::Unsupported`].
pub fn decode_stream(mut input: impl Read) -> io::Result<impl Read> {
    let (head, _) = read_head(&mut input)?;
    let input = Cursor::new(head).chain(input);
    Ok(DecodeReaderBytesBuilder::new().utf8_passthru(true).strip_bom(true).build(input))
}

/// Like [`decode_stream`], for data that must not be changed in silence. UTF-16 is read at once,
/// because only then can it be checked.
///
/// # Errors
///
/// `input` cannot be read, or an [`EncodingError`].
pub fn decode_stream_strictly(mut input: impl Read) -> io::Result<impl Read> {
    let (mut head, encoding) = read_head(&mut input)?;
    if encoding != UTF_8 {
        input.read_to_end(&mut head)?;
        head = decode(&head)?.into_owned().into_bytes();
    }
    decode_stream(Cursor::new(head).chain(input))
}

/// Reads as much of a stream as is needed to tell its encoding.
fn read_head(input: impl Read) -> io::Result<(Vec<u8>, &'static Encoding)> {
    let mut head = Vec::new();
    input.take(4).read_to_end(&mut head)?;
    let encoding = encoding_of(&head)?;
    Ok((head, encoding))
}

/// The encoding that a text's byte order mark names, or else UTF-8. Two others are recognized by
/// their zero bytes only to name them, because a parser's error about them would not help.
fn encoding_of(bytes: &[u8]) -> Result<&'static Encoding, EncodingError> {
    match bytes {
        [0xff, 0xfe, 0, 0, ..]
        | [0, 0, 0xfe, 0xff, ..]
        | [1..0x80, 0, 0, 0, ..]
        | [0, 0, 0, 1..0x80, ..] => Err(EncodingError::Unsupported("UTF-32")),
        [1..0x80, 0, _, 0, ..] | [0, 1..0x80, 0, ..] => {
            Err(EncodingError::Unsupported("UTF-16 without a byte order mark"))
        }
        _ => Ok(Encoding::for_bom(bytes).map_or(UTF_8, |(encoding, _)| encoding)),
    }
}

/// Removes all leading byte order marks. Joined files have several if the first is otherwise empty.
fn without_marks(text: Cow<'_, str>) -> Cow<'_, str> {
    match text {
        Cow::Borrowed(text) => text.trim_start_matches(BYTE_ORDER_MARK).into(),
        Cow::Owned(text) => text.trim_start_matches(BYTE_ORDER_MARK).to_owned().into(),
    }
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
    Ok(with_line_feeds(decode(&bytes)?).into_owned())
}

/// GitHub's runner obeys commands such as `##[warning]`, anywhere in a line. The bracket gets
/// the escape that `printable` gives a control character.
#[must_use]
pub fn without_log_commands(text: &str) -> String {
    text.replace("##[", r"##\x5b")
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

/// Quotes a word if needed, so that a POSIX shell reads it unchanged.
#[must_use]
pub fn shell_quote(word: &str) -> Cow<'_, str> {
    // A NUL is the only possible error.
    shlex::Quoter::new().allow_nul(true).quote(word).unwrap_or_default()
}

#[cfg(test)]
mod tests {
    use super::*;

    const TEXT: &str = "a: \u{e4}\nb: \u{1f600}\n";

    fn utf_16(text: &str) -> [Vec<u8>; 2] {
        [u16::to_le_bytes, u16::to_be_bytes]
            .map(|unit| text.encode_utf16().flat_map(unit).collect())
    }

    fn utf_32(text: &str) -> [Vec<u8>; 2] {
        [u32::to_le_bytes, u32::to_be_bytes]
            .map(|unit| text.chars().map(u32::from).flat_map(unit).collect())
    }

    fn streamed(bytes: &[u8]) -> io::Result<String> {
        io::read_to_string(decode_stream(bytes)?)
    }

    #[test]
    fn utf_8_and_marked_utf_16_read_the_same() {
        let marked = format!("\u{feff}{TEXT}");
        for bytes in utf_16(&marked).into_iter().chain([TEXT.into(), marked.into()]) {
            assert_eq!(decode(&bytes).unwrap(), TEXT, "{bytes:?}");
            assert_eq!(decode_lossy(&bytes).unwrap(), TEXT, "{bytes:?}");
            assert_eq!(streamed(&bytes).unwrap(), TEXT, "{bytes:?}");
        }
    }

    #[test]
    fn utf_32_and_unmarked_utf_16_are_rejected_by_name() {
        for (saved, name) in [
            (utf_32(TEXT), "UTF-32"),
            (utf_32(&format!("\u{feff}{TEXT}")), "UTF-32"),
            (utf_16(TEXT), "UTF-16 without a byte order mark"),
        ] {
            let expected = format!("{name} is not supported: save the file as UTF-8");
            for bytes in saved {
                assert_eq!(decode(&bytes).unwrap_err().to_string(), expected);
                assert_eq!(decode_lossy(&bytes).unwrap_err().to_string(), expected);
                assert_eq!(streamed(&bytes).unwrap_err().to_string(), expected);
            }
        }
    }

    #[test]
    fn joined_files_lose_only_their_leading_marks() {
        let joined = "\u{feff}\u{feff}a\n\u{feff}b\n";
        for bytes in utf_16(joined).into_iter().chain([joined.into()]) {
            assert_eq!(decode(&bytes).unwrap(), "a\n\u{feff}b\n", "{bytes:?}");
            assert_eq!(decode_body(&bytes).unwrap(), "\u{feff}a\n\u{feff}b\n", "{bytes:?}");
        }
    }

    #[test]
    fn a_stream_may_be_shorter_than_a_mark() {
        for text in ["", "a", "ab"] {
            assert_eq!(streamed(text.as_bytes()).unwrap(), text);
        }
    }

    #[test]
    fn an_invalid_byte_is_reported_with_its_line() {
        let error = decode(b"a\nb\xe9\n").unwrap_err();
        assert_eq!(error.to_string(), "line 2: invalid UTF-8: save the file as UTF-8");
        assert_eq!(decode_lossy(b"a\nb\xe9\n").unwrap(), "a\nb\u{fffd}\n");
        let error = decode(b"\xff\xfea\0\n\0b").unwrap_err();
        assert_eq!(error, EncodingError::Invalid { line: 2, encoding: "UTF-16" });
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
