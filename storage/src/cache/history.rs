//! A cache's history of recent events. Only the newest stay whole; `packing` shrinks the others.
//!
//! Watches resume from their own cache's history only. So heavy writes to one resource do not cause
//! 410 Gone for the watches of a quiet resource.

use std::collections::VecDeque;
use std::sync::Arc;

use tuning::Tunable;

use super::Event;
use super::versions::ObjectVersion;
use crate::backend::{EventKind, Key, Revision};

/// The number of newest events that stay whole. Most watches and paginated lists start from a
/// recent revision, and so need to unpack nothing.
pub(super) const WHOLE_EVENTS_MAX: Tunable = Tunable::new(512);
/// Fewer events stay whole if their objects total more than this size.
pub(super) const WHOLE_BYTES_MAX: Tunable = Tunable::new(4 << 20);

/// An [`Event`] whose objects may be packed.
#[derive(Debug)]
pub(super) struct PastEvent<T> {
    pub(super) kind: EventKind,
    pub(super) current: ObjectVersion<T>,
    pub(super) previous: Option<ObjectVersion<T>>,
    /// That of `current`. With this copy, a search of the history follows no pointers.
    revision: Revision,
    /// What the history has counted for the data that readers derived from the objects.
    derived_bytes: usize,
}

impl<T> Clone for PastEvent<T> {
    fn clone(&self) -> Self {
        Self { current: self.current.clone(), previous: self.previous.clone(), ..*self }
    }
}

impl<T> PastEvent<T> {
    pub(super) fn key(&self) -> &Key {
        self.current.key()
    }

    pub(super) fn revision(&self) -> Revision {
        self.revision
    }

    pub(super) fn versions(&self) -> impl Iterator<Item = &ObjectVersion<T>> {
        self.previous.iter().chain([&self.current])
    }

    /// Like [`Event::bytes`], plus the derived data. Packed objects count at their full size, so
    /// clients cannot tell what is packed.
    fn bytes(&self) -> u64 {
        let stored = self.versions().map(ObjectVersion::bytes).max().unwrap_or_default();
        (stored + self.derived_bytes) as u64
    }

    fn measure_derived(&mut self) {
        let sizes = self.versions().map(ObjectVersion::derived_bytes);
        self.derived_bytes = sizes.max().unwrap_or_default();
    }
}

#[derive(Debug)]
pub(super) struct EventHistory<T> {
    /// Oldest first.
    events: VecDeque<PastEvent<T>>,
    bytes: u64,
    /// How many of the newest events have not been through packing yet.
    newest_count: usize,
    /// The part of `bytes` that those events take.
    newest_bytes: u64,
}

impl<T> Default for EventHistory<T> {
    fn default() -> Self {
        Self { events: VecDeque::new(), bytes: 0, newest_count: 0, newest_bytes: 0 }
    }
}

impl<T> EventHistory<T> {
    pub(super) fn len(&self) -> usize {
        self.events.len()
    }

    /// The stored size of the objects in the history, with packed ones at their full size, and
    /// the size of what readers have derived from them.
    pub(super) fn bytes(&self) -> u64 {
        self.bytes
    }

    pub(super) fn push(&mut self, event: &Event<T>) {
        let mut event = PastEvent {
            kind: event.kind,
            current: ObjectVersion::Whole(Arc::clone(&event.current)),
            previous: event.previous.clone().map(ObjectVersion::Whole),
            revision: event.current.modified,
            derived_bytes: 0,
        };
        event.measure_derived();
        self.bytes += event.bytes();
        self.newest_count += 1;
        self.newest_bytes += event.bytes();
        self.events.push_back(event);
    }

    pub(super) fn oldest_revision(&self) -> Option<Revision> {
        self.events.front().map(PastEvent::revision)
    }

    pub(super) fn pop_oldest(&mut self) -> Option<Revision> {
        let event = self.events.pop_front()?;
        self.bytes -= event.bytes();
        if self.newest_count > self.events.len() {
            self.newest_count -= 1;
            self.newest_bytes -= event.bytes();
        }
        Some(event.revision())
    }

    /// The last change at or before a revision.
    pub(super) fn last_revision_up_to(&self, revision: Revision) -> Option<Revision> {
        Some(self.events[self.count_up_to(revision).checked_sub(1)?].revision())
    }

    pub(super) fn events_after(&self, revision: Revision) -> impl Iterator<Item = &PastEvent<T>> {
        self.events.range(self.count_up_to(revision)..)
    }

    /// Returns a copy of the next event that is too old to stay whole. Each is returned only once.
    /// The copy shares its previous version with the key's earlier event, which was packed before.
    pub(super) fn next_to_pack(&mut self) -> Option<PastEvent<T>> {
        if self.newest_count <= WHOLE_EVENTS_MAX.get()
            && self.newest_bytes <= WHOLE_BYTES_MAX.get() as u64
        {
            return None;
        }
        let mut event = self.events[self.events.len() - self.newest_count].clone();
        self.newest_count -= 1;
        self.newest_bytes -= event.bytes();

        if let Some(previous) = &mut event.previous
            && let Some(earlier) = self.event_that_wrote(previous)
        {
            *previous = earlier.current.clone();
        }
        Some(event)
    }

    /// Puts a packed event in its place, and returns its former form for the caller to free.
    pub(super) fn replace(&mut self, packed: PastEvent<T>) -> Option<PastEvent<T>> {
        let event = self.event_that_wrote(&packed.current)?;
        let packed = PastEvent { derived_bytes: event.derived_bytes, ..packed };
        let whole = std::mem::replace(event, packed);
        self.measure_again(whole.revision);
        Some(whole)
    }

    /// Updates the size of the event at `revision`, if the history has it.
    pub(super) fn measure_again(&mut self, revision: Revision) {
        let Ok(at) = self.events.binary_search_by_key(&revision, PastEvent::revision) else {
            return;
        };
        let before = self.events[at].bytes();
        self.events[at].measure_derived();
        let after = self.events[at].bytes();

        self.bytes = self.bytes - before + after;
        if at >= self.events.len() - self.newest_count {
            self.newest_bytes = self.newest_bytes - before + after;
        }
    }

    fn event_that_wrote(&mut self, version: &ObjectVersion<T>) -> Option<&mut PastEvent<T>> {
        let at = self.events.binary_search_by_key(&version.modified(), PastEvent::revision).ok()?;
        Some(&mut self.events[at]).filter(|event| event.key() == version.key())
    }

    fn count_up_to(&self, revision: Revision) -> usize {
        self.events.partition_point(|event| event.revision() <= revision)
    }
}
