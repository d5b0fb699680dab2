//! The watchers of a cache, indexed by the values that they select. Upstream: `indexedWatchers`,
//! `cacheWatcher`.

use std::collections::BTreeMap;
use std::sync::Arc;

use tokio::sync::mpsc;
use tokio::time::Instant;

use super::filter::{Attribute, AttributeReader, Filter};
use super::history::PastEvent;
use super::pace::DeletionPacer;
use super::{Entry, Event};
use crate::queue::EventSender;

/// The size of a watcher's event buffer. A watcher that overflows it is dropped.
pub const WATCHER_EVENTS_MAX: usize = 1024;
/// A watcher is also dropped when the objects in its buffer reach this total stored size.
pub(super) const WATCHER_BYTES_MAX: usize = 128 << 20;

#[derive(Debug)]
pub(super) struct WatcherIndex<T> {
    /// The watchers that do not filter by the value of a field or label.
    general: Vec<CacheWatcher<T>>,
    /// The watchers that filter by fields or labels, indexed by the first condition of their
    /// filter.
    by_attribute: BTreeMap<Attribute, WatchersByValue<T>>,
    /// Counts down with each added watcher. At zero, closed watchers are removed.
    adds_until_cleanup: usize,
    pub(super) slow: SlowClients,
}

/// Counters of the client watches that read too slowly.
#[derive(Debug, Default)]
pub(super) struct SlowClients {
    /// How many watchers were dropped because their buffer was full.
    pub(super) dropped: u64,
    /// How many more calls of [`Self::take_lag_warning`] report a lagging watcher.
    warnings: u8,
}

impl SlowClients {
    /// The number of `take_lag_warning` calls that return true after a watcher has lagged. It is
    /// more than one so that several writing controllers can see the warning.
    const WARNINGS: u8 = 8;

    pub(super) fn take_lag_warning(&mut self) -> bool {
        let has_warning = self.warnings > 0;
        self.warnings = self.warnings.saturating_sub(1);
        has_warning
    }
}

#[derive(Debug)]
struct WatchersByValue<T> {
    read: AttributeReader<T>,
    watchers: BTreeMap<String, Vec<CacheWatcher<T>>>,
}

#[derive(Debug)]
struct CacheWatcher<T> {
    wanted: EventFilter<T>,
    events: EventSender<Arc<Event<T>>>,
    pace: DeletionPacer,
}

impl<T> CacheWatcher<T> {
    fn deletion_slot(&mut self, entry: &Entry<T>, now: Instant) -> Option<Instant> {
        let is_watched_by_client = match &self.wanted {
            EventFilter::Internal => false,
            EventFilter::All => true,
            EventFilter::Matching(filter, read) => filter.matches(entry, *read),
        };
        if !is_watched_by_client || self.events.is_closed() {
            return None;
        }
        self.pace.next_deletion_time(
            self.events.fullness(),
            self.events.fraction_of_capacity(1, entry.bytes),
            now,
        )
    }
}

/// Selects which events a watcher receives.
#[derive(Debug)]
pub(super) enum EventFilter<T> {
    /// All events, for a watcher inside the server. Some of these watchers fall behind on purpose,
    /// and then list again.
    Internal,
    All,
    /// The events of objects that match before or after the change.
    Matching(Filter, AttributeReader<T>),
}

impl<T> EventFilter<T> {
    fn includes(&self, event: &Event<T>) -> bool {
        let Self::Matching(filter, read) = self else { return true };
        event.previous.iter().chain([&event.current]).any(|entry| filter.matches(entry, *read))
    }

    pub(super) fn includes_past(&self, event: &PastEvent<T>) -> bool {
        let Self::Matching(filter, read) = self else { return true };
        event.versions().any(|version| filter.matches_version(version, *read))
    }
}

impl<T> Default for WatcherIndex<T> {
    fn default() -> Self {
        Self {
            general: Vec::new(),
            by_attribute: BTreeMap::new(),
            adds_until_cleanup: 0,
            slow: SlowClients::default(),
        }
    }
}

impl<T> WatcherIndex<T> {
    pub(super) fn add(&mut self, wanted: EventFilter<T>) -> mpsc::Receiver<Arc<Event<T>>> {
        // Removing closed watchers visits all n watchers, so do it only once per n additions.
        self.adds_until_cleanup =
            self.adds_until_cleanup.checked_sub(1).unwrap_or_else(|| self.remove_closed_watchers());
        let peers = match &wanted {
            EventFilter::Matching(Filter { values, .. }, read) if !values.is_empty() => {
                let (attribute, value) = values[0].clone();
                let by_value = self.by_attribute.entry(attribute);
                let new = || WatchersByValue { read: *read, watchers: BTreeMap::new() };
                by_value.or_insert_with(new).watchers.entry(value).or_default()
            }
            EventFilter::Internal | EventFilter::All | EventFilter::Matching(..) => {
                &mut self.general
            }
        };
        let (events, receiver) = EventSender::new(WATCHER_EVENTS_MAX, WATCHER_BYTES_MAX);
        peers.push(CacheWatcher { wanted, events, pace: DeletionPacer::default() });
        receiver
    }

