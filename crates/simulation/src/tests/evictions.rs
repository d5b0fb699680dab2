//! Tests of evictions caused by `NoExecute` taints.

use api::json::Fields;
use features::{Features, Gate, Release};
use serde_json::{Value, json};

use super::ClusterModel;
use crate::reconcile::conditions;
use crate::{Id, Resource, Verb};

impl ClusterModel {
    fn taint(&mut self, keys: &[&str]) {
        let taints = keys.iter().map(|key| json!({ "key": key, "effect": "NoExecute" }));
        let node = Resource::Node.id("", "node-0");
        self.edit(&node, |node| node.ensure("spec").set("taints", Value::from_iter(taints)));
    }

    fn add_tolerating_pod(&mut self, name: &str, seconds: &[Option<i64>]) -> Id {
        self.add(Resource::Pod, name, &tolerating_pod_spec("node-0", seconds))
    }

    fn pod_names(&self) -> Vec<&str> {
        self.cluster.list(Resource::Pod, "").map(|pod| pod.name()).collect()
    }
}

/// Builds a pod spec with one toleration of the taint `a` for each `tolerationSeconds` in
/// `seconds`.
fn tolerating_pod_spec(node: &str, seconds: &[Option<i64>]) -> Value {
    let tolerations = seconds.iter().map(|seconds| {
        json!({ "key": "a", "operator": "Exists", "effect": "NoExecute", "tolerationSeconds": seconds })
    });
    let tolerations = Value::from_iter(tolerations);
    json!({ "nodeName": node, "tolerations": tolerations, "containers": [{ "name": "c" }] })
}

#[test]
fn pods_are_evicted_when_their_first_matching_toleration_expires() {
    for mut model in (0..10).map(ClusterModel::new) {
        model.add(Resource::Pod, "elsewhere", &tolerating_pod_spec("node-1", &[]));
        model.add_tolerating_pod("endless", &[Some(i64::MAX)]);
        model.add_tolerating_pod("negative", &[Some(-1)]);
        let patient = model.add_tolerating_pod("patient", &[Some(10), None]);
        model.add_tolerating_pod("plain", &[]);
        model.add_tolerating_pod("tolerant", &[None, Some(1)]);
        model.wait(60_000);
        model.taint(&["a"]);
        model.wait(9000);
        assert_eq!(model.pod_names(), ["elsewhere", "endless", "patient", "tolerant"]);
        model.edit(&patient, |pod| pod["spec"]["containers"][0].set("image", "new"));
        model.wait(2000);
        assert_eq!(model.pod_names(), ["elsewhere", "endless", "tolerant"]);
        model.taint(&["a", "b"]);
        model.settle(&|_| ());
        assert_eq!(model.pod_names(), ["elsewhere"]);
    }
}

#[test]
fn retainting_or_a_server_restart_resets_the_toleration_timer() {
    let mut model = ClusterModel::new(0);
    let id = model.add_tolerating_pod("a", &[Some(10)]);
    model.edit(&id, |pod| pod["metadata"]["finalizers"] = json!(["example.com/keep"]));
    for keys in [&["a"][..], &[], &["a"]] {
        model.taint(keys);
        model.wait(9000);
    }
    model.restart();
    model.wait(9000);
    assert_eq!(model.ready_pods(), 1);
    model.wait(2000);
    let first = &model.status(&id)["conditions"][0];
    assert_eq!([&first["type"], &first["reason"]], ["DisruptionTarget", "DeletionByTaintManager"]);
    let expected = ["Cancelling deletion of", "Marking for deletion"]
        .map(|what| format!("taint-eviction-controller: {what} Pod n/a"));
    assert_eq!(model.event_messages("TaintManagerEviction"), expected);
}

#[test]
fn a_rejected_eviction_writes_nothing_more_until_it_is_allowed() {
    let mut model = ClusterModel::new(0);
    model.add_tolerating_pod("a", &[]);
    model.admission = |request| request.verb != Verb::Delete;
    model.taint(&["a"]);
    model.wait(5000);
    let revision = model.revision;
    model.wait(60_000);
    assert_eq!((model.revision, model.ready_pods()), (revision, 1));
    model.admission = |_| true;
    model.settle(&|_| ());
    assert_eq!(model.count_pods(|_| true), 0);
}

#[test]
fn replacement_pods_avoid_a_node_that_would_evict_them_at_once() {
    for (resource, ready) in
        [(Resource::ReplicaSet, 8), (Resource::StatefulSet, 8), (Resource::DaemonSet, 3)]
    {
        let mut model = ClusterModel::new(0);
        let template = json!({ "spec": tolerating_pod_spec("", &[Some(0)]) });
        model.add_workload(resource, json!({ "replicas": 8, "template": template }));
        model.settle(&|_| ());
        model.taint(&["a"]);
        model.settle(&|_| ());
        assert_eq!(
            (model.ready_pods(), model.count_pods(|pod| pod.node() == "node-0")),
            (ready, 0)
        );
    }
}

