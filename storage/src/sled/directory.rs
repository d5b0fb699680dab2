//! The files of a store: their lock, the swap that ends a rewrite, and what a crash leaves behind.
//!
//! sled's log is the file `db`. Its snapshot (`snap.*`) and its `blobs` fit only that log, and a
//! rewritten log has neither. The swap has three steps, and the directory is synced after each:
//!
//! 1. The complete and synced `db.rewrite/db` becomes `db.rewritten`.
//! 2. The snapshot is removed.
//! 3. The blob files are removed, and `db.rewritten` becomes `db`.
//!
//! Nothing is written meanwhile, so both logs have all acknowledged changes. After a crash, the old
//! log is used if it still has a snapshot, and otherwise the swap is completed. The directory
//! itself stays, so it can be a mount point or a link, and can have other files in it.

use std::fs::{self, DirBuilder, File, TryLockError};
use std::io;
use std::os::unix::fs::{DirBuilderExt as _, MetadataExt as _, PermissionsExt as _};
use std::path::{Path, PathBuf};
use std::time::Duration;

use crate::os::{DiskSpace, disk_space};

pub(super) const LOG: &str = "db";
pub(super) const BLOBS: &str = "blobs";
const SETTINGS: &str = "conf";
const REWRITTEN_EXTENSION: &str = "rewritten";

/// A store that is being closed can hold its locks for a moment.
const LOCK_TRIES: u32 = 20;
const LOCK_PAUSE: Duration = Duration::from_millis(50);

/// A store's directory, which no other process can use while this exists.
pub(super) struct Directory {
    /// As the user wrote it, for messages.
    pub(super) name: PathBuf,
    pub(super) path: PathBuf,
    /// The log, which is elsewhere if `db` is a symbolic link.
    log: PathBuf,
    /// Holds the lock. sled's own lock is not enough, because it is on the file that is replaced.
    handle: File,
    /// The directory of `log`.
    log_parent: File,
}

impl Directory {
    /// Creates the directory if it is missing. Fails with `WouldBlock` if the store is in use.
    pub(super) fn lock(name: &Path) -> io::Result<Self> {
        create_private(name)?;
        let path = name.canonicalize()?;
        let handle = File::open(&path)?;
        lock(&handle)?;
        let log = path.join(LOG);
        // The target of a link may not exist yet.
        let log = log.read_link().map_or(log, |target| path.join(target));
        let log = if_there(log.canonicalize())?.unwrap_or(log);
        let log_parent = File::open(log.parent().unwrap_or(&path))?;
        Ok(Self { name: name.to_owned(), path, log, handle, log_parent })
    }

    /// Takes sled's lock, which is the only one that versions up to 0.1.6 know.
    pub(super) fn lock_log(&self) -> io::Result<Option<File>> {
        let Some(log) = if_there(File::open(&self.log))? else { return Ok(None) };
        lock(&log)?;
        Ok(Some(log))
    }

    /// Removes or completes what a crash has left. The log must be closed.
    pub(super) fn tidy(&self) -> io::Result<()> {
        self.check_unmoved()?;
        let log = self.lock_log()?;
        if log.is_none() {
            // sled writes its settings in two steps, before it creates the log.
            if_there(fs::remove_file(self.path.join(SETTINGS)))?;
        }
        for snapshot in self.snapshots()? {
            // sled would load an unfinished snapshot as the newest. The previous one still exists.
            if snapshot.extension().is_some_and(|extension| extension == "generating") {
                fs::remove_file(snapshot)?;
            }
        }
        if self.rewritten().try_exists()? {
            if self.snapshots()?.is_empty() {
                self.complete_swap()?;
            } else {
                fs::remove_file(self.rewritten())?;
            }
        }
        // The store works without that, and the next rewrite reports the error.
        drop(self.remove_workspace());
        // A killed process may not have synced its last step.
        self.sync()?;
        log.map_or(Ok(()), |log| log.unlock())
    }

    /// Creates an empty directory for a rewrite, on the log's file system.
    pub(super) fn create_workspace(&self) -> io::Result<PathBuf> {
        self.remove_workspace()?;
        DirBuilder::new().mode(0o700).create(self.workspace())?;
        // A file that is mounted by itself cannot be replaced, and only then does linking fail so.
        let link = self.workspace().join("link");
        match fs::hard_link(&self.log, &link) {
            Ok(()) => fs::remove_file(link)?,
            Err(error) if error.kind() == io::ErrorKind::CrossesDevices => {
                return Err(io::Error::other("`db` is a mount point; mount its directory instead"));
            }
            Err(_) => {}
        }
        Ok(self.workspace())
    }

    pub(super) fn remove_workspace(&self) -> io::Result<()> {
        self.check_unmoved()?;
        if_there(fs::remove_dir_all(self.workspace())).map(drop)
    }

    /// Makes the complete and synced log in the workspace the first log of an empty store.
    pub(super) fn adopt_workspace(&self) -> io::Result<()> {
        // The directory may be one that the user has made, and that others can read.
        fs::set_permissions(self.workspace().join(LOG), fs::Permissions::from_mode(0o600))?;
        fs::rename(self.workspace().join(LOG), &self.log)?;
        // The store is complete without these, because opening it creates them.
        for name in [SETTINGS, super::tip::NAME] {
            drop(fs::rename(self.workspace().join(name), self.path.join(name)));
        }
        self.sync()
    }

