//! Bounds the jobs that webhooks or policies review for each resource apart, so that a webhook which
//! hangs holds up no other resource. Pure.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use super::graph::Task;
use crate::reviewed::IN_FLIGHT_MAX;

#[derive(Default)]
pub(super) struct Lanes {
    /// By key prefix.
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

    /// Whether the task may begin. If not, [`Self::leave`] returns it later.
    pub(super) fn enter(&mut self, prefix: &Arc<str>, task: &Task) -> bool {
        let lane = self.lanes.entry(Arc::clone(prefix)).or_default();
        if lane.running == IN_FLIGHT_MAX {
            lane.waiting.insert(task.clone());
            return false;
        }
        lane.running += 1;
        self.running.insert(task.clone(), Arc::clone(prefix));
        true
    }

    /// Returns the tasks to queue again.
    pub(super) fn leave(&mut self, task: &Task) -> BTreeSet<Task> {
        let Some(prefix) = self.running.remove(task) else { return BTreeSet::new() };
        let Some(mut lane) = self.lanes.remove(&prefix) else { return BTreeSet::new() };
        lane.running -= 1;
        // A returned task may have nothing left to do, so the last one to leave returns all.
        if lane.running == 0 {
            return lane.waiting;
        }
        let next = lane.waiting.pop_first();
        self.lanes.insert(prefix, lane);
        next.into_iter().collect()
    }
}
