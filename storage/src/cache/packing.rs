//! Saves memory by "packing" the older events of a history: each decoded event is replaced by a
//! reference to the store's own copy, which is usually a small diff.
//!
//! A reader who needs such an event decodes it again, outside the cache's lock. The result is kept,
//! so many watches that resume at once share that work.

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, OnceLock, Weak};

use tasks::run_blocking;
use tuning::Tunable;

use super::history::EventForm;
use super::snapshots::{ListRollback, ListSnapshot};
use super::{Cache, Decoder, Entry, Event};
use crate::backend::Key;
use crate::mvcc::shared_change::{SharedChange, SharedVersion};

/// Events of objects below this size stay decoded: the saving is not worth a lookup in the store.
const BYTES_MIN: Tunable = Tunable::new(512);
/// An event of a larger object is kept decoded only from its second read on. Otherwise a single
/// watch from an old revision would bring the history back to its full size.
const KEPT_AT_FIRST_READ_BYTES_MAX: usize = 32 << 10;

#[derive(Debug)]
pub(super) struct PackedEvent<T> {
    pub(super) change: SharedChange,
    pub(super) decoded: OnceLock<Arc<Event<T>>>,
    was_read: AtomicBool,
}

/// Decodes packed events for one reader.
#[derive(Debug)]
pub(super) struct EventUnpacker<T> {
    /// The new object of each key's last event, which is also the old object of its next event.
    latest: BTreeMap<Key, Weak<Entry<T>>>,
}

impl<T> Default for EventUnpacker<T> {
    fn default() -> Self {
        Self { latest: BTreeMap::new() }
    }
}

impl<T> EventUnpacker<T> {
    pub(super) fn unpack<D: Decoder<Object = T>>(
        &mut self,
        cache: &Cache<D>,
        form: &EventForm<T>,
    ) -> Arc<Event<T>> {
        let packed = match form {
            EventForm::Decoded(event) => return Arc::clone(event),
            EventForm::Packed(packed) => packed,
        };
        let event = packed.decoded.get().cloned().unwrap_or_else(|| self.decode(cache, packed));
        self.latest.insert(event.current.key.clone(), Arc::downgrade(&event.current));
        event
    }

    fn decode<D: Decoder<Object = T>>(
        &self,
        cache: &Cache<D>,
        packed: &PackedEvent<T>,
    ) -> Arc<Event<T>> {
        let change = &packed.change;
        let known =
            [self.latest.get(&change.key).and_then(Weak::upgrade), cache.peek(change.key.as_str())];
        let entry = |version: SharedVersion| match known
            .iter()
            .flatten()
            .find(|entry| entry.modified == version.modified)
        {
            Some(entry) => Arc::clone(entry),
            None => Entry::decoded(&cache.decoder, &version.into_key_value()),
        };
        let current = entry(change.current());
        let previous = change.previous().map(entry);
        let event = Arc::new(Event { kind: change.kind(), current, previous });
        let was_read = packed.was_read.swap(true, Ordering::Relaxed);
        if was_read || event.bytes() <= KEPT_AT_FIRST_READ_BYTES_MAX {
            return Arc::clone(packed.decoded.get_or_init(|| event));
        }
        event
    }
}

impl<D: Decoder> Cache<D> {
    pub(super) fn replace_events_with_diffs(&self, events: &[Arc<Event<D::Object>>]) {
        let forms =
            events.iter().filter(|event| event.bytes() >= BYTES_MIN.get()).filter_map(|event| {
                let change = self.backend.shared_change(&event.current.key, event.revision())?;
                let packed = PackedEvent {
                    change,
                    decoded: OnceLock::new(),
                    was_read: AtomicBool::new(false),
                };
                Some((event.revision(), EventForm::Packed(Arc::new(packed))))
            });
        let forms = forms.collect();
        let mut state = self.state.lock();
        if !state.building.is_locked() {
            state.history.replace_event_forms(forms);
        }
    }

    /// Builds an earlier list. It decodes at most one packed event for each key.
    pub(super) fn roll_back(&self, rollback: &ListRollback<D::Object>) -> ListSnapshot<D::Object> {
        let must_decode = rollback.undo.iter().any(|form| form.decoded().is_none());
        let mut unpacker = EventUnpacker::default();
        run_blocking(must_decode, || rollback.list(|form| unpacker.unpack(self, form)))
    }
}

#[cfg(test)]
mod tests {

    use bytes::Bytes;

