//! The file `tip`, which records the newest acknowledged revision separately from the log.
//!
//! sled silently truncates its log at a damaged spot. The tip is written after the log is synced,
//! so a log that ends before the tip has lost data. A commit does not sync the tip: after a power
//! failure it may be behind, which is harmless.
//!
//! The file is `revision checksum digest session checksum`, with numbers big-endian. Each checksum
//! is a CRC-32 of all numbers before it. The last three fields are the "seal", which
//! `expected_log` needs. Versions up to 0.1.10 read and write only the first two.

use std::fs::{File, OpenOptions};
use std::io;
use std::os::unix::fs::FileExt as _;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use super::directory::{Session, ignore_not_found};
use super::errors::cannot;
use super::live::Digest;
use super::scan::read_up_to_end;
use crate::backend::{Error, Revision};

/// The name of the file in the store's directory.
pub(super) const NAME: &str = "tip";
/// The size of the file.
const BYTES: usize = 32;
/// The size of the revision and its checksum.
const REVISION_BYTES: usize = 12;

/// What a tip says about the records of its log.
pub(super) struct Seal {
    /// The digest of the live records at the tip's revision. It is `None` if an older version has
    /// written that revision.
    pub(super) digest: Option<Digest>,
    /// The session that has last written a seal, or zero.
    pub(super) session: Session,
}

/// The file `tip`, which stores the last acknowledged revision in order to detect a truncated log.
pub(super) struct TipFile {
    pub(super) file: Arc<File>,
    /// The file's path as shown in error messages.
    path: PathBuf,
}

impl TipFile {
    /// Opens the tip file in `directory`. `name` is the directory's path in error messages.
    pub(super) fn open(directory: &Path, name: &Path) -> io::Result<Self> {
        let path = name.join(NAME);
        let mut options = OpenOptions::new();
        options.read(true).write(true).create(true).truncate(false);
        let file = options.open(directory.join(NAME)).map_err(cannot("open", &path))?;
        Ok(Self { file: Arc::new(file), path })
    }

    /// Reads the tip file in `directory` without creating it. Returns `None` if it cannot be used,
    /// or is empty, as in an incomplete copy.
    pub(super) fn read_revision_in(directory: &Path) -> Option<Revision> {
        match ignore_not_found(File::open(directory.join(NAME))).ok()? {
            Some(file) => decode_revision(&read_content(&file).ok()?),
            None => Some(Revision::FIRST),
        }
    }

    /// Replaces the file's content with the result of [`encode`].
    pub(super) fn write(&self, content: &[u8]) -> io::Result<()> {
        self.file.write_all_at(content, 0).map_err(cannot("write", &self.path))
    }

    pub(super) fn sync(&self) -> io::Result<()> {
        self.file.sync_data().map_err(cannot("sync", &self.path))
    }

    /// The recorded revision; [`Revision::FIRST`] if the file is empty.
    pub(super) fn read(&self) -> Result<Revision, Error> {
        let damaged = |why: &dyn std::fmt::Display| {
            let path = self.path.display();
            Error::Corrupt(format!(
                "{path} cannot be used: {why}; move it away to go on without it"
            ))
        };
        if self.file.metadata().map_err(|error| damaged(&error))?.len() == 0 {
            return Ok(Revision::FIRST);
        }
        let mut bytes = [0; REVISION_BYTES];
        self.file.read_exact_at(&mut bytes, 0).map_err(|error| damaged(&error))?;
        decode_revision(&bytes).ok_or_else(|| damaged(&"its checksum is wrong"))
    }

    /// Fails if the log was recovered to an older revision than this file records, which means that
    /// data was lost.
    pub(super) fn check(&self, recovered: Revision) -> Result<(), Error> {
        let reached = self.read()?;
        if recovered >= reached {
            return Ok(());
        }
        Err(Error::Corrupt(format!(
            "the log ends at revision {recovered}, but revision {reached} was reached: its files \
             are damaged; bring them back from a copy, or remove {} to go on without what is lost",
            self.path.display()
        )))
    }

