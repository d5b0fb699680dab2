//! Tests of the recovery from temporary disk faults, on real files.

use std::io;
use std::sync::atomic::{AtomicUsize, Ordering};

use bytes::Bytes;
use eventually::wait_for;

use super::layout::LogRecord;
use super::*;
use crate::conformance::{create, delete, update};
use crate::fault::Fault;

fn open(directory: &Path, faults: &Faults) -> Sled {
    Sled::open_with_faults(directory, Options::default(), faults).unwrap()
}

async fn value(store: &Sled, key: &str) -> Option<Bytes> {
    store.get(&Key::new(key), At::Latest).await.unwrap().value.map(|read| read.value)
}

async fn clear_fault_and_wait_for_recovery(store: &Sled, faults: &Faults) {
    faults.set(None);
    wait_for("the store to heal")
        .until_async(async || store.status(), |status| status.failure.is_none() && !status.full)
        .await;
}

/// Counts the writer's disk operations, and lets a test block the writer after an append.
#[derive(Default)]
struct WriterMonitor {
    appends: AtomicUsize,
    reopens: AtomicUsize,
    /// A test holds this lock to keep `append` from returning.
    gate: tokio::sync::Mutex<()>,
}

struct MonitoredJournal(FaultyJournal<DiskJournal>, Arc<WriterMonitor>);

impl Journal for MonitoredJournal {
    fn append(&mut self, records: &[LogRecord]) -> io::Result<()> {
        let stored = self.0.append(records);
        self.1.appends.fetch_add(1, Ordering::SeqCst);
        drop(self.1.gate.blocking_lock());
        stored
    }

    fn room(&self, room: SpaceClass) -> u64 {
        self.0.room(room)
    }

    fn reopen(&mut self) -> Result<Contents, Error> {
        self.1.reopens.fetch_add(1, Ordering::SeqCst);
        self.0.reopen()
    }
}

fn open_monitored(directory: &Path, faults: &Faults) -> (Sled, Arc<WriterMonitor>) {
    let (journal, recovered) = DiskJournal::open(directory).unwrap();
    let monitor = Arc::<WriterMonitor>::default();
    let journal =
        MonitoredJournal(FaultyJournal { journal, faults: faults.clone() }, Arc::clone(&monitor));
    (Sled::start(journal, recovered, Options::default()).unwrap(), monitor)
}

async fn wait_for_count(what: &str, counter: &AtomicUsize, count: usize) {
    wait_for(what)
        .until_async(async || counter.load(Ordering::SeqCst), |reached| *reached >= count)
        .await;
}

#[tokio::test]
async fn a_store_recovers_when_its_disk_is_writable_again() {
    for (fault, made) in
        [(Fault::WriteError, false), (Fault::ShortWrite, false), (Fault::FailedSync, true)]
    {
        let directory = tempfile::tempdir().unwrap();
        let faults = Faults::default();
        let store = open(directory.path(), &faults);
        let mut watch = store.watch("/", Revision::FIRST).unwrap();
        store.commit(create("/a", "1").into()).await.unwrap();
        faults.set(Some(fault));
        let failed = store.commit(update("/a", "2", Revision(2)).into()).await;
        assert!(matches!(failed, Err(Error::ReadOnly(_))), "{fault:?}: {failed:?}");
        let rejected = store.commit(create("/b", "1").into()).await;
        assert!(matches!(rejected, Err(Error::ReadOnly(_))), "{fault:?}: {rejected:?}");
        assert!(store.status().failure.is_some());
        assert_eq!(value(&store, "/a").await.unwrap(), "1", "reads go on, {fault:?}");
        store.compact(Revision(2)).await.unwrap();

        clear_fault_and_wait_for_recovery(&store, &faults).await;
        let expected = if made { "2" } else { "1" };
        assert_eq!(value(&store, "/a").await.unwrap(), expected, "{fault:?}");
        let revision = store.commit(create("/b", "1").into()).await.unwrap().revision;
        assert_eq!(revision, Revision(if made { 4 } else { 3 }));
        let mut seen = Vec::new();
        while seen.last() != Some(&revision) {
            seen.push(watch.next().await.unwrap().revision());
        }
        assert_eq!(seen, (2..=revision.0).map(Revision).collect::<Vec<_>>(), "{fault:?}");

        drop(store);
        let store = open(directory.path(), &faults);
        assert_eq!(value(&store, "/a").await.unwrap(), expected, "{fault:?}");
        assert_eq!(store.status().revision, revision);
    }
}

