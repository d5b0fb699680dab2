//! Manages a store's files: locks them, swaps in a rewritten log, and cleans up after a crash.
//!
//! sled's log is the file `db`. To replace it ("swap"), a complete and synced new log is renamed to
//! `db`. The directory itself is never replaced, so it can be a mount point or a symlink, and can
//! contain unrelated files.

use std::fs::{self, DirBuilder, File, TryLockError};
use std::io;
use std::os::unix::fs::{
    DirBuilderExt as _, MetadataExt as _, OpenOptionsExt as _, PermissionsExt as _, lchown,
};
use std::path::{Path, PathBuf};
use std::time::Duration;

use super::errors::with_path_context;
use super::journal::Durability;
use super::source::RecoverySource;
use crate::os::{DiskSpace, disk_space};

pub(super) const LOG: &str = "db";
pub(super) const BLOBS: &str = "blobs";
const SETTINGS: &str = "conf";
/// sled ignores a snapshot with this extension.
const HIDDEN: &str = "in___motion";

/// The number of retries when a file is locked. A store that is being closed can hold its locks for
/// a moment.
const LOCK_TRIES: u32 = 20;
const LOCK_PAUSE: Duration = Duration::from_millis(50);

/// A temporary directory beside the log.
#[derive(Clone, Copy)]
pub(super) enum Workspace {
    /// Holds the new log while a rewrite or an import builds it.
    Rewrite,
    /// Holds a throwaway copy of the store, to test that it opens before the original is touched.
    Trial,
}

/// A store's directory, which no other process can use while this exists.
pub(super) struct StoreDirectory {
    /// The directory's path as the user wrote it, for error messages.
    pub(super) name: PathBuf,
    pub(super) path: PathBuf,
    pub(super) durability: Durability,
    /// The real path of the log. It can be outside the directory if `db` is a symbolic link.
    log: PathBuf,
    /// The open directory, which holds the lock. sled's own lock is not enough, because it is on
    /// the log file, which a rewrite replaces.
    handle: File,
    /// The directory of `log`.
    log_parent: File,
}

impl StoreDirectory {
    /// Locks the directory, creating it if it is missing. Fails with `WouldBlock` if the store is
    /// in use.
    pub(super) fn lock(name: &Path) -> io::Result<Self> {
        Self::lock_with(name, Durability::Synced)
    }

    pub(super) fn lock_with(name: &Path, durability: Durability) -> io::Result<Self> {
        create_private_directory(name, durability)?;
        let path = name.canonicalize()?;
        let handle = File::open(&path)?;
        lock(&handle)?;
        let log = path.join(LOG);
        // Resolve a symbolic link by hand, because its target may not exist yet.
        let log = log.read_link().map_or(log, |target| path.join(target));
        let log = ignore_not_found(log.canonicalize())?.unwrap_or(log);
        let log_parent = File::open(log.parent().unwrap_or(&path))?;
        Ok(Self { name: name.to_owned(), path, durability, log, handle, log_parent })
    }

    /// Takes sled's lock on the log file. Versions of this server up to 0.1.6 use only that lock.
    pub(super) fn lock_log(&self) -> io::Result<Option<File>> {
        let Some(log) =
            ignore_not_found(File::open(&self.log)).map_err(with_path_context(&self.log))?
        else {
            return Ok(None);
        };
        lock(&log)?;
        Ok(Some(log))
    }

    /// Prepares the directory so that sled recovers from `source`: all other snapshots get an
    /// extension that sled ignores. Also removes leftover temporary directories. The log must be
    /// closed.
    pub(super) fn prepare_opening(&self, source: &RecoverySource) -> io::Result<()> {
        self.check_directory_not_moved()?;
        let log = self.lock_log()?;
        // Free disk space first, because even a rename can fail on a full disk.
        for workspace in [Workspace::Rewrite, Workspace::Trial] {
            if let Err(error) = self.remove_workspace(workspace) {
                tracing::warn!(%error, "a leftover copy of the store wastes space; remove it as its owner");
            }
        }
        if self.is_log_empty() {
            // The log is empty, so a crash during the store's creation may have left sled's
            // settings file half written (sled writes it in two steps). Remove it, and sled creates
            // it again.
            remove(&self.path.join(SETTINGS))?;
            // Create the log with mode 0600, because a directory that the user made may be readable
            // by others.
            let created = File::options().append(true).create(true).mode(0o600).open(&self.log);
            created.map_err(with_path_context(&self.log))?;
        }
        if *source == RecoverySource::Rewritten {
            fs::rename(self.legacy_rewritten_log_path(), &self.log)
                .map_err(with_path_context(&self.log))?;
        }
        for snapshot in self.snapshots()? {
            let is_needed =
                matches!(source, RecoverySource::LogWithSnapshot(needed) if *needed == snapshot);
            if !is_needed && !is_hidden(&snapshot) {
                fs::rename(&snapshot, snapshot.with_added_extension(HIDDEN))
                    .map_err(with_path_context(&snapshot))?;
            }
        }
        log.map_or(Ok(()), |log| log.unlock())
    }

