//! Creates and deletes pods until a ReplicaSet or ReplicationController has its desired replicas.

use api::json::Fields;
use serde_json::json;

use crate::cluster::object::{Resource, count};
use crate::reconcile::conditions;
use crate::workloads::owner::sort_for_deletion;
use crate::{ReconcilePass, Verb};

pub(crate) const REPLICA_FAILURE: &str = "ReplicaFailure";

/// Upstream: `ReplicaSetController.syncReplicaSet`.
pub(crate) fn sync(pass: &mut ReconcilePass<'_>) {
    let set = pass.object;
    let Some(mut pods) =
        pass.claim_children(Resource::Pod, |pod| !pod.has_ended || pod.controller().is_some())
    else {
        return;
    };

    let terminating = count(&pods, |pod| pod.is_deleted && !pod.has_ended);
    if !set.is_deleted && count(&pods, |pod| pod.is_active()) < set.replicas() {
        pass.delete_excess_ended_pods(&pods);
    }
    pods.retain(|pod| pod.is_active());

    let template = set.spec().member("template");
    let wanted =
        if set.is_deleted { pods.len() } else { usize::try_from(set.replicas()).unwrap_or(0) };
    for _ in pods.len()..wanted {
        if !pass.may_create(Resource::Pod) {
            break;
        }
        pass.create_pod(pass.new_pod(template));
    }

    if pods.len() > wanted {
        sort_for_deletion(&mut pods);
        for pod in pods.iter().take(pods.len() - wanted) {
            pass.delete_pod(pod);
        }
    }

    let labeled = count(&pods, |pod| {
        template
            .member("metadata")
            .entries("labels")
            .all(|(key, value)| pod.labels().value_of(key) == value.as_str())
    });
    let mut status = json!({
        "replicas": pods.len(),
        "fullyLabeledReplicas": labeled,
        "readyReplicas": count(&pods, |pod| pod.is_ready()),
        "availableReplicas": count(&pods, |pod| pass.is_available(pod, set)),
        "conditions": set.status().items("conditions"),
    });
    if set.id.resource == Resource::ReplicaSet {
        status.set("terminatingReplicas", terminating);
    }

    match pass.failure.filter(|failure| {
        pods.len() != wanted && matches!(failure.verb, Verb::Create | Verb::Delete)
    }) {
        None => {
            conditions::remove(&mut status, REPLICA_FAILURE);
        }
        // Keep the first error message. Each retry's error has a different generated pod name, so
        // updating the message would cause a status write per retry.
        Some(_) if conditions::is_true(&status, REPLICA_FAILURE) => {}
        Some(failure) => {
            let condition =
                conditions::new(REPLICA_FAILURE, true, failure.event().reason, &failure.message);
            conditions::set(&mut status, condition, &pass.timestamp());
        }
    }

    pass.set_status(status);
}
