//! The objects, history and watchers of a cache. It has no clock or I/O. Upstream: `watchCache`.
//!
//! Contention: the longest operations under a cache's lock are copying one pointer per object,
//! replaying 16,384 events, and sending to each matching watcher.

use std::collections::BTreeMap;
use std::ops::{Bound, Range};
use std::sync::Arc;

use parking_lot::Mutex;
use tokio::sync::mpsc;
use tokio::time::Instant;
use tuning::Tunable;

use super::backlog::WatchBacklog;
use super::filter::{Attribute, Filter};
use super::history::{EventHistory, PastEvent};
use super::indexes::{AttributeIndex, AttributeIndexes};
use super::shares::EVENT_OVERHEAD_BYTES;
use super::snapshots::{ListRollback, ListSnapshot, ListSnapshots, PastEntries, SortedEntries};
use super::watchers::{EventFilter, WatcherIndex};
use super::{Entry, Event, ReadError, Subscription};
use crate::backend::{EventKind, Key, Revision};

/// The number of events that are kept regardless of age, as in kube-apiserver. It is small because
/// each long-lived event prevents the allocator from returning memory pages to the OS.
const HISTORY_EVENTS_KEPT: usize = 100;

/// The maximum number of events in the history.
pub const HISTORY_EVENTS_MAX: usize = 16_384;

/// The maximum size of the objects in the history, and of what readers have derived from them. The
/// last event is always kept.
pub const HISTORY_BYTES_MAX: u64 = 64 << 20;

/// Up to this many objects are scanned without an index.
const SCANNED_MAX: Tunable = Tunable::new(256).at_least(0);
/// A list uses an index only if the index yields at most
/// `max(LOOKUPS_MIN, objects / LOOKUPS_DIVISOR)` keys. Looking up more keys would hold the lock
/// longer than copying all object pointers for a full scan.
const LOOKUPS_MIN: Tunable = Tunable::new(1024);
const LOOKUPS_DIVISOR: Tunable = Tunable::new(16);

/// Objects in key order at a revision. Clones share them.
#[derive(Debug)]
pub struct List<T> {
    /// The objects.
    pub entries: Arc<[Arc<Entry<T>>]>,
    /// The revision.
    pub revision: Revision,
}

impl<T> List<T> {
    /// The objects whose keys begin with `prefix`.
    #[must_use]
    pub fn below(&self, prefix: &str) -> &[Arc<Entry<T>>] {
        &self.entries[self.positions_below(prefix)]
    }

    /// The positions of [`Self::below`] in [`Self::entries`].
    #[must_use]
    pub fn positions_below(&self, prefix: &str) -> Range<usize> {
        let begin = self.entries.partition_point(|entry| entry.key.as_str() < prefix);
        let from = &self.entries[begin..];
        begin..begin + from.partition_point(|entry| entry.key.as_str().starts_with(prefix))
    }
}

impl<T> Clone for List<T> {
    fn clone(&self) -> Self {
        Self { entries: Arc::clone(&self.entries), revision: self.revision }
    }
}

/// A subscription from a past revision. Its past events are in the second part.
pub(super) type ResumedWatch<T> = (Subscription<T>, WatchBacklog<T>);

/// The result of looking up the list at an earlier revision.
#[derive(Debug)]
pub(super) enum ListLookup<T> {
    /// The list is cached.
    Cached(PastEntries<T>),
    /// The list must be built from the history.
    Rollback(ListRollback<T>),
    /// The history does not reach back to the revision.
    TooOld,
}

/// The mutable state of a cache.
#[derive(Debug)]
pub(super) struct CacheState<T> {
    objects: BTreeMap<Key, Arc<Entry<T>>>,
    bytes: u64,
    pub(super) history: EventHistory<T>,
    /// Changes after this revision are all in the history.
    oldest: Revision,
    /// The revision of the last change, or of the state that the cache was filled with.
    newest: Revision,
    /// The cached list of all current objects. The next change clears it.
    listed: Option<SortedEntries<T>>,
    snapshots: ListSnapshots<T>,
    indexes: AttributeIndexes<T>,
    /// Held while an index is built without the cache's main lock.
    pub(super) building: Arc<Mutex<()>>,
    watchers: WatcherIndex<T>,
}

