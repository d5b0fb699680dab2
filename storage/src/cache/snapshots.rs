//! Lists at earlier revisions, built by undoing events and cached for pagination.

use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;

use tuning::Tunable;

use super::Entry;
use super::history::PastEvent;
use super::versions::ObjectVersion;
use crate::backend::{Key, Revision};

/// The maximum number of list snapshots per cache. They are cheap, because they share most objects
/// with the cache.
const LISTS_MAX: Tunable = Tunable::new(8);

/// Objects in key order.
pub(super) type SortedEntries<T> = Arc<[Arc<Entry<T>>]>;

/// The objects of an earlier list, in key order.
#[derive(Debug)]
pub(super) enum PastEntries<T> {
    Whole(SortedEntries<T>),
    /// Some objects are packed.
    Packed(Arc<[ObjectVersion<T>]>),
}

impl<T> Clone for PastEntries<T> {
    fn clone(&self) -> Self {
        match self {
            Self::Whole(entries) => Self::Whole(Arc::clone(entries)),
            Self::Packed(versions) => Self::Packed(Arc::clone(versions)),
        }
    }
}

/// A list and the range of revisions in which it was current.
#[derive(Debug)]
pub(super) struct ListSnapshot<T> {
    pub(super) entries: PastEntries<T>,
    pub(super) from: Revision,
    /// The first revision at which the list was no longer current.
    pub(super) until: Revision,
    /// The total stored size of the old object versions that this snapshot keeps alive, because the
    /// objects were updated or deleted after it was taken.
    pub(super) outdated_bytes: u64,
}

/// The most recent snapshots, kept for the next page of a list.
#[derive(Debug)]
pub(super) struct ListSnapshots<T>(VecDeque<ListSnapshot<T>>);

impl<T> Default for ListSnapshots<T> {
    fn default() -> Self {
        Self(VecDeque::new())
    }
}

impl<T> ListSnapshots<T> {
    pub(super) fn at(&self, revision: Revision) -> Option<&PastEntries<T>> {
        let found = self.0.iter().find(|list| (list.from..list.until).contains(&revision));
        found.map(|list| &list.entries)
    }

    pub(super) fn cache_snapshot(&mut self, list: ListSnapshot<T>) {
        if self.0.len() == LISTS_MAX.get() {
            self.0.pop_front();
        }
        self.0.push_back(list);
    }

    /// Adds the size of a replaced or deleted object to every snapshot that still holds it.
    pub(super) fn mark_outdated(&mut self, entry: &Entry<T>) {
        for list in self.0.iter_mut().filter(|list| entry.modified < list.until) {
            list.outdated_bytes += (entry.bytes + entry.derived_bytes()) as u64;
        }
    }

    /// The stored size of the outdated objects that the snapshots keep alive. An object counts once
    /// for each snapshot that holds it.
    pub(super) fn outdated_bytes(&self) -> u64 {
        self.0.iter().map(|list| list.outdated_bytes).sum()
    }

    /// Evicts the snapshot that has been cached the longest.
    pub(super) fn evict_oldest(&mut self) {
        self.0.pop_front();
    }

    /// Drops the snapshots that were already outdated at the revision `before`.
    pub(super) fn drop_expired(&mut self, before: Revision) {
        self.0.retain(|list| list.until > before);
    }
}

/// The current list, and the events to undo to get an earlier one.
#[derive(Debug)]
pub(super) struct ListRollback<T> {
    pub(super) now: SortedEntries<T>,
    /// The events to undo, oldest first.
    pub(super) undo: Vec<PastEvent<T>>,
    pub(super) from: Revision,
    pub(super) until: Revision,
}

impl<T> ListRollback<T> {
    /// Builds the earlier list. The time this takes grows with the number of objects, so do not
    /// hold the cache's lock.
    pub(super) fn list(self) -> ListSnapshot<T> {
        let mut before: BTreeMap<&Key, Option<&ObjectVersion<T>>> = BTreeMap::new();
        for event in &self.undo {
            // Keep only each key's earliest event: its `previous` is the object at the target
            // revision.
            before.entry(event.key()).or_insert(event.previous.as_ref());
        }
        let outdated = before.values().flatten();
        let outdated_bytes = outdated.map(|old| (old.bytes() + old.derived_bytes()) as u64).sum();

        let mut versions = Vec::with_capacity(self.now.len() + before.len());
        let mut now = self.now.iter().cloned().map(ObjectVersion::Whole).peekable();
        for (key, previous) in before {
            while let Some(unchanged) = now.next_if(|version| version.key() < key) {
                versions.push(unchanged);
            }
            now.next_if(|version| version.key() == key);
            versions.extend(previous.cloned());
        }
        versions.extend(now);

        let whole: Option<_> = versions.iter().map(|version| version.whole().cloned()).collect();
        let entries =
            whole.map_or_else(|| PastEntries::Packed(versions.into()), PastEntries::Whole);
        ListSnapshot { entries, from: self.from, until: self.until, outdated_bytes }
    }
}
