//! The simulation's work queue. A key is queued at most once, and never runs concurrently with
//! itself.
//!
//! Each pair of a controller and a namespace has its own sub-queue, called a *lane*, and the lanes
//! are served round-robin. So the pods of one workload do not hold up other namespaces, however
//! many of them are queued or wait for a slow webhook. Within a lane, the keys of large workloads
//! form a *backlog*, which gets at most every second turn while other keys wait.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::sync::Arc;

use simulation::Id;
use tokio::time::Instant;

/// How many keys of one lane may run at a time.
const LANE_RUNNING_MAX: usize = 64;

/// The *weight* of a workload controller's plan is its number of writes, where a large object
/// counts as several. While the running plans weigh this much in total, a lane with such a plan
/// begins no further key. That bounds the number of pods that start at a time, and does not delay
/// the other lanes.
const WEIGHT_MAX: usize = 128;
/// The most that one plan weighs, so that a few large workloads leave room for their neighbours.
const PLAN_WEIGHT_MAX: usize = 16;
/// After a workload controller's plan with at least this many writes, the key's next run is queued
/// in its lane's backlog.
const LARGE_PLAN_WRITES: usize = 8;

/// An object, and an index into [`simulation::CONTROLLERS`].
pub(super) type Key = (Id, usize);

/// The namespace and the controller of a key.
type LaneId = (Arc<str>, usize);

/// The waiting keys of a lane, each with its sequence number. Other keys can overtake the backlog,
/// but the backlog never overtakes them.
#[derive(Default)]
struct WaitingKeys {
    backlog: VecDeque<(u64, Key)>,
    others: VecDeque<(u64, Key)>,
    arrivals: u64,
    was_last_from_backlog: bool,
}

impl WaitingKeys {
    fn is_empty(&self) -> bool {
        self.backlog.is_empty() && self.others.is_empty()
    }

    fn push(&mut self, key: Key, is_backlog: bool) {
        self.arrivals += 1;
        let keys = if is_backlog { &mut self.backlog } else { &mut self.others };
        keys.push_back((self.arrivals, key));
    }

    fn pop(&mut self) -> Option<Key> {
        let is_backlog = match (self.backlog.front(), self.others.front()) {
            (Some((own, _)), Some((other, _))) => own < other && !self.was_last_from_backlog,
            (first, _) => first.is_some(),
        };
        self.was_last_from_backlog = is_backlog;
        let keys = if is_backlog { &mut self.backlog } else { &mut self.others };
        keys.pop_front().map(|(_, key)| key)
    }
}

#[derive(Default)]
struct Lane {
    waiting: WaitingKeys,
    running: usize,
    weight: usize,
}

impl Lane {
    fn can_begin(&self) -> bool {
        !self.waiting.is_empty() && self.running < LANE_RUNNING_MAX
    }
}

#[derive(Default)]
pub(super) struct Queue {
    lanes: BTreeMap<LaneId, Lane>,
    /// The lanes that can begin a key, in round-robin order. Each appears once.
    turns: VecDeque<LaneId>,
    /// The lanes that were skipped because the total weight had reached `WEIGHT_MAX`.
    postponed: VecDeque<LaneId>,
    weights: BTreeMap<Key, usize>,
    weight: usize,
    /// The keys of workload controllers whose last plan had at least `LARGE_PLAN_WRITES` writes.
    large: BTreeSet<Key>,
    /// The waiting keys, and the running ones that must run again.
    due: BTreeSet<Key>,
    running: BTreeSet<Key>,
    timers: BTreeSet<(Instant, Key)>,
    timer_of: BTreeMap<Key, Instant>,
}

impl Queue {
    pub(super) fn add(&mut self, key: Key) {
        let is_backlog = self.large.contains(&key);
        self.push(key, is_backlog);
    }

    /// Adds one of the many keys of a workload. Later keys of [`Self::add`] may overtake it.
    pub(super) fn add_to_backlog(&mut self, key: Key) {
        self.push(key, true);
    }

