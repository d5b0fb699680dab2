//! The garbage collector: background and foreground cascading deletion, and orphaning.
//!
//! [`graph`] and [`verdict`] are pure and decide; [`events`] feeds the graph and [`act`] writes.
//! All durable state is in finalizers and owner references, so it resumes after a restart.
//!
//! The graph is built from the watch caches, so it can be stale. Each write therefore checks the
//! object's uid.

mod act;
mod deleted_owner;
mod edges;
mod events;
mod graph;
mod lanes;
mod recent_deletions;
mod remote_dependents;
mod remote_lists;
mod remote_owners;
mod remote_pass;
mod remote_sweep;
#[cfg(test)]
mod tests;
mod verdict;

use std::collections::{BTreeMap, BTreeSet};
use std::pin::Pin;
use std::sync::Arc;
use std::time::Duration;

use api::meta::OwnerReference;
use futures_util::StreamExt as _;
use futures_util::stream::FuturesUnordered;
use tokio::time::{Instant, MissedTickBehavior};

use self::act::{Actor, Outcome, StoresByPrefix};
use self::deleted_owner::DeletedOwner;
use self::graph::{Graph, Job, Task};
use self::lanes::Lanes;
use self::remote_pass::{PassResult, Surveys};
use crate::Client;
use crate::informer::{Informer, InformerEvent};
use crate::runtime::IN_FLIGHT_MAX;
use crate::runtime::work_queue::{BACK_OFF_MAX, WorkQueue};
use registry::resources::Resources;
use registry::serving;
use tuning::Tunable;

/// The most jobs in flight, besides those in [`Lanes`].
const CONCURRENCY: Tunable = Tunable::new(32);
/// How often the jobs whose back-off has ended are queued again. Also the pause before retrying a
/// list on an aggregated API server.
const RETRY: Duration = Duration::from_secs(1);
/// The recheck interval for owners whose kind is not served or not watched. Also the interval
/// between background lists of the aggregated API servers.
const RECHECK: Duration = Duration::from_secs(30);

/// Runs the collector until `client` is stopped, as at shutdown or on a loss of leadership.
pub(super) fn start(client: &Client) {
    client.spawn(Collector::new(client).run());
}

/// A job in flight.
type Running = Pin<Box<dyn Future<Output = (Task, Outcome)> + Send>>;

struct Collector {
    informer: Informer,
    /// The resources that the informer's events are for. The catalog may have dropped some already.
    resources: Resources,
    graph: Graph,
    actor: Arc<Actor>,
    in_flight: BTreeSet<Task>,
    running: FuturesUnordered<Running>,
    lanes: Lanes,
    /// The back-offs of failed tasks. When a back-off ends, the task returns to the graph's queue.
    failed: WorkQueue<Task>,
    /// What each task has found out about its dependents on aggregated API servers.
    passes: BTreeMap<Task, PassResult>,
    surveys: Surveys,
    /// The tasks to repeat every `RECHECK`, because their owners can change without an event.
    undecided: BTreeSet<Task>,
    /// The undecided tasks of each owner on an aggregated API server.
    by_remote_owner: BTreeMap<graph::Uid, BTreeSet<Task>>,
    /// When the undecided tasks are next due.
    recheck_at: Instant,
    /// The owners for which the log says why their foreground deletion waits.
    explained_waits: BTreeSet<graph::Uid>,
}

impl Collector {
    fn new(client: &Client) -> Self {
        Self {
            informer: Informer::new(client, events::is_collectable),
            resources: Resources::default(),
            graph: Graph::default(),
            actor: Arc::new(Actor::new(client)),
            in_flight: BTreeSet::new(),
            running: FuturesUnordered::new(),
            lanes: Lanes::default(),
            failed: WorkQueue::default(),
            passes: BTreeMap::new(),
            surveys: Surveys::default(),
            undecided: BTreeSet::new(),
            by_remote_owner: BTreeMap::new(),
            recheck_at: Instant::now() + RECHECK,
            explained_waits: BTreeSet::new(),
        }
    }

    async fn run(mut self) {
        let mut ticks = tokio::time::interval(RETRY);
        ticks.set_missed_tick_behavior(MissedTickBehavior::Delay);
        let mut expiry = tokio::time::interval(RECHECK);
        expiry.set_missed_tick_behavior(MissedTickBehavior::Delay);
        let actor = Arc::clone(&self.actor);
        let mut refreshing = Box::pin(actor.remote_lists.keep_refreshing(|source, objects| {
            remote_sweep::start(&actor, source, objects);
        }));
        loop {
            self.start_jobs();
            self.start_surveys();
            tokio::select! {
                event = self.informer.next() => self.handle_event(event),
                Some((task, outcome)) = self.running.next() => self.end(task, outcome),
                Some(survey) = self.surveys.running.next() => self.end_survey(survey),
                owners = self.actor.remote_owners.next_changes() => self.recheck_dependents(&owners),
                never = &mut refreshing => match never {},
                _ = expiry.tick() => actor.recent_deletions.expire(&actor.remote_lists.known_owners()),
                _ = ticks.tick() => {
                    self.retry_failed();
                    if Instant::now() >= self.recheck_at {
                        self.recheck_at = Instant::now() + RECHECK;
                        self.recheck();
                    }
                }
            }
        }
    }

