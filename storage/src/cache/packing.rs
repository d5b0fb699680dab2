//! Saves memory by "packing" the older events of a history: each decoded event is replaced by a
//! reference to the store's own copy, which is usually a small diff.
//!
//! The first reader who needs such an event decodes it again, outside the cache's lock. It then
//! stays decoded, so many watches that resume at once share that work.

use std::collections::BTreeMap;
use std::sync::Arc;

use parking_lot::MutexGuard;
use tasks::run_blocking;
use tuning::Tunable;

use super::history::EventForm;
use super::state::CacheState;
use super::{Cache, Decoder, Entry, Event};
use crate::backend::{KeyValue, Revision};
use crate::internal::SharedChange;

/// Events of objects below this size stay decoded: the saving is not worth a lookup in the store.
const BYTES_MIN: Tunable = Tunable::new(512);
/// Events of objects above this size stay decoded, because the store does not keep them as diffs.
const BYTES_MAX: usize = 32 << 10;

impl<D: Decoder> Cache<D> {
    pub(super) fn replace_events_with_diffs(&self, events: &[Arc<Event<D::Object>>]) {
        let sizes = BYTES_MIN.get()..=BYTES_MAX;
        let forms =
            events.iter().filter(|event| sizes.contains(&event.bytes())).filter_map(|event| {
                let change = self.backend.shared_change(&event.current.key, event.revision())?;
                Some((event.revision(), EventForm::Packed(Arc::new(change))))
            });
        let forms = forms.collect();
        let mut state = self.state.lock();
        if !state.building.is_locked() {
            state.history.replace_event_forms(forms);
        }
    }

    /// Locks the state, after decoding any events since `revision` that are kept only as diffs.
    /// Decodes nothing if `revision` is older than the history.
    pub(super) fn lock_with_events_decoded_since(
        &self,
        revision: Revision,
    ) -> MutexGuard<'_, CacheState<D::Object>> {
        let state = self.state.lock();
        if !state.has_undecoded_events_after(revision) {
            return state;
        }
        let building = Arc::clone(&state.building);
        drop(state);
        let (_only_builder, forms) = run_blocking(true, || {
            let only_builder = building.lock();
            let packed: Vec<_> =
                self.state.lock().history.undecoded_changes_after(revision).cloned().collect();
            (only_builder, self.decode_shared_changes(&packed))
        });
        let mut state = self.state.lock();
        state.history.replace_event_forms(forms);
        state
    }

    fn decode_shared_changes(
        &self,
        changes: &[Arc<SharedChange>],
    ) -> Vec<(Revision, EventForm<D::Object>)> {
        // Decode each version once: the new value of one change is the old value of the key's next
        // change.
        let mut entries = BTreeMap::new();
        let mut entry = |stored: &KeyValue| {
            let decode = || match self.peek(stored.key.as_str()) {
                Some(cached) if cached.modified == stored.modified => cached,
                _ => Entry::decoded(&self.decoder, stored),
            };
            let version = (stored.modified, stored.key.clone());
            Arc::clone(entries.entry(version).or_insert_with(decode))
        };
        let mut forms = Vec::with_capacity(changes.len());
        for stored in changes.iter().map(|change| change.event()) {
            let previous = stored.previous.as_ref().map(&mut entry);
            let event = Event { kind: stored.kind, current: entry(&stored.current), previous };
            forms.push((event.revision(), EventForm::Decoded(Arc::new(event))));
        }
        forms
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Weak;

    use bytes::Bytes;

    use super::*;
    use crate::backend::{Backend, Change, Key};
    use crate::cache::CacheSet;
    use crate::cache::history::{BATCH, DECODED_MIN};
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