    fn push(&mut self, key: Key, is_backlog: bool) {
        if self.due.insert(key.clone()) && !self.running.contains(&key) {
            self.change_lane(lane_of(&key), |lane| lane.waiting.push(key, is_backlog));
        }
    }

    /// Takes the next key, which runs until [`Self::finish`]. Its timer is cancelled.
    pub(super) fn begin(&mut self, now: Instant) -> Option<Key> {
        while self.next_timer().is_some_and(|time| time <= now)
            && let Some((_, key)) = self.timers.pop_first()
        {
            self.add(key);
        }

        let key = self.next_key()?;
        self.large.remove(&key);
        self.due.remove(&key);
        if let Some(time) = self.timer_of.remove(&key) {
            self.timers.remove(&(time, key.clone()));
        }
        self.running.insert(key.clone());
        Some(key)
    }

    pub(super) fn finish(&mut self, key: Key, again: Option<Instant>) {
        self.running.remove(&key);
        let is_due = self.due.contains(&key);
        let is_backlog = self.large.contains(&key);
        self.change_lane(lane_of(&key), |lane| {
            lane.running -= 1;
            if is_due {
                lane.waiting.push(key.clone(), is_backlog);
            }
        });
        if let Some(time) = again.filter(|_| !is_due) {
            self.timer_of.insert(key.clone(), time);
            self.timers.insert((time, key));
        }
    }

    /// Whether a key is running, has a timer, or is marked as large. Only another run clears the
    /// timer and the mark.
    pub(super) fn is_in_use(&self, key: &Key) -> bool {
        self.running.contains(key) || self.has_timer(key) || self.large.contains(key)
    }

    pub(super) fn has_timer(&self, key: &Key) -> bool {
        self.timer_of.contains_key(key)
    }

    pub(super) fn next_timer(&self) -> Option<Instant> {
        self.timers.first().map(|(time, _)| *time)
    }

    pub(super) fn is_due(&self, key: &Key) -> bool {
        self.due.contains(key)
    }

    /// Adds the weight of a running key's plan, which has `writes` writes, until
    /// [`Self::remove_weight`].
    pub(super) fn add_weight(&mut self, key: &Key, writes: usize) {
        if writes >= LARGE_PLAN_WRITES {
            self.large.insert(key.clone());
        }
        let weight = writes.min(PLAN_WEIGHT_MAX);
        self.weights.insert(key.clone(), weight);
        self.weight += weight;
        self.change_lane(lane_of(key), |lane| lane.weight += weight);
    }

    pub(super) fn remove_weight(&mut self, key: &Key) {
        let Some(weight) = self.weights.remove(key) else { return };
        let id = lane_of(key);
        if let Some(position) = self.postponed.iter().position(|other| *other == id) {
            self.turns.extend(self.postponed.remove(position));
        }
        self.weight -= weight;
        self.change_lane(id, |lane| lane.weight -= weight);
    }

    fn next_key(&mut self) -> Option<Key> {
        let id = self.next_turn()?;
        let lane = self.lanes.get_mut(&id)?;
        let key = lane.waiting.pop()?;
        lane.running += 1;
        if lane.can_begin() {
            self.turns.push_back(id);
        }
        Some(key)
    }

    fn next_turn(&mut self) -> Option<LaneId> {
        if self.weight < WEIGHT_MAX {
            return self.postponed.pop_front().or_else(|| self.turns.pop_front());
        }
        loop {
            let id = self.turns.pop_front()?;
            if self.lanes.get(&id)?.weight == 0 {
                return Some(id);
            }
            self.postponed.push_back(id);
        }
    }

    /// Applies `change` to a lane. Adds the lane to `turns` if it has become able to begin a key,
    /// and removes the lane if it has become idle.
    fn change_lane(&mut self, id: LaneId, change: impl FnOnce(&mut Lane)) {
        let lane = self.lanes.entry(id.clone()).or_default();
        let has_turn = lane.can_begin();
        change(lane);
        if lane.waiting.is_empty() && lane.running == 0 {
            self.lanes.remove(&id);
        } else if lane.can_begin() && !has_turn {
            self.turns.push_back(id);
        }
    }
}

