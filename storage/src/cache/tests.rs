use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

use futures_util::FutureExt as _;

use super::*;
use crate::backend::{Backend, WATCH_EVENTS_MAX};
use crate::conformance::{create, delete, update};
use crate::memory::Memory;

struct TextDecoder;

impl Decoder for TextDecoder {
    type Object = String;

    fn decode(&self, stored: &KeyValue) -> String {
        String::from_utf8_lossy(&stored.value).into_owned()
    }
}

async fn store_with_cache() -> (Arc<Memory>, Arc<Cache<TextDecoder>>) {
    let store = Arc::new(Memory::default());
    store.commit(create("/x/a", "1").into()).await.unwrap();
    let set = CacheSet::new(Arc::clone(&store) as Arc<dyn Backend>).unwrap();
    let cache = set.cache("/x/", TextDecoder).await.unwrap();
    tokio::spawn(set.feed().0.run());
    (store, cache)
}

fn listed_values(list: &List<String>) -> Vec<&str> {
    list.entries.iter().map(|entry| entry.object.as_str()).collect()
}

#[tokio::test]
async fn a_consistent_list_sees_every_acknowledged_change() {
    let (store, cache) = store_with_cache().await;
    for number in 0..100 {
        store.commit(create(&format!("/x/n{number:02}"), "n").into()).await.unwrap();
        let list = cache.list(Freshness::Consistent).await.unwrap();
        assert_eq!(list.entries.len(), number + 2);
        assert_eq!(list.revision, store.status().revision);
    }
}

#[tokio::test]
async fn a_list_at_an_old_revision_undoes_later_changes() {
    let (store, cache) = store_with_cache().await;
    let second = store.commit(create("/x/b", "2").into()).await.unwrap().revision;
    let third = store.commit(update("/x/a", "3", Revision(2)).into()).await.unwrap().revision;
    store.commit(delete("/x/b", second).into()).await.unwrap();
    let list = cache.list_exact(second).await.unwrap();
    assert_eq!(listed_values(&list), ["1", "2"]);
    let list = cache.list_exact(third).await.unwrap();
    assert_eq!(listed_values(&list), ["3", "2"]);
    let list = cache.list(Freshness::Consistent).await.unwrap();
    assert_eq!(listed_values(&list), ["3"]);
}

#[tokio::test(start_paused = true)]
async fn a_future_revision_is_awaited_and_then_rejected() {
    let (store, cache) = store_with_cache().await;
    let error = cache.list(Freshness::NotOlderThan(Revision(99))).await.unwrap_err();
    assert_eq!(error, ReadError::TooLarge { requested: Revision(99), current: Revision(2) });
    let waiting = tokio::spawn({
        let cache = Arc::clone(&cache);
        async move {
            let listed = cache.list(Freshness::NotOlderThan(Revision(3))).await;
            listed.map(|list| list.revision)
        }
    });
    tokio::task::yield_now().await;
    store.commit(create("/other", "1").into()).await.unwrap();
    assert_eq!(waiting.await.unwrap(), Ok(Revision(3)));
}

#[tokio::test]
async fn a_watch_delivers_exactly_the_events_after_its_start_revision() {
    let (store, cache) = store_with_cache().await;
    let second = store.commit(create("/x/b", "2").into()).await.unwrap().revision;
    let third = store.commit(update("/x/b", "3", second).into()).await.unwrap().revision;
    cache.wait_for(third).await.unwrap();
    let mut watch = cache.subscribe(second).unwrap();
    assert_eq!(watch.backlog.len(), 1);
    assert_eq!(watch.backlog[0].revision(), third);
    assert_eq!(watch.backlog[0].previous.as_ref().unwrap().object, "2");
    let deleted = store.commit(delete("/x/b", third).into()).await.unwrap().revision;
    let event = watch.events.recv().await.unwrap();
    assert_eq!((event.kind, event.revision()), (EventKind::Delete, deleted));
}

#[tokio::test]
async fn a_watch_from_before_the_history_is_too_old() {
    let (_store, cache) = store_with_cache().await;
    let error = cache.subscribe(Revision(1)).unwrap_err();
    assert_eq!(error, ReadError::TooOld { requested: Revision(1), oldest: Revision(2) });
}

