//! The on-disk format: each change is a record, keyed by its revision and split into chunks.
//!
//! A chunk's key is the revision (8 bytes, big-endian) and the chunk's number (4 bytes,
//! big-endian). The record is `kind created key-length key value checksum`, with numbers
//! big-endian and a CRC-32 of everything before it at the end.

use bytes::Bytes;
use sled::IVec;

use crate::backend::{Error, Key, Revision};

/// The maximum size of a chunk, chosen so that sled never creates blob files, which it does not
/// sync. sled moves a B-tree leaf to a blob file when the leaf exceeds a quarter of a log segment.
/// A leaf holds at most 17 values, provided that no value is ever removed (removals make leaves
/// merge).
pub(super) const CHUNK_BYTES_MAX: usize = 28_000;

/// One change in the log.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct LogRecord {
    pub(super) revision: Revision,
    pub(super) created: Revision,
    pub(super) key: Key,
    /// The new value, or `None` for a deletion.
    pub(super) value: Option<Bytes>,
    /// The encoded record. `value` and sled's page cache both share this buffer. A copy would be
    /// costly, because sled caches hundreds of pages regardless of its configured capacity.
    encoded: IVec,
}

impl LogRecord {
    pub(super) fn new(
        revision: Revision,
        created: Revision,
        key: Key,
        value: Option<&[u8]>,
    ) -> Self {
        let name = key.as_str().as_bytes();
        let content = value.unwrap_or_default();
        let mut bytes = Vec::with_capacity(name.len() + content.len() + 24);
        bytes.push(u8::from(value.is_some()));
        bytes.extend(created.0.to_be_bytes());
        bytes.extend(u32::try_from(name.len()).unwrap_or(u32::MAX).to_be_bytes());
        bytes.extend(name);
        bytes.extend(content);
        let checksum = crc32fast::hash(&bytes);
        bytes.extend(checksum.to_be_bytes());
        let encoded = IVec::from(bytes);
        let value = value.map(|value| slice_value(&encoded, value.len()));
        Self { revision, created, key, value, encoded }
    }

    /// The size of the encoded record.
    pub(super) fn bytes(&self) -> u64 {
        self.encoded.len() as u64
    }

    /// The checksum of everything in the record but its revision.
    pub(super) fn checksum(&self) -> u32 {
        self.encoded.last_chunk().copied().map_or(0, u32::from_be_bytes)
    }

    /// The chunks, each with its key.
    pub(super) fn chunks(&self) -> impl Iterator<Item = ([u8; 12], IVec)> {
        (0..self.encoded.len()).step_by(CHUNK_BYTES_MAX).zip(0u32..).map(|(start, number)| {
            let length = CHUNK_BYTES_MAX.min(self.encoded.len() - start);
            (chunk_key(self.revision, number), self.encoded.subslice(start, length))
        })
    }

    /// Reads a record from its joined chunks.
    pub(super) fn decode(revision: Revision, encoded: IVec) -> Result<Self, Error> {
        let damaged = || Error::Corrupt(format!("the record of revision {revision} is damaged"));
        let (bytes, checksum) = encoded.split_last_chunk::<4>().ok_or_else(damaged)?;
        if crc32fast::hash(bytes) != u32::from_be_bytes(*checksum) {
            return Err(damaged());
        }
        let (kind, rest) = bytes.split_first().ok_or_else(damaged)?;
        let (created, rest) = rest.split_first_chunk::<8>().ok_or_else(damaged)?;
        let (length, rest) = rest.split_first_chunk::<4>().ok_or_else(damaged)?;
        let length = u32::from_be_bytes(*length) as usize;
        let (key, value) = rest.split_at_checked(length).ok_or_else(damaged)?;
        let key = Key::new(std::str::from_utf8(key).map_err(|_| damaged())?);
        let value = (*kind == 1).then(|| slice_value(&encoded, value.len()));
        let created = Revision(u64::from_be_bytes(*created));
        Ok(Self { revision, created, key, value, encoded })
    }
}

/// Returns the value inside an encoded record without copying: the `length` bytes before the
/// checksum.
fn slice_value(encoded: &IVec, length: usize) -> Bytes {
    let end = encoded.len() - size_of::<u32>();
    Bytes::from_owner(encoded.clone()).slice(end - length..end)
}

/// The key of a chunk.
pub(super) fn chunk_key(revision: Revision, number: u32) -> [u8; 12] {
    let mut key = [0; 12];
    key[..8].copy_from_slice(&revision.0.to_be_bytes());
    key[8..].copy_from_slice(&number.to_be_bytes());
    key
}

/// The revision in a chunk's key; `None` if the key is malformed.
pub(super) fn chunk_revision(key: &[u8]) -> Option<Revision> {
    let (revision, number) = key.split_first_chunk::<8>()?;
    (number.len() == 4).then(|| Revision(u64::from_be_bytes(*revision)))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn record(value: Option<&[u8]>) -> LogRecord {
        LogRecord::new(Revision(7), Revision(3), Key::new("/registry/a"), value)
    }

    fn joined(record: &LogRecord) -> IVec {
        record.chunks().flat_map(|(_, chunk)| chunk.to_vec()).collect()
    }

    #[test]
    fn the_value_and_the_chunks_share_their_bytes() {
        let record = record(Some(&[b'x'; 5000]));
        let (_, chunk) = record.chunks().next().unwrap();
        assert!(chunk.as_ptr_range().contains(&record.value.unwrap().as_ptr()));
    }

    #[test]
    fn records_of_every_size_read_back_the_same() {
        for size in [0, 1, CHUNK_BYTES_MAX - 36, CHUNK_BYTES_MAX, 5 * CHUNK_BYTES_MAX] {
            let record = record(Some(&vec![b'x'; size]));
            assert_eq!(LogRecord::decode(Revision(7), joined(&record)), Ok(record));
        }
        let deletion = record(None);
        assert_eq!(LogRecord::decode(Revision(7), joined(&deletion)), Ok(deletion));
    }

    #[test]
    fn a_flipped_bit_is_noticed() {
        let bytes = joined(&record(Some(b"value")));
        for at in 0..bytes.len() {
            let mut damaged = bytes.to_vec();
            damaged[at] ^= 1;
            assert!(LogRecord::decode(Revision(7), damaged.into()).is_err(), "byte {at}");
        }
    }
}
