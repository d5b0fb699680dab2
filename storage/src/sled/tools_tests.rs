//! Tests of the offline operations.

use std::os::unix::fs::MetadataExt as _;

use bytes::Bytes;

use super::directory::StoreDirectory;
use super::layout::{LogRecord, chunk_key};
use super::tools::{Contents, check, compact, disk_bytes, import, read};
use super::*;
use crate::Change;
use crate::conformance::{create, delete, update};

/// Creates a store with some history, and returns its contents.
async fn create_store_with_history(directory: &Path) -> Contents {
    let store = Sled::open(directory, Options::default()).unwrap();
    store.commit(create("/a", "1").into()).await.unwrap();
    store.commit(create("/b", "1").into()).await.unwrap();
    store.commit(update("/a", "2", Revision(2)).into()).await.unwrap();
    store.commit(delete("/b", Revision(3)).into()).await.unwrap();
    let large = Bytes::from(vec![0xff; 100_000]);
    store.commit(Change::Create { key: Key::new("/large"), value: large }.into()).await.unwrap();
    store.commit(create("/c", "1").into()).await.unwrap();
    store.commit(delete("/c", Revision(7)).into()).await.unwrap();
    let found = store.range("/", At::Latest, Page::default()).await.unwrap();
    Contents { revision: found.revision, entries: found.value }
}

#[tokio::test]
async fn read_and_import_round_trip() {
    let folder = tempfile::tempdir().unwrap();
    let [from, to] = ["from", "to"].map(|name| folder.path().join(name));
    let contents = create_store_with_history(&from).await;
    assert_eq!(contents.revision, Revision(8), "the last change left nothing");
    assert_eq!(read(&from), Ok(contents.clone()));
    import(&to, &contents).unwrap();
    assert_eq!(to.join("db").metadata().unwrap().mode() & 0o777, 0o600);
    assert_eq!(read(&to), Ok(contents.clone()));
    let checked = check(&to).unwrap();
    assert_eq!((checked.broken, checked.entries), (Vec::new(), contents.entries));
    let store = Sled::open(&to, Options::default()).unwrap();
    assert_eq!(store.commit(create("/c", "1").into()).await.unwrap().revision, Revision(9));
    let error = import(&to, &Contents::default()).unwrap_err().to_string();
    assert!(error.contains("is not empty"), "{error}");
}

#[tokio::test]
async fn inconsistent_contents_are_not_imported() {
    let folder = tempfile::tempdir().unwrap();
    let contents = create_store_with_history(&folder.path().join("from")).await;
    let to = folder.path().join("to");
    let spoilt: [fn(&mut Contents); 4] = [
        |contents| contents.revision = Revision(5),
        |contents| contents.entries[0].modified = contents.entries[1].modified,
        |contents| contents.entries[0].created = Revision(7),
        |contents| contents.entries[0].created = Revision(0),
    ];
    for spoil in spoilt {
        let mut contents = contents.clone();
        spoil(&mut contents);
        assert!(import(&to, &contents).is_err(), "{contents:?}");
        assert!(std::fs::read_dir(folder.path()).unwrap().count() == 1, "nothing is left of it");
    }
}

#[test]
fn compaction_frees_space_and_keeps_the_contents() {
    let folder = tempfile::tempdir().unwrap();
    let directory = folder.path().join("store");
    {
        // Append to the journal directly, because the writer thread would rewrite the log by
        // itself.
        let (mut disk, _) = DiskJournal::open(&directory).unwrap();
        for round in 2..62_u8 {
            let revision = Revision(round.into());
            let value = vec![round; 200_000];
            disk.append(&[LogRecord::new(revision, Revision(2), Key::new("/a"), Some(&value))])
                .unwrap();
        }
    }
    let before = read(&directory).unwrap();
    let compacted = compact(&directory).unwrap();
    assert!(compacted.before_bytes > 10_000_000, "{compacted:?}");
    assert!(compacted.after_bytes < 5_000_000, "{compacted:?}");
    assert_eq!(compacted.after_bytes, disk_bytes(&directory).unwrap());
    assert_eq!(read(&directory), Ok(before));
    assert_eq!(check(&directory).unwrap().records, 1);
    assert_eq!(std::fs::read_dir(folder.path()).unwrap().count(), 1, "nothing is left over");
}

#[tokio::test]
async fn offline_tools_reject_a_store_that_is_in_use() {
    let folder = tempfile::tempdir().unwrap();
    let _open = Sled::open(folder.path(), Options::default()).unwrap();
    for error in [check(folder.path()).unwrap_err(), compact(folder.path()).unwrap_err()] {
        assert!(error.to_string().contains("in use by another process"), "{error}");
    }
}

#[test]
fn a_missing_store_is_not_created() {
    let folder = tempfile::tempdir().unwrap();
    for error in [check(folder.path()).unwrap_err(), read(folder.path()).unwrap_err()] {
        assert!(error.to_string().contains("there is no store"), "{error}");
    }
    assert_eq!(std::fs::read_dir(folder.path()).unwrap().count(), 0);
}

#[tokio::test]
async fn check_reports_every_inconsistency() {
    let folder = tempfile::tempdir().unwrap();
    let directory = folder.path().join("store");
    let contents = create_store_with_history(&directory).await;
    assert_eq!(check(&directory).unwrap().broken, Vec::<String>::new());

    {
        let (mut log, _) =
            opening::open(&StoreDirectory::lock(&directory).unwrap(), expected_log::OnLoss::Refuse)
                .unwrap();
        let record = |revision, created| {
            LogRecord::new(Revision(revision), Revision(created), Key::new("/a"), Some(b""))
        };
        // Add two invalid records: the first changes the key's creation revision, and the second is
        // modified before it is created.
        log.append(&[record(20, 20), record(21, 22)]).unwrap();
        std::fs::write(directory.join("tip"), tip::encode(Revision(30), live::Digest(0))).unwrap();
        log.meta.insert("strange", "1").unwrap();
        log.db.open_tree("strangers").unwrap();
        let records = log.db.open_tree("log").unwrap();
        records.insert(chunk_key(Revision(22), 0), "no record").unwrap();
        log.db.flush().unwrap();
    }

    std::fs::create_dir_all(directory.join("blobs")).unwrap();
    std::fs::write(directory.join("blobs/7"), "value").unwrap();

    let checked = check(&directory).unwrap();
    assert_eq!(checked.records, contents.entries.len() + 5 + 2);
    let expected = [
        "unknown tree strangers",
        "unknown entry strange",
        "the record of revision 20, /a: it was created at another revision than before",
        "the record of revision 21, /a: it was changed before it was created",
        "the record of revision 22 is damaged",
        "the log ends at revision 21, but revision 30 was reached",
        "1 values are files of their own",
    ];
    assert_eq!(checked.broken.len(), expected.len(), "{:#?}", checked.broken);
    for (found, expected) in checked.broken.iter().zip(expected) {
        assert!(found.starts_with(expected), "{found}");
    }
}
