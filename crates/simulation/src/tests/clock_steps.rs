//! The simulation goes on after the clock has stepped back.

use api::json::Fields;
use serde_json::{Value, json};

use super::ClusterModel;
use crate::cluster::object::number;
use crate::nodes::node::LEASES;
use crate::reconcile::{Memory, Run};
use crate::{CONTROLLERS, Id, Millis, Program, Resource, time};

const HOUR: Millis = 3_600_000;

impl ClusterModel {
    /// Steps the clock back by an hour. Timers run on the monotonic clock, so they move with it.
    fn step_back(&mut self) {
        self.now -= HOUR;
        self.timers.values_mut().for_each(|time| *time -= HOUR);
    }

    fn pod_in_state(state: &str, restart_policy: &str) -> (Self, Id) {
        let mut model = Self::new(1);
        model.cluster.rules = state.parse().unwrap();
        let spec = json!({ "restartPolicy": restart_policy, "containers": [{ "name": "c" }] });
        let id = model.add(Resource::Pod, "a", &spec);
        model.wait(1000);
        (model, id)
    }
}

#[test]
fn a_workload_is_scaled_and_its_pods_become_available() {
    let mut model = ClusterModel::new(1);
    let spec = json!({ "replicas": 2, "minReadySeconds": 5 });
    let id = model.add_workload(Resource::ReplicaSet, spec);
    model.wait(1000);
    model.step_back();
    model.edit(&id, |set| set["spec"].set("replicas", 3));
    model.wait(10_000);
    assert_eq!(model.status(&id)["availableReplicas"], 3);
}

#[test]
fn an_owner_that_has_just_created_a_pod_may_replace_it() {
    let mut model = ClusterModel::new(1);
    model.has_conflicts = false;
    let id = model.add_workload(Resource::ReplicaSet, json!({ "replicas": 1 }));
    model.wait(0);
    let pod = model.cluster.ids(Resource::Pod).remove(0);
    model.step_back();
    model.delete(&pod, false);
    model.wait(1000);
    assert!(model.cluster.object(&pod).is_none());
    assert_eq!(model.status(&id)["readyReplicas"], 1);
}

#[test]
fn timed_states_end_also_after_a_restart() {
    for (state, path, expected) in [
        ("ready for 5s then exit 0", "/phase", "Succeeded"),
        ("image-error for 5s then ready", "/phase", "Running"),
        ("image-error", "/containerStatuses/0/state/waiting/reason", "ImagePullBackOff"),
    ] {
        for restarts in [false, true] {
            let (mut model, id) = ClusterModel::pod_in_state(state, "Never");
            assert_ne!(model.status(&id).pointer(path).unwrap(), expected, "{state}");
            model.step_back();
            if restarts {
                model.restart();
            }
            model.wait(10_000);
            assert_eq!(model.status(&id).pointer(path).unwrap(), expected, "{state}");
        }
    }
}

#[test]
fn a_crashed_container_is_restarted() {
    let (mut model, id) = ClusterModel::pod_in_state("exit 1", "Always");
    let restarts = |status: &Value| number(&status["containerStatuses"][0], "restartCount");
    let before = restarts(model.status(&id));
    model.step_back();
    model.wait(10_000);
    assert!(restarts(model.status(&id)) > before);
}

#[test]
fn a_deleted_pod_stops() {
    let (mut model, id) = ClusterModel::pod_in_state("default stops in 5s", "Always");
    model.delete(&id, true);
    model.wait(1000);
    assert_eq!(model.status(&id)["phase"], "Running");
    model.step_back();
    model.wait(10_000);
    assert!(model.cluster.object(&id).is_none());
}

#[test]
fn a_job_retries_but_no_deadline_ends_early() {
    for limit in ["backoffLimit", "backoffLimitPerIndex"] {
        let mut model = ClusterModel::new(1);
        model.cluster.rules = "exit 1".parse().unwrap();
        let spec = json!({
            limit: 10, "completionMode": "Indexed", "completions": 1, "activeDeadlineSeconds": 600,
            "template": { "spec": { "restartPolicy": "Never" } },
        });
        let id = model.add_workload(Resource::Job, spec);
        model.wait(1000);
        assert!(number(model.status(&id), "failed") < 11, "{limit}");
        model.step_back();
        model.wait(60_000);
        assert_eq!(number(model.status(&id), "failed"), 11, "{limit}");
    }
}

#[test]
fn a_node_lease_is_renewed_on_time() {
    let heartbeat = CONTROLLERS.iter().find(|it| it.program == Program::Heartbeat).unwrap();
    let mut model = ClusterModel::new(1);
    let renewed = json!({ "renewTime": time::format_micro(model.now + HOUR) });
    model.edit(&Resource::Lease.id(LEASES, "node-0"), |lease| lease.set("spec", renewed));

    let node = Resource::Node.id("", "node-0");
    let run = Run::new(heartbeat, &model.cluster, &node, Memory::default(), model.now);
    assert_eq!(run.planned().count(), 1);

    // The clock steps back again while the renewal is written.
    model.step_back();
    assert_eq!(run.finish(model.now).1, Some(model.now + 10_000));
}
