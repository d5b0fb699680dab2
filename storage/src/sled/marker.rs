//! The empty file that shows that a server has not closed a store.
//!
//! `cp` onto the open log keeps its inode, so a write that is under way can land in the copy. The
//! server may be killed before it notices. So a marker exists before the first write, and only a
//! server that still owns the log removes it. `cp` leaves it in place, for `expected_log` to find.

use std::fs::{self, File};
use std::io;
use std::os::unix::fs::OpenOptionsExt as _;
use std::path::{Path, PathBuf};

use super::directory::{Session, StoreDirectory, files_in, remove};
use super::errors::cannot;
use super::live::Digest;

const PREFIX: &str = "in-use.";

#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Marker {
    /// A log with this digest is being opened. Its signature and its tip may not agree yet.
    Opening(Digest),
    Open(Session),
}

impl Marker {
    /// Other files with a similar name are the user's.
    pub(super) fn find_all(directory: &StoreDirectory) -> io::Result<Vec<Self>> {
        let parse = |file: PathBuf| {
            let number = u64::from_str_radix(file.extension()?.to_str()?, 16).ok()?;
            let is_empty = file.symlink_metadata().is_ok_and(|it| it.is_file() && it.len() == 0);
            let candidates = [Self::Opening(Digest(number)), Self::Open(Session(number))];
            candidates.into_iter().find(|it| is_empty && it.path_in(&directory.path) == file)
        };
        let files = files_in(&directory.path, |name| name.starts_with(PREFIX.as_bytes()))?;
        Ok(files.into_iter().filter_map(parse).collect())
    }

    pub(super) fn path_in(self, directory: &Path) -> PathBuf {
        directory.join(match self {
            Self::Opening(digest) => format!("{PREFIX}opening.{:016x}", digest.0),
            Self::Open(session) => format!("{PREFIX}{:016x}", session.0),
        })
    }

    /// Does nothing if the marker exists.
    pub(super) fn create(self, directory: &StoreDirectory) -> io::Result<()> {
        let path = self.path_in(&directory.path);
        match File::options().write(true).create_new(true).mode(0o600).open(&path) {
            Err(error) if error.kind() == io::ErrorKind::AlreadyExists => return Ok(()),
            created => created.map_err(cannot("create", &path))?,
        };
        // The store's owner must be able to copy it after a run under `sudo`.
        drop(directory.chown_to_log_owner(&path));
        directory.sync()
    }

    /// Turns this marker into the only one, that of the open store. The log's signature and the tip
    /// must be synced first.
    pub(super) fn finish_opening(self, directory: &StoreDirectory) -> io::Result<()> {
        for former in Self::find_all(directory)?.into_iter().filter(|it| *it != self) {
            remove(&former.path_in(&directory.path))?;
        }
        let path = self.path_in(&directory.path);
        let open = Self::Open(directory.session).path_in(&directory.path);
        fs::rename(&path, open).map_err(cannot("rename", &path))?;
        directory.sync()
    }

    /// Call this once the log is closed. A marker that stays does no harm to an intact store.
    pub(super) fn remove(self, directory: &StoreDirectory) {
        if directory.check_is_in_place().is_ok() {
            drop(remove(&self.path_in(&directory.path)));
        }
    }
}
