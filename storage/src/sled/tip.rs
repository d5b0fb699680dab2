//! The file `tip`, which describes the newest acknowledged state separately from the log.
//!
//! sled silently truncates its log at a damaged spot. The tip is written after the log is synced,
//! so a log that ends before the tip has lost data. A commit does not sync the tip: after a power
//! failure it may be behind, which is harmless.
//!
//! The file is `revision checksum digest unused checksum`, with numbers big-endian. Each checksum
//! is a CRC-32 of all numbers before it. Version 0.1.11 writes a random number into `unused`.
//! Earlier versions write only the first two fields, so a wrong second checksum means "no digest".

use std::fs::{File, OpenOptions};
use std::io;
use std::os::unix::fs::FileExt as _;
use std::path::PathBuf;

use super::directory::{StoreDirectory, ignore_not_found};
use super::errors::cannot;
use super::live::Digest;
use super::scan::read_up_to_end;
use crate::backend::Revision;

/// The name of the file in the store's directory.
pub(super) const NAME: &str = "tip";
/// The size of the file.
const BYTES: usize = 32;

/// What a log must hold.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct Tip {
    pub(super) revision: Revision,
    /// The digest of the live records at `revision`. Versions up to 0.1.10 write none.
    pub(super) digest: Option<Digest>,
}

/// What a store's directory has in the place of the tip.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum FoundTip {
    /// The file is missing or empty, or has only the zeros that a power failure can leave.
    Missing,
    Damaged,
    Valid(Tip),
}

impl FoundTip {
    pub(super) fn read_in(directory: &StoreDirectory) -> io::Result<Self> {
        let content = File::open(directory.path.join(NAME)).and_then(|file| read_content(&file));
        let content =
            ignore_not_found(content).map_err(cannot("read", &directory.name.join(NAME)))?;
        Ok(Self::decode(&content.unwrap_or_default()))
    }

    fn decode(bytes: &[u8]) -> Self {
        if bytes.iter().all(|byte| *byte == 0) {
            return Self::Missing;
        }
        let number_at = |offset: usize| {
            let number = bytes.get(offset..).and_then(<[u8]>::first_chunk);
            number.copied().map_or(0, u64::from_be_bytes)
        };
        let revision = Revision(number_at(0));
        let digest = Digest(number_at(12));
        let whole = encode_numbers([revision.0, digest.0, number_at(20)]);
        if !bytes.starts_with(&whole[..12]) {
            return Self::Damaged;
        }
        Self::Valid(Tip { revision, digest: (bytes == whole).then_some(digest) })
    }
}

/// The open tip of a store that is being written.
pub(super) struct TipFile {
    file: File,
    /// The file's path as shown in error messages.
    path: PathBuf,
    /// What the last successful write has put there.
    written: Option<Vec<u8>>,
}

impl TipFile {
    /// Opens the file, or creates an empty one.
    pub(super) fn open(directory: &StoreDirectory) -> io::Result<Self> {
        let path = directory.name.join(NAME);
        let mut options = OpenOptions::new();
        options.read(true).write(true).create(true).truncate(false);
        let file = options.open(directory.path.join(NAME)).map_err(cannot("open", &path))?;
        Ok(Self { file, path, written: None })
    }

    pub(super) fn write(&mut self, revision: Revision, digest: Digest) -> io::Result<()> {
        self.written = None;
        let content = encode(revision, digest);
        self.file.write_all_at(&content, 0).map_err(cannot("write", &self.path))?;
        self.written = Some(content);
        Ok(())
    }

    pub(super) fn sync(&mut self) -> io::Result<()> {
        let synced = self.file.sync_data().map_err(cannot("sync", &self.path));
        synced.inspect_err(|_| self.forget())
    }

    /// Call this after a failed write to the store, because a failing disk may have brought back an
    /// earlier tip.
    pub(super) fn forget(&mut self) {
        self.written = None;
    }

    /// Whether another program has changed the file since our last write.
    pub(super) fn was_overwritten(&self) -> io::Result<bool> {
        let Some(written) = &self.written else { return Ok(false) };
        Ok(read_content(&self.file).map_err(cannot("read", &self.path))? != *written)
    }
}

pub(super) fn encode(revision: Revision, digest: Digest) -> Vec<u8> {
    encode_numbers([revision.0, digest.0, 0])
}

fn encode_numbers(numbers: [u64; 3]) -> Vec<u8> {
    let numbers = numbers.map(u64::to_be_bytes);
    let [revision, digest, unused] = &numbers;
    let of_revision = crc32fast::hash(revision).to_be_bytes();
    let of_all = crc32fast::hash(numbers.as_flattened()).to_be_bytes();
    [&revision[..], &of_revision, digest, unused, &of_all].concat()
}

fn read_content(file: &File) -> io::Result<Vec<u8>> {
    Ok(read_up_to_end(file, 0, &mut [0; BYTES])?.to_vec())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_tips_of_all_versions_are_read_and_damage_is_noticed() {
        let valid = |digest| FoundTip::Valid(Tip { revision: Revision(7), digest });
        let whole = encode(Revision(7), Digest(8));
        let flipped = [&[1], &whole[1..]].concat();
        // Version 0.1.10 overwrites only the revision of a longer tip.
        let half_overwritten = [&whole[..12], &encode(Revision(6), Digest(8))[12..]].concat();
        for (bytes, expected) in [
            (&whole[..], valid(Some(Digest(8)))),
            (&encode_numbers([7, 8, 9]), valid(Some(Digest(8)))),
            (&whole[..12], valid(None)),
            (&half_overwritten, valid(None)),
            (&[], FoundTip::Missing),
            (&[0; BYTES], FoundTip::Missing),
            (&whole[..10], FoundTip::Damaged),
            (&flipped, FoundTip::Damaged),
        ] {
            assert_eq!(FoundTip::decode(bytes), expected, "{bytes:?}");
        }
    }
}
