//! Runs all controllers against a small model of the server, one write at a time in a seeded order.

use std::collections::{BTreeMap, BTreeSet};

use api::json::Fields;
use fastrand::Rng;
use serde_json::{Value, json};

use crate::object::{Object, count, number};
use crate::{
    CONTROLLERS, Cluster, Id, Millis, Plan, Resource, Verb, Write, conditions, new_node, time,
};

const SEEDS: u64 = 60;

type Key = (Id, usize);

struct Model {
    cluster: Cluster,
    rng: Rng,
    now: Millis,
    revision: u64,
    due: BTreeSet<Key>,
    timers: BTreeSet<(Millis, Key)>,
    running: BTreeMap<Key, Plan>,
}

impl Model {
    fn new(seed: u64) -> Self {
        let mut model = Self {
            cluster: Cluster::default(),
            rng: Rng::with_seed(seed),
            now: 1_800_000_000_000,
            revision: 0,
            due: BTreeSet::new(),
            timers: BTreeSet::new(),
            running: BTreeMap::new(),
        };
        for index in 0..4 {
            model.create(Resource::Node, new_node(index, "v1", model.now));
        }
        model
    }

    fn workload(&mut self, resource: Resource, mut spec: Value) -> Id {
        spec["selector"] = json!({ "matchLabels": { "app": "a" } });
        spec["template"]["metadata"]["labels"] = json!({ "app": "a" });
        spec["template"]
            .ensure("spec")
            .set_absent("containers", json!([{ "name": "c", "image": "0" }]));
        self.create(
            resource,
            json!({ "metadata": { "namespace": "n", "name": "a" }, "spec": spec }),
        );
        resource.id("n", "a")
    }

    fn create(&mut self, resource: Resource, mut object: Value) -> bool {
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
        kinds::defaults::fill(resource.group(), resource.kind(), &mut object);
        let is_new = self.cluster.value(&id).is_none();
        if is_new {
            self.store(&id, object);
        }
        is_new
    }

    fn edit(&mut self, id: &Id, edit: impl FnOnce(&mut Value)) {
        let old = self.cluster.object(id).unwrap();
        let mut object = old.value.clone();
        edit(&mut object);
        object["metadata"]["generation"] =
            (old.generation() + i64::from(object["spec"] != *old.spec())).into();
        self.store(id, object);
    }

    fn store(&mut self, id: &Id, mut object: Value) {
        self.revision += 1;
        let metadata = &mut object["metadata"];
        metadata.set("resourceVersion", self.revision);
        let stays = metadata.int("deletionGracePeriodSeconds") != Some(0)
            || !metadata.is_blank("finalizers");
        let affected = self.cluster.set(id, stays.then_some(object));
        self.enqueue(affected);
    }

    fn enqueue(&mut self, ids: Vec<Id>) {
        for id in ids {
            let runs = |index: &usize| {
                CONTROLLERS[*index].resource == id.resource
                    && CONTROLLERS[*index].program != crate::Program::Heartbeat
            };
            self.due.extend((0..CONTROLLERS.len()).filter(runs).map(|index| (id.clone(), index)));
        }
    }

    fn delete(&mut self, id: &Id, is_graceful: bool) {
        let (now, object) = (time::format(self.now), self.cluster.object(id).unwrap());
        let waits = is_graceful && !object.node().is_empty() && !object.has_ended;
        self.edit(id, |object| {
            object["metadata"].set("deletionTimestamp", now);
            object["metadata"].set("deletionGracePeriodSeconds", 30 * i64::from(waits));
        });
    }