#[tokio::test]
async fn a_stalled_watcher_is_dropped_without_affecting_other_watchers() {
    let (store, cache) = store_with_cache().await;
    let mut slow = cache.subscribe_with_state();
    let mut revision = Revision(2);
    let mut quick = cache.subscribe_with_state();
    for _ in 0..=WATCHER_EVENTS_MAX {
        revision = store.commit(update("/x/a", "again", revision).into()).await.unwrap().revision;
        assert_eq!(quick.events.recv().await.unwrap().revision(), revision);
    }
    let mut seen = 0;
    while slow.events.recv().await.is_some() {
        seen += 1;
    }
    assert_eq!(seen, WATCHER_EVENTS_MAX);
}

#[tokio::test]
async fn progress_advances_with_changes_under_other_prefixes() {
    let (store, cache) = store_with_cache().await;
    let other = store.commit(create("/y/a", "1").into()).await.unwrap().revision;
    cache.wait_for(other).await.unwrap();
    assert_eq!(cache.progress(), other);
    assert_eq!(cache.size(), (1, 1));
}

#[tokio::test]
async fn watches_end_when_the_store_is_dropped() {
    let (store, cache) = store_with_cache().await;
    let mut watch = cache.subscribe_with_state();
    drop(store);
    drop(cache);
    assert!(watch.events.recv().await.is_none());
}

#[tokio::test(start_paused = true)]
async fn a_compacted_revision_stays_readable_for_75_seconds() {
    let (store, cache) = store_with_cache().await;
    let second = store.commit(create("/x/b", "2").into()).await.unwrap().revision;
    let third = store.commit(create("/y/other", "3").into()).await.unwrap().revision;
    let last = store.commit(update("/x/b", "4", second).into()).await.unwrap().revision;
    cache.wait_for(last).await.unwrap();
    store.compact(last).await.unwrap();
    tokio::time::advance(FRESH_FOR).await;
    for revision in [second, third] {
        assert_eq!(listed_values(&cache.list_exact(revision).await.unwrap()), ["1", "2"]);
    }
    tokio::time::advance(Duration::from_secs(2)).await;
    for revision in [second, third] {
        let error = cache.list_exact(revision).await.unwrap_err();
        assert_eq!(error, ReadError::TooOld { requested: revision, oldest: last });
    }
    assert_eq!(listed_values(&cache.list_exact(last).await.unwrap()), ["1", "4"]);
}

#[tokio::test(start_paused = true)]
async fn an_unchanged_list_expires_too_once_its_revision_is_compacted() {
    let (store, cache) = store_with_cache().await;
    let other = store.commit(create("/y/other", "2").into()).await.unwrap().revision;
    store.compact(other).await.unwrap();
    cache.wait_for(other).await.unwrap();
    let error = cache.list_exact(Revision(1)).await.unwrap_err();
    assert_eq!(error, ReadError::TooOld { requested: Revision(1), oldest: other });
}

#[tokio::test(start_paused = true)]
async fn old_revisions_stay_readable_until_they_are_compacted() {
    let (store, cache) = store_with_cache().await;
    let second = store.commit(create("/x/b", "2").into()).await.unwrap().revision;
    store.commit(delete("/x/b", second).into()).await.unwrap();
    tokio::time::advance(10 * FRESH_FOR).await;
    assert_eq!(listed_values(&cache.list_exact(second).await.unwrap()), ["1", "2"]);
    // This revision predates the cache, so it is read from the backend.
    assert!(listed_values(&cache.list_exact(Revision(1)).await.unwrap()).is_empty());
}

struct CountingDecoder(Arc<AtomicUsize>);

impl Decoder for CountingDecoder {
    type Object = ();

    fn decode(&self, _stored: &KeyValue) {
        self.0.fetch_add(1, Ordering::Relaxed);
    }
}

#[tokio::test]
async fn current_and_historical_lists_reuse_decoded_objects() {
    const OBJECTS: usize = 10_000;
    let store = Arc::new(Memory::default());
    for number in 0..OBJECTS {
        store.commit(create(&format!("/x/{number:05}"), "1").into()).await.unwrap();
    }
    let decoded = Arc::new(AtomicUsize::new(0));
    let set = CacheSet::new(Arc::clone(&store) as Arc<dyn Backend>).unwrap();
    let cache = set.cache("/x/", CountingDecoder(Arc::clone(&decoded))).await.unwrap();
    tokio::spawn(set.feed().0.run());
    let before = store.status().revision;
    store.commit(create("/x/one more", "1").into()).await.unwrap();
    for _ in 0..5 {
        let now = cache.list(Freshness::Consistent).await.unwrap();
        assert_eq!(now.entries.len(), OBJECTS + 1);
        let earlier = cache.list_exact(before).await.unwrap();
        assert_eq!(earlier.entries.len(), OBJECTS);
        let again = cache.list_exact(before).await.unwrap();
        assert!(Arc::ptr_eq(&earlier.entries, &again.entries), "the next page has the same list");
    }
    assert_eq!(decoded.load(Ordering::Relaxed), OBJECTS + 1);
}

