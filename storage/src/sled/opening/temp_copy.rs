//! Makes a temporary copy of a store, even if its disk is full.
//!
//! Outside the store's directory, the copy of the log is a file without a name, so a killed process
//! does not leave it behind.

use std::fs::{self, File, Permissions};
use std::io::{self, Write as _};
use std::os::fd::AsRawFd as _;
use std::os::unix::fs::{PermissionsExt as _, symlink};
use std::path::{Path, PathBuf};

#[cfg(target_os = "linux")]
use super::memory_copy::{create_memory_file, prefers_memory, would_exhaust_memory};
use crate::os::{DESCRIPTORS, disk_space};
use crate::sled::directory::{BLOBS, LOG, StoreDirectory, file_bytes};
use crate::sled::errors::cannot;
use crate::sled::source::RecoverySource;
use crate::sled::space::{OPENING_BYTES, RESERVE_BYTES};
use crate::sled::workspace::{Workspace, remove_marker_last};

/// The store's size divided by this estimates the size of the snapshot that sled writes for a copy.
const LOG_TO_SNAPSHOT_RATIO: u64 = 100;

/// Where the directory of a copy may be. When sled reads a store from 0.1.6 or earlier, it can
/// write objects into new blob files there.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum CopyFolder {
    /// For opening a store with blob files, so that a killed start leaves no objects elsewhere.
    BesideLog,
    /// Lets a store be read even if its disk is read-only, or has not one free byte.
    Anywhere,
}

#[derive(Clone, Copy)]
enum CopyMethod<'a> {
    /// Copies every file, if that leaves `spare_bytes` free on the disk.
    Full { spare_bytes: u64 },
    /// Needs disk space only for the small files. See [`copy_without_disk_space`].
    SpaceSaving,
    /// Copies the log to a file without a name on the disk of this directory.
    LogOnDiskOf(&'a Path),
}

impl CopyMethod<'_> {
    fn copies_log_unnamed(self) -> bool {
        match self {
            Self::Full { .. } => false,
            // On Linux the copy is a file in memory. Elsewhere it is a clone, which has a name.
            Self::SpaceSaving => cfg!(target_os = "linux"),
            Self::LogOnDiskOf(_) => true,
        }
    }
}

/// A temporary copy of the store's files. Its directory is removed on drop.
pub(super) struct TempStoreCopy {
    pub(super) path: PathBuf,
    /// A log without a name exists only while this file is open.
    log: Option<File>,
}

impl TempStoreCopy {
    /// Returns `None` if no place has room.
    pub(super) fn create(
        directory: &StoreDirectory,
        source: &RecoverySource,
        folder: CopyFolder,
    ) -> io::Result<Option<Self>> {
        use io::ErrorKind::{FileTooLarge, QuotaExceeded, StorageFull};
        let files = directory.files_to_copy(source)?;
        let store_bytes =
            files.iter().map(|(file, _)| file_bytes(file)).sum::<io::Result<u64>>()?;

        let elsewhere = [std::env::temp_dir(), "/var/tmp".into(), "/dev/shm".into()];
        let mut first_methods = [
            CopyMethod::Full { spare_bytes: RESERVE_BYTES },
            CopyMethod::SpaceSaving,
            CopyMethod::Full { spare_bytes: OPENING_BYTES },
        ];
        if prefers_memory(store_bytes) {
            first_methods.swap(0, 1);
        }
        let on_other_disks = elsewhere.iter().map(|place| CopyMethod::LogOnDiskOf(place));

        for method in first_methods.into_iter().chain(on_other_disks) {
            let may_be_elsewhere = folder == CopyFolder::Anywhere && method.copies_log_unnamed();
            let places: &[PathBuf] = if may_be_elsewhere { &elsewhere } else { &[] };
            let beside = std::iter::once(Workspace::Trial.create(directory));
            let folders = beside.chain(places.iter().map(|place| create_private_temp_dir(place)));
            for path in folders.flatten() {
                let mut copy = Self { path, log: None };
                let Err(error) = copy.fill(&files, store_bytes, method) else {
                    return Ok(Some(copy));
                };
                // Methods other than `Full` can also fail because the system does not support them.
                let lacks_room = matches!(error.kind(), FileTooLarge | QuotaExceeded | StorageFull);
                if !lacks_room && matches!(method, CopyMethod::Full { .. }) {
                    return Err(error);
                }
            }
        }
        Ok(None)
    }

