//! Frees disk space by copying the newest record of each key into a new log. It works in steps, and
//! the store accepts writes in between.
//!
//! Records are copied in revision order. If a key is updated after it was copied, its new record
//! has a higher revision, so a later step picks it up. Only deletions need separate tracking.

use std::io;
use std::path::PathBuf;

use tuning::Tunable;

use super::directory::StoreDirectory;
use super::grouping::is_large;
use super::layout::LogRecord;
use super::live::LiveRecords;
use super::log::SledLog;
use super::space::GROWTH_FACTOR;
use super::workspace::Workspace;
use crate::backend::Revision;

/// The minimum number of bytes that each step of a rewrite copies, except the last. A write may
/// have to wait for one step.
const STEP_BYTES: Tunable = Tunable::new(512 << 10);
/// Lets a rewrite outpace incoming writes: it copies up to this multiple of the bytes that are
/// written. Small changes make the next step longer. Large changes add steps instead, for which
/// only later large changes wait.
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
    /// The bytes of small changes appended to the old log since the last step.
    small_bytes: u64,
    /// The bytes that must be copied before the next large change is committed.
    owed_bytes: u64,
}

impl LogRewrite {
    pub(super) fn begin(directory: &StoreDirectory) -> io::Result<Self> {
        let workspace = Workspace::Rewrite.create(directory)?;
        directory.check_replaceable(&workspace)?;
        let log = SledLog::create(&workspace, directory.durability)?;
        Ok(Self {
            log,
            workspace,
            copied: Revision(0),
            deletions: Vec::new(),
            small_bytes: 0,
            owed_bytes: 0,
        })
    }

    /// Tells the rewrite that `record` was appended to the old log, so that it can adjust its pace
    /// and carry over a deletion.
    pub(super) fn track_appended_record(&mut self, record: &LogRecord) {
        if is_large(record.value.as_ref()) {
            self.owed_bytes += bytes_to_outpace(record.bytes());
        } else {
            self.small_bytes += record.bytes();
        }
        if record.value.is_none() && record.created <= self.copied {
            self.deletions.push(record.clone());
        }
    }

    /// See [`super::journal::Journal::is_rewrite_behind`].
    pub(super) fn is_behind(&self) -> bool {
        self.owed_bytes > 0
    }

    /// Copies the next batch of records into the new log, and returns whether that log is now
    /// complete and synced. Fails with `StorageFull` if the batch might need more than
    /// `free_bytes`.
    pub(super) fn step(&mut self, live: &LiveRecords, free_bytes: u64) -> io::Result<bool> {
        let paced = bytes_to_outpace(std::mem::take(&mut self.small_bytes));
        let paced = paced.min(free_bytes / (2 * GROWTH_FACTOR));
        let wanted = STEP_BYTES.get() as u64 + paced;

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
        self.owed_bytes = self.owed_bytes.saturating_sub(bytes.saturating_sub(paced));

        let is_complete = live.after(self.copied).next().is_none();
        if is_complete {
            self.log.store_revision_and_sync(live.revision)?;
        }
        Ok(is_complete)
    }
}

/// Returns how much a rewrite must copy after a write of this size. It is always at least twice as
/// much, so a rewrite finishes at any write rate.
fn bytes_to_outpace(written_bytes: u64) -> u64 {
    (PACE * written_bytes).min(PACED_BYTES_MAX).max(2 * written_bytes)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::backend::Key;

    #[test]
    fn a_step_that_might_fill_the_disk_writes_nothing() {
        let folder = tempfile::tempdir().unwrap();
        let directory = StoreDirectory::lock(folder.path()).unwrap();
        let record = LogRecord::new(Revision(2), Revision(2), Key::new("/a"), Some(b"1"));
        let needed_bytes = GROWTH_FACTOR * record.bytes();
        let mut live = LiveRecords::empty_at(Revision::FIRST);
        live.apply(record);

        for (free_bytes, expected, records) in
            [(needed_bytes - 1, Err(io::ErrorKind::StorageFull), 0), (needed_bytes, Ok(true), 1)]
        {
            let mut rewrite = LogRewrite::begin(&directory).unwrap();
            assert_eq!(rewrite.step(&live, free_bytes).map_err(|error| error.kind()), expected);
            assert_eq!(rewrite.log.records().count(), records);
        }
    }
}