impl<T> CacheState<T> {
    pub(super) fn new(entries: Vec<Arc<Entry<T>>>, revision: Revision) -> Self {
        Self {
            bytes: entries.iter().map(|entry| entry.bytes as u64).sum(),
            objects: entries.into_iter().map(|entry| (entry.key.clone(), entry)).collect(),
            history: EventHistory::default(),
            oldest: revision,
            newest: revision,
            listed: None,
            snapshots: ListSnapshots::default(),
            indexes: AttributeIndexes::default(),
            building: Arc::default(),
            watchers: WatcherIndex::default(),
        }
    }

    pub(super) fn size(&self) -> (usize, u64) {
        (self.objects.len(), self.bytes)
    }

    pub(super) fn get(&self, key: &str) -> Option<Arc<Entry<T>>> {
        self.objects.get(key).map(Arc::clone)
    }

    /// Applies changes and notifies the watchers, dropping slow ones. History before `fresh_since`
    /// may be discarded.
    pub(super) fn apply(
        &mut self,
        changes: impl IntoIterator<Item = (EventKind, Arc<Entry<T>>)>,
        fresh_since: Revision,
    ) {
        let events: Vec<_> =
            changes.into_iter().map(|(kind, current)| self.apply_change(kind, current)).collect();
        self.watchers.send(&events);
        events.iter().for_each(|event| self.history.push(event));
        self.drop_expired(fresh_since);
    }

    fn apply_change(&mut self, kind: EventKind, current: Arc<Entry<T>>) -> Arc<Event<T>> {
        let previous = match kind {
            EventKind::Put => self.objects.insert(current.key.clone(), Arc::clone(&current)),
            EventKind::Delete => self.objects.remove(&current.key),
        };
        self.bytes -= previous.as_ref().map_or(0, |previous| previous.bytes as u64);
        if kind == EventKind::Put {
            self.bytes += current.bytes as u64;
        }
        let after = (kind == EventKind::Put).then_some(&current.object);
        self.indexes.update(&current.key, previous.as_ref().map(|entry| &entry.object), after);
        let until = current.modified;
        if let Some(entries) = self.listed.take() {
            self.snapshots.cache_snapshot(ListSnapshot {
                entries: PastEntries::Whole(entries),
                from: self.newest,
                until,
                outdated_bytes: 0,
            });
        }
        previous.iter().for_each(|previous| self.snapshots.mark_outdated(previous));
        self.newest = until;
        Arc::new(Event { kind, current, previous })
    }

    /// Frees old history and closed watchers, even if the cache no longer changes.
    pub(super) fn prune(&mut self, fresh_since: Revision) {
        self.drop_expired(fresh_since);
        self.watchers.remove_closed_watchers();
    }

    /// Counts what readers have derived from the objects of the event at `revision`, and drops old
    /// events if the history is then too large.
    pub(super) fn measure_again(&mut self, revision: Revision) {
        self.history.measure_again(revision);
        self.drop_expired(Revision::default());
    }

    fn drop_expired(&mut self, fresh_since: Revision) {
        while let Some(first) = self.history.oldest_revision() {
            let old = first <= fresh_since;
            let kept = if old { HISTORY_EVENTS_KEPT } else { HISTORY_EVENTS_MAX };
            let fits = self.history.bytes() <= HISTORY_BYTES_MAX || self.history.len() == 1;
            if self.history.len() <= kept && fits {
                break;
            }
            self.drop_oldest_event();
        }
        self.snapshots.drop_expired(fresh_since);
    }

