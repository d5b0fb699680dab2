//! The files of a store: their lock, the swap that ends a rewrite, and what a crash leaves behind.
//!
//! sled's log is the file `db`, and a swap renames a complete and synced log to that name. The
//! directory itself stays, so it can be a mount point or a link, and can have other files in it.

use std::fs::{self, DirBuilder, File, TryLockError};
use std::io;
use std::os::unix::fs::{
    DirBuilderExt as _, MetadataExt as _, OpenOptionsExt as _, PermissionsExt as _, lchown,
};
use std::path::{Path, PathBuf};
use std::time::Duration;

use super::errors::at;
use super::journal::Durability;
use super::source::RecoverySource;
use crate::os::{DiskSpace, disk_space};

pub(super) const LOG: &str = "db";
pub(super) const BLOBS: &str = "blobs";
const SETTINGS: &str = "conf";
/// sled ignores a snapshot with this extension.
const HIDDEN: &str = "in___motion";

/// A store that is being closed can hold its locks for a moment.
const LOCK_TRIES: u32 = 20;
const LOCK_PAUSE: Duration = Duration::from_millis(50);

/// A temporary directory beside the log.
#[derive(Clone, Copy)]
pub(super) enum Workspace {
    /// For a new log.
    Rewrite,
    /// For a copy of the store.
    Trial,
}

/// A store's directory, which no other process can use while this exists.
pub(super) struct StoreDirectory {
    /// As the user wrote it, for messages.
    pub(super) name: PathBuf,
    pub(super) path: PathBuf,
    pub(super) durability: Durability,
    /// The log, which is elsewhere if `db` is a symbolic link.
    log: PathBuf,
    /// Holds the lock. sled's own lock is not enough, because it is on the file that is replaced.
    handle: File,
    /// The directory of `log`.
    log_parent: File,
}

impl StoreDirectory {
    /// Creates the directory if it is missing. Fails with `WouldBlock` if the store is in use.
    pub(super) fn lock(name: &Path) -> io::Result<Self> {
        Self::lock_with(name, Durability::Synced)
    }

    pub(super) fn lock_with(name: &Path, durability: Durability) -> io::Result<Self> {
        create_private(name, durability)?;
        let path = name.canonicalize()?;
        let handle = File::open(&path)?;
        lock(&handle)?;
        let log = path.join(LOG);
        // The target of a link may not exist yet.
        let log = log.read_link().map_or(log, |target| path.join(target));
        let log = ignore_not_found(log.canonicalize())?.unwrap_or(log);
        let log_parent = File::open(log.parent().unwrap_or(&path))?;
        Ok(Self { name: name.to_owned(), path, durability, log, handle, log_parent })
    }

    /// Takes sled's lock, which is the only one that versions up to 0.1.6 know.
    pub(super) fn lock_log(&self) -> io::Result<Option<File>> {
        let Some(log) = ignore_not_found(File::open(&self.log)).map_err(at(&self.log))? else {
            return Ok(None);
        };
        lock(&log)?;
        Ok(Some(log))
    }

    /// Hides what would lead sled to another source, and frees the space of unfinished copies. The
    /// log must be closed.
    pub(super) fn prepare_opening(&self, source: &RecoverySource) -> io::Result<()> {
        self.check_unmoved()?;
        let log = self.lock_log()?;
        // This comes first, because even a rename can fail on a full disk.
        for workspace in [Workspace::Rewrite, Workspace::Trial] {
            if let Err(error) = self.remove_workspace(workspace) {
                tracing::warn!(%error, "a leftover copy of the store wastes space; remove it as its owner");
            }
        }
        if self.is_log_empty() {
            // sled writes its settings in two steps, before it begins the log.
            remove(&self.path.join(SETTINGS))?;
            // The directory may be one that the user has made, and that others can read.
            let created = File::options().append(true).create(true).mode(0o600).open(&self.log);
            created.map_err(at(&self.log))?;
        }
        if *source == RecoverySource::Rewritten {
            fs::rename(self.rewritten(), &self.log).map_err(at(&self.log))?;
        }
        for snapshot in self.snapshots()? {
            let is_needed =
                matches!(source, RecoverySource::LogWithSnapshot(needed) if *needed == snapshot);
            if !is_needed && !is_hidden(&snapshot) {
                fs::rename(&snapshot, snapshot.with_added_extension(HIDDEN))
                    .map_err(at(&snapshot))?;
            }
        }
        log.map_or(Ok(()), |log| log.unlock())
    }

    /// Brings back the hidden snapshots after a failed opening. The chosen source needs none of them,
    /// so an error here is ignored.
    pub(super) fn restore_snapshots(&self) {
        for snapshot in self.check_unmoved().and_then(|()| self.snapshots()).unwrap_or_default() {
            let original = snapshot.with_extension("");
            if is_hidden(&snapshot) && !original.exists() {
                drop(fs::rename(snapshot, original));
            }
        }
    }

