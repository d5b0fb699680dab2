//! The simulation's main loop. It applies watch events to the simulated cluster, makes plans, and
//! spawns a task to write each plan.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use registry::objects::parts::without_managed_fields;
use registry::objects::{ObjectEntry, ObjectStore};
use simulation::Source;
use simulation::reconcile::{Memory, Run};
use simulation::scheduler::Offer;
use simulation::{CONTROLLERS, Cluster, Id, Program, Resource};
use storage::EventKind;
use tokio::sync::RwLock;
use tokio::task::JoinSet;
use tokio::time::Instant;
use tuning::Tunable;

use super::accounts::{self, StartedAccounts};
use super::config::{self, CachedConfig};
use super::events::Events;
use super::pace::Pace;
use super::queue::{Key, Queue};
use super::rounds::Rounds;
use super::users::UserCache;
use super::waits::HeldWaits;
use super::waves::{Waves, is_owner};
use super::writer::{Rescale, Writer};
use super::{client_for, devices, now, references};
use crate::Client;
use crate::informer::{Informer, InformerEvent};
use crate::leadership::observed_lease::{self, ObservedLease};
use crate::runtime::hot_loops;
use crate::runtime::pause::{let_watchers_catch_up, pause_after};

/// How many plans may wait for the store or for a webhook at a time.
const TASKS_MAX: usize = 512;
/// The loop yields to other tasks after `BATCH` plans, or after `BATCH_TIME`.
const BATCH: Tunable = Tunable::new(64);
const BATCH_TIME: Duration = Duration::from_millis(10);
/// How often an idle loop looks for an expired Lease or a lost leadership.
const CHECK_INTERVAL: Duration = Duration::from_secs(1);
const SWEEP_INTERVAL: Duration = Duration::from_secs(10);
/// A plan that takes longer than this to compute has read many pods. Its key then pauses in
/// proportion to that time, so that it does not run again for every change of one pod.
const LONG_PLAN: Duration = Duration::from_micros(500);
/// After this many writes, slow watchers get time to catch up.
const WRITES_IN_A_ROW: usize = 8;

pub(super) struct Runner {
    client: Client,
    rescale: Rescale,
    events: Arc<Events>,
    users: UserCache,
    informer: Informer,
    cluster: Cluster,
    config: Arc<CachedConfig>,
    accounts: StartedAccounts,
    queue: Queue,
    waves: Waves,
    waits: HeldWaits,
    /// Write-locked to pause the running plans while watchers catch up.
    brake: Arc<RwLock<()>>,
    /// How often each cache had been reset when it was last listed.
    resets: BTreeMap<Resource, u64>,
    /// The plans that are being written, each with the end of the pause after it.
    tasks: JoinSet<(Key, Run, Instant)>,
    pauses: JoinSet<(Key, Run, Instant)>,
    enabled: Vec<usize>,
    /// Whether node Leases are renewed even without kube-controller-manager.
    has_heartbeats: bool,
    /// The enabled controllers that currently run. A controller stops while another replica leads,
    /// or while the real kube-controller-manager or kube-scheduler does its job. Heartbeats run
    /// only with `has_heartbeats`, or while the real kube-controller-manager runs.
    active: Vec<usize>,
    /// The leader election Leases of kube-controller-manager and kube-scheduler.
    manager_lease: ObservedLease,
    scheduler_lease: ObservedLease,
    /// The retry and rate limit state that is kept between the runs of a key.
    memories: BTreeMap<Key, Memory>,
    /// When to next drop the entries of `memories` that can no longer affect a run.
    next_sweep: Instant,
    /// The controllers whose fight with another writer has been logged.
    logged_hot_loops: BTreeSet<usize>,
    has_omitted_events: bool,
    rounds: Rounds,
    /// The writes that were planned since watchers last had time to catch up.
    writes_in_a_row: usize,
}

