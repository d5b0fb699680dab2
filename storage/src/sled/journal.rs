//! The writer's interface to the disk, which tests replace with a failing one.

use std::io;

use super::layout::LogRecord;
use super::tools::Contents;
use crate::backend::Error;
use crate::engine::SpaceClass;

/// The occasion for freeing disk space.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum MaintenanceCause {
    /// Between two groups of changes.
    Routine,
    /// The history in memory has been compacted.
    Compacted,
    /// A change does not fit on the disk.
    MakeRoom,
}

/// What an acknowledged write survives.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Durability {
    /// It is on the disk, and survives a power failure.
    Synced,
    /// The kernel has it, so it survives only a kill of the process.
    Unsynced,
}

/// An ordered set of records that survives a crash.
pub(super) trait Journal: Send + 'static {
    /// Writes records durably and in order, each one atomically.
    ///
    /// # Errors
    ///
    /// I/O errors, after which none, the first few or all of the records are on disk.
    fn append(&mut self, records: &[LogRecord]) -> io::Result<()>;

    /// Whether [`Self::append`] waits for the disk.
    fn durability(&self) -> Durability {
        Durability::Synced
    }

    /// Does a short step towards freeing disk space. Returns false if there was nothing to do.
    ///
    /// # Errors
    ///
    /// I/O errors after which the journal must be reopened.
    fn maintain(&mut self, _upkeep: MaintenanceCause) -> io::Result<bool> {
        Ok(false)
    }

    /// How many bytes the files may grow before the disk counts as full.
    fn room(&self, room: SpaceClass) -> u64;

    /// Reopens the log after a failure, verifies that it is writable, and reads its state.
    ///
    /// # Errors
    ///
    /// If the log is still unusable; the caller retries.
    fn reopen(&mut self) -> Result<Contents, Error>;
}
