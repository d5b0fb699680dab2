//! A work queue with due times and back-off. Pure: the caller passes in the time, and does the
//! waiting.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use tasks::Backoff;
use tokio::time::Instant;

const BACK_OFF_FIRST: Duration = Duration::from_millis(100);
pub(crate) const BACK_OFF_MAX: Duration = Duration::from_secs(10);

/// The exponential back-off after a failure, given the number of failures in a row before it.
pub(crate) fn back_off(earlier_failures: u32) -> Duration {
    Backoff { first: BACK_OFF_FIRST, max: BACK_OFF_MAX }.pause(earlier_failures)
}

/// Holds each key once, and does not hand it out again while it is being worked on.
pub(crate) struct WorkQueue<K> {
    entries: BTreeMap<K, Entry>,
    /// The keys that are queued or paused.
    by_time: BTreeSet<(Instant, K)>,
}

#[derive(Clone, Copy, Default)]
struct Entry {
    state: KeyState,
    /// When the key is due. For a taken key, this takes effect only once the key is done.
    due: Option<Instant>,
    /// The number of attempts since the key was last done.
    attempts: u32,
    /// The number of consecutive failures.
    failures: u32,
}

#[derive(Clone, Copy, Default, PartialEq, Eq)]
enum KeyState {
    #[default]
    Queued,
    Taken,
    /// Adding a paused key has no effect. Otherwise the events of a controller's own writes would
    /// end the pause.
    Paused,
}

impl<K> Default for WorkQueue<K> {
    fn default() -> Self {
        Self { entries: BTreeMap::new(), by_time: BTreeSet::new() }
    }
}

impl<K: Ord + Clone> WorkQueue<K> {
    /// Makes a key due at `time`, unless it is due earlier or paused.
    pub(crate) fn add(&mut self, key: &K, time: Instant) {
        let mut entry = self.remove(key);
        if entry.state != KeyState::Paused {
            entry.due = Some(entry.due.map_or(time, |due| due.min(time)));
        }
        self.insert(key, entry);
    }

    /// Like [`Self::add`], but also ends a pause.
    pub(crate) fn resume(&mut self, key: &K, time: Instant) {
        if let Some(entry) = self.entries.get_mut(key)
            && entry.state == KeyState::Paused
        {
            entry.state = KeyState::Queued;
        }
        self.add(key, time);
    }

    pub(crate) fn next_due(&self) -> Option<Instant> {
        self.by_time.first().map(|(time, _)| *time)
    }

    /// Takes the key that has been due longest, with the number of its earlier attempts. Pass it to
    /// [`Self::done`], [`Self::pause`] or [`Self::fail`] afterwards.
    pub(crate) fn take(&mut self, now: Instant) -> Option<(K, u32)> {
        let (_, key) = self.by_time.first().filter(|(time, _)| *time <= now)?.clone();
        let entry = self.remove(&key);
        let attempts = entry.attempts.saturating_add(1);
        self.insert(&key, Entry { state: KeyState::Taken, due: None, attempts, ..entry });
        Some((key, entry.attempts))
    }

    /// Forgets a key. If it was added since it was taken, it is queued like a new one.
    pub(crate) fn done(&mut self, key: &K) {
        if let Entry { state: KeyState::Taken, due: Some(time), .. } = self.remove(key) {
            self.add(key, time);
        }
    }

    /// Makes a key due at `time` and no earlier.
    pub(crate) fn pause(&mut self, key: &K, time: Instant) {
        let entry = self.remove(key);
        self.insert(key, Entry { state: KeyState::Paused, due: Some(time), failures: 0, ..entry });
    }

    /// Pauses a key for its back-off, but for at most `limit`. Returns the number of its earlier
    /// failures.
    pub(crate) fn fail(&mut self, key: &K, now: Instant, limit: Duration) -> u32 {
        let entry = self.remove(key);
        let due = Some(now + back_off(entry.failures).min(limit));
        let failures = entry.failures.saturating_add(1);
        self.insert(key, Entry { state: KeyState::Paused, due, failures, ..entry });
        entry.failures
    }

    pub(crate) fn is_paused(&self, key: &K) -> bool {
        self.entries.get(key).is_some_and(|entry| entry.state == KeyState::Paused)
    }

    /// Removes the keys for which `keep` returns false.
    pub(crate) fn retain(&mut self, keep: impl Fn(&K) -> bool) {
        self.entries.retain(|key, _| keep(key));
        self.by_time.retain(|(_, key)| self.entries.contains_key(key));
    }

    fn remove(&mut self, key: &K) -> Entry {
        let Some((key, entry)) = self.entries.remove_entry(key) else { return Entry::default() };
        if let Some(due) = entry.due {
            self.by_time.remove(&(due, key));
        }
        entry
    }

    fn insert(&mut self, key: &K, entry: Entry) {
        if let Some(due) = entry.due.filter(|_| entry.state != KeyState::Taken) {
            self.by_time.insert((due, key.clone()));
        }
        self.entries.insert(key.clone(), entry);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const SECOND: Duration = Duration::from_secs(1);

    #[test]
    fn a_key_is_held_once_and_keeps_its_earliest_time() {
        let mut queue = WorkQueue::default();
        let now = Instant::now();
        for (key, seconds) in [('a', 5), ('b', 9), ('b', 4), ('a', 9)] {
            queue.add(&key, now + SECOND * seconds);
        }
        assert_eq!(queue.take(now + 3 * SECOND), None);
        let taken = std::iter::from_fn(|| queue.take(now + 5 * SECOND));
        assert_eq!(Vec::from_iter(taken), [('b', 0), ('a', 0)]);
        assert_eq!(queue.next_due(), None);
    }

    #[test]
    fn a_change_during_the_last_attempt_causes_one_more() {
        let mut queue = WorkQueue::default();
        let now = Instant::now();
        queue.add(&'a', now);
        assert_eq!(queue.take(now), Some(('a', 0)));
        queue.add(&'a', now);
        assert_eq!(queue.take(now), None);
        queue.done(&'a');
        assert_eq!(queue.take(now), Some(('a', 0)));
        queue.done(&'a');
        assert!(queue.entries.is_empty() && queue.by_time.is_empty());
    }

    #[test]
    fn resuming_a_key_ends_its_back_off_and_adding_it_does_not() {
        let mut queue = WorkQueue::default();
        let now = Instant::now();
        queue.fail(&'a', now, SECOND);
        queue.add(&'a', now);
        assert_eq!(queue.take(now), None);
        queue.resume(&'a', now);
        assert_eq!(queue.take(now), Some(('a', 0)));
        assert_eq!(queue.next_due(), None);
    }

    #[test]
    fn each_key_has_its_own_failures_until_it_makes_progress_or_is_forgotten() {
        let mut queue = WorkQueue::default();
        let now = Instant::now();
        let keys = ['a', 'b', 'c', 'd'];
        assert_eq!(keys.map(|key| queue.fail(&key, now, SECOND)), [0; 4]);
        queue.done(&'a');
        queue.pause(&'b', now);
        queue.retain(|key| *key != 'c');
        assert_eq!(queue.by_time.len(), 2);
        assert_eq!(keys.map(|key| queue.fail(&key, now, SECOND)), [0, 0, 0, 1]);
    }
}