impl Runner {
    pub(super) fn new(
        client: &Client,
        cluster: Cluster,
        config: Arc<CachedConfig>,
        enabled: Vec<usize>,
        has_heartbeats: bool,
        rescale: Rescale,
    ) -> Self {
        Self {
            client: client.clone(),
            informer: Informer::new(client, |store| {
                resource_of(store).is_some()
                    || devices::kind_of(store).is_some()
                    || references::kind_of(store).is_some()
                    || config::is_config(store)
                    || accounts::is_policy(store)
            }),
            rescale,
            events: Arc::default(),
            users: UserCache::default(),
            cluster,
            config,
            accounts: StartedAccounts::default(),
            has_heartbeats,
            queue: Queue::default(),
            waves: Waves::default(),
            waits: HeldWaits::new(client, &enabled),
            brake: Arc::default(),
            resets: BTreeMap::new(),
            tasks: JoinSet::new(),
            pauses: JoinSet::new(),
            enabled,
            active: Vec::new(),
            manager_lease: ObservedLease::default(),
            scheduler_lease: ObservedLease::default(),
            memories: BTreeMap::new(),
            next_sweep: Instant::now(),
            logged_hot_loops: BTreeSet::new(),
            has_omitted_events: false,
            rounds: Rounds::default(),
            writes_in_a_row: 0,
        }
    }

    pub(super) async fn run(mut self) {
        let mut events = self.informer.catch_up();
        let mut ended = Vec::new();
        let pods = client_for(&self.client, Resource::Pod);
        loop {
            if self.writes_in_a_row >= WRITES_IN_A_ROW
                && let Ok(pods) = &pods
            {
                self.writes_in_a_row = 0;
                let _stopped = self.brake.write().await;
                let_watchers_catch_up(&pods.store).await;
            }

            // A write returns once the cache has it, so the events of ended tasks are here by now.
            ended.extend(std::iter::from_fn(|| self.tasks.try_join_next()));
            ended.extend(std::iter::from_fn(|| self.pauses.try_join_next()));
            events.extend(std::iter::from_fn(|| self.informer.next_ready()));
            for event in without_superseded(std::mem::take(&mut events)) {
                self.observe(event);
            }
            for (key, run, time) in ended.drain(..).flatten() {
                self.finish_at(key, run, time);
            }

            let read = self.accounts.read_rights(&self.client, &*self.config, &mut self.cluster);
            let waiting = read.await;
            self.enqueue(waiting, None);

            self.waits.log_lasting(Instant::now());
            self.sweep_memories();
            self.choose_active();
            self.retry_waiting_pods();
            while let Some(owners) = self.waves.take_overdue(Instant::now()) {
                for owner in owners {
                    self.queue.add(owner);
                }
            }

            if self.begin_batch() {
                tokio::task::yield_now().await;
                continue;
            }

            if self.tasks.is_empty() && self.pauses.is_empty() {
                self.waves.rest();
            }
            let wake = self.next_wake();
            tokio::select! {
                biased;
                event = self.informer.next() => events.push(event),
                Some(task) = self.tasks.join_next() => ended.push(task),
                Some(pause) = self.pauses.join_next() => ended.push(pause),
                () = tokio::time::sleep_until(wake) => {}
            }
        }
    }

    fn next_wake(&self) -> Instant {
        let now = Instant::now();
        let timer = self.queue.next_timer().filter(|_| self.tasks.len() < TASKS_MAX);
        let times =
            [timer, self.rounds.due(now), self.waves.next_deadline(), self.waits.next_due()];
        times.into_iter().flatten().fold(now + CHECK_INTERVAL, Instant::min)
    }

    fn observe(&mut self, event: InformerEvent) {
        let by_input = devices::observe(&mut self.cluster, &event)
            .or_else(|| references::observe(&mut self.cluster, &event));
        if let Some(affected) = by_input {
            self.rounds.is_wanted |= affected.may_fit;
            self.enqueue(affected.ids, None);
        }

        self.accounts.observe(&event);
        self.enqueue(self.config.observe(&self.cluster, &event), None);

        match event {
            InformerEvent::Changed(store, event) => {
                let Some(resource) = resource_of(&store) else { return };
                let source =
                    source_of(&store, &event.current).filter(|_| event.kind == EventKind::Put);
                self.replace(&id_of(resource, &event.current), source);
            }
            InformerEvent::All(store, list) => self.observe_all(&store, &list.entries),
            InformerEvent::Unserved(_) => {}
        }
    }

