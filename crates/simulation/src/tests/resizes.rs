//! A pod is resized only if its node has room.

use serde_json::{Value, json};

use super::ClusterModel;
use crate::{Id, conditions, resize};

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
