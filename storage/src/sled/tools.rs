//! Offline operations on a store: check, read, import and compact.

use std::fs::{self, File};
use std::io;
use std::path::{Path, PathBuf};

use tuning::Tunable;

use super::disk::{Disk, catch_damage};
use super::layout::Record;
use super::log::{Log, unusable};
use crate::backend::{Error, KeyValue, Revision};

pub use super::inspection::{Checked, check};

/// The limits of one batch of an import. The byte limit is approximate.
const BATCH_RECORDS: Tunable = Tunable::new(1000);
const BATCH_BYTES: Tunable = Tunable::new(8 << 20);

/// The files in a store's directory, besides sled's snapshots.
const FILES: [&str; 4] = ["conf", "db", "blobs", super::tip::NAME];

/// The current state of a store, without history.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Contents {
    /// The store's revision.
    pub revision: Revision,
    /// The keys, in order.
    pub entries: Vec<KeyValue>,
}

/// The disk usage of a store before and after [`compact`].
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Compacted {
    /// The size before.
    pub before_bytes: u64,
    /// The size after.
    pub after_bytes: u64,
}

/// Reads a store.
///
/// # Errors
///
/// [`Error::Corrupt`] if the store is missing, in use or damaged.
pub fn read(directory: &Path) -> Result<Contents, Error> {
    require_store(directory)?;
    let (_disk, recovered) = Disk::open(directory)?;
    Ok(Contents { revision: recovered.revision, entries: recovered.entries })
}

/// Atomically creates a store with these contents, in a directory that is empty or missing.
///
/// # Errors
///
/// [`Error::Corrupt`] if the directory is not empty, the revisions are inconsistent, or a write
/// fails.
pub fn import(directory: &Path, contents: &Contents) -> Result<(), Error> {
    let taken = fs::read_dir(directory).is_ok_and(|mut entries| entries.next().is_some());
    if taken {
        let why = "is not empty: a store is imported into an empty directory";
        return Err(Error::Corrupt(format!("{} {why}", directory.display())));
    }
    let directory = &resolve_link(directory)?;
    let new = beside(directory, "importing");
    build(&new, contents)?;
    let placed = fs::rename(&new, directory).and_then(|()| sync_parent(directory));
    placed.map_err(|error| failed(directory, &error))
}

/// Rewrites a store without its history, and atomically swaps it in. Needs disk space for both.
///
/// # Errors
///
/// Those of [`read`]; [`Error::Corrupt`] if the new store cannot be written, which leaves the old
/// one unchanged.
pub fn compact(directory: &Path) -> Result<Compacted, Error> {
    require_store(directory)?;
    let directory = &resolve_link(directory)?;
    // Kept open until the swap, so that no other process opens the old store.
    let (old, recovered) = Disk::open(directory)?;
    let before_bytes = disk_bytes(directory).map_err(|error| failed(directory, &error))?;
    let contents = Contents { revision: recovered.revision, entries: recovered.entries };
    let new = beside(directory, "compacting");
    // A killed run may have left the old store under this name.
    remove_store(&new, directory).map_err(|error| failed(&new, &error))?;
    build(&new, &contents)?;
    let exchanged = fs::metadata(directory)
        .and_then(|old| fs::set_permissions(&new, old.permissions()))
        .and_then(|()| crate::os::exchange(&new, directory))
        .and_then(|()| sync_parent(directory));
    drop(old);
    // After a successful swap, `new` is the path of the old store.
    let removed = remove_store(&new, directory);
    exchanged.and(removed).map_err(|error| failed(directory, &error))?;
    let after_bytes = disk_bytes(directory).map_err(|error| failed(directory, &error))?;
    Ok(Compacted { before_bytes, after_bytes })
}

/// Resolves a symbolic link. Renaming over the link could move the store to another disk.
fn resolve_link(directory: &Path) -> Result<PathBuf, Error> {
    match directory.is_symlink() {
        true => fs::canonicalize(directory).map_err(|error| failed(directory, &error)),
        false => Ok(directory.to_owned()),
    }
}