    /// Applies a relist. Unchanged objects are not parsed, or the watch would fall behind again
    /// meanwhile. After a reset of the cache, all objects count as changed.
    fn observe_all(&mut self, store: &ObjectStore, entries: &[ObjectEntry]) {
        let Some(resource) = resource_of(store) else { return };
        // After a restore of etcd, a resourceVersion can stand for other content.
        let resets = store.cache.resets();
        let was_reset = self.resets.insert(resource, resets) != Some(resets);

        let mut missing = BTreeSet::from_iter(self.cluster.ids(resource));
        for entry in entries {
            let id = id_of(resource, entry);
            let metadata = &entry.object.metadata;
            missing.remove(&id);
            if was_reset
                || !self.cluster.has_version(&id, &metadata.uid, &metadata.resource_version)
            {
                self.replace(&id, source_of(store, entry));
            }
        }

        for id in &missing {
            self.replace(id, None);
        }
    }

    fn replace(&mut self, id: &Id, source: Option<Source>) {
        if id.resource == Resource::Namespace && source.is_none() {
            self.accounts.forget_namespace(&id.name);
        } else if id.resource == Resource::Namespace && !self.cluster.contains(id) {
            self.accounts.add_namespace(&id.name);
        }

        let affected = self.cluster.set(id, source);
        self.waits.log_if_deleted(&self.cluster, id);
        if let Some(account) = affected.started_account {
            self.accounts.add(account);
        }
        self.rounds.is_wanted |= affected.may_fit;
        self.enqueue(affected.ids, affected.workload.as_ref());
    }

    fn retry_waiting_pods(&mut self) {
        let mut active = self.active.iter().copied();
        let Some(index) = active.find(|index| CONTROLLERS[*index].program == Program::Scheduler)
        else {
            self.rounds = Rounds::default();
            return;
        };

        // Skip pods that are backing off. Each rejected binding frees capacity and triggers a
        // round, which would otherwise cut their back-off short.
        let take_part =
            |id: &Id| !self.memories.get(&(id.clone(), index)).is_some_and(Memory::is_retrying);
        for (id, offer) in self.rounds.advance(&mut self.cluster, BATCH_TIME, take_part) {
            let key = (id, index);
            if offer == Offer::Taken || (offer == Offer::Unreported && !self.queue.has_timer(&key))
            {
                self.add(key, None);
            }
        }
    }

    /// Queues the controllers of these objects. `cause` is the workload that has changed. Pods come
    /// first in `ids`, so the workload's wave begins before its owners are added.
    fn enqueue(&mut self, ids: Vec<Id>, cause: Option<&Id>) {
        for id in ids {
            for key in self.keys_of(&id) {
                self.add(key, cause);
            }
        }
    }

    fn keys_of(&self, id: &Id) -> Vec<Key> {
        let is_concerned = self.cluster.concerned(id);
        let controllers = self.active.iter().filter(|it| CONTROLLERS[**it].resource == id.resource);
        // A deleted object needs one last run, which clears its retry state and its timer.
        let must_run = |key: &Key| {
            is_concerned(&CONTROLLERS[key.1])
                || self.memories.contains_key(key)
                || self.queue.is_in_use(key)
                || self.waits.contains(key)
        };
        controllers.map(|index| (id.clone(), *index)).filter(must_run).collect()
    }

    fn add(&mut self, key: Key, cause: Option<&Id>) {
        if key.0.resource == Resource::Pod {
            self.join_wave(&key);
            if self.waves.is_backlog(&key) {
                return self.queue.add_to_backlog(key);
            }
        }
        let is_held = is_owner(key.0.resource)
            && cause.is_some_and(|workload| self.waves.hold(&key, workload, Instant::now()));
        if !is_held {
            self.queue.add(key);
        }
    }