#[tokio::test]
async fn a_list_page_read_from_the_backend_decodes_only_changed_objects() {
    let store = Arc::new(Memory::default());
    let mut created = Vec::new();
    for number in 0..100 {
        let key = format!("/x/{number:02}");
        created.push((store.commit(create(&key, "1").into()).await.unwrap().revision, key));
    }
    let listed = store.status().revision;
    for (revision, key) in created.iter().step_by(2) {
        store.commit(update(key, "2", *revision).into()).await.unwrap();
    }
    let decoded = Arc::new(AtomicUsize::new(0));
    let set = CacheSet::new(store).unwrap();
    let cache = set.cache("/x/", CountingDecoder(Arc::clone(&decoded))).await.unwrap();
    tokio::spawn(set.feed().0.run());
    decoded.store(0, Ordering::Relaxed);

    let Ok(PastList::Stored(list)) = cache.past(listed).await else { panic!("it is cached") };
    let (entries, next) = list.read("/x/", "/x/10".to_owned(), 4, &|_| true).await.unwrap();
    assert_eq!(next, Some(Key::new("/x/14")));
    let read = entries.iter().map(|entry| (entry.modified, entry.key.as_str().to_owned()));
    assert_eq!(read.collect::<Vec<_>>(), created[10..14]);
    assert_eq!(list.count("/x/", "/x/14").await, Ok(86));
    assert_eq!(decoded.load(Ordering::Relaxed), 2);
}

#[tokio::test]
async fn a_thousand_watchers_share_each_event() {
    const WATCHERS: usize = 1000;
    let (store, cache) = store_with_cache().await;
    let mut watches: Vec<_> = (0..WATCHERS).map(|_| cache.subscribe_with_state()).collect();
    let mut revision = Revision(2);
    for _ in 0..100 {
        revision = store.commit(update("/x/a", "again", revision).into()).await.unwrap().revision;
    }
    cache.wait_for(revision).await.unwrap();
    for expected in 3..=revision.0 {
        let first = watches[0].events.try_recv().unwrap();
        assert_eq!(first.revision(), Revision(expected));
        for watch in &mut watches[1..] {
            assert!(Arc::ptr_eq(&first, &watch.events.try_recv().unwrap()));
        }
    }
    assert!(watches.iter_mut().all(|watch| watch.events.try_recv().is_err()));
}

/// A cache whose feed starts only after the backend's watch buffer has overflowed.
async fn cache_after_watch_overflow(
    compact: bool,
) -> (Arc<Memory>, Arc<Cache<TextDecoder>>, Subscription<String>) {
    let store = Arc::new(Memory::default());
    let mut revision = store.commit(create("/x/a", "1").into()).await.unwrap().revision;
    let set = CacheSet::new(Arc::clone(&store) as Arc<dyn Backend>).unwrap();
    let cache = set.cache("/x/", TextDecoder).await.unwrap();
    let watch = cache.subscribe_with_state();
    for _ in 0..=WATCH_EVENTS_MAX {
        revision = store.commit(update("/x/a", "again", revision).into()).await.unwrap().revision;
    }
    let deleted = store.commit(delete("/x/a", revision).into()).await.unwrap().revision;
    store.commit(create("/x/b", "new").into()).await.unwrap();
    if compact {
        store.compact(deleted).await.unwrap();
    }
    tokio::spawn(set.feed().0.run());
    (store, cache, watch)
}

#[tokio::test]
async fn caches_resume_from_store_history_after_the_backend_watch_overflows() {
    let (_store, cache, mut watch) = cache_after_watch_overflow(false).await;
    let list = cache.list(Freshness::Consistent).await.unwrap();
    assert_eq!(listed_values(&list), ["new"]);
    let first = watch.events.recv().await.unwrap();
    assert_eq!(first.revision(), Revision(3));
}

