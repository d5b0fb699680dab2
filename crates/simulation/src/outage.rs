//! Marks the pods of a node that is not ready. The kubelet makes them ready again with the node.

use api::json::Fields;
use serde_json::Value;

use crate::object::{Object, Resource};
use crate::{Cluster, Pass, conditions};

/// Kubernetes gives only the event this reason. In the condition, it tells the mark from a status
/// that a test has written, which must stay.
const REASON: &str = "NodeNotReady";

/// A node without the condition is only waiting for its kubelet.
pub(crate) fn is_down(node: &Object) -> bool {
    !node.is_ready() && !conditions::find(node.status(), "Ready").is_null()
}

pub(crate) fn needs_mark(cluster: &Cluster, pod: &Object) -> bool {
    pod.is_ready() && cluster.get(Resource::Node, "", pod.node()).is_some_and(is_down)
}

/// Upstream: `MarkPodsNotReady`.
pub(crate) fn sync(pass: &mut Pass<'_>) {
    let mut status = pass.object.status().clone();
    conditions::set(&mut status, mark(), &pass.timestamp());
    pass.set_status(status);
    pass.warn(REASON, "Node is not ready");
}

pub(crate) fn mark() -> Value {
    conditions::new("Ready", false, REASON, "")
}

/// Whether a pod is not ready because of its node.
pub(crate) fn is_marked(pod: &Object, node: &Object) -> bool {
    let ready = conditions::find(pod.status(), "Ready");
    ready.text("status") == "False"
        && match ready.text("reason") {
            // A real kube-controller-manager gives none.
            "" => is_down(node),
            reason => reason == REASON,
        }
}
