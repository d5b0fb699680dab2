//! The writer's interface to the disk, which tests replace with a failing one.

use std::io;

use super::layout::LogRecord;
use super::tools::Contents;
use crate::backend::Error;
use crate::backend::SpaceClass;

/// Why the writer asks the journal to free disk space.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum MaintenanceCause {
    /// The regular check that runs between two group commits.
    Routine,
    /// The history in memory has been compacted.
    Compacted,
    /// A change does not fit on the disk.
    MakeRoom,
    /// The store is being closed.
    Closing,
}

/// Which kinds of crash an acknowledged write survives.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Durability {
    /// The write is synced to disk, so it survives a power failure.
    Synced,
    /// The write has only reached the kernel. It survives a kill of the process, but not a power
    /// failure.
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

    /// Does a step towards freeing disk space, which is short unless the disk is nearly full.
    /// Returns false if there was nothing to do.
    ///
    /// # Errors
    ///
    /// I/O errors after which the journal must be reopened.
    fn maintain(&mut self, _cause: MaintenanceCause) -> io::Result<bool> {
        Ok(false)
    }

    /// Whether large changes must wait for more calls of [`Self::maintain`], so that they do not
    /// outpace a log rewrite.
    fn is_rewrite_behind(&self) -> bool {
        false
    }

    /// Returns how many more bytes writes of this class may use before the disk counts as full.
    fn room(&self, room: SpaceClass) -> u64;

    /// Reopens the log after a failure, verifies that it is writable, and reads its state.
    ///
    /// # Errors
    ///
    /// If the log is still unusable; the caller retries.
    fn reopen(&mut self) -> Result<Contents, Error>;
}
