//! A pod is resized only if its node has room, and a node's room follows its capacity.

use api::json::Fields;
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
