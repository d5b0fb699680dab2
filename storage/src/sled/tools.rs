//! Offline operations on a store: check, read, import and compact.

use std::fs;
use std::io;
use std::path::Path;

use tuning::Tunable;

use super::directory::{LOG, StoreDirectory};
use super::disk::DiskJournal;
use super::errors::{catch_panic, unusable_store_error};
use super::journal::Durability;
use super::layout::LogRecord;
use super::live::Digest;
use super::log::SledLog;
use super::opening::with_copy;
use super::tip;
use super::workspace::Workspace;
use crate::backend::{Error, KeyValue, Revision};

pub use super::inspection::{Checked, check};

/// How many records an import writes at once.
const BATCH_RECORDS: Tunable = Tunable::new(64);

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

/// Reads a store. Its files stay as they are, unless there is no room for a temporary copy. An
/// intact store is then opened as a server would open it.
///
/// # Errors
///
/// [`Error::Corrupt`] if the store is missing, in use or damaged.
pub fn read(directory: &Path) -> Result<Contents, Error> {
    with_copy(
        directory,
        |copy, expected| {
            Ok(SledLog::open(copy, directory, Durability::Synced, expected)?.1.contents())
        },
        |_| true,
    )
}

/// Atomically creates a store with these contents. The directory is created if needed, and must not
/// contain a store.
///
/// # Errors
///
/// [`Error::Corrupt`] if the directory has a store, the revisions are inconsistent, or a write
/// fails.
pub fn import(directory: &Path, contents: &Contents) -> Result<(), Error> {
    let taken = |file: &Path| {
        let directory = directory.display();
        let file = file.display();
        Error::Corrupt(format!("{directory} is not empty: {file} belongs to a store"))
    };

    // Check before locking: an "in use" error would wrongly suggest that stopping the server helps.
    if require_store(directory).is_ok() {
        return Err(taken(&directory.join(LOG)));
    }

    let records = to_sorted_records(contents)?;
    let locked =
        StoreDirectory::lock(directory).map_err(|error| unusable_store_error(directory, &error))?;
    if let Some(file) =
        locked.files().map_err(|error| unusable_store_error(directory, &error))?.first()
    {
        return Err(taken(file));
    }

    let built = catch_panic(|| {
        let workspace = Workspace::Rewrite.create(&locked)?;
        let mut log = SledLog::create(&workspace, Durability::Synced)?;
        records.chunks(BATCH_RECORDS.get()).try_for_each(|batch| log.bulk_load(batch))?;
        log.sign(locked.session)?;
        log.store_revision_and_sync(contents.revision)?;
        log.tip.write(&tip::encode(contents.revision, Digest::of(&records), locked.session))?;
        log.tip.sync()?;
        locked.install_first_log(&workspace)
    });
    Workspace::Rewrite.remove(&locked);
    built.map_err(|error| error_with_path(directory, &error))
}

/// Rewrites a store without its history, and atomically swaps it in. Needs disk space for both.
///
/// # Errors
///
/// The errors of [`read`]; [`Error::Corrupt`] if the new store cannot be written, which leaves the
/// old one unchanged.
pub fn compact(directory: &Path) -> Result<Compacted, Error> {
    require_store(directory)?;
    let (mut disk, _) = DiskJournal::open(directory)?;
    let before_bytes =
        disk.directory.bytes().map_err(|error| error_with_path(directory, &error))?;
    while !disk.rewrite_step().map_err(|error| Error::Corrupt(error.to_string()))? {}
    let after_bytes = disk.directory.bytes().map_err(|error| error_with_path(directory, &error))?;
    Ok(Compacted { before_bytes, after_bytes })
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
    match directory.join(LOG).metadata() {
        Ok(found) if found.is_file() => Ok(()),
        Err(error) if error.kind() == io::ErrorKind::PermissionDenied => {
            Err(unusable_store_error(directory, &error))
        }
        _ => Err(Error::Corrupt(format!("there is no store in {}", directory.display()))),
    }
}

/// Converts the entries to log records, sorted by revision. Fails if their revisions are
/// inconsistent.
fn to_sorted_records(contents: &Contents) -> Result<Vec<LogRecord>, Error> {
    let mut records: Vec<LogRecord> = contents.entries.iter().map(record).collect();
    records.sort_unstable_by_key(|record| record.revision);
    for pair in records.windows(2) {
        if pair[0].revision == pair[1].revision {
            let revision = pair[0].revision;
            return Err(Error::Corrupt(format!("two keys were changed at revision {revision}")));
        }
    }
    let fits = |record: &LogRecord| {
        record.created > Revision::FIRST
            && record.created <= record.revision
            && record.revision <= contents.revision
    };
    if let Some(record) = records.iter().find(|record| !fits(record)) {
        let key = record.key.as_str();
        return Err(Error::Corrupt(format!("the revisions of {key} are not possible")));
    }
    Ok(records)
}

fn record(entry: &KeyValue) -> LogRecord {
    LogRecord::new(entry.modified, entry.created, entry.key.clone(), Some(&entry.value))
}

fn error_with_path(directory: &Path, error: &dyn std::error::Error) -> Error {
    Error::Corrupt(format!("{}: {error}", directory.display()))
}