    /// Removes the other sources once the store is open. Syncs the names of sled's new files, and
    /// the last step of a process that was killed.
    pub(super) fn finish_opening(&self) -> io::Result<()> {
        for snapshot in self.snapshots()?.iter().filter(|snapshot| is_hidden(snapshot)) {
            remove(snapshot)?;
        }
        remove(&self.rewritten())?;
        self.sync()
    }

    /// Creates a directory for sled, on the log's file system.
    pub(super) fn create_workspace(&self, workspace: Workspace) -> io::Result<PathBuf> {
        self.check_unmoved()?;
        // What cannot be removed is reported when the store is opened.
        drop(self.remove_workspace(workspace));
        let paths = self.paths_of(workspace);
        let path = paths.iter().find(|path| !path.exists()).unwrap_or(&paths[0]);
        for folder in [path, &path.join(BLOBS)] {
            DirBuilder::new().mode(0o700).create(folder).map_err(at(folder))?;
            // The store's user must be able to remove what an interrupted `sudo` leaves.
            drop(self.give_to_owner(folder));
        }
        Ok(path.clone())
    }

    /// Tries all of the workspace's paths, and returns the first error.
    pub(super) fn remove_workspace(&self, workspace: Workspace) -> io::Result<()> {
        self.check_unmoved()?;
        let remove = |path: PathBuf| {
            ignore_not_found(fs::remove_dir_all(&path)).map(drop).map_err(at(&path))
        };
        self.paths_of(workspace).map(remove).into_iter().collect()
    }

    /// Fails if the log is itself a mount point, which a rename cannot replace. Trying to hard-link
    /// the log reveals that.
    pub(super) fn check_replaceable(&self, workspace: &Path) -> io::Result<()> {
        let link = workspace.join("link");
        match fs::hard_link(&self.log, &link) {
            Err(error) if error.kind() == io::ErrorKind::CrossesDevices => {
                Err(io::Error::other("`db` is a mount point; mount its directory instead"))
            }
            _ => remove(&link),
        }
    }

    /// Makes the complete and synced log in a workspace the first log of an empty store.
    pub(super) fn adopt(&self, workspace: &Path) -> io::Result<()> {
        // The directory may be one that the user has made, and that others can read.
        fs::set_permissions(workspace.join(LOG), fs::Permissions::from_mode(0o600))?;
        fs::rename(workspace.join(LOG), &self.log).map_err(at(&self.log))?;
        // The store is complete without these, because opening it creates them.
        for name in [SETTINGS, super::tip::NAME] {
            drop(fs::rename(workspace.join(name), self.path.join(name)));
        }
        self.sync()
    }

    /// Replaces the log with that of a workspace, which gets its owner and permissions. If this
    /// fails, the old log is still in place. Otherwise [`Self::finish_swap`] must precede any write.
    pub(super) fn swap(&self, workspace: &Path) -> io::Result<()> {
        self.check_unmoved()?;
        let old = self.log.metadata().map_err(at(&self.log))?;
        let new = workspace.join(LOG);
        drop(self.give_to_owner(&new));
        let made = new.metadata().map_err(at(&new))?;
        if made.permissions() != old.permissions() {
            fs::set_permissions(&new, old.permissions()).map_err(at(&new))?;
        }
        match fs::rename(&new, &self.log) {
            // NFS can report a failure for a rename that it has made.
            Err(_) if self.log.metadata().is_ok_and(|log| log.ino() == made.ino()) => Ok(()),
            renamed => renamed.map_err(at(&self.log)),
        }
    }

    /// Makes a swap durable, and removes the other files of the old log.
    pub(super) fn finish_swap(&self) -> io::Result<()> {
        self.sync()?;
        for files in [self.snapshots(), blob_files(&self.path)] {
            if let Err(error) =
                files.and_then(|files| files.iter().try_for_each(|file| remove(file)))
            {
                tracing::warn!(%error, "a file of the store's former log stays until the next rewrite");
            }
        }
        Ok(())
    }

    /// Only root may give a file away, and other users can at least keep the log's group.
    fn give_to_owner(&self, path: &Path) -> io::Result<()> {
        let log = self.log.metadata()?;
        let chown = |user| lchown(path, user, Some(log.gid()));
        chown(Some(log.uid())).or_else(|_| chown(None))
    }

    /// The store's own files.
    pub(super) fn files(&self) -> io::Result<Vec<PathBuf>> {
        let named = [LOG, SETTINGS, super::tip::NAME].map(|name| self.path.join(name));
        let named = named.into_iter().chain([self.rewritten()]).filter(|file| file.exists());
        Ok(named.chain(self.snapshots()?).chain(blob_files(&self.path)?).collect())
    }

    /// The size of the store's own files.
    pub(super) fn bytes(&self) -> io::Result<u64> {
        self.files()?.iter().map(|file| Ok(file.metadata().map_err(at(file))?.len())).sum()
    }