    fn join_wave(&mut self, key: &Key) {
        self.waves.join(key, || self.cluster.workload_id(&key.0));
    }

    /// A pod stays in its wave while it has more work.
    fn leave_wave(&mut self, key: &Key) {
        if key.0.resource != Resource::Pod || !self.queue.is_due(key) {
            for owner in self.waves.leave(key).unwrap_or_default() {
                self.queue.add(owner);
            }
        }
    }

    fn sweep_memories(&mut self) {
        if self.next_sweep <= Instant::now() {
            self.next_sweep = Instant::now() + SWEEP_INTERVAL;
            let now = now(&self.client);
            self.memories.retain(|_, memory| memory.matters(now));
        }
    }

    fn choose_active(&mut self) {
        let is_held = |observed: &mut ObservedLease, name| {
            let lease = self.cluster.value(&Resource::Lease.id("kube-system", name));
            let stored = || observed_lease::peek(&self.client, name);
            observed.live_holder(lease.unwrap_or_default(), stored, &*self.client.clock).is_some()
        };
        let manager = is_held(&mut self.manager_lease, "kube-controller-manager");
        let scheduler = is_held(&mut self.scheduler_lease, "kube-scheduler");

        let leads = self.client.leads.load(Ordering::Relaxed);
        let active = self.enabled.iter().copied().filter(|index| {
            leads
                && match CONTROLLERS[*index].program {
                    Program::ControllerManager => !manager,
                    Program::Scheduler => !scheduler,
                    Program::Heartbeat => manager || self.has_heartbeats,
                    Program::Kubelet | Program::Provider => true,
                }
        });

        if !active.clone().eq(self.active.iter().copied()) {
            self.active = active.collect();
            self.rounds.is_wanted = true;
            self.memories.retain(|(_, index), _| self.active.contains(index));
            for resource in Resource::all() {
                self.enqueue(self.cluster.ids(resource), None);
            }
        }
    }

    /// Begins up to one batch of keys, and returns whether more keys may be due.
    fn begin_batch(&mut self) -> bool {
        let end = Instant::now() + BATCH_TIME;
        (0..BATCH.get()).take_while(|_| Instant::now() < end).all(|_| self.begin())
    }

    /// Plans for the next key. Returns false if none can begin now.
    fn begin(&mut self) -> bool {
        let begun = Instant::now();
        if self.tasks.len() >= TASKS_MAX {
            return false;
        }
        let Some(key) = self.queue.begin(begun) else {
            return false;
        };

        if !self.active.contains(&key.1) {
            self.memories.remove(&key);
            self.leave_wave(&key);
            self.queue.finish(key, None);
            return true;
        }

        let id = &key.0;
        let controller = &CONTROLLERS[key.1];
        let memory = self.memories.get(&key).cloned().unwrap_or_default();
        let mut run = Run::new(controller, &self.cluster, id, memory, now(&self.client));

        if run.competes_for_room() && self.rounds.due(begun).is_some() {
            // The pod must not overtake the pending pods. The next round schedules it in the proper
            // order.
            self.rounds.is_wanted = true;
            self.leave_wave(&key);
            self.queue.finish(key, None);
            return true;
        }

        let pause = Some(begun.elapsed()).filter(|took| *took > LONG_PLAN).map(pause_after);
        self.log_once(&key, &run);
        self.waits.update(&key, &run, begun);
        self.waves.count(run.size());
        self.writes_in_a_row += run.size();
        self.cluster.reserve(id, &run.plan);

        if run.is_empty() && pause.is_none() {
            self.finish(key, run);
            return true;
        }

        self.join_wave(&key);
        let pace = if is_owner(id.resource) {
            self.queue.add_weight(&key, run.size());
            self.waves.pace_of(&key)
        } else {
            Pace::default()
        };

        let brake = Arc::clone(&self.brake);
        let writer = Writer::new(
            &self.client,
            controller.program,
            self.users.of(controller, run.host()),
            self.rescale,
            Arc::clone(&self.events),
        );
        self.tasks.spawn(self.client.tasks.count(async move {
            writer.carry_out(&mut run, &brake, pace).await;
            (key, run, begun + pause.unwrap_or_default())
        }));
        true
    }

