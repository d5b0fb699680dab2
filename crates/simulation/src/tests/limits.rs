//! Tests that the simulation's memory and writes stay bounded for any spec and any admission
//! behaviour.

use std::process::Command;

use api::json::Fields;
use serde_json::{Value, json};

use super::{Admission, AdmissionRequest, ClusterModel};
use crate::cluster::object::{Object, number};
use crate::reconcile::bounds::{
    CREATED_PER_SECOND, ENDED_MAX, PLAN_MAX, max_units_per_owner, units,
};
use crate::reconcile::expected::STRAYS_MAX;
use crate::reconcile::{Memory, Refusal, Run, conditions};
use crate::steering::state;
use crate::{CONTROLLERS, Failure, Id, Millis, Resource, Verb};

const WORKLOADS: [Resource; 5] = [
    Resource::ReplicaSet,
    Resource::Deployment,
    Resource::StatefulSet,
    Resource::DaemonSet,
    Resource::Job,
];

const CONTROLLER_LABELS: [&str; 7] = [
    "pod-template-hash",
    "controller-revision-hash",
    "controller.kubernetes.io/hash",
    "pod-template-generation",
    "statefulset.kubernetes.io/pod-name",
    "apps.kubernetes.io/pod-index",
    "batch.kubernetes.io/job-completion-index",
];

const ADMISSIONS: [(&str, Admission); 17] = [
    ("none", |_| true),
    ("a quota", |it| !creates(it, Resource::Pod) || it.pods < 3),
    ("no creation", |it| it.verb != Verb::Create),
    ("no binding", |it| it.verb != Verb::Bind),
    ("no volume", |it| !creates(it, Resource::Volume)),
    ("no update", |it| it.verb != Verb::Update),
    ("no status", |it| it.verb != Verb::UpdateStatus),
    ("no deletion", |it| it.verb != Verb::Delete),
    ("pod labels", |it| {
        !creates(it, Resource::Pod) || set_metadata(it, "labels", json!({ "app": "b" }))
    }),
    ("labels", |it| it.verb != Verb::Create || set_metadata(it, "labels", json!({ "app": "a" }))),
    ("labels but in dry runs", |it| {
        it.verb != Verb::Create || it.is_dry_run || set_metadata(it, "labels", json!({}))
    }),
    ("owners", |it| !is_create_or_update(it) || set_metadata(it, "ownerReferences", json!([]))),
    ("names", |it| {
        it.verb != Verb::Create || set_metadata(it, "name", format!("x{}", it.stamp).into())
    }),
    ("finalizers and annotations", |it| {
        !creates(it, Resource::Pod)
            || (set_metadata(it, "finalizers", json!([]))
                && set_metadata(it, "annotations", json!({})))
    }),
    ("a stamp", |it| {
        if is_create_or_update(it) {
            it.object["metadata"]["labels"]["stamp"] = it.stamp.to_string().into();
        }
        true
    }),
    ("specs", |it| {
        let spec = it.object.ensure("spec");
        match (it.verb, it.resource) {
            (Verb::Create, Resource::Pod) => spec.set("restartPolicy", "Never"),
            (Verb::Create, Resource::Volume) => spec["claimRef"].set("uid", "other"),
            _ => {}
        }
        true
    }),
    ("placement", |it| {
        match it.verb {
            Verb::Bind => it.object["target"].set("name", "node-0"),
            _ if creates(it, Resource::Pod) && it.pods % 2 == 1 => {
                it.object["spec"].set("affinity", json!({}));
            }
            _ => {}
        }
        true
    }),
];

fn creates(request: &AdmissionRequest<'_>, resource: Resource) -> bool {
    (request.verb, request.resource) == (Verb::Create, resource)
}

fn is_create_or_update(request: &AdmissionRequest<'_>) -> bool {
    matches!(request.verb, Verb::Create | Verb::Update)
}

fn set_metadata(request: &mut AdmissionRequest<'_>, field: &str, value: Value) -> bool {
    request.object["metadata"].set(field, value);
    true
}

/// Looks up a mock admission plugin by name.
fn admission(name: &str) -> Admission {
    ADMISSIONS.iter().find(|row| row.0 == name).unwrap().1
}

fn claim() -> Value {
    json!({
        "storageClassName": "class", "accessModes": ["ReadWriteOnce"],
        "resources": { "requests": { "storage": "1Gi" } },
    })
}

