//! Tests that required scheduling rules keep a pod pending until they are satisfied.

use api::json::Fields;
use features::Gate;
use serde_json::{Value, json};

use super::ClusterModel;
use crate::reconcile::conditions;
use crate::scheduler::census::DomainCountCache;
use crate::scheduler::devices::ClaimKind;
use crate::scheduler::placement::REQUIRED;
use crate::{Id, Resource};

const HOST: &str = "kubernetes.io/hostname";

impl ClusterModel {
    #[track_caller]
    pub(super) fn assert_unschedulable(&mut self, pod: &Id, reason: &str) {
        self.settle(&|_| ());
        let why = conditions::find(self.status(pod), "PodScheduled").text("message");
        assert!(why.contains(reason), "{why}");
    }

    fn settled_pods_per_node(&mut self) -> [usize; 4] {
        self.settle(&|_| ());
        [0, 1, 2, 3].map(|index| self.cluster.pod_count_on(&format!("node-{index}")))
    }

    fn put_in_zone(&mut self, node: &str, zone: &str) {
        self.edit(&Resource::Node.id("", node), |it| it["metadata"]["labels"].set("zone", zone));
    }
}

fn affinity(kind: &str, app: &str) -> Value {
    let term = json!({ "topologyKey": HOST, "labelSelector": { "matchLabels": { "app": app } } });
    json!({ "affinity": { kind: { REQUIRED: [term] } } })
}

fn spread(key: &str) -> Value {
    json!({ "topologySpreadConstraints": [{
        "maxSkew": 1, "topologyKey": key, "whenUnsatisfiable": "DoNotSchedule",
        "labelSelector": { "matchLabels": { "app": "a" } },
    }] })
}

fn model_with_replica_set(seed: u64, count: usize, spec: &Value) -> ClusterModel {
    let mut model = ClusterModel::new(seed);
    model.add_workload(
        Resource::ReplicaSet,
        json!({ "replicas": count, "template": { "spec": spec } }),
    );
    model
}

#[test]
fn pod_affinity_keeps_a_pod_pending_until_a_matching_pod_is_scheduled() {
    let mut model = ClusterModel::new(0);
    let pod = model.add_pod("web", affinity("podAffinity", "db"));
    model.assert_unschedulable(&pod, "4 node(s) didn't match pod affinity rules");
    let db = model.add_pod("db", json!({ "nodeSelector": { HOST: "node-2" } }));
    model.edit(&db, |it| it["metadata"]["labels"].set("app", "db"));
    assert_eq!(model.settled_pods_per_node(), [0, 0, 2, 0]);
}

#[test]
fn a_workload_is_spread_evenly_although_one_node_has_other_pods() {
    for (replicas, expected) in [(3, [3, 1, 1, 1]), (4, [4, 1, 1, 1]), (8, [5, 2, 2, 2])] {
        let mut model = ClusterModel::new(replicas);
        for name in ["x", "y", "z"] {
            let pod = model.add_pod(name, json!({ "nodeName": "node-0" }));
            model.edit(&pod, |it| it["metadata"]["labels"].set("app", "other"));
        }
        model.add_workload(Resource::ReplicaSet, json!({ "replicas": replicas }));
        assert_eq!(model.settled_pods_per_node(), expected);
    }
}

#[test]
fn pods_with_affinity_to_each_other_land_on_one_node() {
    for seed in 0..3 {
        assert!(
            model_with_replica_set(seed, 4, &affinity("podAffinity", "a"))
                .settled_pods_per_node()
                .contains(&4)
        );
    }
}

#[test]
fn the_unschedulable_message_says_whose_anti_affinity_blocks_the_pod() {
    let mut model = ClusterModel::new(0);
    for name in ["a", "b", "c", "d"] {
        model.add_pod(name, affinity("podAntiAffinity", "a"));
    }
    assert_eq!(model.settled_pods_per_node(), [1; 4]);
    let pod = model.add_pod("plain", json!({}));
    model.assert_unschedulable(&pod, "4 node(s) didn't satisfy existing pods anti-affinity rules");
    let pod = model.add_pod("own", affinity("podAntiAffinity", "a"));
    model.assert_unschedulable(&pod, "4 node(s) didn't match pod anti-affinity rules");
}

#[test]
fn zone_spread_keeps_pods_pending_until_nodes_have_zone_labels() {
    let mut model = ClusterModel::new(0);
    model.has_conflicts = false;
    for index in 0..7 {
        model.add_pod(&format!("p{index}"), spread("zone"));
    }
    let pod = model.add_pod("last", spread("zone"));
    model.assert_unschedulable(&pod, "topology spread constraints (missing required label)");
    for (node, zone) in [("node-0", "a"), ("node-1", "a"), ("node-2", "b")] {
        model.put_in_zone(node, zone);
    }
    assert_eq!(model.settled_pods_per_node(), [2, 2, 4, 0]);
}

