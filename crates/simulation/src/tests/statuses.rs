//! What the workload controllers report about pods that terminate, fail or cannot be counted.

use api::json::Fields;
use serde_json::{Value, json};

use super::ClusterModel;
use crate::cluster::object::number;
use crate::reconcile::conditions;
use crate::{CONTROLLERS, Id, Resource, Verb};

pub(super) fn settled(resource: Resource, spec: Value, rules: &str) -> (ClusterModel, Id) {
    let mut model = ClusterModel::new(0);
    model.cluster.rules = rules.parse().unwrap();
    let id = model.add_workload(resource, spec);
    model.wait(1000);
    (model, id)
}

impl ClusterModel {
    pub(super) fn counts<const N: usize>(&self, id: &Id, fields: [&str; N]) -> [i64; N] {
        fields.map(|field| number(self.status(id), field))
    }

    pub(super) fn first(&self, resource: Resource) -> Id {
        self.cluster.ids(resource).remove(0)
    }
}

#[test]
fn a_daemon_set_counts_a_terminating_pod_that_is_ready() {
    let (mut model, id) = settled(Resource::DaemonSet, json!({}), "ready stops in 20s");
    model.delete(&model.first(Resource::Pod), true);
    model.wait(5000);
    assert_eq!(model.ready_pods(), 3);
    let fields = ["currentNumberScheduled", "updatedNumberScheduled", "numberReady"];
    assert_eq!(model.counts(&id, fields), [4; 3]);
    assert_eq!(model.counts(&id, ["numberAvailable", "numberUnavailable"]), [4, 0]);
}

#[test]
fn a_replica_set_keeps_a_terminating_pod_that_loses_its_labels() {
    let (mut model, _) = settled(Resource::ReplicaSet, json!({}), "ready stops in 20s");
    let pod = model.first(Resource::Pod);
    model.delete(&pod, true);
    model.edit(&pod, |pod| pod["metadata"].set("labels", json!({ "other": "label" })));
    model.wait(5000);
    assert!(model.cluster.object(&pod).unwrap().controller().is_some());
}

#[test]
fn a_stateful_set_counts_a_terminating_pod_as_available_but_waits_for_it() {
    let (mut model, id) =
        settled(Resource::StatefulSet, json!({ "replicas": 2 }), "ready stops in 20s");
    model.set_image(&id, "new");
    model.wait(5000);
    assert_eq!(model.counts(&id, ["readyReplicas", "availableReplicas"]), [2, 2]);
    assert_eq!(model.count_pods(|pod| pod.is_deleted), 1);
}

#[test]
fn a_daemon_set_reports_and_replaces_a_failed_pod_even_if_a_finalizer_holds_it() {
    let (mut model, _) = settled(Resource::DaemonSet, json!({}), "");
    let pod = model.first(Resource::Pod);
    model.edit(&pod, |pod| {
        pod["metadata"].set("finalizers", json!(["example.com/hold"]));
        pod["status"].set("phase", "Failed");
    });
    model.settle(&|_| ());

    let node = model.cluster.object(&pod).unwrap().node();
    let message = format!(
        "daemonset-controller: Found failed daemon pod n/{} on node {node}, will try to kill it",
        pod.name
    );
    assert_eq!(model.event_messages("FailedDaemonPod"), [message]);
    assert_eq!(model.ready_pods(), 4);
}

#[test]
fn only_the_history_limit_of_a_daemon_set_includes_used_revisions() {
    for (resource, kept) in
        [(Resource::DaemonSet, &[1, 3][..]), (Resource::StatefulSet, &[1, 2, 3])]
    {
        let spec = json!({ "revisionHistoryLimit": 1, "updateStrategy": { "type": "OnDelete" } });
        let (mut model, id) = settled(resource, spec, "");
        for image in ["2", "3"] {
            model.set_image(&id, image);
            model.settle(&|_| ());
        }
        let revisions = model.cluster.list(Resource::Revision, "");
        let mut numbers = Vec::from_iter(revisions.map(|it| number(it.value(), "revision")));
        numbers.sort_unstable();
        assert_eq!(numbers, kept, "{resource:?}");
    }
}

#[test]
fn a_deployment_counts_a_collision_and_keeps_the_count() {
    let (mut model, id) = settled(Resource::Deployment, json!({}), "");
    assert_eq!(model.status(&id).int("collisionCount"), None);
    let old_set = model.first(Resource::ReplicaSet);
    // The model has no garbage collector, so the ReplicaSet outlives its owner.
    model.delete(&id, false);
    model.add_workload(Resource::Deployment, json!({}));
    model.settle(&|_| ());
    assert_eq!(model.counts(&id, ["collisionCount"]), [1]);

    model.delete(&old_set, false);
    model.set_image(&id, "new");
    model.settle(&|_| ());
    assert_eq!(model.counts(&id, ["collisionCount"]), [1]);
}

