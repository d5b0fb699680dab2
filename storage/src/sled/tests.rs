use std::cell::Cell;

use bytes::Bytes;

use super::*;
use crate::Change;
use crate::conformance::{create, delete, update};

fn open(directory: &Path) -> Sled {
    Sled::open(directory, Options::default()).unwrap()
}

async fn keys(store: &Sled) -> Vec<(String, u64, u64)> {
    let read = store.range("/", At::Latest, Page::default()).await.unwrap();
    read.value
        .into_iter()
        .map(|kv| (kv.key.as_str().to_owned(), kv.created.0, kv.modified.0))
        .collect()
}

fn create_with_size(key: &str, bytes: usize, fill: u8) -> Change {
    Change::Create { key: Key::new(key), value: Bytes::from(vec![fill; bytes]) }
}

/// Waits until no rewrite is running, and returns the store's size on disk.
fn disk_bytes(directory: &Path) -> u64 {
    let read = || {
        let bytes = tools::disk_bytes(directory).ok();
        if directory.join("db.rewrite").exists() { None } else { bytes }
    };
    eventually::wait_for("the end of a rewrite").until(read, Option::is_some).unwrap()
}

fn blob_files(directory: &Path) -> usize {
    std::fs::read_dir(directory.join("blobs")).map_or(0, Iterator::count)
}

#[tokio::test]
async fn writes_survive_a_restart() {
    let directory = tempfile::tempdir().unwrap();
    let before = {
        let store = open(directory.path());
        let first = store.commit(create("/a", "1").into()).await.unwrap().revision;
        store.commit(create("/b", "1").into()).await.unwrap();
        store.commit(update("/a", "2", first).into()).await.unwrap();
        store.commit(delete("/b", Revision(3)).into()).await.unwrap();
        store.commit(create_with_size("/large", 300_000, b'x').into()).await.unwrap();
        keys(&store).await
    };
    let store = open(directory.path());
    assert_eq!(keys(&store).await, before);
    assert_eq!(store.commit(create("/c", "1").into()).await.unwrap().revision, Revision(7));
}

#[tokio::test]
async fn the_revision_survives_a_restart_even_if_the_newest_record_was_compacted() {
    let directory = tempfile::tempdir().unwrap();
    {
        let store = open(directory.path());
        store.commit(create("/a", "1").into()).await.unwrap();
        let deleted = store.commit(delete("/a", Revision(2)).into()).await.unwrap().revision;
        store.compact(deleted).await.unwrap();
    }
    let store = open(directory.path());
    assert_eq!(store.status().revision, Revision(3));
    assert!(keys(&store).await.is_empty());
}

#[tokio::test]
async fn a_small_store_with_mostly_obsolete_records_is_rewritten_when_it_is_closed() {
    let directory = tempfile::tempdir().unwrap();
    let store = open(directory.path());
    let mut expected = store.commit(create("/a", "1").into()).await.unwrap().revision;
    for letter in 'a'..='j' {
        let value = letter.to_string().repeat(400_000);
        expected = store.commit(update("/a", &value, expected).into()).await.unwrap().revision;
    }
    let before = keys(&store).await;
    assert!(disk_bytes(directory.path()) > 6 << 20);

    drop(store);
    assert!(disk_bytes(directory.path()) < 3 << 20);
    assert_eq!(keys(&open(directory.path())).await, before);
}

#[tokio::test]
async fn a_watch_from_before_a_restart_is_too_old() {
    let directory = tempfile::tempdir().unwrap();
    {
        let store = open(directory.path());
        store.commit(create("/a", "1").into()).await.unwrap();
        store.commit(create("/b", "1").into()).await.unwrap();
    }
    let store = open(directory.path());
    let error = store.watch("/", Revision(2)).unwrap_err();
    assert_eq!(error, Error::Compacted { oldest: Revision(3) });
}

