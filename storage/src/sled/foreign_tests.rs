//! Tests of directories with files that the store did not write, or did not finish.

use std::fs;
use std::path::Path;

use tempfile::{TempDir, tempdir};

use super::directory::{StoreDirectory, files_in};
use super::disk::DiskJournal;
use super::expected_log::OnLoss;
use super::foreign::keep_under_second_name;
use super::opening;
use super::rewrite::LogRewrite;
use super::rewrite_tests::{TestStore, copy_of, copy_over};
use super::tools;
use super::workspace::Workspace;

const NOTES: &[u8] = b"These are the notes of the user, and are no part of a store.";

fn write(directory: &Path, name: &str, content: &[u8]) {
    let path = directory.join(name);
    fs::create_dir_all(path.parent().unwrap()).unwrap();
    fs::write(path, content).unwrap();
}

/// The contents of the files that have got a second name.
pub(super) fn kept_files(directory: &Path) -> Vec<Vec<u8>> {
    let files = files_in(directory, |name| name.starts_with(b"kept-")).unwrap();
    files.iter().map(|file| fs::read(file).unwrap()).collect()
}

fn small_store() -> TempDir {
    let folder = tempdir().unwrap();
    TestStore::open(folder.path()).write(0, Some(100));
    folder
}

#[test]
fn a_foreign_file_that_opening_would_destroy_is_named_and_kept() {
    let empty = tempdir().unwrap();
    let store = small_store();
    let after_zeros = [&[0; 4096][..], NOTES].concat();
    let rows: [(&TempDir, &str, &[u8]); 17] = [
        (&empty, "db", NOTES),
        (&empty, "db", b"a"),
        (&empty, "db", &after_zeros),
        (&empty, "conf", NOTES),
        (&empty, "tip", NOTES),
        (&empty, "blobs/2024", NOTES),
        (&empty, "snap.tar", NOTES),
        (&empty, "blobs/1", b"a"),
        (&empty, "snap.2024010112000000", NOTES),
        (&store, "blobs/2024", NOTES),
        (&store, "blobs/20240101", NOTES),
        (&store, "blobs/+4912345678", NOTES),
        (&store, "db", NOTES),
        (&store, "conf", b"a=1"),
        (&store, "snap.", NOTES),
        (&store, "snap.0.png", NOTES),
        (&store, "snap.0000000000000001.txt", NOTES),
    ];

    for (base, name, content) in rows {
        let folder = copy_of(base.path());
        write(folder.path(), name, content);
        // The first attempt must leave nothing that makes the second accept the file.
        for _ in 0..2 {
            let error = DiskJournal::open(folder.path()).err().expect(name).to_string();
            assert!(error.contains(&format!("/{name} ")), "{error}");
            assert!(error.contains("move it away"), "{error}");
        }
        assert!(tools::compact(folder.path()).is_err(), "{name}");
        assert_eq!(fs::read(folder.path().join(name)).unwrap(), content, "{name}");
    }
}

#[test]
fn other_foreign_files_outlast_a_start_and_a_rewrite() {
    let folder = tempdir().unwrap();
    let names = ["db.rewritten", "db.trial/notes", "db.rewrite/blobs/notes", "blobs/notes", "db.1"];
    names.iter().for_each(|name| write(folder.path(), name, NOTES));
    drop(TestStore::open(folder.path()));
    tools::compact(folder.path()).unwrap();
    for name in names {
        assert_eq!(fs::read(folder.path().join(name)).expect(name), NOTES, "{name}");
    }
}

#[test]
fn a_file_that_a_crash_may_have_torn_is_kept_and_stops_no_start() {
    let store = small_store();
    let rows: [(&str, &[u8]); 4] = [
        ("blobs/20240101", b"mine"),
        ("blobs/20240101", b"2024\tnotes"),
        ("snap.2024010112000000", NOTES),
        ("snap.0000000000000001.txt~", NOTES),
    ];
    for (name, content) in rows {
        let folder = copy_of(store.path());
        write(folder.path(), name, content);
        tools::compact(folder.path()).expect(name);
        assert_eq!(kept_files(folder.path().join(name).parent().unwrap()), [content], "{name}");
    }
}

#[test]
fn a_file_is_kept_once_and_whole_after_an_interrupted_copy() {
    let folder = tempdir().unwrap();
    let file = folder.path().join("1");
    fs::write(&file, NOTES).unwrap();
    keep_under_second_name(&file).unwrap();
    keep_under_second_name(&file).unwrap();
    assert_eq!(kept_files(folder.path()), [NOTES]);

    let kept = files_in(folder.path(), |name| name.starts_with(b"kept-")).unwrap().remove(0);
    fs::remove_file(&kept).unwrap();
    fs::write(&kept, &NOTES[..10]).unwrap();
    keep_under_second_name(&file).unwrap();
    assert_eq!(kept_files(folder.path()), [NOTES]);
}

#[test]
fn a_rewrite_spares_files_that_were_added_after_the_start() {
    let folder = small_store();
    let mut subject = TestStore::open(folder.path());
    let names = ["blobs/2024", "snap.2024010112000000"];
    names.iter().for_each(|name| write(folder.path(), name, NOTES));
    subject.rewrite();
    for name in names {
        assert_eq!(fs::read(folder.path().join(name)).expect(name), NOTES, "{name}");
    }
}

