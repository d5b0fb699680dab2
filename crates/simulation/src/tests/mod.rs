//! Runs the controllers, except the node heartbeat, against a small model of the server, one write
//! at a time in a seeded order.

mod clock_steps;
mod container_reports;
mod containers;
mod each_container;
mod evictions;
mod hard_rules;
mod job_failures;
mod large;
mod limits;
mod lost_claims;
mod missing_config;
mod named_containers;
mod nodes;
mod outages;
mod references;
mod resizes;
mod restarts;
mod scale;
mod spec_changes;
mod spec_errors;
mod stateful_sets;
mod statuses;
mod timed;
mod volumes;
mod waiting;
mod workloads;

use std::cell::Cell;
use std::collections::{BTreeMap, BTreeSet};

use api::json::Fields;
use fastrand::Rng;
use kinds::groups::TEMPLATE_GENERATION;
use serde_json::{Value, json};

use crate::cluster::Source;
use crate::cluster::object::{Object, count};
use crate::nodes::node::LEASES;
use crate::reconcile::bounds::{PLAN_MAX, units};
use crate::reconcile::{Memory, Recorded, Refusal, Run};
use crate::scheduler::{Offer, Round};
use crate::{CONTROLLERS, Cluster, Id, Millis, Program, Resource, Verb, Write, new_node, time};

/// A work queue key: an object, and the index of a controller in `CONTROLLERS`.
type Key = (Id, usize);

/// The most events that the model keeps, because some tests run with a memory limit.
const EVENTS_MAX: usize = 500;

thread_local! {
    /// How often this test has parsed an object.
    static PARSED: Cell<usize> = const { Cell::new(0) };
}

/// A request as admission sees it.
struct AdmissionRequest<'a> {
    verb: Verb,
    resource: Resource,
    object: &'a mut Value,
    is_dry_run: bool,
    /// A number that changes with every write.
    stamp: u64,
    pods: usize,
}

