//! Makes a temporary copy of a store, even if its disk is full.

use std::fs::{self, File, Permissions};
use std::io::{self, Write as _};
use std::os::unix::fs::{PermissionsExt as _, symlink};
use std::path::{Path, PathBuf};

#[cfg(target_os = "linux")]
use super::memory_copy::{copy_without_disk_space, would_exhaust_memory};
use crate::os::disk_space;
use crate::sled::directory::{BLOBS, LOG, StoreDirectory, Workspace};
use crate::sled::errors::with_path_context;
use crate::sled::source::RecoverySource;
use crate::sled::space::RESERVE_BYTES;

/// Roughly how many bytes sled writes when it opens a log.
pub(super) const OPENING_BYTES: u64 = 4 << 20;
/// A log is at least this many times as large as its snapshot.
const LOG_TO_SNAPSHOT_RATIO: u64 = 100;

#[derive(Clone, Copy, PartialEq, Eq)]
enum CopyMethod {
    /// Copies every file, if that leaves `spare_bytes` free on the disk.
    Full { spare_bytes: u64 },
    /// Needs disk space only for the small files. See [`copy_without_disk_space`].
    SpaceSaving,
}

/// A temporary copy of the store's files. Its directory is removed on drop.
pub(super) struct TempStoreCopy {
    pub(super) path: PathBuf,
    /// A log that was copied into memory exists only while this file is open.
    log: Option<File>,
}

impl TempStoreCopy {
    /// Returns `None` if no place has room. The log is copied to another disk only as a last
    /// resort, because a killed process would leave Secrets there.
    pub(super) fn create(
        directory: &StoreDirectory,
        source: &RecoverySource,
    ) -> io::Result<Option<Self>> {
        use io::ErrorKind::{FileTooLarge, QuotaExceeded, StorageFull};
        let files = directory.files_to_copy(source)?;
        let store_bytes = directory.bytes()?;
        let elsewhere = [std::env::temp_dir(), "/var/tmp".into(), "/dev/shm".into()];
        let attempts: [(CopyMethod, &[PathBuf]); 3] = [
            (CopyMethod::Full { spare_bytes: RESERVE_BYTES }, &[]),
            (CopyMethod::SpaceSaving, &elsewhere),
            (CopyMethod::Full { spare_bytes: OPENING_BYTES }, &elsewhere),
        ];
        for (method, places) in attempts {
            let beside = std::iter::once(directory.create_workspace(Workspace::Trial));
            let folders = beside.chain(places.iter().map(|place| create_private_temp_dir(place)));
            for path in folders.flatten() {
                let mut copy = Self { path, log: None };
                let Err(error) = copy.fill(&files, store_bytes, method) else {
                    return Ok(Some(copy));
                };
                // A space-saving copy can also fail because the system does not support it.
                let lacks_room = matches!(error.kind(), FileTooLarge | QuotaExceeded | StorageFull);
                if !lacks_room && method != CopyMethod::SpaceSaving {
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
        method: CopyMethod,
    ) -> io::Result<()> {
        let needed_bytes = match method {
            CopyMethod::Full { spare_bytes } => store_bytes + spare_bytes,
            CopyMethod::SpaceSaving => store_bytes / LOG_TO_SNAPSHOT_RATIO,
        };
        if disk_space(&File::open(&self.path)?).is_ok_and(|disk| disk.free_bytes < needed_bytes) {
            return Err(io::ErrorKind::StorageFull.into());
        }
        #[cfg(target_os = "linux")]
        if method != CopyMethod::SpaceSaving && would_exhaust_memory(&self.path, store_bytes) {
            return Err(io::ErrorKind::StorageFull.into());
        }
        fs::create_dir_all(self.path.join(BLOBS)).map_err(with_path_context(&self.path))?;
        for (original, name) in files {
            let target = self.path.join(name);
            match method {
                CopyMethod::SpaceSaving if name == Path::new(LOG) => {
                    self.log = Some(copy_without_disk_space(original, &target)?);
                }
                // A link is safe, because sled never writes to an existing blob file.
                CopyMethod::SpaceSaving if name.starts_with(BLOBS) => symlink(original, target)?,
                _ => copy_file(original, &target)?,
            }
        }
        // Make a test write, because the reported free space ignores user quotas and a lack of
        // inodes.
        let test_bytes = needed_bytes.min(OPENING_BYTES) as usize;
        tempfile::tempfile_in(&self.path)?.write_all(&vec![0; test_bytes])
    }
}

impl Drop for TempStoreCopy {
    fn drop(&mut self) {
        drop(fs::remove_dir_all(&self.path));
        // Free the memory now, even if one of sled's threads still has the log open.
        if let Some(log) = &self.log {
            drop(log.set_len(0));
        }
    }
}

/// Copies a file. On APFS, `fs::copy` makes a clone that shares the blocks of the original.
#[cfg(not(target_os = "linux"))]
fn copy_without_disk_space(from: &Path, to: &Path) -> io::Result<File> {
    fs::copy(from, to)?;
    fs::set_permissions(to, Permissions::from_mode(0o600))?;
    File::open(to)
}

fn copy_file(from: &Path, to: &Path) -> io::Result<()> {
    let mut original = File::open(from).map_err(with_path_context(from))?;
    let mut copy = File::create_new(to).map_err(with_path_context(to))?;
    io::copy(&mut original, &mut copy).map(drop).map_err(with_path_context(from))
}

fn create_private_temp_dir(place: &Path) -> io::Result<PathBuf> {
    let mut builder = tempfile::Builder::new();
    builder.prefix("apiserver-store-").permissions(Permissions::from_mode(0o700));
    Ok(builder.tempdir_in(place)?.keep())
}
