//! A cache's history of recent events. To save memory, older events are [packed](super::packing):
//! the decoded object is dropped, and only a reference to the store's copy (usually a small diff)
//! is kept.
//!
//! Watches resume from their own cache's history only. So heavy writes to one resource do not cause
//! 410 Gone for the watches of a quiet resource.

use std::collections::VecDeque;
use std::collections::vec_deque::Iter;
use std::sync::Arc;

use tuning::Tunable;

use super::Event;
use crate::backend::Revision;
use crate::internal::SharedChange;

/// The number of most recent events that are always kept decoded. Most watches and paginated lists
/// start from a recent revision, and so need no decoding.
pub(super) const DECODED_MIN: Tunable = Tunable::new(512);
/// The number of old events that are replaced by references to the store's diffs in one batch.
pub(super) const BATCH: Tunable = Tunable::new(64);

/// How an event is held in the history: decoded, or as a reference to the store's copy.
#[derive(Debug)]
pub(super) enum EventForm<T> {
    Decoded(Arc<Event<T>>),
    Packed(Arc<SharedChange>),
}

#[derive(Debug)]
struct HistoryEntry<T> {
    revision: Revision,
    bytes: u64,
    form: EventForm<T>,
}

impl<T> HistoryEntry<T> {
    fn decoded(&self) -> Option<&Arc<Event<T>>> {
        match &self.form {
            EventForm::Decoded(event) => Some(event),
            EventForm::Packed(_) => None,
        }
    }
}

#[derive(Debug)]
pub(super) struct EventHistory<T> {
    /// The changes, oldest first.
    records: VecDeque<HistoryEntry<T>>,
    bytes: u64,
    /// The revision of the last change that [`Self::next_batch_to_store_as_diffs`] has returned.
    batched_up_to: Revision,
}

impl<T> Default for EventHistory<T> {
    fn default() -> Self {
        Self { records: VecDeque::new(), bytes: 0, batched_up_to: Revision::default() }
    }
}

impl<T> EventHistory<T> {
    pub(super) fn len(&self) -> usize {
        self.records.len()
    }

    /// The stored size of the objects in the history, counting those kept as diffs at their full
    /// size.
    pub(super) fn bytes(&self) -> u64 {
        self.bytes
    }

    pub(super) fn push(&mut self, event: Arc<Event<T>>) {
        let revision = event.revision();
        let bytes = event.bytes() as u64;
        self.bytes += bytes;
        self.records.push_back(HistoryEntry { revision, bytes, form: EventForm::Decoded(event) });
    }

    pub(super) fn oldest_revision(&self) -> Option<Revision> {
        self.records.front().map(|record| record.revision)
    }

    pub(super) fn pop_oldest(&mut self) -> Option<Revision> {
        let record = self.records.pop_front()?;
        self.bytes -= record.bytes;
        Some(record.revision)
    }

    /// The last change at or before a revision.
    pub(super) fn last_revision_up_to(&self, revision: Revision) -> Option<Revision> {
        Some(self.records[self.count_up_to(revision).checked_sub(1)?].revision)
    }

    /// Returns the changes after `revision`, or `None` if any of them is not in decoded form.
    pub(super) fn decoded_after(
        &self,
        revision: Revision,
    ) -> Option<impl Iterator<Item = &Arc<Event<T>>>> {
        let is_decoded = self.undecoded_changes_after(revision).next().is_none();
        is_decoded.then_some(self.after(revision).filter_map(HistoryEntry::decoded))
    }

    pub(super) fn undecoded_changes_after(
        &self,
        revision: Revision,
    ) -> impl Iterator<Item = &Arc<SharedChange>> {
        self.after(revision).filter_map(|record| match &record.form {
            EventForm::Decoded(_) => None,
            EventForm::Packed(change) => Some(change),
        })
    }

    /// Returns the next batch of changes that are old enough to drop their decoded form. Each
    /// change is returned only once.
    pub(super) fn next_batch_to_store_as_diffs(&mut self) -> Option<Vec<Arc<Event<T>>>> {
        let waiting = self.after(self.batched_up_to);
        if waiting.len() < DECODED_MIN.get() + BATCH.get() {
            return None;
        }
        let batch: Vec<_> =
            waiting.take(BATCH.get()).filter_map(HistoryEntry::decoded).cloned().collect();
        self.batched_up_to = batch.last()?.revision();
        Some(batch)
    }

    /// Switches the changes at the given revisions to the given `EventForm`. Skips changes that are
    /// no longer in the history.
    pub(super) fn replace_event_forms(&mut self, forms: Vec<(Revision, EventForm<T>)>) {
        for (revision, form) in forms {
            if let Ok(at) = self.records.binary_search_by_key(&revision, |record| record.revision) {
                self.records[at].form = form;
            }
        }
    }

    fn after(&self, revision: Revision) -> Iter<'_, HistoryEntry<T>> {
        self.records.range(self.count_up_to(revision)..)
    }

    fn count_up_to(&self, revision: Revision) -> usize {
        self.records.partition_point(|record| record.revision <= revision)
    }
}
