//! Tests of rewrites, and of what a crash leaves in a store's directory.

use std::collections::BTreeMap;
use std::fs;
use std::os::unix::fs::{MetadataExt as _, PermissionsExt as _, symlink};

use proptest::prelude::*;
use tempfile::{TempDir, tempdir};

use super::directory::blob_files;
use super::expected_log::{ExpectedLog, OnLoss};
use super::foreign_tests::kept_files;
use super::journal::MaintenanceCause;
use super::layout::{LogRecord, chunk_key};
use super::*;

/// A value size chosen so that one step of a rewrite copies two values.
const LARGE_BYTES: usize = 270_000;

/// A store on disk, together with the revision and entries that the test expects in it.
pub(super) struct TestStore {
    pub(super) disk: DiskJournal,
    pub(super) revision: Revision,
    entries: BTreeMap<Key, KeyValue>,
}

impl TestStore {
    pub(super) fn open(path: &Path) -> Self {
        let (disk, Contents { revision, entries }) = DiskJournal::open(path).unwrap();
        let entries = entries.into_iter().map(|entry| (entry.key.clone(), entry)).collect();
        Self { disk, revision, entries }
    }

    /// A store whose rewrite takes three steps. It has been opened twice, so it has a snapshot.
    pub(super) fn filled(path: &Path) -> Self {
        let mut subject = Self::open(path);
        (0..6).for_each(|key| subject.write(key, Some(LARGE_BYTES)));
        drop(subject);
        Self::open(path)
    }

    /// Stores a value of this size, or deletes the key.
    pub(super) fn write(&mut self, key: u32, bytes: Option<usize>) {
        let key = Key::new(&format!("/{key}"));
        let previous = self.entries.remove(&key);
        if previous.is_none() && bytes.is_none() {
            return;
        }
        self.revision = self.revision.next();
        let created = previous.map_or(self.revision, |previous| previous.created);
        let value = bytes.map(|bytes| vec![self.revision.0.to_le_bytes()[0]; bytes]);
        let record = LogRecord::new(self.revision, created, key.clone(), value.as_deref());
        if let Some(value) = record.value.clone() {
            let entry = KeyValue { key: key.clone(), value, created, modified: self.revision };
            self.entries.insert(key, entry);
        }
        self.disk.append(&[record]).unwrap();
    }

    pub(super) fn rewrite(&mut self) {
        while !self.disk.rewrite_step().unwrap() {}
    }

    /// Asserts that a copy of the files, as a kill at this moment would leave them, has the
    /// expected contents.
    #[track_caller]
    pub(super) fn assert_stored_in(&self, path: &Path) {
        let copy = copy_of(path);
        let has_two_logs = path.join("db.rewritten").exists();
        assert!(has_two_logs || needs_no_trial(copy.path()), "it opens only with room for a copy");
        let checked = tools::check(copy.path()).unwrap();
        assert_eq!((checked.broken, checked.revision), (Vec::new(), self.revision));
        assert!(checked.entries.iter().eq(self.entries.values()), "other keys or values");
    }

    /// Opens the store at `path` as a starting server does. Asserts that it has the expected
    /// contents and no leftover files.
    #[track_caller]
    pub(super) fn assert_opens_in(&self, path: &Path) {
        let opened = Self::open(path);
        assert_eq!(opened.revision, self.revision);
        assert!(opened.entries == self.entries, "other keys or values");
        for leftover in ["db.rewrite", "db.trial"] {
            assert!(!path.join(leftover).exists(), "{leftover}");
        }
    }
}

/// Whether the store would be opened if there were no room for a copy of it.
pub(super) fn needs_no_trial(path: &Path) -> bool {
    let directory = directory::StoreDirectory::lock(path).unwrap();
    let log = directory.lock_log().unwrap();
    let Ok(expected) = ExpectedLog::read(&directory, OnLoss::Refuse) else { return false };
    source::RecoverySources::find(&directory, log.as_ref()).is_ok_and(|sources| {
        sources.needs_no_trial(&directory, log.as_ref(), expected.tip).unwrap()
    })
}

pub(super) fn copy_of(path: &Path) -> TempDir {
    let copy = tempdir().unwrap();
    copy_over(path, copy.path());
    copy
}