    use super::*;
    use crate::backend::{Backend, Change, KeyValue, Revision};
    use crate::cache::CacheSet;
    use crate::cache::history::{BATCH, DECODED_MIN};
    use crate::cache::watchers::EventFilter;
    use crate::memory::Memory;

    struct BytesDecoder;

    impl Decoder for BytesDecoder {
        type Object = Bytes;

        fn decode(&self, stored: &KeyValue) -> Bytes {
            stored.value.clone()
        }
    }

    fn describe(event: &Event<Bytes>) -> impl PartialEq + use<> {
        let version =
            |entry: &Entry<Bytes>| (entry.key.clone(), entry.modified, entry.object.clone());
        (event.kind, version(&event.current), event.previous.as_deref().map(version))
    }

    #[tokio::test]
    async fn old_versions_of_a_large_object_are_freed_and_one_watch_does_not_bring_them_back() {
        let store = Arc::new(Memory::new());
        let set = CacheSet::new(Arc::clone(&store) as _).unwrap();
        let cache = set.cache("/", BytesDecoder).await.unwrap();
        tokio::spawn(set.feed().0.run());
        let text = |number: usize| format!("{number}{}{number}", "x".repeat(400_000)).into_bytes();
        let values = Vec::from_iter((0..40).map(|number| Arc::<[u8]>::from(text(number))));
        for value in &values {
            let key = Key::new("/a");
            let value = Bytes::from_owner(Arc::clone(value));
            let change = match cache.peek("/a") {
                None => Change::Create { key, value },
                Some(entry) => Change::Update { key, value, expected: entry.modified },
            };
            cache.wait_for(store.commit(change).await.unwrap().revision).await.unwrap();
        }
        let held = || values.iter().filter(|value| Arc::strong_count(value) > 1).count();
        eventually::wait_for("old versions to be freed").until(held, |held| *held <= 12);

        let (_, mut backlog) = cache.resume(EventFilter::All, Revision::FIRST).unwrap();
        for number in 0..20 {
            let event = backlog.take_next(&cache).unwrap();
            assert!(event.current.object == text(number));
            let previous = event.previous.as_ref().map(|entry| entry.object.to_vec());
            assert!(previous == number.checked_sub(1).map(text));
            assert_eq!(Arc::strong_count(&event), 1);
        }
        let [second, third] = [(); 2].map(|()| cache.subscribe(Revision::FIRST).unwrap().backlog);
        assert!(Arc::ptr_eq(&second[19], &third[19]));
        assert!(!Arc::ptr_eq(&second[20], &third[20]), "the first watch has read ahead");
    }

    #[tokio::test(start_paused = true)]
    async fn old_events_are_freed_and_rebuilt_unchanged_even_after_a_compaction() {
        let store = Arc::new(Memory::new());
        let set = CacheSet::new(Arc::clone(&store) as _).unwrap();
        let cache = set.cache("/", BytesDecoder).await.unwrap();
        tokio::spawn(set.feed().0.run());
        let mut live = cache.subscribe_with_state();
        let mut sent = Vec::new();
        let mut entries = Vec::<Weak<_>>::new();
        for number in 0..DECODED_MIN.usual() + 2 * BATCH.usual() {
            let key = Key::new(&format!("/{}", number % 2));
            let value = Bytes::from(format!("{number:1100}"));
            let change = match cache.peek(key.as_str()).map(|entry| entry.modified) {
                None => Change::Create { key, value },
                Some(expected) if number % 13 == 0 => Change::Delete { key, expected },
                Some(expected) => Change::Update { key, value, expected },
            };
            store.commit(change).await.unwrap();
            let event = live.events.recv().await.unwrap();
            sent.push(describe(&event));
            entries.push(Arc::downgrade(&event.current));
        }
        assert!(entries[..BATCH.usual()].iter().all(|entry| entry.strong_count() == 0));
        store.compact(store.status().revision).await.unwrap();

        // Each read starts at an older revision than the last, so each must decode more events.
        let below = cache.peek_below_at("/0", Revision(8)).unwrap();
        assert_eq!(below[0].object, format!("{:1100}", 6));
        let list = cache.list_exact(Revision(4)).await.unwrap();
        assert_eq!(list.entries[0].object, format!("{:1100}", 2));
        let [first, second] = [(); 2].map(|()| cache.subscribe(Revision::FIRST).unwrap().backlog);
        assert!(first.iter().map(|event| describe(event)).eq(sent));
        assert!(Arc::ptr_eq(&first[0], &second[0]));
    }
}
