//! Reads and writes the sled database.

use std::collections::BTreeSet;
use std::ffi::CString;
use std::fs::File;
use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use rustix::fs::{Dir, Mode, OFlags, openat};
use tuning::Tunable;

use super::directory::{BLOBS, LOG, ignore_not_found, is_blob_name, sync_directory};
use super::errors::{cannot, unusable_store_error};
use super::expected_log::ExpectedLog;
use super::journal::Durability;
use super::layout::{CHUNK_BYTES_MAX, LogRecord, chunk_revision};
use super::live::LiveRecords;
use crate::backend::{Error, Revision};

/// The version of the on-disk format that this server writes and reads.
const FORMAT: &[u8] = b"1";

/// The names of the sled trees and metadata keys in the on-disk format.
pub(super) const RECORDS_TREE: &str = "log";
pub(super) const META_TREE: &str = "meta";
pub(super) const PROBE_TREE: &str = "probe";
pub(super) const FORMAT_KEY: &str = "format";
pub(super) const REVISION_KEY: &str = "revision";
/// The flag of [`SledLog::has_tip`]. It is in sled's default tree, which the `storage check` of
/// older versions ignores.
const HAS_TIP_KEY: &str = "tip";

pub(super) const SEGMENT_BYTES: usize = 2 << 20;
/// The size of sled's page cache. It is small, because records are read only when the log is
/// opened. Regardless of this limit, sled keeps a few pages in each of its 256 cache shards.
const CACHE_BYTES: u64 = 1 << 20;

/// The maximum number and total size of the records that one commit writes as plain inserts instead
/// of a `sled::Batch`.
///
/// For plain inserts, sled assumes that a log segment is durable as soon as it is written, even
/// before [`SledLog::sync`], and does not check it for gaps during recovery. The inserts, plus any
/// B-tree leaves that they split or move, must therefore fit into two segments. Otherwise a power
/// failure can corrupt the log.
const UNBATCHED_RECORDS_MAX: Tunable = Tunable::new(16);
const UNBATCHED_BYTES_MAX: usize = SEGMENT_BYTES / 8;

/// The end of a record is enough to recognize it, because it has the checksum.
const FINGERPRINT_BYTES: usize = 32;

/// The log on disk.
pub(super) struct SledLog {
    pub(super) db: sled::Db,
    records: sled::Tree,
    pub(super) meta: sled::Tree,
    /// A second handle on the log file, used to sync it, which sled's flush does not do.
    pub(super) file: Arc<File>,
    /// The file's path as shown in error messages.
    pub(super) path: PathBuf,
    durability: Durability,
    /// Whether the log is flagged as having a tip. A copy without the tip is then incomplete.
    pub(super) has_tip: bool,
    /// A lower bound for the store's revision. It is stored separately, because a rewrite drops the
    /// newest record if that was a deletion.
    pub(super) floor: Revision,
    /// The size of all records, including superseded records and deletions.
    pub(super) record_bytes: u64,
    /// The last chunk of the record that was read or written last.
    newest: Option<sled::IVec>,
    /// Tracks the blob files that need syncing. It is `None` if the log was new when it was opened,
    /// because such a log never gets any.
    blobs: Option<BlobFiles>,
}

/// Syncs the blob files in which sled stores oversized B-tree leaves, because sled does not sync
/// them. Only stores written by this server up to version 0.1.6 get such files. Those versions
/// removed records, which makes sled merge leaves into larger ones, even during a read.
struct BlobFiles {
    path: PathBuf,
    directory: File,
    /// The handle for listing the directory. It stays open, because client connections may have
    /// used up all file descriptors by the time of a commit.
    listing: Dir,
    synced: BTreeSet<CString>,
}

impl BlobFiles {
    fn open(path: &Path) -> io::Result<Self> {
        let directory = File::open(path).map_err(cannot("open", path))?;
        let listing = Dir::read_from(&directory).map_err(cannot("list", path))?;
        Ok(Self { path: path.to_owned(), directory, listing, synced: BTreeSet::new() })
    }