    /// Sends events to the matching watchers, and drops those whose buffer is full.
    pub(super) fn send(&mut self, events: &[Arc<Event<T>>]) {
        send_or_drop_watchers(&mut self.general, events, &mut self.slow);
        events.iter().for_each(|event| self.send_to_indexed_watchers(event));
    }

    fn send_to_indexed_watchers(&mut self, event: &Arc<Event<T>>) {
        for (attribute, WatchersByValue { read, watchers }) in &mut self.by_attribute {
            let after = read(&event.current.object, attribute);
            let before = event.previous.as_ref().and_then(|entry| read(&entry.object, attribute));
            let replaced = if before == after { None } else { before };
            for value in after.into_iter().chain(replaced) {
                if let Some(watchers) = watchers.get_mut(value) {
                    send_or_drop_watchers(watchers, std::slice::from_ref(event), &mut self.slow);
                }
            }
        }
    }

    /// Returns the time until which the deletion of `entry` should wait, so that lagging watch
    /// clients can catch up. Returns `None` if no delay is needed.
    pub(super) fn deletion_slot(&mut self, entry: &Entry<T>, now: Instant) -> Option<Instant> {
        let by_value = self.by_attribute.iter_mut().filter_map(|(attribute, by_value)| {
            by_value.watchers.get_mut((by_value.read)(&entry.object, attribute)?)
        });
        let watchers = by_value.flatten().chain(&mut self.general);
        watchers.filter_map(|watcher| watcher.deletion_slot(entry, now)).max()
    }

    /// The number of watchers in the same index bucket as this filter.
    pub(super) fn peers(&self, filter: &Filter) -> usize {
        let Some((attribute, value)) = filter.values.first() else { return self.general.len() };
        let by_value = self.by_attribute.get(attribute);
        by_value.and_then(|by_value| by_value.watchers.get(value)).map_or(0, Vec::len)
    }

    /// Drops closed watchers, and returns the number that remain.
    pub(super) fn remove_closed_watchers(&mut self) -> usize {
        let mut left = 0;
        let mut any_left = |watchers: &mut Vec<CacheWatcher<T>>| {
            watchers.retain(|watcher| !watcher.events.is_closed());
            left += watchers.len();
            !watchers.is_empty()
        };
        any_left(&mut self.general);
        self.by_attribute.retain(|_, by_value| {
            by_value.watchers.retain(|_, watchers| any_left(watchers));
            !by_value.watchers.is_empty()
        });
        left
    }
}

/// Sends each watcher its matching events, and drops it if its buffer is full or closed. One
/// watcher gets all its events before the next is woken, so that it can write them to its client
/// together.
fn send_or_drop_watchers<T>(
    watchers: &mut Vec<CacheWatcher<T>>,
    events: &[Arc<Event<T>>],
    slow: &mut SlowClients,
) {
    watchers.retain_mut(|watcher| {
        let mut wanted = events.iter().filter(|event| watcher.wanted.includes(event)).peekable();
        let has_lagged =
            wanted.peek().is_some() && watcher.events.unread() > WATCHER_EVENTS_MAX / 4;
        let is_kept = wanted.all(|event| watcher.events.try_send(Arc::clone(event), event.bytes()));
        let is_client_watch = !matches!(watcher.wanted, EventFilter::Internal);
        slow.dropped += u64::from(!is_kept && is_client_watch && !watcher.events.is_closed());
        if is_client_watch && has_lagged {
            slow.warnings = SlowClients::WARNINGS;
        }
        is_kept
    });
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{EventKind, Key, Revision};

    #[test]
    fn a_client_with_many_unread_events_causes_a_few_warnings() {
        let entry = Entry::new(Key::new("a"), Revision(2), 1, ());
        let event =
            Arc::new(Event { kind: EventKind::Put, current: Arc::new(entry), previous: None });
        for (wanted, expected) in [(EventFilter::All, 8), (EventFilter::Internal, 0)] {
            let mut watchers = WatcherIndex::default();
            let _unread = watchers.add(wanted);
            let mut warnings_after = |events| {
                (0..events).for_each(|_| watchers.send(std::slice::from_ref(&event)));
                (0..100).filter(|_| watchers.slow.take_lag_warning()).count()
            };
            assert_eq!([200, 200, 0].map(&mut warnings_after), [0, expected, 0]);
        }
    }
}
