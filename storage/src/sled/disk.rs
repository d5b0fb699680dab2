//! The [`Journal`] on a real disk: a log that is replaced when it has grown too large.

use std::io;
use std::path::Path;
use std::thread::JoinHandle;
use std::time::Duration;

use tasks::Backoff;
use tokio::time::Instant;

use super::directory::StoreDirectory;
use super::errors::{
    UnsyncedOpenError, cannot, catch_panic, catch_panic_as_corruption, unusable_store_error,
};
use super::expected_log::OnLoss;
use super::journal::{Durability, Journal, MaintenanceCause};
use super::layout::LogRecord;
use super::live::LiveRecords;
use super::log::SledLog;
use super::opening;
use super::rewrite::LogRewrite;
use super::space::{self, DiskUsage};
use super::tip::TipFile;
use super::tools::Contents;
use super::workspace::Workspace;
use crate::backend::SpaceClass;
use crate::backend::{Error, Revision};

/// The backoff after a failed rewrite.
const RETRY_PAUSE_MIN: Duration = Duration::from_secs(1);
const RETRY_PAUSE_MAX: Duration = Duration::from_secs(60);
/// A store with up to this much live data takes only a moment to rewrite. It is therefore not closed
/// with a log that is too large, which each later start on it or on a copy would have to read.
const CLOSING_REWRITE_BYTES_MAX: u64 = 8 << 20;

/// The `Journal` that keeps its records in a sled log on disk.
pub(super) struct DiskJournal {
    /// The open log. It is `None` after a failed reopen, or if the swap to a rewritten log could
    /// not be synced.
    log: Option<SledLog>,
    live: LiveRecords,
    rewrite: Option<LogRewrite>,
    /// The time of the last failed log rewrite, and the backoff before the next attempt.
    failed: Option<(Instant, Duration)>,
    /// The value of `space::spare_bytes` when a log rewrite last failed on a full disk, but at most
    /// half the size of the live data. A retry waits until 25% more than that is spare.
    insufficient_bytes: u64,
    /// The thread that closes a replaced log, which takes long if the file is large.
    closing: Option<JoinHandle<()>>,
    /// This field is declared last, so that it is dropped last and stays locked until the log is
    /// closed.
    pub(super) directory: StoreDirectory,
}

impl DiskJournal {
    /// Opens the log and reads it.
    pub(super) fn open(path: &Path) -> Result<(Self, Contents), Error> {
        let directory =
            StoreDirectory::lock(path).map_err(|error| unusable_store_error(path, &error))?;
        let opened = opening::open(&directory, OnLoss::Refuse)?;
        let disk = Self::new(directory, opened, Revision::FIRST)?;
        let contents = disk.live.contents();
        Ok((disk, contents))
    }

    /// Opens the log so that writes are not synced to disk. See [`super::Sled::open_unsynced`].
    pub(super) fn open_unsynced(path: &Path) -> Result<(Self, Contents), UnsyncedOpenError> {
        let unusable = |error| UnsyncedOpenError::Directory(unusable_store_error(path, &error));
        let directory = StoreDirectory::lock_with(path, Durability::Unsynced).map_err(unusable)?;
        let is_new = directory.files().map_err(unusable)?.is_empty();
        let failed = if is_new { UnsyncedOpenError::Directory } else { UnsyncedOpenError::Store };

        let (log, live) = opening::open(&directory, OnLoss::Refuse).map_err(failed)?;
        let is_empty = live.bytes == 0;
        let revision = if is_empty { live.revision } else { live.revision.next() };
        let disk = Self::new(directory, (log, live), revision).map_err(failed)?;
        if is_empty && disk.room(SpaceClass::Usual) < space::RESERVE_BYTES {
            return Err(unusable(io::Error::other("its disk is nearly full")));
        }
        let contents = disk.live.contents();
        Ok((disk, contents))
    }

    /// Takes over a log that was just opened, raises its revision to at least `revision_min`, and
    /// makes the tip describe it.
    pub(super) fn new(
        directory: StoreDirectory,
        (log, live): (SledLog, LiveRecords),
        revision_min: Revision,
    ) -> Result<Self, Error> {
        directory.remember_log(&log);
        let mut disk = Self {
            log: Some(log),
            live,
            rewrite: None,
            failed: None,
            insufficient_bytes: 0,
            closing: None,
            directory,
        };
        let prepared = disk.raise_revision(revision_min).and_then(|()| disk.install_tip());
        prepared.map_err(|error| unusable_store_error(&disk.directory.name, &error))?;
        Ok(disk)
    }

    fn raise_revision(&mut self, revision: Revision) -> io::Result<()> {
        if revision <= self.live.revision {
            return Ok(());
        }
        self.live.revision = revision;
        self.write_log(|log| log.store_revision_and_sync(revision))
    }

