//! Tests of evictions caused by `NoExecute` taints.

use api::json::Fields;
use features::{Features, Gate, Release};
use serde_json::{Value, json};

use super::Model;
use crate::{Id, Resource, Verb, conditions};

impl Model {
    fn taint(&mut self, keys: &[&str]) {
        let taints = keys.iter().map(|key| json!({ "key": key, "effect": "NoExecute" }));
        let node = Resource::Node.id("", "node-0");
        self.edit(&node, |node| node.ensure("spec").set("taints", Value::from_iter(taints)));
    }

    fn add_tolerant(&mut self, name: &str, seconds: &[Option<i64>]) -> Id {
        self.add(Resource::Pod, name, &spec("node-0", seconds))
    }

    fn names(&self) -> Vec<&str> {
        self.cluster.list(Resource::Pod, "").map(|pod| pod.name()).collect()
    }
}

/// Builds a pod spec with one toleration of the taint `a` for each `tolerationSeconds` in
/// `seconds`.
fn spec(node: &str, seconds: &[Option<i64>]) -> Value {
    let tolerations = seconds.iter().map(|seconds| {
        json!({ "key": "a", "operator": "Exists", "effect": "NoExecute", "tolerationSeconds": seconds })
    });
    let tolerations = Value::from_iter(tolerations);
    json!({ "nodeName": node, "tolerations": tolerations, "containers": [{ "name": "c" }] })
}

#[test]
fn pods_go_after_the_time_of_their_first_matching_toleration() {
    for mut model in (0..10).map(Model::new) {
        model.add(Resource::Pod, "elsewhere", &spec("node-1", &[]));
        model.add_tolerant("endless", &[Some(i64::MAX)]);
        model.add_tolerant("negative", &[Some(-1)]);
        let patient = model.add_tolerant("patient", &[Some(10), None]);
        model.add_tolerant("plain", &[]);
        model.add_tolerant("tolerant", &[None, Some(1)]);
        model.wait(60_000);
        model.taint(&["a"]);
        model.wait(9000);
        assert_eq!(model.names(), ["elsewhere", "endless", "patient", "tolerant"]);
        model.edit(&patient, |pod| pod["spec"]["containers"][0].set("image", "new"));
        model.wait(2000);
        assert_eq!(model.names(), ["elsewhere", "endless", "tolerant"]);
        model.taint(&["a", "b"]);
        model.settle(&|_| ());
        assert_eq!(model.names(), ["elsewhere"]);
    }
}

#[test]
fn the_tolerated_time_begins_anew_with_the_taint_and_with_a_restart() {
    let mut model = Model::new(0);
    let id = model.add_tolerant("a", &[Some(10)]);
    model.edit(&id, |pod| pod["metadata"]["finalizers"] = json!(["example.com/keep"]));
    for keys in [&["a"][..], &[], &["a"]] {
        model.taint(keys);
        model.wait(9000);
    }
    model.restart();
    model.wait(9000);
    assert_eq!(model.ready(), 1);
    model.wait(2000);
    let first = &model.status(&id)["conditions"][0];
    assert_eq!([&first["type"], &first["reason"]], ["DisruptionTarget", "DeletionByTaintManager"]);
    let expected = ["Cancelling deletion of", "Marking for deletion"]
        .map(|what| format!("taint-eviction-controller: {what} Pod n/a"));
    assert_eq!(model.said("TaintManagerEviction"), expected);
}

#[test]
fn a_rejected_eviction_writes_nothing_more_until_it_is_allowed() {
    let mut model = Model::new(0);
    model.add_tolerant("a", &[]);
    model.admission = |request| request.verb != Verb::Delete;
    model.taint(&["a"]);
    model.wait(5000);
    let revision = model.revision;
    model.wait(60_000);
    assert_eq!((model.revision, model.ready()), (revision, 1));
    model.admission = |_| true;
    model.settle(&|_| ());
    assert_eq!(model.pods(|_| true), 0);
}