    fn sync(&mut self) -> io::Result<()> {
        let synced_before = self.synced.len();
        self.listing.rewind();
        for entry in &mut self.listing {
            let name = entry.map_err(cannot("list", &self.path))?.file_name().to_owned();
            if is_blob_name(name.as_bytes()) && !self.synced.contains(&name) {
                let flags = OFlags::RDONLY | OFlags::CLOEXEC;
                let opened = openat(&self.directory, &name, flags, Mode::empty());
                if let Some(file) =
                    ignore_not_found(opened.map_err(cannot("open a file in", &self.path)))?
                {
                    File::from(file).sync_all().map_err(cannot("sync a file in", &self.path))?;
                }
                self.synced.insert(name);
            }
        }
        if self.synced.len() > synced_before {
            sync_directory(&self.directory, &self.path)?;
        }
        Ok(())
    }
}

impl SledLog {
    /// Opens the log in `directory` and reads its records. `name` is the path to show in error
    /// messages.
    pub(super) fn open(
        directory: &Path,
        name: &Path,
        durability: Durability,
        expected: &ExpectedLog,
    ) -> Result<(Self, LiveRecords), Error> {
        let mut log = Self::open_without_reading_records(directory, name, durability)?;
        let mut record_bytes = 0;
        let mut newest = None;
        let (live, faults) = expected.replay(&log, |record| {
            record_bytes += record.bytes();
            newest = record.chunks().last();
        });
        expected.judge(&faults)?;
        log.record_bytes = record_bytes;
        log.newest = newest.map(|(_, chunk)| chunk);
        log.sync().map_err(|error| unusable_store_error(name, &error))?;
        Ok((log, live))
    }

    /// Opens the log and checks its format, without reading the records.
    pub(super) fn open_without_reading_records(
        directory: &Path,
        name: &Path,
        durability: Durability,
    ) -> Result<Self, Error> {
        let mut log = Self::open_files(directory, name, durability)
            .map_err(|error| unusable_store_error(name, &error))?;
        log.check_format(name)?;
        log.floor =
            log.read_revision_floor().map_err(|error| unusable_store_error(name, &error))?;
        Ok(log)
    }

    /// A new log in an empty directory, for [`Self::bulk_load`]. It is flagged as having a tip, so
    /// sync the tip before the log is moved into the store.
    pub(super) fn create(directory: &Path, durability: Durability) -> io::Result<Self> {
        let mut log = Self::open_files(directory, directory, durability)?;
        log.flag_tip()?;
        log.meta.insert(FORMAT_KEY, FORMAT).map_err(cannot("write", &log.path))?;
        Ok(log)
    }

    fn open_files(directory: &Path, name: &Path, durability: Durability) -> io::Result<Self> {
        let path = name.join(LOG);
        let db = match durability {
            Durability::Synced => open_db(directory),
            Durability::Unsynced => open_unsynced_db(directory),
        };
        let db = db.map_err(cannot("open", &path))?;
        Ok(Self {
            records: db.open_tree(RECORDS_TREE).map_err(cannot("open", &path))?,
            meta: db.open_tree(META_TREE).map_err(cannot("open", &path))?,
            file: Arc::new(File::open(directory.join(LOG)).map_err(cannot("open", &path))?),
            has_tip: db.contains_key(HAS_TIP_KEY).map_err(cannot("read", &path))?,
            path,
            durability,
            floor: Revision::FIRST,
            record_bytes: 0,
            newest: None,
            blobs: if db.was_recovered() {
                Some(BlobFiles::open(&directory.join(BLOBS))?)
            } else {
                None
            },
            db,
        })
    }

    fn check_format(&self, name: &Path) -> Result<(), Error> {
        match self
            .meta
            .get(FORMAT_KEY)
            .map_err(|error| unusable_store_error(name, &error.into()))?
        {
            Some(format) if format == FORMAT => Ok(()),
            Some(format) => Err(Error::Corrupt(format!(
                "the store in {} has format {}, this version reads format {}",
                name.display(),
                String::from_utf8_lossy(&format),
                String::from_utf8_lossy(FORMAT),
            ))),
            None if !self.records.is_empty() => Err(Error::Corrupt(format!(
                "the store in {} has records but no format",
                name.display()
            ))),
            None => {
                let begun = self.meta.insert(FORMAT_KEY, FORMAT);
                begun.map(drop).map_err(|error| unusable_store_error(name, &error.into()))
            }
        }
    }

