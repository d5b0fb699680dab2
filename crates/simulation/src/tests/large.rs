//! Tests with very long lists, on which a quadratic algorithm would take billions of steps.

use api::json::Fields;
use serde_json::{Value, json};

use super::Model;
use crate::placement::REQUIRED;
use crate::{CONTROLLERS, Id, Resource, Verb, conditions, state};

const LENGTH: usize = 30_000;

fn list(item: impl Fn(usize) -> Value) -> Value {
    (1..=LENGTH).map(item).collect()
}

impl Model {
    pub(super) fn pod(&mut self, name: &str, mut spec: Value) -> Id {
        spec.set_absent("containers", json!([{ "name": "c" }]));
        let metadata = json!({ "namespace": "n", "name": name, "labels": { "app": "a" } });
        self.create(Resource::Pod, json!({ "metadata": metadata, "spec": spec }));
        Resource::Pod.id("n", name)
    }

    /// The first write of a controller's plan.
    pub(super) fn first_write(&self, account: &str, id: &Id) -> Option<(Verb, Value)> {
        let controller = CONTROLLERS.iter().find(|it| it.account == account).unwrap();
        let writes = controller.plan(&self.cluster, id, self.now, None).writes;
        writes.into_iter().next().map(|write| (write.verb, write.object))
    }

    /// Whether a pod with this spec would be bound to `node-0`.
    fn fits(&mut self, mut spec: Value) -> bool {
        spec.set("nodeSelector", json!({ "kubernetes.io/hostname": "node-0" }));
        let id = self.pod("new", spec);
        self.first_write("default-scheduler", &id).unwrap().0 == Verb::Bind
    }
}

#[test]
fn host_ports_clash_by_number_protocol_and_address() {
    let spec = |ports: Value| json!({ "containers": [{ "name": "c", "ports": ports }] });
    let mut model = Model::new(0);
    let mut first = spec(list(|port| json!({ "hostPort": port, "hostIP": "10.0.0.1" })));
    first.set("nodeName", "node-0");
    model.pod("first", first);
    assert!(model.fits(spec(list(|port| json!({ "hostPort": LENGTH + port })))));
    for (port, fits) in [
        (json!({ "hostPort": 7, "protocol": "UDP" }), true),
        (json!({ "hostPort": 7, "hostIP": "10.0.0.2" }), true),
        (json!({ "hostPort": 7, "hostIP": "10.0.0.1" }), false),
        (json!({ "hostPort": 7, "hostIP": "0.0.0.0" }), false),
        (json!({ "hostPort": 7 }), false),
    ] {
        assert_eq!(model.fits(spec(json!([port]))), fits, "{port}");
    }
}

#[test]
fn each_taint_needs_its_toleration() {
    let mut model = Model::new(0);
    let taints =
        list(|key| json!({ "key": key.to_string(), "value": "v", "effect": "NoSchedule" }));
    model.edit(&Resource::Node.id("", "node-0"), |node| node["spec"]["taints"] = taints);
    let mut tolerations = list(|key| json!({ "key": key.to_string(), "value": "v" }));
    assert!(model.fits(json!({ "tolerations": tolerations })));
    tolerations[LENGTH - 1].set("value", "other");
    assert!(!model.fits(json!({ "tolerations": tolerations })));
    assert!(model.fits(json!({ "tolerations": [{ "operator": "Exists" }] })));
    assert!(
        !model.fits(json!({ "tolerations": [{ "operator": "Exists", "effect": "NoExecute" }] }))
    );
}

#[test]
fn a_term_with_many_namespaces_and_labels_repels() {
    let mut model = Model::new(0);
    model.pod("first", json!({ "nodeName": "node-0" }));
    let spec = |operator: &str| {
        let mut namespaces = list(|name| name.to_string().into());
        namespaces[0] = "n".into();
        let labels =
            list(|key| json!({ "key": key.to_string(), "operator": operator, "values": ["v"] }));
        let term = json!({
            "topologyKey": "kubernetes.io/hostname", "namespaces": namespaces,
            "labelSelector": { "matchExpressions": labels },
        });
        json!({ "affinity": { "podAntiAffinity": { REQUIRED: [term] } } })
    };
    assert_eq!(["In", "NotIn"].map(|operator| model.fits(spec(operator))), [true, false]);
}

