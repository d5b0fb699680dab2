//! Tests for opening a store whose files are damaged, or were copied on top of another store's
//! files.

use std::collections::BTreeMap;
use std::fs;
use std::os::unix::fs::FileExt as _;
use std::path::{Path, PathBuf};

use tempfile::tempdir;

use super::directory::{StoreDirectory, snapshot_position};
use super::disk::DiskJournal;
use super::expected_log::OnLoss;
use super::layout::CHUNK_BYTES_MAX;
use super::live::Digest;
use super::log::SEGMENT_BYTES;
use super::rewrite_tests::{TestStore, copy_of, copy_over, needs_no_trial};
use super::source::{RecoverySource, RecoverySources};
use super::workspace::MARKER;
use super::{opening, scan, tip, tools};
use crate::backend::Revision;

#[test]
fn a_store_copied_over_an_older_or_newer_backup_opens_correctly() {
    let folder = tempdir().unwrap();
    let path = folder.path();
    let mut subject = TestStore::filled(path);
    let mut copies = vec![copy_of(path)];
    (1..6).for_each(|key| subject.write(key, None));
    subject.rewrite();

    // Copy the rewritten log three times: without a snapshot, and after each of two restarts, which
    // write different snapshots.
    copies.push(copy_of(path));
    for key in 1..3 {
        subject.write(key, Some(100));
        drop(subject);
        subject = TestStore::open(path);
        copies.push(copy_of(path));
    }

    for source in &copies {
        let expected = tools::read(source.path()).unwrap();
        let target = tempdir().unwrap();
        for copy in copies.iter().chain([source]) {
            copy_over(copy.path(), target.path());
        }
        assert!(needs_no_trial(target.path()));
        assert!(tools::read(target.path()).unwrap() == expected);
        assert!(DiskJournal::open(target.path()).unwrap().1 == expected);
    }
}

#[test]
fn stale_files_from_an_overwritten_store_do_not_replace_the_log() {
    let folder = tempdir().unwrap();
    let target = tempdir().unwrap();
    drop(TestStore::filled(target.path()));
    tools::compact(target.path()).unwrap();
    for directory in ["db.rewrite", "db.trial"] {
        fs::create_dir(target.path().join(directory)).unwrap();
        fs::write(target.path().join(directory).join(MARKER), "").unwrap();
    }
    for leftover in ["db.rewritten", "db.rewrite/db", "db.trial/db"] {
        fs::copy(target.path().join("db"), target.path().join(leftover)).unwrap();
    }
    let mut subject = TestStore::open(folder.path());
    subject.write(0, Some(100));
    copy_over(folder.path(), target.path());
    subject.assert_opens_in(target.path());
}

#[test]
fn a_log_whose_tail_has_an_erased_segment_keeps_its_snapshot() {
    let folder = tempdir().unwrap();
    let path = folder.path();
    let (log, _) = opening::open(&StoreDirectory::lock(path).unwrap(), OnLoss::Refuse).unwrap();
    // Write a batch that spans several segments at the log's tail, then drop its tree. The segments
    // become unused, so sled erases them when it next opens the log.
    let mut batch = sled::Batch::default();
    (0..200_u8).for_each(|key| batch.insert(&[key], vec![0; CHUNK_BYTES_MAX]));
    log.db.open_tree("unused").unwrap().apply_batch(batch).unwrap();
    log.db.drop_tree("unused").unwrap();
    drop(log);
    let first_tip = tip::encode(Revision::FIRST, Digest::default());
    fs::write(path.join("tip"), &first_tip).unwrap();
    let mut subject = TestStore::open(path);
    subject.write(0, Some(100));
    let copy = copy_of(path);
    assert!(needs_no_trial(copy.path()));

    // If only `db` is restored from a backup, the snapshot beside it is that of another log.
    let mixed = copy_of(path);
    let snapshot = StoreDirectory::lock(mixed.path()).unwrap().snapshots().unwrap().remove(0);
    let other = format!("snap.{:016X}", snapshot_position(&snapshot).unwrap() + 1);
    fs::rename(snapshot, mixed.path().join(other)).unwrap();
    assert!(!needs_no_trial(mixed.path()));

    // After a power failure the tip can be stale, so recovery must choose the snapshot without its
    // help.
    fs::write(copy.path().join("tip"), first_tip).unwrap();
    subject.assert_opens_in(copy.path());
}

