//! The consistency check of a store's files.

use std::collections::BTreeMap;
use std::path::Path;

use super::directory::blob_files;
use super::errors::unusable_store_error;
use super::expected_log::ExpectedLog;
use super::journal::Durability;
use super::layout::LogRecord;
use super::log::{FORMAT_KEY, META_TREE, PROBE_TREE, RECORDS_TREE, REVISION_KEY, SledLog};
use super::opening::with_copy;
use super::tools::Contents;
use crate::backend::{Error, Key, KeyValue, Revision};

/// The name of sled's default tree.
const SLED_TREE: &str = "__sled__default";

/// The result of [`check`].
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Checked {
    /// The store's revision.
    pub revision: Revision,
    /// The number of records, including superseded ones.
    pub records: usize,
    /// The current keys, in order.
    pub entries: Vec<KeyValue>,
    /// The problems found, one line each.
    pub broken: Vec<String>,
}

/// Reads a whole store and checks its invariants:
///
/// - the format is known, and there are no unknown sled trees or metadata keys;
/// - each record is complete and matches its checksum;
/// - a key keeps its creation revision until it is deleted, and is not modified before it;
/// - the log does not end before a revision that was acknowledged;
/// - the log has the records that the tip describes;
/// - no value is in a blob file, which versions up to 0.1.6 did not sync.
///
/// # Errors
///
/// [`Error::Corrupt`] if the store is missing, in use, of another format, or cannot be opened.
pub fn check(directory: &Path) -> Result<Checked, Error> {
    let inspection = with_copy(
        directory,
        |copy, expected| inspect(copy, directory, expected),
        |inspection| inspection.broken.is_empty(),
    )?;
    Ok(inspection.into_report())
}

fn inspect(
    directory: &Path,
    name: &Path,
    expected: &ExpectedLog,
) -> Result<StoreInspection, Error> {
    let mut log = SledLog::open_without_reading_records(directory, name, Durability::Synced)?;
    let mut inspection = StoreInspection::default();
    inspection.check_tree_and_metadata_names(&log);
    let (live, faults) = expected.replay(&log, |record| inspection.check_record(record));
    inspection.contents = live.contents();
    inspection.broken.extend(faults.iter().map(ToString::to_string));
    if !faults.is_empty()
        && let Some(last) = inspection.broken.last_mut()
    {
        *last = format!("{last}; {}", expected.remedy());
    }

    // Sync even though this only read, because reading can make sled write blob files.
    if let Err(error) = log.sync() {
        inspection.broken.push(unusable_store_error(name, &error).to_string());
    }
    inspection.blobs = blob_files(directory).map_or(0, |files| files.len());
    Ok(inspection)
}

#[derive(Default)]
struct StoreInspection {
    contents: Contents,
    records: usize,
    blobs: usize,
    newest: BTreeMap<Key, LogRecord>,
    broken: Vec<String>,
}

impl StoreInspection {
    fn check_tree_and_metadata_names(&mut self, log: &SledLog) {
        let trees = [RECORDS_TREE, META_TREE, PROBE_TREE, SLED_TREE];
        for tree in log.db.tree_names() {
            if !trees.iter().any(|known| known.as_bytes() == &*tree) {
                self.broken.push(format!("unknown tree {}", String::from_utf8_lossy(&tree)));
            }
        }
        for entry in &log.meta {
            match entry {
                Ok((key, _))
                    if [FORMAT_KEY, REVISION_KEY].iter().any(|known| known.as_bytes() == &*key) => {
                }
                Ok((key, _)) => {
                    self.broken.push(format!("unknown entry {}", String::from_utf8_lossy(&key)));
                }
                // Stop at the first error, because sled's iterator would repeat it forever.
                Err(error) => return self.broken.push(error.to_string()),
            }
        }
    }

    /// Checks the next record. Records come oldest first.
    fn check_record(&mut self, record: &LogRecord) {
        self.records += 1;
        if let Some(why) = self.find_inconsistency(record) {
            let revision = record.revision;
            let key = record.key.as_str();
            self.broken.push(format!("the record of revision {revision}, {key}: {why}"));
        }
        self.newest.insert(record.key.clone(), record.clone());
    }

    fn find_inconsistency(&self, record: &LogRecord) -> Option<&'static str> {
        if record.revision <= Revision::FIRST || record.created <= Revision::FIRST {
            return Some("there is no such revision");
        }
        if record.created > record.revision {
            return Some("it was changed before it was created");
        }
        let older = self.newest.get(&record.key)?;
        match (&older.value, &record.value) {
            // The key was recreated after its deletion. The record of that creation may be missing,
            // because a rewrite drops superseded records.
            (None, _) if record.created > older.revision => None,
            (None, None) => Some("it was deleted twice"),
            (None, Some(_)) => Some("it was created before it was deleted"),
            (Some(_), _) if record.created != older.created => {
                Some("it was created at another revision than before")
            }
            _ => None,
        }
    }

    fn into_report(mut self) -> Checked {
        if self.blobs > 0 {
            self.broken.push(format!(
                "{} values are files of their own; `storage compact` moves them into the log",
                self.blobs
            ));
        }
        Checked {
            revision: self.contents.revision,
            records: self.records,
            entries: self.contents.entries,
            broken: self.broken,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_new_creation_may_follow_a_deletion() {
        let record = |revision, created, exists: bool| {
            let value = exists.then_some(&b"1"[..]);
            LogRecord::new(Revision(revision), Revision(created), Key::new("/a"), value)
        };
        let mut inspection = StoreInspection::default();
        inspection.check_record(&record(5, 2, false));

        for (next, expected) in [
            (record(6, 6, true), None),
            (record(7, 6, true), None),
            (record(7, 6, false), None),
            (record(6, 2, false), Some("it was deleted twice")),
            (record(6, 5, true), Some("it was created before it was deleted")),
            (record(6, 1, true), Some("there is no such revision")),
        ] {
            let row = (next.revision, next.created);
            assert_eq!(inspection.find_inconsistency(&next), expected, "{row:?}");
        }
    }
}
