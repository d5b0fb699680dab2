//! Tracks the "live" records: the newest record of each existing key. A log rewrite keeps only
//! these.

use std::collections::BTreeMap;

use super::layout::LogRecord;
use super::tools::Contents;
use crate::backend::{Key, KeyValue, Revision};

/// A checksum of a set of records. It is a sum, so that a change updates it in constant time.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(super) struct Digest(pub(super) u64);

impl Digest {
    pub(super) fn of<'a>(records: impl IntoIterator<Item = &'a LogRecord>) -> Self {
        let mut digest = Self::default();
        records.into_iter().for_each(|record| digest.add(record));
        digest
    }

    fn add(&mut self, record: &LogRecord) {
        self.0 = self.0.wrapping_add(Self::term(record));
    }

    fn remove(&mut self, record: &LogRecord) {
        self.0 = self.0.wrapping_sub(Self::term(record));
    }

    fn term(record: &LogRecord) -> u64 {
        record.revision.0 << 32 | u64::from(record.checksum())
    }
}

/// The newest record of each existing key. The records share their bytes with the index.
#[derive(Debug, Default)]
pub(super) struct LiveRecords {
    revisions: BTreeMap<Key, Revision>,
    records: BTreeMap<Revision, LogRecord>,
    /// The store's revision. It is newer than all records here if the last change was a deletion.
    pub(super) revision: Revision,
    /// The size of the records.
    pub(super) bytes: u64,
    pub(super) digest: Digest,
}

impl LiveRecords {
    pub(super) fn empty_at(revision: Revision) -> Self {
        Self { revision, ..Self::default() }
    }

    /// Applies the next record of the log.
    pub(super) fn apply(&mut self, record: LogRecord) {
        self.revision = self.revision.max(record.revision);
        let replaced = if record.value.is_some() {
            self.bytes += record.bytes();
            self.digest.add(&record);
            let replaced = self.revisions.insert(record.key.clone(), record.revision);
            self.records.insert(record.revision, record);
            replaced
        } else {
            self.revisions.remove(&record.key)
        };
        if let Some(replaced) = replaced.and_then(|revision| self.records.remove(&revision)) {
            self.bytes -= replaced.bytes();
            self.digest.remove(&replaced);
        }
    }

    /// Replaces the records with those reread from the disk. Unchanged records keep their old
    /// allocation, which the index shares.
    pub(super) fn replace(&mut self, mut read: Self) {
        for (revision, record) in &mut read.records {
            if let Some(known) = self.records.remove(revision).filter(|known| known == record) {
                *record = known;
            }
        }
        *self = read;
    }

    /// The records after a revision, oldest first.
    pub(super) fn after(&self, revision: Revision) -> impl Iterator<Item = &LogRecord> {
        self.records.range(revision.next()..).map(|(_, record)| record)
    }

    pub(super) fn contents(&self) -> Contents {
        let entry = |(key, modified): (&Key, &Revision)| {
            let record = self.records.get(modified)?;
            let value = record.value.clone()?;
            Some(KeyValue { key: key.clone(), value, created: record.created, modified: *modified })
        };
        let entries = self.revisions.iter().filter_map(entry).collect();
        Contents { revision: self.revision, entries }
    }
}
