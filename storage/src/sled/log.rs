//! Reads and writes the sled database.

use std::fs::File;
use std::io;
use std::os::unix::fs::DirBuilderExt as _;
use std::path::Path;
use std::time::Duration;

use tuning::Tunable;

use super::journal::Stored;
use super::layout::{CHUNK_BYTES_MAX, Record, chunk_key, chunk_revision};
use super::leftovers;
use super::ownership::ownership_hint;
use super::recovery::{Recovered, recover};
use super::tip::Tip;
use crate::backend::{Error, Revision};

/// The layout that this version writes and reads.
const FORMAT: &[u8] = b"1";

/// The trees and keys of the layout.
pub(super) const RECORDS_TREE: &str = "log";
pub(super) const META_TREE: &str = "meta";
pub(super) const PROBE_TREE: &str = "probe";
pub(super) const FORMAT_KEY: &str = "format";
pub(super) const REVISION_KEY: &str = "revision";

const SEGMENT_BYTES: usize = 2 << 20;
/// Small, because records are read only to be removed. sled still caches a page per shard (256).
const CACHE_BYTES: u64 = 1 << 20;

/// The largest group that is written without a batch. sled takes each segment that it has written
/// for durable, before [`Log::sync`] makes it so, and its recovery looks for gaps only after those.
/// A batch keeps it from that. Without one, a group must stay within two segments together with the
/// leaves that it splits or moves, or a power failure can ruin the log.
const UNBATCHED_RECORDS_MAX: Tunable = Tunable::new(16);
const UNBATCHED_BYTES_MAX: usize = SEGMENT_BYTES / 8;

/// With so many keys in [`Log::clean_segments`], the file stops growing under a hot loop.
const CLEANING_KEYS: u8 = 64;

/// A dropped sled can hold its lock for a moment.
const OPEN_TRIES: u32 = 20;
const OPEN_PAUSE: Duration = Duration::from_millis(50);

/// The log on disk.
pub(super) struct Log {
    pub(super) db: sled::Db,
    records: sled::Tree,
    pub(super) meta: sled::Tree,
    /// For syncing the file, which sled's flush does not do.
    file: File,
    pub(super) tip: Tip,
    /// A lower bound of the revision, stored apart from the records.
    pub(super) floor: Revision,
}

impl Log {
    /// Opens the log in a directory and reads it.
    pub(super) fn open(directory: &Path) -> Result<(Self, Recovered), Error> {
        let log = Self::open_unread(directory)?;
        let recovered = recover(log.records(), log.floor)?;
        log.tip.check(recovered.revision)?;
        Ok((log, recovered))
    }

    /// Opens the log and checks its format, without reading the records.
    pub(super) fn open_unread(directory: &Path) -> Result<Self, Error> {
        // The store holds Secrets.
        let made = std::fs::DirBuilder::new().recursive(true).mode(0o700).create(directory);
        made.map_err(|error| unusable(directory, &error))?;
        let db = open_db(directory)?;
        let records = db.open_tree(RECORDS_TREE).map_err(|error| unusable(directory, &error))?;
        let meta = db.open_tree(META_TREE).map_err(|error| unusable(directory, &error))?;
        let file = File::open(directory.join("db")).map_err(|error| unusable(directory, &error))?;
        let tip = Tip::open(directory).map_err(|error| unusable(directory, &error))?;
        let mut log = Self { db, records, meta, file, tip, floor: Revision::FIRST };
        log.check_format(directory)?;
        log.floor = log.read_floor()?;
        Ok(log)
    }

    fn check_format(&self, directory: &Path) -> Result<(), Error> {
        match self.meta.get(FORMAT_KEY).map_err(|error| unusable(directory, &error))? {
            Some(format) if format == FORMAT => Ok(()),
            Some(format) => Err(Error::Corrupt(format!(
                "the store in {} has format {}, this version reads format {}",
                directory.display(),
                String::from_utf8_lossy(&format),
                String::from_utf8_lossy(FORMAT),
            ))),
            None if !self.records.is_empty() => Err(Error::Corrupt(format!(
                "the store in {} has records but no format",
                directory.display()
            ))),
            None => self.begin(directory).map_err(|error| unusable(directory, &error)),
        }
    }

    /// Initializes an empty store, and syncs its directory too.
    fn begin(&self, directory: &Path) -> io::Result<()> {
        self.meta.insert(FORMAT_KEY, FORMAT).map_err(io::Error::other)?;
        self.sync()?;
        File::open(directory)?.sync_all()
    }

    fn read_floor(&self) -> Result<Revision, Error> {
        let stored = self.meta.get(REVISION_KEY).map_err(|e| Error::Corrupt(e.to_string()))?;
        let Some(bytes) = stored else { return Ok(Revision::FIRST) };
        let bytes = bytes.as_ref().try_into();
        let bytes = bytes.map_err(|_| Error::Corrupt("the stored revision is damaged".into()))?;
        Ok(Revision(u64::from_be_bytes(bytes)))
    }

