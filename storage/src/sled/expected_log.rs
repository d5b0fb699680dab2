//! Refuses a log that is not the one which its tip describes, such as a restored backup that a
//! write of the former server has reached. While there is a `marker`, a log must prove itself.

use std::io;
use std::path::PathBuf;

use super::directory::StoreDirectory;
use super::errors::cannot;
use super::live::Digest;
use super::log::SledLog;
use super::marker::Marker;
use super::tip::{self, Seal};
use crate::backend::{Error, Revision};

/// What the files beside a log say about it. Read them before sled creates an empty tip.
pub(super) struct ExpectedLog {
    /// `None` for a new store, and if the tip is missing, which is how a user accepts a loss. A
    /// damaged tip has an error of its own.
    seal: Option<Seal>,
    markers: Vec<Marker>,
    /// The store's path as shown in error messages.
    name: PathBuf,
}

impl ExpectedLog {
    pub(super) fn read(directory: &StoreDirectory) -> io::Result<Self> {
        let tip_path = directory.name.join(tip::NAME);
        let seal = tip::read_seal_in(&directory.path).map_err(cannot("read", &tip_path))?;
        Ok(Self {
            seal: seal.filter(|_| !directory.is_log_empty()),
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
        // A copy onto a full disk leaves a part of the log and an empty tip. Only older versions,
        // which do not sign their logs, have left an empty tip beside a complete log.
        if log.is_signed() && log.tip.read()? == Revision::FIRST && seal.digest.is_none() {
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