    fn drop_oldest_event(&mut self) {
        self.oldest = self.history.pop_oldest().unwrap_or(self.oldest);
    }

    /// About how much memory the history and the snapshots hold.
    pub(super) fn past_bytes(&self) -> u64 {
        let overhead = self.history.len() as u64 * EVENT_OVERHEAD_BYTES;
        self.history.bytes() + overhead + self.snapshots.outdated_bytes()
    }

    /// Drops old events or snapshots, whichever use more memory, until their total fits
    /// `bytes_max`. The newest event is always kept.
    pub(super) fn shrink_past(&mut self, bytes_max: u64) {
        while self.past_bytes() > bytes_max {
            if self.snapshots.outdated_bytes() > self.past_bytes() / 2 {
                self.snapshots.evict_oldest();
            } else if self.history.len() > 1 {
                self.drop_oldest_event();
            } else {
                break;
            }
        }
    }

    fn entries(&mut self) -> SortedEntries<T> {
        let objects = &self.objects;
        let entries = self.listed.get_or_insert_with(|| objects.values().map(Arc::clone).collect());
        Arc::clone(entries)
    }

    /// Lists all objects. `progress` is the revision up to which all changes are applied.
    pub(super) fn list(&mut self, progress: Revision) -> List<T> {
        List { entries: self.entries(), revision: self.revision(progress) }
    }

    /// Returns the revision to report for the current objects. `progress` is the revision up to
    /// which all caches have been updated.
    pub(super) fn revision(&self, progress: Revision) -> Revision {
        // `newest` can be ahead, because the feed applies a change before it advances `progress`.
        progress.max(self.newest)
    }

    /// The objects whose keys begin with `prefix`.
    pub(super) fn below(&self, prefix: &str) -> impl Iterator<Item = &Arc<Entry<T>>> {
        let from = self.objects.range::<str, _>((Bound::Included(prefix), Bound::Unbounded));
        from.map(|(_, entry)| entry).take_while(move |entry| entry.key.as_str().starts_with(prefix))
    }

    /// Returns the data needed to rebuild the list under `prefix` at `revision`: the current
    /// objects, and the events to undo. Returns `None` if the history does not go back that far.
    pub(super) fn rollback_for_prefix(
        &self,
        prefix: &str,
        revision: Revision,
    ) -> Option<ListRollback<T>> {
        let since = self.events_after(revision)?;
        Some(ListRollback {
            now: self.below(prefix).cloned().collect(),
            undo: since.filter(|event| event.key().as_str().starts_with(prefix)).cloned().collect(),
            from: revision,
            until: revision.next(),
        })
    }

    /// The changes after a revision, if the history reaches back to it.
    fn events_after(&self, revision: Revision) -> Option<impl Iterator<Item = &PastEvent<T>>> {
        if revision < self.oldest {
            return None;
        }
        Some(self.history.events_after(revision))
    }

    /// Whether to build an index for `filter`: one of its attributes can still get an index, and
    /// its prefix has too many objects to scan.
    pub(super) fn should_build_index(&self, filter: &Filter) -> bool {
        filter.values.iter().any(|(attribute, _)| self.indexes.can_add_index(attribute))
            && self.below(&filter.prefix).nth(SCANNED_MAX.get()).is_some()
    }

    /// The objects to build an attribute's index from; `None` if the index exists or the limit
    /// allows no more.
    pub(super) fn objects_for_new_index(&self, attribute: &Attribute) -> Option<List<T>> {
        if !self.indexes.can_add_index(attribute) {
            return None;
        }
        Some(List { entries: self.objects.values().cloned().collect(), revision: self.newest })
    }

    /// Adds an index that was built at revision `from`, after replaying the later events into it.
    /// If those events are no longer available, discards the index, and a later list builds it
    /// again.
    pub(super) fn add_index(
        &mut self,
        attribute: &Attribute,
        mut index: AttributeIndex<T>,
        from: Revision,
    ) {
        let Some(events) = self.events_after(from) else { return };
        for event in events {
            index.replay(attribute, event);
        }
        self.indexes.add(attribute, index);
    }

