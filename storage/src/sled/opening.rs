//! Opens a store without harming it. sled erases what it cannot make sense of whenever it opens a
//! log, so it first gets a private copy.

use std::fs::{self, File, Permissions};
use std::io::{self, Write as _};
use std::os::unix::fs::PermissionsExt as _;
use std::path::{Path, PathBuf};

use super::directory::{Directory, Workspace};
use super::errors::{catch_damage, unusable};
use super::live::Live;
use super::log::Log;
use super::source::{Source, sources};
use super::space::RESERVE_BYTES;
use super::tools::require_store;
use crate::backend::Error;
use crate::os::disk_space;

/// About what sled writes when it opens a log.
const OPENING_BYTES: usize = 4 << 20;

/// Opens a store for writing, once a copy of it could be read. That trial is skipped if the store's
/// disk has no room for it, because a server must not leave Secrets elsewhere.
pub(super) fn open(directory: &Directory) -> Result<(Log, Live), Error> {
    let read = |path: &Path| Log::open(path, &directory.name);
    let (source, _) = try_sources(directory, &[], |copy| read(copy).map(drop), |()| true)?;
    read_in_place(directory, &source, read)
}

/// Calls `read` with a copy of the store, or with the store itself if no disk has room. Another
/// source is tried unless the result `is_whole`. The store stays locked meanwhile.
pub(super) fn with_copy<T>(
    path: &Path,
    read: impl Fn(&Path) -> Result<T, Error>,
    is_whole: fn(&T) -> bool,
) -> Result<T, Error> {
    require_store(path)?;
    let directory = Directory::lock(path).map_err(|error| unusable(path, &error))?;
    let elsewhere = [std::env::temp_dir(), "/var/tmp".into(), "/dev/shm".into()];
    match try_sources(&directory, &elsewhere, &read, is_whole)? {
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
    directory: &Directory,
    source: &Source,
    read: impl FnOnce(&Path) -> Result<T, Error>,
) -> Result<T, Error> {
    let failed = |error| unusable(&directory.name, &error);
    directory.prepare_opening(source).map_err(failed)?;
    let result = catch_damage(&directory.name, || read(&directory.path))?;
    directory.finish_opening().map_err(failed)?;
    Ok(result)
}

/// The first source whose copy is whole, or else the likeliest one. There is no result if no copy
/// was made.
fn try_sources<T>(
    directory: &Directory,
    elsewhere: &[PathBuf],
    read: impl Fn(&Path) -> Result<T, Error>,
    is_whole: fn(&T) -> bool,
) -> Result<(Source, Option<T>), Error> {
    let failed = |error| unusable(&directory.name, &error);
    let log = directory.lock_log().map_err(failed)?;
    let (likeliest, others) = sources(directory, log.as_ref()).map_err(failed)?;
    let read_copy = |source: &Source| {
        let copy = PrivateCopy::make(directory, source, elsewhere).map_err(failed)?;
        copy.map(|copy| catch_damage(&directory.name, || read(&copy.0))).transpose()
    };
    let first = read_copy(&likeliest);
    if !first.as_ref().is_ok_and(|result| result.as_ref().is_none_or(is_whole)) {
        for source in others {
            if let Some(result) = read_copy(&source).ok().flatten().filter(is_whole) {
                return Ok((source, Some(result)));
            }
        }
    }
    Ok((likeliest, first?))
}

/// A directory that is removed when this is dropped.
struct PrivateCopy(PathBuf);

impl PrivateCopy {
    /// `None` if there is nothing to copy, or no room beside the log or `elsewhere`.
    fn make(
        directory: &Directory,
        source: &Source,
        elsewhere: &[PathBuf],
    ) -> io::Result<Option<Self>> {
        use io::ErrorKind::{FileTooLarge, QuotaExceeded, StorageFull};
        if directory.files()?.is_empty() {
            return Ok(None);
        }
        let beside = std::iter::once(directory.create_workspace(Workspace::Trial));
        let folders = beside.chain(elsewhere.iter().map(|place| private_folder_in(place)));
        for copy in folders.flatten().map(Self) {
            match copy.fill(directory, source) {
                Err(error)
                    if matches!(error.kind(), FileTooLarge | QuotaExceeded | StorageFull) => {}
                filled => return filled.map(|()| Some(copy)),
            }
        }
        Ok(None)
    }

    fn fill(&self, directory: &Directory, source: &Source) -> io::Result<()> {
        let needed_bytes = directory.bytes()? + RESERVE_BYTES;
        if disk_space(&File::open(&self.0)?).is_ok_and(|disk| disk.free_bytes < needed_bytes) {
            return Err(io::ErrorKind::StorageFull.into());
        }
        directory.copy_to(source, &self.0)?;
        // The free space does not show a user's quota or a lack of inodes.
        tempfile::tempfile_in(&self.0)?.write_all(&vec![0; OPENING_BYTES])
    }
}

impl Drop for PrivateCopy {
    fn drop(&mut self) {
        drop(fs::remove_dir_all(&self.0));
    }
}

fn private_folder_in(place: &Path) -> io::Result<PathBuf> {
    let mut builder = tempfile::Builder::new();
    builder.prefix("apiserver-store-").permissions(Permissions::from_mode(0o700));
    Ok(builder.tempdir_in(place)?.keep())
}