pub(super) fn copy_over(from: &Path, to: &Path) {
    let mut cp = std::process::Command::new("cp");
    assert!(cp.arg("-RL").arg(from.join(".")).arg(to).status().unwrap().success());
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(12))]
    #[test]
    #[ignore = "slow: opens the store again after each step of many rewrites"]
    fn changes_between_the_steps_of_rewrites_survive_a_kill_after_any_step(
        rounds in prop::collection::vec(prop::collection::vec((0..3u32, any::<bool>()), 0..5), 6),
    ) {
        let folder = tempdir().unwrap();
        let mut subject = TestStore::filled(folder.path());
        (6..9).for_each(|key| subject.write(key, Some(LARGE_BYTES)));
        for changes in rounds {
            subject.disk.rewrite_step().unwrap();
            for (key, exists) in changes {
                subject.write(key, exists.then_some(100));
            }
            subject.assert_stored_in(folder.path());
        }
    }
}

#[test]
fn a_log_rewrite_finishes_at_any_write_rate() {
    let folder = tempdir().unwrap();
    let mut subject = TestStore::filled(folder.path());
    assert!(!subject.disk.rewrite_step().unwrap());
    (10..370).for_each(|key| subject.write(key, Some(30_000)));
    assert!(!subject.disk.is_rewrite_behind(), "small changes must not hold up large ones");
    assert!(subject.disk.rewrite_step().unwrap());
    subject.assert_stored_in(folder.path());
}

#[test]
fn a_large_change_adds_steps_to_a_rewrite_and_does_not_lengthen_them() {
    let folder = tempdir().unwrap();
    let mut subject = TestStore::filled(folder.path());
    (6..11).for_each(|key| subject.write(key, Some(LARGE_BYTES)));
    assert!(!subject.disk.rewrite_step().unwrap());
    subject.write(0, Some(LARGE_BYTES));
    // Four steps copy eight values.
    for _ in 0..4 {
        assert!(subject.disk.is_rewrite_behind());
        assert!(!subject.disk.rewrite_step().unwrap());
    }
    assert!(!subject.disk.is_rewrite_behind());
    assert!(subject.disk.rewrite_step().unwrap());
    subject.assert_stored_in(folder.path());
}

#[test]
fn a_rewrite_drops_deleted_values_and_keeps_the_revision() {
    let folder = tempdir().unwrap();
    let mut subject = TestStore::filled(folder.path());
    (0..6).for_each(|key| subject.write(key, None));
    subject.rewrite();
    assert!(tools::disk_bytes(folder.path()).unwrap() < LARGE_BYTES as u64);
    subject.assert_stored_in(folder.path());
}

#[test]
fn a_legacy_rewritten_log_is_used_only_if_the_main_log_is_unusable() {
    let folder = tempdir().unwrap();
    let mut subject = TestStore::filled(folder.path());
    let with_snapshot = copy_of(folder.path());
    let other = tempdir().unwrap();
    drop(TestStore::open(other.path()));
    fs::copy(other.path().join("db"), with_snapshot.path().join("db.rewritten")).unwrap();
    subject.assert_opens_in(with_snapshot.path());

    subject.rewrite();
    let without = copy_of(folder.path());
    fs::rename(without.path().join("db"), without.path().join("db.rewritten")).unwrap();
    fs::write(without.path().join("db"), "must not be used").unwrap();
    let rewritten = fs::read(without.path().join("db.rewritten")).unwrap();
    subject.assert_stored_in(without.path());
    subject.assert_opens_in(without.path());
    assert!(fs::read(without.path().join("db.rewritten")).unwrap() == rewritten);
    assert_eq!(kept_files(without.path()), [b"must not be used"]);
}

#[test]
fn writes_go_on_after_a_failed_rewrite() {
    let folder = tempdir().unwrap();
    let mut subject = TestStore::filled(folder.path());
    subject.write(0, None);
    let obstacles =
        ["db.rewrite", "db.rewrite-2", "db.rewrite-3"].map(|name| folder.path().join(name));
    obstacles.iter().for_each(|obstacle| fs::write(obstacle, "").unwrap());
    let error = subject.disk.rewrite_step().unwrap_err().to_string();
    assert!(error.contains("/db.rewrite: "), "{error}");
    assert!(subject.disk.maintain(MaintenanceCause::MakeRoom).unwrap());
    fs::remove_file(&obstacles[0]).unwrap();
    subject.write(1, Some(1));
    subject.assert_stored_in(folder.path());
    eventually::wait_for("another attempt").until(
        || subject.disk.maintain(MaintenanceCause::MakeRoom).unwrap(),
        |has_begun| *has_begun,
    );
}

