//! Pods and claims that wait because of CSI objects, attributes classes and PodGroups.

use api::json::Fields;
use serde_json::{Value, json};

use super::ClusterModel;
use crate::cluster::references::ReferenceKind::{
    self, AttributesClass, Capacity, CsiDriver, CsiNode, PodGroup,
};
use crate::{Id, Resource};

const HOST: &str = "kubernetes.io/hostname";
const DRIVER: &str = "disk.example.com";

fn model_with_storage_class(provisioner: &str) -> ClusterModel {
    let mut model = ClusterModel::new(0);
    model.add_class(provisioner, "WaitForFirstConsumer");
    model
}

fn claim() -> Value {
    json!({
        "storageClassName": "class", "accessModes": ["ReadWriteOnce"],
        "resources": { "requests": { "storage": "2Gi" } },
    })
}

fn csi_node(driver: &str, count: u32) -> Value {
    json!({ "spec": { "drivers": [{ "name": driver, "allocatable": { "count": count } }] } })
}

impl ClusterModel {
    fn put_reference(&mut self, kind: ReferenceKind, name: &str, value: Value) {
        let namespace = if matches!(kind, Capacity | PodGroup) { "n" } else { "" };
        let affected = self.cluster.set_reference(kind, namespace, name, Some(value));
        self.enqueue(affected.ids);
        self.may_fit |= affected.may_fit;
    }

    /// Creates a pod for node-0, and any of its claims that do not exist.
    fn pod_with_claims(&mut self, name: &str, claims: &[&str]) -> Id {
        let mut volumes = Vec::new();
        for name in claims {
            if self.cluster.get(Resource::Claim, "n", name).is_none() {
                self.add(Resource::Claim, name, &claim());
            }
            volumes.push(json!({ "name": name, "persistentVolumeClaim": { "claimName": name } }));
        }
        self.add_pod(name, json!({ "nodeSelector": { HOST: "node-0" }, "volumes": volumes }))
    }

    fn add_free_volume(&mut self, name: &str) {
        let mut spec = claim();
        spec["capacity"] = json!({ "storage": "2Gi" });
        self.create(Resource::Volume, json!({ "metadata": { "name": name }, "spec": spec }));
    }

    fn settle_and_count_ready_pods(&mut self) -> i64 {
        self.settle(&|_| ());
        self.ready_pods()
    }
}

#[test]
fn a_node_takes_no_more_volumes_than_its_csi_node_allows() {
    let mut model = model_with_storage_class(DRIVER);
    model.put_reference(CsiNode, "node-0", csi_node(DRIVER, 2));
    let first = model.pod_with_claims("first", &["a", "b"]);
    model.pod_with_claims("sharing", &["a"]);
    assert_eq!(model.settle_and_count_ready_pods(), 2);
    let pod = model.pod_with_claims("last", &["c"]);
    model.assert_unschedulable(&pod, "1 node(s) exceed max volume count");
    model.delete(&first, true);
    assert_eq!(model.settle_and_count_ready_pods(), 2);
}

#[test]
fn prevent_pod_scheduling_if_missing_rejects_nodes_known_to_lack_the_csi_driver() {
    for (opts_in, node, listed, fits) in [
        (false, "node-0", "other", true),
        (true, "node-0", "other", false),
        (true, "node-1", "other", true),
        (true, "node-1", DRIVER, false),
    ] {
        let mut model = model_with_storage_class(DRIVER);
        let spec = json!({ "preventPodSchedulingIfMissing": opts_in });
        model.put_reference(CsiDriver, DRIVER, json!({ "spec": spec }));
        model.put_reference(CsiNode, node, csi_node(listed, 0));
        let pod = model.pod_with_claims("p", &["a"]);
        if !fits {
            model.assert_unschedulable(
                &pod,
                "1 disk.example.com CSI driver is not installed on the node",
            );
            model.put_reference(CsiNode, "node-0", csi_node(DRIVER, 1));
        }
        assert_eq!(model.settle_and_count_ready_pods(), 1, "{opts_in} {node} {listed}");
    }
}

