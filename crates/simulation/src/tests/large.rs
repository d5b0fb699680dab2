//! Tests with very long lists, on which a quadratic algorithm would take about a billion steps.

use api::json::Fields;
use serde_json::{Value, json};

use super::ClusterModel;
use crate::reconcile::conditions;
use crate::scheduler::placement::REQUIRED;
use crate::steering::state;
use crate::{CONTROLLERS, Id, Resource, Verb};

const LENGTH: usize = 30_000;

fn long_list(item: impl Fn(usize) -> Value) -> Value {
    (1..=LENGTH).map(item).collect()
}

impl ClusterModel {
    pub(super) fn add_pod(&mut self, name: &str, mut spec: Value) -> Id {
        spec.set_absent("containers", json!([{ "name": "c" }]));
        let metadata = json!({ "namespace": "n", "name": name, "labels": { "app": "a" } });
        self.create(Resource::Pod, json!({ "metadata": metadata, "spec": spec }));
        Resource::Pod.id("n", name)
    }

    /// The first write of a controller's plan.
    pub(super) fn first_write(&self, account: &str, id: &Id) -> Option<(Verb, Value)> {
        let controller = CONTROLLERS.iter().find(|it| it.account == account).unwrap();
        let writes = controller.plan(&self.cluster, id, self.now, None, None, usize::MAX).writes;
        writes.into_iter().next().map(|write| (write.verb, write.object))
    }

    /// Whether a pod with this spec would be bound to `node-0`.
    fn fits_first_node(&mut self, mut spec: Value) -> bool {
        spec.set("nodeSelector", json!({ "kubernetes.io/hostname": "node-0" }));
        let id = self.add_pod("new", spec);
        self.first_write("default-scheduler", &id).unwrap().0 == Verb::Bind
    }
}

#[test]
fn host_ports_clash_by_number_protocol_and_address() {
    let spec = |ports: Value| json!({ "containers": [{ "name": "c", "ports": ports }] });
    let mut model = ClusterModel::new(0);
    let mut first = spec(long_list(|port| json!({ "hostPort": port, "hostIP": "10.0.0.1" })));
    first.set("nodeName", "node-0");
    model.add_pod("first", first);
    assert!(model.fits_first_node(spec(long_list(|port| json!({ "hostPort": LENGTH + port })))));
    for (port, fits) in [
        (json!({ "hostPort": 7, "protocol": "UDP" }), true),
        (json!({ "hostPort": 7, "hostIP": "10.0.0.2" }), true),
        (json!({ "hostPort": 7, "hostIP": "10.0.0.1" }), false),
        (json!({ "hostPort": 7, "hostIP": "0.0.0.0" }), false),
        (json!({ "hostPort": 7 }), false),
    ] {
        assert_eq!(model.fits_first_node(spec(json!([port]))), fits, "{port}");
    }
}

#[test]
fn a_pod_must_tolerate_every_taint_of_its_node() {
    let mut model = ClusterModel::new(0);
    let taints =
        long_list(|key| json!({ "key": key.to_string(), "value": "v", "effect": "NoSchedule" }));
    model.edit(&Resource::Node.id("", "node-0"), |node| node["spec"]["taints"] = taints);
    let mut tolerations = long_list(|key| json!({ "key": key.to_string(), "value": "v" }));
    assert!(model.fits_first_node(json!({ "tolerations": tolerations })));
    tolerations[LENGTH - 1].set("value", "other");
    assert!(!model.fits_first_node(json!({ "tolerations": tolerations })));
    assert!(model.fits_first_node(json!({ "tolerations": [{ "operator": "Exists" }] })));
    assert!(!model.fits_first_node(
        json!({ "tolerations": [{ "operator": "Exists", "effect": "NoExecute" }] })
    ));
}

#[test]
fn anti_affinity_works_with_many_namespaces_and_labels() {
    let mut model = ClusterModel::new(0);
    model.add_pod("first", json!({ "nodeName": "node-0" }));
    let spec = |operator: &str| {
        let mut namespaces = long_list(|name| name.to_string().into());
        namespaces[0] = "n".into();
        let labels = long_list(
            |key| json!({ "key": key.to_string(), "operator": operator, "values": ["v"] }),
        );
        let term = json!({
            "topologyKey": "kubernetes.io/hostname", "namespaces": namespaces,
            "labelSelector": { "matchExpressions": labels },
        });
        json!({ "affinity": { "podAntiAffinity": { REQUIRED: [term] } } })
    };
    assert_eq!(
        ["In", "NotIn"].map(|operator| model.fits_first_node(spec(operator))),
        [true, false]
    );
}

