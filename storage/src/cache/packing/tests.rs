//! Tests that packed events free their objects, read as before, and are unpacked only when needed.

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Arc, Weak};

use bytes::Bytes;

use crate::backend::{Backend, Change, Key, KeyValue, Revision};
use crate::cache::history::{WHOLE_BYTES_MAX, WHOLE_EVENTS_MAX};
use crate::cache::indexes::AttributeIndex;
use crate::cache::past::PastList;
use crate::cache::versions::Outline;
use crate::cache::{Attribute, Attributes, Cache, CacheSet, Decoder, Entry, Event, Filter};
use crate::memory::Memory;

const LARGE_BYTES: usize = 400_000;

/// An object whose first word is the value of every label and field.
#[derive(Debug, Clone, PartialEq)]
struct Text(String);

impl Attributes for Text {
    fn attribute(&self, _attribute: &Attribute) -> Option<&str> {
        self.0.split(' ').next()
    }
}

#[derive(Debug)]
struct FirstWord(String);

impl Outline<Text> for FirstWord {
    fn field(&self, _name: &str) -> Option<&str> {
        Some(&self.0)
    }

    fn label(&self, _key: &str) -> Option<&str> {
        Some(&self.0)
    }

    fn restore(&self, _stored: &KeyValue) -> Option<Text> {
        None
    }
}

#[derive(Default)]
struct CountingDecoder(AtomicUsize);

impl Decoder for CountingDecoder {
    type Object = Text;

    fn decode(&self, stored: &KeyValue) -> Text {
        self.0.fetch_add(1, Ordering::Relaxed);
        Text(str::from_utf8(&stored.value).unwrap().to_owned())
    }

    fn outline(&self, object: &Text) -> Option<Box<dyn Outline<Text>>> {
        Some(Box::new(FirstWord(object.attribute(&label())?.to_owned())))
    }
}

fn label() -> Attribute {
    Attribute::Label("a".to_owned())
}

fn labelled(value: &str) -> Filter {
    Filter { prefix: "/".to_owned(), values: vec![(label(), value.to_owned())] }
}

fn describe(event: &Event<Text>) -> impl PartialEq + use<> {
    let version = |entry: &Entry<Text>| (entry.key.clone(), entry.modified, entry.object.clone());
    (event.kind, version(&event.current), event.previous.as_deref().map(version))
}

struct CachedStore {
    store: Arc<Memory>,
    cache: Arc<Cache<CountingDecoder>>,
    /// Every object that was written.
    written: Vec<Weak<Entry<Text>>>,
}

impl CachedStore {
    async fn new() -> Self {
        let store = Arc::new(Memory::default());
        let set = CacheSet::new(Arc::clone(&store) as _).unwrap();
        let cache = set.cache("/", CountingDecoder::default()).await.unwrap();
        tokio::spawn(set.feed().0.run());
        Self { store, cache, written: Vec::new() }
    }

    async fn commit(&self, change: Change) -> Revision {
        let revision = self.store.commit(change.into()).await.unwrap().revision;
        self.cache.wait_for(revision).await.unwrap();
        revision
    }

    async fn put(&mut self, name: &str, word: &str, padding_bytes: usize) -> Revision {
        let key = Key::new(name);
        let value = Bytes::from(format!("{word} {}", "x".repeat(padding_bytes)));
        let change = match self.cache.peek(name) {
            None => Change::Create { key, value },
            Some(entry) => Change::Update { key, value, expected: entry.modified },
        };
        let revision = self.commit(change).await;
        self.written.push(Arc::downgrade(&self.cache.peek(name).unwrap()));
        revision
    }

    /// Makes all earlier events too old to stay whole.
    async fn pack_all(&mut self) {
        for _ in 0..=WHOLE_BYTES_MAX.usual() / LARGE_BYTES {
            self.put("/z", "other", LARGE_BYTES).await;
        }
    }

    fn whole_objects(&self) -> usize {
        self.written.iter().filter(|entry| entry.strong_count() > 0).count()
    }

    fn take_decodes(&self) -> usize {
        self.cache.decoder.0.swap(0, Ordering::Relaxed)
    }
}

fn subscribe_matching<D: Decoder<Object: Attributes>>(
    cache: &Cache<D>,
    filter: Filter,
    after: Revision,
) -> Result<crate::cache::Subscription<D::Object>, crate::cache::ReadError> {
    let (subscription, backlog) = cache.resume_matching(filter, after)?;
    Ok(crate::cache::Subscription { backlog: backlog.take_all(cache), ..subscription })
}

#[tokio::test]
async fn only_the_newest_events_hold_their_objects() {
    let large_max = WHOLE_BYTES_MAX.usual() / LARGE_BYTES;
    for (bytes, events_max) in [(LARGE_BYTES, large_max), (1_000, WHOLE_EVENTS_MAX.usual())] {
        let mut cached = CachedStore::new().await;
        for number in 0..3 * events_max {
            cached.put("/a", &number.to_string(), bytes).await;
            // The oldest whole event also holds the object that it replaced.
            assert!(cached.whole_objects() <= events_max + 1, "{number} changes of {bytes} bytes");
        }
    }
}

