//! Detects that the user has deleted or replaced the files of an open store. From then on the
//! directory is left alone, because a backup may be on its way back into it.
//!
//! `cp` onto an existing file keeps its inode. So the contents are checked too:
//!
//! - the tip;
//! - before a write, whether a log that was modified meanwhile still has the newest value;
//! - after a write, whether the message before it (`LogEnd`), or else that value, is still there.
//!
//! No check can stop a write that is already under way. `marker` deals with that.

use std::fs::File;
use std::io;
use std::sync::Arc;
use std::time::SystemTime;

use super::directory::{LOG, StoreDirectory};
use super::errors::cannot;
use super::log::SledLog;
use super::log_end::LogEnd;
use super::{scan, tip};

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
    /// `None` if the next check must look for `fingerprint`.
    stamp: Option<FileStamp>,
    end: Option<LogEnd>,
    fingerprint: Option<Vec<u8>>,
    tip: Arc<File>,
    tip_content: Option<Vec<u8>>,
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
        let end = match (same_log, former_end) {
            (_, Some(end)) => end.advance(&log.file).ok().flatten(),
            (Some(_), None) => LogEnd::find(&log.file).ok().flatten(),
            // sled may have moved an old page after the signature, as it has in a backup.
            (None, None) => None,
        };
        // Check this last, so that it also covers a copy that arrives while the end is read.
        if same_log.is_some_and(|files| matches!(files.have_former_write(), Ok(false))) {
            *own_log = OwnLog::Lost;
            return;
        }

        let tip_content = match before {
            Some(files) => files.tip_content.clone(),
            None => tip::read_content(&log.tip.file).ok(),
        };
        *own_log = OwnLog::Known(Box::new(WrittenFiles {
            log: Arc::clone(&log.file),
            stamp: stamp.filter(|_| end.is_some() && end != former_end),
            end,
            fingerprint: log.fingerprint(),
            tip: Arc::clone(&log.tip.file),
            tip_content,
        }));
    }

    pub(super) fn remember_tip(&self, content: Vec<u8>) {
        self.expect_tip(Some(content));
    }

    /// Call this after a failed write. A commit does not sync the tip, so a failing disk may have
    /// left an earlier one. Until the next write, the log alone identifies the store.
    pub(super) fn forget_tip(&self) {
        self.expect_tip(None);
    }

    fn expect_tip(&self, content: Option<Vec<u8>>) {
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
        drop(own_log);
        Err(self.lose_log())
    }

    /// Gives up the files for good, and returns the error that says so.
    pub(super) fn lose_log(&self) -> io::Error {
        *self.own_log.lock() = OwnLog::Lost;
        io::Error::other(format!(
            "{} was deleted or replaced; stop the server and then restore a backup, even if you \
             have already copied one there",
            self.name.join(LOG).display()
        ))
    }
}

impl WrittenFiles {
    fn have_our_content(&mut self) -> io::Result<bool> {
        // A new stamp alone proves nothing: `touch` changes it, and so does sled when it shortens
        // the file in the background.
        let stamp = Some(read_stamp(&self.log)?);
        if stamp != self.stamp && !self.have_newest_value()? {
            return Ok(false);
        }
        self.stamp = stamp;

        // Check the tip last, because the caller may be about to overwrite it.
        match &self.tip_content {
            Some(written) => Ok(tip::read_content(&self.tip)? == *written),
            None => Ok(true),
        }
    }

    fn have_former_write(&self) -> io::Result<bool> {
        self.end.map_or_else(|| self.have_newest_value(), |end| end.is_in(&self.log))
    }

    fn have_newest_value(&self) -> io::Result<bool> {
        self.fingerprint.as_ref().map_or(Ok(true), |bytes| scan::contains(&self.log, bytes))
    }
}

fn read_stamp(file: &File) -> io::Result<FileStamp> {
    let metadata = file.metadata()?;
    Ok((metadata.len(), metadata.modified()?))
}
