//! Tests of the rule that a log must hold what its tip describes, and of logs without a tip.

use std::fs::{self, File};
use std::path::Path;

use tempfile::{TempDir, tempdir};

use super::directory::StoreDirectory;
use super::disk::DiskJournal;
use super::expected_log::OnLoss;
use super::journal::Journal as _;
use super::layout::LogRecord;
use super::live::Digest;
use super::log::SEGMENT_BYTES;
use super::rewrite_tests::{TestStore, copy_of, copy_over, run_script};
use super::tools::{self, Contents};
use super::{foreign_tests, opening, tip};
use crate::backend::{Key, Revision};

const WAYS_TO_LOSE_THE_TIP: [&str; 3] = ["rm -f tip", ": >tip", "head -c 32 /dev/zero >tip"];

fn record(revision: u64, bytes: usize) -> LogRecord {
    let key = Key::new(&format!("/{revision}"));
    LogRecord::new(Revision(revision), Revision(revision), key, Some(&vec![b'x'; bytes]))
}

fn store_with(count: u32, bytes: usize) -> TempDir {
    let folder = tempdir().unwrap();
    let mut store = TestStore::open(folder.path());
    (0..count).for_each(|key| store.write(key, Some(bytes)));
    folder
}

/// Appends records as a version without the flag does, but writes no tip.
fn append_unflagged(path: &Path, revisions: std::ops::Range<u64>, bytes: usize) {
    let directory = StoreDirectory::lock(path).unwrap();
    let (mut log, _) = opening::open(&directory, OnLoss::Refuse).unwrap();
    revisions.for_each(|revision| log.append(&[record(revision, bytes)]).unwrap());
}

/// Leaves the files as if `step` had been killed just before it wrote the tip.
fn kill_before_tip(path: &Path, step: impl FnOnce()) {
    let before = fs::read(path.join("tip")).unwrap();
    step();
    fs::write(path.join("tip"), before).unwrap();
}

fn resize_log(path: &Path, bytes: u64) {
    File::options().write(true).open(path.join("db")).unwrap().set_len(bytes).unwrap();
}

/// The error of a start. Asserts that the offline commands agree, and that no file changes.
#[track_caller]
fn refusal(path: &Path) -> String {
    let checksums = || run_script(path, "find . -type f -exec cksum {} + | sort");
    let before = checksums();
    let error = DiskJournal::open(path).err().expect("the store opens").to_string();
    assert_eq!(tools::read(path).unwrap_err().to_string(), error);
    assert!(!tools::check(path).is_ok_and(|checked| checked.broken.is_empty()), "{error}");
    assert_eq!(checksums(), before);
    error
}

#[track_caller]
fn count_keys(path: &Path) -> usize {
    assert_eq!(tools::check(path).unwrap().broken, [""; 0]);
    DiskJournal::open(path).unwrap().1.entries.len()
}