#[test]
fn a_failed_swap_leaves_the_old_log_in_use() {
    let folder = tempdir().unwrap();
    let mut subject = TestStore::filled(folder.path());
    assert!(!subject.disk.rewrite_step().unwrap());
    fs::remove_file(folder.path().join("db.rewrite/db")).unwrap();
    while let Ok(is_complete) = subject.disk.rewrite_step() {
        assert!(!is_complete);
    }
    subject.write(1, Some(1));
    subject.assert_stored_in(folder.path());
}

#[test]
fn leftovers_that_cannot_be_removed_do_not_stop_a_rewrite() {
    let folder = tempdir().unwrap();
    let mut subject = TestStore::filled(folder.path());
    // Make the removals fail by using the wrong file types. Unlike permissions, that also works as
    // root.
    fs::write(folder.path().join("db.rewrite"), "").unwrap();
    let blob = folder.path().join("blobs/1");
    fs::create_dir(&blob).unwrap();
    subject.rewrite();
    subject.write(1, Some(1));
    fs::remove_dir(blob).unwrap();
    subject.assert_stored_in(folder.path());
    assert!(!folder.path().join("db.rewrite-2").exists());
}

#[test]
fn the_directories_of_a_rewrite_belong_to_the_owner_of_the_log() {
    let folder = tempdir().unwrap();
    let mut subject = TestStore::filled(folder.path());
    // Only root can change the owner, so a failure is ignored.
    drop(std::os::unix::fs::chown(folder.path().join("db"), Some(65534), None));
    assert!(!subject.disk.rewrite_step().unwrap());
    let owner = |name| folder.path().join(name).metadata().unwrap().uid();
    assert_eq!(["db.rewrite", "db.rewrite/blobs"].map(owner), [owner("db"); 2]);
}

#[test]
fn a_new_snapshot_belongs_to_the_owner_of_the_log() {
    let folder = tempdir().unwrap();
    TestStore::open(folder.path()).write(0, Some(100));
    if std::os::unix::fs::chown(folder.path().join("db"), Some(65534), None).is_err() {
        return eventually::skip("needs root");
    }
    let snapshots = TestStore::open(folder.path()).disk.directory.snapshots().unwrap();
    assert_eq!(Vec::from_iter(snapshots.iter().map(|it| it.metadata().unwrap().uid())), [65534]);
}

#[test]
fn a_rewrite_keeps_links_permissions_other_files_and_the_lock() {
    let folder = tempdir().unwrap();
    let [store, link, log] = ["store", "link", "log"].map(|name| folder.path().join(name));
    drop(TestStore::filled(&store));
    symlink(&store, &link).unwrap();
    fs::rename(store.join("db"), &log).unwrap();
    symlink(&log, store.join("db")).unwrap();
    fs::set_permissions(&log, fs::Permissions::from_mode(0o640)).unwrap();
    fs::write(store.join("notes.generating"), "mine").unwrap();

    let mut subject = TestStore::open(&link);
    subject.rewrite();
    subject.write(0, None);
    subject.assert_stored_in(&store);
    assert!(link.is_symlink() && store.join("db").is_symlink());
    assert_eq!(log.metadata().unwrap().permissions().mode() & 0o777, 0o640);
    assert_eq!(fs::read(store.join("notes.generating")).unwrap(), b"mine");
    assert!(tools::read(&store).unwrap_err().to_string().contains("in use"));
    assert!(log::open_db(&store).is_err(), "an earlier version can open the store");
}

#[test]
fn a_log_rewrite_does_not_modify_a_store_that_replaced_its_directory() {
    let folder = tempdir().unwrap();
    let [store, moved] = ["store", "moved"].map(|name| folder.path().join(name));
    let mut subject = TestStore::filled(&store);
    fs::rename(&store, &moved).unwrap();
    let other = TestStore::open(&store);
    assert!(subject.disk.rewrite_step().is_err());
    subject.write(0, None);
    subject.assert_stored_in(&moved);
    other.assert_stored_in(&store);
}