#[test]
fn a_damaged_store_is_left_unchanged_and_the_error_names_its_path() {
    let original = tempdir().unwrap();
    drop(TestStore::filled(original.path()));
    let log = fs::read(original.path().join("db")).unwrap();
    let mut overwritten = log.clone();
    overwritten[..1_000_000].fill(0xa5);
    for damaged in [Some(&log[..100_000]), Some(&overwritten[..]), None] {
        let copy = copy_of(original.path());
        let path = copy.path();
        match damaged {
            Some(bytes) => fs::write(path.join("db"), bytes).unwrap(),
            None => fs::remove_file(path.join("db")).unwrap(),
        }
        let before = files(path);
        assert!(!needs_no_trial(path));
        assert!(!tools::check(path).is_ok_and(|checked| checked.broken.is_empty()));
        for error in [tools::read(path).err(), DiskJournal::open(path).err()] {
            let error = error.unwrap().to_string();
            assert!(error.contains(path.to_str().unwrap()), "{error}");
        }
        assert!(files(path) == before);
    }
}

#[test]
fn damage_in_the_middle_of_a_rewritten_log_is_harmless_or_reported() {
    let folder = tempdir().unwrap();
    let path = folder.path();
    let mut subject = TestStore::open(path);
    (0..80).for_each(|key| subject.write(key, Some(26_000)));
    subject.rewrite();
    drop(subject);
    // Opening the store also makes sled write a snapshot of the new log.
    let expected = DiskJournal::open(path).unwrap().1.entries;
    let log = fs::read(path.join("db")).unwrap();
    // Use a small step, so that the corruption hits both kinds of log data: whole B-tree leaves,
    // and the single inserts between two leaf splits.
    for offset in (800_000..SEGMENT_BYTES).step_by(150_000) {
        let mut damaged = log.clone();
        damaged[offset] ^= 0xff;
        fs::write(path.join("db"), damaged).unwrap();
        assert!(!needs_no_trial(path), "at {offset}");
        let passed = tools::check(path).ok().filter(|checked| checked.broken.is_empty());
        assert!(passed.is_none_or(|checked| checked.entries == expected), "at {offset}");
    }
}

#[test]
fn a_lost_segment_is_told_from_one_that_sled_has_erased() {
    let folder = tempdir().unwrap();
    let path = folder.path();
    // Between restarts, sled moves the pages out of segments that are mostly obsolete.
    for _ in 0..3 {
        let mut subject = TestStore::open(path);
        (0..60).for_each(|key| subject.write(key, Some(26_000)));
    }
    let expected = DiskJournal::open(path).unwrap().1;
    assert!(needs_no_trial(path));

    let log = fs::read(path.join("db")).unwrap();
    let mut rejected = 0;
    for start in (0..log.len()).step_by(SEGMENT_BYTES) {
        let mut damaged = log.clone();
        damaged[start..log.len().min(start + SEGMENT_BYTES)].fill(0);
        fs::write(path.join("db"), damaged).unwrap();
        if needs_no_trial(path) {
            assert!(tools::read(path).is_ok_and(|read| read == expected), "at {start}");
        } else {
            rejected += 1;
        }
    }
    assert!(rejected > 2, "{rejected}");
}

#[test]
fn a_torn_write_counts_as_corruption_only_if_it_was_acknowledged() {
    // With these sizes sled writes a single message, a batch, and a batch that spans segments.
    for bytes in [100, 100_000, SEGMENT_BYTES] {
        let folder = tempdir().unwrap();
        let mut subject = TestStore::open(folder.path());
        subject.write(0, Some(100));
        let earlier_tip = fs::read(folder.path().join("tip")).unwrap();
        subject.write(1, Some(bytes));
        let copy = copy_of(folder.path());
        let path = copy.path();
        let log = fs::read(path.join("db")).unwrap();
        fs::write(path.join("db"), &log[..log.len() - 10]).unwrap();
        assert!(!needs_no_trial(path), "{bytes} bytes");
        assert!(DiskJournal::open(path).is_err(), "{bytes} bytes");
        fs::write(path.join("tip"), earlier_tip).unwrap();
        assert!(needs_no_trial(path), "{bytes} bytes");
        assert_eq!(DiskJournal::open(path).unwrap().1.entries.len(), 1);
    }
}