    /// Every record, oldest first.
    pub(super) fn records(&self) -> impl Iterator<Item = Result<(Record, Stored), Error>> {
        let mut chunks = self.records.iter().map(read_chunk).peekable();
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
            let stored =
                Stored { revision, chunks: length(parts.len()), bytes: length(bytes.len()) };
            Some(Record::decode(revision, bytes).map(|record| (record, stored)))
        })
    }

    /// Persists a revision as the floor.
    pub(super) fn remember(&mut self, revision: Revision) -> io::Result<()> {
        let bytes = revision.0.to_be_bytes();
        self.meta.insert(REVISION_KEY, bytes.as_slice()).map_err(io::Error::other)?;
        self.sync()?;
        self.floor = revision;
        Ok(())
    }

    /// Verifies that the log is writable, by writing more than a segment and removing it again.
    pub(super) fn check_writable(&self) -> io::Result<()> {
        let probe = self.db.open_tree(PROBE_TREE).map_err(io::Error::other)?;
        let mut batch = sled::Batch::default();
        for number in 0..=SEGMENT_BYTES / CHUNK_BYTES_MAX {
            batch.insert(&number.to_be_bytes(), vec![0; CHUNK_BYTES_MAX]);
        }
        probe.apply_batch(batch).map_err(io::Error::other)?;
        self.sync()?;
        self.db.drop_tree(PROBE_TREE).map_err(io::Error::other)?;
        self.sync()
    }

    fn sync(&self) -> io::Result<()> {
        self.db.flush().map_err(io::Error::other)?;
        self.file.sync_data()
    }

    /// See [`super::journal::Journal::append`].
    pub(super) fn append(&mut self, records: &[Record]) -> io::Result<Vec<Stored>> {
        let mut chunks = Vec::with_capacity(records.len());
        let mut stored = Vec::with_capacity(records.len());
        for record in records {
            let mut written = Stored { revision: record.revision, chunks: 0, bytes: 0 };
            for (key, chunk) in record.chunks() {
                written.chunks += 1;
                written.bytes += length(chunk.len());
                chunks.push((key, chunk));
            }
            stored.push(written);
        }
        // A batch costs sled a second write and wait for the disk. A few records of one chunk each
        // need none: a crash keeps single inserts whole and in order.
        let bytes: usize = chunks.iter().map(|(_, chunk)| chunk.len()).sum();
        let is_small = records.len() <= UNBATCHED_RECORDS_MAX.get() && bytes <= UNBATCHED_BYTES_MAX;
        if is_small && chunks.len() == records.len() {
            for (key, chunk) in chunks {
                self.records.insert(key, chunk).map_err(io::Error::other)?;
            }
        } else {
            let mut batch = sled::Batch::default();
            chunks.into_iter().for_each(|(key, chunk)| batch.insert(&key, chunk));
            self.records.apply_batch(batch).map_err(io::Error::other)?;
        }
        self.sync()?;
        if let Some(newest) = records.last() {
            self.tip.write(newest.revision)?;
        }
        Ok(stored)
    }

    /// See [`super::journal::Journal::remove`].
    pub(super) fn remove(&mut self, records: &[Stored], current: Revision) -> io::Result<()> {
        if records.iter().any(|record| record.revision > self.floor) {
            self.remember(current)?;
        }
        let mut batch = sled::Batch::default();
        for record in records {
            for number in 0..record.chunks {
                batch.remove(&chunk_key(record.revision, number));
            }
        }
        self.records.apply_batch(batch).map_err(io::Error::other)?;
        self.sync()
    }

    /// Makes sled move the last pages out of segments that are otherwise dead, so that it reuses
    /// them. Without its background thread it moves one page for each other page that it splits or
    /// merges, which large values do too seldom. So this adds small keys, or removes them again.
    pub(super) fn clean_segments(&self) -> io::Result<()> {
        let probe = self.db.open_tree(PROBE_TREE).map_err(io::Error::other)?;
        let (adds, mut batch) = (probe.is_empty(), sled::Batch::default());
        for key in (0..CLEANING_KEYS).map(u8::to_be_bytes) {
            if adds { batch.insert(&key, &key) } else { batch.remove(&key) }
        }
        probe.apply_batch(batch).map_err(io::Error::other)?;
        self.sync()
    }
}

/// Records are at most a few megabytes long.
fn length(bytes: usize) -> u32 {
    u32::try_from(bytes).unwrap_or(u32::MAX)
}

fn read_chunk(
    read: sled::Result<(sled::IVec, sled::IVec)>,
) -> Result<(Revision, sled::IVec), Error> {
    let (key, chunk) = read.map_err(|error| Error::Corrupt(error.to_string()))?;
    let revision = chunk_revision(&key);
    let revision = revision.ok_or_else(|| Error::Corrupt("a record's key is damaged".into()))?;
    Ok((revision, chunk))
}

pub(super) fn open_db(directory: &Path) -> Result<sled::Db, Error> {
    let config = sled::Config::new()
        .path(directory)
        .segment_size(SEGMENT_BYTES)
        .cache_capacity(CACHE_BYTES)
        .flush_every_ms(None);
    let mut tries = 0;
    loop {
        leftovers::remove(directory).map_err(|error| unusable(directory, &error))?;
        match config.open() {
            Ok(db) => return Ok(db),
            Err(error) if is_locked(&error) && tries < OPEN_TRIES => {
                tries += 1;
                std::thread::sleep(OPEN_PAUSE);
            }
            Err(error) if is_locked(&error) => {
                return Err(Error::Corrupt(format!(
                    "the store in {} is in use by another process",
                    directory.display()
                )));
            }
            Err(error) => return Err(unusable(directory, &error)),
        }
    }
}

fn is_locked(error: &sled::Error) -> bool {
    matches!(error, sled::Error::Io(_)) && error.to_string().contains("could not acquire lock")
}

pub(super) fn unusable(directory: &Path, error: &(dyn std::error::Error + 'static)) -> Error {
    let of_system = match error.downcast_ref() {
        Some(sled::Error::Io(error)) => Some(error),
        _ => error.downcast_ref(),
    };
    let hint = of_system.map(|error| ownership_hint(directory, error)).unwrap_or_default();
    Error::Corrupt(format!("the store in {} cannot be used: {error}{hint}", directory.display()))
}