/// Runs a shell script in `folder`, and returns what it prints.
pub(super) fn run_script(folder: &Path, script: &str) -> String {
    let mut shell = std::process::Command::new("sh");
    let output = shell.args(["-ec", script]).current_dir(folder).output().unwrap();
    assert!(output.status.success(), "{script}: {output:?}");
    String::from_utf8(output.stdout).unwrap()
}

#[test]
fn a_store_whose_files_were_deleted_or_replaced_changes_nothing_any_more() {
    const SCRIPTS: [&str; 9] = [
        "rm -r store",
        "rm -r store/*",
        "mv store/db old",
        "mv store/db old; cp old store/db",
        "rm -r store/*; cp -R backup/* store",
        "rm store/db; cp backup/* store || true",
        "cp backup/db store/db",
        "head -c 100000 backup/db >store/db",
        "cp backup/tip store/tip",
    ];
    let steps: [fn(&mut DiskJournal) -> String; 3] = [
        |disk| {
            let record = LogRecord::new(Revision(9), Revision(9), Key::new("/a"), Some(b"a"));
            disk.append(&[record]).unwrap_err().to_string()
        },
        |disk| disk.rewrite_step().unwrap_err().to_string(),
        |disk| disk.reopen().unwrap_err().to_string(),
    ];
    let list_files = "find . | sort; find . -type f -exec cksum {} + | sort";

    for script in SCRIPTS {
        // Each step in turn is the first to meet the new files. In the last case, only the shutdown
        // does.
        for first in 0..=steps.len() {
            let folder = tempdir().unwrap();
            let mut subject = TestStore::open(&folder.path().join("store"));
            (0..3).for_each(|key| subject.write(key, Some(LARGE_BYTES)));
            assert!(!subject.disk.rewrite_step().unwrap());
            run_script(folder.path(), "cp -R store backup");
            subject.write(0, Some(100));
            run_script(folder.path(), script);
            let before = run_script(folder.path(), list_files);

            for step in &steps[first..] {
                let error = step(&mut subject.disk);
                assert!(error.contains("store/db was deleted or replaced"), "{script}: {error}");
            }
            drop(subject);
            assert_eq!(run_script(folder.path(), list_files), before, "{script}, step {first}");
        }
    }
}

#[test]
fn no_write_is_acknowledged_once_the_link_to_the_log_is_gone() {
    let folder = tempdir().unwrap();
    run_script(folder.path(), "mkdir store; ln -s ../log store/db");
    let mut subject = TestStore::open(&folder.path().join("store"));
    subject.write(0, Some(100));
    run_script(folder.path(), "rm store/db");
    let record = LogRecord::new(Revision(3), Revision(3), Key::new("/a"), Some(b"a"));
    assert!(subject.disk.append(&[record]).is_err());
}

#[test]
fn a_store_whose_files_were_only_touched_or_copied_takes_writes() {
    let folder = tempdir().unwrap();
    let store = folder.path().join("store");
    let mut subject = TestStore::filled(&store);
    let touch = || {
        run_script(
            folder.path(),
            "touch -t 202001010000 store/*; chmod 600 store/db; cp -R store copy",
        )
    };
    for bytes in [Some(100), Some(LARGE_BYTES), None] {
        touch();
        subject.write(0, bytes);
    }
    touch();
    subject.rewrite();
    touch();
    subject.disk.reopen().unwrap();
    touch();
    subject.write(0, Some(100));
    subject.assert_stored_in(&store);
}

#[test]
fn a_write_is_not_acknowledged_if_the_files_were_replaced_meanwhile() {
    for script in ["rm store/db; cp backup/db store", "cp backup/db backup/tip store"] {
        let folder = tempdir().unwrap();
        let mut subject = TestStore::open(&folder.path().join("store"));
        subject.write(0, Some(100));
        run_script(folder.path(), "cp -R store backup");
        subject.write(1, Some(100));

        let written = subject.disk.write_log(|_| {
            run_script(folder.path(), script);
            Ok(())
        });
        let error = written.expect_err(script).to_string();
        assert!(error.contains("store/db was deleted or replaced"), "{script}: {error}");
    }
}

