//! Asks the aggregated API servers before a job that must know all dependents. A pass runs in a lane of
//! its own. The job is then built anew, because its local dependents may have changed meanwhile.

use std::sync::Arc;

use super::Collector;
use super::act::Outcome;
use super::graph::{Dependents, Job, Task};
use super::remote_dependents::{has_dependents, perform, plan};
use super::remote_lists::{Holders, RemoteObject};
use crate::reviewed::IN_FLIGHT_MAX;

/// The result of a task's last pass.
pub(super) enum Pass {
    Held(Holders),
    /// The job may run once.
    Clear {
        has_dependents: bool,
    },
}

impl Collector {
    /// Returns the job if it may begin now. Otherwise its task is queued again after a pass.
    pub(super) fn after_pass(&mut self, task: &Task, mut job: Job) -> Option<Job> {
        let (Task::Check(uid) | Task::Finish(uid) | Task::Orphan(uid)) = task;
        // Below a waiting owner, an object is deleted in the foreground if it has any dependent.
        if let Job::Check { dependents, .. } = &job
            && (*dependents != Dependents::None || !self.graph.has_waiting_owner(uid))
        {
            return Some(job);
        }
        let holders = match self.passes.get(task) {
            Some(Pass::Clear { has_dependents }) => {
                if *has_dependents && let Job::Check { dependents, .. } = &mut job {
                    *dependents = Dependents::Some;
                }
                return Some(job);
            }
            Some(Pass::Held(holders)) => holders.clone(),
            None => Holders::new(),
        };
        let namespace = self.graph.namespace_of(uid)?.to_owned();
        let sources = match self.actor.remote_lists.sources(&namespace, &holders) {
            Ok(sources) if sources.is_empty() => return Some(job),
            Ok(sources) => sources,
            Err(error) => {
                self.end(task.clone(), Outcome::Failed(error.to_string()));
                return None;
            }
        };
        // Owners whose dependents are slow to write leave room for the others.
        let lane = if holders.is_empty() { "aggregated lists" } else { "aggregated dependents" };
        if self.lanes.enter(&Arc::from(lane), task, IN_FLIGHT_MAX) {
            let (actor, task) = (Arc::clone(&self.actor), task.clone());
            self.in_flight.insert(task.clone());
            self.running.push(Box::pin(async move {
                let outcome = match actor.remote_lists.list(sources, &namespace, &holders).await {
                    Ok(objects) => Outcome::Listed(objects),
                    Err(error) => Outcome::Failed(error.to_string()),
                };
                (task, outcome)
            }));
        }
        None
    }

    /// Goes on with the writes of a pass, in the same lane.
    pub(super) fn continue_pass(&mut self, task: Task, objects: &[RemoteObject]) {
        let (steps, has_dependents) = match &task {
            Task::Check(uid) => (Vec::new(), has_dependents(uid, objects)),
            Task::Finish(uid) | Task::Orphan(uid) => (plan(&self.graph, uid, objects), false),
        };
        let actor = Arc::clone(&self.actor);
        self.running.push(Box::pin(async move {
            let holders = perform(&actor, steps).await;
            let pass = if holders.is_empty() {
                Pass::Clear { has_dependents }
            } else {
                Pass::Held(holders)
            };
            (task, Outcome::Passed(pass))
        }));
    }
}