#[test]
fn a_csi_driver_without_csi_nodes_or_capacities_does_not_block_scheduling() {
    let mut model = model_with_storage_class(DRIVER);
    let spec = json!({ "preventPodSchedulingIfMissing": true, "storageCapacity": true });
    model.put_reference(CsiDriver, DRIVER, json!({ "spec": spec }));
    model.pod_with_claims("p", &["a"]);
    assert_eq!(model.settle_and_count_ready_pods(), 1);
}

#[test]
fn only_a_new_volume_needs_storage_capacity() {
    let elsewhere = json!({ "matchLabels": { HOST: "node-1" } });
    for (opts_in, mut pool, fits) in [
        (false, json!({ "nodeTopology": {}, "capacity": "1Gi" }), true),
        (true, json!({ "nodeTopology": {}, "capacity": "1Gi" }), false),
        (true, json!({ "nodeTopology": {}, "capacity": "2Gi" }), true),
        (true, json!({ "nodeTopology": {}, "capacity": "2Gi", "maximumVolumeSize": "1Gi" }), false),
        (true, json!({ "nodeTopology": elsewhere, "capacity": "2Gi" }), false),
        (true, json!({ "capacity": "2Gi" }), false),
    ] {
        let mut model = model_with_storage_class(DRIVER);
        model.put_reference(CsiDriver, DRIVER, json!({ "spec": { "storageCapacity": opts_in } }));
        pool.set("storageClassName", "class");
        model.put_reference(Capacity, "pool", pool.clone());
        let pod = model.pod_with_claims("p", &["a"]);
        if !fits {
            model.assert_unschedulable(&pod, "1 node(s) did not have enough free storage");
            model.add_free_volume("v");
        }
        assert_eq!(model.settle_and_count_ready_pods(), 1, "{pool}");
    }
}

#[test]
fn two_claims_of_a_pod_need_two_free_volumes() {
    let mut model = model_with_storage_class("kubernetes.io/no-provisioner");
    model.add_free_volume("v");
    let pod = model.pod_with_claims("p", &["a", "b"]);
    model.assert_unschedulable(&pod, "1 node(s) didn't find available persistent volumes to bind");
    assert_eq!(model.status(&Resource::Volume.id("", "v"))["phase"], "Available");
    model.add_free_volume("w");
    assert_eq!(model.settle_and_count_ready_pods(), 1);
}

#[test]
fn a_claim_waits_for_an_attributes_class_of_its_driver() {
    let mut model = ClusterModel::new(0);
    model.add_class(DRIVER, "Immediate");
    model.cluster.replace_references(AttributesClass, []);
    let mut spec = claim();
    spec.set("volumeAttributesClassName", "gold");
    let id = model.add(Resource::Claim, "a", &spec);
    for (why, next_driver) in [
        ("volumeattributesclasses.storage.k8s.io \"gold\" not found", "other"),
        ("is for driver other which does not match driver name disk.example.com", DRIVER),
    ] {
        model.settle(&|_| ());
        assert!(
            model.event_messages("ProvisioningFailed").iter().any(|it| it.ends_with(why)),
            "{why}"
        );
        assert_eq!(model.cluster.ids(Resource::Volume), []);
        model.put_reference(AttributesClass, "gold", json!({ "driverName": next_driver }));
    }
    model.settle(&|_| ());
    assert_eq!(model.status(&id)["phase"], "Bound");
}

#[test]
fn a_pod_waits_for_its_group_and_the_rest_of_its_gang() {
    let member = |group: &str| json!({ "schedulingGroup": { "podGroupName": group } });
    let group = |policy: Value| json!({ "spec": { "schedulingPolicy": policy } });
    let mut model = ClusterModel::new(0);
    model.add_pod("before-groups-are-served", member("other"));
    assert_eq!(model.settle_and_count_ready_pods(), 1);
    model.put_reference(PodGroup, "pair", group(json!({ "gang": { "minCount": 2 } })));
    let waiting = [model.add_pod("a", member("pair")), model.add_pod("b", member("later"))];
    assert_eq!(model.settle_and_count_ready_pods(), 1);
    assert!(waiting.iter().all(|pod| !model.status(pod).has("conditions")));
    model.put_reference(PodGroup, "later", group(json!({ "basic": {} })));
    assert_eq!(model.settle_and_count_ready_pods(), 2);
    model.add_pod("c", member("pair"));
    assert_eq!(model.settle_and_count_ready_pods(), 4);
}