impl ClusterModel {
    pub(super) fn add(&mut self, resource: Resource, name: &str, spec: &Value) -> Id {
        let metadata = json!({ "namespace": "n", "name": name });
        self.create(resource, json!({ "metadata": metadata, "spec": spec }));
        resource.id("n", name)
    }

    pub(super) fn add_class(&mut self, provisioner: &str, mode: &str) {
        let metadata = json!({ "name": "class" });
        let class =
            json!({ "metadata": metadata, "provisioner": provisioner, "volumeBindingMode": mode });
        self.create(Resource::StorageClass, class);
    }

    /// Creates a workload with random, extreme settings. Also creates a claim, a Service and a
    /// PodDisruptionBudget, so that the other controllers have work.
    fn add_random_workload(&mut self, resource: Resource) {
        let rng = &mut self.rng;
        let [replicas, parallelism] = [(); 2].map(|()| rng.choice([1, 5, i32::MAX]));
        let padding = "x".repeat(rng.choice([0, 30_000, 30_000, 160_000]).unwrap());
        let mut spec = json!({
            "replicas": replicas,
            "podManagementPolicy": rng.choice(["OrderedReady", "Parallel"]),
            "template": { "spec": { "containers": [{ "name": "c", "args": [padding] }] } },
        });

        if resource == Resource::Job {
            spec.set("parallelism", parallelism);
            spec.set("completions", replicas);
            spec.set("completionMode", rng.choice(["Indexed", "NonIndexed"]));
            spec["template"]["spec"].set("restartPolicy", "Never");
        }

        let template =
            |index| json!({ "metadata": { "name": format!("d{index}") }, "spec": claim() });
        let templates = (0..rng.choice([0, 1, 3, 200]).unwrap()).map(template);
        spec.set("volumeClaimTemplates", Value::from_iter(templates));

        let label = rng.choice(CONTROLLER_LABELS).unwrap();
        match rng.u8(..10) {
            0 => spec["selector"]["matchLabels"][label] = "x".into(),
            1 => {
                spec["selector"]["matchExpressions"] =
                    json!([{ "key": label, "operator": "DoesNotExist" }]);
            }
            2 => spec["template"]["metadata"]["finalizers"] = json!(["example.com/hold"]),
            3 => spec["template"]["metadata"]["annotations"][state::ANNOTATION] = "unready".into(),
            4 | 5 => {
                spec["template"]["spec"]["volumes"] =
                    json!([{ "name": "v", "persistentVolumeClaim": { "claimName": "shared" } }]);
            }
            6 => {
                spec["template"]["spec"]["containers"][0]["ports"] =
                    json!([{ "containerPort": 80, "hostPort": 80 }]);
            }
            _ => {}
        }

        let mode = rng.choice(["Immediate", "WaitForFirstConsumer"]).unwrap();
        self.add_class("example.com", mode);
        self.add(Resource::Claim, "shared", &claim());
        let service = json!({ "type": "LoadBalancer", "selector": { "app": "a" }, "ports": [{ "port": 80 }] });
        self.add(Resource::Service, "a", &service);
        self.add(Resource::Budget, "a", &json!({ "selector": {}, "minAvailable": 1 }));
        self.add_workload(resource, spec);
    }

    /// Runs until `duration` has passed, or no work is left.
    pub(super) fn run_for(&mut self, duration: Millis, check: &impl Fn(&Self)) {
        let end = self.now + duration;
        for step in 0.. {
            assert!(step < 300_000, "time stands still: {:?}", self.running.keys());
            let is_busy = self.may_fit || !self.due.is_empty() || !self.running.is_empty();
            if step % 50 == 0 || !is_busy {
                check(self);
            }
            if !is_busy && self.timers.values().all(|time| *time > end) {
                break;
            }
            self.step();
        }
        self.now = end;
    }

    fn size(&self, resources: &[Resource]) -> usize {
        resources.iter().flat_map(|it| self.cluster.list(*it, "")).map(Object::units).sum()
    }

    /// Whether a Job with a huge `completions` is running. Only then may the controllers keep
    /// writing.
    fn has_endless_job(&self) -> bool {
        self.cluster.list(Resource::Job, "").any(|job| number(job.spec(), "completions") > 1000)
            && self.count_pods(|pod| pod.has_ended) > 0
    }
}

