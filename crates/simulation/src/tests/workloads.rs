//! Tests that the workload controllers keep their invariants however their steps interleave.

use std::collections::BTreeSet;

use api::json::Fields;
use features::{Features, Gate, Release};
use serde_json::json;

use super::ClusterModel;
use crate::cluster::object::{Object, number};
use crate::reconcile::conditions;
use crate::{CONTROLLERS, Id, Resource, new_node};

const SEEDS: u64 = 60;

impl ClusterModel {
    pub(super) fn set_image(&mut self, id: &Id, image: &str) {
        self.edit(id, |it| it["spec"]["template"]["spec"]["containers"][0].set("image", image));
    }

    /// Sets a random image three times, often during a rollout and sometimes as a rollback. Then
    /// asserts that all pods are ready with the last image.
    fn roll_out_random_images(&mut self, id: &Id, check: &impl Fn(&Self)) {
        self.settle(&|_| {});
        let before = self.count_pods(|_| true);
        let mut image = String::new();
        for _ in 0..3 {
            image = self.rng.u8(..3).to_string();
            self.set_image(id, &image);
            let steps = self.rng.usize(..200);
            self.run(steps, check);
        }
        self.settle(check);
        assert_eq!(
            [
                self.count_pods(|_| true),
                self.count_pods(|pod| pod.is_ready() && image_of(pod) == image)
            ],
            [before; 2]
        );
    }
}

fn image_of(pod: &Object) -> &str {
    pod.spec()["containers"][0].text("image")
}

#[test]
#[ignore = "slow: simulates many random rollouts"]
fn a_rolling_update_stays_within_its_surge_and_availability() {
    for seed in 0..SEEDS {
        let mut model = ClusterModel::new(seed);
        let replicas = model.rng.i64(1..7);
        let surge = model.rng.i64(0..3);
        let unavailable = model.rng.i64(i64::from(surge == 0)..3);
        let strategy =
            json!({ "rollingUpdate": { "maxSurge": surge, "maxUnavailable": unavailable } });
        let id = model.add_workload(
            Resource::Deployment,
            json!({ "replicas": replicas, "minReadySeconds": seed % 2, "strategy": strategy }),
        );
        model.create(Resource::Service, json!({ "metadata": { "namespace": "n", "name": "a" }, "spec": { "selector": { "app": "a" } } }));
        model.roll_out_random_images(&id, &|model| {
            assert!(model.count_pods(Object::is_active) <= replicas + surge, "seed {seed}");
            assert!(model.ready_pods() >= replicas - unavailable, "seed {seed}");
        });
        assert_eq!(model.status(&id)["availableReplicas"], replicas, "seed {seed}");
        assert_eq!(
            conditions::find(model.status(&id), "Progressing")["reason"],
            "NewReplicaSetAvailable"
        );
    }
}

#[test]
fn scaling_during_a_rollout_keeps_the_proportions_and_the_surge() {
    for (seed, replicas, is_paused, expected) in [
        (0, 15, false, [11, 7]),
        (1, 30, false, [20, 13]),
        (2, 5, true, [5, 3]),
        (3, 0, true, [0, 0]),
    ] {
        let mut model = ClusterModel::new(seed);
        model.cluster.rules = "image-error if image~bad".parse().unwrap();
        let strategy = json!({ "rollingUpdate": { "maxSurge": 3, "maxUnavailable": 2 } });
        let spec = json!({ "replicas": 10, "strategy": strategy });
        let id = model.add_workload(Resource::Deployment, spec);
        let counts = |model: &ClusterModel| {
            ["0", "bad"].map(|it| model.count_pods(|pod| image_of(pod) == it))
        };

        model.settle(&|_| ());
        model.set_image(&id, "bad");
        model.settle(&|_| ());
        assert_eq!(counts(&model), [8, 5]);

        model.edit(&id, |it| {
            it["spec"].set("replicas", replicas);
            it["spec"].set("paused", is_paused);
        });
        model.settle(&|_| ());
        assert_eq!(counts(&model), expected, "{replicas}");
    }
}

#[test]
fn the_recreate_strategy_never_runs_old_and_new_pods_together() {
    for seed in 0..SEEDS {
        let mut model = ClusterModel::new(seed);
        let id = model.add_workload(
            Resource::Deployment,
            json!({ "replicas": 3, "strategy": { "type": "Recreate" } }),
        );
        model.roll_out_random_images(&id, &|model| {
            let running = model.cluster.list(Resource::Pod, "").filter(|pod| !pod.has_ended);
            assert!(running.map(image_of).collect::<BTreeSet<_>>().len() <= 1, "seed {seed}");
        });
    }
}

#[test]
fn stateful_sets_and_daemon_sets_replace_one_pod_at_a_time() {
    for seed in 0..SEEDS {
        let mut model = ClusterModel::new(seed);
        let resource = if seed % 2 == 0 { Resource::StatefulSet } else { Resource::DaemonSet };
        let id = model.add_workload(resource, json!({ "replicas": 4 }));
        model.roll_out_random_images(&id, &|model| {
            assert!(model.ready_pods() >= 3 && model.count_pods(|_| true) <= 4, "seed {seed}");
        });
    }
}

