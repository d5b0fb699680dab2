//! Copies the text of a value that a streaming JSON parser skips.
//!
//! `serde_json`'s `RawValue` does the same, but refuses an object whose first key is
//! `$serde_json::private::RawValue`. A logged object may contain that key.

use std::cell::{Cell, RefCell};
use std::io::{self, BufReader, Bytes, Read};

use serde::Deserialize as _;
use serde::de::{DeserializeSeed, Deserializer, Error as _, IgnoredAny};

/// The bytes that a parser takes from its [`RecordedReader`]. As a seed, it gives the text of the
/// next item of a list, or of the next value of an object.
#[derive(Default)]
pub(super) struct Recording {
    latest: Cell<u8>,
    /// Set while a value is skipped.
    bytes: RefCell<Option<Vec<u8>>>,
}

/// Gives one byte at a time, so that the recording is never ahead of the parser.
pub(super) struct RecordedReader<'r, R> {
    input: Bytes<BufReader<R>>,
    recording: &'r Recording,
}

impl Recording {
    pub(super) fn reader<R: Read>(&self, input: R) -> RecordedReader<'_, R> {
        RecordedReader { input: BufReader::new(input).bytes(), recording: self }
    }
}

impl<R: Read> Read for RecordedReader<'_, R> {
    #[inline]
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        let Some(first) = buffer.first_mut() else { return Ok(0) };
        let Some(byte) = self.input.next().transpose()? else { return Ok(0) };
        *first = byte;
        self.recording.latest.set(byte);
        if let Some(bytes) = &mut *self.recording.bytes.borrow_mut() {
            bytes.push(byte);
        }
        Ok(1)
    }
}

impl<'de> DeserializeSeed<'de> for &Recording {
    type Value = String;

    fn deserialize<D: Deserializer<'de>>(self, deserializer: D) -> Result<String, D::Error> {
        // The parser has already taken an item's first byte, or the colon before a member's value.
        self.bytes.replace(Some(vec![self.latest.get()]));
        let skipped = IgnoredAny::deserialize(deserializer);
        let bytes = self.bytes.take().unwrap_or_default();
        skipped?;

        let text = str::from_utf8(&bytes).map_err(D::Error::custom)?;
        let text = text.trim_start_matches(':').trim_ascii();
        // To find the end of a number, the parser has also taken the byte after it.
        let is_nested = text.starts_with(['{', '[']);
        Ok(if is_nested { text } else { text.trim_end_matches([',', ']', '}']) }.to_owned())
    }
}
