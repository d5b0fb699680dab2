//! The past events that a resuming watch has yet to read. They are unpacked one at a time.

use std::collections::VecDeque;
use std::sync::Arc;

use tasks::run_blocking;

use super::fill::INLINE_DECODE_BYTES_MAX;
use super::history::PastEvent;
use super::versions::{ObjectVersion, OutlineFilter, VersionRole};
use super::{Cache, Decoder, Event};
use crate::backend::Revision;

/// The events between the revision that a watch asked for and the start of its live events.
#[derive(Debug)]
pub struct WatchBacklog<T> {
    /// The revision after which the live events begin.
    pub revision: Revision,
    pub(super) events: VecDeque<PastEvent<T>>,
}

impl<T> WatchBacklog<T> {
    /// Drops the packed events of objects that are selected neither before nor after the change.
    pub fn leave_out(&mut self, may_select: OutlineFilter<'_, T>) {
        self.events.retain(|event| !event.versions().all(|it| it.is_left_out(may_select)));
    }

    /// About how many bytes [`Self::take_next`] has to unpack, or `None` if no event is left.
    #[must_use]
    pub fn bytes_to_unpack_next(&self) -> Option<usize> {
        self.events.front().map(bytes_to_unpack)
    }

    /// Removes the next event. `cache` must be the cache that the backlog came from.
    pub fn take_next<D: Decoder<Object = T>>(&mut self, cache: &Cache<D>) -> Option<Arc<Event<T>>> {
        let PastEvent { kind, current, previous, .. } = self.events.pop_front()?;
        let previous =
            previous.map(|previous| cache.unpack(&previous, VersionRole::PreviousObject));
        let current = cache.unpack(&current, VersionRole::CurrentObject);
        Some(Arc::new(Event { kind, current, previous }))
    }

    pub(super) fn take_all<D: Decoder<Object = T>>(
        mut self,
        cache: &Cache<D>,
    ) -> Vec<Arc<Event<T>>> {
        let bytes: usize = self.events.iter().map(bytes_to_unpack).sum();
        run_blocking(bytes > INLINE_DECODE_BYTES_MAX.get(), || {
            std::iter::from_fn(|| self.take_next(cache)).collect()
        })
    }
}

fn bytes_to_unpack<T>(event: &PastEvent<T>) -> usize {
    event.versions().map(ObjectVersion::bytes_to_unpack).max().unwrap_or_default()
}
