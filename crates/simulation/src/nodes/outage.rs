//! Sets `Ready=False` on the pods of a node that is not ready. The kubelet reverts that when the
//! node recovers.

use api::json::Fields;
use serde_json::Value;

use crate::cluster::object::{Object, Resource};
use crate::reconcile::conditions;
use crate::{Cluster, ReconcilePass};

/// The `reason` of the `Ready=False` condition on a pod whose node is down. Kubernetes sets no
/// reason there. The simulation does, so that it can later revert its own condition without
/// touching a condition that a test has written.
const REASON: &str = "NodeNotReady";

/// Whether a node reports that it is not ready. A node without a Ready condition does not count:
/// its kubelet has yet to register it.
pub(crate) fn is_down(node: &Object) -> bool {
    !node.is_ready() && !conditions::find(node.status(), "Ready").is_null()
}

pub(crate) fn is_ready_on_down_node(cluster: &Cluster, pod: &Object) -> bool {
    pod.is_ready() && cluster.get(Resource::Node, "", pod.node()).is_some_and(is_down)
}

/// Upstream: `MarkPodsNotReady`.
pub(crate) fn sync(pass: &mut ReconcilePass<'_>) {
    let mut status = pass.object.status().clone();
    conditions::set(&mut status, not_ready_condition(), &pass.timestamp());
    pass.set_status(status);
    pass.warn(REASON, "Node is not ready");
}

pub(crate) fn not_ready_condition() -> Value {
    conditions::new("Ready", false, REASON, "")
}

/// Whether a pod is not ready because of its node.
pub(crate) fn is_unready_due_to_node(pod: &Object, node: &Object) -> bool {
    let ready = conditions::find(pod.status(), "Ready");
    ready.text("status") == "False"
        && match ready.text("reason") {
            // A real kube-controller-manager sets no reason.
            "" => is_down(node),
            reason => reason == REASON,
        }
}