#[test]
fn each_container_and_readiness_gate_is_found_in_the_status() {
    let mut model = Model::new(0);
    let spec = json!({
        "nodeName": "node-0",
        "containers": list(|name| json!({ "name": name.to_string() })),
        "readinessGates": list(|gate| json!({ "conditionType": gate.to_string() })),
    });
    let id = model.pod("many", spec);
    model.edit(&id, |pod| {
        pod["metadata"]["annotations"][state::ANNOTATION] = "ready".into();
        pod["status"]["containerStatuses"] =
            list(|name| json!({ "name": name.to_string(), "restartCount": name }));
        pod["status"]["conditions"] =
            list(|gate| json!({ "type": gate.to_string(), "status": "True" }));
    });
    let (_, pod) = model.first_write("kubelet", &id).unwrap();
    assert_eq!(pod["status"]["containerStatuses"][LENGTH - 1]["restartCount"], LENGTH);
    assert!(conditions::holds(&pod["status"], "Ready"));
}

#[test]
fn each_named_target_port_is_resolved() {
    let mut model = Model::new(0);
    let ports = list(|port| json!({ "name": format!("p{port}"), "containerPort": port }));
    let pod = model.pod("backend", json!({ "containers": [{ "name": "c", "ports": ports }] }));
    model.edit(&pod, |pod| pod["status"].set("podIP", "198.18.0.9"));
    let ports = list(|port| json!({ "port": 1, "targetPort": format!("p{port}") }));
    let spec = json!({ "selector": { "app": "a" }, "ports": ports });
    let metadata = json!({ "namespace": "n", "name": "a" });
    model.create(Resource::Service, json!({ "metadata": metadata, "spec": spec }));
    let service = Resource::Service.id("n", "a");
    let (_, slice) = model.first_write("endpointslice-controller", &service).unwrap();
    assert_eq!(slice["ports"][LENGTH - 1]["port"], LENGTH);
}

#[test]
fn an_adopted_pod_keeps_its_other_owners() {
    let mut model = Model::new(0);
    let pod = model.pod("shared", json!({}));
    let owners = list(|uid| json!({ "uid": format!("other-{uid}") }));
    model.edit(&pod, |pod| pod["metadata"].set("ownerReferences", owners));
    let set = model.workload(Resource::ReplicaSet, json!({}));
    let (_, adopted) = model.first_write("replicaset-controller", &set).unwrap();
    assert_eq!(adopted["metadata"].items("ownerReferences").len(), LENGTH + 1);
}

#[test]
fn the_requests_of_each_sidecar_count() {
    let mut model = Model::new(0);
    let sidecars = list(|name| {
        let requests = json!({ "cpu": "1m", format!("example.com/r{name}"): "0" });
        json!({ "restartPolicy": "Always", "resources": { "requests": requests } })
    });
    let fits = ["2", "2001m"].map(|cpu| {
        let containers = json!([{ "name": "c", "resources": { "requests": { "cpu": cpu } } }]);
        model.fits(json!({ "initContainers": sidecars, "containers": containers }))
    });
    assert_eq!(fits, [true, false], "the sidecars take 30 of 32 processors");
}

#[test]
fn only_some_lacking_resources_are_named() {
    let mut model = Model::new(0);
    let requests: Value =
        (0..LENGTH).map(|name| (format!("example.com/r{name}"), json!("1"))).collect();
    let containers = json!([{ "name": "c", "resources": { "requests": requests } }]);
    let id = model.pod("greedy", json!({ "containers": containers }));
    let (_, pod) = model.first_write("default-scheduler", &id).unwrap();
    let message = conditions::find(&pod["status"], "PodScheduled").text("message");
    assert_eq!(message.matches("Insufficient example.com/").count(), 10);
}
