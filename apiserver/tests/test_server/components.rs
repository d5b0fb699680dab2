//! A ComponentStatus reports a component as healthy only if the server knows that it is.

use serde_json::{Value, json};

use crate::support::{Client, start};

const COMPONENTS: &str = "/api/v1/componentstatuses";
const LEASES: &str = "/apis/coordination.k8s.io/v1/namespaces/kube-system/leases";

/// The status of the store, the controller manager and the scheduler.
async fn health(admin: &mut Client) -> Vec<Value> {
    let mut statuses = Vec::new();
    for name in ["etcd-0", "controller-manager", "scheduler"] {
        let (code, component) = admin.get(&format!("{COMPONENTS}/{name}")).await;
        assert_eq!((code, &component["metadata"]["name"]), (200, &json!(name)), "{component}");
        assert_eq!(component["conditions"][0]["type"], "Healthy");
        statuses.push(component["conditions"][0]["status"].clone());
    }
    statuses
}

#[tokio::test]
async fn a_program_is_healthy_only_while_its_lease_is_held() {
    let (_server, mut admin) = start(&[]).await;
    assert_eq!(health(&mut admin).await, ["True", "Unknown", "Unknown"]);

    for (name, holder, seconds, expected) in [
        ("kube-scheduler", "a", i32::MAX, ["True", "Unknown", "True"]),
        ("kube-controller-manager", "a", i32::MAX, ["True", "True", "Unknown"]),
        ("kube-scheduler", "a", 15, ["True", "Unknown", "Unknown"]),
        ("kube-scheduler", "", i32::MAX, ["True", "Unknown", "Unknown"]),
    ] {
        let spec = json!({
            "holderIdentity": holder,
            "leaseDurationSeconds": seconds,
            "renewTime": "2020-01-01T00:00:00.123456Z",
        });
        admin.create(LEASES, &json!({ "metadata": { "name": name }, "spec": spec })).await;
        assert_eq!(health(&mut admin).await, expected, "{name}: {spec}");
        admin.delete(&format!("{LEASES}/{name}")).await;
    }
}

#[tokio::test]
async fn simulated_programs_are_healthy() {
    let (_server, mut admin) = start(&["--simulate-nodes=1"]).await;
    assert_eq!(health(&mut admin).await, ["True"; 3]);
}
