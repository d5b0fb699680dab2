//! Looks for dependents on aggregated API servers, before a job that must know all dependents.
//!
//! - A *survey* lists the objects of one namespace on all aggregated servers. All tasks that wait
//!   in that namespace share it.
//! - A *pass* lists the objects again, and deletes or orphans the dependents of one owner. It runs
//!   only for a terminating owner for which the survey has found dependents.
//!
//! Afterwards the job is built again, because the local dependents may have changed meanwhile.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use futures_util::future::BoxFuture;
use futures_util::stream::FuturesUnordered;

use super::Collector;
use super::act::Outcome;
use super::graph::{Dependents, Job, Task, Uid};
use super::remote_dependents::{owners_of, perform, plan};
use super::remote_lists::RemoteObject;
use crate::client::preferred::aggregated_versions;
use crate::runtime::IN_FLIGHT_MAX;

/// The result of a task's survey or last pass.
pub(super) enum PassResult {
    /// The owner still waits for aggregated dependents, and needs another pass.
    Held,
    /// No aggregated dependent holds up the job. This result is discarded when the job begins.
    Clear { has_dependents: bool },
}

/// A namespace, and its owners that have dependents on aggregated servers.
type Survey = (String, BTreeSet<Uid>);

/// The tasks that wait for a survey, by namespace. A task that arrives while a survey is running
/// waits for the next one.
#[derive(Default)]
pub(super) struct Surveys {
    /// Whether there is an aggregated server; `None` after a change of the APIServices.
    pub(super) are_needed: Option<bool>,
    queued: BTreeMap<String, BTreeSet<Task>>,
    begun: BTreeMap<String, BTreeSet<Task>>,
    pub(super) running: FuturesUnordered<BoxFuture<'static, Survey>>,
}

impl Collector {
    /// Returns the job if it may begin now. Otherwise its task is queued again after a survey or a
    /// pass.
    pub(super) fn after_pass(&mut self, task: &Task, mut job: Job) -> Option<Job> {
        let has_servers = || !aggregated_versions(&self.actor.client.served()).is_empty();
        if !*self.surveys.are_needed.get_or_insert_with(has_servers) {
            return Some(job);
        }

        let uid = task.uid();
        // If its owner is in foreground deletion, an object with any dependent is deleted in the
        // foreground too. Only in that case does a check need to know the aggregated dependents.
        if let Job::Check { dependents, .. } = &mut job {
            if *dependents != Dependents::None {
                return Some(job);
            }
            if !self.graph.has_waiting_owner(uid) && !self.passes.contains_key(task) {
                // The check may still find an owner in foreground deletion, because it reads newer
                // state than the graph, and also aggregated owners. It then asks for a survey.
                *dependents = Dependents::Unlisted;
                return Some(job);
            }
        }

        let namespace = self.graph.namespace_of(uid)?.to_owned();
        match self.passes.get(task) {
            Some(PassResult::Clear { has_dependents }) => {
                if *has_dependents && let Job::Check { dependents, .. } = &mut job {
                    *dependents = Dependents::Some;
                }
                return Some(job);
            }
            Some(PassResult::Held) => {}
            None => {
                self.queue_for_survey(task.clone());
                return None;
            }
        }

        if self.lanes.enter(&Arc::from("aggregated dependents"), task, IN_FLIGHT_MAX) {
            let actor = Arc::clone(&self.actor);
            let task = task.clone();
            self.in_flight.insert(task.clone());
            self.running.push(Box::pin(async move {
                (task, Outcome::Listed(actor.remote_lists.list(&namespace).await))
            }));
        }
        None
    }

    pub(super) fn queue_for_survey(&mut self, task: Task) {
        if let Some(namespace) = self.graph.namespace_of(task.uid()) {
            self.surveys.queued.entry(namespace.to_owned()).or_default().insert(task);
        }
    }

    pub(super) fn start_surveys(&mut self) {
        let Surveys { queued, begun, running, .. } = &mut self.surveys;
        while begun.len() < IN_FLIGHT_MAX {
            let next = queued.keys().find(|it| !begun.contains_key(*it)).cloned();
            let Some(namespace) = next else { break };
            begun.insert(namespace.clone(), queued.remove(&namespace).unwrap_or_default());
            let actor = Arc::clone(&self.actor);
            running.push(Box::pin(async move {
                let objects = actor.remote_lists.list(&namespace).await;
                (namespace, owners_of(&objects))
            }));
        }
    }

    pub(super) fn end_survey(&mut self, (namespace, owners): Survey) {
        for task in self.surveys.begun.remove(&namespace).unwrap_or_default() {
            // The task was queued for two surveys, and has already continued after the first.
            if self.in_flight.contains(&task) || self.passes.contains_key(&task) {
                continue;
            }
            let has_dependents = owners.contains(task.uid());
            let is_held = has_dependents && !matches!(task, Task::Check(_));
            let pass =
                if is_held { PassResult::Held } else { PassResult::Clear { has_dependents } };
            self.passes.insert(task.clone(), pass);
            self.graph.requeue(task);
        }
    }

    /// Starts the writes of a pass whose list has arrived. The task stays in its lane.
    pub(super) fn continue_pass(&mut self, task: Task, objects: &[RemoteObject]) {
        let steps = plan(&self.graph, task.uid(), objects);
        let actor = Arc::clone(&self.actor);
        self.running.push(Box::pin(async move {
            let is_held = perform(&actor, steps).await;
            let pass = if is_held {
                PassResult::Held
            } else {
                PassResult::Clear { has_dependents: false }
            };
            (task, Outcome::Passed(pass))
        }));
    }
}
