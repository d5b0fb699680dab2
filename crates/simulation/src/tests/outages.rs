//! Tests of pods on nodes that are not ready.

use api::json::Fields;
use serde_json::json;

use super::ClusterModel;
use crate::reconcile::conditions;
use crate::steering::state;
use crate::{Id, Resource, time};

impl ClusterModel {
    fn write_readiness(&mut self, id: &Id, status: &str) {
        let ready = json!({ "type": "Ready", "status": status });
        let now = time::format(self.now);
        self.edit(id, |it| conditions::set(&mut it["status"], ready, &now));
    }

    /// Adds two pods to `node-0`. Only the second has the state annotation, which is set to
    /// `ready`.
    fn add_plain_and_annotated_pods(&mut self) -> [Id; 2] {
        let spec = json!({ "nodeName": "node-0", "containers": [{ "name": "c" }] });
        let pods = ["plain", "steered"].map(|name| self.add(Resource::Pod, name, &spec));
        self.edit(&pods[1], |pod| {
            pod["metadata"].ensure("annotations").set(state::ANNOTATION, "ready");
        });
        pods
    }
}

#[test]
fn a_disruption_budget_counts_only_pods_on_ready_nodes() {
    for mut model in (0..5).map(ClusterModel::new) {
        model.add_plain_and_annotated_pods();
        let spec = json!({ "nodeName": "node-1", "containers": [{ "name": "c" }] });
        model.add(Resource::Pod, "elsewhere", &spec);
        let spec = json!({ "minAvailable": 1, "selector": {} });
        let budget = model.add(Resource::Budget, "all", &spec);
        for (status, ready) in [("False", 1), ("True", 3), ("Unknown", 1), ("True", 3)] {
            model.write_readiness(&Resource::Node.id("", "node-0"), status);
            model.settle(&|_| ());
            assert_eq!(model.ready_pods(), ready, "{status}");
            assert_eq!(model.status(&budget)["disruptionsAllowed"], ready - 1, "{status}");
        }
        assert_eq!(model.event_messages("NodeNotReady"), ["node-controller: Node is not ready"]);
    }
}

#[test]
fn pods_set_unready_by_a_real_controller_manager_stay_so_until_the_node_is_ready() {
    let mut model = ClusterModel::new(0);
    let node = Resource::Node.id("", "node-0");
    let pods = model.add_plain_and_annotated_pods();
    model.settle(&|_| ());
    model.write_readiness(&node, "False");
    for pod in &pods {
        model.write_readiness(pod, "False");
    }
    model.settle(&|model| assert_eq!(model.ready_pods(), 0));
    model.write_readiness(&node, "True");
    model.settle(&|_| ());
    assert_eq!(model.ready_pods(), 2);

    // On a ready node, this condition counts as written by a test, and stays.
    model.write_readiness(&pods[0], "False");
    model.settle(&|_| ());
    assert_eq!(model.ready_pods(), 1);
}