    /// A superset of the objects that match a filter, in key order.
    pub(super) fn candidates(&self, filter: &Filter) -> Vec<Arc<Entry<T>>> {
        let prefix = filter.prefix.as_str();
        if let Some(indexed) = self.indexes.candidates(filter) {
            let from = indexed.range::<str, _>((Bound::Included(prefix), Bound::Unbounded));
            let keys = from.take_while(|key| key.as_str().starts_with(prefix));
            let lookups_max = LOOKUPS_MIN.get().max(self.objects.len() / LOOKUPS_DIVISOR.get());
            if indexed.len() <= lookups_max || keys.clone().nth(lookups_max).is_none() {
                return keys.filter_map(|key| self.objects.get(key)).cloned().collect();
            }
        }
        self.below(prefix).cloned().collect()
    }

    /// Looks up the list at a revision that the cache has reached.
    pub(super) fn list_at(&mut self, revision: Revision) -> ListLookup<T> {
        if revision >= self.newest {
            return ListLookup::Cached(PastEntries::Whole(self.entries()));
        }
        if let Some(entries) = self.snapshots.at(revision) {
            return ListLookup::Cached(entries.clone());
        }
        let Some(since) = self.events_after(revision) else { return ListLookup::TooOld };
        let undo: Vec<_> = since.cloned().collect();
        let from = self.history.last_revision_up_to(revision).unwrap_or(self.oldest);
        let until = undo.first().map_or(self.newest, PastEvent::revision);
        ListLookup::Rollback(ListRollback { now: self.entries(), undo, from, until })
    }

    /// Caches a snapshot for the next page of a paginated list.
    pub(super) fn cache_snapshot(&mut self, list: ListSnapshot<T>) {
        if self.snapshots.at(list.from).is_none() {
            self.snapshots.cache_snapshot(list);
        }
    }

    pub(super) fn resume(
        &mut self,
        wanted: EventFilter<T>,
        after: Revision,
        progress: Revision,
    ) -> Result<ResumedWatch<T>, ReadError> {
        let too_old = ReadError::TooOld { requested: after, oldest: self.oldest };
        let since = self.events_after(after).ok_or(too_old)?;
        let past = since.filter(|event| wanted.includes_past(event)).cloned().collect();
        let events = self.add_watcher(wanted);
        let revision = self.revision(progress);
        let subscription = Subscription { initial: None, backlog: Vec::new(), events, revision };
        Ok((subscription, WatchBacklog { revision, events: past }))
    }

    /// Watches all objects from their current state.
    pub(super) fn subscribe_with_state(
        &mut self,
        all: EventFilter<T>,
        progress: Revision,
    ) -> Subscription<T> {
        Subscription::from_state(self.list(progress), self.add_watcher(all))
    }

    pub(super) fn add_watcher(&mut self, wanted: EventFilter<T>) -> mpsc::Receiver<Arc<Event<T>>> {
        self.watchers.add(wanted)
    }

    pub(super) fn peers(&self, filter: &Filter) -> usize {
        self.watchers.peers(filter)
    }

    pub(super) fn slow_watchers(&self) -> u64 {
        self.watchers.slow.dropped
    }

    pub(super) fn has_lagging_watcher(&mut self) -> bool {
        self.watchers.slow.take_lag_warning()
    }

    pub(super) fn deletion_slot(&mut self, key: &str, now: Instant) -> Option<Instant> {
        self.watchers.deletion_slot(self.objects.get(key)?, now)
    }

    /// Ends every watch.
    pub(super) fn close(&mut self) {
        self.watchers = WatcherIndex::default();
    }
}

#[cfg(test)]
mod filter_tests;
#[cfg(test)]
mod tests;
