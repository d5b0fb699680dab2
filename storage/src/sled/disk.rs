//! The [`Journal`] on a real disk: tracks free space, and reopens the log after a failure.

use std::io;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::path::{Path, PathBuf};

use tuning::Tunable;

use super::journal::{Journal, Stored};
use super::layout::Record;
use super::log::Log;
use super::recovery::Recovered;
use crate::backend::{Error, Revision};

/// Free space that is reserved for deletions and compactions; at most a third of the disk.
const RESERVE_BYTES: u64 = 64 << 20;
/// The part of the reserve that no value may take; at most a twelfth of the disk.
const LAST_RESERVE_BYTES: u64 = 8 << 20;

/// The log file never shrinks, but sled reuses the space of removed records. The part of the file
/// beyond `FILE_OF_KEPT` times the retained data plus `FILE_BYTES_MIN` counts as free.
const FILE_OF_KEPT: u64 = 3;
const FILE_BYTES_MIN: u64 = 16 << 20;

/// A removal of this size is followed by a cleaning. Small records do not need one.
const CLEANED_BYTES_MIN: Tunable = Tunable::new(512 << 10);

/// The log of a directory.
pub(super) struct Disk {
    directory: PathBuf,
    /// `None` after a failed reopen.
    log: Option<Log>,
}

impl Disk {
    /// Opens the log and reads it.
    pub(super) fn open(directory: &Path) -> Result<(Self, Recovered), Error> {
        let (log, recovered) = catch_damage(directory, || Log::open(directory))?;
        Ok((Self { directory: directory.to_owned(), log: Some(log) }, recovered))
    }

    /// The room that leaves `reserve` free, which is given the size of the disk.
    fn room_above(&self, kept_bytes: u64, reserve: fn(u64) -> u64) -> u64 {
        // If the free space is unknown, a full disk shows as a failed write.
        let Ok(disk) = crate::os::disk_space(&self.directory) else { return u64::MAX };
        let file_bytes = self.directory.join("db").metadata().map_or(0, |file| file.len());
        let needed_bytes = FILE_OF_KEPT * kept_bytes + FILE_BYTES_MIN;
        disk.free_bytes.saturating_sub(reserve(disk.total_bytes))
            + file_bytes.saturating_sub(needed_bytes)
    }

    fn log(&mut self) -> io::Result<&mut Log> {
        self.log.as_mut().ok_or_else(|| io::Error::other("the log is not open"))
    }
}

impl Journal for Disk {
    fn append(&mut self, records: &[Record]) -> io::Result<Vec<Stored>> {
        self.log()?.append(records)
    }

    fn remove(&mut self, records: &[Stored], current: Revision) -> io::Result<()> {
        self.log()?.remove(records, current)?;
        let bytes: u64 = records.iter().map(|record| u64::from(record.bytes)).sum();
        let has_room =
            || crate::os::disk_space(&self.directory).is_ok_and(|it| it.free_bytes > RESERVE_BYTES);
        // Cleaning writes several megabytes before it frees any.
        if bytes >= CLEANED_BYTES_MIN.get() as u64 && has_room() {
            self.log()?.clean_segments()?;
        }
        Ok(())
    }

    fn room(&self, kept_bytes: u64) -> u64 {
        self.room_above(kept_bytes, |total| RESERVE_BYTES.min(total / 3))
    }

    fn room_with_reserve(&self, kept_bytes: u64) -> u64 {
        self.room_above(kept_bytes, |total| LAST_RESERVE_BYTES.min(total / 12))
    }

    fn reopen(&mut self) -> Result<Recovered, Error> {
        let old = self.log.take();
        let (log, recovered) = catch_damage(&self.directory, || {
            // After a failure sled accepts no writes, and holds the lock until it is dropped.
            drop(old);
            let (log, recovered) = Log::open(&self.directory)?;
            log.check_writable().map_err(|error| Error::Corrupt(error.to_string()))?;
            Ok((log, recovered))
        })?;
        self.log = Some(log);
        Ok(recovered)
    }
}

/// Turns a panic into an error, because sled panics on some damaged files.
pub(super) fn catch_damage<T>(
    directory: &Path,
    work: impl FnOnce() -> Result<T, Error>,
) -> Result<T, Error> {
    catch_unwind(AssertUnwindSafe(work)).unwrap_or_else(|_| {
        Err(Error::Corrupt(format!("the files in {} are damaged", directory.display())))
    })
}