    fn fill(
        &mut self,
        files: &[(PathBuf, PathBuf)],
        store_bytes: u64,
        method: CopyMethod<'_>,
    ) -> io::Result<()> {
        let (copied_bytes, spare_bytes) = match method {
            CopyMethod::Full { spare_bytes } => (store_bytes, spare_bytes),
            _ => (0, store_bytes / LOG_TO_SNAPSHOT_RATIO),
        };
        require_room(&self.path, copied_bytes, spare_bytes)?;
        let blobs = self.path.join(BLOBS);
        fs::create_dir_all(&blobs).map_err(cannot("create", &blobs))?;

        for (original, name) in files {
            let target = self.path.join(name);
            let is_log = name == Path::new(LOG);
            match method {
                CopyMethod::Full { .. } => copy_file(original, &target)?,
                CopyMethod::SpaceSaving if is_log => {
                    self.log = Some(copy_without_disk_space(original, &target)?);
                }
                CopyMethod::LogOnDiskOf(place) if is_log => {
                    require_room(place, store_bytes, OPENING_BYTES)?;
                    let unnamed = tempfile::tempfile_in(place)?;
                    self.log = Some(copy_and_link(original, unnamed, &target)?);
                    try_writing(place, OPENING_BYTES)?;
                }
                // A link is safe, because sled never writes to an existing blob file.
                _ if name.starts_with(BLOBS) => symlink(original, target)?,
                _ => copy_file(original, &target)?,
            }
        }
        try_writing(&self.path, spare_bytes.min(OPENING_BYTES))
    }
}

impl Drop for TempStoreCopy {
    fn drop(&mut self) {
        drop(remove_marker_last(&self.path));
        // Free the log's space now, even if one of sled's threads still has the file open.
        if let Some(log) = &self.log {
            drop(log.set_len(0));
        }
    }
}

/// Fails with `StorageFull` unless `folder` can take `copied_bytes`, and then has `spare_bytes`
/// free.
fn require_room(folder: &Path, copied_bytes: u64, spare_bytes: u64) -> io::Result<()> {
    let disk = disk_space(&File::open(folder).map_err(cannot("open", folder))?);
    if disk.is_ok_and(|disk| disk.free_bytes < copied_bytes + spare_bytes) {
        return Err(io::ErrorKind::StorageFull.into());
    }
    #[cfg(target_os = "linux")]
    if would_exhaust_memory(folder, copied_bytes) {
        return Err(io::ErrorKind::StorageFull.into());
    }
    Ok(())
}

/// Makes a test write, because the reported free space ignores user quotas and a lack of inodes.
fn try_writing(folder: &Path, bytes: u64) -> io::Result<()> {
    tempfile::tempfile_in(folder)
        .and_then(|mut file| file.write_all(&vec![0; bytes as usize]))
        .map_err(cannot("write a file in", folder))
}

/// Only Linux can make the copy in memory.
#[cfg(not(target_os = "linux"))]
fn prefers_memory(_bytes: u64) -> bool {
    false
}

/// Copies a file into memory.
#[cfg(target_os = "linux")]
fn copy_without_disk_space(from: &Path, to: &Path) -> io::Result<File> {
    copy_and_link(from, create_memory_file(from.metadata()?.len())?, to)
}

/// Copies a file. On APFS, `fs::copy` makes a clone that shares the blocks of the original.
#[cfg(not(target_os = "linux"))]
fn copy_without_disk_space(from: &Path, to: &Path) -> io::Result<File> {
    fs::copy(from, to)?;
    fs::set_permissions(to, Permissions::from_mode(0o600))?;
    File::open(to)
}

/// Copies a file into one without a name, and makes `link` lead to that copy. The link works only
/// in this process, and only while the returned file is open.
fn copy_and_link(from: &Path, mut unnamed: File, link: &Path) -> io::Result<File> {
    symlink(format!("{DESCRIPTORS}/{}", unnamed.as_raw_fd()), link)?;
    // The link leads nowhere if `/proc` is not mounted.
    File::options().read(true).write(true).open(link)?;
    io::copy(&mut File::open(from)?, &mut unnamed)?;
    Ok(unnamed)
}

fn copy_file(from: &Path, to: &Path) -> io::Result<()> {
    let mut original = File::open(from).map_err(cannot("open", from))?;
    let mut copy = File::create_new(to).map_err(cannot("create", to))?;
    io::copy(&mut original, &mut copy).map(drop).map_err(cannot("copy", from))
}

fn create_private_temp_dir(place: &Path) -> io::Result<PathBuf> {
    let mut builder = tempfile::Builder::new();
    builder.prefix("apiserver-store-").permissions(Permissions::from_mode(0o700));
    Ok(builder.tempdir_in(place)?.keep())
}
