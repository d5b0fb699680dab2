//! Opens a store only to read it. sled writes whenever it opens a log, so on a full disk it gets a
//! private copy.

use std::fs::{File, Permissions};
use std::io::{self, Write as _};
use std::os::unix::fs::PermissionsExt as _;
use std::path::Path;

use tempfile::TempDir;

use super::directory::Directory;
use super::errors::{catch_damage, unusable};
use super::space::RESERVE_BYTES;
use super::tools::require_store;
use crate::backend::Error;
use crate::os::disk_space;

/// Where a copy may go if the temporary directory has no room, as when it is on the store's disk.
const OTHER_PLACES: [&str; 2] = ["/var/tmp", "/dev/shm"];
/// About what sled writes when it opens a log.
const TRIAL_BYTES: usize = 4 << 20;

/// Calls `read` with the store or with its copy. The store stays locked meanwhile.
pub(super) fn with_store<T>(
    path: &Path,
    read: impl Fn(&Directory) -> Result<T, Error>,
) -> Result<T, Error> {
    require_store(path)?;
    let failed = |error| unusable(path, &error);
    let directory = Directory::lock(path).map_err(failed)?;
    let read_in_place = || catch_damage(path, || read(&directory));
    if directory.space().free_bytes >= RESERVE_BYTES && !refuses_writes(&directory) {
        return read_in_place();
    }
    let needed_bytes = directory.bytes().map_err(failed)? + RESERVE_BYTES;
    let log = directory.lock_log().map_err(failed)?;
    let mut places = std::iter::once(std::env::temp_dir()).chain(OTHER_PLACES.map(Into::into));
    let folder = places.find_map(|place| copy_into(&place, &directory, needed_bytes).ok());
    drop(log);
    let Some(folder) = folder else {
        return read_in_place().map_err(|error| {
            Error::Corrupt(format!(
                "{error}; its disk is full or read-only, so set TMPDIR to a directory with {} MB \
                 of free space for a temporary copy",
                needed_bytes.div_ceil(1_000_000)
            ))
        });
    };
    let mut copy = Directory::lock(folder.path()).map_err(failed)?;
    copy.name = path.to_owned();
    catch_damage(path, || read(&copy))
}

/// The free space does not show a user's quota, a lack of inodes or a read-only mount.
fn refuses_writes(directory: &Directory) -> bool {
    use io::ErrorKind::{QuotaExceeded, ReadOnlyFilesystem, StorageFull};
    let written = tempfile::tempfile_in(&directory.path)
        .and_then(|mut file| file.write_all(&vec![0; TRIAL_BYTES]));
    written.is_err_and(|error| {
        matches!(error.kind(), QuotaExceeded | ReadOnlyFilesystem | StorageFull)
    })
}

fn copy_into(place: &Path, directory: &Directory, needed_bytes: u64) -> io::Result<TempDir> {
    if disk_space(&File::open(place)?)?.free_bytes < needed_bytes {
        return Err(io::ErrorKind::StorageFull.into());
    }
    let only_owner = Permissions::from_mode(0o700);
    let folder = tempfile::Builder::new()
        .prefix("apiserver-store-")
        .permissions(only_owner)
        .tempdir_in(place)?;
    directory.copy_to(folder.path())?;
    Ok(folder)
}
