//! Evicts pods that do not tolerate a `NoExecute` taint of their node, and maintains their
//! `DisruptionTarget` condition.

use api::json::Fields;
use serde_json::Value;

use crate::cluster::object::{Object, Resource};
use crate::nodes::node;
use crate::reconcile::conditions;
use crate::scheduler::placement::{self, NodeConstraints};
use crate::{Cluster, Millis, ReconcilePass, Verb, time};

pub(crate) const TARGET: &str = "DisruptionTarget";
const BY_TAINT: &str = "DeletionByTaintManager";
/// If a pod has no `deletionTimestamp` this long after it got `DisruptionTarget`, its eviction is
/// assumed to have failed.
const STALE_SECONDS: i64 = 120;
const REASON: &str = "TaintManagerEviction";

pub(crate) fn is_on_tainted_node(cluster: &Cluster, pod: &Object) -> bool {
    let node = cluster.get(Resource::Node, "", pod.node());
    node.is_some_and(|node| placement::evicting_taints(node).next().is_some())
}

/// How long the pod tolerates its node's `NoExecute` taints; `None` if there is no limit.
fn tolerated_time(cluster: &Cluster, pod: &Object) -> Option<Millis> {
    let node = cluster.get(Resource::Node, "", pod.node())?;
    let taints: Vec<_> = placement::evicting_taints(node).collect();
    (!taints.is_empty())
        .then(|| NodeConstraints::of(pod.spec(), cluster.features).tolerated_time(taints))?
}

/// Evicts a pod when its `tolerationSeconds` expire. The timer starts when the controller first
/// sees the taint, and a server restart resets it. A running timer is never adjusted, but is
/// cancelled if the taint is removed or tolerated forever. If a taint is not tolerated at all, the
/// pod is evicted at once. A pod that is being deleted already only gets the condition.
/// Upstream: `processPodOnNode`.
pub(crate) fn sync(pass: &mut ReconcilePass<'_>) {
    let pod = pass.object;
    if pod.is_deleted && conditions::find(pod.status(), TARGET).text("reason") == BY_TAINT {
        return;
    }
    let named = || format!("Pod {}/{}", pod.id.namespace, pod.name());
    let Some(stay) = tolerated_time(pass.cluster, pod) else {
        if pass.deadline.is_some() {
            pass.event_once(REASON, format!("Cancelling deletion of {}", named()));
        }
        return;
    };
    let earlier = pass.deadline.filter(|_| stay > 0);
    let deadline = earlier.unwrap_or(pass.now.saturating_add(stay));
    pass.plan.deadline = Some(deadline);
    if pass.has_reached(deadline) {
        let message = "Taint manager: deleting due to NoExecute taint";
        pass.set_status(disruption_target_status(pass, BY_TAINT, message));
        pass.event_once(REASON, format!("Marking for deletion {}", named()));
        if !pod.is_deleted {
            pass.delete(Verb::Delete, pod);
        }
    }
}

/// The pod's status with the condition `DisruptionTarget`.
pub(crate) fn disruption_target_status(
    pass: &ReconcilePass<'_>,
    reason: &str,
    message: &str,
) -> Value {
    status_with(pass, conditions::new(TARGET, true, reason, message))
}

pub(crate) fn is_undeleted_disruption_target(_: &Cluster, pod: &Object) -> bool {
    pod.pod.is_disrupted && !pod.is_deleted
}

/// Resets a stale `DisruptionTarget` condition to false on a pod that was never deleted.
/// Upstream: `syncStalePodDisruption`.
pub(crate) fn clear_stale_disruption_target(pass: &mut ReconcilePass<'_>) {
    let cluster = pass.cluster;
    let pod = pass.object;
    let mark = conditions::find(pod.status(), TARGET);
    let stays = match mark.text("reason") {
        "TerminationByKubelet" => true,
        // Keep the condition while the taint eviction controller or the pod garbage collector is
        // still trying to delete the pod.
        BY_TAINT => tolerated_time(cluster, pod).is_some(),
        _ => node::needs_garbage_collection(cluster, pod),
    };
    let stale = time::after(&mark["lastTransitionTime"], Some(STALE_SECONDS));
    if !stays && stale.is_none_or(|time| pass.has_reached(time)) {
        pass.set_status(status_with(pass, conditions::new(TARGET, false, "", "")));
    }
}

fn status_with(pass: &ReconcilePass<'_>, condition: Value) -> Value {
    let mut status = pass.object.status().clone();
    conditions::set(&mut status, condition, &pass.timestamp());
    status
}