#[test]
fn pods_pinned_to_a_tainted_node_are_recreated_only_after_the_taint_is_removed() {
    for resource in [Resource::ReplicaSet, Resource::StatefulSet] {
        let mut model = ClusterModel::new(0);
        let template = json!({ "spec": tolerating_pod_spec("node-0", &[]) });
        let id = model.add_workload(resource, json!({ "replicas": 3, "template": template }));
        for _ in 0..10 {
            model.taint(&["a"]);
            model.wait(30_000);
            let revision = model.revision;
            model.wait(60_000);
            assert_eq!((model.revision, model.count_pods(|_| true)), (revision, 0));
            let has_failed = conditions::is_true(model.status(&id), "ReplicaFailure");
            assert_eq!(has_failed, resource == Resource::ReplicaSet);
            model.taint(&[]);
            model.wait(30_000);
            assert_eq!(model.ready_pods(), 3);
        }
        assert!(model.event_messages("FailedCreate")[0].ends_with("evicts the pod at once"));
    }
}

#[test]
fn stale_controller_manager_taints_are_removed_from_a_ready_node() {
    let mut model = ClusterModel::new(0);
    let key = "node.kubernetes.io/unreachable";
    let toleration = json!({ "key": key, "operator": "Exists", "tolerationSeconds": 300 });
    let mut spec = tolerating_pod_spec("node-0", &[]);
    spec["tolerations"] = json!([toleration]);
    model.add(Resource::Pod, "a", &spec);
    let left = ["NoSchedule", "NoExecute"]
        .map(|effect| json!({ "key": key, "effect": effect, "timeAdded": "2026-01-01T00:00:00Z" }));
    let node = Resource::Node.id("", "node-0");
    model.edit(&node, |node| node.ensure("spec").set("taints", json!(left)));
    model.wait(400_000);
    assert_eq!(model.pod_names(), ["a"]);
    assert!(model.cluster.object(&node).unwrap().spec().is_blank("taints"));
    model.taint(&[key]);
    model.wait(400_000);
    assert_eq!(model.count_pods(|_| true), 0);
}

#[test]
fn a_node_with_a_temporarily_tolerated_taint_is_the_last_resort() {
    let mut model = ClusterModel::new(0);
    let mut spec = tolerating_pod_spec("", &[Some(5)]);
    model
        .add_workload(Resource::ReplicaSet, json!({ "replicas": 8, "template": { "spec": spec } }));
    model.settle(&|_| ());
    model.taint(&["a"]);
    model.wait(7000);
    assert_eq!((model.ready_pods(), model.count_pods(|pod| pod.node() == "node-0")), (8, 0));
    spec["nodeSelector"] = json!({ "kubernetes.io/hostname": "node-0" });
    model.add(Resource::Pod, "selective", &spec);
    model.wait(2000);
    assert_eq!((model.ready_pods(), model.count_pods(|pod| pod.node() == "node-0")), (9, 1));
}

#[test]
fn gt_and_lt_compare_the_value_of_a_taint_as_a_number() {
    for (is_on, value, expected) in
        [(true, "10", &["above", "below", "later"][..]), (true, "010", &[]), (false, "10", &[])]
    {
        let mut model = ClusterModel::new(0);
        model.cluster.features =
            Features::of(Release::LATEST).with(Gate::TaintTolerationComparisonOperators, is_on);

        for (name, tolerations) in [
            ("above", &[("Gt", "9", None)][..]),
            ("below", &[("Lt", "11", None)]),
            ("brief", &[("Lt", "20", Some(1)), ("Lt", "30", None), ("Equal", "9", None)]),
            ("equal", &[("Gt", "10", None), ("Lt", "10", None)]),
            ("later", &[("Gt", "20", Some(1)), ("Gt", "5", None), ("Gt", "1", Some(1))]),
        ] {
            let tolerations = tolerations.iter().map(|(operator, bound, seconds)| {
                json!({ "key": "a", "operator": operator, "value": bound, "tolerationSeconds": seconds })
            });
            let mut spec = tolerating_pod_spec("node-0", &[]);
            spec["tolerations"] = Value::from_iter(tolerations);
            model.add(Resource::Pod, name, &spec);
        }

        let taints = json!([{ "key": "a", "value": value, "effect": "NoExecute" }]);
        let node = Resource::Node.id("", "node-0");
        model.edit(&node, |node| node.ensure("spec").set("taints", taints));
        model.settle(&|_| ());
        assert_eq!(model.pod_names(), expected, "{is_on} {value}");
    }
}

#[test]
fn a_taint_marks_a_pod_that_is_being_deleted() {
    let mut model = ClusterModel::new(0);
    let pod = model.add_tolerating_pod("a", &[]);
    model.wait(1000);
    model.delete_but_keep(&pod);
    model.taint(&["a"]);
    model.settle(&|_| ());
    let condition = conditions::find(model.status(&pod), "DisruptionTarget");
    assert_eq!(condition["reason"], "DeletionByTaintManager");

    // The condition is written once, and keeps the generation of that time.
    let marked = condition.clone();
    model.edit(&pod, |pod| pod["spec"]["containers"][0]["image"] = "new".into());
    model.wait(1000);
    assert_eq!(*conditions::find(model.status(&pod), "DisruptionTarget"), marked);
}
