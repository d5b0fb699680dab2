//! Converts UTF-16 and UTF-32 to UTF-8 as a stream.

use std::io::{self, Cursor, Read};

/// A multiple of 4, so that a chunk never splits a UTF-16 or UTF-32 code unit.
const CHUNK_BYTES: u64 = 64 << 10;
const UTF_16_LE: &[u8] = b"\xff\xfe";
const UTF_16_BE: &[u8] = b"\xfe\xff";

/// Detects the encoding from a text's first bytes, and returns its byte order mark; `None` for
/// UTF-8.
pub(super) fn mark(head: &[u8]) -> Option<&'static [u8]> {
    match head {
        [0xff, 0xfe, 0, 0, ..] | [1..0x80, 0, 0, 0, ..] => Some(b"\xff\xfe\0\0"),
        [0, 0, 0xfe, 0xff, ..] | [0, 0, 0, 1..0x80, ..] => Some(b"\0\0\xfe\xff"),
        [0xff, 0xfe, ..] | [1..0x80, 0, _, 0, ..] => Some(UTF_16_LE),
        [0xfe, 0xff, ..] | [0, 1..0x80, 0, ..] => Some(UTF_16_BE),
        _ => None,
    }
}

pub(super) struct Utf8Reader<R> {
    input: R,
    mark: &'static [u8],
    chunk: Cursor<String>,
}

impl<R: Read> Utf8Reader<R> {
    pub(super) fn new(input: R, mark: &'static [u8]) -> Self {
        Self { input, mark, chunk: Cursor::default() }
    }

    /// Reads and converts the next chunk; `None` at the end of the input.
    fn next_chunk(&mut self) -> io::Result<Option<String>> {
        // Prepend the byte order mark, which tells the decoder the encoding. Prepend it twice,
        // because a single UTF-16 mark followed by a NUL would look like the UTF-32 mark.
        let mut bytes = self.mark.repeat(2);
        if self.input.by_ref().take(CHUNK_BYTES).read_to_end(&mut bytes)? == 0 {
            return Ok(None);
        }
        // If the chunk ends with a high surrogate, read the low surrogate too.
        if let (UTF_16_LE, [.., 0xd8..0xdc]) | (UTF_16_BE, [.., 0xd8..0xdc, _]) =
            (self.mark, bytes.as_slice())
        {
            self.input.by_ref().take(2).read_to_end(&mut bytes)?;
        }
        Ok(Some(api::text::decode_lossy(&bytes).into_owned()))
    }
}

impl<R: Read> Read for Utf8Reader<R> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        while self.chunk.position() == self.chunk.get_ref().len() as u64 {
            let Some(chunk) = self.next_chunk()? else { return Ok(0) };
            self.chunk = Cursor::new(chunk);
        }
        self.chunk.read(buffer)
    }
}
