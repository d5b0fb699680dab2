//! Keeps a restored backup from opening if a write of the former server has damaged it.
//!
//! `cp` onto the open log keeps its inode, so a write that is under way can land in the copy. The
//! server may be killed before it notices. So an open store always has an empty marker file, which
//! `cp` leaves in place, and which only a server that still owns the log removes. A log must have the
//! records that its tip describes. While there is a marker, no other log is accepted.

use std::fs::File;
use std::io;
use std::os::unix::fs::OpenOptionsExt as _;
use std::path::{Path, PathBuf};

use super::directory::{Session, StoreDirectory, files_in, remove};
use super::errors::cannot;
use super::live::{Digest, LiveRecords};
use super::log::SledLog;
use super::tip::{self, Seal};
use crate::backend::Error;

const MARKER_PREFIX: &str = "in-use.";

/// Call this once the log has passed [`ExpectedLog::check`].
pub(super) fn remove_former_markers(directory: &StoreDirectory) -> io::Result<()> {
    for session in find_markers(directory)? {
        remove(&marker_path(&directory.path, session))?;
        directory.sync()?;
    }
    Ok(())
}

/// Marks the store as open. The log's signature and the tip must be synced first.
pub(super) fn mark(directory: &StoreDirectory) -> io::Result<()> {
    let path = marker_path(&directory.path, directory.session);
    let created = File::options().write(true).create_new(true).mode(0o600).open(&path);
    created.map_err(cannot("create", &path))?;
    directory.sync()
}

/// Call this once the log is closed. A marker that stays does no harm to an intact store.
pub(super) fn unmark(directory: &StoreDirectory) {
    if directory.check_is_in_place().is_ok() {
        drop(remove(&marker_path(&directory.path, directory.session)));
    }
}

/// What the tip and the markers say that the log must contain.
#[derive(Default)]
pub(super) struct ExpectedLog {
    /// `None` if the tip is missing, which is how a user accepts a loss, or if it is damaged, which
    /// has an error of its own.
    seal: Option<Seal>,
    has_marker: bool,
    /// Whether there is a marker of another session than the tip's.
    is_tip_replaced: bool,
}

impl ExpectedLog {
    /// Fails for a backup that may be damaged, and cannot be verified.
    pub(super) fn find(directory: &StoreDirectory) -> io::Result<Self> {
        let seal = tip::read_seal_in(&directory.path).filter(|_| !directory.is_log_empty());
        let Some(seal) = seal else { return Ok(Self::default()) };
        let sessions = find_markers(directory)?;
        let is_tip_replaced = sessions.iter().any(|session| *session != seal.session);
        if is_tip_replaced && seal.digest.is_none() {
            let paths = sessions.iter().map(|session| marker_path(&directory.name, *session));
            let markers: Vec<_> = paths.map(|path| path.display().to_string()).collect();
            return Err(io::Error::other(format!(
                "its last server did not close it, and it cannot be verified, because its tip is \
                 empty or from version 0.1.10 or earlier; if you copied a backup there while a \
                 server was running, copy all its files again; to go on, remove {}",
                markers.join(" and ")
            )));
        }
        Ok(Self { seal: Some(seal), has_marker: !sessions.is_empty(), is_tip_replaced })
    }

    /// `found` is the digest of the live records at the end of `log`.
    pub(super) fn check(&self, log: &SledLog, found: Digest) -> Result<(), Error> {
        let Some(Seal { digest: Some(expected), session }) = self.seal else { return Ok(()) };
        let is_signed = log.is_signed_by(session);
        // Without a marker, the user may have put another log here, or a later one.
        if !self.has_marker && (!is_signed || log.floor > log.tip.read()?) {
            return Ok(());
        }
        // A killed server can leave records after its tip. After a backup's tip, such a record may
        // be the late write.
        let has_records =
            found == expected || (!self.is_tip_replaced && digest_at_tip(log)? == expected);
        if is_signed && has_records {
            return Ok(());
        }
        Err(Error::Corrupt(format!(
            "the log is not the one that its tip describes: it is damaged, or was overwritten \
             while a server was running; bring back all files from a copy, or remove {} to go on \
             without what is lost",
            log.tip.path.display()
        )))
    }
}

fn digest_at_tip(log: &SledLog) -> Result<Digest, Error> {
    let tip = log.tip.read()?;
    let mut live = LiveRecords::default();
    for record in log.records() {
        let record = record?;
        if record.revision > tip {
            break;
        }
        live.apply(record);
    }
    Ok(live.digest)
}

fn marker_path(directory: &Path, session: Session) -> PathBuf {
    directory.join(format!("{MARKER_PREFIX}{:016x}", session.0))
}

/// Other files with a similar name are the user's.
fn find_markers(directory: &StoreDirectory) -> io::Result<Vec<Session>> {
    let session_of = |file: PathBuf| {
        let session = Session(u64::from_str_radix(file.extension()?.to_str()?, 16).ok()?);
        let is_empty = file.symlink_metadata().is_ok_and(|it| it.is_file() && it.len() == 0);
        (is_empty && file == marker_path(&directory.path, session)).then_some(session)
    };
    let files = files_in(&directory.path, |name| name.starts_with(MARKER_PREFIX.as_bytes()))?;
    Ok(files.into_iter().filter_map(session_of).collect())
}
