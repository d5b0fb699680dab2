//! Locks a kubeconfig as kubectl does, and replaces it atomically.
//!
//! kubectl locks a file by creating `FILE.lock`, which stays behind if kubectl is killed. Our lock
//! file is a symbolic link with a known target, and is created only while we hold a kernel lock on
//! the directory. So a command that has locked the directory and finds such a link knows that it is
//! stale. No other program's lock file is ever removed.
//!
//! The new file keeps the mode, the owner and, on Linux, the ACL. Its group may change only if the
//! mode gives the group the same rights as others. A read-only file is an error.

use std::fs::{self, File, TryLockError};
use std::io::{self, Write as _};
use std::os::unix::fs::{MetadataExt as _, OpenOptionsExt as _, fchown, symlink};
use std::path::{Path, PathBuf};
use std::time::Duration;

use system::os;

use super::error::Error;
use super::signals::DeferredSignals;
use crate::disk::{FileError, create_private, if_found, link_chain};
use crate::wait::poll_until;

/// How long to wait for the directory's lock, for which many of our commands may be queued.
const DIRECTORY_WAIT: Duration = Duration::from_secs(60);
/// How long to wait for kubectl's lock file, which kubectl holds for milliseconds.
const LOCK_FILE_WAIT: Duration = Duration::from_secs(3);

pub(super) struct Locked {
    /// The kubeconfig, with symbolic links resolved. It need not exist.
    target: PathBuf,
    lock_files: Vec<PathBuf>,
    _directory: File,
    _signals: DeferredSignals,
}

impl Locked {
    pub(super) fn new(path: &Path) -> Result<Self, Error> {
        if if_found(fs::metadata(path), path)?.is_some_and(|found| !found.is_file()) {
            return Err(Error::Unwritable(path.to_owned()));
        }
        let names = link_chain(path);
        let target = names.last().map_or(path, PathBuf::as_path).to_owned();
        let directory = lock_directory(target.parent().unwrap_or(&target))?;
        let mut locked = Self {
            target,
            lock_files: Vec::new(),
            _directory: directory,
            _signals: DeferredSignals::new(),
        };
        // kubectl locks the path that it is given, which may be any link in the chain.
        for lock in names.iter().map(|name| name.with_added_extension("lock")) {
            if !poll_until(LOCK_FILE_WAIT, || try_lock(&lock)).map_err(FileError::at(&lock))? {
                return Err(Error::Locked(lock));
            }
            locked.lock_files.push(lock);
        }
        if_found(fs::remove_file(locked.draft()), &locked.draft())?;
        Ok(locked)
    }

    pub(super) fn replace(self, text: &str) -> Result<(), Error> {
        self.with_draft(text, |file, draft| {
            file.sync_all().and_then(|()| fs::rename(draft, &self.target))
        })
    }

    /// Writes the new content to a temporary file beside the target, calls `then`, and removes the
    /// temporary file.
    fn with_draft(
        &self,
        text: &str,
        then: impl FnOnce(&File, &Path) -> io::Result<()>,
    ) -> Result<(), Error> {
        if os::is_read_only(&self.target) {
            return Err(Error::Unwritable(self.target.clone()));
        }
        if os::is_mount_point(&self.target) {
            return Err(Error::Mounted(self.target.clone()));
        }
        let draft = self.draft();
        let used = write(&draft, text, &self.target).and_then(|file| then(&file, &draft));
        drop(fs::remove_file(&draft));
        Ok(used.map_err(FileError::at(&self.target))?)
    }

    /// The temporary file's name is fixed, so that the next command removes a killed one's
    /// leftover.
    fn draft(&self) -> PathBuf {
        self.target.with_added_extension("apiserver-draft")
    }
}

impl Drop for Locked {
    fn drop(&mut self) {
        for lock in &self.lock_files {
            drop(fs::remove_file(lock));
        }
    }
}

/// Detects most of the errors of [`Locked::replace`] in advance. Leaves no files behind.
pub(super) fn check_replace(path: &Path, text: &str) -> Result<(), Error> {
    let names = link_chain(path);
    let exists = |path: &&Path| path.symlink_metadata().is_ok();
    if names.iter().all(|name| name.parent().as_ref().is_some_and(exists)) {
        return Locked::new(path)?.with_draft(text, |_, _| Ok(()));
    }
    // The file's directory does not exist yet. Check that it can be created, and that a lock file
    // can be created beside each symbolic link to the file.
    for above in names.iter().filter_map(|name| name.ancestors().skip(1).find(exists)) {
        tempfile::tempdir_in(above).map_err(FileError::at(path))?;
    }
    Ok(())
}

fn lock_directory(path: &Path) -> Result<File, Error> {
    create_private(path)?;
    let directory = File::open(path).map_err(FileError::at(path))?;
    let is_locked = poll_until(DIRECTORY_WAIT, || match directory.try_lock() {
        Ok(()) => Ok(true),
        Err(TryLockError::WouldBlock) => Ok(false),
        Err(TryLockError::Error(error)) => Err(FileError::at(path)(error)),
    })?;
    is_locked.then_some(directory).ok_or_else(|| Error::Busy(path.to_owned()))
}

fn try_lock(lock: &Path) -> io::Result<bool> {
    // The link's target names the host, because on a network file system the directory's lock may
    // hold only for this machine.
    let mark = PathBuf::from(format!("held-by-apiserver@{}", os::hostname().unwrap_or_default()));
    // Fall back to a regular file, because some file systems have no symbolic links.
    match symlink(&mark, lock).or_else(|_| File::create_new(lock).map(drop)) {
        Err(error) if error.kind() == io::ErrorKind::AlreadyExists => {
            Ok(fs::read_link(lock).is_ok_and(|text| text == mark))
        }
        other => other.map(|()| true),
    }
}

fn write(draft: &Path, text: &str, original: &Path) -> io::Result<File> {
    let mut file = File::options().write(true).create_new(true).mode(0o600).open(draft)?;
    file.write_all(text.as_bytes())?;
    if original.try_exists()? {
        let before = original.metadata()?;
        let now = file.metadata()?;
        // After `sudo cp` and `chown $USER`, the user is not in the file's group, so fchown fails.
        // Losing the group is harmless if it has the same rights as others.
        let group_matters = (before.mode() >> 3) & 0o7 != before.mode() & 0o7;
        if (now.uid(), now.gid()) != (before.uid(), before.gid())
            && let Err(error) = fchown(&file, Some(before.uid()), Some(before.gid()))
            && (now.uid() != before.uid() || group_matters)
        {
            return Err(io::Error::other(format!("cannot keep its owner and group: {error}")));
        }
        os::copy_access_list(original, &file)?;
        file.set_permissions(before.permissions())?;
    }
    Ok(file)
}
