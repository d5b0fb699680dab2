//! Frees disk space by copying the newest record of each key into a new log. It works in steps, and
//! the store accepts writes in between.
//!
//! Records are copied in revision order. If a key is updated after it was copied, its new record
//! has a higher revision, so a later step picks it up. Only deletions need separate tracking.

use std::io;
use std::path::PathBuf;

use tuning::Tunable;

use super::directory::{StoreDirectory, Workspace};
use super::layout::LogRecord;
use super::live::LiveRecords;
use super::log::SledLog;
use super::space::GROWTH_FACTOR;
use crate::backend::Revision;

/// The minimum number of bytes that one step of a rewrite copies. A write may have to wait for one
/// step.
const STEP_BYTES: Tunable = Tunable::new(512 << 10);
/// Lets a rewrite outpace incoming writes: each step also copies this multiple of the bytes written
/// since the previous step. The extra amount is capped at `PACED_BYTES_MAX` or twice the bytes
/// written, whichever is larger, so a rewrite finishes at any write rate.
const PACE: u64 = 8;
const PACED_BYTES_MAX: u64 = 8 << 20;

/// A log rewrite in progress: the new log, and how much has been copied into it.
pub(super) struct LogRewrite {
    pub(super) log: SledLog,
    pub(super) workspace: PathBuf,
    /// The live records up to this revision have been copied.
    copied: Revision,
    /// Deletions that must be written to the new log, because their keys may already have been
    /// copied.
    deletions: Vec<LogRecord>,
    /// The bytes appended to the old log since the last step.
    written_bytes: u64,
}

impl LogRewrite {
    pub(super) fn begin(directory: &StoreDirectory) -> io::Result<Self> {
        let workspace = directory.create_workspace(Workspace::Rewrite)?;
        directory.check_replaceable(&workspace)?;
        let log = SledLog::create(&workspace, directory.durability)?;
        Ok(Self { log, workspace, copied: Revision(0), deletions: Vec::new(), written_bytes: 0 })
    }

    /// Tells the rewrite that `record` was appended to the old log, so that it can adjust its pace
    /// and carry over a deletion.
    pub(super) fn track_appended_record(&mut self, record: &LogRecord) {
        self.written_bytes += record.bytes();
        if record.value.is_none() && record.created <= self.copied {
            self.deletions.push(record.clone());
        }
    }

    /// Copies the next batch of records into the new log, and returns whether that log is now
    /// complete and synced. Fails with `StorageFull` if the batch might need more than
    /// `free_bytes`.
    pub(super) fn step(&mut self, live: &LiveRecords, free_bytes: u64) -> io::Result<bool> {
        let written = std::mem::take(&mut self.written_bytes);
        let paced = (PACE * written).min(PACED_BYTES_MAX).max(2 * written);
        let wanted = STEP_BYTES.get() as u64 + paced.min(free_bytes / (2 * GROWTH_FACTOR));
        let mut records = std::mem::take(&mut self.deletions);
        let mut bytes = 0;
        for record in live.after(self.copied) {
            if bytes >= wanted {
                break;
            }
            bytes += record.bytes();
            self.copied = record.revision;
            records.push(record.clone());
        }
        if GROWTH_FACTOR * bytes > free_bytes {
            return Err(io::ErrorKind::StorageFull.into());
        }
        self.log.bulk_load(&records)?;
        let is_complete = live.after(self.copied).next().is_none();
        if is_complete {
            self.log.store_revision_and_sync(live.revision)?;
        }
        Ok(is_complete)
    }
}