    /// Starts jobs, but only after draining pending events: orphaning must know every dependent.
    fn start_jobs(&mut self) {
        while self.running.len() - self.lanes.running() < CONCURRENCY.get() {
            while let Some(event) = self.informer.next_ready() {
                self.handle_event(event);
            }
            self.resources = self.actor.client.served().resources.clone();
            let lists = self.informer.catch_up();
            if !lists.is_empty() {
                for event in lists {
                    self.handle_event(event);
                }
                self.recheck();
            }
            let Some((task, job)) = self.graph.next(&self.in_flight) else { break };
            if let Some(job) = self.after_pass(&task, job) {
                self.begin(task, job);
            }
        }
    }

    fn retry_failed(&mut self) {
        while let Some((task, _)) = self.failed.take(Instant::now()) {
            self.graph.requeue(task);
        }
        let exists = |task: &Task| self.graph.namespace_of(task.uid()).is_some();
        self.failed.retain(exists);
        self.passes.retain(|task, _| exists(task));
        self.explained_waits.retain(|owner| self.graph.object_ref(owner).is_some());
    }

    /// Logs, once for each owner, that its foreground deletion waits for an undecided dependent.
    fn explain_waits_for(&mut self, uid: &graph::Uid, unknown: &OwnerReference) {
        let Some(dependent) = self.graph.object_ref(uid) else { return };
        for owner_uid in self.graph.blocked_owners_of(uid) {
            if let Some(owner) = self.graph.object_ref(owner_uid)
                && self.explained_waits.insert(Arc::clone(owner_uid))
            {
                let OwnerReference { api_version, kind, name, .. } = unknown;
                tracing::warn!(
                    owner = owner.to_string(),
                    dependent = dependent.to_string(),
                    reference = format!("{api_version} {kind} {name}"),
                    "a foreground deletion waits for a dependent with an owner reference that \
                     cannot be looked up; remove that reference or the dependent (there may be more)"
                );
            }
        }
    }

    /// Requeues the undecided tasks of these aggregated owners. Other undecided tasks keep waiting,
    /// because their owner's APIService may be missing only for a moment.
    fn recheck_dependents(&mut self, owners: &BTreeSet<graph::Uid>) {
        for owner in owners {
            for task in self.by_remote_owner.remove(owner).unwrap_or_default() {
                self.graph.requeue(task);
            }
        }
    }

    fn recheck(&mut self) {
        self.by_remote_owner.clear();
        for task in std::mem::take(&mut self.undecided) {
            self.graph.requeue(task);
        }
    }

    fn begin(&mut self, task: Task, job: Job) {
        let (Job::Check { object_ref, .. }
        | Job::Finish { object_ref }
        | Job::Orphan { object_ref, .. }) = &job;
        let Some(store) = self.informer.store(&object_ref.prefix).map(Arc::clone) else { return };

        let dependents = match &job {
            Job::Orphan { dependents, .. } => dependents.as_slice(),
            _ => &[],
        };
        let stores = dependents.iter().filter_map(|(_, object_ref)| {
            self.informer
                .store(&object_ref.prefix)
                .map(|store| (Arc::clone(&object_ref.prefix), Arc::clone(store)))
        });
        let stores: StoresByPrefix = stores.collect();

        let actor = Arc::clone(&self.actor);
        let delayed = if actor.needs_admission(&store, object_ref) {
            Some(object_ref)
        } else {
            dependents.iter().map(|(_, dependent)| dependent).find(|dependent| {
                stores.get(&dependent.prefix).is_some_and(|it| actor.needs_admission(it, dependent))
            })
        };

        let paced: Arc<str> = format!("{} in {}", object_ref.prefix, object_ref.namespace).into();
        let owner_conversion_lane = self.owner_conversion_lane(&task);
        let lane = match owner_conversion_lane.as_ref().or(delayed.map(|it| &it.prefix)) {
            Some(prefix) => Some((prefix, IN_FLIGHT_MAX)),
            None => self.lanes.is_open(&paced).then_some((&paced, CONCURRENCY.get())),
        };
        if lane.is_some_and(|(name, running_max)| !self.lanes.enter(name, &task, running_max)) {
            return;
        }

        self.passes.remove(&task);
        // Only a check pauses for slow watchers here. The other jobs rely on the graph's view of
        // the dependents, which would become stale during a pause.
        let slot = if matches!(job, Job::Check { .. }) {
            store.cache.deletion_slot(&store.resource.key(&object_ref.namespace, &object_ref.name))
        } else {
            None
        };
        if slot.is_some() && lane.is_none() {
            // This task opens the lane, so entering cannot fail.
            self.lanes.enter(&paced, &task, CONCURRENCY.get());
        }

        self.in_flight.insert(task.clone());
        self.running.push(Box::pin(async move {
            if let Some(slot) = slot {
                tokio::time::sleep_until(slot).await;
            }
            let outcome = actor.perform(&task, &job, store, stores).await;
            (task, outcome)
        }));
    }