#[test]
fn a_surging_daemon_set_keeps_each_pod_until_its_successor_is_available() {
    for seed in 0..12 {
        let mut model = ClusterModel::new(seed);
        model.cluster.rules = "image-error if image~bad*".parse().unwrap();
        let (surge, extra) = if seed % 3 == 0 { (json!("30%"), 2) } else { (json!(1), 1) };
        let strategy = json!({ "rollingUpdate": { "maxSurge": surge, "maxUnavailable": 0 } });
        let spec = json!({ "minReadySeconds": seed % 2, "updateStrategy": strategy });
        let id = model.add_workload(Resource::DaemonSet, spec);
        model.settle(&|_| ());

        let check = |model: &ClusterModel| {
            assert!(model.ready_pods() >= 4, "seed {seed}");
            assert!(model.count_pods(Object::is_active) <= 4 + extra, "seed {seed}");
        };

        for image in ["bad", "bad-too"] {
            model.set_image(&id, image);
            model.settle(&check);
            assert_eq!(model.count_pods(|pod| image_of(pod) == image), extra, "seed {seed}");
            let counts = ["currentNumberScheduled", "numberAvailable", "updatedNumberScheduled"];
            assert_eq!(counts.map(|it| number(model.status(&id), it)), [4, 4, 0], "seed {seed}");
        }

        model.set_image(&id, "0");
        model.settle(&check);
        assert_eq!(model.count_pods(|_| true), 4, "seed {seed}");
        model.roll_out_random_images(&id, &check);
    }
}

#[test]
fn a_surge_replaces_all_pods_that_are_not_ready() {
    let mut model = ClusterModel::new(0);
    model.cluster.rules = "unready".parse().unwrap();
    let strategy = json!({ "rollingUpdate": { "maxSurge": 1, "maxUnavailable": 0 } });
    let id = model.add_workload(Resource::DaemonSet, json!({ "updateStrategy": strategy }));
    model.settle(&|_| ());
    model.set_image(&id, "1");
    model.settle(&|_| ());
    assert_eq!([model.count_pods(|_| true), model.count_pods(|pod| image_of(pod) == "1")], [4, 4]);
}

#[test]
fn a_pod_that_is_down_counts_against_max_unavailable_of_a_stateful_set() {
    for (limit, ready) in [(json!(1), 3), (json!("70%"), 2), (json!(3), 1)] {
        let mut model = ClusterModel::new(0);
        model.cluster.rules =
            "unready if apps.kubernetes.io/pod-index=0; unready if image~bad".parse().unwrap();
        let spec = json!({
            "replicas": 4, "podManagementPolicy": "Parallel",
            "updateStrategy": { "rollingUpdate": { "maxUnavailable": limit } },
        });
        let id = model.add_workload(Resource::StatefulSet, spec);
        model.settle(&|_| ());
        model.set_image(&id, "bad");
        model.settle(&|_| ());
        assert_eq!(
            [model.ready_pods(), model.count_pods(|pod| image_of(pod) == "0")],
            [ready; 2],
            "{limit}"
        );
    }
}

#[test]
fn before_1_37_max_unavailable_also_limits_replacing_unavailable_pods() {
    for (release, replaced) in [(Release::all().next().unwrap(), 0), (Release::LATEST, 2)] {
        let mut model = ClusterModel::new(0);
        model.cluster.features = Features::of(release).with(Gate::MaxUnavailableStatefulSet, true);
        model.cluster.rules = "unready".parse().unwrap();
        let spec = json!({ "replicas": 2, "podManagementPolicy": "Parallel" });
        let id = model.add_workload(Resource::StatefulSet, spec);
        model.settle(&|_| ());
        model.set_image(&id, "1");
        model.settle(&|_| ());
        assert_eq!(model.count_pods(|pod| image_of(pod) == "1"), replaced, "{release}");
    }
}

#[test]
fn the_pods_of_a_deleted_node_survive_if_it_returns_quickly() {
    for (resource, left) in [(Resource::ReplicaSet, 4), (Resource::DaemonSet, 3)] {
        let mut model = ClusterModel::new(0);
        model.add_workload(resource, json!({ "replicas": 4 }));
        model.settle(&|_| ());
        let node = Resource::Node.id("", "node-0");
        let pods = model.cluster.ids(Resource::Pod);
        model.delete(&node, false);
        while !model.due.is_empty() || !model.running.is_empty() {
            model.step();
        }
        model.now += 2_000;
        model.create(Resource::Node, new_node("node-0", 0, model.cluster.features, model.now));
        model.settle(&|_| ());
        assert_eq!(model.cluster.ids(Resource::Pod), pods);

        let deadline = model.now + 3_000;
        model.delete(&node, false);
        model.settle(&|model| assert!(model.now >= deadline || model.ready_pods() == 4));
        assert_eq!([model.count_pods(|pod| pod.node() == "node-0"), model.ready_pods()], [0, left]);
    }
}

