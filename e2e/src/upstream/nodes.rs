//! Node objects without kubelets. Many specs require nodes before they start, but never run
//! anything on them.

use serde_json::{Value, json};

use crate::case::Call;
use crate::error::Error;
use crate::harness::MERGE_PATCH;
use crate::target::Target;

/// The number of nodes. Some specs need more than one.
pub(super) const COUNT: usize = 2;

const NODES: &str = "/api/v1/nodes";

/// Creates the nodes as ready and with free capacity.
pub(super) fn create(target: &Target) -> Result<(), Error> {
    for number in 1..=COUNT {
        target.require(&Call::json("POST", NODES, &node(number)))?;
        // New nodes get the not-ready taint, which a controller would remove in a real cluster.
        let patch = Call::patch(
            format!("{NODES}/{}", name(number)),
            MERGE_PATCH,
            &json!({"spec": {"taints": null}}),
        );
        target.require(&patch)?;
    }
    Ok(())
}

fn name(number: usize) -> String {
    format!("node-{number}")
}

fn node(number: usize) -> Value {
    let name = name(number);
    let capacity =
        json!({"cpu": "4", "memory": "16Gi", "ephemeral-storage": "64Gi", "pods": "110"});
    json!({
        "apiVersion": "v1",
        "kind": "Node",
        "metadata": {
            "name": name,
            "labels": {
                "kubernetes.io/hostname": name,
                "kubernetes.io/os": "linux",
                "kubernetes.io/arch": "amd64",
            },
        },
        "status": {
            "capacity": capacity,
            "allocatable": capacity,
            "conditions": [{
                "type": "Ready",
                "status": "True",
                "reason": "KubeletReady",
                "message": "there is no kubelet, this node is an object only",
            }],
            "addresses": [
                {"type": "InternalIP", "address": format!("192.0.2.{number}")},
                {"type": "Hostname", "address": name},
            ],
            "nodeInfo": {
                "machineID": "", "systemUUID": "", "bootID": "", "kernelVersion": "",
                "osImage": "", "containerRuntimeVersion": "", "kubeProxyVersion": "",
                "kubeletVersion": "v1.37.2", "operatingSystem": "linux", "architecture": "amd64",
            },
        },
    })
}
