//! Tests of a backup that `cp` has copied over the open log while a write was under way. `cp` keeps
//! the file's inode, so that write can still reach the copy. The copy must then open whole, or not
//! at all.

use std::fs::{self, File};
use std::io;
use std::os::unix::fs::FileExt as _;
use std::path::Path;

use tempfile::{TempDir, tempdir};

use super::disk::DiskJournal;
use super::layout::LogRecord;
use super::log::{SEGMENT_BYTES, SledLog};
use super::rewrite_tests::{TestStore, copy_of, run_script};
use super::scan::may_have_write;
use super::tools::{self, Contents};
use crate::backend::{Key, Revision};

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

const ALL: &str = "cp -R backup/* store";
const MARKER: &str = "store.late-write";
const REFUSAL: &str = "store/db was overwritten while a server was writing to it";

/// A running `store` and an unrelated `backup`, each with this many values of this size.
fn store_and_backup(store: (u32, usize), backup: (u32, usize)) -> (TestStore, TempDir) {
    let folder = tempdir().unwrap();
    let fill = |name, first_key, (count, bytes)| {
        let mut store = TestStore::open(&folder.path().join(name));
        (0..count).for_each(|key| store.write(first_key + key, Some(bytes)));
        store
    };
    fill("backup", 1_000, backup);
    (fill("store", 2_000, store), folder)
}

/// Writes a value between two scripts, and stops the store.
fn write_between(mut store: TestStore, folder: &Path, bytes: usize, scripts: [&str; 2]) {
    let revision = store.revision.next();
    let record = LogRecord::new(revision, revision, Key::new("/late"), Some(&vec![0; bytes]));
    let written = store.disk.write_log(|log| {
        run_script(folder, scripts[0]);
        let appended = log.append(&[record]);
        run_script(folder, scripts[1]);
        appended
    });
    written.unwrap_err();
}

#[track_caller]
fn assert_backup_opens(folder: &Path) {
    let (_, contents) = DiskJournal::open(&folder.join("store")).unwrap();
    assert!(contents == tools::read(&folder.join("backup")).unwrap());
    assert!(!folder.join(MARKER).exists());
}

#[test]
fn a_backup_of_another_store_is_refused_if_a_late_write_may_be_in_it() {
    for (name, store, backup, bytes, script) in [
        ("it cuts a log without its tip", (3, 100), (200, 77), 100, "cp backup/db store"),
        ("it replaces a record", (3, 100), (9, 100), 100, ALL),
        ("it follows the last record", (3, 100), (3, 100), 100, "cp backup/db store; rm store/tip"),
        ("it begins a segment", (1, 900_000), (4, 900_000), 900_000, ALL),
    ] {
        let (store, folder) = store_and_backup(store, backup);
        let folder = folder.path();
        write_between(store, folder, bytes, [script, ""]);

        let path = folder.join("store");
        let files = run_script(folder, "find . -type f -exec cksum {} + | sort");
        let errors = [DiskJournal::open(&path).err(), tools::read(&path).err()];
        for error in errors.map(|error| error.map_or("opened".into(), |it| it.to_string())) {
            assert!(error.contains(REFUSAL) && error.ends_with(MARKER), "{name}: {error}");
        }
        assert_eq!(run_script(folder, "find . -type f -exec cksum {} + | sort"), files, "{name}");

        run_script(folder, &format!("{ALL}; rm {MARKER}"));
        assert_backup_opens(folder);
    }
}

#[test]
fn a_backup_that_has_no_part_of_the_late_write_opens() {
    for (bytes, scripts, after_stop) in [
        // The copy has overwritten the write.
        (100, ["", ALL], ""),
        (900_000, ["", ALL], ""),
        // The user has copied again.
        (100, [ALL, ""], ALL),
        (900_000, [ALL, ""], ALL),
        // The write has landed beyond the end of the backup, where sled does not read.
        (100, [ALL, ""], ""),
    ] {
        let (store, folder) = store_and_backup((1, 900_000), (3, 100));
        let folder = folder.path();
        write_between(store, folder, bytes, scripts);
        assert!(folder.join(MARKER).exists());
        run_script(folder, after_stop);
        assert_backup_opens(folder);
    }
}

#[test]
fn a_failed_write_leaves_a_marker_only_if_the_log_was_overwritten() {
    for (script, has_marker) in [("", false), ("rm store/db", false), ("cp backup/db store", true)]
    {
        let (mut store, folder) = store_and_backup((3, 100), (9, 77));
        let written = store.disk.write_log(|_| {
            run_script(folder.path(), script);
            Err(io::Error::other("a page cannot be read"))
        });
        written.unwrap_err();
        assert_eq!(folder.path().join(MARKER).exists(), has_marker, "{script}");
    }
}

#[test]
fn a_new_store_removes_the_marker_of_the_former_one() {
    let create: [fn(&Path); 2] = [
        |path| drop(TestStore::open(path)),
        |path| {
            let contents = Contents { revision: Revision(4), entries: Vec::new() };
            tools::import(path, &contents).unwrap();
        },
    ];
    for create in create {
        let (store, folder) = store_and_backup((3, 100), (9, 77));
        let folder = folder.path();
        write_between(store, folder, 100, ["cp backup/db store", ""]);
        run_script(folder, &format!("rm -r store; test -f {MARKER}"));
        create(&folder.join("store"));
        assert!(!folder.join(MARKER).exists());
    }
}

#[test]
fn a_file_that_is_no_complete_marker_stays_and_stops_the_start() {
    let folder = tempdir().unwrap();
    let folder = folder.path();
    let path = folder.join("store");
    drop(TestStore::open(&path));
    for content in ["", "late write: 1", "my notes"] {
        fs::write(folder.join(MARKER), content).unwrap();
        let error = DiskJournal::open(&path).err().unwrap().to_string();
        assert!(error.contains(REFUSAL), "{error}");
        assert_eq!(fs::read_to_string(folder.join(MARKER)).unwrap(), content);
    }
}

#[test]
fn a_write_is_suspected_if_it_shares_a_boundary_with_a_message_or_covers_a_segment_header() {
    let folder = tempdir().unwrap();
    let (mut log, _) = SledLog::open(folder.path(), folder.path()).unwrap();
    let start = log.end_position();
    log.store_revision_and_sync(Revision(9)).unwrap();
    let end = log.end_position();

    for (positions, expected) in [
        (start..end + 1, true),
        (start + 1..end, true),
        (0..1, true),
        (start + 1..end + 1, false),
        (end..u64::MAX, false),
    ] {
        assert_eq!(may_have_write(&log.file, &positions).unwrap(), expected, "{positions:?}");
    }
}

#[test]
fn a_backup_with_a_later_segment_in_the_place_of_ours_is_noticed() {
    // After some of these counts, the late write moves the previous record into a new segment.
    for count in 7..16 {
        let (mut store, folder) = store_and_backup((1, 700_000), (7, 900_000));
        let folder = folder.path();
        (0..count).for_each(|key| store.write(key, Some(3_000)));
        // Reorder the segments, as sled does by reusing them.
        let path = folder.join("backup/db");
        let mut log = fs::read(&path).unwrap();
        let (first, later) = log.split_at_mut(2 * SEGMENT_BYTES);
        first[..SEGMENT_BYTES].swap_with_slice(&mut later[..SEGMENT_BYTES]);
        fs::write(path, log).unwrap();

        write_between(store, folder, 900_000, ["cp backup/db store", ""]);
        assert!(folder.join(MARKER).exists(), "after {count} values");
    }
}