#[tokio::test]
async fn caches_reload_and_end_their_watches_after_missing_changes() {
    let (store, cache, mut watch) = cache_after_watch_overflow(true).await;
    let list = cache.list(Freshness::Consistent).await.unwrap();
    assert_eq!(listed_values(&list), ["new"]);
    assert_eq!(cache.size(), (1, 3));
    while watch.events.recv().await.is_some() {}
    let seen = Revision(3);
    assert!(matches!(cache.subscribe(seen), Err(ReadError::TooOld { .. })));
    let mut watch = cache.subscribe_with_state();
    let created = store.commit(create("/x/c", "live").into()).await.unwrap().revision;
    assert_eq!(watch.events.recv().await.unwrap().revision(), created);
}

#[tokio::test]
async fn the_feed_ends_when_the_store_is_dropped() {
    let store = Arc::new(Memory::default());
    let set = CacheSet::new(Arc::clone(&store) as Arc<dyn Backend>).unwrap();
    let cache = set.cache("/x/", TextDecoder).await.unwrap();
    let feed = tokio::spawn(set.feed().0.run());
    drop(cache);
    drop(store);
    feed.await.unwrap();
}

#[tokio::test]
async fn a_cache_added_to_a_running_feed_gets_the_stored_state_and_later_changes() {
    let store = Arc::new(Memory::default());
    store.commit(create("/x/a", "1").into()).await.unwrap();
    let set = CacheSet::new(Arc::clone(&store) as Arc<dyn Backend>).unwrap();
    let (feed, caches) = set.feed();
    tokio::spawn(feed.run());
    // A cache that joins between two changes misses neither.
    for number in 0..50 {
        store.commit(create(&format!("/x/n{number:02}"), "n").into()).await.unwrap();
        let cache = caches.cache("/x/", TextDecoder).await.unwrap();
        let last = store
            .commit(update("/x/a", "again", revision_of_first_key(&store).await).into())
            .await
            .unwrap();
        let list = cache.list(Freshness::Consistent).await.unwrap();
        assert_eq!(list.entries.len(), number + 2);
        assert_eq!(listed_values(&list)[0], "again");
        assert_eq!(list.revision, last.revision);
    }
}

async fn revision_of_first_key(store: &Memory) -> Revision {
    let read = store.get(&Key::new("/x/a"), crate::At::Latest).await.unwrap();
    read.value.unwrap().modified
}

#[tokio::test]
async fn a_cache_added_to_a_running_feed_has_no_history() {
    let store = Arc::new(Memory::default());
    let set = CacheSet::new(Arc::clone(&store) as Arc<dyn Backend>).unwrap();
    let (feed, caches) = set.feed();
    tokio::spawn(feed.run());
    let first = caches.cache("/x/", TextDecoder).await.unwrap();
    let created = store.commit(create("/x/a", "1").into()).await.unwrap().revision;
    first.wait_for(created).await.unwrap();
    let later = caches.cache("/x/", TextDecoder).await.unwrap();
    assert!(matches!(later.subscribe(Revision(0)), Err(ReadError::TooOld { .. })));
    assert!(later.subscribe(created).is_ok());
}

#[tokio::test]
async fn end_watches_delivers_buffered_events_first() {
    let (store, cache) = store_with_cache().await;
    let mut watch = cache.subscribe_with_state();
    let created = store.commit(create("/x/b", "2").into()).await.unwrap().revision;
    cache.wait_for(created).await.unwrap();
    cache.end_watches();
    assert_eq!(watch.events.recv().await.unwrap().revision(), created);
    assert!(watch.events.recv().await.is_none());
}

#[tokio::test]
async fn adding_a_cache_fails_after_the_feed_task_has_stopped() {
    let store = Arc::new(Memory::default());
    let set = CacheSet::new(Arc::clone(&store) as Arc<dyn Backend>).unwrap();
    let (feed, caches) = set.feed();
    drop(feed);
    assert_eq!(caches.cache("/x/", TextDecoder).await.unwrap_err(), Error::Closed);
}

#[tokio::test]
async fn batched_changes_reach_only_the_matching_caches_in_order() {
    let store = Arc::new(Memory::default());
    let set = CacheSet::new(Arc::clone(&store) as Arc<dyn Backend>).unwrap();
    let mut watches = Vec::new();
    for (prefix, expected) in [("/x/", "0 1 2 3 6"), ("/x/y/", "1 2"), ("/z/", "4")] {
        let cache = set.cache(prefix, TextDecoder).await.unwrap();
        watches.push((cache.subscribe_with_state().events, cache, expected));
    }
    for (number, key) in
        ["/x/a", "/x/y/a", "/x/y/b", "/x/b", "/z/a", "/none", "/x/c"].iter().enumerate()
    {
        store.commit(create(key, &number.to_string()).into()).await.unwrap();
    }
    tokio::spawn(set.feed().0.run());
    for (mut events, cache, expected) in watches {
        cache.wait_until(Freshness::Consistent).await.unwrap();
        let events = std::iter::from_fn(|| events.try_recv().ok());
        let texts: Vec<_> = events.map(|event| event.current.object.clone()).collect();
        assert_eq!(texts.join(" "), expected);
    }
}

