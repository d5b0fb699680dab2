//! Opens a store without making existing corruption worse. When sled opens a log, it erases any
//! data that it cannot parse, so a store is opened only after a temporary copy of it was read.

#[cfg(target_os = "linux")]
mod memory_copy;
mod temp_copy;

use std::path::Path;

use self::temp_copy::{OPENING_BYTES, TempStoreCopy};
use super::directory::StoreDirectory;
use super::errors::{catch_panic_as_corruption, unusable_store_error};
use super::live::LiveRecords;
use super::log::SledLog;
use super::source::{RecoverySource, RecoverySources};
use super::tools::require_store;
use crate::backend::Error;

/// Opens a store for writing, after checking that a temporary copy of it can be read.
pub(super) fn open(directory: &StoreDirectory) -> Result<(SledLog, LiveRecords), Error> {
    let failed = |error| unusable_store_error(&directory.name, &error);
    let read = |path: &Path| SledLog::open_with(path, &directory.name, directory.durability);
    let source = if directory.files().map_err(failed)?.is_empty() {
        RecoverySource::LogAlone
    } else {
        try_sources(directory, |copy| read(copy).map(drop), |()| true)?.0
    };
    let prepared = directory.prepare_opening(&source).map_err(failed);
    let opened = prepared
        .and_then(|()| catch_panic_as_corruption(&directory.name, || read(&directory.path)));
    let opened = opened.inspect_err(|_| directory.restore_snapshots())?;
    directory.finish_opening().map_err(failed)?;
    Ok(opened)
}

/// Calls `read` on a temporary copy of the store. If `read` fails or `is_valid` rejects its result,
/// the other recovery sources are tried. The store stays locked meanwhile.
pub(super) fn with_copy<T>(
    path: &Path,
    read: impl Fn(&Path) -> Result<T, Error>,
    is_valid: fn(&T) -> bool,
) -> Result<T, Error> {
    require_store(path)?;
    let directory =
        StoreDirectory::lock(path).map_err(|error| unusable_store_error(path, &error))?;
    Ok(try_sources(&directory, read, is_valid)?.1)
}

/// Finds a set of files (`RecoverySource`) from which the store can be read, by calling `read` on a
/// temporary copy of each candidate.
///
/// Returns the first source whose result passes `is_valid`. If none passes, returns the result or
/// error of the first candidate.
fn try_sources<T>(
    directory: &StoreDirectory,
    read: impl Fn(&Path) -> Result<T, Error>,
    is_valid: fn(&T) -> bool,
) -> Result<(RecoverySource, T), Error> {
    let failed = |error| unusable_store_error(&directory.name, &error);
    let log = directory.lock_log().map_err(failed)?;
    let RecoverySources { likeliest, others } =
        RecoverySources::find(directory, log.as_ref()).map_err(failed)?;
    let read_copy =
        |copy: TempStoreCopy| catch_panic_as_corruption(&directory.name, || read(&copy.path));
    let first = match TempStoreCopy::create(directory, &likeliest) {
        // A lack of room is no reason to prefer a less likely source.
        Ok(copy) => read_copy(copy.ok_or_else(|| no_room(directory))?),
        Err(error) => Err(failed(error)),
    };
    if !first.as_ref().is_ok_and(is_valid) {
        for source in others {
            let Ok(Some(copy)) = TempStoreCopy::create(directory, &source) else { continue };
            if let Some(result) = read_copy(copy).ok().filter(is_valid) {
                return Ok((source, result));
            }
        }
    }
    Ok((likeliest, first?))
}

fn no_room(directory: &StoreDirectory) -> Error {
    // Add 1 MB, because the file system rounds up the size of each file.
    let megabytes = (directory.bytes().unwrap_or(0) + OPENING_BYTES).div_ceil(1_000_000) + 1;
    Error::Corrupt(format!(
        "the store in {} is left unchanged, because no copy of it can be tried first; that needs \
         write access and {megabytes} MB of free space on its disk or on the disk of TMPDIR",
        directory.name.display(),
    ))
}