    /// Writes the tip, and flags the log only once the tip is on disk.
    fn install_tip(&mut self) -> io::Result<()> {
        self.write_and_sync_tip()?;
        if self.log.as_ref().is_some_and(|log| log.has_tip) {
            return Ok(());
        }
        self.directory.sync()?;
        self.write_log(|log| log.flag_tip().and_then(|()| log.sync()))
    }

    /// Runs a write to the open log, provided that its file is the store's before and after.
    pub(super) fn write_log(
        &mut self,
        write: impl FnOnce(&mut SledLog) -> io::Result<()>,
    ) -> io::Result<()> {
        self.directory.check_log_is_own()?;
        let log = self.log.as_mut().ok_or_else(log_is_closed)?;
        catch_panic(|| write(log)).inspect_err(|_| self.directory.forget_tip())?;
        self.directory.remember_log(log);
        self.directory.check_log_is_own()
    }

    /// Call this right after a check which shows that the tip is still ours, as that at the end of
    /// [`Self::write_log`].
    fn write_tip(&self) -> io::Result<()> {
        self.directory.with_tip(|tip| tip.write(self.live.revision, self.live.digest))
    }

    /// Makes sure that a power failure cannot bring back an earlier tip.
    fn write_and_sync_tip(&self) -> io::Result<()> {
        self.directory.check_log_is_own()?;
        self.write_tip()?;
        match self.directory.durability {
            Durability::Synced => self.directory.with_tip(TipFile::sync),
            Durability::Unsynced => Ok(()),
        }
    }

    pub(super) fn key_count(&self) -> usize {
        self.live.after(Revision(0)).count()
    }

    fn track_appended_record(&mut self, record: &LogRecord) {
        if let Some(rewrite) = &mut self.rewrite {
            rewrite.track_appended_record(record);
        }
        self.live.apply(record.clone());
    }

    fn is_rewrite_due(&self, cause: MaintenanceCause) -> bool {
        let Some(log) = &self.log else { return false };
        if self.failed.is_some_and(|(at, pause)| at.elapsed() < pause) {
            return false;
        }
        let usage = DiskUsage {
            live_bytes: self.live.bytes,
            dead_bytes: log.record_bytes.saturating_sub(self.live.bytes),
            log_bytes: log.file_bytes(),
            may_have_gaps: log.db.was_recovered(),
        };
        if !usage.is_worth_rewriting() && !log.has_blobs() {
            return false;
        }
        let disk = self.directory.space();
        let is_wanted = cause == MaintenanceCause::MakeRoom
            || log.has_blobs()
            || usage.is_too_large(cause)
            || usage.is_low_on_space(disk);
        // If the last rewrite ran out of disk space, wait for 25% more spare space before retrying.
        // Otherwise it would fail again.
        let bytes_for_a_retry = self.insufficient_bytes + self.insufficient_bytes / 4;
        is_wanted && space::spare_bytes(disk, self.live.bytes) > bytes_for_a_retry
    }

    /// A test's store that is not synced, or whose files are already gone, is not worth the wait.
    fn may_rewrite_before_closing(&self) -> bool {
        self.live.bytes <= CLOSING_REWRITE_BYTES_MAX
            && self.directory.durability == Durability::Synced
            && self.directory.check_log_is_own().is_ok()
    }

    /// Begins or continues a rewrite, and returns whether the new log has replaced the old one.
    pub(super) fn rewrite_step(&mut self) -> io::Result<bool> {
        let stepped = catch_panic(|| {
            let running = self.rewrite.take();
            self.directory.check_log_is_own()?;
            let mut rewrite = match running {
                Some(rewrite) => rewrite,
                None => LogRewrite::begin(&self.directory)?,
            };
            let is_complete = rewrite.step(&self.live, self.directory.space().free_bytes)?;
            if is_complete {
                self.swap(rewrite.log, &rewrite.workspace)?;
            } else {
                self.rewrite = Some(rewrite);
            }
            Ok(is_complete)
        });
        if self.rewrite.is_none() {
            self.clear_rewrite();
        }
        stepped.map_err(cannot("rewrite the store in", &self.directory.name))
    }

    fn swap(&mut self, mut new: SledLog, workspace: &Path) -> io::Result<()> {
        // The new log lacks the records that an earlier tip describes.
        self.write_and_sync_tip()?;
        let old = self.log.as_mut().ok_or_else(log_is_closed)?;
        self.directory.swap(workspace)?;
        std::mem::swap(&mut new.path, &mut old.path);
        self.directory.remember_log(&new);
        let old = self.log.take();
        self.directory.finish_swap()?;
        tracing::debug!(bytes = new.file_bytes(), "the store's file was rewritten");
        self.log = Some(new);
        self.failed = None;
        self.insufficient_bytes = 0;
        self.wait_for_old_log_to_close();
        // Close the old log in the background. If the thread cannot be spawned, the log is dropped
        // here. Truncating it piece by piece would delay syncs less, but a backup program may still
        // be reading it.
        let closer = std::thread::Builder::new().name("storage-closer".to_owned());
        self.closing = closer.spawn(move || drop(old)).ok();
        Ok(())
    }

