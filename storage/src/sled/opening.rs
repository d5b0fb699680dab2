//! Opens a store without making existing corruption worse. When sled opens a log, it erases any
//! data that it cannot parse, so a store is opened only after a temporary copy of it was read. If
//! there is no room for a copy, it is opened only if `replay` finds no damage.

#[cfg(target_os = "linux")]
mod memory_copy;
mod temp_copy;

use std::path::Path;

use self::temp_copy::{CopyFolder, TempStoreCopy};
use super::directory::{StoreDirectory, blob_files};
use super::errors::{catch_panic_as_corruption, unusable_store_error};
use super::expected_log::{ExpectedLog, OnLoss};
use super::foreign;
use super::live::LiveRecords;
use super::log::SledLog;
use super::source::{RecoverySource, RecoverySources};
use super::space::OPENING_BYTES;
use super::tools::require_store;
use super::workspace::Workspace;
use crate::backend::Error;

/// Opens a store for writing, after checking that it can be read.
pub(super) fn open(
    directory: &StoreDirectory,
    on_loss: OnLoss,
) -> Result<(SledLog, LiveRecords), Error> {
    let failed = |error| unusable_store_error(&directory.name, &error);
    directory.check_is_in_place().map_err(failed)?;
    foreign::check_directory(directory).map_err(failed)?;
    let expected = ExpectedLog::read(directory, on_loss)?;
    let read = |path: &Path| SledLog::open(path, &directory.name, directory.durability, &expected);

    let source = if directory.files().map_err(failed)?.is_empty() {
        RecoverySource::LogAlone
    } else {
        let has_blobs = !blob_files(&directory.path).map_err(failed)?.is_empty();
        let folder = if has_blobs { CopyFolder::BesideLog } else { CopyFolder::Anywhere };
        try_sources(directory, &expected, folder, |copy| read(copy).map(drop), |()| true)?.0
    };
    read_in_place(directory, &source, read)
}

/// Calls `read` on a temporary copy of the store, or on an intact store itself if there is no room
/// for a copy. If `read` fails or `is_valid` rejects its result, the other recovery sources are
/// tried. The store stays locked meanwhile.
pub(super) fn with_copy<T>(
    path: &Path,
    read: impl Fn(&Path, &ExpectedLog) -> Result<T, Error>,
    is_valid: fn(&T) -> bool,
) -> Result<T, Error> {
    let failed = |error| unusable_store_error(path, &error);
    require_store(path)?;
    let directory = StoreDirectory::lock(path).map_err(failed)?;
    let expected = ExpectedLog::read(&directory, OnLoss::Refuse)?;
    let read = |path: &Path| read(path, &expected);
    let source = match try_sources(&directory, &expected, CopyFolder::Anywhere, read, is_valid)? {
        (_, Some(result)) => return Ok(result),
        (source, None) => source,
    };

    let checked = foreign::check_directory(&directory).map_err(failed);
    let result = checked.and_then(|()| read_in_place(&directory, &source, read));
    result.map_err(|error| {
        Error::Corrupt(format!("{error}; to read a copy instead, {}", advice(&directory)))
    })
}

fn read_in_place<T>(
    directory: &StoreDirectory,
    source: &RecoverySource,
    read: impl FnOnce(&Path) -> Result<T, Error>,
) -> Result<T, Error> {
    let failed = |error| unusable_store_error(&directory.name, &error);
    let prepared = directory.prepare_opening(source).map_err(failed);
    let result = prepared
        .and_then(|()| catch_panic_as_corruption(&directory.name, || read(&directory.path)));
    let result = result.inspect_err(|_| directory.restore_snapshots())?;
    directory.finish_opening().map_err(failed)?;
    Ok(result)
}

/// Finds a set of files (`RecoverySource`) from which the store can be read, by calling `read` on a
/// temporary copy of each candidate.
///
/// Returns the first source whose result passes `is_valid`. If none passes, returns the result or
/// error of the first candidate. If there is no room for a copy, returns the first candidate
/// without a result, or an error if it may be damaged.
fn try_sources<T>(
    directory: &StoreDirectory,
    expected: &ExpectedLog,
    folder: CopyFolder,
    read: impl Fn(&Path) -> Result<T, Error>,
    is_valid: fn(&T) -> bool,
) -> Result<(RecoverySource, Option<T>), Error> {
    let failed = |error| unusable_store_error(&directory.name, &error);
    let log = directory.lock_log().map_err(failed)?;
    let sources = RecoverySources::find(directory, log.as_ref()).map_err(failed)?;
    let read_copy =
        |copy: TempStoreCopy| catch_panic_as_corruption(&directory.name, || read(&copy.path));
    let create_copy = |source: &RecoverySource| TempStoreCopy::create(directory, source, folder);

    // A store that fails to open should keep all its files. So delete those of an interrupted
    // rewrite only if the copy does not fit otherwise.
    let mut copy = create_copy(&sources.likeliest);
    if matches!(copy, Ok(None)) {
        Workspace::Rewrite.remove(directory);
        copy = create_copy(&sources.likeliest);
    }
    let first = match copy {
        Ok(Some(copy)) => read_copy(copy),
        // A lack of room is no reason to prefer a less likely source.
        Ok(None) => {
            let is_safe =
                sources.needs_no_trial(directory, log.as_ref(), expected.tip).map_err(failed)?;
            return if is_safe { Ok((sources.likeliest, None)) } else { Err(no_room(directory)) };
        }
        Err(error) => Err(failed(error)),
    };

    if !first.as_ref().is_ok_and(is_valid) {
        for source in sources.others {
            let Ok(Some(copy)) = create_copy(&source) else { continue };
            if let Some(result) = read_copy(copy).ok().filter(is_valid) {
                return Ok((source, Some(result)));
            }
        }
    }
    Ok((sources.likeliest, Some(first?)))
}

fn no_room(directory: &StoreDirectory) -> Error {
    Error::Corrupt(format!(
        "the store in {} may be damaged, and is left unchanged because no copy of it can be tried \
         first; {}",
        directory.name.display(),
        advice(directory),
    ))
}

fn advice(directory: &StoreDirectory) -> String {
    // Add 1 MB, because the file system rounds up the size of each file.
    let megabytes = (directory.bytes().unwrap_or(0) + OPENING_BYTES).div_ceil(1_000_000) + 1;
    format!("provide write access and {megabytes} MB of free space on its disk or in TMPDIR")
}
