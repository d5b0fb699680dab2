//! Compresses a body chunk by chunk into one gzip member (RFC 1952).
//!
//! Some data does not shrink, such as Helm's releases, which are compressed already. Trying costs
//! ten times as much as sending, so after such a chunk the next ones are stored as they are.

use std::io::{self, Write as _};

use flate2::write::DeflateEncoder;
use flate2::{Compression, Crc};
use tuning::Tunable;

/// The magic number, the method deflate, no flags, no time, fastest compression, unknown system.
const HEADER: [u8; 10] = [0x1f, 0x8b, 8, 0, 0, 0, 0, 0, 4, 255];
/// An empty stored block that is marked as the last (RFC 1951, 3.2.4).
const LAST_BLOCK: [u8; 5] = [1, 0, 0, 0xff, 0xff];
/// How many chunks are stored after one that shrank by less than a tenth.
const STORED_CHUNKS: Tunable = Tunable::new(7);

#[derive(Default)]
pub(super) struct Gzip {
    /// `None` after stored chunks, which it has not seen and so cannot refer back over.
    deflate: Option<DeflateEncoder<Vec<u8>>>,
    chunks_to_store: usize,
    checksum: Crc,
    has_header: bool,
}

impl Gzip {
    /// Appends the next chunk.
    pub(super) fn push(&mut self, chunk: &[u8], out: &mut Vec<u8>) -> io::Result<()> {
        if !std::mem::replace(&mut self.has_header, true) {
            out.extend(HEADER);
        }
        self.checksum.update(chunk);
        if self.chunks_to_store > 0 {
            self.chunks_to_store -= 1;
            push_stored(chunk, out);
            return Ok(());
        }
        let new = || DeflateEncoder::new(Vec::new(), Compression::fast());
        let deflate = self.deflate.get_or_insert_with(new);
        deflate.write_all(chunk)?;
        // This ends the block at a whole byte, so that any block can follow.
        deflate.flush()?;
        let compressed_bytes = deflate.get_ref().len();
        out.append(deflate.get_mut());
        if compressed_bytes > chunk.len() / 10 * 9 {
            self.deflate = None;
            self.chunks_to_store = STORED_CHUNKS.get();
        }
        Ok(())
    }

    /// Appends the end, after at least one chunk.
    pub(super) fn finish(&self, out: &mut Vec<u8>) {
        out.extend(LAST_BLOCK);
        out.extend(self.checksum.sum().to_le_bytes());
        out.extend(self.checksum.amount().to_le_bytes());
    }
}

fn push_stored(chunk: &[u8], out: &mut Vec<u8>) {
    for block in chunk.chunks(u16::MAX.into()) {
        let length = block.len() as u16;
        out.push(0);
        out.extend(length.to_le_bytes());
        out.extend((!length).to_le_bytes());
        out.extend_from_slice(block);
    }
}

#[cfg(test)]
mod tests {
    use std::io::Read as _;

    use super::*;

    #[test]
    fn stored_and_compressed_chunks_decode_as_one_member() {
        let text = b"words that repeat ".repeat(8_000);
        let noise: Vec<u8> = (0..9_000).flat_map(|_| *uuid::Uuid::new_v4().as_bytes()).collect();
        let chunks = [vec![&text, &text, &noise], vec![&text; STORED_CHUNKS.get() + 2]].concat();
        let mut gzip = Gzip::default();
        let mut out = Vec::new();
        let mut is_stored = Vec::new();
        for chunk in &chunks {
            let before = out.len();
            gzip.push(chunk, &mut out).unwrap();
            is_stored.push(out.len() - before > chunk.len() / 2);
        }
        gzip.finish(&mut out);
        assert_eq!(
            is_stored,
            [vec![false; 2], vec![true; STORED_CHUNKS.get() + 1], vec![false; 2]].concat()
        );

        let mut decoded = Vec::new();
        flate2::read::GzDecoder::new(&out[..]).read_to_end(&mut decoded).unwrap();
        assert!(decoded.iter().eq(chunks.into_iter().flatten()));
    }
}
