//! Deletes the pods that do not tolerate a `NoExecute` taint of their node.

use api::json::Fields;
use features::Gate;
use serde_json::Value;

use crate::object::{Object, Resource};
use crate::placement::{self, Demands};
use crate::{Cluster, Pass, Verb, conditions};

const REASON: &str = "TaintManagerEviction";

pub(crate) fn is_on_tainted_node(cluster: &Cluster, pod: &Object) -> bool {
    let node = cluster.get(Resource::Node, "", pod.node());
    node.is_some_and(|node| placement::evicting_taints(node).next().is_some())
}

/// A tolerated time counts from when the controller first sees the taint on the pod's node, so a
/// restart begins it anew. Only the end of the taint or a toleration without a limit changes it.
/// Upstream: `processPodOnNode`.
pub(crate) fn sync(pass: &mut Pass<'_>) {
    let pod = pass.object;
    if pod.is_deleted {
        return;
    }
    let named = || format!("Pod {}/{}", pod.id.namespace, pod.name());
    let node = pass.cluster.get(Resource::Node, "", pod.node());
    let taints: Vec<_> = node.into_iter().flat_map(placement::evicting_taints).collect();
    let stay = (!taints.is_empty()).then(|| Demands::of(pod.spec()).stay(taints)).flatten();
    let Some(stay) = stay else {
        if pass.deadline.is_some() {
            pass.report(REASON, format!("Cancelling deletion of {}", named()));
        }
        return;
    };
    let earlier = pass.deadline.filter(|_| stay > 0);
    let deadline = earlier.unwrap_or(pass.now.saturating_add(stay));
    pass.plan.deadline = Some(deadline);
    if pass.has_reached(deadline) {
        let message = "Taint manager: deleting due to NoExecute taint";
        pass.set_status(disrupted(pass, "DeletionByTaintManager", message));
        pass.report(REASON, format!("Marking for deletion {}", named()));
        pass.delete(Verb::Delete, pod);
    }
}

/// The pod's status with the condition `DisruptionTarget`.
pub(crate) fn disrupted(pass: &Pass<'_>, reason: &str, message: &str) -> Value {
    let pod = pass.object;
    let mut condition = conditions::new("DisruptionTarget", true, reason, message);
    if pass.cluster.features.on(Gate::PodObservedGenerationTracking) {
        condition.set("observedGeneration", pod.generation());
    }
    let mut status = pod.status().clone();
    conditions::set(&mut status, condition, &pass.timestamp());
    status
}