    fn write(&mut self, Write { verb, resource, object, .. }: Write) -> bool {
        if verb == Verb::Create {
            return self.create(resource, object);
        }
        let sent = object.member("metadata");
        let id = resource.id(sent.text("namespace"), sent.text("name"));
        let agrees = |live: &Object| {
            ["uid", "resourceVersion"]
                .iter()
                .all(|field| !sent.has(field) || sent[field] == live.metadata()[field])
        };
        if !self.cluster.object(&id).is_some_and(agrees) {
            return false;
        }
        match verb {
            Verb::Bind => {
                self.edit(&id, |pod| pod["spec"]["nodeName"] = object["target"]["name"].clone());
            }
            Verb::Update | Verb::UpdateStatus => self.edit(&id, |live| *live = object),
            _ => self.delete(&id, verb == Verb::Delete),
        }
        true
    }

    /// Makes one plan or one write, of which every twentieth fails. Returns false if nothing is left.
    fn step(&mut self) -> bool {
        let keys: Vec<_> = self.due.iter().chain(self.running.keys()).collect();
        let Some(key) = self.rng.choice(keys).cloned() else {
            let Some((time, key)) = self.timers.pop_first() else { return false };
            self.now = self.now.max(time);
            return self.due.insert(key);
        };
        let Some(mut plan) = self.running.remove(&key) else {
            let plan = CONTROLLERS[key.1].plan(&self.cluster, &key.0, self.now, None);
            self.due.remove(&key);
            self.timers.extend(plan.wake.map(|time| (time, key.clone())));
            if !plan.writes.is_empty() {
                self.cluster.reserve(&key.0, &plan);
                self.running.insert(key, plan);
            }
            return true;
        };
        let write = plan.writes.remove(0);
        if self.rng.u8(..20) == 0 || !self.write(write) {
            plan.writes.retain(|write| write.verb == Verb::UpdateStatus);
            self.due.insert(key.clone());
        }
        if plan.writes.is_empty() {
            let waiting = self.cluster.release(&key.0, &plan);
            self.enqueue(waiting);
        } else {
            self.running.insert(key, plan);
        }
        true
    }

    fn run(&mut self, steps: usize, check: &impl Fn(&Self)) -> bool {
        (0..steps).all(|_| {
            check(self);
            self.step()
        })
    }

    /// Runs to the end, and checks that no controller was left out of a change.
    fn settle(&mut self, check: &impl Fn(&Self)) {
        assert!(!self.run(50_000, check), "no end: {:?}", self.running);
        let revision = self.revision;
        Resource::all().for_each(|resource| self.enqueue(self.cluster.ids(resource)));
        self.run(50_000, check);
        assert_eq!(self.revision, revision, "a settled cluster is written to");
    }

    /// Changes the image three times, mostly in the middle of a rollout and sometimes back.
    fn roll(&mut self, id: &Id, check: &impl Fn(&Self)) {
        self.settle(&|_| {});
        let (before, mut image) = (self.pods(|_| true), String::new());
        for _ in 0..3 {
            image = self.rng.u8(..3).to_string();
            self.edit(id, |object| {
                object["spec"]["template"]["spec"]["containers"][0].set("image", &*image);
            });
            let steps = self.rng.usize(..200);
            self.run(steps, check);
        }
        self.settle(check);
        assert_eq!(
            [self.pods(|_| true), self.pods(|pod| pod.is_ready() && image_of(pod) == image)],
            [before; 2]
        );
    }

    fn pods(&self, test: impl Fn(&Object) -> bool) -> i64 {
        count(self.cluster.list(Resource::Pod, ""), test)
    }

    fn ready(&self) -> i64 {
        self.pods(|pod| pod.is_active() && pod.is_ready())
    }

    fn status(&self, id: &Id) -> &Value {
        self.cluster.object(id).unwrap().status()
    }
}

fn image_of(pod: &Object) -> &str {
    pod.spec()["containers"][0].text("image")
}