/// Overwrites a value often, with a compaction after each time; the disk must not grow with it.
async fn assert_disk_bounded_under_overwrites(value_bytes: usize, rounds: u8, disk_bytes_max: u64) {
    let directory = tempfile::tempdir().unwrap();
    {
        let store = open(directory.path());
        let mut modified =
            store.commit(create_with_size("/a", value_bytes, 0).into()).await.unwrap().revision;
        for round in 0..rounds {
            let value = Bytes::from(vec![round; value_bytes]);
            let change = Change::Update { key: Key::new("/a"), value, expected: modified };
            modified = store.commit(change.into()).await.unwrap().revision;
            store.compact(modified).await.unwrap();
        }
        assert_eq!(blob_files(directory.path()), 0);
        let bytes = disk_bytes(directory.path());
        assert!(bytes < disk_bytes_max, "{bytes} bytes for a value of {value_bytes}");
    }
    let store = open(directory.path());
    let read = store.get(&Key::new("/a"), At::Latest).await.unwrap().value.unwrap();
    assert_eq!(read.value, vec![rounds - 1; value_bytes]);
}

#[tokio::test]
async fn the_disk_stays_bounded_under_overwrites_of_200_kilobytes() {
    assert_disk_bounded_under_overwrites(200_000, 100, 20_000_000).await;
}

#[tokio::test]
async fn the_disk_stays_bounded_under_overwrites_of_a_megabyte() {
    assert_disk_bounded_under_overwrites(1_000_000, 40, 30_000_000).await;
}

#[tokio::test]
async fn the_disk_stays_bounded_under_concurrent_hot_loops_without_a_compaction() {
    const WRITERS: u8 = 8;
    const ROUNDS: u8 = 25;
    const VALUE_BYTES: usize = 400_000;

    let directory = tempfile::tempdir().unwrap();
    let store = open(directory.path());

    // Each writer keeps creating an object and deleting its previous one, so only the last remains.
    let hot_loop = async |writer: u8| {
        let mut last: Option<Change> = None;
        for round in 0..ROUNDS {
            let key = format!("/{writer}/{round}");
            let created = store
                .commit(create_with_size(&key, VALUE_BYTES, round).into())
                .await
                .unwrap()
                .revision;
            if let Some(deletion) = last.replace(delete(&key, created)) {
                store.commit(deletion.into()).await.unwrap();
            }
        }
    };
    futures_util::future::join_all((0..WRITERS).map(hot_loop)).await;

    let before = keys(&store).await;
    assert_eq!(before.len(), usize::from(WRITERS));
    drop(store);

    let bytes = disk_bytes(directory.path());
    assert!(bytes < u64::from(WRITERS) * u64::from(ROUNDS) * VALUE_BYTES as u64, "{bytes}");
    assert_eq!(tools::check(directory.path()).unwrap().broken, [""; 0]);
    assert_eq!(keys(&open(directory.path())).await, before);
}

#[tokio::test]
async fn small_objects_between_large_overwrites_do_not_keep_the_file_large() {
    let directory = tempfile::tempdir().unwrap();
    let store = open(directory.path());
    let mut modified =
        store.commit(create_with_size("/hot", 500_000, 0).into()).await.unwrap().revision;
    let value = "x".repeat(500_000);
    for round in 0..150 {
        modified = store.commit(update("/hot", &value, modified).into()).await.unwrap().revision;
        store.commit(create_with_size(&format!("/small/{round}"), 200, 0).into()).await.unwrap();
        let bytes = disk_bytes(directory.path());
        assert!(bytes < 50_000_000, "{bytes} bytes after round {round}");
    }
}

#[tokio::test]
async fn an_overwritten_value_is_stored_as_a_diff() {
    let directory = tempfile::tempdir().unwrap();
    let store = open(directory.path());
    let key = Key::new("/a");
    let first = store.commit(create_with_size("/a", 5000, b'x').into()).await.unwrap().revision;
    let read = async || store.get(&key, At::Exact(first)).await.unwrap().value.unwrap().value;
    let whole = read().await;
    store.commit(update("/a", &"x".repeat(5001), first).into()).await.unwrap();
    let unpacked = read().await;
    assert_eq!(unpacked, whole);
    assert_ne!(unpacked.as_ptr(), whole.as_ptr(), "the index still has the whole value");
}