    /// Fails if the log skips from the revision `previous` to one that was never acknowledged. The
    /// record is then from another log: a backup was copied over the file while a server wrote it.
    /// The seal misses that if the backup is a snapshot of the same session.
    pub(super) fn check_next(&self, previous: Revision, next: Revision) -> Result<(), Error> {
        if next <= previous.next() {
            return Ok(());
        }
        let reached = self.read()?;
        if reached == Revision::FIRST || next <= reached {
            return Ok(());
        }
        Err(Error::Corrupt(format!(
            "the log skips from revision {previous} to {next}, which this store never reached \
             (remove {} to accept that)",
            self.path.display()
        )))
    }
}

/// The file's content for a store at this revision.
pub(super) fn encode(revision: Revision, digest: Digest, session: Session) -> Vec<u8> {
    let [revision, digest, session] = [revision.0, digest.0, session.0].map(u64::to_be_bytes);
    let of_revision = crc32fast::hash(&revision).to_be_bytes();
    let of_all = crc32fast::hash([revision, digest, session].as_flattened()).to_be_bytes();
    [&revision[..], &of_revision, &digest, &session, &of_all].concat()
}

/// `None` if the checksum is wrong.
fn decode_revision(bytes: &[u8]) -> Option<Revision> {
    let (revision, rest) = bytes.split_first_chunk()?;
    let is_valid = rest.starts_with(&crc32fast::hash(revision).to_be_bytes());
    is_valid.then(|| Revision(u64::from_be_bytes(*revision)))
}

/// `None` if the tip file in `directory` is missing, or the checksum of its revision is wrong.
pub(super) fn read_seal_in(directory: &Path) -> io::Result<Option<Seal>> {
    let Some(file) = ignore_not_found(File::open(directory.join(NAME)))? else { return Ok(None) };
    Ok(decode_seal(&read_content(&file)?))
}

fn decode_seal(bytes: &[u8]) -> Option<Seal> {
    let revision = if bytes.is_empty() { Revision::FIRST } else { decode_revision(bytes)? };
    let seal = bytes.get(REVISION_BYTES..).unwrap_or_default();
    let mut numbers = seal.as_chunks().0.iter().copied().map(u64::from_be_bytes);
    let digest = Digest(numbers.next().unwrap_or(0));
    let session = Session(numbers.next().unwrap_or(0));
    let is_valid = bytes == encode(revision, digest, session);
    Some(Seal { digest: is_valid.then_some(digest), session })
}

/// A missing tip file counts as empty.
pub(super) fn read_content_in(directory: &Path) -> io::Result<Vec<u8>> {
    let file = ignore_not_found(File::open(directory.join(NAME)))?;
    file.map_or(Ok(Vec::new()), |file| read_content(&file))
}

pub(super) fn read_content(file: &File) -> io::Result<Vec<u8>> {
    Ok(read_up_to_end(file, 0, &mut [0; BYTES])?.to_vec())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_log_is_rejected_only_if_it_lacks_an_acknowledged_revision() {
        let directory = tempfile::tempdir().unwrap();
        let tip = TipFile::open(directory.path(), directory.path()).unwrap();
        assert_eq!(tip.check(Revision::FIRST), Ok(()));
        tip.write(&encode(Revision(7), Digest(8), Session(9))).unwrap();
        drop(tip);
        let tip = TipFile::open(directory.path(), directory.path()).unwrap();
        assert_eq!(tip.check(Revision(7)), Ok(()));
        assert_eq!(tip.check(Revision(9)), Ok(()));
        let error = tip.check(Revision(6)).unwrap_err().to_string();
        assert!(error.starts_with("the log ends at revision 6, but revision 7 was"), "{error}");
    }

    #[test]
    fn a_corrupt_tip_file_is_detected() {
        let directory = tempfile::tempdir().unwrap();
        let tip = TipFile::open(directory.path(), directory.path()).unwrap();
        tip.write(&encode(Revision(7), Digest(8), Session(9))).unwrap();
        tip.file.write_all_at(&[9], 3).unwrap();
        assert!(tip.check(Revision(7)).is_err());
        tip.file.set_len(5).unwrap();
        assert!(tip.check(Revision(7)).is_err());
    }
}
