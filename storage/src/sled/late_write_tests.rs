//! Tests of a backup that `cp` has copied over the open log while a write was under way. `cp` keeps
//! the file's inode, so that write can still reach the copy. The copy must then open whole, or not
//! at all.

use std::fs::{self, File};
use std::os::unix::fs::FileExt as _;
use std::path::Path;

use tempfile::{TempDir, tempdir};

use super::directory::{Session, StoreDirectory};
use super::disk::DiskJournal;
use super::expected_log::ExpectedLog;
use super::journal::Journal as _;
use super::layout::LogRecord;
use super::live::Digest;
use super::log::SEGMENT_BYTES;
use super::marker::Marker;
use super::rewrite_tests::{TestStore, copy_of, copy_over, run_script};
use super::signing::open_and_sign;
use super::tools::{self, Contents};
use super::{opening, scan, tip};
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

fn restore_with(running: &Path, backup: &Path, writes: &[SegmentWrite]) -> TempDir {
    let restored = copy_of(running);
    copy_over(backup, restored.path());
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
                let restored = restore_with(running_folder.path(), backup, writes);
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

const ALL: &str = "cp -R backup/* store";
const MISMATCH: &str = "is not the one that its tip describes";
const INCOMPLETE: &str = "may be an incomplete copy";
const UNVERIFIED: &str = "its tip is empty or from version 0.1.10 or earlier";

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

#[derive(Debug, Clone, Copy)]
enum End {
    Stopped,
    /// The server is killed before it can check the log again.
    Killed,
}

/// Writes a value between two scripts. Returns the folder as it is after the end of the server.
fn write_between(
    (mut store, folder): (TestStore, TempDir),
    bytes: usize,
    scripts: [&str; 2],
    end: End,
) -> TempDir {
    let revision = store.revision.next();
    let record = LogRecord::new(revision, revision, Key::new("/late"), Some(&vec![0; bytes]));
    let mut at_kill = None;
    drop(store.disk.write_log(|log| {
        run_script(folder.path(), scripts[0]);
        let appended = log.append(&[record]);
        run_script(folder.path(), scripts[1]);
        at_kill = Some(copy_of(folder.path()));
        appended
    }));
    match end {
        End::Stopped => folder,
        End::Killed => at_kill.unwrap(),
    }
}

/// The error of a start. Asserts that the offline commands agree, and that no file changes.
#[track_caller]
fn refusal(folder: &Path) -> String {
    let path = folder.join("store");
    let checksums = || run_script(folder, "find . -type f -exec cksum {} + | sort");
    let before = checksums();
    let error = DiskJournal::open(&path).err().expect("the store opens").to_string();
    assert_eq!(tools::read(&path).unwrap_err().to_string(), error);
    assert!(!tools::check(&path).is_ok_and(|checked| checked.broken.is_empty()), "{error}");
    assert_eq!(checksums(), before);
    error
}

#[track_caller]
fn assert_backup_opens(folder: &Path) {
    let (_, contents) = DiskJournal::open(&folder.join("store")).unwrap();
    assert!(contents == tools::read(&folder.join("backup")).unwrap());
    assert_eq!(run_script(folder, "find store -name 'in-use.*'"), "");
}

/// Removes the seal, which versions up to 0.1.10 did not write.
fn make_backup_old(folder: &Path) {
    File::options().write(true).open(folder.join("backup/tip")).unwrap().set_len(12).unwrap();
}

#[test]
fn a_backup_of_another_store_is_refused_if_a_late_write_is_in_it() {
    for (store, backup, bytes, script) in [
        // It cuts a log that has come without its tip.
        ((3, 100), (200, 77), 100, "cp backup/db store"),
        // It replaces a record.
        ((3, 100), (9, 100), 100, ALL),
        ((3, 100), (9, 100), 100, "rm store/in-use.*; cp -R backup/* store"),
        // It follows the last record.
        ((3, 100), (3, 100), 100, ALL),
        // It begins a segment.
        ((1, 900_000), (4, 900_000), 900_000, ALL),
    ] {
        for end in [End::Stopped, End::Killed] {
            println!("{store:?} {backup:?} {end:?}");
            let folder = write_between(store_and_backup(store, backup), bytes, [script, ""], end);
            let error = refusal(folder.path());
            assert!(error.contains("from a copy") || error.contains("from a backup"), "{error}");

            run_script(folder.path(), ALL);
            assert_backup_opens(folder.path());
        }
    }
}

#[test]
fn a_backup_that_has_no_part_of_the_late_write_opens() {
    for (bytes, scripts) in [
        // The copy has overwritten the write.
        (100, ["", ALL]),
        (900_000, ["", ALL]),
        // The write has landed beyond the end of the backup, where sled does not read.
        (100, [ALL, ""]),
    ] {
        for end in [End::Stopped, End::Killed] {
            let stores = store_and_backup((1, 900_000), (3, 100));
            assert_backup_opens(write_between(stores, bytes, scripts, end).path());
        }
    }
}

#[test]
fn a_backup_with_a_later_segment_in_the_place_of_ours_is_refused() {
    // After some of these counts, the late write moves the previous record into a new segment.
    for count in 7..16 {
        let (mut store, folder) = store_and_backup((1, 700_000), (7, 900_000));
        (0..count).for_each(|key| store.write(key, Some(3_000)));
        // Reorder the segments, as sled does by reusing them.
        let path = folder.path().join("backup/db");
        let mut log = fs::read(&path).unwrap();
        let (first, later) = log.split_at_mut(2 * SEGMENT_BYTES);
        first[..SEGMENT_BYTES].swap_with_slice(&mut later[..SEGMENT_BYTES]);
        fs::write(path, log).unwrap();

        let scripts = ["cp backup/db store", ""];
        let folder = write_between((store, folder), 900_000, scripts, End::Stopped);
        run_script(folder.path(), "test -f store/in-use.*");
        refusal(folder.path());
    }
}

/// A running `store` that has written nothing yet, and a `backup` that has gone on from it.
fn store_and_its_continuation(openings: usize) -> (TestStore, TempDir) {
    let folder = tempdir().unwrap();
    let [path, backup] = ["store", "backup"].map(|name| folder.path().join(name));
    drop(TestStore::filled(&path));
    (0..openings).for_each(|_| drop(TestStore::open(&path)));
    copy_over(&path, &backup);
    let mut continued = TestStore::open(&backup);
    (10..20).for_each(|key| continued.write(key, Some(77)));
    (TestStore::open(&path), folder)
}

#[test]
fn a_later_copy_of_the_same_store_is_noticed_before_the_first_write() {
    for is_rewritten in [false, true] {
        let (mut store, folder) = store_and_its_continuation(0);
        if is_rewritten {
            store.rewrite();
        }
        run_script(folder.path(), "cp backup/db store");
        store.disk.write_log(|_| panic!("the write has begun")).unwrap_err();
        let error = store.disk.directory.check_log_is_own().unwrap_err().to_string();
        assert!(error.contains("was deleted or replaced"), "{error}");
    }
}

#[test]
fn a_later_copy_of_the_same_store_is_refused_if_the_first_write_has_cut_it() {
    // With every tenth signature, sled writes the whole page, and may then move another one.
    for openings in 0..12 {
        for end in [End::Stopped, End::Killed] {
            let stores = store_and_its_continuation(openings);
            let folder = write_between(stores, 100, ["cp backup/db store", ""], end);
            let error = DiskJournal::open(&folder.path().join("store")).err();
            assert!(error.is_some(), "{openings} openings, {end:?}");
        }
    }
}

#[test]
fn a_marker_that_the_copy_has_removed_is_made_again_after_a_late_write() {
    let stores = store_and_backup((3, 100), (9, 100));
    make_backup_old(stores.1.path());
    let script = "rm store/in-use.*; cp -R backup/* store";
    let error = refusal(write_between(stores, 100, [script, ""], End::Stopped).path());
    assert!(error.contains(UNVERIFIED), "{error}");
}

/// Takes the steps of a start up to the tip. The scripts run before sled opens the log, and before
/// the signature is written.
fn start_with(folder: &Path, scripts: [&str; 2]) -> Result<(), String> {
    let directory = StoreDirectory::lock(&folder.join("store")).unwrap();
    let opened = open_and_sign(
        &directory,
        |digest| {
            Marker::Opening(digest).create(&directory)?;
            run_script(folder, scripts[0]);
            Ok(())
        },
        |log| {
            run_script(folder, scripts[1]);
            log.sync()
        },
    );
    opened.map(drop).map_err(|error| error.to_string())
}

#[test]
fn a_backup_that_arrives_during_a_start_ends_it_and_later_opens_whole_or_is_refused() {
    const LOG: &str = "cp backup/db store";
    let stores: [fn() -> (TestStore, TempDir); 3] = [
        || store_and_backup((3, 100), (200, 77)),
        || store_and_backup((3, 100), (9, 100)),
        || store_and_backup((1, 900_000), (4, 900_000)),
    ];
    for (number, stores) in stores.into_iter().enumerate() {
        for scripts in [[ALL, ""], ["", ALL], [LOG, ""], ["", LOG]] {
            let (store, folder) = stores();
            let folder = folder.path();
            drop(store);
            assert!(start_with(folder, scripts).is_err(), "{number} {scripts:?}");

            if let Ok((_, contents)) = DiskJournal::open(&folder.join("store")) {
                let expected = tools::read(&folder.join("backup")).unwrap();
                assert!(contents == expected, "{number} {scripts:?}");
            }
        }
    }
}

#[test]
fn a_copy_of_the_same_store_that_arrives_before_the_signature_ends_the_start() {
    for script in [ALL, "cp backup/db store", "cp backup/tip store"] {
        for reopened in ["store", "backup"] {
            let (store, folder) = store_and_backup((3, 100), (0, 0));
            let folder = folder.path();
            drop(store);
            run_script(folder, "cp -R store/* backup");
            (0..2).for_each(|_| drop(TestStore::open(&folder.join(reopened))));
            let error = start_with(folder, ["", script]).unwrap_err();
            assert!(error.contains("was deleted or replaced"), "{error}");
        }
    }
}

#[test]
fn a_record_is_found_in_a_segment_whose_header_is_damaged() {
    let (store, folder) = store_and_backup((1, 100), (0, 0));
    drop(store);
    let path = folder.path().join("store/db");
    let log = File::options().read(true).write(true).open(path).unwrap();
    log.write_all_at(b"damage", 0).unwrap();
    assert!(scan::contains(&log, b"/2000").unwrap());
    assert!(!scan::contains(&log, b"/2001").unwrap());
}

#[test]
fn a_store_opens_after_a_start_that_was_killed_before_it_wrote_the_tip() {
    for tip_bytes in [32, 12] {
        let (store, folder) = store_and_backup((0, 0), (9, 77));
        let folder = folder.path();
        drop(store);
        run_script(folder, &format!("{ALL}; head -c {tip_bytes} backup/tip >store/tip"));
        start_with(folder, ["", ""]).unwrap();
        assert_backup_opens(folder);
    }
}

#[test]
fn a_snapshot_of_the_same_session_is_refused_if_a_late_write_skips_revisions() {
    let (mut store, folder) = store_and_backup((3, 100), (0, 0));
    let revision = store.revision.next().next();
    let record = LogRecord::new(revision, revision, Key::new("/late"), Some(b""));
    store.disk.write_log(|log| log.append(&[record])).unwrap();
    let error = refusal(copy_of(folder.path()).path());
    assert!(error.contains("the log skips from revision 4 to 6"), "{error}");
}

#[test]
fn a_refused_store_opens_once_the_named_file_is_removed() {
    for (is_old, script, expected) in [
        (false, "cp backup/db store", MISMATCH),
        (true, ALL, UNVERIFIED),
        (false, "cp backup/db store; : >store/tip", INCOMPLETE),
    ] {
        let stores = store_and_backup((3, 100), (9, 777));
        if is_old {
            make_backup_old(stores.1.path());
        }
        let folder = write_between(stores, 100, ["", script], End::Killed);
        let error = refusal(folder.path());
        assert!(error.contains(expected), "{error}");

        let (_, rest) = error.rsplit_once("remove ").unwrap();
        fs::remove_file(rest.split(' ').next().unwrap()).unwrap();
        assert_backup_opens(folder.path());
    }
}

/// `cp` onto a full disk writes a part of the log, and leaves the tip empty.
#[test]
fn a_copy_that_ran_out_of_space_is_refused() {
    // In a rewritten log of this size, sled has reused the first segments.
    let (mut store, folder) = store_and_backup((30, 900_000), (0, 0));
    let killed = copy_of(folder.path());
    store.rewrite();
    drop(store);
    for folder in [killed, folder] {
        for bytes in [12_000_000, SEGMENT_BYTES as u64, 500_000, 4096] {
            let open = |name| File::options().write(true).open(folder.path().join(name)).unwrap();
            open("store/db").set_len(bytes).unwrap();
            open("store/tip").set_len(0).unwrap();
            refusal(folder.path());
        }
    }
}

/// A program that sets a file's size before it copies leaves zeros in place of the rest.
#[test]
fn an_incomplete_copy_with_the_size_of_a_padded_log_is_refused() {
    let (store, folder) = store_and_backup((60, 10_000), (0, 0));
    drop(store);
    let open = |name| File::options().write(true).open(folder.path().join(name)).unwrap();
    open("store/db").set_len(65_536).unwrap();
    open("store/db").set_len(SEGMENT_BYTES as u64 - 1).unwrap();
    open("store/tip").set_len(0).unwrap();
    refusal(folder.path());
}

#[test]
fn an_older_versions_store_that_was_never_written_opens_despite_its_empty_tip() {
    let folder = tempdir().unwrap();
    for _ in 0..20 {
        let directory = StoreDirectory::lock(folder.path()).unwrap();
        drop(opening::open(&directory, |_| Ok(())).unwrap());
    }
    assert_eq!(fs::read(folder.path().join("tip")).unwrap(), b"");
    assert!(DiskJournal::open(folder.path()).unwrap().1.entries.is_empty());
}

#[test]
fn a_tip_that_cannot_be_read_is_not_taken_for_a_removed_one() {
    let (store, folder) = store_and_backup((3, 100), (0, 0));
    drop(store);
    // Reading a directory fails, also for root.
    run_script(folder.path(), "rm store/tip; mkdir store/tip");
    let directory = StoreDirectory::lock(&folder.path().join("store")).unwrap();
    let error = ExpectedLog::read(&directory).err().expect("the tip is ignored").to_string();
    assert!(error.contains("cannot read") && error.contains("store/tip"), "{error}");
}

#[test]
fn a_backup_is_not_verified_if_no_server_can_have_written_into_it() {
    for (end, script) in [
        (End::Stopped, ALL),
        (End::Stopped, "cp backup/db store"),
        (End::Killed, "rm -r store/*; cp -R backup/* store"),
    ] {
        let stores = store_and_backup((3, 100), (9, 77));
        make_backup_old(stores.1.path());
        let folder = write_between(stores, 100, ["", ""], end);
        run_script(folder.path(), script);
        assert_backup_opens(folder.path());
    }
}

#[test]
fn a_store_opens_after_a_kill_between_a_write_and_its_tip() {
    for is_rewritten in [false, true] {
        let (mut store, folder) = store_and_backup((3, 100), (0, 0));
        store.write(2_000, None);
        if is_rewritten {
            store.rewrite();
        }
        let folder = write_between((store, folder), 100, ["", ""], End::Killed);
        let path = folder.path().join("store");
        assert_eq!(tools::check(&path).unwrap().broken, Vec::<String>::new());
        assert_eq!(DiskJournal::open(&path).unwrap().1.entries.len(), 3);
    }
}

#[test]
fn a_store_opens_after_a_kill_that_follows_a_failed_write_and_a_rewrite() {
    let folder = tempdir().unwrap();
    let mut store = TestStore::open(folder.path());
    store.write(0, Some(100));
    // This record overwrites the key, but the tip does not learn of it.
    let record = LogRecord::new(Revision(3), Revision(2), Key::new("/0"), Some(b"new"));
    store.disk.write_log(|log| log.append(&[record])).unwrap();
    let expected = store.disk.reopen().unwrap();
    store.rewrite();
    assert!(DiskJournal::open(copy_of(folder.path()).path()).unwrap().1 == expected);
}

#[test]
fn a_killed_store_opens_after_an_older_version_has_written_to_it() {
    let folder = write_between(store_and_backup((3, 100), (0, 0)), 100, ["", ""], End::Killed);
    let path = folder.path().join("store");
    let newer = tip::encode(Revision(5), Digest(0), Session(0));
    let tip = File::options().write(true).open(path.join("tip")).unwrap();
    tip.write_all_at(&newer[..12], 0).unwrap();
    assert_eq!(DiskJournal::open(&path).unwrap().1.entries.len(), 4);
}

#[test]
fn a_new_store_opens_beside_the_marker_of_the_former_one() {
    let create: [fn(&Path); 2] = [
        |_| {},
        |path| {
            let contents = tools::read(&path.with_file_name("backup")).unwrap();
            tools::import(path, &contents).unwrap();
        },
    ];
    for (create, backup_values) in create.into_iter().zip([0, 9]) {
        let stores = store_and_backup((3, 100), (backup_values, 77));
        let folder = write_between(stores, 100, ["", ""], End::Killed);
        run_script(folder.path(), "cd store; rm -r db conf tip blobs; test -f in-use.*");
        create(&folder.path().join("store"));
        assert_backup_opens(folder.path());
    }
}

#[test]
fn files_of_the_user_with_a_name_like_a_marker_stay() {
    let folder = tempdir().unwrap();
    let script = "touch in-use.1 in-use.old.0123456789abcdef; echo notes >in-use.0123456789abcdef";
    run_script(folder.path(), script);
    drop(TestStore::open(folder.path()));
    assert_eq!(run_script(folder.path(), "ls in-use.*").lines().count(), 3);
}
