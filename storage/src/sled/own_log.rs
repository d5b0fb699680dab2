//! Detects that the user has deleted or replaced the files of an open store. From then on the
//! directory is left alone, because a backup may be on its way back into it.
//!
//! `cp` onto an existing file keeps its inode, so the tip and the log's newest record are checked
//! too. No check can stop a write that is already under way: as with any database, the server must
//! be stopped before a restore.

use std::fs::File;
use std::io;
use std::sync::Arc;
use std::time::SystemTime;

use super::directory::{LOG, StoreDirectory};
use super::errors::cannot;
use super::log::SledLog;
use super::scan;
use super::tip::TipFile;

/// The files that a [`StoreDirectory`] must hold for the server to change it.
#[derive(Default)]
pub(super) struct OwnFiles {
    log: Option<WrittenLog>,
    tip: Option<TipFile>,
    /// This state is final.
    is_lost: bool,
}

/// The log as our last write has left it.
struct WrittenLog {
    /// It stays open while the log is reopened, so that no new file can get its inode.
    file: Arc<File>,
    stamp: Option<FileStamp>,
    fingerprint: Option<Vec<u8>>,
}

/// A file's size and modification time.
type FileStamp = (u64, SystemTime);

impl StoreDirectory {
    /// Remembers the state of the log. Call this after opening `log`, and after each write to it.
    pub(super) fn remember_log(&self, log: &SledLog) {
        self.own_files.lock().log = Some(WrittenLog {
            file: Arc::clone(&log.file),
            stamp: read_stamp(&log.file).ok(),
            fingerprint: log.fingerprint(),
        });
    }

    /// Calls `change` on the tip, which the first call opens or creates.
    pub(super) fn with_tip(
        &self,
        change: impl FnOnce(&mut TipFile) -> io::Result<()>,
    ) -> io::Result<()> {
        match &mut self.own_files.lock().tip {
            Some(tip) => change(tip),
            closed => change(closed.insert(TipFile::open(self)?)),
        }
    }

    /// See [`TipFile::forget`].
    pub(super) fn forget_tip(&self) {
        if let Some(tip) = &mut self.own_files.lock().tip {
            tip.forget();
        }
    }

    /// Fails for good once the files were deleted or replaced. Writes to them would still succeed,
    /// but would be lost at the next start, or would damage the user's copy.
    pub(super) fn check_log_is_own(&self) -> io::Result<()> {
        let mut own = self.own_files.lock();
        own.is_lost = own.is_lost || self.were_replaced(&mut own)?;
        if !own.is_lost {
            return Ok(());
        }
        Err(io::Error::other(format!(
            "{} was deleted or replaced; stop the server and then restore a backup, even if you \
             have already copied one there",
            self.name.join(LOG).display()
        )))
    }

    fn were_replaced(&self, own: &mut OwnFiles) -> io::Result<bool> {
        if let Some(log) = &mut own.log {
            let unreadable = cannot("read the log in", &self.name);
            if !self.is_log(&log.file) || !log.has_newest_record().map_err(unreadable)? {
                return Ok(true);
            }
        }
        // Check the tip last, because the caller may be about to overwrite it.
        own.tip.as_ref().map_or(Ok(false), TipFile::was_overwritten)
    }
}

impl WrittenLog {
    fn has_newest_record(&mut self) -> io::Result<bool> {
        // A new stamp alone proves nothing: `touch` changes it, and so does sled when it shortens
        // the file in the background.
        let stamp = Some(read_stamp(&self.file)?);
        if stamp != self.stamp
            && let Some(fingerprint) = &self.fingerprint
            && !scan::contains(&self.file, fingerprint)?
        {
            return Ok(false);
        }
        self.stamp = stamp;
        Ok(true)
    }
}

fn read_stamp(file: &File) -> io::Result<FileStamp> {
    let metadata = file.metadata()?;
    Ok((metadata.len(), metadata.modified()?))
}