#[test]
fn a_torn_segment_header_stops_no_start_without_a_place_beside_the_log() {
    let folder = tempdir().unwrap();
    let path = folder.path();
    TestStore::open(path).write(0, Some(100));
    let expected = tools::read(path).unwrap();
    let mut log = fs::read(path.join("db")).unwrap();
    log.resize(log.len().next_multiple_of(SEGMENT_BYTES), 0);
    log.extend([0xa5; 100]);
    fs::write(path.join("db"), log).unwrap();
    assert!(!needs_no_trial(path));

    // Block every path for a trial copy beside the log, as a full disk would.
    for name in ["db.trial", "db.trial-2", "db.trial-3"] {
        fs::write(path.join(name), "").unwrap();
    }
    assert!(DiskJournal::open(path).unwrap().1 == expected);
}

#[test]
fn the_loss_of_an_acknowledged_write_is_noticed_after_each_rewrite() {
    let folder = tempdir().unwrap();
    let mut subject = TestStore::open(folder.path());
    for key in 0..2 {
        subject.rewrite();
        let earlier_log = fs::read(folder.path().join("db")).unwrap();
        subject.write(key, Some(100));
        let copy = copy_of(folder.path());
        fs::write(copy.path().join("db"), earlier_log).unwrap();
        let error = DiskJournal::open(copy.path()).err().unwrap().to_string();
        assert!(error.contains("was reached"), "{error}");
    }
}

#[test]
fn a_snapshot_is_tried_after_an_intact_log_unless_it_is_ahead_of_the_log() {
    let folder = tempdir().unwrap();
    let path = folder.path();
    TestStore::open(path).write(0, Some(100));
    drop(TestStore::open(path));
    let directory = StoreDirectory::lock(path).unwrap();
    let snapshot = directory.snapshots().unwrap().remove(0);
    fs::copy(&snapshot, snapshot.with_file_name("snap.00000000FFFFFFFF")).unwrap();

    let log = directory.lock_log().unwrap();
    let sources = RecoverySources::find(&directory, log.as_ref()).unwrap();
    assert_eq!(sources.likeliest, RecoverySource::LogAlone);
    assert_eq!(sources.others, [RecoverySource::LogWithSnapshot(snapshot)]);
}

/// A rewrite syncs the tip first, so only a copy can bring back an earlier one.
#[test]
fn a_tip_whose_records_a_rewrite_has_dropped_is_reported() {
    let folder = tempdir().unwrap();
    let tip = folder.path().join("tip");
    let mut subject = TestStore::open(folder.path());
    subject.write(0, Some(100));
    let earlier_tip = fs::read(&tip).unwrap();
    subject.write(0, None);
    subject.rewrite();
    let copy = copy_of(folder.path());
    fs::write(copy.path().join("tip"), earlier_tip).unwrap();
    let broken = tools::check(copy.path()).unwrap().broken.concat();
    assert!(broken.contains("`tip` belongs to an older log"), "{broken}");
}

#[test]
fn a_record_is_found_in_a_segment_whose_header_is_damaged() {
    let folder = tempdir().unwrap();
    TestStore::open(folder.path()).write(2000, Some(100));
    let log = fs::File::options().read(true).write(true).open(folder.path().join("db")).unwrap();
    log.write_all_at(b"damage", 0).unwrap();
    assert!(scan::contains(&log, b"/2000").unwrap());
    assert!(!scan::contains(&log, b"/2001").unwrap());
}

fn files(directory: &Path) -> BTreeMap<PathBuf, Option<Vec<u8>>> {
    let paths = fs::read_dir(directory).unwrap().map(|entry| entry.unwrap().path());
    paths.map(|path| (path.clone(), fs::read(path).ok())).collect()
}
