//! Chooses the files from which sled recovers a store.
//!
//! At each startup sled writes a snapshot (`snap.*`), which is an index of the log. It trusts the
//! snapshot whose name sorts last, and erases the parts of the log that this snapshot does not
//! refer to. If a backup was copied on top of an existing store, that snapshot may belong to the
//! wrong log, and data would be lost. Recovery therefore avoids snapshots whenever possible.

use std::fs::File;
use std::io;
use std::path::PathBuf;

use super::directory::{BLOBS, LOG, StoreDirectory, snapshot_position};
use super::errors::cannot;
use super::scan::LogScan;
use super::tip::Tip;
use super::{foreign, replay};

/// A set of files in a store's directory from which sled can try to recover the store.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) enum RecoverySource {
    LogAlone,
    LogWithSnapshot(PathBuf),
    /// The file `db.rewritten`, which version 0.1.7 leaves if it is interrupted while replacing its
    /// log.
    Rewritten,
}

/// The candidate sets of files for recovering a store, in the order in which to try them.
pub(super) struct RecoverySources {
    pub(super) likeliest: RecoverySource,
    /// The sources to try if `likeliest` cannot be read.
    pub(super) others: Vec<RecoverySource>,
    /// The scan of the log, unless the choice of `likeliest` was a guess.
    scan: Option<LogScan>,
}

impl RecoverySources {
    pub(super) fn find(directory: &StoreDirectory, log: Option<&File>) -> io::Result<Self> {
        let path = directory.path.join(LOG);
        let scan =
            LogScan::read(log, &directory.path.join(BLOBS)).map_err(cannot("read", &path))?;
        let rewritten = directory.legacy_rewritten_log().map(|_| RecoverySource::Rewritten);
        if scan.has_only_unknown_data()
            && !log.is_some_and(|log| foreign::is_torn_first_write(directory, log))
        {
            let likeliest = rewritten.ok_or_else(|| foreign::refusal(&path))?;
            return Ok(Self { likeliest, others: Vec::new(), scan: None });
        }

        let mut sources = Vec::new();
        let mut needless = Vec::new();
        for snapshot in directory.snapshots()?.into_iter().rev() {
            let Some(position) = snapshot_position(&snapshot) else { continue };
            if position > scan.end() {
                continue;
            }
            if scan.has_gap_before(position) || scan.has_damage_before(position) {
                sources.push(RecoverySource::LogWithSnapshot(snapshot));
            } else {
                needless.push(RecoverySource::LogWithSnapshot(snapshot));
            }
        }
        let scan = (sources.len() <= 1).then_some(scan);

        sources.push(RecoverySource::LogAlone);
        // Keep the remaining snapshots as fallbacks. With the matching snapshot, sled can get past
        // damage that checksums do not reveal, such as a missing file.
        sources.extend(needless);
        sources.extend(rewritten);
        Ok(Self { likeliest: sources.remove(0), others: sources, scan })
    }

    /// Whether `likeliest` shows no damage, so that sled may open it without a trial on a copy.
    pub(super) fn needs_no_trial(
        &self,
        directory: &StoreDirectory,
        log: Option<&File>,
        tip: Option<Tip>,
    ) -> io::Result<bool> {
        let (Some(scan), Some(log), Some(tip)) = (&self.scan, log, tip) else { return Ok(false) };
        let covered = match &self.likeliest {
            RecoverySource::LogWithSnapshot(snapshot) => snapshot_position(snapshot).unwrap_or(0),
            _ => 0,
        };
        replay::is_intact(scan, log, &directory.path.join(BLOBS), covered, tip.revision)
            .map_err(cannot("read", &directory.path.join(LOG)))
    }
}
