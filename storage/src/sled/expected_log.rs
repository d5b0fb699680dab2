//! Refuses a log that is not the one which its tip describes, such as a restored backup that a
//! write of the former server has reached. While there is a `marker`, a log must prove itself.

use std::io;
use std::path::PathBuf;

use super::directory::{LOG, StoreDirectory, ignore_not_found};
use super::errors::cannot;
use super::live::Digest;
use super::log::{SEGMENT_BYTES, SledLog};
use super::marker::Marker;
use super::tip::{self, Seal};
use crate::backend::{Error, Revision};

/// One disk block. A first start that ends before it has written the tip leaves a smaller log.
const USED_LOG_BYTES_MIN: u64 = 4096;
/// sled pads a small log to this size when it opens it again.
const PADDED_LOG_BYTES: u64 = SEGMENT_BYTES as u64 - 1;

/// What the files beside a log say about it. Read them before sled creates an empty tip.
pub(super) struct ExpectedLog {
    /// `None` for a new store, and if the tip is missing, which is how a user accepts a loss. A
    /// damaged tip has an error of its own.
    seal: Option<Seal>,
    /// A copy onto a full disk leaves a part of the log, and an empty tip. Such a part can look
    /// like a complete log, even like a new one.
    may_be_incomplete: bool,
    log_bytes: u64,
    markers: Vec<Marker>,
    /// The store's path as shown in error messages.
    name: PathBuf,
}

impl ExpectedLog {
    pub(super) fn read(directory: &StoreDirectory) -> io::Result<Self> {
        let tip_path = directory.name.join(tip::NAME);
        let seal = tip::read_seal_in(&directory.path).map_err(cannot("read", &tip_path))?;

        let log_bytes = size_of_file(directory, LOG)?.unwrap_or(0);
        let tip_bytes = size_of_file(directory, tip::NAME)?;
        let is_used = log_bytes >= USED_LOG_BYTES_MIN;
        if is_used && matches!(tip_bytes, None | Some(0)) {
            tracing::warn!(file = %tip_path.display(), "this file is missing or empty, so the store may lack objects");
        }

        Ok(Self {
            seal: seal.filter(|_| log_bytes > 0),
            may_be_incomplete: is_used && tip_bytes == Some(0),
            log_bytes,
            markers: Marker::find_all(directory)?,
            name: directory.name.clone(),
        })
    }

    /// The digests are those of the live records at the tip's revision and at the end of `log`.
    pub(super) fn check(&self, log: &SledLog, at_tip: Digest, at_end: Digest) -> Result<(), Error> {
        let Some(seal) = &self.seal else { return Ok(()) };
        // An interrupted start has already checked these records.
        if self.markers.contains(&Marker::Opening(at_end)) {
            return Ok(());
        }
        // Older versions write no tip before the first commit, however often they open the log.
        let was_never_written = self.log_bytes == PADDED_LOG_BYTES
            && log.records().next().is_none()
            && log.floor == Revision::FIRST;
        if self.may_be_incomplete && !was_never_written {
            return Err(self.empty_tip());
        }

        let may_be_overwritten = self.markers.iter().any(|it| *it != Marker::Open(seal.session));
        let Some(expected) = seal.digest else {
            return if may_be_overwritten { Err(self.unverifiable()) } else { Ok(()) };
        };

        let is_signed = log.is_signed_by(seal.session);
        // Without a marker, the user may have put another log here, or a later one.
        if self.markers.is_empty() && (!is_signed || log.floor > log.tip.read()?) {
            return Ok(());
        }
        // A killed server can leave records after its tip. After a backup's tip, such a record may
        // be the late write.
        let found = if may_be_overwritten { at_end } else { at_tip };
        if is_signed && found == expected { Ok(()) } else { Err(self.mismatch()) }
    }

    fn empty_tip(&self) -> Error {
        Error::Corrupt(format!(
            "the store in {} may be an incomplete copy, because its tip is empty; copy all its \
             files again, or remove {} to accept the log as it is",
            self.name.display(),
            self.name.join(tip::NAME).display()
        ))
    }

    fn unverifiable(&self) -> Error {
        let paths = self.markers.iter().map(|marker| marker.path_in(&self.name));
        let paths: Vec<_> = paths.map(|path| path.display().to_string()).collect();
        Error::Corrupt(format!(
            "the store in {} was not closed, and cannot be verified, because its tip is empty or \
             from version 0.1.10 or earlier; if you copied a backup there while a server was \
             running, copy all its files again; to go on, remove {}",
            self.name.display(),
            paths.join(" and ")
        ))
    }

    fn mismatch(&self) -> Error {
        Error::Corrupt(format!(
            "the log in {} is not the one that its tip describes, so it may be damaged, or have \
             been overwritten while a server was running; bring back all files from a copy, or \
             remove {} to accept the log as it is",
            self.name.display(),
            self.name.join(tip::NAME).display()
        ))
    }
}

/// `None` if the file is missing.
fn size_of_file(directory: &StoreDirectory, name: &str) -> io::Result<Option<u64>> {
    let found = ignore_not_found(directory.path.join(name).metadata());
    Ok(found.map_err(cannot("find", &directory.name.join(name)))?.map(|file| file.len()))
}
