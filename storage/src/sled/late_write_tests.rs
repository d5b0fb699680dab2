//! Tests of a backup that `cp` has copied over the open log while a write was under way. `cp` keeps
//! the file's inode, so that write can still reach the copy. The copy must then open whole, or not
//! at all.

use std::fs::{self, File};
use std::os::unix::fs::FileExt as _;
use std::path::Path;

use tempfile::{TempDir, tempdir};

use super::disk::DiskJournal;
use super::log::SEGMENT_BYTES;
use super::rewrite_tests::{TestStore, copy_of};
use super::tools::{self, Contents};
use crate::backend::Revision;

/// The bytes that a commit has written into one segment of the log.
struct SegmentWrite {
    offset: usize,
    bytes: Vec<u8>,
}

/// Commits a value, and returns what that has changed in the log.
fn record_commit(store: &mut TestStore, path: &Path, key: u32, bytes: usize) -> Vec<SegmentWrite> {
    let mut before = fs::read(path.join("db")).unwrap();
    store.write(key, Some(bytes));
    let after = fs::read(path.join("db")).unwrap();
    before.resize(after.len(), 0);

    let segments = before.chunks(SEGMENT_BYTES).zip(after.chunks(SEGMENT_BYTES));
    let changed = segments.enumerate().filter(|(_, (before, after))| before != after);
    changed
        .map(|(number, (before, after))| {
            let differs = |at: &usize| before[*at] != after[*at];
            let first = (0..after.len()).find(differs).unwrap();
            let last = (0..after.len()).rfind(differs).unwrap();
            let bytes = after[first..=last].to_vec();
            SegmentWrite { offset: number * SEGMENT_BYTES + first, bytes }
        })
        .collect()
}

fn restore_with(backup: &Path, writes: &[SegmentWrite]) -> TempDir {
    let restored = copy_of(backup);
    let log = File::options().write(true).open(restored.path().join("db")).unwrap();
    for write in writes {
        log.write_all_at(&write.bytes, write.offset as u64).unwrap();
    }
    restored
}

/// A store without records whose first write gets the revision after this one.
fn empty_store_at(revision: u64) -> (TestStore, TempDir) {
    let folder = tempdir().unwrap();
    let contents = Contents { revision: Revision(revision), entries: Vec::new() };
    tools::import(folder.path(), &contents).unwrap();
    (TestStore::open(folder.path()), folder)
}

#[test]
fn a_backup_that_a_late_write_has_reached_opens_whole_or_is_refused() {
    const VALUE_BYTES: usize = 26_000;
    // Both logs have the same layout, so that sled takes a message of one for its own in the other.
    let (mut earlier, earlier_folder) = empty_store_at(1_000);
    let (mut running, running_folder) = empty_store_at(2_000);

    let mut refused = 0;
    let mut former_commit = Vec::new();
    for key in 0..40 {
        let commit = record_commit(&mut running, running_folder.path(), key, VALUE_BYTES);
        let begins_segment = commit.len() > 1;
        if key % 13 == 1 || begins_segment {
            let backup = earlier_folder.path();
            let expected = tools::read(copy_of(backup).path()).unwrap();
            // The write lands on the backup's last record, after it, or only in a new segment.
            for writes in [&former_commit[..], &commit[..], &commit[commit.len() - 1..]] {
                let restored = restore_with(backup, writes);
                match DiskJournal::open(restored.path()) {
                    Ok((_, contents)) => assert!(contents == expected, "at key {key}"),
                    Err(error) => {
                        let error = error.to_string();
                        assert!(error.contains("a backup") || error.contains("a copy"), "{error}");
                        refused += 1;
                    }
                }
            }
        }
        earlier.write(key, Some(VALUE_BYTES));
        former_commit = commit;
    }
    assert!(refused > 0, "no write has damaged a backup");
}

#[test]
fn a_store_with_a_late_write_can_be_used_again_without_its_tip() {
    let (mut earlier, backup) = empty_store_at(1_000);
    let (mut running, running_folder) = empty_store_at(2_000);
    earlier.write(0, Some(100));
    running.write(0, Some(100));
    let late = record_commit(&mut running, running_folder.path(), 1, 100);
    let restored = restore_with(backup.path(), &late);
    let path = restored.path();

    let error = DiskJournal::open(path).err().unwrap().to_string();
    assert!(error.contains("the log skips from revision 1001 to 2002"), "{error}");
    assert_eq!(tools::check(path).unwrap().broken.len(), 1);

    fs::remove_file(path.join("tip")).unwrap();
    let mut store = TestStore::open(path);
    store.write(2, Some(100));
    store.assert_stored_in(path);
}