fn lane_of((id, controller): &Key) -> LaneId {
    (Arc::clone(&id.namespace), *controller)
}

#[cfg(test)]
mod tests {
    use simulation::Resource;

    use super::*;

    fn key(namespace: &str, number: usize) -> Key {
        (Resource::Pod.id(namespace, &number.to_string()), 0)
    }

    #[test]
    fn a_key_that_is_added_while_it_runs_runs_once_more() {
        let mut queue = Queue::default();
        let now = Instant::now();
        let one = || key("a", 1);
        let later = now + std::time::Duration::from_secs(1);
        queue.add(one());
        assert_eq!(queue.begin(now), Some(one()));
        queue.add(one());
        queue.add(one());
        assert_eq!(queue.begin(now), None);
        queue.finish(one(), None);
        assert_eq!(queue.begin(now), Some(one()));
        queue.finish(one(), Some(later));
        assert!(queue.lanes.is_empty());
        assert_eq!(
            [queue.begin(now), queue.begin(later), queue.begin(later)],
            [None, Some(one()), None]
        );
    }

    #[test]
    fn a_backlog_takes_turns_with_later_keys_and_overtakes_none() {
        let mut queue = Queue::default();
        let now = Instant::now();
        for number in 0..2 {
            queue.add(key("a", number));
        }
        for number in 2..6 {
            queue.add_to_backlog(key("a", number));
        }
        for number in 6..8 {
            queue.add(key("a", number));
        }
        let begun: Vec<_> = std::iter::from_fn(|| queue.begin(now)).collect();
        assert_eq!(begun, [0, 1, 2, 6, 3, 7, 4, 5].map(|number| key("a", number)));
    }

    #[test]
    fn a_small_owner_overtakes_those_whose_last_plan_was_large() {
        let mut queue = Queue::default();
        let now = Instant::now();
        for large in [key("a", 0), key("a", 1)] {
            queue.add(large.clone());
            assert_eq!(queue.begin(now).as_ref(), Some(&large));
            queue.add_weight(&large, LARGE_PLAN_WRITES);
            queue.remove_weight(&large);
            queue.finish(large, None);
        }
        for number in 0..3 {
            queue.add(key("a", number));
        }
        let begun: Vec<_> = std::iter::from_fn(|| queue.begin(now)).collect();
        assert_eq!(begun, [0, 2, 1].map(|number| key("a", number)));
        assert!(queue.large.is_empty());
    }

    #[test]
    fn large_plans_hold_up_only_their_own_lane() {
        let mut queue = Queue::default();
        let now = Instant::now();
        for number in 0..100 {
            queue.add(key("busy", number));
        }
        while let Some(key) = queue.begin(now) {
            queue.add_weight(&key, 250);
        }
        assert_eq!(queue.running.len(), 8);
        queue.add(key("other", 0));
        assert_eq!([queue.begin(now), queue.begin(now)], [Some(key("other", 0)), None]);
        queue.remove_weight(&key("busy", 0));
        assert_eq!(queue.begin(now), Some(key("busy", 8)));
    }

    #[test]
    fn a_busy_namespace_leaves_turns_and_tasks_to_others() {
        let mut queue = Queue::default();
        let now = Instant::now();
        for number in 0..5000 {
            queue.add(key("busy", number));
        }
        queue.add(key("other", 0));
        let begun: Vec<_> = std::iter::from_fn(|| queue.begin(now)).collect();
        assert_eq!(begun[..3], [key("busy", 0), key("other", 0), key("busy", 1)]);
        assert_eq!(begun.len(), LANE_RUNNING_MAX + 1);
        queue.add(key("other", 1));
        queue.finish(key("busy", 0), None);
        assert_eq!(
            [queue.begin(now), queue.begin(now), queue.begin(now)],
            [Some(key("other", 1)), Some(key("busy", LANE_RUNNING_MAX)), None]
        );
    }
}
