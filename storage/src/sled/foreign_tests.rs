//! Tests of directories with files that the store did not write, or did not finish.

use std::fs;
use std::path::Path;

use tempfile::{TempDir, tempdir};

use super::disk::DiskJournal;
use super::rewrite_tests::{TestStore, copy_of};
use super::tools;

const NOTES: &[u8] = b"These are the notes of the user, and are no part of a store.";

fn write(directory: &Path, name: &str, content: &[u8]) {
    let path = directory.join(name);
    fs::create_dir_all(path.parent().unwrap()).unwrap();
    fs::write(path, content).unwrap();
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
    let rows: [(&TempDir, &str, &[u8]); 12] = [
        (&empty, "db", NOTES),
        (&empty, "db", b"a"),
        (&empty, "db", &after_zeros),
        (&empty, "conf", NOTES),
        (&empty, "tip", NOTES),
        (&empty, "blobs/2024", NOTES),
        (&empty, "snap.tar", NOTES),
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
fn a_store_whose_creation_crashed_opens() {
    let created = tempdir().unwrap();
    drop(TestStore::open(created.path()));
    let log = fs::read(created.path().join("db")).unwrap();
    let settings = fs::read(created.path().join("conf")).unwrap();
    let without_header = [&[0; 20][..], &log[20..]].concat();
    let rows: [(&[u8], &[u8]); 8] = [
        (b"", b""),
        (b"", &settings[..30]),
        (b"", &[0; 62]),
        (&[0; 4096], &settings),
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
