//! Detects that the user has deleted or replaced the files of an open store. From then on the
//! directory is left alone, because a backup may be on its way back into it.
//!
//! `cp` onto an existing file keeps its inode. So the contents are checked too:
//!
//! - the tip;
//! - before a write, whether a log that was modified meanwhile still has the newest record;
//! - after a write, whether the message before it is still there (`LogEnd`).
//!
//! No check can stop a write that is already under way. `late_write` deals with that.

use std::fs::File;
use std::io;
use std::sync::Arc;
use std::time::SystemTime;

use super::directory::{LOG, StoreDirectory};
use super::errors::cannot;
use super::layout::LogRecord;
use super::log::SledLog;
use super::log_end::LogEnd;
use super::{scan, tip};
use crate::backend::Revision;

/// The end of a record is enough to recognize it, because it has the record's checksum.
const RECORD_END_BYTES: usize = 32;

/// Which files a [`StoreDirectory`] must hold for the server to change it.
#[derive(Default)]
pub(super) enum OwnLog {
    /// No log has been opened yet.
    #[default]
    Unknown,
    Known(Box<WrittenFiles>),
    /// This state is final.
    Lost,
}

/// The files as our last write has left them. They stay open while the log is reopened, so that no
/// new file can get their inodes.
pub(super) struct WrittenFiles {
    log: Arc<File>,
    /// `None` if the next check must look for `newest`.
    stamp: Option<FileStamp>,
    end: Option<LogEnd>,
    newest: Option<LogRecord>,
    tip: Arc<File>,
    tip_content: Option<[u8; tip::BYTES]>,
}

/// A file's size and modification time.
type FileStamp = (u64, SystemTime);

impl StoreDirectory {
    /// Remembers the state of the log. Call this after opening `log`, and after each write to it.
    ///
    /// A busy store is nearly always in a write, so a copy usually arrives during one. That write
    /// can land in the copy, so only the write before it shows whose file this is.
    pub(super) fn remember_log(&self, log: &SledLog) {
        let mut own_log = self.own_log.lock();
        let before = match &*own_log {
            OwnLog::Lost => return,
            OwnLog::Known(files) if Arc::ptr_eq(&files.tip, &log.tip.file) => Some(files),
            OwnLog::Known(_) | OwnLog::Unknown => None,
        };
        let stamp = read_stamp(&log.file).ok();
        let same_log = before.filter(|files| Arc::ptr_eq(&files.log, &log.file));
        let former_end = same_log.and_then(|files| files.end);
        let end = former_end.map_or_else(|| LogEnd::find(&log.file), |end| end.advance(&log.file));
        let end = end.ok().flatten();
        // Check this last, so that it also covers a copy that arrives while the end is read.
        if former_end.is_some_and(|end| matches!(end.is_in(&log.file), Ok(false))) {
            *own_log = OwnLog::Lost;
            return;
        }

        let tip_content =
            before.map_or_else(|| read_tip(&log.tip.file).ok(), |files| files.tip_content);
        *own_log = OwnLog::Known(Box::new(WrittenFiles {
            log: Arc::clone(&log.file),
            stamp: stamp.filter(|_| end.is_some() && end != former_end),
            end,
            // If there are blob files, the record may be in one of them.
            newest: if log.has_blobs() { None } else { log.newest.clone() },
            tip: Arc::clone(&log.tip.file),
            tip_content,
        }));
    }

    pub(super) fn remember_tip(&self, revision: Revision) {
        self.expect_tip(Some(tip::encode(revision)));
    }

    /// [`Revision::FIRST`] if the tip is empty or unknown.
    pub(super) fn remembered_tip(&self) -> Revision {
        let OwnLog::Known(files) = &*self.own_log.lock() else { return Revision::FIRST };
        files.tip_content.and_then(tip::decode).unwrap_or(Revision::FIRST)
    }

    /// Call this after a failed write. The tip is never synced, so a failing disk may have left any
    /// of its versions. Until the next write, the log alone identifies the store.
    pub(super) fn forget_tip(&self) {
        self.expect_tip(None);
    }

    fn expect_tip(&self, content: Option<[u8; tip::BYTES]>) {
        if let OwnLog::Known(files) = &mut *self.own_log.lock() {
            files.tip_content = content;
        }
    }

    pub(super) fn is_lost(&self) -> bool {
        matches!(*self.own_log.lock(), OwnLog::Lost)
    }

    /// Fails for good once the files were deleted or replaced. Writes to them would still succeed,
    /// but would be lost at the next start, or would damage the user's copy.
    pub(super) fn check_log_is_own(&self) -> io::Result<()> {
        let mut own_log = self.own_log.lock();
        let is_own = match &mut *own_log {
            OwnLog::Unknown => true,
            OwnLog::Known(files) => {
                self.is_log(&files.log)
                    && files.have_our_content().map_err(cannot("read the files in", &self.name))?
            }
            OwnLog::Lost => false,
        };
        if is_own {
            return Ok(());
        }
        *own_log = OwnLog::Lost;
        Err(io::Error::other(format!(
            "{} was deleted or replaced; stop the server and then restore a backup, even if you \
             have already copied one there",
            self.name.join(LOG).display()
        )))
    }
}

impl WrittenFiles {
    fn have_our_content(&mut self) -> io::Result<bool> {
        // A new stamp alone proves nothing: `touch` changes it, and so does sled when it shortens
        // the file in the background.
        let stamp = Some(read_stamp(&self.log)?);
        if stamp != self.stamp && self.lacks_newest_record()? {
            return Ok(false);
        }
        self.stamp = stamp;

        // Check the tip last, because the caller may be about to overwrite it.
        match self.tip_content {
            Some(written) => Ok(read_tip(&self.tip)? == written),
            None => Ok(true),
        }
    }

    fn lacks_newest_record(&self) -> io::Result<bool> {
        let Some((_, chunk)) = self.newest.iter().flat_map(LogRecord::chunks).last() else {
            return Ok(false);
        };
        let record_end = &chunk[chunk.len().saturating_sub(RECORD_END_BYTES)..];
        Ok(!scan::contains(&self.log, record_end)?)
    }
}

fn read_stamp(file: &File) -> io::Result<FileStamp> {
    let metadata = file.metadata()?;
    Ok((metadata.len(), metadata.modified()?))
}

/// The bytes that a short file lacks are zero.
fn read_tip(file: &File) -> io::Result<[u8; tip::BYTES]> {
    let mut content = [0; tip::BYTES];
    scan::read_up_to_end(file, 0, &mut content)?;
    Ok(content)
}