#[test]
fn a_rolling_update_stays_within_its_surge_and_availability() {
    for seed in 0..SEEDS {
        let mut model = Model::new(seed);
        let (replicas, surge) = (model.rng.i64(1..7), model.rng.i64(0..3));
        let unavailable = model.rng.i64(i64::from(surge == 0)..3);
        let strategy =
            json!({ "rollingUpdate": { "maxSurge": surge, "maxUnavailable": unavailable } });
        let id = model.workload(
            Resource::Deployment,
            json!({ "replicas": replicas, "minReadySeconds": seed % 2, "strategy": strategy }),
        );
        model.create(Resource::Service, json!({ "metadata": { "namespace": "n", "name": "a" }, "spec": { "selector": { "app": "a" } } }));
        model.roll(&id, &|model| {
            assert!(model.pods(Object::is_active) <= replicas + surge, "seed {seed}");
            assert!(model.ready() >= replicas - unavailable, "seed {seed}");
        });
        assert_eq!(model.status(&id)["availableReplicas"], replicas, "seed {seed}");
        assert_eq!(
            conditions::find(model.status(&id), "Progressing")["reason"],
            "NewReplicaSetAvailable"
        );
    }
}

#[test]
fn recreate_never_runs_two_templates() {
    for seed in 0..SEEDS {
        let mut model = Model::new(seed);
        let id = model.workload(
            Resource::Deployment,
            json!({ "replicas": 3, "strategy": { "type": "Recreate" } }),
        );
        model.roll(&id, &|model| {
            let running = model.cluster.list(Resource::Pod, "").filter(|pod| !pod.has_ended);
            assert!(running.map(image_of).collect::<BTreeSet<_>>().len() <= 1, "seed {seed}");
        });
    }
}

#[test]
fn stateful_sets_and_daemon_sets_replace_one_pod_at_a_time() {
    for seed in 0..SEEDS {
        let mut model = Model::new(seed);
        let resource = if seed % 2 == 0 { Resource::StatefulSet } else { Resource::DaemonSet };
        let id = model.workload(resource, json!({ "replicas": 4 }));
        model.roll(&id, &|model| {
            assert!(model.ready() >= 3 && model.pods(|_| true) <= 4, "seed {seed}");
        });
    }
}

#[test]
fn a_job_counts_each_pod_once_although_ended_pods_are_deleted() {
    for seed in 0..SEEDS {
        let mut model = Model::new(seed);
        let id = model.workload(
            Resource::Job,
            json!({
                "completions": 5, "parallelism": 2,
                "completionMode": if seed % 2 == 0 { "Indexed" } else { "NonIndexed" },
                "template": { "spec": { "restartPolicy": "Never" } },
            }),
        );
        let mut seen = BTreeSet::new();
        while model.step() {
            assert!(model.pods(Object::is_active) <= 2, "seed {seed}");
            seen.extend(model.cluster.ids(Resource::Pod));
            let ended = model
                .cluster
                .list(Resource::Pod, "")
                .find(|pod| pod.has_ended && !pod.is_deleted)
                .map(|pod| pod.id.clone());
            if let Some(pod) = ended.filter(|_| model.rng.u8(..8) == 0) {
                model.delete(&pod, true);
            }
        }
        let status = model.status(&id);
        assert_eq!(
            (seen.len(), number(status, "succeeded"), number(status, "failed")),
            (5, 5, 0),
            "seed {seed}"
        );
        assert!(conditions::holds(status, "Complete"), "seed {seed}");
    }
}

#[test]
fn concurrent_bindings_never_overfill_a_node() {
    for seed in 0..SEEDS {
        let mut model = Model::new(seed);
        let containers =
            json!([{ "name": "c", "image": "0", "resources": { "requests": { "cpu": "15" } } }]);
        model.workload(
            Resource::ReplicaSet,
            json!({ "replicas": 10, "template": { "spec": { "containers": containers } } }),
        );
        model
            .settle(&|model| assert!(model.pods(|pod| pod.node() == "node-0") <= 2, "seed {seed}"));
        assert_eq!(model.ready(), 8, "seed {seed}");
    }
}