#[test]
fn topology_spread_honors_node_affinity_policy_min_domains_and_selector() {
    for (field, value, placed) in [
        ("nodeAffinityPolicy", json!("Honor"), 3),
        ("nodeAffinityPolicy", json!("Ignore"), 1),
        ("minDomains", json!(2), 1),
        ("labelSelector", Value::Null, 3),
    ] {
        let mut spec = spread(HOST);
        spec["topologySpreadConstraints"][0][field] = value;
        spec["nodeSelector"] = json!({ HOST: "node-0" });
        assert_eq!(
            model_with_replica_set(0, 3, &spec).settled_pods_per_node(),
            [placed, 0, 0, 0],
            "{spec}"
        );
    }
}

#[test]
fn a_cached_domain_count_is_updated_without_rescanning_all_pods() {
    let mut model = ClusterModel::new(0);
    let mut census = DomainCountCache::default();
    census.count(&model.cluster, 0, || (4, Vec::new()), |_, _| None);
    census.record_pod_change(&model.add_pod("new", json!({ "nodeName": "node-1" })));
    let count = census.count(&model.cluster, 0, || panic!("surveyed"), |_, node| Some(node.name()));
    assert_eq!(count.pods.get("node-1"), Some(&1));
}

#[test]
fn a_pod_waits_for_its_resource_claim_and_template() {
    let mut model = ClusterModel::new(0);
    let claims = json!([
        { "name": "a", "resourceClaimName": "gpu" },
        { "name": "b", "resourceClaimTemplateName": "gpu" },
    ]);
    model.add_pod("p", json!({ "resourceClaims": claims }));
    for kind in [ClaimKind::Claim, ClaimKind::Template] {
        assert_eq!(model.settled_pods_per_node(), [0; 4]);
        model.may_fit = model.cluster.set_device_claim(kind, "n", "gpu", true).may_fit;
    }
    assert_eq!(model.settled_pods_per_node(), [1, 0, 0, 0]);
}

#[test]
fn an_ephemeral_volume_waits_for_its_class_and_an_allowed_node() {
    for (mode, reason) in [
        ("WaitForFirstConsumer", "4 node(s) didn't find available persistent volumes to bind"),
        ("Immediate", "4 node(s) didn't match PersistentVolume's node affinity"),
    ] {
        let mut model = ClusterModel::new(0);
        let spec = json!({
            "storageClassName": "zonal", "accessModes": ["ReadWriteOnce"],
            "resources": { "requests": { "storage": "1Gi" } },
        });
        let volume =
            json!({ "name": "v", "ephemeral": { "volumeClaimTemplate": { "spec": spec } } });
        let pod = model.add_pod("p", json!({ "volumes": [volume] }));
        model.assert_unschedulable(&pod, "pod has unbound immediate PersistentVolumeClaims");
        let class = json!({
            "metadata": { "name": "zonal" }, "provisioner": "a.b/c", "volumeBindingMode": mode,
            "allowedTopologies": [{ "matchLabelExpressions": [{ "key": "zone", "values": ["a"] }] }],
        });
        model.create(Resource::StorageClass, class);
        model.assert_unschedulable(&pod, reason);
        model.put_in_zone("node-3", "a");
        assert_eq!(model.settled_pods_per_node(), [0, 0, 0, 1]);

        model.add(Resource::Claim, "q-v", &spec);
        let other = model.add_pod("q", json!({ "volumes": [volume] }));
        model.assert_unschedulable(
            &other,
            "PVC n/q-v was not created for pod n/q (pod is not owner)",
        );
    }
}

#[test]
fn a_pod_stays_in_the_zone_and_region_of_its_volume() {
    let zone = "topology.kubernetes.io/zone";
    let region = "topology.kubernetes.io/region";
    let old_zone = "failure-domain.beta.kubernetes.io/zone";

    for (node_key, key, value, fits) in [
        (zone, zone, "a", true),
        (zone, zone, "b", false),
        (zone, zone, "b__a", true),
        (zone, zone, "b____c", true),
        (zone, region, "a", false),
        (zone, old_zone, "a", true),
        (zone, old_zone, "b", false),
        (old_zone, zone, "a", false),
        ("other", zone, "b", true),
    ] {
        let mut model = ClusterModel::new(0);
        let node = Resource::Node.id("", "node-0");
        model.edit(&node, |it| it["metadata"]["labels"].set(node_key, "a"));

        let metadata = json!({ "name": "v", "labels": { key: value } });
        let spec = json!({ "claimRef": { "namespace": "n", "name": "data" } });
        model.create(Resource::Volume, json!({ "metadata": metadata, "spec": spec }));
        model.add(Resource::Claim, "data", &json!({ "volumeName": "v" }));
        model.settle(&|_| ());

        let volumes = json!([{ "name": "v", "persistentVolumeClaim": { "claimName": "data" } }]);
        let pod =
            model.add_pod("a", json!({ "nodeSelector": { HOST: "node-0" }, "volumes": volumes }));
        if !fits {
            model.assert_unschedulable(&pod, "1 node(s) had no available volume zone");
            model.edit(&Resource::Volume.id("", "v"), |it| it["metadata"]["labels"] = json!({}));
        }
        assert_eq!(model.settled_pods_per_node(), [1, 0, 0, 0], "{node_key} {key}={value}");
    }
}