    /// The lane of a check that may wait for the conversion webhook of an owner.
    fn owner_conversion_lane(&self, task: &Task) -> Option<Arc<str>> {
        let Task::Check(uid) = task else { return None };
        let owner = self.graph.owners_of(uid).find(|owner| {
            self.informer.store(&owner.prefix).is_some_and(|it| it.resource.reviewed.is_some())
        })?;
        Some(format!("dependents of {}", owner.prefix).into())
    }

    fn handle_event(&mut self, event: InformerEvent) {
        // Postpone the recheck when an APIService is deleted, because it may be about to be
        // recreated. Meanwhile owners would be looked up in a CRD's store, and seem to be gone.
        if let InformerEvent::Changed(store, change) = &event
            && matches!(change.kind, storage::EventKind::Delete)
            && serving::holds_api_services(store)
        {
            self.recheck_at = Instant::now() + RECHECK;
            self.actor.sweeps.note_deleted_api_service(&change.current.object.metadata.name);
        }
        if let InformerEvent::Changed(store, change) = &event
            && matches!(change.kind, storage::EventKind::Delete)
            && !store.resource.is_typed()
            && !self.actor.client.aggregator.listing().is_empty()
        {
            let owner = DeletedOwner::new(store, &change.current, &self.resources);
            self.actor.recent_deletions.record(&change.current.object.metadata.uid, owner);
        }
        if !matches!(&event, InformerEvent::Changed(store, _) if !serving::holds_api_services(store))
        {
            self.surveys.are_needed = None;
        }
        events::apply(&mut self.graph, event, &self.resources);
    }

    fn end(&mut self, task: Task, outcome: Outcome) {
        if !matches!(outcome, Outcome::Listed(_)) {
            self.in_flight.remove(&task);
            for next in self.lanes.leave(&task) {
                self.graph.requeue(next);
            }
        }

        let keeps_back_off = matches!(
            outcome,
            Outcome::NeedsSurvey | Outcome::Listed(_) | Outcome::Passed(_) | Outcome::Failed(_)
        );
        if !keeps_back_off {
            self.failed.done(&task);
        }

        if let (Task::Check(uid), Outcome::Done | Outcome::OwnersMissing(_)) = (&task, &outcome) {
            self.graph.end_check(uid);
        }

        match outcome {
            Outcome::Done => {
                // The deletion of an owner whose kind is not watched yet causes no event.
                if let Task::Check(uid) = &task
                    && self.graph.has_unseen_owner(uid)
                {
                    self.undecided.insert(task);
                }
            }
            Outcome::NeedsSurvey => self.queue_for_survey(task),
            Outcome::Listed(objects) => self.continue_pass(task, &objects),
            Outcome::Passed(pass) => {
                if matches!(pass, PassResult::Held) {
                    self.failed.fail(&task, Instant::now(), BACK_OFF_MAX);
                } else {
                    self.graph.requeue(task.clone());
                }
                self.passes.insert(task, pass);
            }
            Outcome::Again => self.graph.requeue(task),
            Outcome::Failed(error) => {
                // Log only the second failure in a row. The first is usually a harmless conflict.
                if self.failed.fail(&task, Instant::now(), BACK_OFF_MAX) == 1 {
                    tracing::warn!(
                        ?task,
                        error = error.to_string(),
                        "the garbage collector tries again"
                    );
                }
            }
            Outcome::Undecided { aggregated, unknown } => {
                if let Some(unknown) = unknown {
                    self.explain_waits_for(task.uid(), &unknown);
                }
                for owner in aggregated {
                    self.graph.doubt_deletion(&owner);
                    self.by_remote_owner.entry(owner).or_default().insert(task.clone());
                }
                self.undecided.insert(task);
            }
            Outcome::OwnersMissing(found) => {
                let elsewhere = |owner: &&act::MissingOwner| {
                    let at = self.graph.namespace_of(&owner.uid);
                    at.is_some_and(|namespace| {
                        !namespace.is_empty() && namespace != found.namespace
                    })
                };
                let owners = found.owners.iter().filter(elsewhere).cloned().collect::<Vec<_>>();
                if !owners.is_empty() {
                    let actor = Arc::clone(&self.actor);
                    self.in_flight.insert(task.clone());
                    self.running.push(Box::pin(async move {
                        actor.report(&found, &owners).await;
                        (task, Outcome::Done)
                    }));
                }
            }
        }
    }
}