    fn read_revision_floor(&self) -> io::Result<Revision> {
        let Some(bytes) = self.meta.get(REVISION_KEY)? else { return Ok(Revision::FIRST) };
        let bytes = bytes.as_ref().try_into();
        let bytes = bytes.map_err(|_| io::Error::other("the stored revision is damaged"))?;
        Ok(Revision(u64::from_be_bytes(bytes)))
    }

    /// Every record, oldest first.
    pub(super) fn records(&self) -> impl Iterator<Item = Result<LogRecord, Error>> {
        let mut chunks = self.chunks().peekable();
        std::iter::from_fn(move || {
            let (revision, first) = match chunks.next()? {
                Ok(chunk) => chunk,
                Err(error) => return Some(Err(error)),
            };
            let mut parts = vec![first];
            while let Some(Ok((_, chunk))) =
                chunks.next_if(|next| next.as_ref().is_ok_and(|(next, _)| *next == revision))
            {
                parts.push(chunk);
            }
            let bytes = match parts.as_slice() {
                [whole] => whole.clone(),
                parts => parts.concat().into(),
            };
            Some(LogRecord::decode(revision, bytes))
        })
    }

    /// Iterates over the chunks of all records, in order. Stops after the first error from sled,
    /// because sled's iterator would return that error forever.
    fn chunks(&self) -> impl Iterator<Item = Result<(Revision, sled::IVec), Error>> {
        let mut entries = Some(self.records.iter());
        let mut last_read = sled::IVec::default();
        std::iter::from_fn(move || {
            let end = match entries.as_mut()?.next() {
                Some(Ok((key, chunk))) => {
                    last_read = key;
                    return Some(revision_of(&last_read).map(|revision| (revision, chunk)));
                }
                Some(Err(error)) => Err(Error::Corrupt(error.to_string())),
                None => self.check_no_keys_after(&last_read),
            };
            entries = None;
            end.err().map(Err)
        })
    }

    /// Fails if the tree has a key after `last_read`, which means that iteration ended early.
    ///
    /// sled silently skips the rest of a damaged log segment. If that part recorded the split of a
    /// B-tree leaf, iteration stops at that leaf. A tip without a digest misses this loss in a
    /// rewritten log, whose revision comes from `floor` and not from the lost records.
    fn check_no_keys_after(&self, last_read: &sled::IVec) -> Result<(), Error> {
        let last = self.records.last().map_err(|error| Error::Corrupt(error.to_string()))?;
        if last.is_some_and(|(key, _)| key > *last_read) {
            return Err(Error::Corrupt("the log is damaged, and records are missing".into()));
        }
        Ok(())
    }

    pub(super) fn file_bytes(&self) -> u64 {
        self.file.metadata().map_or(0, |file| file.len())
    }

    /// Bytes that are in the file, and in no earlier version of it. `None` if there are blob files,
    /// because the newest value may be in one of them.
    pub(super) fn fingerprint(&self) -> Option<Vec<u8>> {
        let value = self.newest.as_ref().filter(|_| !self.has_blobs())?;
        Some(value[value.len().saturating_sub(FINGERPRINT_BYTES)..].to_vec())
    }

    pub(super) fn has_blobs(&self) -> bool {
        self.blobs.as_ref().is_some_and(|blobs| !blobs.synced.is_empty())
    }

    /// Bulk-loads records into a new log that is not in use yet. This is not crash-safe: the log is
    /// valid only after [`Self::store_revision_and_sync`].
    pub(super) fn bulk_load(&mut self, records: &[LogRecord]) -> io::Result<()> {
        for (key, chunk) in records.iter().flat_map(LogRecord::chunks) {
            self.record_bytes += chunk.len() as u64;
            self.records.insert(key, &chunk).map_err(cannot("write", &self.path))?;
            self.newest = Some(chunk);
        }
        // Flush now, or sled's buffers would pile up in memory.
        self.db.flush().map(drop).map_err(cannot("write", &self.path))
    }

