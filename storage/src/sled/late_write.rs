//! Keeps a restored backup from opening if a write of the former server may have damaged it.
//!
//! `cp` onto the open log keeps its inode, so a write that is under way can land in the copy. The
//! server notices that only afterwards. It then describes the write in a marker file, which the
//! next start compares with the log. The marker is beside the store's directory, because a backup
//! may still be on its way into that.

use std::fs::{self, File};
use std::io::{self, Write as _};
use std::ops::Range;
use std::path::{Path, PathBuf};

use super::directory::{LOG, StoreDirectory, sync_directory};
use super::errors::cannot;
use super::scan;
use super::tip::TipFile;
use crate::backend::Revision;

const MARKER_EXTENSION: &str = "late-write";
const MARKER_PREFIX: &str = "late write: ";

/// A write during which the store's files were overwritten.
pub(super) struct LateWrite {
    /// The part of the log that it may have filled.
    pub(super) positions: Range<u64>,
    /// The revision in the file `tip` before the write.
    pub(super) tip: Revision,
}

impl LateWrite {
    pub(super) fn save(&self, directory: &StoreDirectory) {
        if let Err(error) = self.write_marker(&marker_path(directory)) {
            tracing::error!(%error, "the next start cannot tell whether the restored store is damaged; restore the backup again after this server has stopped");
        }
    }

    fn write_marker(&self, path: &Path) -> io::Result<()> {
        let Self { positions: Range { start, end }, tip } = self;
        let mut file = File::create_new(path).map_err(cannot("create", path))?;
        file.write_all(format!("{MARKER_PREFIX}{start} {end} {tip}\n").as_bytes())
            .and_then(|()| file.sync_all())
            .map_err(cannot("write", path))?;

        let path = std::path::absolute(path)?;
        let parent = path.parent().unwrap_or(&path);
        sync_directory(&File::open(parent).map_err(cannot("open", parent))?, parent)
    }

    fn parse(marker: &[u8]) -> Option<Self> {
        let numbers = str::from_utf8(marker).ok()?.strip_prefix(MARKER_PREFIX)?;
        let mut numbers = numbers.split_whitespace().map(|number| number.parse().ok());
        let mut next = || numbers.next().flatten();
        Some(Self { positions: next()?..next()?, tip: Revision(next()?) })
    }

    /// Whether the write may have changed the store in a way that the usual checks would miss.
    fn may_be_hidden_in(&self, directory: &StoreDirectory) -> io::Result<bool> {
        if directory.is_log_empty() {
            return Ok(false);
        }
        // Where the write has broken a message, sled cuts off the log. Only the backup's own tip
        // reveals that.
        let tip = TipFile::read_revision_in(&directory.path);
        if tip == Some(self.tip) || tip == Some(Revision::FIRST) {
            return Ok(true);
        }
        // Where it fits between the backup's messages, sled takes it for a part of the backup.
        File::open(&directory.log)
            .and_then(|log| scan::may_have_write(&log, &self.positions))
            .map_err(cannot("read", &directory.log))
    }
}

/// Fails if there is a marker, and its write may be in the store. Removes a marker that no longer
/// applies, because the log will grow past its positions.
pub(super) fn check(directory: &StoreDirectory) -> io::Result<()> {
    let path = marker_path(directory);
    if !path.is_file() {
        return Ok(());
    }
    let marker = fs::read(&path).map_err(cannot("read", &path))?;
    // A marker is incomplete if the server was killed while it wrote it.
    if LateWrite::parse(&marker).map_or(Ok(true), |write| write.may_be_hidden_in(directory))? {
        return Err(io::Error::other(format!(
            "{} was overwritten while a server was writing to it, so objects may be missing; copy \
             all files of the backup again, and then remove {}",
            directory.name.join(LOG).display(),
            path.display()
        )));
    }
    if let Err(error) = fs::remove_file(&path) {
        tracing::warn!(%error, file = %path.display(), "the store does not need this file any more; remove it");
    }
    Ok(())
}

/// If the directory is a symbolic link, the marker is beside the link, because the parent of its
/// target may be read-only.
fn marker_path(directory: &StoreDirectory) -> PathBuf {
    let has_name = directory.name.file_name().is_some();
    let store = if has_name { &directory.name } else { &directory.path };
    store.with_added_extension(MARKER_EXTENSION)
}