    fn log_once(&mut self, (id, index): &Key, run: &Run) {
        if run.is_undone && self.logged_hot_loops.insert(*index) {
            let object = format!("{}/{}/{}", id.resource.plural(), id.namespace, id.name);
            let remedy = CONTROLLERS[*index].names.first().map(|name| hot_loops::remedy_for(name));
            hot_loops::warn(&object, remedy.as_deref().unwrap_or("Stop the other writer"));
        }
        if run.omits_events() && !std::mem::replace(&mut self.has_omitted_events, true) {
            tracing::warn!(
                "There are so many simulated pods that events such as Scheduled and Started are left \
                 out. Pass --simulate-pod-events to record them"
            );
        }
    }

    fn finish_at(&mut self, key: Key, run: Run, time: Instant) {
        self.queue.remove_weight(&key);
        if time <= Instant::now() {
            return self.finish(key, run);
        }
        self.leave_wave(&key);
        self.pauses.spawn(async move {
            tokio::time::sleep_until(time).await;
            (key, run, time)
        });
    }

    fn finish(&mut self, key: Key, run: Run) {
        self.rounds.is_wanted |= self.cluster.release(&key.0, &run.plan);
        if let Some(log) = &self.client.failure_log {
            for (kind, name) in run.excused_config() {
                log.pod_started_without(&key.0.namespace, &key.0.name, kind, name);
            }
        }

        let now = now(&self.client);
        let (memory, again) = run.finish(now);
        match memory {
            Some(memory) => self.memories.insert(key.clone(), memory),
            None => self.memories.remove(&key),
        };

        let wait = again.map(|time| Duration::from_millis((time - now).try_into().unwrap_or(0)));
        if wait == Some(Duration::ZERO) {
            let workload = self.cluster.workload_id(&key.0);
            self.add(key.clone(), workload.as_ref());
        }

        self.leave_wave(&key);
        let later = wait.filter(|wait| !wait.is_zero());
        self.queue.finish(key, later.and_then(|wait| Instant::now().checked_add(wait)));
    }
}

fn resource_of(store: &ObjectStore) -> Option<Resource> {
    Resource::find(store.resource.api_version(), &store.resource.kind.kind)
        .filter(|_| store.resource.is_typed())
}

fn id_of(resource: Resource, entry: &ObjectEntry) -> Id {
    resource.id(&entry.object.metadata.namespace, &entry.object.metadata.name)
}

/// Returns a function that parses the object on demand. `None` for a Secret that is not a service
/// account token, such as a Helm release, because the simulation does not need it.
fn source_of(store: &ObjectStore, entry: &ObjectEntry) -> Option<Source> {
    if store.resource.kind.kind == "Secret"
        && entry
            .object
            .field("type")
            .is_some_and(|kind| kind != simulation::credentials::TOKEN_TYPE)
    {
        return None;
    }
    let resource = Arc::clone(&store.resource);
    let entry = Arc::clone(entry);
    Some(Box::new(move || without_managed_fields(&entry.object, &resource)))
}

/// Drops each create or update that is followed by a later event for the same object. No plan would
/// have read that state. Nodes are exempt, because `allocatable` follows `capacity` by comparing
/// consecutive versions.
fn without_superseded(mut events: Vec<InformerEvent>) -> impl Iterator<Item = InformerEvent> {
    let mut changed = BTreeSet::new();
    events.reverse();
    events.retain(|event| match event {
        InformerEvent::Changed(store, event) => {
            changed.insert(event.current.key.clone())
                || event.kind != EventKind::Put
                || resource_of(store) == Some(Resource::Node)
        }
        _ => true,
    });
    events.into_iter().rev()
}
