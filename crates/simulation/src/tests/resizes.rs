//! A pod is resized only if its node has room, and a node's room follows its capacity.

use api::json::Fields;
use features::Gate;
use serde_json::{Value, json};

use super::ClusterModel;
use crate::kubelet::resize;
use crate::reconcile::conditions;
use crate::{Id, Resource};

fn containers(cpu: &str) -> Value {
    json!([{ "name": "c", "resources": { "requests": { "cpu": cpu } } }])
}

/// Changes the pod's CPU request to `cpu`. Returns the reason if the resize is pending, and the
/// pod's allocated CPU.
fn resize_to(model: &mut ClusterModel, pod: &Id, cpu: &str) -> Value {
    model.edit(pod, |it| it["spec"]["containers"][0]["resources"]["requests"]["cpu"] = cpu.into());
    // Run a fixed number of steps: `settle` would fail, because a pending resize is retried
    // forever.
    model.run(300, &|_| ());
    let status = model.status(pod);
    let allocated = &status["containerStatuses"][0]["allocatedResources"];
    json!([conditions::find(status, resize::PENDING)["reason"], allocated["cpu"]])
}

/// Two pods that each request 12 of the node's 32 CPUs.
fn two_pods() -> (ClusterModel, [Id; 2]) {
    let mut model = ClusterModel::new(0);
    let spec = json!({ "nodeName": "node-0", "containers": containers("12") });
    let pods = ["a", "b"].map(|name| model.add_pod(name, spec.clone()));
    model.settle(&|_| ());
    (model, pods)
}

#[test]
fn an_infeasible_resize_stays_pending_until_it_is_reduced() {
    let (mut model, [pod, _]) = two_pods();
    assert_eq!(resize_to(&mut model, &pod, "500"), json!(["Infeasible", "12"]));
    assert_eq!(resize_to(&mut model, &pod, "21"), json!(["Deferred", "12"]));
    assert_eq!(resize_to(&mut model, &pod, "20"), json!([null, "20"]));
}

#[test]
fn a_resize_is_no_longer_pending_once_the_pod_has_ended() {
    let (mut model, [pod, _]) = two_pods();
    assert_eq!(resize_to(&mut model, &pod, "500"), json!(["Infeasible", "12"]));
    model.delete_but_keep(&pod);
    assert_eq!(*conditions::find(model.status(&pod), resize::PENDING), Value::Null);
}

#[test]
fn a_pod_keeps_its_old_allocation_while_its_resize_is_pending() {
    let (mut model, [first, second]) = two_pods();
    assert_eq!(resize_to(&mut model, &first, "24"), json!(["Deferred", "12"]));
    assert_eq!(resize_to(&mut model, &second, "24"), json!(["Deferred", "12"]));
    assert_eq!(resize_to(&mut model, &second, "20"), json!([null, "20"]));
}

#[test]
fn an_allocatable_extended_resource_follows_its_capacity_unless_it_was_written_by_hand() {
    const GPU: &str = "example.com/gpu";
    let mut model = ClusterModel::new(0);
    let node = Resource::Node.id("", "node-0");
    for (writes, expected) in [
        (&[("capacity", Some("4"))][..], Some("4")),
        (&[("capacity", Some("8"))], Some("8")),
        (&[("capacity", Some("6")), ("capacity", Some("5"))], Some("5")),
        (&[("capacity", None)], None),
        (&[("capacity", Some("4")), ("allocatable", Some("1"))], Some("1")),
        (&[("capacity", Some("8"))], Some("1")),
    ] {
        for (list, amount) in writes {
            model.edit(&node, |node| match amount {
                Some(amount) => node["status"][list].set(GPU, *amount),
                None => drop(node["status"][list].take_member(GPU)),
            });
        }
        model.settle(&|_| ());
        assert_eq!(model.status(&node)["allocatable"][GPU].as_str(), expected, "{writes:?}");
    }

    // One write sets both, and the amount happens to be the former capacity.
    model.edit(&node, |node| {
        node["status"]["capacity"].set(GPU, "16");
        node["status"]["allocatable"].set(GPU, "8");
    });
    model.settle(&|_| ());
    assert_eq!(model.status(&node)["allocatable"][GPU], "8");
}

#[test]
fn a_pods_first_status_has_its_totals() {
    let both = json!({ "cpu": "100m", "memory": "1Gi" });
    let spec = json!({ "nodeName": "node-0", "overhead": { "cpu": "10m" }, "containers": [
        { "name": "a", "resources": { "requests": both, "limits": both } },
        { "name": "b", "resources": {
            "requests": { "cpu": "1", "ephemeral-storage": "1G", "memory": "1Gi" },
            "limits": { "memory": "2Gi" } } },
    ] });
    let mut model = ClusterModel::new(0);
    let pod = model.add_pod("a", spec);
    let (_, written) = model.first_write("kubelet", &pod).unwrap();
    let allocated = json!({ "cpu": "1110m", "ephemeral-storage": "1G", "memory": "2Gi" });
    assert_eq!(written["status"]["allocatedResources"], allocated);
    // One container may use any amount of CPU, so the pod may too.
    let resources =
        json!({ "requests": { "cpu": "1110m", "memory": "2Gi" }, "limits": { "memory": "3Gi" } });
    assert_eq!(written["status"]["resources"], resources);

    let gate = Gate::InPlacePodLevelResourcesVerticalScaling;
    model.cluster.features = model.cluster.features.with(gate, false);
    let (_, written) = model.first_write("kubelet", &pod).unwrap();
    assert!(!written["status"].has("resources") && !written["status"].has("allocatedResources"));
}

#[test]
fn a_resize_of_pod_level_resources_waits_for_room_too() {
    let mut model = ClusterModel::new(0);
    let spec = json!({ "nodeName": "node-0", "resources": { "requests": { "cpu": "12" } } });
    let [first, second] = ["a", "b"].map(|name| model.add_pod(name, spec.clone()));
    model.settle(&|_| ());
    for (pod, cpu, expected) in [
        (&first, "24", json!(["Deferred", "12", "12"])),
        (&second, "21", json!(["Deferred", "12", "12"])),
        (&second, "20", json!([null, "20", "20"])),
    ] {
        model.edit(pod, |it| it["spec"]["resources"]["requests"]["cpu"] = cpu.into());
        model.run(300, &|_| ());
        let status = model.status(pod);
        let reason = &conditions::find(status, resize::PENDING)["reason"];
        let amounts = [&status["allocatedResources"], &status["resources"]["requests"]];
        assert_eq!(json!([reason, amounts[0]["cpu"], amounts[1]["cpu"]]), expected);
    }
}
