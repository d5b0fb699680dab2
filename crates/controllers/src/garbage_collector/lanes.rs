//! Bounds the jobs that need admission for each resource apart, so that a webhook which
//! hangs holds up no other resource. Jobs that pause for a slow watcher get a lane for their namespace. Pure.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use super::graph::Task;

#[derive(Default)]
pub(super) struct Lanes {
    /// By name.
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

    /// Whether the task may begin. If not, [`Self::leave`] returns it later.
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

    /// Returns the tasks to queue again.
    pub(super) fn leave(&mut self, task: &Task) -> BTreeSet<Task> {
        let Some(name) = self.running.remove(task) else { return BTreeSet::new() };
        let Some(mut lane) = self.lanes.remove(&name) else { return BTreeSet::new() };
        lane.running -= 1;
        // A returned task may have nothing left to do, so the last one to leave returns all.
        if lane.running == 0 {
            return lane.waiting;
        }
        let next = lane.waiting.pop_first();
        self.lanes.insert(name, lane);
        next.into_iter().collect()
    }
}