/// A mock admission plugin. It may mutate the request, and returns whether the request is allowed.
type Admission = fn(&mut AdmissionRequest<'_>) -> bool;

struct ClusterModel {
    cluster: Cluster,
    rng: Rng,
    now: Millis,
    revision: u64,
    due: BTreeSet<Key>,
    timers: BTreeMap<Key, Millis>,
    running: BTreeMap<Key, Run>,
    memories: BTreeMap<Key, Memory>,
    may_fit: bool,
    admission: Admission,
    /// Whether one in twenty writes, chosen at random, fails with a conflict. `Verb::Delete` is
    /// exempt.
    has_conflicts: bool,
    /// Whether the random conflicts also apply to pod bindings.
    fails_bindings: bool,
    /// The total size of the objects that controllers have created. An ordinary object counts as 1.
    created: usize,
    /// The recorded events by name.
    events: BTreeMap<String, Value>,
    /// A log of all writes, kept if a test sets this to `Some`. A deletion is logged with `None`.
    journal: Option<Vec<(Id, Option<Value>)>>,
}

impl ClusterModel {
    fn new(seed: u64) -> Self {
        let mut model = Self {
            cluster: Cluster::default(),
            rng: Rng::with_seed(seed),
            now: 1_800_000_000_000,
            revision: 0,
            due: BTreeSet::new(),
            timers: BTreeMap::new(),
            running: BTreeMap::new(),
            memories: BTreeMap::new(),
            may_fit: false,
            admission: |_| true,
            has_conflicts: true,
            fails_bindings: true,
            created: 0,
            events: BTreeMap::new(),
            journal: None,
        };

        for index in 0..4 {
            model.create(
                Resource::Node,
                new_node(&format!("node-{index}"), index, model.cluster.features, model.now),
            );
            // Create each node's Lease too, so that `created` counts only what a test causes.
            let metadata = json!({ "namespace": LEASES, "name": format!("node-{index}") });
            model.create(Resource::Lease, json!({ "metadata": metadata }));
        }
        model
    }

    fn add_workload(&mut self, resource: Resource, mut spec: Value) -> Id {
        spec["selector"]["matchLabels"]["app"] = "a".into();
        spec["template"]["metadata"]["labels"] = spec["selector"]["matchLabels"].clone();
        spec["template"]
            .ensure("spec")
            .set_absent("containers", json!([{ "name": "c", "image": "0" }]));
        self.create(
            resource,
            json!({ "metadata": { "namespace": "n", "name": "a" }, "spec": spec }),
        );
        resource.id("n", "a")
    }

    fn create(&mut self, resource: Resource, mut object: Value) {
        let id = self.fill_server_fields(resource, &mut object);
        self.store(&id, object);
    }

    fn fill_server_fields(&mut self, resource: Resource, object: &mut Value) -> Id {
        let metadata = &mut object["metadata"];
        metadata
            .set_absent("name", format!("{}{}", metadata.text("generateName"), self.rng.u32(..)));
        metadata.set("uid", self.revision.to_string());
        metadata.set("generation", 1);
        metadata.set("creationTimestamp", time::format(self.now));
        let id = resource.id(metadata.text("namespace"), metadata.text("name"));
        object.set_absent(
            "status",
            if resource == Resource::Pod { json!({ "phase": "Pending" }) } else { json!({}) },
        );
        built_in(resource.group(), resource.kind()).fill_defaults(object);
        id
    }

    fn edit(&mut self, id: &Id, edit: impl FnOnce(&mut Value)) {
        let old = self.cluster.object(id).unwrap();
        let mut object = old.value().clone();
        edit(&mut object);
        if object == *old.value() {
            return;
        }
        object["metadata"]["generation"] =
            (old.generation() + i64::from(object["spec"] != *old.spec())).into();
        if let Some(count) = old.annotation(TEMPLATE_GENERATION)
            && object["spec"]["template"] != old.spec()["template"]
        {
            let count = count.parse::<i64>().unwrap() + 1;
            object["metadata"]["annotations"].set(TEMPLATE_GENERATION, count.to_string());
        }
        self.store(id, object);
    }

    fn store(&mut self, id: &Id, mut object: Value) {
        self.revision += 1;
        let metadata = &mut object["metadata"];
        metadata.set("resourceVersion", self.revision);
        let stays = metadata.int("deletionGracePeriodSeconds") != Some(0)
            || !metadata.is_blank("finalizers");
        if let Some(journal) = &mut self.journal {
            // The real server writes a pod's `deletionTimestamp` before it removes the pod, so log
            // both steps.
            if stays || id.resource == Resource::Pod {
                journal.push((id.clone(), Some(object.clone())));
            }
            journal.extend((!stays).then(|| (id.clone(), None)));
        }
        self.update_cluster(id, stays.then_some(object));
    }

    fn update_cluster(&mut self, id: &Id, object: Option<Value>) {
        let source = object.map(|object| -> Source {
            Box::new(move || {
                PARSED.set(PARSED.get() + 1);
                object.clone()
            })
        });
        let affected = self.cluster.set(id, source);
        self.enqueue(affected.ids);
        self.may_fit |= affected.may_fit;
    }

    fn retry_waiting_pods(&mut self) {
        let index = CONTROLLERS.iter().position(|it| it.program == Program::Scheduler).unwrap();
        let mut round = Round::new(&self.cluster);
        while let Some(id) = round.next_pod() {
            let key = (id, index);
            if !self.memories.get(&key).is_some_and(Memory::is_retrying)
                && round.offer(&mut self.cluster, &key.0) != Offer::Unchanged
            {
                self.due.insert(key);
            }
        }
    }

    /// Simulates a server restart: keeps the objects, drops the controllers' state, and requeues
    /// everything.
    fn restart(&mut self) {
        for (key, run) in std::mem::take(&mut self.running) {
            self.cluster.release(&key.0, &run.plan);
        }
        self.timers.clear();
        self.memories.clear();
        Resource::all().for_each(|resource| self.enqueue(self.cluster.ids(resource)));
    }

    fn enqueue(&mut self, ids: Vec<Id>) {
        for id in ids {
            let runs = |index: &usize| {
                CONTROLLERS[*index].resource == id.resource
                    && CONTROLLERS[*index].program != Program::Heartbeat
            };
            self.due.extend((0..CONTROLLERS.len()).filter(runs).map(|index| (id.clone(), index)));
        }
    }

    fn delete(&mut self, id: &Id, is_graceful: bool) {
        let object = self.cluster.object(id).unwrap();
        let waits = is_graceful && !object.node().is_empty() && !object.has_ended;
        let end = time::format(self.now + 30_000 * i64::from(waits));
        if object.is_deleted
            && !waits
            && object.summary.finalizers.is_empty()
            && !object.summary.is_in_grace_period
        {
            return self.store(id, object.value().clone());
        }
        self.edit(id, |object| {
            object["metadata"].set("deletionTimestamp", end);
            object["metadata"].set("deletionGracePeriodSeconds", 30 * i64::from(waits));
        });
    }

    fn write(&mut self, write: &mut Write, is_dry_run: bool) -> Result<Value, Refusal> {
        let verb = write.verb;
        let resource = write.resource;
        let mut object = write.object.take();

        let stamp = self.revision;
        let pods = self.cluster.list(Resource::Pod, "").count();
        let mut request =
            AdmissionRequest { verb, resource, object: &mut object, is_dry_run, stamp, pods };
        if !(self.admission)(&mut request) {
            return Err(Refusal::Rejected("denied".to_owned()));
        }

        if verb == Verb::Create {
            let id = self.fill_server_fields(resource, &mut object);
            if self.cluster.value(&id).is_some() {
                return Err(Refusal::Rejected("exists".to_owned()));
            }
            if !is_dry_run {
                self.created += units(&object);
                self.store(&id, object.clone());
            }
            return Ok(object);
        }

        let sent = object.member("metadata");
        let id = resource.id(sent.text("namespace"), sent.text("name"));
        let agrees = |live: &Object| {
            ["uid", "resourceVersion"]
                .iter()
                .all(|field| !sent.has(field) || sent[field] == live.metadata()[field])
        };
        if !self.cluster.object(&id).is_some_and(agrees) {
            return Err(Refusal::Outdated);
        }

        match verb {
            Verb::Bind => {
                self.edit(&id, |pod| pod["spec"]["nodeName"] = object["target"]["name"].clone());
            }
            Verb::Update | Verb::UpdateStatus => self.edit(&id, |live| *live = object),
            _ => self.delete(&id, verb == Verb::Delete),
        }
        Ok(Value::Null)
    }

    /// Advances the simulation by one step, such as one reconcile or one write. Returns false if no
    /// work is left.
    fn step(&mut self) -> bool {
        if std::mem::take(&mut self.may_fit) {
            self.retry_waiting_pods();
            return true;
        }

        let choices = self.due.len() + self.running.len();
        if choices == 0 {
            let Some(time) = self.timers.values().min() else { return false };
            self.now = self.now.max(*time);
            let due = self.timers.extract_if(.., |_, time| *time <= self.now);
            self.due.extend(due.map(|(key, _)| key));
            return true;
        }

        let mut keys = self.due.iter().chain(self.running.keys());
        let key = keys.nth(self.rng.usize(..choices)).unwrap().clone();
        let Some(mut run) = self.running.remove(&key) else {
            self.begin_run(key);
            return true;
        };

        let Some(mut step) = run.next_step() else {
            self.finish(key, run);
            return true;
        };

        let may_conflict = match step.write.verb {
            // A plain delete gets no conflict, because its only precondition is the uid.
            Verb::Delete => false,
            Verb::Bind => self.fails_bindings,
            _ => true,
        };
        let response = match self.rng.u8(..20) {
            0 if self.has_conflicts && may_conflict => Err(Refusal::Outdated),
            _ => self.write(&mut step.write, step.is_dry_run),
        };
        if matches!(response, Err(Refusal::Outdated)) {
            self.due.insert(key.clone());
        }

        run.record(step, response, self.now);
        self.running.insert(key, run);
        true
    }

    fn begin_run(&mut self, key: Key) {
        self.due.remove(&key);
        self.timers.remove(&key);
        let memory = self.memories.get(&key).cloned().unwrap_or_default();
        let run = Run::new(&CONTROLLERS[key.1], &self.cluster, &key.0, memory, self.now);
        let sizes: Vec<_> = run.planned().map(|write| units(&write.object)).collect();
        assert!(sizes.iter().rev().skip(1).sum::<usize>() < PLAN_MAX, "{key:?} plans {sizes:?}");
        self.cluster.reserve(&key.0, &run.plan);
        if run.is_empty() {
            self.finish(key, run);
        } else {
            self.running.insert(key, run);
        }
    }

    fn finish(&mut self, key: Key, mut run: Run) {
        for Recorded { object, .. } in run.take_events(self.now) {
            if self.events.len() < EVENTS_MAX {
                self.events.insert(object["metadata"].text("name").to_owned(), object);
            }
        }
        self.may_fit |= self.cluster.release(&key.0, &run.plan);
        let (memory, again) = run.finish(self.now);
        self.memories.remove(&key);
        self.memories.extend(memory.map(|memory| (key.clone(), memory)));
        self.timers.extend(again.map(|time| (key, time)));
    }

    /// Runs up to `steps` steps, and calls `check` before each. Returns false if it ran out of
    /// work.
    fn run(&mut self, steps: usize, check: &impl Fn(&Self)) -> bool {
        (0..steps).all(|_| {
            check(self);
            self.step()
        })
    }

    /// Runs until no work is left. Then reconciles everything again and asserts that nothing is
    /// written, which shows that no controller missed a change.
    fn settle(&mut self, check: &impl Fn(&Self)) {
        assert!(!self.run(50_000, check), "no end: {:?}", self.running.keys());
        let revision = self.revision;
        self.restart();
        self.run(50_000, check);
        assert_eq!(self.revision, revision, "a settled cluster is written to");
    }

    fn count_pods(&self, test: impl Fn(&Object) -> bool) -> i64 {
        count(self.cluster.list(Resource::Pod, ""), test)
    }

    /// Returns the events with this reason, formatted as `SOURCE: MESSAGE` and sorted.
    fn event_messages(&self, reason: &str) -> Vec<String> {
        let events = self.events.values().filter(|event| event["reason"] == reason);
        let lines =
            events.map(|it| format!("{}: {}", it["source"].text("component"), it.text("message")));
        BTreeSet::from_iter(lines).into_iter().collect()
    }

    fn ready_pods(&self) -> i64 {
        self.count_pods(|pod| pod.is_active() && pod.is_ready())
    }

    fn status(&self, id: &Id) -> &Value {
        self.cluster.object(id).unwrap().status()
    }
}

/// The server's rules for the preferred version of a kind.
fn built_in(group: &str, kind: &str) -> &'static kinds::BuiltInKind {
    use std::sync::LazyLock;

    static KINDS: LazyLock<Vec<(&str, String, kinds::BuiltInKind)>> = LazyLock::new(|| {
        let features = features::Features::default();
        let mut all = Vec::new();
        for version in openapi::recorded::group_versions() {
            let group = version.group_version().group.as_str();
            for resource in version.resources(features.release()) {
                let rules = kinds::BuiltInKind::new(group, resource.type_def, features);
                all.push((group, resource.kind, rules));
            }
        }
        all
    });
    &KINDS.iter().find(|known| known.0 == group && known.1 == kind).unwrap().2
}

/// The messages with which the server would reject an update.
fn update_errors(
    (group, kind, subresource): (&str, &str, &str),
    object: &Value,
    old: &Value,
) -> Vec<String> {
    use validation::flowcontrol::{Context, Gates};

    let context = Context { gates: Gates::default(), observer: &validation::lifecycle::Silent };
    let errors = built_in(group, kind).validate(subresource, object, Some(old), context);
    errors.iter().map(ToString::to_string).collect()
}
