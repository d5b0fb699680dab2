//! The file `tip`, which records the newest acknowledged revision separately from the log.
//!
//! sled silently truncates its log at a damaged spot. The tip is written after the log is synced,
//! so a log that ends before the tip has lost data. The tip itself is not synced: after a power
//! failure it may be behind, which is harmless.

use std::fs::{File, OpenOptions};
use std::io;
use std::os::unix::fs::FileExt as _;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use super::directory::ignore_not_found;
use super::errors::cannot;
use crate::backend::{Error, Revision};

/// The name of the file in the store's directory.
pub(super) const NAME: &str = "tip";
/// The size of the file: a revision and its checksum.
pub(super) const BYTES: usize = 12;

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

    /// Reads the tip file in `directory` without creating it. Returns `None` if it cannot be used.
    pub(super) fn read_revision_in(directory: &Path) -> Option<Revision> {
        let path = directory.join(NAME);
        match ignore_not_found(File::open(&path)).ok()? {
            Some(file) => Self { file: Arc::new(file), path }.read().ok(),
            None => Some(Revision::FIRST),
        }
    }

    /// Records that a revision was reached.
    pub(super) fn write(&self, revision: Revision) -> io::Result<()> {
        self.file.write_all_at(&encode(revision), 0).map_err(cannot("write", &self.path))
    }

    /// The recorded revision; [`Revision::FIRST`] if the file is empty.
    fn read(&self) -> Result<Revision, Error> {
        let damaged = |why: &dyn std::fmt::Display| {
            let path = self.path.display();
            Error::Corrupt(format!(
                "{path} cannot be used: {why}; move it away to go on without it"
            ))
        };
        if self.file.metadata().map_err(|error| damaged(&error))?.len() == 0 {
            return Ok(Revision::FIRST);
        }
        let mut bytes = [0; BYTES];
        self.file.read_exact_at(&mut bytes, 0).map_err(|error| damaged(&error))?;
        decode(bytes).ok_or_else(|| damaged(&"its checksum is wrong"))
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
    /// This needs no marker from `late_write`, so it also holds if that server was killed.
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

/// The file's content for a revision.
pub(super) fn encode(revision: Revision) -> [u8; BYTES] {
    let mut bytes = [0; BYTES];
    bytes[..8].copy_from_slice(&revision.0.to_be_bytes());
    let checksum = crc32fast::hash(&bytes[..8]);
    bytes[8..].copy_from_slice(&checksum.to_be_bytes());
    bytes
}

/// `None` if the checksum is wrong.
pub(super) fn decode(bytes: [u8; BYTES]) -> Option<Revision> {
    let [revision @ .., _, _, _, _] = bytes;
    let revision = Revision(u64::from_be_bytes(revision));
    (encode(revision) == bytes).then_some(revision)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_log_is_rejected_only_if_it_lacks_an_acknowledged_revision() {
        let directory = tempfile::tempdir().unwrap();
        let tip = TipFile::open(directory.path(), directory.path()).unwrap();
        assert_eq!(tip.check(Revision::FIRST), Ok(()));
        tip.write(Revision(7)).unwrap();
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
        tip.write(Revision(7)).unwrap();
        tip.file.write_all_at(&[9], 3).unwrap();
        assert!(tip.check(Revision(7)).is_err());
        tip.file.set_len(5).unwrap();
        assert!(tip.check(Revision(7)).is_err());
    }
}