#[test]
fn the_recreate_strategy_of_a_stateful_set_gives_a_warning() {
    for (strategy, expected) in [("Recreate", 1), ("OnDelete", 0)] {
        let mut model = ClusterModel::new(0);
        let spec = json!({ "updateStrategy": { "type": strategy } });
        let id = model.add_workload(Resource::StatefulSet, spec);
        model.settle(&|_| ());
        let controller = CONTROLLERS.iter().find(|it| it.is_named("statefulset")).unwrap();
        let warnings =
            controller.plan(&model.cluster, &id, model.now, None, None, usize::MAX).warnings;
        assert_eq!(warnings.iter().filter(|it| it.reason == "NotSimulated").count(), expected);
    }
}

#[test]
fn a_job_counts_each_pod_once_although_ended_pods_are_deleted() {
    for seed in 0..SEEDS {
        let mut model = ClusterModel::new(seed);
        let id = model.add_workload(
            Resource::Job,
            json!({
                "completions": 5, "parallelism": 2,
                "completionMode": if seed % 2 == 0 { "Indexed" } else { "NonIndexed" },
                "template": { "spec": { "restartPolicy": "Never" } },
            }),
        );

        let mut seen = BTreeSet::new();
        while model.step() {
            assert!(model.count_pods(Object::is_active) <= 2, "seed {seed}");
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
        assert!(conditions::is_true(status, "Complete"), "seed {seed}");
    }
}

#[test]
fn concurrent_bindings_never_overfill_a_node() {
    for seed in 0..SEEDS {
        let mut model = ClusterModel::new(seed);
        let containers =
            json!([{ "name": "c", "image": "0", "resources": { "requests": { "cpu": "15" } } }]);
        model.add_workload(
            Resource::ReplicaSet,
            json!({ "replicas": 10, "template": { "spec": { "containers": containers } } }),
        );
        model.settle(&|model| {
            assert!(model.count_pods(|pod| pod.node() == "node-0") <= 2, "seed {seed}");
        });
        assert_eq!(model.ready_pods(), 8, "seed {seed}");
    }
}

#[test]
fn per_index_retry_counts_survive_pod_deletions_and_server_restarts() {
    for seed in 0..SEEDS {
        let mut model = ClusterModel::new(seed);
        model.cluster.rules =
            "exit 1 if batch.kubernetes.io/job-completion-index!=1".parse().unwrap();
        let spec = json!({
            "completions": 3, "parallelism": 2, "completionMode": "Indexed", "backoffLimitPerIndex": 2,
            "template": { "spec": { "restartPolicy": "Never" } },
        });
        let id = model.add_workload(Resource::Job, spec);

        while model.step() {
            let ended =
                model.cluster.list(Resource::Pod, "").find(|it| it.has_ended && !it.is_deleted);
            match (model.rng.u8(..100), ended.map(|pod| pod.id.clone())) {
                (0, _) => model.restart(),
                (..20, Some(pod)) => model.delete(&pod, true),
                _ => {}
            }
        }

        let status = model.status(&id);
        assert_eq!((model.created, number(status, "failed")), (7, 6), "seed {seed}");
        assert_eq!([&status["failedIndexes"], &status["completedIndexes"]], ["0,2", "1"]);
        assert_eq!(conditions::find(status, "Failed")["reason"], "FailedIndexes");
    }
}

#[test]
fn a_rollout_removes_the_daemon_from_a_node_that_it_no_longer_tolerates() {
    let surge = json!({ "rollingUpdate": { "maxSurge": 1, "maxUnavailable": 0 } });
    for (strategy, left) in [(json!({}), 2), (surge, 2), (json!({ "type": "OnDelete" }), 4)] {
        let mut model = ClusterModel::new(0);
        let id = model.add_workload(Resource::DaemonSet, json!({ "updateStrategy": strategy }));
        model.settle(&|_| ());
        for node in ["node-0", "node-2"] {
            let taints = json!([{ "key": "dedicated", "effect": "NoSchedule" }]);
            model.edit(&Resource::Node.id("", node), |it| it["spec"]["taints"] = taints);
        }
        model.settle(&|_| ());
        assert_eq!(model.ready_pods(), 4, "{strategy}");

        model.set_image(&id, "1");
        model.settle(&|model| assert!(model.ready_pods() >= 1));
        assert_eq!(model.count_pods(|_| true), left, "{strategy}");
        assert_eq!(number(model.status(&id), "numberMisscheduled"), left - 2, "{strategy}");
    }
}

#[test]
fn since_1_37_an_update_with_on_delete_finishes() {
    for (release, finishes) in [(Release::all().next().unwrap(), false), (Release::LATEST, true)] {
        let mut model = ClusterModel::new(0);
        model.cluster.features = Features::of(release);
        let spec = json!({ "replicas": 2, "updateStrategy": { "type": "OnDelete" } });
        let id = model.add_workload(Resource::StatefulSet, spec);
        model.settle(&|_| ());
        model.set_image(&id, "1");
        for (pod, is_finished) in [("a-0", false), ("a-1", finishes)] {
            model.settle(&|_| ());
            model.delete(&Resource::Pod.id("n", pod), true);
            model.settle(&|_| ());
            let status = model.status(&id);
            assert_eq!(status["currentRevision"] == status["updateRevision"], is_finished);
        }
    }
}