/// A decoder that blocks on a value starting with `slow` until the test sends on `go_on`.
struct BlockingDecoder {
    reached: mpsc::Sender<()>,
    go_on: parking_lot::Mutex<std::sync::mpsc::Receiver<()>>,
}

impl Decoder for BlockingDecoder {
    type Object = String;

    fn decode(&self, stored: &KeyValue) -> String {
        if stored.value.starts_with(b"slow") {
            self.reached.try_send(()).unwrap();
            self.go_on.lock().recv().unwrap();
        }
        String::from_utf8_lossy(&stored.value[..4]).into_owned()
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
async fn filling_a_cache_blocks_no_other_cache_and_misses_no_change() {
    let store = Arc::new(Memory::default());
    store.commit(create("/y/a", &"slow".repeat(100_000)).into()).await.unwrap();
    let set = CacheSet::new(Arc::clone(&store) as Arc<dyn Backend>).unwrap();
    let other = set.cache("/x/", TextDecoder).await.unwrap();
    let (feed, caches) = set.feed();
    tokio::spawn(feed.run());
    let (reached, mut is_filling) = mpsc::channel(1);
    let (open, go_on) = std::sync::mpsc::channel();
    let decoder = BlockingDecoder { reached, go_on: go_on.into() };
    let filling = tokio::spawn(async move { caches.cache("/y/", decoder).await.unwrap() });
    is_filling.recv().await.unwrap();

    store.commit(create("/y/b", "late").into()).await.unwrap();
    store.commit(create("/x/a", "1").into()).await.unwrap();
    assert_eq!(listed_values(&other.list(Freshness::Consistent).await.unwrap()), ["1"]);

    open.send(()).unwrap();
    let filled = filling.await.unwrap();
    assert_eq!(listed_values(&filled.peek_list()), ["slow", "late"]);
    store.commit(create("/y/c", "last").into()).await.unwrap();
    assert_eq!(filled.list(Freshness::Consistent).await.unwrap().entries.len(), 3);
}

#[tokio::test(start_paused = true)]
async fn a_cache_whose_first_revision_is_compacted_serves_nothing_until_it_is_filled() {
    let store = Arc::new(Memory::default());
    let set = CacheSet::new(Arc::clone(&store) as Arc<dyn Backend>).unwrap();
    let last = store.commit(create("/x/a", "1").into()).await.unwrap().revision;
    store.compact(last).await.unwrap();

    let cache = set.cache("/x/", TextDecoder).await.unwrap();
    assert!(cache.list(Freshness::Any).await.is_err(), "it must not pass for empty");

    tokio::spawn(set.feed().0.run());
    assert_eq!(listed_values(&cache.list(Freshness::Any).await.unwrap()), ["1"]);
}

#[tokio::test]
async fn a_cache_that_joins_at_a_compacted_revision_loads_the_newest_and_repeats_no_change() {
    let store = Arc::new(Memory::default());
    let (feed, caches) = CacheSet::new(Arc::clone(&store) as Arc<dyn Backend>).unwrap().feed();

    // The feed tells the cache its revision, which is compacted before the cache reads it.
    let mut adding = Box::pin(caches.cache("/x/", TextDecoder));
    let mut feeding = Box::pin(feed.run());
    assert!(adding.as_mut().now_or_never().is_none());
    assert!(feeding.as_mut().now_or_never().is_none());
    let first = store.commit(create("/x/a", "1").into()).await.unwrap().revision;
    let last = store.commit(update("/x/a", "2", first).into()).await.unwrap().revision;
    store.compact(last).await.unwrap();

    tokio::spawn(feeding);
    let cache = adding.await.unwrap();
    assert_eq!(listed_values(&cache.peek_list()), ["2"]);
    store.commit(create("/x/b", "3").into()).await.unwrap();
    assert_eq!(listed_values(&cache.list(Freshness::Consistent).await.unwrap()), ["2", "3"]);
    assert_eq!(cache.subscribe(last).unwrap().backlog.len(), 1);
    let error = cache.subscribe(first).unwrap_err();
    assert_eq!(error, ReadError::TooOld { requested: first, oldest: last });
}