#[test]
fn a_new_strategy_reaches_a_replica_set_only_when_that_is_scaled() {
    let strategy = json!({ "rollingUpdate": { "maxSurge": 1 } });
    let (mut model, id) =
        settled(Resource::Deployment, json!({ "replicas": 2, "strategy": strategy }), "");
    for (replicas, expected) in [(2, "3"), (3, "5")] {
        model.edit(&id, |it| {
            it["spec"]["strategy"]["rollingUpdate"].set("maxSurge", 2);
            it["spec"].set("replicas", replicas);
        });
        model.settle(&|_| ());
        let set = model.cluster.object(&model.first(Resource::ReplicaSet)).unwrap();
        assert_eq!(set.annotation("deployment.kubernetes.io/max-replicas"), Some(expected));
    }
}

#[test]
fn a_budget_warns_and_keeps_its_counts_if_an_owner_has_no_scale() {
    let (mut model, set) = settled(Resource::DaemonSet, json!({}), "");
    let spec = json!({ "selector": { "matchLabels": { "app": "a" } }, "minAvailable": 1 });
    let budget = model.add(Resource::Budget, "a", &spec);
    model.settle(&|_| ());
    model.edit(&budget, |it| it["spec"].set("minAvailable", "50%"));
    model.settle(&|_| ());

    let fields = ["observedGeneration", "expectedPods", "desiredHealthy", "disruptionsAllowed"];
    assert_eq!(model.counts(&budget, fields), [1, 4, 1, 0]);
    let why = "daemonsets.apps does not implement the scale subresource";
    let condition = conditions::find(model.status(&budget), "DisruptionAllowed");
    assert_eq!(["reason", "message"].map(|field| condition.text(field)), ["SyncFailed", why]);
    assert_eq!(
        model.event_messages("CalculateExpectedPodCountFailed"),
        [format!("controllermanager: Failed to calculate the number of expected pods: {why}")]
    );

    // Every teardown leaves pods without their owner for a moment.
    model.delete(&set, false);
    model.events.clear();
    model.enqueue(vec![budget]);
    model.settle(&|_| ());
    assert!(model.events.is_empty(), "{:?}", model.events);
}

#[test]
fn a_budget_keeps_its_counts_without_a_warning_if_an_owner_is_gone() {
    let (mut model, set) = settled(Resource::ReplicaSet, json!({}), "ready stops in 20s");
    let spec = json!({ "selector": { "matchLabels": { "app": "a" } }, "minAvailable": "100%" });
    let budget = model.add(Resource::Budget, "a", &spec);
    model.wait(1000);
    let pod = model.first(Resource::Pod);
    model.delete(&set, false);
    model.delete(&pod, true);
    model.wait(1000);

    assert_eq!(model.counts(&budget, ["expectedPods", "desiredHealthy", "currentHealthy"]), [1; 3]);
    let condition = conditions::find(model.status(&budget), "DisruptionAllowed");
    assert_eq!(condition["message"], format!("found no controllers for pod {:?}", pod.name));
    assert_eq!(model.event_messages("CalculateExpectedPodCountFailed"), [""; 0]);
}

#[test]
fn a_budget_does_not_watch_a_replica_set_with_its_labels() {
    let (mut model, set) = settled(Resource::ReplicaSet, json!({}), "");
    model.edit(&set, |it| it["metadata"].set("labels", json!({ "app": "a" })));
    let spec = json!({ "selector": { "matchLabels": { "app": "a" } }, "minAvailable": 1 });
    let budget = model.add(Resource::Budget, "a", &spec);
    model.wait(1000);

    model.admission = |request| request.verb != Verb::Create;
    model.edit(&model.first(Resource::Pod), |pod| pod["metadata"]["labels"].set("app", "debug"));
    model.wait(1000);
    assert_eq!(model.counts(&set, ["replicas"]), [0]);
    assert_eq!(model.counts(&budget, ["currentHealthy"]), [1]);
}

#[test]
fn a_daemon_set_takes_a_pod_of_its_template_generation_for_updated() {
    let (mut model, set) = settled(Resource::DaemonSet, json!({}), "");
    let pods = model.cluster.ids(Resource::Pod);
    let first_annotations = model.cluster.object(&set).unwrap().metadata()["annotations"].clone();
    // As if it were created again with another template.
    model.set_image(&set, "new");
    model.edit(&set, |it| it["metadata"].set("annotations", first_annotations));
    model.settle(&|_| ());
    assert_eq!(model.counts(&set, ["updatedNumberScheduled"]), [4]);
    assert_eq!(model.cluster.ids(Resource::Pod), pods);
}