#[test]
fn a_copy_of_a_store_is_kept_under_any_name() {
    let [fresh, restarted, compacted] = [(); 3].map(|()| small_store());
    drop(TestStore::open(restarted.path()));
    tools::compact(compacted.path()).unwrap();
    // With no snapshot, the compacted store has the same files as an unfinished rewrite, except for
    // the marker.
    let folders = [&fresh, &restarted, &compacted].map(|it| (it, copy_of(it.path())));
    for (original, folder) in folders {
        let log = fs::read(original.path().join("db")).unwrap();
        for name in ["db.trial", "db.trial-3", "db.rewrite"] {
            copy_over(original.path(), &folder.path().join(name));
        }
        write(folder.path(), "db.rewrite-3/db", &log);
        write(folder.path(), "db.rewritten", &log);

        tools::read(folder.path()).unwrap();
        tools::compact(folder.path()).unwrap();
        for name in
            ["db.trial/db", "db.trial-3/db", "db.rewrite/db", "db.rewrite-3/db", "db.rewritten"]
        {
            assert!(fs::read(folder.path().join(name)).expect(name) == log, "{name}");
        }
    }
}

#[test]
fn what_a_crash_leaves_of_a_workspace_is_removed() {
    let store = small_store();
    let directory = StoreDirectory::lock(store.path()).unwrap();
    let _rewrite = LogRewrite::begin(&directory).unwrap();
    copy_over(small_store().path(), &Workspace::Trial.create(&directory).unwrap());
    // These have no marker, but are removed because they hold no file. A server that is killed
    // before it creates the marker leaves the first one.
    fs::create_dir(store.path().join("db.trial-2")).unwrap();
    fs::create_dir_all(store.path().join("db.rewrite-2/blobs")).unwrap();

    let folder = copy_of(store.path());
    drop(TestStore::open(folder.path()));
    let left = files_in(folder.path(), |name| name.starts_with(b"db.")).unwrap();
    assert!(left.is_empty(), "{left:?}");
}

#[test]
fn a_store_whose_creation_crashed_opens() {
    let created = tempdir().unwrap();
    drop(opening::open(&StoreDirectory::lock(created.path()).unwrap(), OnLoss::Refuse).unwrap());
    let log = fs::read(created.path().join("db")).unwrap();
    let settings = fs::read(created.path().join("conf")).unwrap();
    let without_header = [&[0; 20][..], &log[20..]].concat();
    let rows: [(&[u8], &[u8]); 8] = [
        (b"", b""),
        (b"", &settings[..30]),
        (b"", &[0; 62]),
        (&vec![0; log.len()], &settings),
        (&log[..10], &settings),
        (&log[..30], &settings),
        (&without_header, &settings),
        (&log, b""),
    ];
    for (row, (log, settings)) in rows.into_iter().enumerate() {
        let folder = tempdir().unwrap();
        write(folder.path(), "db", log);
        write(folder.path(), "conf", settings);
        assert_eq!(DiskJournal::open(folder.path()).err(), None, "row {row}");
    }
}

#[test]
fn a_directory_in_the_place_of_the_log_is_named_and_nothing_is_created_beside_it() {
    let folder = tempdir().unwrap();
    write(folder.path(), "db/notes", NOTES);
    let error = DiskJournal::open(folder.path()).err().unwrap().to_string();
    assert!(error.contains("/db was not written by this server"), "{error}");
    assert_eq!(files_in(folder.path(), |_| true).unwrap(), [folder.path().join("db")]);
}

// Other systems may not allow such a name.
#[cfg(target_os = "linux")]
#[test]
fn a_file_among_the_blobs_whose_name_is_not_text_is_named() {
    use std::os::unix::ffi::OsStrExt as _;

    let folder = small_store();
    let file = folder.path().join(std::ffi::OsStr::from_bytes(b"blobs/caf\xe9"));
    fs::write(&file, NOTES).unwrap();
    let error = DiskJournal::open(folder.path()).err().unwrap().to_string();
    assert!(error.contains("/blobs/caf\u{fffd} was not written by this server"), "{error}");
    assert_eq!(fs::read(file).unwrap(), NOTES);
}

#[test]
fn a_log_of_unknown_data_is_kept_when_a_legacy_rewritten_log_replaces_it() {
    let folder = small_store();
    let expected = tools::read(folder.path()).unwrap();
    fs::rename(folder.path().join("db"), folder.path().join("db.rewritten")).unwrap();
    write(folder.path(), "db", NOTES);
    assert_eq!(DiskJournal::open(folder.path()).unwrap().1, expected);
    assert_eq!(kept_files(folder.path()), [NOTES]);
}

#[test]
fn a_marked_workspace_is_removed_only_if_every_file_in_it_may_be_the_servers() {
    for (name, stays) in [
        ("notes", true),
        ("snap.tar", true),
        ("blobs/notes", true),
        ("snap.0000000000000001", false),
        (".tmpAb12Cd", false),
        ("blobs/.nfs0001", false),
    ] {
        let folder = tempdir().unwrap();
        let directory = StoreDirectory::lock(folder.path()).unwrap();
        let workspace = Workspace::Trial.create(&directory).unwrap();
        write(&workspace, name, NOTES);
        assert_eq!(Workspace::Trial.remove(&directory).len(), usize::from(stays), "{name}");
        assert_eq!([workspace.exists(), workspace.join(name).exists()], [stays; 2], "{name}");
    }
}

#[test]
fn nothing_is_imported_beside_the_files_of_a_store_that_lacks_its_log() {
    for name in ["conf", "tip", "snap.0000000000000001", "blobs/1"] {
        let folder = tempdir().unwrap();
        write(folder.path(), name, NOTES);
        let error = tools::import(folder.path(), &tools::Contents::default()).unwrap_err();
        assert!(error.to_string().contains(&format!("/{name} belongs to a store")), "{error}");
        assert_eq!(fs::read(folder.path().join(name)).unwrap(), NOTES, "{name}");
        assert!(!folder.path().join("db").exists(), "{name}");
    }
}
