//! The loop that keeps the cluster current, makes plans, and hands them to tasks.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::atomic::Ordering;
use std::time::Duration;

use registry::objects::{Object, ObjectStore};
use serde_json::Value;
use simulation::{CONTROLLERS, Cluster, Failure, Id, Millis, Plan, Program, Resource};
use storage::EventKind;
use tokio::task::JoinSet;
use tokio::time::Instant;

use super::now;
use super::queue::Queue;
use super::writer::{Outcome, Writer};
use crate::Client;
use crate::informer::{Informer, InformerEvent};
use crate::leadership::live_holder;
use crate::pause::pause_after;

/// How many plans may wait for the store or for a webhook at a time.
const TASKS_MAX: usize = 512;
/// How many plans are made before other tasks get the thread.
const BATCH: usize = 64;
/// How often an idle loop looks for an expired Lease or a lost leadership.
const CHECK_INTERVAL: Duration = Duration::from_secs(1);
const RETRY_MAX: Millis = 10_000;
/// A plan that takes longer reads many pods. It is followed by a pause in proportion, or else it
/// would run for the change of each of them.
const LONG_PLAN: Duration = Duration::from_micros(500);

/// An object, and an index into [`CONTROLLERS`].
type Key = (Id, usize);

pub(super) struct Runner {
    client: Client,
    informer: Informer,
    cluster: Cluster,
    queue: Queue<Key>,
    tasks: JoinSet<(Key, Plan, Outcome)>,
    enabled: Vec<usize>,
    /// The enabled controllers that do not stand down for a real program or another replica.
    active: Vec<usize>,
    /// How many plans in a row have failed, and the last rejection.
    failures: BTreeMap<Key, (i64, Option<Failure>)>,
}

impl Runner {
    pub(super) fn new(client: &Client, enabled: Vec<usize>) -> Self {
        Self {
            client: client.clone(),
            informer: Informer::new(client, |store| resource_of(store).is_some()),
            cluster: Cluster::new(*client.features()),
            queue: Queue::new(),
            tasks: JoinSet::new(),
            enabled,
            active: Vec::new(),
            failures: BTreeMap::new(),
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
            for (key, plan, outcome) in ended.drain(..).flatten() {
                self.finish(key, &plan, outcome);
            }
            self.choose_active();
            if (0..BATCH).all(|_| self.begin()) {
                tokio::task::yield_now().await;
                continue;
            }
            let timer = self.queue.next_timer().filter(|_| self.tasks.len() < TASKS_MAX);
            let check = Instant::now() + CHECK_INTERVAL;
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
                    let affected = self.cluster.set(id, None);
                    self.enqueue(affected);
                }
            }
            InformerEvent::Unserved(_) => {}
        }
    }

    fn set(&mut self, store: &ObjectStore, object: &Object, exists: bool) -> Option<Id> {
        let id = resource_of(store)?.id(&object.metadata.namespace, &object.metadata.name);
        let affected = self
            .cluster
            .set(&id, exists.then(|| without_managed_fields(object.value(&store.resource))));
        self.enqueue(affected);
        Some(id)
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
                    Program::Heartbeat => manager,
                    Program::Kubelet | Program::Provider => true,
                }
        });
        if !active.clone().eq(self.active.iter().copied()) {
            self.active = active.collect();
            Resource::all().for_each(|resource| self.enqueue(self.cluster.ids(resource)));
        }
    }

    /// Plans for the next key. Returns false if none can begin now.
    fn begin(&mut self) -> bool {
        let begun = Instant::now();
        let Some(key) = (self.tasks.len() < TASKS_MAX).then(|| self.queue.begin(begun)).flatten()
        else {
            return false;
        };
        let (id, controller) = (&key.0, &CONTROLLERS[key.1]);
        let failure = self.failures.get(&key).and_then(|(_, failure)| failure.as_ref());
        let mut plan = if self.active.contains(&key.1) {
            controller.plan(&self.cluster, id, now(&self.client), failure)
        } else {
            Plan::default()
        };
        let pause = Some(begun.elapsed()).filter(|took| *took > LONG_PLAN).map(pause_after);
        if plan.writes.is_empty() && plan.warnings.is_empty() && pause.is_none() {
            self.finish(key, &plan, Outcome::Done);
            return true;
        }
        self.cluster.reserve(id, &plan);
        let node = self
            .cluster
            .value(id)
            .and_then(|pod| pod["spec"]["nodeName"].as_str())
            .unwrap_or(&id.name);
        let (writer, is_retry) = (Writer::new(&self.client, controller, node), failure.is_some());
        self.tasks.spawn(async move {
            let outcome = writer.carry_out(&mut plan, is_retry).await;
            if let Some(pause) = pause {
                tokio::time::sleep_until(begun + pause).await;
            }
            (key, plan, outcome)
        });
        true
    }

    fn finish(&mut self, key: Key, plan: &Plan, outcome: Outcome) {
        let (count, last) = self.failures.remove(&key).unwrap_or_default();
        let failed = match outcome {
            Outcome::Done => None,
            Outcome::Outdated => Some(last),
            Outcome::Rejected(failure) => Some(Some(failure)),
        };
        let retry = failed.map(|failure| {
            self.failures.insert(key.clone(), (count + 1, failure));
            simulation::backoff(count + 1).min(RETRY_MAX)
        });
        let wait = retry.into_iter().chain(plan.wake.map(|wake| wake - now(&self.client))).min();
        let waiting = self.cluster.release(&key.0, plan);
        self.queue.finish(
            key,
            wait.and_then(|wait| {
                Instant::now().checked_add(Duration::from_millis(wait.try_into().unwrap_or(0)))
            }),
        );
        self.enqueue(waiting);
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
