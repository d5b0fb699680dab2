//! Locks a kubeconfig as kubectl does, and replaces it in one step.
//!
//! kubectl's lock is the existence of `FILE.lock`, which outlives a killed holder. Ours is a symbolic
//! link with a known text, made while the kernel locks the directory for us. So whoever has the
//! directory and finds such a link knows that it is stale. No other lock file is ever removed.

use std::fs::{self, File, TryLockError};
use std::io::{self, Write as _};
use std::os::unix::fs::{MetadataExt as _, OpenOptionsExt as _, fchown, symlink};
use std::path::{Path, PathBuf};
use std::time::Duration;

use super::signals::DeferredSignals;
use crate::clusters::error::{Error, if_found};
use crate::clusters::{holds_within, state};
use crate::os;

/// For a queue of our own commands.
const DIRECTORY_WAIT: Duration = Duration::from_secs(60);
/// For kubectl, which needs milliseconds.
const LOCK_FILE_WAIT: Duration = Duration::from_secs(3);
const LINKS_MAX: usize = 40;

pub(super) struct Locked {
    /// The file behind all links. It need not exist.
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
        let follow = |link: &PathBuf| Some(link.with_file_name(fs::read_link(link).ok()?));
        let names: Vec<_> =
            std::iter::successors(Some(path.to_owned()), follow).take(LINKS_MAX).collect();
        let target = names.last().map_or(path, PathBuf::as_path).to_owned();
        let directory = lock_directory(target.parent().unwrap_or(&target))?;
        let mut locked = Self {
            target,
            lock_files: Vec::new(),
            _directory: directory,
            _signals: DeferredSignals::new(),
        };
        // kubectl locks the name that it is given, which may be any of these.
        for lock in names.iter().map(|name| name.with_added_extension("lock")) {
            if !holds_within(LOCK_FILE_WAIT, || try_lock(&lock)).map_err(Error::file(&lock))? {
                return Err(Error::Locked(lock));
            }
            locked.lock_files.push(lock);
        }
        if_found(fs::remove_file(locked.draft()), &locked.draft())?;
        Ok(locked)
    }

    pub(super) fn replace(self, text: &str) -> Result<(), Error> {
        if os::is_read_only(&self.target) {
            return Err(Error::Unwritable(self.target.clone()));
        }
        let draft = self.draft();
        write(&draft, text, &self.target)
            .and_then(|()| fs::rename(&draft, &self.target))
            .inspect_err(|_| drop(fs::remove_file(&draft)))
            .map_err(Error::file(&self.target))
    }

    /// Always the same name, so that the next command removes what a killed one has left.
    fn draft(&self) -> PathBuf {
        self.target.with_added_extension("apiserver-draft")
    }
}

impl Drop for Locked {
    fn drop(&mut self) {
        self.lock_files.iter().for_each(|lock| drop(fs::remove_file(lock)));
    }
}

fn lock_directory(path: &Path) -> Result<File, Error> {
    state::create_private(path)?;
    let directory = File::open(path).map_err(Error::file(path))?;
    let is_locked = holds_within(DIRECTORY_WAIT, || match directory.try_lock() {
        Ok(()) => Ok(true),
        Err(TryLockError::WouldBlock) => Ok(false),
        Err(TryLockError::Error(error)) => Err(Error::file(path)(error)),
    })?;
    is_locked.then_some(directory).ok_or_else(|| Error::Busy(path.to_owned()))
}

fn try_lock(lock: &Path) -> io::Result<bool> {
    // On a network file system, the directory's lock may hold only for this machine.
    let mark = PathBuf::from(format!("held-by-apiserver@{}", os::hostname().unwrap_or_default()));
    // Some file systems have no links.
    match symlink(&mark, lock).or_else(|_| File::create_new(lock).map(drop)) {
        Err(error) if error.kind() == io::ErrorKind::AlreadyExists => {
            Ok(fs::read_link(lock).is_ok_and(|text| text == mark))
        }
        other => other.map(|()| true),
    }
}

fn write(draft: &Path, text: &str, original: &Path) -> io::Result<()> {
    let mut file = File::options().write(true).create_new(true).mode(0o600).open(draft)?;
    file.write_all(text.as_bytes())?;
    if original.try_exists()? {
        let (before, now) = (original.metadata()?, file.metadata()?);
        // After `sudo cp` and `chown $USER`, the user is not in the file's group, so fchown fails.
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
    file.sync_all()
}