#[test]
fn a_store_opens_after_a_kill_between_a_write_and_its_tip() {
    for is_rewritten in [false, true] {
        let folder = store_with(3, 100);
        let mut store = TestStore::open(folder.path());
        store.write(0, None);
        if is_rewritten {
            store.rewrite();
        }
        store.disk.write_log(|log| log.append(&[record(6, 100)])).unwrap();

        // An atomic snapshot looks the same, and may be restored over another killed server's files.
        let target = store_with(9, 77);
        run_script(target.path(), "touch in-use.0123456789abcdef");
        copy_over(folder.path(), target.path());
        assert_eq!(count_keys(target.path()), 3);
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
fn a_log_that_does_not_hold_what_its_tip_describes_is_refused_until_the_loss_is_accepted() {
    fn replace_log(path: &Path, count: u32) {
        fs::copy(store_with(count, 77).path().join("db"), path.join("db")).unwrap();
    }
    fn skip_a_revision(path: &Path) {
        TestStore::open(path).disk.write_log(|log| log.append(&[record(6, 1)])).unwrap();
    }
    fn damage_tip(path: &Path) {
        fs::write(path.join("tip"), "notes").unwrap();
    }
    type Damage = fn(&Path);
    let rows: [(Damage, &str, usize); 5] = [
        (|path| replace_log(path, 2), "ends at revision 3, but revision 4 was reached", 2),
        (|path| replace_log(path, 9), "other records than its tip describes", 9),
        (skip_a_revision, "skips from revision 4 to 6", 4),
        (damage_tip, "/tip is wrong", 3),
        (|path| fs::remove_file(path.join("tip")).unwrap(), "`tip` is missing", 3),
    ];

    for (damage, cause, keys) in rows {
        let folder = store_with(3, 100);
        let path = folder.path();
        damage(path);
        let error = refusal(path);
        assert!(error.contains(cause) && error.contains("compact --accept-loss"), "{error}");

        tools::compact_despite_loss(path, Revision(1000)).unwrap();
        assert_eq!(count_keys(path), keys, "{cause}");
        assert_eq!(tools::read(path).unwrap().revision, Revision(1000), "{cause}");
        assert_eq!(foreign_tests::kept_files(path).len(), usize::from(cause.contains("wrong")));
    }
}

#[test]
fn a_restore_of_a_rewritten_log_that_ends_before_the_tip_is_refused_until_the_loss_is_accepted() {
    let backup = store_with(10, 100);
    let mut store = TestStore::open(backup.path());
    store.rewrite();
    (10..30).for_each(|key| store.write(key, Some(10_000)));
    drop(store);

    for keys_in_target in [0, 3] {
        let target = store_with(keys_in_target, 77);
        let path = target.path();
        fs::copy(backup.path().join("db"), path.join("db")).unwrap();
        resize_log(path, 100_000);
        let error = refusal(path);
        assert!(error.contains("`tip` belongs to an older log"), "{error}");

        tools::compact_despite_loss(path, Revision(1000)).unwrap();
        assert!((11..30).contains(&count_keys(path)));
    }
}

#[test]
fn a_restore_that_ends_where_the_log_was_rewritten_is_refused_until_the_loss_is_accepted() {
    // This is the part of a backup's log that its last rewrite has written.
    let rewritten = store_with(10, 100);
    tools::compact(rewritten.path()).unwrap();

    for keys_in_target in [1, 9] {
        let target = store_with(keys_in_target, 77);
        let path = target.path();
        fs::copy(rewritten.path().join("db"), path.join("db")).unwrap();
        let error = refusal(path);
        assert!(error.contains("`tip` belongs to an older log"), "{error}");

        tools::compact_despite_loss(path, Revision(1000)).unwrap();
        assert_eq!(count_keys(path), 10);
    }
}

#[test]
fn a_store_opens_after_a_kill_before_a_tip_and_two_killed_restarts_under_envtest() {
    for is_rewritten in [false, true] {
        let folder = store_with(3, 100);
        let path = folder.path();
        let mut store = TestStore::open(path);
        store.write(0, None);
        if is_rewritten {
            store.rewrite();
        }
        // This write replaces a record that the tip describes.
        kill_before_tip(path, || store.write(1, Some(200)));
        drop(store);
        let written = tools::read(path).unwrap();

        for _ in 0..2 {
            kill_before_tip(path, || drop(DiskJournal::open_unsynced(path).unwrap()));
            assert_eq!(tools::check(path).unwrap().broken, [""; 0]);
        }
        let opened = DiskJournal::open_unsynced(path).unwrap().1;
        assert_eq!(opened, Contents { revision: Revision(written.revision.0 + 3), ..written });
    }
}

#[test]
fn accepting_a_loss_can_be_repeated_after_a_kill_before_the_tip() {
    let folder = store_with(3, 100);
    let path = folder.path();
    fs::copy(store_with(2, 77).path().join("db"), path.join("db")).unwrap();
    kill_before_tip(path, || {
        let directory = StoreDirectory::lock(path).unwrap();
        let rest = opening::open(&directory, OnLoss::Accept).unwrap();
        drop(DiskJournal::new(directory, rest, Revision(1000)).unwrap());
    });
    let error = refusal(path);
    assert!(error.contains("compact --accept-loss"), "{error}");

    tools::compact_despite_loss(path, Revision(2000)).unwrap();
    assert_eq!(count_keys(path), 2);
    assert_eq!(tools::read(path).unwrap().revision, Revision(2000));
}

#[test]
fn a_tip_below_the_floor_passes_if_it_has_no_digest_or_the_log_is_not_flagged() {
    // Versions up to 0.1.10 write only the revision and its checksum.
    let downgraded = store_with(3, 100);
    tools::compact(downgraded.path()).unwrap();
    let short_tip = &tip::encode(Revision(3), Digest::default())[..12];
    fs::write(downgraded.path().join("tip"), short_tip).unwrap();
    assert_eq!(count_keys(downgraded.path()), 3);

    // Older versions did not sync the tip, so a power failure could bring back any earlier one.
    let older = tempdir().unwrap();
    append_unflagged(older.path(), 2..5, 100);
    let directory = StoreDirectory::lock(older.path()).unwrap();
    let (mut log, _) = opening::open(&directory, OnLoss::Refuse).unwrap();
    log.store_revision_and_sync(Revision(4)).unwrap();
    log.append(&[record(5, 100)]).unwrap();
    drop((log, directory));
    fs::write(older.path().join("tip"), tip::encode(Revision(3), Digest::default())).unwrap();
    assert_eq!(count_keys(older.path()), 4);
}

#[test]
fn a_copy_that_ended_before_the_log_is_refused_until_the_loss_is_accepted() {
    for script in ["rm db", "rm db tip", ": >db; rm tip"] {
        let folder = store_with(3, 100);
        // The second opening writes a snapshot.
        drop(TestStore::open(folder.path()));
        run_script(folder.path(), script);
        let error = DiskJournal::open(folder.path()).err().expect(script).to_string();
        assert!(error.contains("compact --accept-loss"), "{error}");

        assert_eq!(tools::compact_despite_loss(folder.path(), Revision(1000)).unwrap().keys, 0);
        assert_eq!(count_keys(folder.path()), 0);
    }
}

#[test]
fn old_bytes_in_a_reused_segment_are_not_taken_for_a_cut() {
    let folder = tempdir().unwrap();
    append_unflagged(folder.path(), 2..5, 100);
    let mut log = fs::read(folder.path().join("db")).unwrap();
    // These look like the header of a message with ten bytes, in this segment.
    log.extend(b"text\n\n\0");
    log.resize(SEGMENT_BYTES, b' ');
    fs::write(folder.path().join("db"), log).unwrap();
    assert_eq!(count_keys(folder.path()), 3);
}

#[test]
fn accepting_a_loss_changes_nothing_in_a_whole_store() {
    let folder = store_with(3, 100);
    let before = tools::read(folder.path()).unwrap();
    tools::compact_despite_loss(folder.path(), Revision(1000)).unwrap();
    assert_eq!(tools::read(folder.path()).unwrap(), before);
}

#[test]
fn new_upgraded_rewritten_and_imported_logs_are_flagged_as_having_a_tip() {
    let new = store_with(3, 100);
    let [upgraded, imported] = [(); 2].map(|()| tempdir().unwrap());
    append_unflagged(upgraded.path(), 2..5, 100);
    drop(TestStore::open(upgraded.path()));
    let rewritten = store_with(3, 100);
    tools::compact(rewritten.path()).unwrap();
    tools::import(imported.path(), &tools::read(new.path()).unwrap()).unwrap();

    for folder in [new, upgraded, rewritten, imported] {
        for script in WAYS_TO_LOSE_THE_TIP {
            run_script(folder.path(), script);
            let error = refusal(folder.path());
            assert!(error.contains("`tip` is missing or empty"), "{script}: {error}");
        }
    }
}

#[test]
fn a_whole_log_of_an_older_version_opens_without_its_tip() {
    // Each opening pads the log. With the larger values, sled also reuses segments.
    for (count, bytes) in [(0, 0), (3, 100), (120, 26_000)] {
        let folder = tempdir().unwrap();
        for (opening, script) in (0..).zip(WAYS_TO_LOSE_THE_TIP) {
            let first = 2 + opening * count;
            append_unflagged(folder.path(), first..first + count, bytes);
            let copy = copy_of(folder.path());
            run_script(copy.path(), script);
            assert_eq!(count_keys(copy.path()) as u64, (opening + 1) * count, "{script}");
        }
    }
}

#[test]
fn a_cut_log_of_an_older_version_is_refused_without_its_tip() {
    const SEGMENT: u64 = SEGMENT_BYTES as u64;
    let whole = tempdir().unwrap();
    append_unflagged(whole.path(), 2..100, 26_000);
    assert!(whole.path().join("db").metadata().unwrap().len() > 2 * SEGMENT);

    for bytes in [1000, 4096, 500_000, SEGMENT, SEGMENT + 10, SEGMENT + 65_536, 2 * SEGMENT] {
        // A program that sets a file's size before it copies leaves zeros in place of the rest.
        for size in [bytes, bytes.max(SEGMENT - 1), 3 * SEGMENT] {
            println!("{bytes} of {size} bytes");
            let copy = copy_of(whole.path());
            resize_log(copy.path(), bytes);
            resize_log(copy.path(), size);
            refusal(copy.path());
        }
    }
}

#[test]
fn what_is_left_of_a_cut_rewritten_log_can_be_kept() {
    let folder = store_with(20, 100_000);
    let whole = tools::read(folder.path()).unwrap().entries;
    tools::compact(folder.path()).unwrap();
    resize_log(folder.path(), 1_000_000);
    refusal(folder.path());

    tools::compact_despite_loss(folder.path(), Revision(1000)).unwrap();
    assert!((1..20).contains(&count_keys(folder.path())));
    assert!(tools::read(folder.path()).unwrap().entries.iter().all(|kept| whole.contains(kept)));
}

#[test]
fn a_killed_import_can_be_repeated_or_has_left_a_whole_store() {
    // The command raises the revision far above those of the records.
    let entries = tools::read(store_with(3, 100).path()).unwrap().entries;
    let contents = Contents { revision: Revision(1000), entries };
    let first_tip = tip::encode(Revision::FIRST, Digest::default());
    for tip in [&[][..], &first_tip] {
        let folder = tempdir().unwrap();
        let path = folder.path();
        fs::write(path.join("tip"), tip).unwrap();
        let started = DiskJournal::open(copy_of(path).path()).unwrap().1;
        assert_eq!(started, Contents { revision: Revision::FIRST, entries: Vec::new() });

        tools::import(path, &contents).unwrap();
        fs::write(path.join("tip"), &first_tip).unwrap();
        assert_eq!(tools::check(path).unwrap().broken, [""; 0]);
        fs::remove_file(path.join("conf")).unwrap();
        assert_eq!(DiskJournal::open(path).unwrap().1, contents);
    }
}

#[test]
fn a_tip_that_cannot_be_read_is_not_taken_for_a_missing_one() {
    let folder = tempdir().unwrap();
    append_unflagged(folder.path(), 2..5, 100);
    // Reading a directory fails, also for root.
    fs::create_dir(folder.path().join("tip")).unwrap();
    let error = refusal(folder.path());
    assert!(error.contains("cannot read") && error.contains("/tip"), "{error}");
}
