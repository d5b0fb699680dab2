//! The past events that a resuming watch has yet to read. Packed events are decoded one at a time.

use std::collections::VecDeque;
use std::sync::Arc;

use super::history::EventForm;
use super::packing::EventUnpacker;
use super::watchers::EventFilter;
use super::{Cache, Decoder, Event};
use crate::backend::Revision;

/// The events between the revision that a watch asked for and the start of its live events.
#[derive(Debug)]
pub struct WatchBacklog<T> {
    /// The revision after which the live events begin.
    pub revision: Revision,
    pub(super) events: VecDeque<EventForm<T>>,
    wanted: EventFilter<T>,
    unpacker: EventUnpacker<T>,
}

impl<T> WatchBacklog<T> {
    pub(super) fn new<'a>(
        events: impl Iterator<Item = &'a EventForm<T>>,
        wanted: EventFilter<T>,
        revision: Revision,
    ) -> Self
    where
        T: 'a,
    {
        let may_be_wanted = |form: &&EventForm<T>| match form.decoded() {
            Some(event) => wanted.includes(event),
            None => wanted.may_include_key(form.key()),
        };
        let events = events.filter(may_be_wanted).cloned().collect();
        Self { revision, events, wanted, unpacker: EventUnpacker::default() }
    }

    /// How many bytes [`Self::take_next`] has to decode, or `None` if no event is left.
    #[must_use]
    pub fn bytes_to_decode_next(&self) -> Option<usize> {
        self.events.front().map(EventForm::bytes_to_decode)
    }

    /// Removes the next event, and returns it if the watch selects it. `cache` must be the cache
    /// that the backlog came from.
    pub fn take_next<D: Decoder<Object = T>>(&mut self, cache: &Cache<D>) -> Option<Arc<Event<T>>> {
        let event = self.unpacker.unpack(cache, &self.events.pop_front()?);
        self.wanted.includes(&event).then_some(event)
    }

    pub(super) fn take_all<D: Decoder<Object = T>>(
        mut self,
        cache: &Cache<D>,
    ) -> Vec<Arc<Event<T>>> {
        let must_decode = self.events.iter().any(|form| form.decoded().is_none());
        let count = self.events.len();
        tasks::run_blocking(must_decode, || {
            (0..count).filter_map(|_| self.take_next(cache)).collect()
        })
    }
}
