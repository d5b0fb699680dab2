//! Separate concurrency limits, called lanes, for the collector's jobs that may have to wait. Pure.
//!
//! Jobs that may call a webhook share a lane for each resource, so that a hanging webhook holds up
//! no other resource. Jobs that pause for a slow watcher share a lane for each resource and
//! namespace.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use super::graph::Task;

#[derive(Default)]
pub(super) struct Lanes {
    /// The lanes that have running tasks, by lane name.
    lanes: BTreeMap<Arc<str>, Lane>,
    running: BTreeMap<Task, Arc<str>>,
}

#[derive(Default)]
struct Lane {
    running: usize,
    waiting: BTreeSet<Task>,
}

impl Lanes {
    pub(super) fn running(&self) -> usize {
        self.running.len()
    }

    pub(super) fn is_open(&self, name: &str) -> bool {
        self.lanes.contains_key(name)
    }

    /// Adds a task to a lane, and returns whether it may begin. If the lane is full, the task waits
    /// there until [`Self::leave`] returns it.
    pub(super) fn enter(&mut self, name: &Arc<str>, task: &Task, running_max: usize) -> bool {
        let lane = self.lanes.entry(Arc::clone(name)).or_default();
        if lane.running >= running_max {
            lane.waiting.insert(task.clone());
            return false;
        }
        lane.running += 1;
        self.running.insert(task.clone(), Arc::clone(name));
        true
    }

    /// Removes a finished task from its lane, and returns the waiting tasks to queue again.
    pub(super) fn leave(&mut self, task: &Task) -> BTreeSet<Task> {
        let Some(name) = self.running.remove(task) else { return BTreeSet::new() };
        let Some(mut lane) = self.lanes.remove(&name) else { return BTreeSet::new() };
        lane.running -= 1;
        // A returned task may have nothing left to do, and then never enters or leaves the lane. So
        // the last running task returns all waiting tasks, or they could be stuck.
        if lane.running == 0 {
            return lane.waiting;
        }
        let next = lane.waiting.pop_first();
        self.lanes.insert(name, lane);
        next.into_iter().collect()
    }
}
