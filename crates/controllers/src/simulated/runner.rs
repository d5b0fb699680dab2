//! The loop that keeps the cluster current, makes plans, and hands them to tasks.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::atomic::Ordering;
use std::time::Duration;

use registry::objects::{Object, ObjectStore};
use serde_json::Value;
use simulation::internal::{self, Memory, Run};
use simulation::{CONTROLLERS, Cluster, Id, Program, Resource};
use storage::EventKind;
use tokio::task::JoinSet;
use tokio::time::Instant;
use tuning::Tunable;

use super::now;
use super::queue::{Key, Queue};
use super::writer::{Rescale, Writer};
use crate::informer::{Informer, InformerEvent};
use crate::leadership::live_holder;
use crate::pause::pause_after;
use crate::{Client, disputes};

/// How many plans may wait for the store or for a webhook at a time.
const TASKS_MAX: usize = 512;
/// How many plans are made, and for how long, before other tasks get the thread.
const BATCH: Tunable = Tunable::new(64);
const BATCH_TIME: Duration = Duration::from_millis(10);
/// How often an idle loop looks for an expired Lease or a lost leadership.
const CHECK_INTERVAL: Duration = Duration::from_secs(1);
/// A plan that takes longer reads many pods. It is followed by a pause in proportion, or else it
/// would run for the change of each of them.
const LONG_PLAN: Duration = Duration::from_micros(500);
/// For each pod that waits for a node, so long passes before all are tried again. Otherwise each pod
/// that ends would cost a plan for each that waits.
const PAUSE_PER_WAITING_POD: Duration = Duration::from_micros(200);

pub(super) struct Runner {
    client: Client,
    rescale: Option<Rescale>,
    informer: Informer,
    cluster: Cluster,
    queue: Queue,
    tasks: JoinSet<(Key, Run)>,
    enabled: Vec<usize>,
    /// Whether node Leases are renewed even without kube-controller-manager.
    has_heartbeats: bool,
    /// The enabled controllers that do not stand down for a real program or another replica.
    active: Vec<usize>,
    memories: BTreeMap<Key, Memory>,
    /// The controllers whose fight with another writer has been logged.
    disputed: BTreeSet<usize>,
    /// Whether a pod that waits for a node may fit now, and from when on they are tried again.
    may_fit: bool,
    next_trial: Instant,
}

impl Runner {
    pub(super) fn new(
        client: &Client,
        cluster: Cluster,
        enabled: Vec<usize>,
        has_heartbeats: bool,
        rescale: Option<Rescale>,
    ) -> Self {
        Self {
            client: client.clone(),
            informer: Informer::new(client, |store| resource_of(store).is_some()),
            rescale,
            cluster,
            has_heartbeats,
            queue: Queue::default(),
            tasks: JoinSet::new(),
            enabled,
            active: Vec::new(),
            memories: BTreeMap::new(),
            disputed: BTreeSet::new(),
            may_fit: false,
            next_trial: Instant::now(),
        }
    }

    pub(super) async fn run(mut self) {
        self.informer.catch_up().into_iter().for_each(|event| self.observe(event));
        let mut ended = Vec::new();
        loop {
            // A write returns once the cache has it, so the events of ended tasks are here by now.
            ended.extend(std::iter::from_fn(|| self.tasks.try_join_next()));
            while let Some(event) = self.informer.next_ready() {
                self.observe(event);
            }
            for (key, run) in ended.drain(..).flatten() {
                self.finish(key, run);
            }
            self.choose_active();
            self.retry_waiting_pods();
            if self.begin_batch() {
                tokio::task::yield_now().await;
                continue;
            }
            let timer = self.queue.next_timer().filter(|_| self.tasks.len() < TASKS_MAX);
            let check = Instant::now() + CHECK_INTERVAL;
            let check = if self.may_fit { check.min(self.next_trial) } else { check };
            tokio::select! {
                event = self.informer.next() => self.observe(event),
                Some(task) = self.tasks.join_next() => ended.push(task),
                () = tokio::time::sleep_until(timer.unwrap_or(check).min(check)) => {}
            }
        }
    }

    fn observe(&mut self, event: InformerEvent) {
        match event {
            InformerEvent::Changed(store, event) => {
                self.set(&store, &event.current.object, event.kind == EventKind::Put);
            }
            InformerEvent::All(store, list) => {
                let present: BTreeSet<_> = list
                    .entries
                    .iter()
                    .filter_map(|entry| self.set(&store, &entry.object, true))
                    .collect();
                let known = resource_of(&store).map(|resource| self.cluster.ids(resource));
                for id in known.iter().flatten().filter(|id| !present.contains(id)) {
                    self.replace(id, None);
                }
            }
            InformerEvent::Unserved(_) => {}
        }
    }