    /// Gives the new log the owner and the permissions of the old one.
    pub(super) fn prepare_swap(&self) -> io::Result<()> {
        self.check_unmoved()?;
        let (old, new) = (self.log.metadata()?, self.workspace().join(LOG));
        // After `sudo apiserver storage compact` the store must still be its user's. Only root may
        // give a file away, and other users can at least keep the group.
        let chown = |user| std::os::unix::fs::chown(&new, user, Some(old.gid()));
        drop(chown(Some(old.uid())).or_else(|_| chown(None)));
        if new.metadata()?.permissions() != old.permissions() {
            fs::set_permissions(&new, old.permissions())?;
        }
        Ok(())
    }

    /// If this fails, neither log may be written before [`Self::tidy`] has run.
    pub(super) fn swap(&self) -> io::Result<()> {
        fs::rename(self.workspace().join(LOG), self.rewritten())?;
        self.complete_swap()
    }

    fn complete_swap(&self) -> io::Result<()> {
        self.sync()?;
        for snapshot in self.snapshots()? {
            fs::remove_file(snapshot)?;
            self.sync()?;
        }
        blob_files(&self.path)?.iter().try_for_each(fs::remove_file)?;
        fs::rename(self.rewritten(), &self.log)?;
        self.sync()
    }

    /// The store's own files.
    pub(super) fn files(&self) -> io::Result<Vec<PathBuf>> {
        let named = [LOG, SETTINGS, super::tip::NAME].map(|name| self.path.join(name));
        let named = named.into_iter().chain([self.rewritten()]).filter(|file| file.exists());
        Ok(named.chain(self.snapshots()?).chain(blob_files(&self.path)?).collect())
    }

    /// The size of the store's own files.
    pub(super) fn bytes(&self) -> io::Result<u64> {
        self.files()?.iter().map(|file| Ok(file.metadata()?.len())).sum()
    }

    /// Copies the store's own files into an empty directory.
    pub(super) fn copy_to(&self, target: &Path) -> io::Result<()> {
        fs::create_dir(target.join(BLOBS))?;
        for file in self.files()? {
            let copy = match file.strip_prefix(&self.path) {
                Ok(relative) if file != self.rewritten() => target.join(relative),
                _ => target.join(LOG).with_extension(REWRITTEN_EXTENSION),
            };
            io::copy(&mut File::open(file)?, &mut File::create(copy)?)?;
        }
        Ok(())
    }

    /// The space on the log's file system.
    pub(super) fn space(&self) -> DiskSpace {
        // If the free space is unknown, a full disk shows as a failed write.
        disk_space(&self.log_parent)
            .unwrap_or(DiskSpace { free_bytes: u64::MAX, total_bytes: u64::MAX })
    }

    /// If the user has moved the directory, its path may lead to another store by now.
    fn check_unmoved(&self) -> io::Result<()> {
        let (locked, found) = (self.handle.metadata()?, self.path.metadata()?);
        if (locked.dev(), locked.ino()) != (found.dev(), found.ino()) {
            return Err(io::Error::other("the directory was replaced while the store was open"));
        }
        Ok(())
    }

    fn sync(&self) -> io::Result<()> {
        if self.log.parent() != Some(&self.path) {
            self.log_parent.sync_all()?;
        }
        self.handle.sync_all()
    }

    /// Oldest first.
    fn snapshots(&self) -> io::Result<Vec<PathBuf>> {
        files_in(&self.path, |name| name.starts_with(b"snap."))
    }

    fn workspace(&self) -> PathBuf {
        self.log.with_added_extension("rewrite")
    }

    fn rewritten(&self) -> PathBuf {
        self.log.with_added_extension(REWRITTEN_EXTENSION)
    }
}

/// The files into which sled has put pages that are too large for its log.
pub(super) fn blob_files(directory: &Path) -> io::Result<Vec<PathBuf>> {
    let found = files_in(&directory.join(BLOBS), |name| name.iter().all(u8::is_ascii_digit));
    Ok(if_there(found)?.unwrap_or_default())
}

fn files_in(directory: &Path, has_name: fn(&[u8]) -> bool) -> io::Result<Vec<PathBuf>> {
    let mut files = Vec::new();
    for entry in fs::read_dir(directory)? {
        let entry = entry?;
        if has_name(entry.file_name().as_encoded_bytes()) {
            files.push(entry.path());
        }
    }
    files.sort();
    Ok(files)
}

/// Creates a directory durably, and only for its owner because the store holds Secrets.
fn create_private(directory: &Path) -> io::Result<()> {
    let directory = std::path::absolute(directory)?;
    let missing = directory.ancestors().take_while(|path| !path.exists()).count();
    DirBuilder::new().recursive(true).mode(0o700).create(&directory)?;
    // A parent that may be written but not read cannot be synced.
    let parents = directory.ancestors().skip(1).take(missing);
    parents.flat_map(File::open).try_for_each(|parent| parent.sync_all())
}

fn lock(file: &File) -> io::Result<()> {
    for _ in 0..LOCK_TRIES {
        match file.try_lock() {
            Err(TryLockError::WouldBlock) => {
                #[cfg(test)]
                drop(super::tests::CLOSED_WHEN_FOUND_LOCKED.take());
                std::thread::sleep(LOCK_PAUSE);
            }
            locked => return Ok(locked?),
        }
    }
    Ok(file.try_lock()?)
}

pub(super) fn if_there<T>(outcome: io::Result<T>) -> io::Result<Option<T>> {
    match outcome {
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(None),
        other => other.map(Some),
    }
}
