//! Pods that wait for a node.

use api::json::Fields;
use serde_json::json;

use super::{ClusterModel, PARSED};
use crate::reconcile::conditions;
use crate::scheduler::placement::REQUIRED;
use crate::{Resource, new_node};

#[test]
fn pending_pods_are_scheduled_by_priority_and_then_by_age() {
    for seed in 0..4 {
        let mut model = ClusterModel::new(seed);
        model.has_conflicts = false;
        let containers = json!([{ "name": "c", "resources": { "requests": { "cpu": "20" } } }]);
        let selector = json!({ "kubernetes.io/hostname": "node-1" });
        let pods = [("e", 0), ("d", -1), ("c", 0), ("b", 9), ("a", 0)].map(|(namespace, priority)| {
            let spec = json!({ "containers": containers, "nodeSelector": selector, "priority": priority });
            let metadata = json!({ "namespace": namespace, "name": "p" });
            model.create(Resource::Pod, json!({ "metadata": metadata, "spec": spec }));
            model.settle(&|_| ());
            Resource::Pod.id(namespace, "p")
        });
        for next in [0, 3, 2, 4, 1] {
            assert!(model.cluster.object(&pods[next]).unwrap().is_ready(), "{next}, seed {seed}");
            model.delete(&pods[next], true);
            model.settle(&|_| ());
        }
    }
}

#[test]
fn adding_nodes_causes_few_writes_and_one_event_per_pending_pod() {
    let mut model = ClusterModel::new(0);
    model.has_conflicts = false;
    let pods = ["a", "b", "c", "d", "e", "f"]
        .map(|name| model.add_pod(name, json!({ "nodeSelector": { "pool": "gpu" } })));
    model.settle(&|_| ());
    model.journal = Some(Vec::new());
    for index in 4..34 {
        model.create(
            Resource::Node,
            new_node(&format!("node-{index}"), index, model.cluster.features, model.now),
        );
        model.wait(1000);
    }
    model.settle(&|_| ());
    let writes = model.journal.iter().flatten().filter(|(id, _)| *id == pods[0]).count();
    assert!(writes <= 9, "{writes}");
    assert_eq!(model.events.len(), pods.len());
    let message = conditions::find(model.status(&pods[0]), "PodScheduled").text("message");
    assert!(message.starts_with("0/34 nodes"), "{message}");

    let before = PARSED.get();
    model.retry_waiting_pods();
    assert!(PARSED.get() <= before + 1, "one pod stands for all that are like it");

    // A pod that fits does not wait for its back-off.
    model.edit(&Resource::Node.id("", "node-0"), |it| it["metadata"]["labels"].set("pool", "gpu"));
    model.wait(1);
    assert_eq!(model.ready_pods(), 6);
}

#[test]
fn the_message_names_the_first_check_that_each_node_fails() {
    let spread =
        json!([{ "maxSkew": 1, "topologyKey": "rack", "whenUnsatisfiable": "DoNotSchedule" }]);
    let pinned = |names: &[&str]| {
        let fields = names
            .iter()
            .map(|it| json!({ "key": "metadata.name", "operator": "In", "values": [it] }));
        let terms = json!([{ "matchFields": Vec::from_iter(fields) }]);
        json!({ "affinity": { "nodeAffinity": { REQUIRED: { "nodeSelectorTerms": terms } } } })
    };
    for (mut spec, expected) in [
        (json!({ "topologySpreadConstraints": spread }), "4 Insufficient cpu"),
        (
            pinned(&["node-1"]),
            "1 Insufficient cpu, 3 node(s) didn't satisfy plugin(s) [NodeAffinity]",
        ),
        (pinned(&["node-1", "node-2"]), "pod affinity terms conflict"),
    ] {
        let mut model = ClusterModel::new(0);
        let resources = json!({ "requests": { "cpu": "1000" } });
        spec.set("containers", json!([{ "name": "c", "resources": resources }]));
        let pod = model.add_pod("a", spec);
        model.assert_unschedulable(&pod, &format!("0/4 nodes are available: {expected}."));
    }
}