#[test]
fn no_pod_is_put_back_where_it_is_evicted_at_once() {
    for (resource, ready) in
        [(Resource::ReplicaSet, 8), (Resource::StatefulSet, 8), (Resource::DaemonSet, 3)]
    {
        let mut model = Model::new(0);
        let template = json!({ "spec": spec("", &[Some(0)]) });
        model.workload(resource, json!({ "replicas": 8, "template": template }));
        model.settle(&|_| ());
        model.taint(&["a"]);
        model.settle(&|_| ());
        assert_eq!((model.ready(), model.pods(|pod| pod.node() == "node-0")), (ready, 0));
    }
}

#[test]
fn an_owner_whose_pods_name_a_tainted_node_waits_for_the_end_of_the_taint() {
    for resource in [Resource::ReplicaSet, Resource::StatefulSet] {
        let mut model = Model::new(0);
        let template = json!({ "spec": spec("node-0", &[]) });
        let id = model.workload(resource, json!({ "replicas": 3, "template": template }));
        for _ in 0..10 {
            model.taint(&["a"]);
            model.wait(30_000);
            let revision = model.revision;
            model.wait(60_000);
            assert_eq!((model.revision, model.pods(|_| true)), (revision, 0));
            let has_failed = conditions::holds(model.status(&id), "ReplicaFailure");
            assert_eq!(has_failed, resource == Resource::ReplicaSet);
            model.taint(&[]);
            model.wait(30_000);
            assert_eq!(model.ready(), 3);
        }
        assert!(model.said("FailedCreate")[0].ends_with("evicts the pod at once"));
    }
}

#[test]
fn a_ready_node_loses_the_taints_that_a_controller_manager_has_left() {
    let mut model = Model::new(0);
    let key = "node.kubernetes.io/unreachable";
    let toleration = json!({ "key": key, "operator": "Exists", "tolerationSeconds": 300 });
    let mut spec = spec("node-0", &[]);
    spec["tolerations"] = json!([toleration]);
    model.add(Resource::Pod, "a", &spec);
    let left = ["NoSchedule", "NoExecute"]
        .map(|effect| json!({ "key": key, "effect": effect, "timeAdded": "2026-01-01T00:00:00Z" }));
    let node = Resource::Node.id("", "node-0");
    model.edit(&node, |node| node.ensure("spec").set("taints", json!(left)));
    model.wait(400_000);
    assert_eq!(model.names(), ["a"]);
    assert!(model.cluster.object(&node).unwrap().spec().is_blank("taints"));
    model.taint(&[key]);
    model.wait(400_000);
    assert_eq!(model.pods(|_| true), 0);
}

#[test]
fn a_node_that_evicts_later_gets_only_the_pods_that_fit_nowhere_else() {
    let mut model = Model::new(0);
    let mut spec = spec("", &[Some(5)]);
    model.workload(Resource::ReplicaSet, json!({ "replicas": 8, "template": { "spec": spec } }));
    model.settle(&|_| ());
    model.taint(&["a"]);
    model.wait(7000);
    assert_eq!((model.ready(), model.pods(|pod| pod.node() == "node-0")), (8, 0));
    spec["nodeSelector"] = json!({ "kubernetes.io/hostname": "node-0" });
    model.add(Resource::Pod, "selective", &spec);
    model.wait(2000);
    assert_eq!((model.ready(), model.pods(|pod| pod.node() == "node-0")), (9, 1));
}

#[test]
fn gt_and_lt_compare_the_value_of_a_taint_as_a_number() {
    for (is_on, value, expected) in
        [(true, "10", &["above", "below", "later"][..]), (true, "010", &[]), (false, "10", &[])]
    {
        let mut model = Model::new(0);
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
            let mut spec = spec("node-0", &[]);
            spec["tolerations"] = Value::from_iter(tolerations);
            model.add(Resource::Pod, name, &spec);
        }
        let taints = json!([{ "key": "a", "value": value, "effect": "NoExecute" }]);
        let node = Resource::Node.id("", "node-0");
        model.edit(&node, |node| node.ensure("spec").set("taints", taints));
        model.settle(&|_| ());
        assert_eq!(model.names(), expected, "{is_on} {value}");
    }
}
