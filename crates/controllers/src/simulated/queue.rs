//! A work queue in which a key waits at most once, and never runs twice at a time.

use std::collections::{BTreeMap, BTreeSet, VecDeque};

use tokio::time::Instant;

pub(super) struct Queue<K> {
    order: VecDeque<K>,
    /// The keys in `order`, and the running ones that must run again.
    due: BTreeSet<K>,
    running: BTreeSet<K>,
    timers: BTreeSet<(Instant, K)>,
    timer_of: BTreeMap<K, Instant>,
}

impl<K: Ord + Clone> Queue<K> {
    pub(super) fn new() -> Self {
        Self {
            order: VecDeque::new(),
            due: BTreeSet::new(),
            running: BTreeSet::new(),
            timers: BTreeSet::new(),
            timer_of: BTreeMap::new(),
        }
    }

    pub(super) fn add(&mut self, key: K) {
        if self.due.insert(key.clone()) && !self.running.contains(&key) {
            self.order.push_back(key);
        }
    }

    /// Takes the next key, which runs until [`Self::finish`]. Its timer is cancelled.
    pub(super) fn begin(&mut self, now: Instant) -> Option<K> {
        while self.next_timer().is_some_and(|time| time <= now)
            && let Some((_, key)) = self.timers.pop_first()
        {
            self.add(key);
        }
        let key = self.order.pop_front()?;
        self.due.remove(&key);
        if let Some(time) = self.timer_of.remove(&key) {
            self.timers.remove(&(time, key.clone()));
        }
        self.running.insert(key.clone());
        Some(key)
    }

    pub(super) fn finish(&mut self, key: K, again: Option<Instant>) {
        self.running.remove(&key);
        if self.due.contains(&key) {
            self.order.push_back(key);
        } else if let Some(time) = again {
            self.timer_of.insert(key.clone(), time);
            self.timers.insert((time, key));
        }
    }

    pub(super) fn next_timer(&self) -> Option<Instant> {
        self.timers.first().map(|(time, _)| *time)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_key_that_is_added_while_it_runs_runs_once_more() {
        let (mut queue, now) = (Queue::new(), Instant::now());
        let later = now + std::time::Duration::from_secs(1);
        queue.add(1);
        assert_eq!(queue.begin(now), Some(1));
        queue.add(1);
        queue.add(1);
        assert_eq!(queue.begin(now), None);
        queue.finish(1, None);
        assert_eq!(queue.begin(now), Some(1));
        queue.finish(1, Some(later));
        assert_eq!(
            [queue.begin(now), queue.begin(later), queue.begin(later)],
            [None, Some(1), None]
        );
    }
}