    fn set(&mut self, store: &ObjectStore, object: &Object, exists: bool) -> Option<Id> {
        let id = resource_of(store)?.id(&object.metadata.namespace, &object.metadata.name);
        // Other Secrets, such as Helm's releases, would only take memory.
        let is_read = id.resource != Resource::Secret
            || object.field("type").is_none_or(|kind| kind == internal::TOKEN_TYPE);
        self.replace(
            &id,
            (exists && is_read).then(|| without_managed_fields(object.value(&store.resource))),
        );
        Some(id)
    }

    fn replace(&mut self, id: &Id, value: Option<Value>) {
        let affected = internal::set(&mut self.cluster, id, value);
        self.may_fit |= affected.may_fit;
        self.enqueue(affected.ids);
    }

    fn retry_waiting_pods(&mut self) {
        let now = Instant::now();
        if !self.may_fit || now < self.next_trial {
            return;
        }
        (self.may_fit, self.next_trial) = (false, now);
        let mut active = self.active.iter().copied();
        let Some(index) = active.find(|index| CONTROLLERS[*index].program == Program::Scheduler)
        else {
            return;
        };
        for key in internal::waiting(&self.cluster).map(|id| (id.clone(), index)) {
            self.next_trial += PAUSE_PER_WAITING_POD;
            // Each rejected binding frees a node, and would cut short the back-off of the others.
            if !self.memories.get(&key).is_some_and(Memory::is_retrying) {
                self.queue.add(key);
            }
        }
    }

    fn enqueue(&mut self, ids: Vec<Id>) {
        for id in ids {
            for &index in
                self.active.iter().filter(|index| CONTROLLERS[**index].resource == id.resource)
            {
                self.queue.add((id.clone(), index));
            }
        }
    }

    fn choose_active(&mut self) {
        let [manager, scheduler] = ["kube-controller-manager", "kube-scheduler"].map(|name| {
            let lease = self.cluster.value(&Resource::Lease.id("kube-system", name));
            lease.and_then(|lease| live_holder(lease, now(&self.client) / 1000)).is_some()
        });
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
            self.memories.retain(|(_, index), _| self.active.contains(index));
            Resource::all().for_each(|resource| self.enqueue(self.cluster.ids(resource)));
        }
    }

    /// Returns whether more keys may be due.
    fn begin_batch(&mut self) -> bool {
        let end = Instant::now() + BATCH_TIME;
        (0..BATCH.get()).take_while(|_| Instant::now() < end).all(|_| self.begin())
    }

    /// Plans for the next key. Returns false if none can begin now.
    fn begin(&mut self) -> bool {
        let begun = Instant::now();
        let Some(key) = (self.tasks.len() < TASKS_MAX).then(|| self.queue.begin(begun)).flatten()
        else {
            return false;
        };
        if !self.active.contains(&key.1) {
            self.memories.remove(&key);
            self.queue.finish(key, None);
            return true;
        }
        let (id, controller) = (&key.0, &CONTROLLERS[key.1]);
        let memory = self.memories.get(&key).cloned().unwrap_or_default();
        let mut run = Run::new(controller, &self.cluster, id, memory, now(&self.client));
        let pause = Some(begun.elapsed()).filter(|took| *took > LONG_PLAN).map(pause_after);
        if run.is_undone && self.disputed.insert(key.1) {
            let object = format!("{}/{}/{}", id.resource.plural(), id.namespace, id.name);
            let remedy = controller.names.first().map(|name| disputes::remedy_for(name));
            disputes::warn(&object, remedy.as_deref().unwrap_or("Stop the other writer"));
        }
        self.cluster.reserve(id, &run.plan);
        if run.is_empty() && pause.is_none() {
            self.finish(key, run);
            return true;
        }
        let writer = Writer::new(&self.client, controller, run.host(), self.rescale);
        self.tasks.spawn(async move {
            writer.carry_out(&mut run).await;
            if let Some(pause) = pause {
                tokio::time::sleep_until(begun + pause).await;
            }
            (key, run)
        });
        true
    }

    fn finish(&mut self, key: Key, run: Run) {
        self.may_fit |= internal::release(&mut self.cluster, &key.0, &run.plan);
        let now = now(&self.client);
        let (memory, again) = run.finish(now);
        match memory {
            Some(memory) => self.memories.insert(key.clone(), memory),
            None => self.memories.remove(&key),
        };
        let wait = again.map(|time| Duration::from_millis((time - now).try_into().unwrap_or(0)));
        self.queue.finish(key, wait.and_then(|wait| Instant::now().checked_add(wait)));
    }
}

fn resource_of(store: &ObjectStore) -> Option<Resource> {
    Resource::find(store.resource.api_version(), &store.resource.kind.kind)
        .filter(|_| store.resource.is_typed())
}

/// No controller reads them, and they would double the memory of each object.
fn without_managed_fields(mut object: Value) -> Value {
    registry::objects::metadata::set(&mut object, "managedFields", Value::Null);
    object
}