#[test]
fn the_pod_garbage_collector_stamps_the_pod_that_it_ends() {
    let spec = json!({ "template": { "spec": { "nodeSelector": { "no": "node" } } } });
    let (mut model, _) = settled(Resource::ReplicaSet, spec, "");
    let pod = model.first(Resource::Pod);
    model.edit(&pod, |it| it["metadata"].set("finalizers", json!(["example.com/hold"])));
    model.delete(&pod, true);
    model.wait(1000);
    assert_eq!(model.status(&pod)["phase"], "Failed");
    assert_eq!(model.counts(&pod, ["observedGeneration"]), [1]);
}

#[test]
fn a_job_that_is_being_deleted_stays_active_unless_it_is_replaced() {
    for (policy, jobs) in [("Forbid", 1), ("Replace", 2)] {
        let mut model = ClusterModel::new(0);
        model.cluster.rules = "ready".parse().unwrap();
        let pod =
            json!({ "restartPolicy": "Never", "containers": [{ "name": "c", "image": "0" }] });
        let spec = json!({ "schedule": "* * * * *", "concurrencyPolicy": policy,
            "jobTemplate": { "spec": { "template": { "spec": pod } } } });
        let cron_job = model.add(Resource::CronJob, "a", &spec);
        model.wait(65_000);
        let job = model.first(Resource::Job);
        model.edit(&job, |it| it["metadata"].set("finalizers", json!(["example.com/hold"])));
        model.delete(&job, false);
        model.wait(60_000);

        let all = model.cluster.ids(Resource::Job);
        let active = model.status(&cron_job).items("active").iter().map(|it| it.text("name"));
        assert_eq!((all.len(), Vec::from_iter(active)), (jobs, vec![&*all[jobs - 1].name]));
    }
}

#[test]
fn pods_that_fail_together_are_not_replaced_before_all_are_counted() {
    for seed in 0..20 {
        let mut model = ClusterModel::new(seed);
        model.has_conflicts = false;
        model.cluster.rules = "exit 1".parse().unwrap();
        // The failures are at the very end of a second, which `finishedAt` leaves out.
        model.now += 999;
        let template = json!({ "spec": { "restartPolicy": "Never" } });
        let spec =
            json!({ "parallelism": 3, "completions": 3, "backoffLimit": 2, "template": template });
        let job = model.add_workload(Resource::Job, spec);
        model.settle(&|_| ());
        assert_eq!(model.counts(&job, ["failed"]), [3], "seed {seed}");
    }
}

#[test]
fn a_failing_job_counts_and_releases_its_terminating_pod() {
    let template = json!({ "spec": { "restartPolicy": "Never" } });
    let spec = json!({ "podReplacementPolicy": "Failed", "template": template });
    let (mut model, job) = settled(Resource::Job, spec, "ready stops in 20s");
    model.edit(&job, |job| job["spec"].set("activeDeadlineSeconds", 1));
    model.wait(5000);
    assert_eq!(model.counts(&job, ["failed", "terminating"]), [1, 1]);
    assert_eq!(model.count_pods(|pod| pod.summary.finalizers.is_empty()), 1);
}

#[test]
fn the_pods_of_a_job_are_created_in_one_plan() {
    let mut model = ClusterModel::new(0);
    let template = json!({ "spec": { "restartPolicy": "Never" } });
    let job = model.add_workload(Resource::Job, json!({ "parallelism": 3, "template": template }));
    let controller = CONTROLLERS.iter().find(|it| it.is_named("job")).unwrap();
    let plan = controller.plan(&model.cluster, &job, model.now, None, None, usize::MAX);
    assert_eq!(plan.writes.iter().filter(|write| write.verb == Verb::Create).count(), 3);
}

#[test]
fn a_held_stateful_set_gets_a_revision_again_once_its_dependents_are_gone() {
    let (mut model, set) = settled(Resource::StatefulSet, json!({}), "");
    model.edit(&set, |it| it["metadata"].set("finalizers", json!(["foregroundDeletion", "a/b"])));
    for id in [set.clone(), model.first(Resource::Revision), model.first(Resource::Pod)] {
        model.delete(&id, false);
    }
    model.settle(&|_| ());
    assert_eq!(model.cluster.ids(Resource::Revision), []);

    model.edit(&set, |it| it["metadata"].set("finalizers", json!(["a/b"])));
    model.settle(&|_| ());
    assert_eq!(model.cluster.ids(Resource::Revision).len(), 1);
    assert_eq!(model.counts(&set, ["replicas"]), [0]);
}

