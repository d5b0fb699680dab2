//! Offline operations on a store: check, read, import and compact.

use std::fs;
use std::io;
use std::path::Path;

use tuning::Tunable;

use super::directory::{LOG, StoreDirectory, files_in, is_snapshot_name, remove};
use super::disk::DiskJournal;
use super::errors::{catch_panic, unusable_store_error};
use super::expected_log::OnLoss;
use super::foreign::keep_under_second_name;
use super::journal::Durability;
use super::layout::LogRecord;
use super::live::Digest;
use super::log::SledLog;
use super::opening::{self, with_copy};
use super::tip::{self, FoundTip, Tip};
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
    /// The number of keys in the store.
    pub keys: usize,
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
    let failed = |error| unusable_store_error(directory, &error);
    let locked = StoreDirectory::lock(directory).map_err(failed)?;
    let mut files = locked.files().map_err(failed)?;
    // An import that was killed can leave the tip of an empty store.
    if let FoundTip::Missing | FoundTip::Valid(Tip { revision: Revision::FIRST, .. }) =
        FoundTip::read_in(&locked).map_err(failed)?
    {
        files.retain(|file| !file.ends_with(tip::NAME));
    }
    if let Some(file) = files.first() {
        return Err(taken(file));
    }

    let install_tip = |revision, digest| {
        locked.with_tip(|tip| tip.write(revision, digest).and_then(|()| tip.sync()))
    };
    let built = catch_panic(|| {
        let workspace = Workspace::Rewrite.create(&locked)?;
        let mut log = SledLog::create(&workspace, Durability::Synced)?;
        records.chunks(BATCH_RECORDS.get()).try_for_each(|batch| log.bulk_load(batch))?;
        log.store_revision_and_sync(contents.revision)?;

        // The log must never be without a tip, and this first one is also valid without the log.
        install_tip(Revision::FIRST, Digest::default())?;
        locked.sync()?;
        locked.install_first_log(&workspace)?;
        install_tip(contents.revision, Digest::of(&records))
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
    rewrite(DiskJournal::open(directory)?.0, directory)
}

/// Like [`compact`], but keeps what is left of a store that is damaged or incomplete. Such a store
/// gets at least the revision `revision_min`, which must be higher than those of the lost writes.
///
/// # Errors
///
/// The errors of [`compact`], if sled cannot read the log at all.
pub fn compact_despite_loss(directory: &Path, revision_min: Revision) -> Result<Compacted, Error> {
    // The log itself may be what is lost.
    let traces = files_in(directory, |name| name == tip::NAME.as_bytes() || is_snapshot_name(name));
    if traces.unwrap_or_default().is_empty() {
        require_store(directory)?;
    }
    let failed = |error| unusable_store_error(directory, &error);
    let locked = StoreDirectory::lock(directory).map_err(failed)?;
    // Try this first, because another set of the store's files may still have every record.
    if let Ok(whole) = opening::open(&locked, OnLoss::Refuse) {
        return rewrite(DiskJournal::new(locked, whole, Revision::FIRST)?, directory);
    }

    let rest = opening::open(&locked, OnLoss::Accept)?;
    if FoundTip::read_in(&locked).map_err(failed)? == FoundTip::Damaged {
        let tip = locked.path.join(tip::NAME);
        keep_under_second_name(&tip).and_then(|()| remove(&tip)).map_err(failed)?;
    }
    rewrite(DiskJournal::new(locked, rest, revision_min)?, directory)
}

fn rewrite(mut disk: DiskJournal, directory: &Path) -> Result<Compacted, Error> {
    let before_bytes =
        disk.directory.bytes().map_err(|error| error_with_path(directory, &error))?;
    while !disk.rewrite_step().map_err(|error| Error::Corrupt(error.to_string()))? {}
    let after_bytes = disk.directory.bytes().map_err(|error| error_with_path(directory, &error))?;
    Ok(Compacted { before_bytes, after_bytes, keys: disk.key_count() })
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
