//! Opens a store without making existing corruption worse. When sled opens a log, it erases any
//! data that it cannot parse, so a temporary copy is opened first as a test. If there is no disk
//! space for a copy, the store is opened only if a scan finds no damage.

use std::fs::{self, File, Permissions};
use std::io::{self, Write as _};
use std::os::unix::fs::PermissionsExt as _;
use std::path::{Path, PathBuf};

use super::directory::{StoreDirectory, Workspace};
use super::errors::{catch_panic_as_corruption, unusable_store_error};
use super::live::LiveRecords;
use super::log::SledLog;
use super::source::{RecoverySource, RecoverySources};
use super::space::RESERVE_BYTES;
use super::tools::require_store;
use crate::backend::Error;
use crate::os::disk_space;

/// Roughly how many bytes sled writes when it opens a log.
const OPENING_BYTES: usize = 4 << 20;

/// Opens a store for writing, after checking that a temporary copy of it can be read. That copy is
/// made only on the store's own disk, because a server must not leave Secrets elsewhere.
pub(super) fn open(directory: &StoreDirectory) -> Result<(SledLog, LiveRecords), Error> {
    let read = |path: &Path| SledLog::open_with(path, &directory.name, directory.durability);
    let (source, _) = try_sources(directory, &[], |copy| read(copy).map(drop), |()| true)?;
    read_in_place(directory, &source, read)
}

/// Calls `read` on a temporary copy of the store. If no disk has room for a copy and the store is
/// undamaged, reads it in place. If `read` fails or `is_valid` rejects its result, the other
/// recovery sources are tried. The store stays locked meanwhile.
pub(super) fn with_copy<T>(
    path: &Path,
    read: impl Fn(&Path) -> Result<T, Error>,
    is_valid: fn(&T) -> bool,
) -> Result<T, Error> {
    require_store(path)?;
    let directory =
        StoreDirectory::lock(path).map_err(|error| unusable_store_error(path, &error))?;
    let elsewhere = [std::env::temp_dir(), "/var/tmp".into(), "/dev/shm".into()];
    match try_sources(&directory, &elsewhere, &read, is_valid)? {
        (_, Some(result)) => Ok(result),
        (source, None) => read_in_place(&directory, &source, read).map_err(|error| {
            Error::Corrupt(format!(
                "{error}; its disk is full or read-only, so set TMPDIR to a directory with {} MB \
                 of free space for a temporary copy",
                (directory.bytes().unwrap_or(0) + RESERVE_BYTES).div_ceil(1_000_000)
            ))
        }),
    }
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
/// error of the first candidate. If no copy can be made, returns the first candidate with `None`,
/// or an error if the store may be damaged.
fn try_sources<T>(
    directory: &StoreDirectory,
    elsewhere: &[PathBuf],
    read: impl Fn(&Path) -> Result<T, Error>,
    is_valid: fn(&T) -> bool,
) -> Result<(RecoverySource, Option<T>), Error> {
    let failed = |error| unusable_store_error(&directory.name, &error);
    let log = directory.lock_log().map_err(failed)?;
    let RecoverySources { likeliest, others, is_certain } =
        RecoverySources::find(directory, log.as_ref()).map_err(failed)?;
    // A possibly damaged store cannot be opened without a copy, so its copy may briefly use the
    // reserved disk space.
    let spare_bytes = if is_certain { RESERVE_BYTES } else { OPENING_BYTES as u64 };
    let needed_bytes = directory.bytes().map_err(failed)? + spare_bytes;
    let read_copy = |source: &RecoverySource| {
        let copy =
            TempStoreCopy::create(directory, source, elsewhere, needed_bytes).map_err(failed)?;
        copy.map(|copy| catch_panic_as_corruption(&directory.name, || read(&copy.0))).transpose()
    };
    let first = read_copy(&likeliest);
    if !first.as_ref().is_ok_and(|result| result.as_ref().is_none_or(is_valid)) {
        for source in others {
            if let Some(result) = read_copy(&source).ok().flatten().filter(is_valid) {
                return Ok((source, Some(result)));
            }
        }
    }
    let first = first?;
    if first.is_none() && !is_certain {
        return Err(Error::Corrupt(format!(
            "the store in {} may be damaged, and is left unchanged because no copy of it can be \
             tried first; that needs write access and {} MB of free space on its disk, or in TMPDIR \
             for `apiserver storage export`",
            directory.name.display(),
            // Add 1 MB, because the file system rounds up the size of each file.
            needed_bytes.div_ceil(1_000_000) + 1
        )));
    }
    Ok((likeliest, first))
}

/// A temporary copy of the store's files. Its directory is removed on drop.
struct TempStoreCopy(PathBuf);

impl TempStoreCopy {
    /// Copies the store to a directory beside the log, or failing that, under one of `elsewhere`.
    /// Returns `None` if there is nothing to copy, or no place has room.
    fn create(
        directory: &StoreDirectory,
        source: &RecoverySource,
        elsewhere: &[PathBuf],
        needed_bytes: u64,
    ) -> io::Result<Option<Self>> {
        use io::ErrorKind::{FileTooLarge, QuotaExceeded, StorageFull};
        if directory.files()?.is_empty() {
            return Ok(None);
        }
        let beside = std::iter::once(directory.create_workspace(Workspace::Trial));
        let folders = beside.chain(elsewhere.iter().map(|place| create_private_temp_dir(place)));
        for copy in folders.flatten().map(Self) {
            match copy.copy_files(directory, source, needed_bytes) {
                Err(error)
                    if matches!(error.kind(), FileTooLarge | QuotaExceeded | StorageFull) => {}
                filled => return filled.map(|()| Some(copy)),
            }
        }
        Ok(None)
    }

    fn copy_files(
        &self,
        directory: &StoreDirectory,
        source: &RecoverySource,
        needed_bytes: u64,
    ) -> io::Result<()> {
        if disk_space(&File::open(&self.0)?).is_ok_and(|disk| disk.free_bytes < needed_bytes) {
            return Err(io::ErrorKind::StorageFull.into());
        }
        directory.copy_to(source, &self.0)?;
        // Make a test write, because the reported free space ignores user quotas and a lack of
        // inodes.
        tempfile::tempfile_in(&self.0)?.write_all(&vec![0; OPENING_BYTES])
    }
}

impl Drop for TempStoreCopy {
    fn drop(&mut self) {
        drop(fs::remove_dir_all(&self.0));
    }
}

fn create_private_temp_dir(place: &Path) -> io::Result<PathBuf> {
    let mut builder = tempfile::Builder::new();
    builder.prefix("apiserver-store-").permissions(Permissions::from_mode(0o700));
    Ok(builder.tempdir_in(place)?.keep())
}