#[test]
fn a_budget_is_computed_again_only_when_one_of_its_pods_changes() {
    let (mut model, set) = settled(Resource::StatefulSet, json!({}), "unready");
    let spec = json!({ "selector": { "matchLabels": { "app": "a" } }, "maxUnavailable": 1 });
    let budget = model.add(Resource::Budget, "a", &spec);
    let pod = model.first(Resource::Pod);
    model.wait(1000);

    // The set waits for its first pod, so it creates no other.
    model.edit(&set, |it| it["spec"].set("replicas", 3));
    model.wait(1000);
    assert_eq!(model.counts(&budget, ["expectedPods"]), [1]);
    model.steer(&pod, "unready");
    assert_eq!(model.counts(&budget, ["expectedPods"]), [3]);

    model.edit(&pod, |pod| pod["metadata"]["labels"].set("app", "debug"));
    model.wait(1000);
    assert_eq!(model.counts(&budget, ["expectedPods"]), [3]);
}

#[test]
fn only_a_daemon_set_replaces_a_deleted_revision_at_once() {
    for (resource, revisions) in [(Resource::DaemonSet, 1), (Resource::StatefulSet, 0)] {
        let (mut model, _) = settled(resource, json!({}), "");
        model.delete(&model.first(Resource::Revision), false);
        model.wait(1000);
        assert_eq!(model.cluster.ids(Resource::Revision).len(), revisions, "{resource:?}");
    }
}

#[test]
fn a_deleted_job_can_complete_and_does_not_count_the_pods_that_go_with_it() {
    let template = json!({ "spec": { "restartPolicy": "Never" } });
    let spec = json!({ "parallelism": 2, "backoffLimit": 0, "template": template });
    let (mut model, job) = settled(Resource::Job, spec, "ready");
    let pods = model.cluster.ids(Resource::Pod);
    model.steer(&pods[0], "exit 0");

    model.edit(&job, |job| job["metadata"].set("finalizers", json!(["example.com/hold"])));
    model.delete(&job, false);
    model.delete(&pods[1], true);
    model.settle(&|_| ());
    assert_eq!(model.counts(&job, ["succeeded", "failed"]), [1, 0]);
    assert!(conditions::is_true(model.status(&job), "Complete"));
}

#[test]
fn a_pod_that_terminates_on_a_deselected_node_holds_up_a_rollout() {
    let spec =
        json!({ "template": { "spec": { "nodeSelector": { "kubernetes.io/os": "linux" } } } });
    let (mut model, set) = settled(Resource::DaemonSet, spec, "ready stops in 20s");
    let node = model.first(Resource::Node);
    model.edit(&node, |it| it["metadata"]["labels"].set("kubernetes.io/os", "other"));
    model.wait(1000);
    model.set_image(&set, "new");
    model.wait(1000);
    assert_eq!(model.count_pods(|pod| pod.is_deleted), 1);

    model.settle(&|_| ());
    assert_eq!(model.counts(&set, ["updatedNumberScheduled"]), [3]);
}

#[test]
fn a_paused_deployment_does_not_report_a_refused_pod() {
    let (mut model, id) = settled(Resource::Deployment, json!({}), "");
    model.admission = |request| request.verb != Verb::Create;
    for is_paused in [true, false] {
        model.edit(&id, |it| it["spec"].set("paused", is_paused));
        model.edit(&id, |it| it["spec"].set("replicas", 2));
        model.wait(1000);
        assert_eq!(conditions::is_true(model.status(&id), "ReplicaFailure"), !is_paused);
    }
}

#[test]
fn a_deleted_deployment_still_passes_on_its_min_ready_seconds() {
    let (mut model, id) = settled(Resource::Deployment, json!({}), "");
    model.edit(&id, |it| it["metadata"].set("finalizers", json!(["example.com/hold"])));
    model.delete(&id, false);
    model.edit(&id, |it| it["spec"].set("minReadySeconds", 1));
    model.settle(&|_| ());
    let set = model.cluster.object(&model.first(Resource::ReplicaSet)).unwrap();
    assert_eq!(set.spec()["minReadySeconds"], 1);
}

#[test]
fn a_deleted_deployment_keeps_its_progress() {
    let (mut model, id) = settled(Resource::Deployment, json!({}), "");
    model.edit(&id, |it| it["metadata"].set("finalizers", json!(["example.com/hold"])));
    model.delete(&id, false);
    model.edit(&id, |it| it["spec"].set("paused", true));
    model.settle(&|_| ());
    assert_eq!(
        conditions::find(model.status(&id), "Progressing")["reason"],
        "NewReplicaSetAvailable"
    );
}
