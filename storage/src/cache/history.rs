//! A cache's history of recent events. To save memory, older events are [packed](super::packing):
//! the decoded object is dropped, and only a reference to the store's copy (usually a small diff)
//! is kept.
//!
//! Watches resume from their own cache's history only. So heavy writes to one resource do not cause
//! 410 Gone for the watches of a quiet resource.

use std::collections::VecDeque;
use std::sync::Arc;

use tuning::Tunable;

use super::Event;
use super::packing::PackedEvent;
use crate::backend::{Key, Revision};

/// The number of most recent events that are kept decoded. Most watches and paginated lists
/// start from a recent revision, and so need no decoding.
pub(super) const DECODED_MIN: Tunable = Tunable::new(512);
/// Fewer events are kept decoded if their objects total more than this size.
const DECODED_BYTES_MAX: Tunable = Tunable::new(4 << 20);
/// The number of old events that are replaced by references to the store's diffs in one batch.
pub(super) const BATCH: Tunable = Tunable::new(64);

/// How an event is held in the history: decoded, or as a reference to the store's copy.
#[derive(Debug)]
pub(super) enum EventForm<T> {
    Decoded(Arc<Event<T>>),
    Packed(Arc<PackedEvent<T>>),
}

impl<T> Clone for EventForm<T> {
    fn clone(&self) -> Self {
        match self {
            Self::Decoded(event) => Self::Decoded(Arc::clone(event)),
            Self::Packed(packed) => Self::Packed(Arc::clone(packed)),
        }
    }
}

impl<T> EventForm<T> {
    pub(super) fn key(&self) -> &Key {
        match self {
            Self::Decoded(event) => &event.current.key,
            Self::Packed(packed) => &packed.change.key,
        }
    }

    pub(super) fn revision(&self) -> Revision {
        match self {
            Self::Decoded(event) => event.revision(),
            Self::Packed(packed) => packed.change.revision(),
        }
    }

    /// The event, if it can be read without decoding.
    pub(super) fn decoded(&self) -> Option<&Arc<Event<T>>> {
        match self {
            Self::Decoded(event) => Some(event),
            Self::Packed(packed) => packed.decoded.get(),
        }
    }

    pub(super) fn bytes_to_decode(&self) -> usize {
        match self {
            Self::Packed(packed) if packed.decoded.get().is_none() => packed.change.bytes(),
            Self::Packed(_) | Self::Decoded(_) => 0,
        }
    }
}

#[derive(Debug)]
struct HistoryEntry<T> {
    revision: Revision,
    bytes: u64,
    form: EventForm<T>,
}

#[derive(Debug)]
pub(super) struct EventHistory<T> {
    /// The changes, oldest first.
    records: VecDeque<HistoryEntry<T>>,
    bytes: u64,
    /// The revision of the last change that [`Self::next_batch_to_store_as_diffs`] has returned.
    batched_up_to: Revision,
    /// The part of `bytes` that the changes after `batched_up_to` take.
    unbatched_bytes: u64,
}

impl<T> Default for EventHistory<T> {
    fn default() -> Self {
        Self {
            records: VecDeque::new(),
            bytes: 0,
            batched_up_to: Revision::default(),
            unbatched_bytes: 0,
        }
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
        self.unbatched_bytes += bytes;
        self.records.push_back(HistoryEntry { revision, bytes, form: EventForm::Decoded(event) });
    }

    pub(super) fn oldest_revision(&self) -> Option<Revision> {
        self.records.front().map(|record| record.revision)
    }

    pub(super) fn pop_oldest(&mut self) -> Option<Revision> {
        let record = self.records.pop_front()?;
        self.bytes -= record.bytes;
        if record.revision > self.batched_up_to {
            self.unbatched_bytes -= record.bytes;
        }
        Some(record.revision)
    }

    /// The last change at or before a revision.
    pub(super) fn last_revision_up_to(&self, revision: Revision) -> Option<Revision> {
        Some(self.records[self.count_up_to(revision).checked_sub(1)?].revision)
    }

    pub(super) fn events_after(&self, revision: Revision) -> impl Iterator<Item = &EventForm<T>> {
        self.records.range(self.count_up_to(revision)..).map(|record| &record.form)
    }

    /// Returns the next batch of changes that are old enough to drop their decoded form. Each
    /// change is returned only once.
    pub(super) fn next_batch_to_store_as_diffs(&mut self) -> Option<Vec<Arc<Event<T>>>> {
        let waiting = self.records.range(self.count_up_to(self.batched_up_to)..);
        let is_batch_due = waiting.len() >= DECODED_MIN.get() + BATCH.get();
        let events_min = if is_batch_due { BATCH.get() } else { 0 };
        let mut batch = Vec::new();
        for record in waiting {
            if batch.len() >= events_min && self.unbatched_bytes <= DECODED_BYTES_MAX.get() as u64 {
                break;
            }
            self.batched_up_to = record.revision;
            self.unbatched_bytes -= record.bytes;
            batch.extend(record.form.decoded().cloned());
        }
        if batch.is_empty() { None } else { Some(batch) }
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

    fn count_up_to(&self, revision: Revision) -> usize {
        self.records.partition_point(|record| record.revision <= revision)
    }
}