/// Runs the calling test again in a process with limited memory. Returns true in that process.
fn rerun_with_memory_limit(test: &str) -> bool {
    const MARK: &str = "SIMULATION_TEST_MEMORY_IS_LIMITED";
    if std::env::var_os(MARK).is_some() {
        return true;
    }
    let output = Command::new("sh")
        .args(["-c", r#"ulimit -d 262144; exec "$0" --include-ignored --exact "$1""#])
        .arg(std::env::current_exe().unwrap())
        .arg(format!("tests::limits::{test}"))
        .env(MARK, "1")
        .output()
        .unwrap();
    let [out, error] = [&output.stdout, &output.stderr].map(|text| String::from_utf8_lossy(text));
    assert!(output.status.success() && out.contains(" 1 passed"), "{out}{error}");
    false
}

#[test]
#[ignore = "slow: simulates every workload under every kind of admission"]
fn any_workload_stays_within_the_bounds_and_comes_to_rest() {
    if !rerun_with_memory_limit("any_workload_stays_within_the_bounds_and_comes_to_rest") {
        return;
    }

    let rounds = std::env::var("SIMULATION_ROUNDS").map_or(1, |rounds| rounds.parse().unwrap());
    let pairs = WORKLOADS.iter().flat_map(|kind| ADMISSIONS.iter().map(move |row| (*kind, row)));
    for ((resource, (name, admission)), seed) in (0..rounds).flat_map(|_| pairs.clone()).zip(0..) {
        println!("seed {seed}: {resource:?}, admission: {name}");
        let mut model = ClusterModel::new(seed);
        model.admission = *admission;
        model.add_random_workload(resource);

        let room = max_units_per_owner(&model.cluster);
        let start = model.now;
        // Allow for overshoot: a large pod here has about 16 size units, and admission may orphan
        // up to `STRAYS_MAX` objects both before and after the restart.
        let slack = 16 * (1 + 2 * STRAYS_MAX);
        let check = |model: &ClusterModel| {
            assert!(model.size(&[Resource::Pod, Resource::Claim]) <= room + slack);
            assert!(model.size(&Vec::from_iter(Resource::all())) <= 2 * (room + slack));
            let seconds = usize::try_from(model.now - start).unwrap() / 1000 + 1;
            assert!(model.created <= 2 * (room + slack) + CREATED_PER_SECOND * seconds);
        };

        for _ in 0..2 {
            model.run_for(3000, &check);
            if !model.has_endless_job() {
                model.run_for(60_000, &check);
                let revision = model.revision;
                model.run_for(30_000, &check);
                assert_eq!(model.revision, revision, "it does not rest");
            }
            model.restart();
        }
    }
}

#[test]
fn the_create_batch_size_doubles_and_drops_to_one_after_a_rejection() {
    let mut model = ClusterModel::new(0);
    let id = model.add_workload(Resource::ReplicaSet, json!({ "replicas": 500 }));
    let controller = CONTROLLERS.iter().find(|it| it.is_named("replicaset")).unwrap();
    let failure = Failure { verb: Verb::Create, message: String::new() };
    let batches = [None, None, None, None, Some(&failure)].map(|failure| {
        let mut writes =
            controller.plan(&model.cluster, &id, model.now, failure, None, usize::MAX).writes;
        writes.retain(|write| write.verb == Verb::Create);
        writes.into_iter().map(|write| model.create(Resource::Pod, write.object)).count()
    });
    assert_eq!(batches, [1, 2, 4, PLAN_MAX, 1]);
}

#[test]
fn a_workload_stops_at_the_pod_limit_with_a_warning_and_can_scale_down() {
    for resource in [Resource::ReplicaSet, Resource::StatefulSet] {
        let mut model = ClusterModel::new(0);
        let containers = json!([{ "name": "c", "args": ["x".repeat(100_000)] }]);
        let spec =
            json!({ "replicas": i32::MAX, "template": { "spec": { "containers": containers } } });
        assert_eq!(units(&spec), 10);
        let id = model.add_workload(resource, spec);
        model.settle(&|_| {});
        assert_eq!(
            model.cluster.ids(Resource::Pod).len(),
            max_units_per_owner(&model.cluster).div_ceil(10)
        );
        let controller = CONTROLLERS.iter().find(|it| it.resource == resource).unwrap();
        let plan = controller.plan(&model.cluster, &id, model.now, None, None, usize::MAX);
        assert_eq!(Vec::from_iter(plan.warnings.iter().map(|it| it.reason)), ["SimulationLimit"]);
        model.edit(&id, |set| set["spec"].set("replicas", 2));
        model.settle(&|_| {});
        assert_eq!([model.count_pods(|_| true), model.ready_pods()], [2, 2]);
    }
}

#[test]
fn a_job_over_the_pod_limit_is_rate_limited_and_keeps_few_ended_pods() {
    for mode in ["Indexed", "NonIndexed"] {
        let mut model = ClusterModel::new(0);
        let start = model.now;
        let completions = max_units_per_owner(&model.cluster) + 5 * CREATED_PER_SECOND;
        let spec = json!({
            "completions": completions, "parallelism": 2, "completionMode": mode,
            "template": { "spec": { "restartPolicy": "Never" } },
        });
        let id = model.add_workload(Resource::Job, spec);
        model.settle(&|model| assert!(model.cluster.ids(Resource::Pod).len() <= ENDED_MAX + 6));
        assert!(conditions::is_true(model.status(&id), "Complete"));
        assert_eq!(model.status(&id)["succeeded"], completions);
        assert_eq!(model.created, completions);
        assert!((4000..7000).contains(&(model.now - start)), "{}", model.now - start);
    }
}

#[test]
fn a_job_within_the_pod_limit_keeps_all_its_ended_pods() {
    let mut model = ClusterModel::new(0);
    let completions = max_units_per_owner(&model.cluster);
    let template = json!({ "spec": { "restartPolicy": "Never" } });
    let spec = json!({ "completions": completions, "parallelism": 4, "template": template });
    let id = model.add_workload(Resource::Job, spec);
    model.settle(&|_| {});
    assert!(conditions::is_true(model.status(&id), "Complete"));
    assert_eq!(model.cluster.ids(Resource::Pod).len(), completions);
}

#[test]
fn a_job_counts_each_deleted_pod_once_across_server_restarts() {
    for (seed, mode) in (0..).zip(["Indexed", "NonIndexed"]) {
        let mut model = ClusterModel::new(seed);
        let completions = max_units_per_owner(&model.cluster) + 1;
        let spec = json!({
            "completions": completions, "parallelism": 4, "completionMode": mode,
            "template": { "spec": { "restartPolicy": "Never" } },
        });
        let id = model.add_workload(Resource::Job, spec);
        for _ in 0..30 {
            model.run(150, &|_| {});
            model.restart();
        }
        model.settle(&|_| {});
        let counts = ["succeeded", "failed"].map(|field| number(model.status(&id), field));
        assert_eq!(counts, [i64::try_from(completions).unwrap(), 0]);
        assert_eq!(model.created, completions);
        assert!(model.cluster.ids(Resource::Pod).len() < completions / 2);
    }
}

#[test]
fn the_pod_limit_per_owner_grows_with_the_number_of_nodes() {
    let mut model = ClusterModel::new(0);
    let least = max_units_per_owner(&model.cluster);
    for index in 4..100 {
        model.create(
            Resource::Node,
            crate::new_node(&format!("node-{index}"), index, model.cluster.features, 0),
        );
    }
    assert_eq!(max_units_per_owner(&model.cluster) * 5000, least * 100 * 110);
}

#[test]
fn a_long_rejection_message_is_truncated() {
    let mut model = ClusterModel::new(0);
    let id = model.add_workload(Resource::ReplicaSet, json!({ "replicas": 1 }));
    let controller = CONTROLLERS.iter().find(|it| it.is_named("replicaset")).unwrap();
    let mut run = Run::new(controller, &model.cluster, &id, Memory::default(), model.now);
    let step = run.next_step().unwrap();
    run.record(step, Err(Refusal::Rejected("é".repeat(1 << 20))), model.now);
    assert_eq!(run.events[0].message, format!("Error creating: {}", "é".repeat(4096)));
}

#[test]
fn a_replica_set_reports_labels_mutated_by_admission_and_recovers_afterwards() {
    let mut model = ClusterModel::new(0);
    model.admission = admission("pod labels");
    let id = model.add_workload(Resource::ReplicaSet, json!({ "replicas": 3 }));
    model.run_for(60_000, &|_| {});
    assert_eq!(model.count_pods(|_| true), 1);
    assert_eq!(
        conditions::find(model.status(&id), "ReplicaFailure")["message"],
        "admission changes the Pod's labels so that it does not match"
    );
    model.admission = admission("none");
    model.settle(&|_| {});
    assert_eq!(model.status(&id)["readyReplicas"], 3);
    assert!(!conditions::is_true(model.status(&id), "ReplicaFailure"));
}

#[test]
fn a_workload_that_selects_on_the_revision_hash_label_creates_nothing() {
    for (resource, label) in [
        (Resource::Deployment, "pod-template-hash"),
        (Resource::DaemonSet, "controller-revision-hash"),
        (Resource::StatefulSet, "controller.kubernetes.io/hash"),
    ] {
        let mut model = ClusterModel::new(0);
        model.add_workload(resource, json!({ "selector": { "matchLabels": { label: "x" } } }));
        model.run_for(60_000, &|_| {});
        assert_eq!(model.created, 0, "{resource:?}");
    }
}

#[test]
fn pods_for_different_nodes_do_not_fight_over_a_claim() {
    let mut model = ClusterModel::new(0);
    model.admission = admission("no volume");
    model.add_class("example.com", "WaitForFirstConsumer");
    model.add(Resource::Claim, "shared", &claim());
    let volumes = json!([{ "name": "v", "persistentVolumeClaim": { "claimName": "shared" } }]);
    model.add_workload(
        Resource::DaemonSet,
        json!({ "template": { "spec": { "volumes": volumes } } }),
    );
    model.run_for(60_000, &|model| assert!(model.revision < 50));
    model.admission = admission("none");
    model.settle(&|_| {});
    assert_eq!(model.ready_pods(), 4);
}

#[test]
fn pods_that_compete_for_nodes_back_off_when_bindings_are_rejected() {
    let mut model = ClusterModel::new(0);
    model.admission = admission("no binding");
    let containers = json!([{ "name": "c", "ports": [{ "containerPort": 80, "hostPort": 80 }] }]);
    let spec = json!({ "replicas": 30, "template": { "spec": { "containers": containers } } });
    model.add_workload(Resource::ReplicaSet, spec);
    model.run_for(30_000, &|_| {});
    // With back-off, each pod is retried only every ten seconds, which takes a few steps. So 200
    // steps must advance the clock by several seconds.
    let start = model.now;
    model.run(200, &|_| {});
    assert!(model.now - start > 5000);
    model.admission = admission("none");
    model.run_for(30_000, &|_| {});
    assert_eq!(model.ready_pods(), 4);
}

#[test]
fn a_claim_moves_to_another_node_if_its_selected_node_has_no_free_volume() {
    for seed in 0..20 {
        let mut model = ClusterModel::new(seed);
        model.add_class("kubernetes.io/no-provisioner", "WaitForFirstConsumer");
        for node in model.cluster.ids(Resource::Node) {
            let field = json!({ "key": "metadata.name", "operator": "In", "values": [*node.name] });
            let mut spec = claim();
            spec["capacity"]["storage"] = "1Gi".into();
            spec["nodeAffinity"]["required"]["nodeSelectorTerms"] =
                json!([{ "matchFields": [field] }]);
            model.create(
                Resource::Volume,
                json!({ "metadata": { "name": *node.name }, "spec": spec }),
            );
        }
        let templates = json!([{ "metadata": { "name": "disk" }, "spec": claim() }]);
        let spec = json!({ "replicas": 4, "podManagementPolicy": "Parallel", "volumeClaimTemplates": templates });
        model.add_workload(Resource::StatefulSet, spec);
        model.settle(&|_| {});
        assert_eq!(model.ready_pods(), 4, "seed {seed}");
    }
}

#[test]
fn a_copied_provisioner_annotation_does_not_override_the_storage_class() {
    for (provisioner, mode, by) in [
        ("kubernetes.io/no-provisioner", "Immediate", None),
        ("copied.example.com", "WaitForFirstConsumer", None),
        ("own.example.com", "Immediate", Some("own.example.com")),
    ] {
        let mut model = ClusterModel::new(0);
        model.add_class(provisioner, mode);
        let id = model.add(Resource::Claim, "copy", &claim());
        model.edit(&id, |claim| {
            claim["metadata"]["annotations"]["volume.kubernetes.io/storage-provisioner"] =
                "copied.example.com".into();
        });
        model.settle(&|_| {});
        let volume = model.cluster.list(Resource::Volume, "").next();
        assert_eq!(volume.and_then(|it| it.annotation("pv.kubernetes.io/provisioned-by")), by);
    }
}