#[tokio::test]
async fn packed_events_and_lists_are_unchanged_even_after_a_compaction() {
    let mut cached = CachedStore::new().await;
    let mut live = cached.cache.subscribe_with_state();
    let mut sent = Vec::new();
    let mut lists = BTreeMap::new();
    for number in 0..60 {
        let key = format!("/a/{}", number % 3);
        let revision = match cached.cache.peek(&key) {
            Some(entry) if number % 7 == 0 => {
                let expected = entry.modified;
                cached.commit(Change::Delete { key: Key::new(&key), expected }).await
            }
            // Objects of 100 bytes are too small to be packed.
            _ => cached.put(&key, &number.to_string(), [100, 100, 2_000, 40_000][number % 4]).await,
        };
        sent.push(describe(&live.events.recv().await.unwrap()));
        let listed = cached.cache.peek_below("/a/");
        lists.insert(revision, Vec::from_iter(listed.iter().map(|entry| entry.object.clone())));
    }
    drop(live);
    cached.pack_all().await;
    cached.store.compact(cached.store.status().revision).await.unwrap();
    cached.take_decodes();

    for (revision, expected) in lists {
        let below = cached.cache.peek_below_at("/a/", revision).unwrap();
        assert!(below.iter().map(|entry| &entry.object).eq(&expected), "{revision}");
        let all = cached.cache.list_exact(revision).await.unwrap();
        assert!(all.entries.iter().map(|entry| &entry.object).eq(&expected), "{revision}");
    }
    let backlog = cached.cache.subscribe(Revision::FIRST).unwrap().backlog;
    assert!(backlog[..60].iter().map(|event| describe(event)).eq(sent));
    assert!(cached.take_decodes() > 0, "nothing was packed");
}

#[tokio::test]
async fn a_read_unpacks_only_what_it_returns() {
    let mut cached = CachedStore::new().await;
    let mut listed = Revision::FIRST;
    for round in ["old", "new"] {
        listed = cached.store.status().revision;
        for key in ["/a/0", "/a/1", "/a/2", "/a/3", "/a/4", "/b/0"] {
            cached.put(key, &format!("{round}{key}"), 40_000).await;
        }
    }
    cached.pack_all().await;
    cached.take_decodes();

    let Ok(PastList::Stored(list)) = cached.cache.past(listed).await else { panic!("it is whole") };
    let is_selected = |outline: &dyn Outline<Text>| outline.label("a") != Some("old/a/1");
    let (page, next) = list.read("/a/", "/a/1".to_owned(), 2, &is_selected).await.unwrap();
    assert!(page.iter().map(|entry| entry.key.as_str()).eq(["/a/2", "/a/3"]));
    assert_eq!(next, Some(Key::new("/a/4")));
    assert_eq!(list.count("/a/", "/a/4").await, Ok(1));
    assert_eq!(cached.take_decodes(), 2);

    // Each watch needs one old version. The new one is the cache's current object.
    let backlog = subscribe_matching(&cached.cache, labelled("old/b/0"), listed).unwrap().backlog;
    assert_eq!((backlog.len(), cached.take_decodes()), (1, 1));

    let below_a = Filter { prefix: "/a/".to_owned(), values: Vec::new() };
    let (_, mut backlog) = cached.cache.resume_matching(below_a, listed).unwrap();
    backlog.leave_out(&|outline| outline.label("a") == Some("new/a/4"));
    assert_eq!((backlog.take_all(&cached.cache).len(), cached.take_decodes()), (1, 1));
}

#[tokio::test]
async fn readers_share_what_is_unpacked_but_one_watch_does_not_bring_back_large_objects() {
    for (bytes, expected) in [(2_000, [9, 0, 0]), (40_000, [9, 9, 0])] {
        let mut cached = CachedStore::new().await;
        for _ in 0..10 {
            cached.put("/a", "watched", bytes).await;
        }
        cached.pack_all().await;
        cached.take_decodes();

        let decodes = [(); 3].map(|()| {
            subscribe_matching(&cached.cache, labelled("watched"), Revision::FIRST).unwrap();
            cached.take_decodes()
        });
        assert_eq!(decodes, expected, "objects of {bytes} bytes");
    }
}

#[tokio::test]
async fn a_repeated_list_of_large_old_versions_unpacks_nothing() {
    let mut cached = CachedStore::new().await;
    let listed = cached.put("/a", "old", 40_000).await;
    cached.put("/a", "new", 40_000).await;
    cached.pack_all().await;
    cached.take_decodes();

    for expected in [1, 0] {
        cached.cache.list_exact(listed).await.unwrap();
        assert_eq!(cached.take_decodes(), expected);
    }
}

#[tokio::test]
async fn a_new_index_catches_up_with_packed_events() {
    let mut cached = CachedStore::new().await;
    cached.put("/a", "old", 2_000).await;
    let list = cached.cache.state.lock().objects_for_new_index(&label()).unwrap();
    let index = AttributeIndex::build(&label(), Text::attribute, &list.entries);
    cached.put("/a", "new", 2_000).await;
    cached.pack_all().await;

    let mut state = cached.cache.state.lock();
    state.add_index(&label(), index, list.revision);
    assert_eq!(["old", "new"].map(|value| state.candidates(&labelled(value)).len()), [0, 1]);
}

#[tokio::test]
async fn derived_data_counts_only_while_the_history_holds_its_object() {
    let mut cached = CachedStore::new().await;
    let before = cached.put("/b", "one", 1000).await;
    cached.put("/a", "one", 1000).await;
    cached.cache.count_derived(&cached.cache.peek("/a").unwrap(), 50_000_000);
    cached.put("/b", "two", 1000).await;
    let history_bytes = |cached: &CachedStore| cached.cache.state.lock().history.bytes();
    assert_eq!(history_bytes(&cached), 3 * 1004, "so much derived data makes the event pack early");

    cached.put("/a", "two", 1000).await;
    let unpacked = cached.cache.subscribe(before).unwrap().backlog;
    cached.cache.count_derived(&unpacked[0].current, 7);
    assert_eq!(history_bytes(&cached), 4 * 1004 + 7);
}