#[tokio::test]
async fn a_full_store_rejects_writes_and_accepts_deletions() {
    let directory = tempfile::tempdir().unwrap();
    let options = Options { value_bytes_max: 600, total_bytes_max: 1000 };
    let store = Sled::open(directory.path(), options).unwrap();
    let created = store.commit(create_with_size("/a", 600, b'x').into()).await.unwrap().revision;
    assert_eq!(store.commit(create_with_size("/b", 600, b'x').into()).await, Err(Error::NoSpace));
    assert_eq!(
        store.commit(create_with_size("/c", 601, b'x').into()).await,
        Err(Error::TooLarge { limit_bytes: 600 })
    );
    let deleted = store.commit(delete("/a", created).into()).await.unwrap().revision;
    store.compact(deleted).await.unwrap();
    store.commit(create_with_size("/b", 600, b'x').into()).await.unwrap();
}

#[tokio::test]
async fn a_directory_in_use_is_rejected() {
    let directory = tempfile::tempdir().unwrap();
    let _store = open(directory.path());
    let error = Sled::open(directory.path(), Options::default()).unwrap_err();
    assert!(error.to_string().contains("in use by another process"), "{error}");
}

#[tokio::test]
async fn an_unknown_format_is_rejected() {
    let directory = tempfile::tempdir().unwrap();
    {
        let db = log::open_db(directory.path()).unwrap();
        db.open_tree("meta").unwrap().insert("format", "99").unwrap();
        db.flush().unwrap();
    }
    let error = Sled::open(directory.path(), Options::default()).unwrap_err();
    assert!(error.to_string().contains("has format 99"), "{error}");
}

#[test]
fn records_without_a_format_are_not_taken_for_a_new_store() {
    let directory = tempfile::tempdir().unwrap();
    {
        let locked = directory::StoreDirectory::lock(directory.path()).unwrap();
        let (mut log, _) = opening::open(&locked, expected_log::OnLoss::Refuse).unwrap();
        let record = layout::LogRecord::new(Revision(2), Revision(2), Key::new("/a"), Some(b"1"));
        log.append(&[record]).unwrap();
        log.meta.remove(log::FORMAT_KEY).unwrap();
        log.db.flush().unwrap();
    }
    let error = Sled::open(directory.path(), Options::default()).unwrap_err();
    assert!(error.to_string().contains("has records but no format"), "{error}");
}

/// The directory of a closed store with forty keys.
async fn store_with_forty_keys() -> tempfile::TempDir {
    let directory = tempfile::tempdir().unwrap();
    let store = open(directory.path());
    for number in 0..40 {
        store.commit(create_with_size(&format!("/{number}"), 5_000, number).into()).await.unwrap();
    }
    directory
}

#[tokio::test]
async fn damaged_files_are_rejected_and_never_partly_read() {
    let original = store_with_forty_keys().await;
    let bytes = std::fs::read(original.path().join("db")).unwrap();
    for part in 0..16 {
        let directory = tempfile::tempdir().unwrap();
        for file in ["conf", "db", "tip"] {
            std::fs::copy(original.path().join(file), directory.path().join(file)).unwrap();
        }
        if part == 0 {
            assert_eq!(keys(&open(directory.path())).await.len(), 40);
        }
        let mut damaged = bytes.clone();
        let at = part * 12_000;
        damaged[at..at + 200].fill(0xa5);
        std::fs::write(directory.path().join("db"), damaged).unwrap();
        let error = Sled::open(directory.path(), Options::default()).unwrap_err();
        assert!(matches!(error, Error::Corrupt(_)), "part {part}: {error}");
    }
}