    /// Undoes the renaming of snapshots by `prepare_opening`, after the store failed to open.
    /// Errors are ignored, because the chosen recovery source needs none of these snapshots.
    pub(super) fn restore_snapshots(&self) {
        for snapshot in
            self.check_directory_not_moved().and_then(|()| self.snapshots()).unwrap_or_default()
        {
            let original = snapshot.with_extension("");
            if is_hidden(&snapshot) && !original.exists() {
                drop(fs::rename(snapshot, original));
            }
        }
    }

    /// Removes the unused recovery files once the store is open. Then syncs the directory, to
    /// persist sled's new files and any last change of a process that was killed.
    pub(super) fn finish_opening(&self) -> io::Result<()> {
        for snapshot in self.snapshots()?.iter().filter(|snapshot| is_hidden(snapshot)) {
            remove(snapshot)?;
        }
        remove(&self.legacy_rewritten_log_path())?;
        self.sync()
    }

    /// Creates a temporary directory for a second sled database, on the same file system as the
    /// log.
    pub(super) fn create_workspace(&self, workspace: Workspace) -> io::Result<PathBuf> {
        self.check_directory_not_moved()?;
        // Ignore a failed removal: leftover files are reported when the store is opened.
        drop(self.remove_workspace(workspace));
        let paths = self.workspace_paths(workspace);
        let path = paths.iter().find(|path| !path.exists()).unwrap_or(&paths[0]);
        for folder in [path, &path.join(BLOBS)] {
            DirBuilder::new().mode(0o700).create(folder).map_err(with_path_context(folder))?;
            // Make the log's owner the owner of the directory, so that they can remove it if a
            // command run with `sudo` is interrupted.
            drop(self.chown_to_log_owner(folder));
        }
        Ok(path.clone())
    }