#[test]
fn after_a_failed_write_an_older_tip_is_accepted_but_an_older_log_is_not() {
    for (script, is_own) in
        [("cp backup/tip store", true), ("cp backup/db backup/tip store", false)]
    {
        let folder = tempdir().unwrap();
        let store = folder.path().join("store");
        let mut subject = TestStore::open(&store);
        subject.write(0, Some(100));
        run_script(folder.path(), "cp -R store backup");
        subject.write(1, Some(100));
        subject.disk.write_log(|_| Err(std::io::Error::other("the disk failed"))).unwrap_err();
        run_script(folder.path(), script);

        assert_eq!(subject.disk.reopen().is_ok(), is_own, "{script}");
        if is_own {
            subject.write(2, Some(100));
            subject.assert_stored_in(&store);
        }
    }
}

#[test]
fn a_store_with_blob_files_is_rewritten_at_once() {
    let folder = tempdir().unwrap();
    drop(TestStore::open(folder.path()));
    let record = LogRecord::new(Revision(2), Revision(2), Key::new("/a"), Some(&vec![1; 600_000]));
    let whole: Vec<u8> = record.chunks().flat_map(|(_, chunk)| chunk.to_vec()).collect();
    let (log, _) =
        opening::open(&directory::StoreDirectory::lock(folder.path()).unwrap(), OnLoss::Refuse)
            .unwrap();
    log.db.open_tree(log::RECORDS_TREE).unwrap().insert(chunk_key(Revision(2), 0), whole).unwrap();
    drop(log);
    assert_eq!(blob_files(folder.path()).unwrap().len(), 1);
    let tip = tip::encode(Revision(2), live::Digest::of([&record]));
    fs::write(folder.path().join("tip"), tip).unwrap();
    assert!(needs_no_trial(folder.path()), "the tip's record is in the blob file");
    let without_blob = copy_of(folder.path());
    fs::remove_file(&blob_files(without_blob.path()).unwrap()[0]).unwrap();
    let read_log = || fs::read(without_blob.path().join("db")).unwrap();
    let before = read_log();
    assert!(!needs_no_trial(without_blob.path()));
    assert!(DiskJournal::open(without_blob.path()).is_err());
    assert!(read_log() == before, "a store that lacks a needed blob file was changed");

    let mut subject = TestStore::open(folder.path());
    assert_eq!(subject.entries.len(), 1);
    while subject.disk.maintain(MaintenanceCause::Routine).unwrap() {}
    assert_eq!(blob_files(folder.path()).unwrap().len(), 0);
    subject.assert_stored_in(folder.path());
}

const UNFINISHED_SNAPSHOT: &str = "snap.0000000005131A53.generating";

#[test]
fn a_store_is_read_after_a_kill_in_the_middle_of_a_snapshot() {
    let folder = tempdir().unwrap();
    let subject = TestStore::filled(folder.path());
    fs::write(folder.path().join(UNFINISHED_SNAPSHOT), "").unwrap();
    subject.assert_opens_in(copy_of(folder.path()).path());
}

#[test]
fn a_new_store_opens_despite_a_half_written_settings_file() {
    let folder = tempdir().unwrap();
    let without_checksum = "segment_size: 2097152\nuse_compression: false\nversion: 0.34\n";
    fs::write(folder.path().join("conf"), without_checksum).unwrap();
    assert_eq!(TestStore::open(folder.path()).revision, Revision::FIRST);
}

#[test]
fn a_store_locked_by_an_older_server_is_not_modified() {
    let folder = tempdir().unwrap();
    let _in_use = log::open_db(folder.path()).unwrap();
    fs::write(folder.path().join(UNFINISHED_SNAPSHOT), "").unwrap();
    assert!(tools::read(folder.path()).unwrap_err().to_string().contains("in use"));
    assert!(folder.path().join(UNFINISHED_SNAPSHOT).exists());
}

#[test]
fn a_program_that_has_opened_the_log_can_read_all_of_it_after_a_rewrite() {
    let folder = tempdir().unwrap();
    let mut subject = TestStore::filled(folder.path());
    (0..20).for_each(|_| subject.write(0, Some(LARGE_BYTES)));
    let mut old_log = fs::File::open(folder.path().join("db")).unwrap();
    let backup = copy_of(folder.path());
    subject.rewrite();
    // This waits until the old log is closed.
    subject.disk.maintain(MaintenanceCause::MakeRoom).unwrap();
    let mut copied_log = fs::File::create(backup.path().join("db")).unwrap();
    std::io::copy(&mut old_log, &mut copied_log).unwrap();
    subject.assert_stored_in(backup.path());
}