#[test]
fn pods_on_the_same_node_can_share_a_disk_only_if_it_is_read_only() {
    let gce = |reads: bool| json!({ "gcePersistentDisk": { "pdName": "a", "readOnly": reads } });
    let aws = || json!({ "awsElasticBlockStore": { "volumeID": "a", "readOnly": true } });
    let iscsi = |name: &str| json!({ "iscsi": { "iqn": name } });
    let rbd = |monitors: &[&str]| json!({ "rbd": { "image": "a", "monitors": monitors } });
    let on_node = |disk: &Value| json!({ "nodeSelector": { HOST: "node-0" }, "volumes": [disk] });

    for (held, wanted, fits) in [
        (gce(true), gce(true), true),
        (gce(true), gce(false), false),
        (gce(false), gce(true), false),
        (gce(false), aws(), true),
        (aws(), aws(), false),
        (iscsi("a"), iscsi("a"), false),
        (iscsi("a"), iscsi("b"), true),
        (rbd(&["a", "b"]), rbd(&["b", "c"]), false),
        (rbd(&["a"]), rbd(&["b"]), true),
    ] {
        let mut model = ClusterModel::new(0);
        let first = model.add_pod("first", on_node(&held));
        model.settle(&|_| ());

        let second = model.add_pod("second", on_node(&wanted));
        if !fits {
            model.assert_unschedulable(&second, "1 node(s) had no available disk");
            // The cached scheduling failure must not apply to a pod without the disk.
            model.add_pod("plain", on_node(&json!({ "emptyDir": {} })));
            assert_eq!(model.settled_pods_per_node(), [2, 0, 0, 0]);
            model.delete(&first, true);
        }
        assert_eq!(model.settled_pods_per_node(), [2, 0, 0, 0], "{held} {wanted}");
    }
}

#[test]
fn a_node_is_rejected_if_its_declared_features_lack_a_required_feature() {
    let restarts =
        json!({ "name": "c", "restartPolicyRules": [{ "action": "RestartAllContainers" }] });
    let mounts = json!({ "name": "c", "volumeMounts": [{ "bindMountOptions": ["noexec"] }] });
    for (feature, mut spec) in [
        ("RestartAllContainersOnContainerExits", json!({ "containers": [restarts] })),
        ("UserNamespacesHostNetworkSupport", json!({ "hostNetwork": true, "hostUsers": false })),
        ("VolumeBindMountOptions", json!({ "containers": [mounts] })),
    ] {
        let mut model = ClusterModel::new(0);
        model.cluster.features = model.cluster.features.with(Gate::named(feature).unwrap(), true);
        let node = Resource::Node.id("", "node-0");
        model.edit(&node, |it| drop(it["status"].take_member("declaredFeatures")));
        spec["nodeSelector"] = json!({ HOST: "node-0" });
        model.add_pod("first", spec.clone());
        assert_eq!(model.settled_pods_per_node(), [1, 0, 0, 0]);
        model.edit(&node, |it| it["status"]["declaredFeatures"] = json!(["Other"]));
        let pod = model.add_pod("second", spec);
        model.assert_unschedulable(&pod, "1 node(s) didn't match Pod's required features");
        model.add_pod("plain", json!({ "nodeSelector": { HOST: "node-0" } }));
        assert_eq!(model.settled_pods_per_node(), [2, 0, 0, 0]);
        model.edit(&node, |it| it["status"]["declaredFeatures"] = json!([feature]));
        assert_eq!(model.settled_pods_per_node(), [3, 0, 0, 0]);
    }
}

#[test]
fn new_and_stored_nodes_can_be_selected_by_their_beta_labels() {
    let mut model = ClusterModel::new(0);
    let stable = json!({ "kubernetes.io/os": "linux", "kubernetes.io/arch": "arm64" });
    model.edit(&Resource::Node.id("", "node-2"), |it| it["metadata"].set("labels", stable));
    for arch in ["amd64", "arm64"] {
        let beta = json!({ "beta.kubernetes.io/os": "linux", "beta.kubernetes.io/arch": arch });
        model.add_pod(arch, json!({ "nodeSelector": beta }));
    }
    assert_eq!(model.settled_pods_per_node(), [1, 0, 1, 0]);
}
