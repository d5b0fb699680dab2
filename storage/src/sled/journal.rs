//! The writer's interface to the disk, which tests replace with a failing one.

use std::io;

use super::layout::Record;
use super::recovery::Recovered;
use crate::backend::{Error, Revision};

/// The location and size of a record on disk.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Stored {
    pub(super) revision: Revision,
    pub(super) chunks: u32,
    pub(super) bytes: u32,
}

/// An ordered set of records that survives a crash.
pub(super) trait Journal: Send + 'static {
    /// Writes records durably and in order, each one atomically.
    ///
    /// # Errors
    ///
    /// I/O errors, after which none, the first few or all of the records are on disk.
    fn append(&mut self, records: &[Record]) -> io::Result<Vec<Stored>>;

    /// Removes records. `current` is persisted, since the newest record may be among them.
    ///
    /// # Errors
    ///
    /// I/O errors.
    fn remove(&mut self, records: &[Stored], current: Revision) -> io::Result<()>;

    /// The number of bytes that may be written before the disk counts as full, given the size of
    /// the retained data.
    fn room(&self, kept_bytes: u64) -> u64;

    /// Like [`Self::room`], with the space that is kept for deletions.
    fn room_with_reserve(&self, kept_bytes: u64) -> u64 {
        self.room(kept_bytes)
    }

    /// Reopens the log after a failure, verifies that it is writable, and reads its state.
    ///
    /// # Errors
    ///
    /// If the log is still unusable; the caller retries.
    fn reopen(&mut self) -> Result<Recovered, Error>;
}