    /// Copies the files of a source into another directory.
    pub(super) fn copy_to(&self, source: &RecoverySource, target: &Path) -> io::Result<()> {
        let copy = |from: &Path, to: &Path| -> io::Result<()> {
            if let Some(mut file) = ignore_not_found(File::open(from)).map_err(at(from))? {
                let mut copy = File::create_new(to).map_err(at(to))?;
                io::copy(&mut file, &mut copy).map_err(at(from))?;
            }
            Ok(())
        };
        let mut log = self.log.clone();
        let mut others = blob_files(&self.path)?;
        others.push(self.path.join(super::tip::NAME));
        if !self.is_log_empty() {
            others.push(self.path.join(SETTINGS));
        }
        match source {
            RecoverySource::LogAlone => {}
            RecoverySource::LogWithSnapshot(snapshot) => others.push(snapshot.clone()),
            RecoverySource::Rewritten => log = self.rewritten(),
        }
        fs::create_dir_all(target.join(BLOBS)).map_err(at(target))?;
        for file in &others {
            copy(file, &target.join(file.strip_prefix(&self.path).map_err(io::Error::other)?))?;
        }
        copy(&log, &target.join(LOG))
    }

    /// The space on the log's file system.
    pub(super) fn space(&self) -> DiskSpace {
        // If the free space is unknown, a full disk shows as a failed write.
        disk_space(&self.log_parent)
            .unwrap_or(DiskSpace { free_bytes: u64::MAX, total_bytes: u64::MAX })
    }

    fn is_log_empty(&self) -> bool {
        ignore_not_found(self.log.metadata()).is_ok_and(|log| log.is_none_or(|log| log.len() == 0))
    }

    /// If the user has moved the directory, its path may lead to another store by now.
    fn check_unmoved(&self) -> io::Result<()> {
        let locked = self.handle.metadata()?;
        let found = self.path.metadata()?;
        if (locked.dev(), locked.ino()) != (found.dev(), found.ino()) {
            return Err(io::Error::other("the directory was replaced while the store was open"));
        }
        Ok(())
    }

    fn sync(&self) -> io::Result<()> {
        if self.durability == Durability::Unsynced {
            return Ok(());
        }
        if self.log.parent() != Some(&self.path) {
            self.log_parent.sync_all()?;
        }
        self.handle.sync_all()
    }

    /// The snapshot files, lowest position first. Includes unfinished and hidden snapshots, and the
    /// backups that `cp -b` makes.
    pub(super) fn snapshots(&self) -> io::Result<Vec<PathBuf>> {
        files_in(&self.path, |name| {
            let position = name.strip_prefix(b"snap.").and_then(|rest| rest.get(..16));
            position.is_some_and(|digits| digits.iter().all(u8::is_ascii_hexdigit))
        })
    }

    /// The possible paths of a workspace. There are several, because another user's leftover may
    /// occupy one.
    fn paths_of(&self, workspace: Workspace) -> [PathBuf; 3] {
        let name = match workspace {
            Workspace::Rewrite => "rewrite",
            Workspace::Trial => "trial",
        };
        ["", "-2", "-3"].map(|number| self.log.with_added_extension(format!("{name}{number}")))
    }

    /// See [`RecoverySource::Rewritten`].
    pub(super) fn rewritten(&self) -> PathBuf {
        self.log.with_added_extension("rewritten")
    }
}

/// How much of its log a snapshot covers. `None` if it is unfinished.
pub(super) fn snapshot_position(snapshot: &Path) -> Option<u64> {
    let digits = snapshot.file_name()?.to_str()?.strip_prefix("snap.")?;
    u64::from_str_radix(digits, 16).ok()
}

fn is_hidden(snapshot: &Path) -> bool {
    snapshot.extension().is_some_and(|extension| extension == HIDDEN)
}

/// The files into which sled has put pages that are too large for its log.
pub(super) fn blob_files(directory: &Path) -> io::Result<Vec<PathBuf>> {
    let found = files_in(&directory.join(BLOBS), |name| name.iter().all(u8::is_ascii_digit));
    Ok(ignore_not_found(found)?.unwrap_or_default())
}

fn files_in(directory: &Path, has_name: fn(&[u8]) -> bool) -> io::Result<Vec<PathBuf>> {
    let mut files = Vec::new();
    for entry in fs::read_dir(directory).map_err(at(directory))? {
        let entry = entry?;
        if has_name(entry.file_name().as_encoded_bytes()) {
            files.push(entry.path());
        }
    }
    files.sort();
    Ok(files)
}

/// Creates a directory only for its owner, because the store holds Secrets.
fn create_private(directory: &Path, durability: Durability) -> io::Result<()> {
    let directory = std::path::absolute(directory)?;
    let missing = directory.ancestors().take_while(|path| !path.exists()).count();
    DirBuilder::new().recursive(true).mode(0o700).create(&directory)?;
    if durability == Durability::Unsynced {
        return Ok(());
    }
    // A parent that may be written but not read cannot be synced.
    let parents = directory.ancestors().skip(1).take(missing);
    parents.flat_map(File::open).try_for_each(|parent| parent.sync_all())
}

fn remove(file: &Path) -> io::Result<()> {
    ignore_not_found(fs::remove_file(file)).map(drop).map_err(at(file))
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

pub(super) fn ignore_not_found<T>(outcome: io::Result<T>) -> io::Result<Option<T>> {
    match outcome {
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(None),
        other => other.map(Some),
    }
}