    /// Saves the store's revision in the metadata tree, and syncs the log. The revision cannot
    /// always be derived from the records, because a rewrite drops deletions.
    pub(super) fn store_revision_and_sync(&mut self, revision: Revision) -> io::Result<()> {
        let stored = self.meta.insert(REVISION_KEY, revision.0.to_be_bytes().as_slice());
        stored.map_err(cannot("write", &self.path))?;
        self.floor = revision;
        self.sync()
    }

    /// Sets [`Self::has_tip`], without syncing.
    pub(super) fn flag_tip(&mut self) -> io::Result<()> {
        self.db.insert(HAS_TIP_KEY, "").map_err(cannot("write", &self.path))?;
        self.has_tip = true;
        Ok(())
    }

    /// Verifies that the log is writable, by writing more than a segment and removing it again.
    pub(super) fn check_writable(&mut self) -> io::Result<()> {
        let probe = self.db.open_tree(PROBE_TREE).map_err(cannot("write", &self.path))?;
        let mut batch = sled::Batch::default();
        for number in 0..=SEGMENT_BYTES / CHUNK_BYTES_MAX {
            batch.insert(&number.to_be_bytes(), vec![0; CHUNK_BYTES_MAX]);
        }
        probe.apply_batch(batch).map_err(cannot("write", &self.path))?;
        self.sync()?;
        self.db.drop_tree(PROBE_TREE).map_err(cannot("write", &self.path))?;
        self.sync()
    }

    pub(super) fn sync(&mut self) -> io::Result<()> {
        self.db.flush().map_err(cannot("write", &self.path))?;
        if self.durability == Durability::Unsynced {
            return Ok(());
        }
        if let Some(blobs) = &mut self.blobs {
            blobs.sync()?;
        }
        self.file.sync_data().map_err(cannot("sync", &self.path))
    }

    /// See [`super::journal::Journal::append`]. The caller must write the tip afterwards.
    pub(super) fn append(&mut self, records: &[LogRecord]) -> io::Result<()> {
        let chunks: Vec<_> = records.iter().flat_map(LogRecord::chunks).collect();
        let newest = chunks.last().map(|(_, chunk)| chunk.clone());
        // Avoid a sled batch where possible, because it costs a second write and a second wait for
        // the disk. A few single-chunk records are safe without it: after a crash, single inserts
        // are complete and in order.
        let bytes: usize = chunks.iter().map(|(_, chunk)| chunk.len()).sum();
        let is_small = records.len() <= UNBATCHED_RECORDS_MAX.get() && bytes <= UNBATCHED_BYTES_MAX;
        if is_small && chunks.len() == records.len() {
            for (key, chunk) in chunks {
                self.records.insert(key, chunk).map_err(cannot("write", &self.path))?;
            }
        } else {
            let mut batch = sled::Batch::default();
            chunks.into_iter().for_each(|(key, chunk)| batch.insert(&key, chunk));
            self.records.apply_batch(batch).map_err(cannot("write", &self.path))?;
        }
        self.sync()?;
        self.newest = newest.or(self.newest.take());
        self.record_bytes += bytes as u64;
        Ok(())
    }
}

fn revision_of(key: &[u8]) -> Result<Revision, Error> {
    chunk_revision(key).ok_or_else(|| Error::Corrupt("a record's key is damaged".into()))
}

pub(super) fn open_db(directory: &Path) -> sled::Result<sled::Db> {
    config(directory).open()
}

/// Opens sled so that a flush does not wait for the disk.
///
/// sled skips that wait only for a "temporary" database, which it deletes when the last clone of
/// its `Config` is dropped. To prevent the deletion, this function leaks one clone (a few hundred
/// bytes, with no open file or lock).
///
/// [`CACHE_BYTES`] must stay below the process's memory limit. Otherwise sled lowers the cache size
/// in a separate copy of the `Config`, and dropping that copy deletes the database.
fn open_unsynced_db(directory: &Path) -> sled::Result<sled::Db> {
    std::mem::ManuallyDrop::new(config(directory).temporary(true)).open()
}

fn config(directory: &Path) -> sled::Config {
    sled::Config::new()
        .path(directory)
        .segment_size(SEGMENT_BYTES)
        .cache_capacity(CACHE_BYTES)
        .flush_every_ms(None)
}