#[test]
fn each_container_and_readiness_gate_is_found_in_the_status() {
    let mut model = ClusterModel::new(0);
    let spec = json!({
        "nodeName": "node-0",
        "containers": long_list(|name| json!({ "name": name.to_string() })),
        "readinessGates": long_list(|gate| json!({ "conditionType": gate.to_string() })),
    });
    let id = model.add_pod("many", spec);
    model.edit(&id, |pod| {
        pod["metadata"]["annotations"][state::ANNOTATION] = "ready".into();
        pod["status"]["containerStatuses"] =
            long_list(|name| json!({ "name": name.to_string(), "restartCount": name }));
        pod["status"]["conditions"] =
            long_list(|gate| json!({ "type": gate.to_string(), "status": "True" }));
    });
    let (_, pod) = model.first_write("kubelet", &id).unwrap();
    assert_eq!(pod["status"]["containerStatuses"][LENGTH - 1]["restartCount"], LENGTH);
    assert!(conditions::is_true(&pod["status"], "Ready"));
}

#[test]
fn each_named_target_port_is_resolved() {
    let mut model = ClusterModel::new(0);
    let ports = long_list(|port| json!({ "name": format!("p{port}"), "containerPort": port }));
    let pod = model.add_pod("backend", json!({ "containers": [{ "name": "c", "ports": ports }] }));
    model.edit(&pod, |pod| pod["status"].set("podIP", "198.18.0.9"));
    let ports = long_list(|port| json!({ "port": 1, "targetPort": format!("p{port}") }));
    let spec = json!({ "selector": { "app": "a" }, "ports": ports });
    let metadata = json!({ "namespace": "n", "name": "a" });
    model.create(Resource::Service, json!({ "metadata": metadata, "spec": spec }));
    let service = Resource::Service.id("n", "a");
    let (_, slice) = model.first_write("endpointslice-controller", &service).unwrap();
    assert_eq!(slice["ports"][LENGTH - 1]["port"], LENGTH);
}

#[test]
fn an_adopted_pod_keeps_its_other_owners() {
    let mut model = ClusterModel::new(0);
    let pod = model.add_pod("shared", json!({}));
    let owners = long_list(|uid| json!({ "uid": format!("other-{uid}") }));
    model.edit(&pod, |pod| pod["metadata"].set("ownerReferences", owners));
    let set = model.add_workload(Resource::ReplicaSet, json!({}));
    let (_, adopted) = model.first_write("replicaset-controller", &set).unwrap();
    assert_eq!(adopted["metadata"].items("ownerReferences").len(), LENGTH + 1);
}

#[test]
#[ignore = "slow: schedules pods with 30,000 sidecars"]
fn the_scheduler_counts_the_resource_requests_of_all_sidecars() {
    let mut model = ClusterModel::new(0);
    let sidecars = long_list(|name| {
        let requests = json!({ "cpu": "1m", format!("example.com/r{name}"): "0" });
        json!({ "restartPolicy": "Always", "resources": { "requests": requests } })
    });
    let fits = ["2", "2001m"].map(|cpu| {
        let containers = json!([{ "name": "c", "resources": { "requests": { "cpu": cpu } } }]);
        model.fits_first_node(json!({ "initContainers": sidecars, "containers": containers }))
    });
    assert_eq!(fits, [true, false], "the sidecars take 30 of 32 processors");
}

#[test]
fn the_unschedulable_message_lists_at_most_ten_insufficient_resources() {
    let mut model = ClusterModel::new(0);
    let requests: Value =
        (0..LENGTH).map(|name| (format!("example.com/r{name}"), json!("1"))).collect();
    let containers = json!([{ "name": "c", "resources": { "requests": requests } }]);
    let id = model.add_pod("greedy", json!({ "containers": containers }));
    let (_, pod) = model.first_write("default-scheduler", &id).unwrap();
    let message = conditions::find(&pod["status"], "PodScheduled").text("message");
    assert_eq!(message.matches("Insufficient example.com/").count(), 10);
}
