//! A cache's history of recent events.
//!
//! The events stay decoded. Keeping only their bytes would save memory, but a list or watch from an
//! earlier revision would then have to decode every changed object just to apply its selectors.
//!
//! Watches resume from their own cache's history only. So heavy writes to one resource do not cause
//! 410 Gone for the watches of a quiet resource.

use std::collections::VecDeque;
use std::sync::Arc;

use super::Event;
use crate::backend::Revision;

#[derive(Debug)]
pub(super) struct EventHistory<T> {
    /// Oldest first.
    events: VecDeque<Arc<Event<T>>>,
    bytes: u64,
}

impl<T> Default for EventHistory<T> {
    fn default() -> Self {
        Self { events: VecDeque::new(), bytes: 0 }
    }
}

impl<T> EventHistory<T> {
    pub(super) fn len(&self) -> usize {
        self.events.len()
    }

    /// The stored size of the objects in the history.
    pub(super) fn bytes(&self) -> u64 {
        self.bytes
    }

    pub(super) fn push(&mut self, event: Arc<Event<T>>) {
        self.bytes += event.bytes() as u64;
        self.events.push_back(event);
    }

    pub(super) fn oldest_revision(&self) -> Option<Revision> {
        self.events.front().map(|event| event.revision())
    }

    pub(super) fn pop_oldest(&mut self) -> Option<Revision> {
        let event = self.events.pop_front()?;
        self.bytes -= event.bytes() as u64;
        Some(event.revision())
    }

    /// The last change at or before a revision.
    pub(super) fn last_revision_up_to(&self, revision: Revision) -> Option<Revision> {
        Some(self.events[self.count_up_to(revision).checked_sub(1)?].revision())
    }

    pub(super) fn events_after(&self, revision: Revision) -> impl Iterator<Item = &Arc<Event<T>>> {
        self.events.range(self.count_up_to(revision)..)
    }

    fn count_up_to(&self, revision: Revision) -> usize {
        self.events.partition_point(|event| event.revision() <= revision)
    }
}