/// Removes a replaced store. Files that do not belong to the store move to its successor.
fn remove_store(directory: &Path, successor: &Path) -> io::Result<()> {
    let entries = match fs::read_dir(directory) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(()),
        entries => entries?.collect::<io::Result<Vec<_>>>()?,
    };
    for name in entries.iter().map(fs::DirEntry::file_name) {
        let is_snapshot = name.as_encoded_bytes().starts_with(b"snap.");
        if !is_snapshot && !FILES.iter().any(|own| name == *own) {
            fs::rename(directory.join(&name), successor.join(&name))?;
        }
    }
    fs::remove_dir_all(directory)
}

/// The total size of the files in a directory, recursively.
///
/// # Errors
///
/// I/O errors.
pub fn disk_bytes(directory: &Path) -> io::Result<u64> {
    let mut bytes = 0;
    for entry in fs::read_dir(directory)? {
        let entry = entry?;
        let metadata = entry.metadata()?;
        bytes += if metadata.is_dir() { disk_bytes(&entry.path())? } else { metadata.len() };
    }
    Ok(bytes)
}

/// Fails if the directory has no store, since opening it would create one.
pub(super) fn require_store(directory: &Path) -> Result<(), Error> {
    match directory.join("db").metadata() {
        Ok(found) if found.is_file() => Ok(()),
        Err(error) if error.kind() == io::ErrorKind::PermissionDenied => {
            Err(unusable(directory, &error))
        }
        _ => Err(Error::Corrupt(format!("there is no store in {}", directory.display()))),
    }
}

/// Writes a complete store and syncs it.
fn build(directory: &Path, contents: &Contents) -> Result<(), Error> {
    // A killed process may have left a partial store.
    match fs::remove_dir_all(directory) {
        Err(error) if error.kind() != io::ErrorKind::NotFound => {
            return Err(failed(directory, &error));
        }
        Ok(()) | Err(_) => {}
    }
    let built = catch_damage(directory, || {
        let (mut log, _empty) = Log::open(directory)?;
        fill(&mut log, contents)
    });
    built.inspect_err(|_| drop(fs::remove_dir_all(directory)))
}

fn fill(log: &mut Log, contents: &Contents) -> Result<(), Error> {
    let write = |error: io::Error| Error::Corrupt(format!("the store cannot be written: {error}"));
    let mut records: Vec<Record> = contents.entries.iter().map(record).collect();
    records.sort_unstable_by_key(|record| record.revision);
    for pair in records.windows(2) {
        if pair[0].revision == pair[1].revision {
            let revision = pair[0].revision;
            return Err(Error::Corrupt(format!("two keys were changed at revision {revision}")));
        }
    }
    let fits = |it: &Record| {
        it.created > Revision::FIRST
            && it.created <= it.revision
            && it.revision <= contents.revision
    };
    if let Some(record) = records.iter().find(|record| !fits(record)) {
        let key = record.key.as_str();
        return Err(Error::Corrupt(format!("the revisions of {key} are not possible")));
    }
    let mut batch = Vec::new();
    let mut bytes = 0;
    for record in records {
        bytes += record.value.as_ref().map_or(0, |value| value.len());
        batch.push(record);
        if batch.len() >= BATCH_RECORDS.get() || bytes >= BATCH_BYTES.get() {
            log.append(&std::mem::take(&mut batch)).map_err(write)?;
            bytes = 0;
        }
    }
    log.append(&batch).map_err(write)?;
    log.remember(contents.revision).map_err(write)?;
    log.tip.write(contents.revision).map_err(write)
}

fn record(entry: &KeyValue) -> Record {
    Record::new(entry.modified, entry.created, entry.key.clone(), Some(&entry.value))
}

/// The sibling path `DIRECTORY.WHAT`.
fn beside(directory: &Path, what: &str) -> PathBuf {
    let mut name = directory.file_name().unwrap_or_default().to_owned();
    name.push(".");
    name.push(what);
    directory.with_file_name(name)
}

fn sync_parent(directory: &Path) -> io::Result<()> {
    let parent = directory.parent().filter(|parent| !parent.as_os_str().is_empty());
    File::open(parent.unwrap_or_else(|| Path::new(".")))?.sync_all()
}

fn failed(directory: &Path, error: &dyn std::error::Error) -> Error {
    Error::Corrupt(format!("{}: {error}", directory.display()))
}
