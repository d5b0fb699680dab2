//! Decides whether a log is whole: it must hold what its tip describes. Whole records may follow,
//! because a server can be killed between a write and its tip.
//!
//! An interrupted copy lacks the tip, but so can a whole store of version 0.1.10 or earlier. A log
//! without a tip is therefore refused if it is flagged as having one, or shows that it was cut off.

use std::fs::File;
use std::io;
use std::path::PathBuf;

use super::directory::{
    BLOBS, LOG, StoreDirectory, file_bytes, ignore_not_found, snapshot_position,
};
use super::errors::{cannot, unusable_store_error};
use super::layout::LogRecord;
use super::live::{Digest, LiveRecords};
use super::log::{SEGMENT_BYTES, SledLog};
use super::scan::LogScan;
use super::tip::{self, FoundTip, Tip};
use crate::backend::{Error, Revision};

/// One disk sector. A first start that ends before it has written the tip leaves a smaller log.
const USED_LOG_BYTES_MIN: u64 = 512;
/// sled pads a small log to this size when it opens it again.
const PADDED_LOG_BYTES: u64 = SEGMENT_BYTES as u64 - 1;

/// A sign that a log lacks acknowledged writes, or is not the store's.
#[derive(Debug, thiserror::Error)]
pub(super) enum LogFault {
    #[error(transparent)]
    Unreadable(Error),
    #[error("the log skips from revision {0} to {1}")]
    Gap(Revision, Revision),
    #[error("the log ends at revision {end}, but revision {tip} was reached")]
    EndsEarly { end: Revision, tip: Revision },
    #[error("the log has other records than its tip describes")]
    OtherDigest,
    #[error("the file `tip` belongs to an older log, as after an interrupted copy")]
    OlderTip,
    #[error("the checksum of {} is wrong (move it away if it is a file of your own)", .0.display())]
    DamagedTip(PathBuf),
    #[error("the file `tip` is missing or empty, as in an interrupted copy")]
    LostTip,
    #[error("the log is cut off, and the file `tip` is missing or empty")]
    CutOff,
}

/// What to do with a log that has a [`LogFault`].
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum OnLoss {
    Refuse,
    /// Keeps the records that can be read.
    Accept,
}

/// What the files in a store's directory say about its log. Read them before sled pads the log.
pub(super) struct ExpectedLog {
    pub(super) tip: Option<Tip>,
    on_loss: OnLoss,
    log_bytes: u64,
    /// The store's path as shown in error messages.
    name: PathBuf,
}

impl ExpectedLog {
    /// Fails for the faults that show without opening the log.
    pub(super) fn read(directory: &StoreDirectory, on_loss: OnLoss) -> Result<Self, Error> {
        let failed = |error| unusable_store_error(&directory.name, &error);
        let log_bytes = ignore_not_found(file_bytes(&directory.log)).map_err(failed)?.unwrap_or(0);
        let mut expected = Self { tip: None, on_loss, log_bytes, name: directory.name.clone() };

        match FoundTip::read_in(directory).map_err(failed)? {
            FoundTip::Valid(tip) => expected.tip = Some(tip),
            FoundTip::Damaged => {
                expected.judge(&[LogFault::DamagedTip(directory.name.join(tip::NAME))])?;
            }
            FoundTip::Missing => {
                if is_cut_off(directory, log_bytes).map_err(failed)? {
                    expected.judge(&[LogFault::CutOff])?;
                }
            }
        }
        Ok(expected)
    }

    /// Reads all records of `log`, and shows each to `visit`. Returns the live ones, and the faults.
    pub(super) fn replay(
        &self,
        log: &SledLog,
        mut visit: impl FnMut(&LogRecord),
    ) -> (LiveRecords, Vec<LogFault>) {
        let acknowledged = self.tip.map_or(Revision::FIRST, |tip| tip.revision);
        let mut live = LiveRecords::empty_at(log.floor);
        let mut digest_at_tip = live.digest;
        let mut faults = Vec::new();
        for record in log.records() {
            let record = match record {
                Ok(record) => record,
                Err(error) => {
                    faults.push(LogFault::Unreadable(error));
                    continue;
                }
            };
            // Only a rewrite drops records, and it raises the floor, at which `live` begins.
            let is_acknowledged = record.revision <= acknowledged;
            if !is_acknowledged && record.revision > live.revision.next() {
                faults.push(LogFault::Gap(live.revision, record.revision));
            }
            visit(&record);
            live.apply(record);
            if is_acknowledged {
                digest_at_tip = live.digest;
            }
        }
        faults.extend(self.find_fault_at_end(log, live.revision, digest_at_tip));
        (live, faults)
    }

    fn find_fault_at_end(&self, log: &SledLog, end: Revision, at_tip: Digest) -> Option<LogFault> {
        let has_other_records = |tip: Tip| tip.digest.is_some_and(|digest| digest != at_tip);
        match self.tip {
            Some(tip) if end < tip.revision => Some(LogFault::EndsEarly { end, tip: tip.revision }),
            // An import or a restart under envtest raises the floor before it writes the tip, and
            // can be killed in between. In a flagged log, that leaves the tip's records as they
            // were, and none beyond the floor.
            Some(tip) if tip.revision < log.floor => (log.has_tip
                && (end > log.floor || has_other_records(tip)))
            .then_some(LogFault::OlderTip),
            Some(tip) => has_other_records(tip).then_some(LogFault::OtherDigest),
            None if log.has_tip => Some(LogFault::LostTip),
            None => {
                let was_written =
                    self.log_bytes >= USED_LOG_BYTES_MIN && self.log_bytes != PADDED_LOG_BYTES;
                (was_written && end == Revision::FIRST).then_some(LogFault::CutOff)
            }
        }
    }

    /// Fails with the first fault, unless the user has accepted a loss.
    pub(super) fn judge(&self, faults: &[LogFault]) -> Result<(), Error> {
        match faults.first() {
            Some(fault) if self.on_loss == OnLoss::Refuse => Err(Error::Corrupt(format!(
                "the store in {} is damaged or incomplete: {fault}; {}",
                self.name.display(),
                self.remedy()
            ))),
            _ => Ok(()),
        }
    }

    pub(super) fn remedy(&self) -> String {
        let data_dir = self.name.parent().unwrap_or(&self.name).display();
        format!(
            "restore all its files from a backup while no server runs, or save a copy of them and \
             go on without what is lost: `apiserver storage compact --accept-loss --data-dir={data_dir}`"
        )
    }
}

fn is_cut_off(directory: &StoreDirectory, log_bytes: u64) -> io::Result<bool> {
    if log_bytes < USED_LOG_BYTES_MIN {
        // sled writes a snapshot only after it has padded the log.
        return Ok(directory.snapshots()?.iter().any(|file| snapshot_position(file).is_some()));
    }
    let scan = File::open(&directory.log)
        .and_then(|log| LogScan::read(Some(&log), &directory.path.join(BLOBS)))
        .map_err(cannot("read", &directory.name.join(LOG)))?;
    Ok(scan.ends_inside_a_message())
}
