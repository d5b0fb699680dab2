//! Tests that the caches' history is bounded in bytes, and that the busiest resource loses history
//! first.

use std::sync::LazyLock;

use bytes::Bytes;

use super::shares::{ALL_HISTORY_BYTES_MAX, CHECK_INTERVAL_BYTES};
use super::watchers::WATCHER_BYTES_MAX;
use super::*;
use crate::backend::{At, Backend, Change};
use crate::memory::Memory;

const MEGABYTE: usize = 1 << 20;

/// All objects share this value, so the tests need little memory.
static VALUE: LazyLock<Bytes> = LazyLock::new(|| vec![0; MEGABYTE].into());

/// Decodes every object to a clone of one `Arc`, whose reference count is thus the number of
/// objects in memory.
#[derive(Clone, Default)]
struct RefCountDecoder(Arc<()>);

impl Decoder for RefCountDecoder {
    type Object = Arc<()>;

    fn decode(&self, _stored: &KeyValue) -> Arc<()> {
        Arc::clone(&self.0)
    }
}

struct CachedStore {
    store: Arc<Memory>,
    /// The cache at index `n` holds the keys under `/n/`.
    caches: Vec<Arc<Cache<RefCountDecoder>>>,
    decoder: RefCountDecoder,
}

impl CachedStore {
    async fn with_caches(resources: usize) -> Self {
        let store = Arc::new(Memory::default());
        let decoder = RefCountDecoder::default();
        let set = CacheSet::new(Arc::clone(&store) as _).unwrap();
        let mut caches = Vec::new();
        for number in 0..resources {
            caches.push(set.cache(&format!("/{number}/"), decoder.clone()).await.unwrap());
        }
        tokio::spawn(set.feed().0.run());
        Self { store, caches, decoder }
    }

    async fn put(&self, key: &str) -> Revision {
        let key = Key::new(key);
        let value = VALUE.clone();
        let change = match self.store.get(&key, At::Latest).await.unwrap().value {
            Some(stored) => Change::Update { key, value, expected: stored.modified },
            None => Change::Create { key, value },
        };
        let revision = self.store.commit(change.into()).await.unwrap().revision;
        self.caches[0].wait_for(revision).await.unwrap();
        revision
    }

    fn assert_history_memory_is_bounded(&self) {
        let decoded = Arc::strong_count(&self.decoder.0) - 1 - self.caches.len();
        let live: usize = self.caches.iter().map(|cache| cache.size().0).sum();
        // Allow one extra object per cache: the oldest event also holds the version it replaced.
        let past = decoded.saturating_sub(live + self.caches.len()) * MEGABYTE;
        assert!(past as u64 <= ALL_HISTORY_BYTES_MAX + CHECK_INTERVAL_BYTES, "{past}");
    }
}

#[tokio::test(start_paused = true)]
async fn busy_resources_share_one_history_limit_and_a_quiet_resource_keeps_its_history() {
    let cached = CachedStore::with_caches(11).await;
    let quiet = &cached.caches[0];
    let hot = &cached.caches[1];
    let first = cached.put("/0/a").await;
    let second = cached.put("/0/b").await;
    let mut keeping_up = hot.subscribe(second).unwrap();
    for _ in 0..70 {
        let revision = cached.put("/1/a").await;
        assert_eq!(keeping_up.events.try_recv().unwrap().revision(), revision);
        for resource in 2..11 {
            cached.put(&format!("/{resource}/a")).await;
        }
        cached.assert_history_memory_is_bounded();
    }
    assert!(matches!(hot.subscribe(second), Err(ReadError::TooOld { .. })));
    assert!(matches!(hot.list_exact(second).await, Err(ReadError::TooOld { .. })));

    tokio::time::advance(2 * FRESH_FOR).await;
    assert_eq!(quiet.subscribe(first).unwrap().backlog.len(), 1);
    assert_eq!(quiet.list_exact(first).await.unwrap().entries.len(), 1);
}

#[tokio::test(start_paused = true)]
async fn list_snapshots_stay_within_the_memory_limit_when_all_objects_are_overwritten() {
    let cached = CachedStore::with_caches(1).await;
    for _ in 0..9 {
        for object in 0..100 {
            cached.put(&format!("/0/{object}")).await;
        }
        assert_eq!(cached.caches[0].peek_list().entries.len(), 100);
        cached.assert_history_memory_is_bounded();
    }
}

#[tokio::test(start_paused = true)]
async fn a_paged_list_stays_readable_after_many_updates_of_one_object() {
    let cached = CachedStore::with_caches(1).await;
    let listed = cached.put("/0/a").await;
    assert_eq!(cached.caches[0].peek_list().revision, listed);
    for _ in 0..600 {
        cached.put("/0/a").await;
    }
    assert_eq!(cached.caches[0].list_exact(listed).await.unwrap().entries[0].modified, listed);
}

#[tokio::test(start_paused = true)]
async fn derived_data_counts_in_the_history_limit_without_a_further_write() {
    let cached = CachedStore::with_caches(1).await;
    let cache = &cached.caches[0];
    let mut entries = Vec::new();
    for object in 0..10 {
        let key = format!("/0/{object}");
        cached.put(&key).await;
        entries.extend(cache.peek(&key));
    }
    assert!(cache.subscribe(entries[0].modified).is_ok());

    // Each event then takes a quarter of the limit.
    for entry in &entries {
        cache.count_derived(entry, HISTORY_BYTES_MAX as usize / 4 - MEGABYTE);
    }
    assert!(matches!(cache.subscribe(entries[4].modified), Err(ReadError::TooOld { .. })));
    assert_eq!(cache.subscribe(entries[5].modified).unwrap().backlog.len(), 4);

    // The history no longer has the first object's event, but an update puts the object back.
    cached.put("/0/0").await;
    assert!(matches!(cache.subscribe(entries[5].modified), Err(ReadError::TooOld { .. })));
}

#[tokio::test]
async fn a_watcher_that_does_not_read_holds_a_bounded_number_of_bytes() {
    let cached = CachedStore::with_caches(1).await;
    let stalled = cached.caches[0].subscribe_with_state();
    for _ in 0..200 {
        cached.put("/0/a").await;
    }
    assert!(stalled.events.is_closed());
    assert_eq!(stalled.events.len() * MEGABYTE, WATCHER_BYTES_MAX);
}