    /// Discards the state and temporary files of a rewrite. A failed removal is ignored, because
    /// the next rewrite tries again.
    fn clear_rewrite(&mut self) {
        drop(catch_panic(|| {
            self.rewrite = None;
            Workspace::Rewrite.remove(&self.directory);
            Ok(())
        }));
    }

    /// Waits for the thread that closes the replaced log, so that the log's disk space is free.
    fn wait_for_old_log_to_close(&mut self) {
        drop(self.closing.take().map(JoinHandle::join));
    }

    /// Runs one step of a rewrite. A failure is logged and delays the next attempt. It is returned
    /// only if it has left the store without a log.
    fn try_rewrite_step(&mut self) -> io::Result<()> {
        let Err(error) = self.rewrite_step() else { return Ok(()) };
        if error.kind() == io::ErrorKind::StorageFull {
            let spare_bytes = space::spare_bytes(self.directory.space(), self.live.bytes);
            // Record how much spare space was not enough, but at most half the size of the live
            // data. If more than that was spare, the failure had another cause, such as running out
            // of inodes.
            self.insufficient_bytes = spare_bytes.min(self.live.bytes / 2);
        }
        let backoff = Backoff { first: RETRY_PAUSE_MIN, max: RETRY_PAUSE_MAX };
        let pause = self.failed.map_or(backoff.first, |(_, pause)| backoff.after(pause));
        self.failed = Some((Instant::now(), pause));
        let live_bytes = self.live.bytes;
        tracing::warn!(%error, live_bytes, "the store's file could not be rewritten, and grows until it is");
        if self.log.is_some() { Ok(()) } else { Err(error) }
    }
}

impl Journal for DiskJournal {
    fn append(&mut self, records: &[LogRecord]) -> io::Result<()> {
        let appended = self.write_log(|log| log.append(records)).and_then(|()| {
            records.iter().for_each(|record| self.track_appended_record(record));
            self.write_tip()
        });
        if appended.is_err() {
            self.clear_rewrite();
        }
        appended
    }

    fn durability(&self) -> Durability {
        self.directory.durability
    }

    fn maintain(&mut self, cause: MaintenanceCause) -> io::Result<bool> {
        if cause == MaintenanceCause::MakeRoom {
            self.wait_for_old_log_to_close();
        }
        if cause == MaintenanceCause::Closing && !self.may_rewrite_before_closing() {
            return Ok(false);
        }
        if self.rewrite.is_none() && !self.is_rewrite_due(cause) {
            return Ok(false);
        }
        self.try_rewrite_step()?;
        // If the rewrite has eaten into the space reserved for deletions, finish it now, before any
        // deletion needs that space.
        while self.rewrite.is_some() && self.room(SpaceClass::Reserve) == 0 {
            self.try_rewrite_step()?;
        }
        if self.rewrite.is_none() && self.room(SpaceClass::Usual) == 0 {
            self.wait_for_old_log_to_close();
        }
        Ok(true)
    }

    fn is_rewrite_behind(&self) -> bool {
        self.rewrite.as_ref().is_some_and(LogRewrite::is_behind)
    }

    fn room(&self, room: SpaceClass) -> u64 {
        let copy_bytes = self.rewrite.as_ref().map_or(0, |rewrite| rewrite.log.file_bytes());
        space::room(room, self.directory.space(), self.live.bytes, copy_bytes)
    }

    fn reopen(&mut self) -> Result<Contents, Error> {
        self.clear_rewrite();
        let old = self.log.take();
        let (log, live) = catch_panic_as_corruption(&self.directory.name, || {
            // After a failure sled accepts no writes, and holds its lock until it is dropped.
            drop(old);
            let (mut log, live) = opening::open(&self.directory, OnLoss::Refuse)?;
            log.check_writable()
                .map_err(|error| unusable_store_error(&self.directory.name, &error))?;
            Ok((log, live))
        })?;
        self.directory.remember_log(&log);
        self.log = Some(log);
        self.live.replace(live);
        Ok(self.live.contents())
    }
}

fn log_is_closed() -> io::Error {
    io::Error::other("the log is not open")
}

impl Drop for DiskJournal {
    fn drop(&mut self) {
        self.clear_rewrite();
        self.wait_for_old_log_to_close();
    }
}