#[tokio::test]
async fn a_short_write_commits_a_prefix_of_the_batch() {
    let directory = tempfile::tempdir().unwrap();
    let faults = Faults::default();
    let (store, monitor) = open_monitored(directory.path(), &faults);

    let gate = monitor.gate.lock().await;
    let mut first = store.commit(create("/first", "1").into());
    let mut waiting: Vec<_> =
        (0..8).map(|number| store.commit(create(&format!("/{number}"), "1").into())).collect();

    // The other changes queue up while the first is written.
    let noop = &mut std::task::Context::from_waker(std::task::Waker::noop());
    assert!(first.as_mut().poll(noop).is_pending());
    wait_for_count("the first append", &monitor.appends, 1).await;
    assert!(waiting.iter_mut().all(|commit| commit.as_mut().poll(noop).is_pending()));

    faults.set(Some(Fault::ShortWrite));
    drop(gate);
    first.await.unwrap();
    for commit in waiting {
        assert!(matches!(commit.await, Err(Error::ReadOnly(_))));
    }

    clear_fault_and_wait_for_recovery(&store, &faults).await;
    let found = store.range("/", At::Latest, Page::default()).await.unwrap();
    let keys: Vec<_> =
        found.value.iter().map(|entry| (entry.key.as_str(), entry.modified.0)).collect();
    assert_eq!(keys, [("/0", 3), ("/1", 4), ("/2", 5), ("/3", 6), ("/first", 2)]);
    assert_eq!(store.commit(create("/4", "1").into()).await.unwrap().revision, Revision(7));
}

#[tokio::test]
async fn a_full_disk_accepts_deletions_and_loses_no_data() {
    let directory = tempfile::tempdir().unwrap();
    let faults = Faults::default();
    let store = open(directory.path(), &faults);
    store.commit(create("/a", "1").into()).await.unwrap();
    store.commit(create("/b", "1").into()).await.unwrap();
    faults.set(Some(Fault::FullDisk));
    assert_eq!(store.commit(create("/c", "1").into()).await, Err(Error::NoSpace));
    assert_eq!(store.commit(update("/a", "2", Revision(2)).into()).await, Err(Error::NoSpace));
    assert!(store.status().full && store.status().failure.is_none());
    let deleted = store.commit(delete("/b", Revision(3)).into()).await.unwrap().revision;
    store.compact(deleted).await.unwrap();
    assert_eq!(value(&store, "/a").await.unwrap(), "1");
    clear_fault_and_wait_for_recovery(&store, &faults).await;
    store.commit(create("/c", "1").into()).await.unwrap();
}

#[tokio::test]
async fn a_corrupt_disk_is_read_only_until_it_recovers() {
    let directory = tempfile::tempdir().unwrap();
    let faults = Faults::default();
    let (store, monitor) = open_monitored(directory.path(), &faults);
    store.commit(create("/a", "1").into()).await.unwrap();
    faults.set(Some(Fault::CorruptPage));
    assert!(matches!(store.commit(create("/b", "1").into()).await, Err(Error::ReadOnly(_))));
    // Wait for a second reopen attempt, which proves that the first one finished and failed.
    wait_for_count("two attempts to reopen the disk", &monitor.reopens, 2).await;
    assert!(store.status().failure.is_some());
    assert_eq!(value(&store, "/a").await.unwrap(), "1");
    clear_fault_and_wait_for_recovery(&store, &faults).await;
    store.commit(create("/b", "1").into()).await.unwrap();
}

/// A disk that accepts one write, then fails, and has lost that write when it is reopened.
#[derive(Default)]
struct LossyDisk {
    appended: bool,
}

impl Journal for LossyDisk {
    fn append(&mut self, _records: &[LogRecord]) -> io::Result<()> {
        if std::mem::replace(&mut self.appended, true) {
            return Err(io::Error::other("gone"));
        }
        Ok(())
    }

    fn room(&self, _room: SpaceClass) -> u64 {
        u64::MAX
    }

    fn reopen(&mut self) -> Result<Contents, Error> {
        Ok(Contents { revision: Revision::FIRST, ..Contents::default() })
    }
}

#[tokio::test]
async fn a_disk_that_lost_acknowledged_changes_stays_read_only() {
    let recovered = Contents { revision: Revision::FIRST, ..Contents::default() };
    let store = Sled::start(LossyDisk::default(), recovered, Options::default()).unwrap();
    store.commit(create("/a", "1").into()).await.unwrap();
    assert!(store.commit(create("/b", "1").into()).await.is_err());
    let failure = async || store.status().failure.unwrap_or_default();
    wait_for("the loss to be noticed").until_async(failure, |why| why.contains("lost")).await;
    assert!(matches!(store.commit(create("/b", "1").into()).await, Err(Error::ReadOnly(_))));
    assert_eq!(value(&store, "/a").await.unwrap(), "1", "it is still in memory");
    assert_eq!(value(&store, "/b").await, None);
}
