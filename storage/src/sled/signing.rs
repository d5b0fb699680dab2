//! Makes a log this session's. Until it is signed, `own_log` cannot tell it from a backup, so the
//! checks for a copy that arrives meanwhile are here.

use std::io;

use super::directory::StoreDirectory;
use super::errors::{cannot, catch_panic, unusable_store_error};
use super::live::{Digest, LiveRecords};
use super::log::SledLog;
use super::{log_end, opening, scan, tip};
use crate::backend::Error;

/// Opens the log as [`opening::open`] does, and signs it. `sync` is the last write. Fails if a
/// backup was copied over the files meanwhile.
pub(super) fn open_and_sign(
    directory: &StoreDirectory,
    before_writing: impl Fn(Digest) -> io::Result<()>,
    sync: impl FnOnce(&mut SledLog) -> io::Result<()>,
) -> Result<(SledLog, LiveRecords), Error> {
    let failed = |error| unusable_store_error(&directory.name, &error);
    let former_tip = tip::read_content_in(&directory.path);
    let (mut log, live) = opening::open(directory, before_writing)?;
    // This comes second, because opening has better errors for a tip that cannot be read.
    let former_tip =
        former_tip.map_err(cannot("read", &directory.name.join(tip::NAME))).map_err(failed)?;

    let former_end = log.end_position();
    let last_record = log.fingerprint();
    let signed = catch_panic(|| {
        log.sign(directory.session)?;
        sync(&mut log)?;
        directory.remember_log(&log);
        directory.remember_tip(former_tip);
        if !is_same_log(&log, former_end, last_record).map_err(cannot("read", &log.path))? {
            return Err(directory.lose_log());
        }
        directory.check_log_is_own()
    });
    signed.map_err(failed)?;
    Ok((log, live))
}

/// sled has erased whatever followed `former_end`. So an earlier copy of the log ends too soon, a
/// later one too late, and another store's log lacks the last record.
fn is_same_log(log: &SledLog, former_end: u64, last_record: Option<Vec<u8>>) -> io::Result<bool> {
    let end = log_end::find_position(&log.file)?;
    Ok((former_end..=log.end_position()).contains(&end)
        && last_record.map_or(Ok(true), |bytes| scan::contains(&log.file, &bytes))?)
}