#[tokio::test]
async fn truncated_files_are_rejected_or_complete() {
    let original = store_with_forty_keys().await;
    let bytes = std::fs::read(original.path().join("db")).unwrap();
    let mut rejected = 0;
    for part in 0..10 {
        let directory = tempfile::tempdir().unwrap();
        for file in ["conf", "tip"] {
            std::fs::copy(original.path().join(file), directory.path().join(file)).unwrap();
        }
        let cut = &bytes[..bytes.len() * part / 10];
        std::fs::write(directory.path().join("db"), cut).unwrap();
        match Sled::open(directory.path(), Options::default()) {
            Ok(store) => assert_eq!(keys(&store).await.len(), 40, "part {part}"),
            Err(error) => {
                assert!(matches!(error, Error::Corrupt(_)), "part {part}: {error}");
                rejected += 1;
            }
        }
    }
    assert!(rejected > 0);
}

thread_local! {
    /// A test puts an open store here. `directory::lock` drops it when it finds the lock taken,
    /// which simulates a store that closes while another is opening.
    pub(super) static CLOSED_WHEN_FOUND_LOCKED: Cell<Option<Sled>> = const { Cell::new(None) };
}

#[tokio::test]
async fn opening_waits_for_a_store_that_is_just_being_closed() {
    let directory = tempfile::tempdir().unwrap();
    let store = open(directory.path());
    store.commit(create("/a", "1").into()).await.unwrap();
    CLOSED_WHEN_FOUND_LOCKED.set(Some(store));
    let store = open(directory.path());
    assert!(CLOSED_WHEN_FOUND_LOCKED.take().is_none(), "the first store did not hold its lock");
    assert_eq!(keys(&store).await, [("/a".to_owned(), 2, 2)]);
}

/// A power failure during a sync can leave any subset of the written blocks on disk.
#[test]
fn a_power_failure_during_a_group_commit_loses_only_its_last_records() {
    const BLOCK_BYTES: usize = 4096;

    let records = |revisions: std::ops::Range<u64>, bytes: usize| -> Vec<_> {
        let record = |revision: Revision| {
            let key = Key::new(&format!("/{revision}"));
            layout::LogRecord::new(revision, revision, key, Some(&vec![b'x'; bytes]))
        };
        revisions.map(Revision).map(record).collect()
    };

    // Each case starts with the size of the records written beforehand. With every size except
    // 1000, the small commit that follows crosses a boundary between two log segments.
    let small = [1000, 15_000, 17_000, 19_000].into_iter().map(|earlier| (earlier, 16, 16_000));
    for (earlier, count, bytes) in small.chain([(1000, 256, 26_000)]) {
        let directory = tempfile::tempdir().unwrap();
        let read = |name| std::fs::read(directory.path().join(name)).unwrap();
        let (mut log, _) = DiskJournal::open(directory.path()).unwrap();
        log.append(&records(2..50, earlier)).unwrap();

        let mut before = read("db");
        let old_tip = read(tip::NAME);
        log.append(&records(50..50 + count, bytes)).unwrap();
        let after = read("db");
        let conf = read("conf");
        before.resize(after.len(), 0);

        let blocks = before.chunks(BLOCK_BYTES).zip(after.chunks(BLOCK_BYTES)).enumerate();
        for (index, (old, _)) in blocks.filter(|(_, (old, new))| old != new).step_by(20).take(3) {
            let mut db = after.clone();
            db[index * BLOCK_BYTES..][..old.len()].copy_from_slice(old);
            let failed = tempfile::tempdir().unwrap();
            for (name, content) in [("db", &db), ("conf", &conf), (tip::NAME, &old_tip)] {
                std::fs::write(failed.path().join(name), content).unwrap();
            }
            let (_, recovered) = DiskJournal::open(failed.path()).unwrap();
            assert!(recovered.revision >= Revision(49), "{count} records, block {index}");
            assert_eq!(recovered.entries.len() as u64, recovered.revision.0 - 1, "no gap");
        }
    }
}