    /// Removes the temporary directory under each of its possible names. Carries on after an error,
    /// and returns the first.
    pub(super) fn remove_workspace(&self, workspace: Workspace) -> io::Result<()> {
        self.check_directory_not_moved()?;
        let remove = |path: PathBuf| {
            ignore_not_found(fs::remove_dir_all(&path)).map(drop).map_err(with_path_context(&path))
        };
        self.workspace_paths(workspace).map(remove).into_iter().collect()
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

    /// Moves the log from `workspace` into a store that has no log yet. The log must be complete
    /// and synced.
    pub(super) fn install_first_log(&self, workspace: &Path) -> io::Result<()> {
        // Restrict the log to its owner, because a directory that the user made may be readable by
        // others.
        fs::set_permissions(workspace.join(LOG), fs::Permissions::from_mode(0o600))?;
        fs::rename(workspace.join(LOG), &self.log).map_err(with_path_context(&self.log))?;
        // Ignore failed renames: opening the store creates these files if they are missing.
        for name in [SETTINGS, super::tip::NAME] {
            drop(fs::rename(workspace.join(name), self.path.join(name)));
        }
        self.sync()
    }

    /// Replaces the log with the new log in `workspace`, keeping the old log's owner and
    /// permissions. If this fails, the old log is still in place. Otherwise [`Self::finish_swap`]
    /// must precede any write.
    pub(super) fn swap(&self, workspace: &Path) -> io::Result<()> {
        self.check_directory_not_moved()?;
        let old = self.log.metadata().map_err(with_path_context(&self.log))?;
        let new = workspace.join(LOG);
        drop(self.chown_to_log_owner(&new));
        let made = new.metadata().map_err(with_path_context(&new))?;
        if made.permissions() != old.permissions() {
            fs::set_permissions(&new, old.permissions()).map_err(with_path_context(&new))?;
        }
        match fs::rename(&new, &self.log) {
            // On NFS, a rename can return an error even though it succeeded, so check the inode.
            Err(_) if self.log.metadata().is_ok_and(|log| log.ino() == made.ino()) => Ok(()),
            renamed => renamed.map_err(with_path_context(&self.log)),
        }
    }

    /// Syncs the directory to make `swap` durable, then removes the old log's snapshots and blob
    /// files.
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

    /// Gives `path` the same owner and group as the log. Only root may change the owner, so for
    /// other users this sets only the group.
    fn chown_to_log_owner(&self, path: &Path) -> io::Result<()> {
        let log = self.log.metadata()?;
        let chown = |user| lchown(path, user, Some(log.gid()));
        chown(Some(log.uid())).or_else(|_| chown(None))
    }

    /// Lists the files that belong to the store, ignoring anything else in its directory.
    pub(super) fn files(&self) -> io::Result<Vec<PathBuf>> {
        let named = [LOG, SETTINGS, super::tip::NAME].map(|name| self.path.join(name));
        let named = named
            .into_iter()
            .chain([self.legacy_rewritten_log_path()])
            .filter(|file| file.exists());
        Ok(named.chain(self.snapshots()?).chain(blob_files(&self.path)?).collect())
    }

    /// The size of the store's own files.
    pub(super) fn bytes(&self) -> io::Result<u64> {
        self.files()?
            .iter()
            .map(|file| Ok(file.metadata().map_err(with_path_context(file))?.len()))
            .sum()
    }

    /// Lists the existing files that are needed to recover from `source`. Each is paired with the
    /// relative path that it must have in a copy of the store.
    pub(super) fn files_to_copy(
        &self,
        source: &RecoverySource,
    ) -> io::Result<Vec<(PathBuf, PathBuf)>> {
        let mut log = self.log.clone();
        let mut others = blob_files(&self.path)?;
        others.push(self.path.join(super::tip::NAME));
        if !self.is_log_empty() {
            others.push(self.path.join(SETTINGS));
        }
        match source {
            RecoverySource::LogAlone => {}
            RecoverySource::LogWithSnapshot(snapshot) => others.push(snapshot.clone()),
            RecoverySource::Rewritten => log = self.legacy_rewritten_log_path(),
        }
        let mut files = Vec::new();
        for file in others {
            let name = file.strip_prefix(&self.path).map_err(io::Error::other)?.to_owned();
            files.push((file, name));
        }
        files.push((log, LOG.into()));
        files.retain(|(file, _)| file.try_exists().unwrap_or(true));
        Ok(files)
    }

    /// The free and total space on the log's file system.
    pub(super) fn space(&self) -> DiskSpace {
        // If the free space is unknown, assume that it is unlimited. A full disk then shows as a
        // failed write.
        disk_space(&self.log_parent)
            .unwrap_or(DiskSpace { free_bytes: u64::MAX, total_bytes: u64::MAX })
    }

    fn is_log_empty(&self) -> bool {
        ignore_not_found(self.log.metadata()).is_ok_and(|log| log.is_none_or(|log| log.len() == 0))
    }

    /// Fails if `path` no longer leads to the locked directory. If the user has moved the
    /// directory, another store may be at that path now.
    fn check_directory_not_moved(&self) -> io::Result<()> {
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

    /// Lists sled's snapshot files (`snap.*`), sorted by the log position in their names. Includes
    /// unfinished snapshots, those renamed by `prepare_opening`, and backups made by `cp -b`.
    pub(super) fn snapshots(&self) -> io::Result<Vec<PathBuf>> {
        files_in(&self.path, |name| {
            let position = name.strip_prefix(b"snap.").and_then(|rest| rest.get(..16));
            position.is_some_and(|digits| digits.iter().all(u8::is_ascii_hexdigit))
        })
    }

    /// The candidate paths for a temporary directory. There are several, because another user may
    /// have left a directory there that this user cannot remove.
    fn workspace_paths(&self, workspace: Workspace) -> [PathBuf; 3] {
        let name = match workspace {
            Workspace::Rewrite => "rewrite",
            Workspace::Trial => "trial",
        };
        ["", "-2", "-3"].map(|number| self.log.with_added_extension(format!("{name}{number}")))
    }

    /// The path at which version 0.1.7 staged a rewritten log. See [`RecoverySource::Rewritten`].
    pub(super) fn legacy_rewritten_log_path(&self) -> PathBuf {
        self.log.with_added_extension("rewritten")
    }
}

/// Parses from a snapshot's file name the log position that it covers. Returns `None` for an
/// unfinished snapshot.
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
    for entry in fs::read_dir(directory).map_err(with_path_context(directory))? {
        let entry = entry?;
        if has_name(entry.file_name().as_encoded_bytes()) {
            files.push(entry.path());
        }
    }
    files.sort();
    Ok(files)
}

/// Creates a directory that only its owner can access, because the store holds Secrets.
fn create_private_directory(directory: &Path, durability: Durability) -> io::Result<()> {
    let directory = std::path::absolute(directory)?;
    let missing = directory.ancestors().take_while(|path| !path.exists()).count();
    DirBuilder::new().recursive(true).mode(0o700).create(&directory)?;
    if durability == Durability::Unsynced {
        return Ok(());
    }
    // Sync the parents of the new directories. Skip any that cannot be opened, as when it is
    // writable but not readable.
    let parents = directory.ancestors().skip(1).take(missing);
    parents.flat_map(File::open).try_for_each(|parent| parent.sync_all())
}

fn remove(file: &Path) -> io::Result<()> {
    ignore_not_found(fs::remove_file(file)).map(drop).map_err(with_path_context(file))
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
