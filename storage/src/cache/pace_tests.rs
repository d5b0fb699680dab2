//! Tests that bulk deletions are throttled for slow watchers. They run on tokio's paused clock.

use std::time::Duration;

use bytes::Bytes;
use tokio::task::JoinSet;
use tokio::time::{Instant, sleep};

use super::*;
use crate::backend::{Backend, Change};
use crate::conformance::delete;
use crate::memory::Memory;

struct BlankDecoder;

impl Decoder for BlankDecoder {
    type Object = Self;

    fn decode(&self, _stored: &KeyValue) -> Self {
        Self
    }
}

impl Attributes for BlankDecoder {
    fn attribute(&self, _attribute: &Attribute) -> Option<&str> {
        None
    }
}

#[derive(Clone, Copy, Debug)]
struct PacingCase {
    objects: usize,
    bytes: usize,
    deleters: usize,
    millis_per_event: u64,
}

const SMALL: PacingCase = PacingCase { objects: 2048, bytes: 1, deleters: 1, millis_per_event: 10 };
const LARGE: PacingCase =
    PacingCase { objects: 320, bytes: 900_000, deleters: 1, millis_per_event: 100 };

impl PacingCase {
    /// Deletes all objects. Returns whether the watch stayed open, and the total delay in seconds.
    async fn run(self) -> (bool, u64) {
        let store = Arc::new(Memory::default());
        let value = Bytes::from(vec![0; self.bytes]);
        for number in 0..self.objects {
            let key = Key::new(&format!("/x/a/{number}"));
            store.commit(Change::Create { key, value: value.clone() }.into()).await.unwrap();
        }
        let set = CacheSet::new(Arc::clone(&store) as _).unwrap();
        let cache = set.cache("/x/", BlankDecoder).await.unwrap();
        tokio::spawn(set.feed().0.run());
        let filter = Filter { prefix: "/x/a/".to_owned(), values: Vec::new() };
        let mut events = cache.subscribe_matching_with_state(&filter).events;
        tokio::spawn(async move {
            while events.recv().await.is_some() {
                sleep(Duration::from_millis(self.millis_per_event)).await;
            }
        });

        let start = Instant::now();
        let mut deleters = JoinSet::new();
        for entries in cache.peek_list().entries.chunks(self.objects / self.deleters) {
            deleters.spawn(delete_all(Arc::clone(&store), Arc::clone(&cache), entries.to_vec()));
        }
        deleters.join_all().await;
        let paused = start.elapsed();

        let unwatched = Change::Create { key: Key::new("/x/b/0"), value };
        cache.wait_for(store.commit(unwatched.into()).await.unwrap().revision).await.unwrap();
        cache.pace_deletion("/x/b/0").await;
        assert_eq!(start.elapsed(), paused, "the watcher has delayed another namespace");
        (cache.slow_watchers() == 0, paused.as_secs())
    }
}

async fn delete_all(
    store: Arc<Memory>,
    cache: Arc<Cache<BlankDecoder>>,
    entries: Vec<Arc<Entry<BlankDecoder>>>,
) {
    for entry in entries {
        cache.pace_deletion(entry.key.as_str()).await;
        let deleted = store.commit(delete(entry.key.as_str(), entry.modified).into()).await;
        cache.wait_for(deleted.unwrap().revision).await.unwrap();
    }
}

#[tokio::test(start_paused = true)]
async fn a_bulk_deletion_does_not_overflow_a_watcher_that_keeps_reading() {
    for case in
        [SMALL, LARGE, PacingCase { deleters: 64, ..SMALL }, PacingCase { deleters: 32, ..LARGE }]
    {
        assert!(case.run().await.0, "{case:?}");
    }
}

#[tokio::test(start_paused = true)]
async fn a_stalled_or_very_slow_watcher_delays_for_a_bounded_time() {
    assert_eq!(PacingCase { millis_per_event: 1_000_000, ..LARGE }.run().await, (false, 7));
    assert_eq!(PacingCase { millis_per_event: 190, ..LARGE }.run().await, (false, 30));
}
