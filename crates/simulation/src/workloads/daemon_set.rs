//! The DaemonSet controller, which runs one pod on each eligible node.

use std::collections::{BTreeMap, BTreeSet};

use api::json::Fields;
use kinds::groups::TEMPLATE_GENERATION;
use serde_json::{Value, json};

use crate::cluster::object::{Object, Resource, Round, count, resolve_int_or_percent};
use crate::nodes::node::needs_garbage_collection;
use crate::scheduler::placement::{BLOCKING, NodeConstraints, REQUIRED};
use crate::workloads::revisions::{self, POD_LABEL, RevisionHistory, next_to_replace};
use crate::{Millis, ReconcilePass};

/// A pod's copy of its DaemonSet's [`TEMPLATE_GENERATION`].
const GENERATION_LABEL: &str = "pod-template-generation";

/// The taints `node.kubernetes.io/…` that every daemon tolerates.
const TOLERATED: [(&str, &str); 6] = [
    ("not-ready", "NoExecute"),
    ("unreachable", "NoExecute"),
    ("disk-pressure", "NoSchedule"),
    ("memory-pressure", "NoSchedule"),
    ("pid-pressure", "NoSchedule"),
    ("unschedulable", "NoSchedule"),
];

/// The pods of one DaemonSet that are kept on one node.
#[derive(Clone, Copy)]
struct PodsOnNode<'a> {
    /// The node's oldest pod, with preference for active and bound pods.
    oldest: &'a Object,
    /// During a surge, a node has one updated pod and one outdated pod.
    second: Option<&'a Object>,
}

/// Upstream: `DaemonSetsController.syncDaemonSet`.
pub(crate) fn sync(pass: &mut ReconcilePass<'_>) {
    let set = pass.object;
    let cluster = pass.cluster;
    let Some(mut pods) = pass.claim_children(Resource::Pod, |_| true).filter(|_| !set.is_deleted)
    else {
        return;
    };

    let Some(history) = RevisionHistory::of(pass, POD_LABEL) else { return };
    let hash = history.latest.labels().text(POD_LABEL);
    let daemon = new_daemon_pod(pass, hash);
    let demands = NodeConstraints::of(daemon.member("spec"), pass.cluster.features);
    let is_updated = |pod: &Object| is_updated(set, hash, pod);
    let rolls = set.spec()["updateStrategy"]["type"] == "RollingUpdate";
    let surges = rolls && rolling_update_limit(set, "maxSurge", 1) > 0;

    let used_revisions: BTreeSet<_> = pods.iter().map(|pod| revisions::of_pod(pod)).collect();
    // A deleted pod that has ended, and only waits for its finalizers, keeps no node occupied.
    pods.retain(|pod| !pod.is_deleted || !pod.has_ended || pod.summary.finalizers.is_empty());
    pods.sort_by_key(|pod| (!pod.is_active(), seniority(pod)));

    let mut by_node = BTreeMap::new();
    // With `maxSurge`, ignore terminating pods, so that their replacements can start at once.
    for &pod in pods.iter().filter(|pod| !(surges && pod.is_deleted)) {
        let node = cluster.get(Resource::Node, "", &pod.pod.target_node);
        // The pod garbage collector deletes this pod, unless its node comes back.
        if node.is_none() && needs_garbage_collection(cluster, pod) {
            continue;
        }
        let residents = by_node
            .entry(&*pod.pod.target_node)
            .or_insert(PodsOnNode { oldest: pod, second: None });

        let may_run =
            !pod.has_ended && node.is_some_and(|node| demands.allows_node(node, &["NoExecute"]));
        let is_second =
            surges && residents.second.is_none() && is_updated(pod) != is_updated(residents.oldest);
        if may_run && is_second {
            residents.second = Some(pod);
        } else if !pod.is_deleted && (!may_run || residents.oldest.id != pod.id) {
            pass.delete_pod(pod);
            if pod.phase() == "Failed" && pass.was_last_write_planned {
                warn_of_failed_pod(pass, pod);
            }
        }
    }

    let surging =
        count(by_node.values(), |residents| delete_outdated_if_replaced(pass, *residents, hash));

    let nodes: Vec<_> =
        cluster.list(Resource::Node, "").filter(|it| demands.allows_node(it, &BLOCKING)).collect();
    let desired = count(&nodes, |_| true);
    let mut placed = Vec::new();
    let mut outdated = Vec::new();
    for node in &nodes {
        match by_node.remove(node.name()) {
            Some(PodsOnNode { oldest, second }) if oldest.is_active() => {
                placed.push(oldest);
                if second.is_none() && !is_updated(oldest) {
                    outdated.push(oldest);
                }
            }
            None if pass.may_create(Resource::Pod) => {
                pass.create_pod(pin_to_node(daemon.clone(), node.name()));
            }
            _ => {}
        }
    }

    let available = count(&placed, |pod| pass.is_available(pod, set));
    // A `NoSchedule` taint alone removes no pod, but a rollout removes the outdated ones.
    let untolerated = by_node.iter().filter(|(name, residents)| {
        let node = cluster.get(Resource::Node, "", name);
        residents.second.is_none()
            && !residents.oldest.has_ended
            && node.is_some_and(|node| demands.allows_node(node, &["NoExecute"]))
    });
    let untolerated: Vec<_> = untolerated.map(|(_, residents)| residents.oldest).collect();
    let mut leaving = untolerated.clone();
    leaving.retain(|pod| pod.is_active() && !is_updated(pod));

    if surges {
        let surplus = available + count(&leaving, |pod| pass.is_available(pod, set)) - desired;
        for pod in next_to_replace(pass, leaving, surplus) {
            pass.delete_pod(pod);
        }
        for pod in next_to_replace(
            pass,
            outdated,
            rolling_update_limit(set, "maxSurge", desired) - surging,
        ) {
            if pass.may_create(Resource::Pod) {
                pass.create_pod(pin_to_node(daemon.clone(), &pod.pod.target_node));
            }
        }
    } else if rolls {
        // A node that should have no pod counts as unavailable until its pod is gone.
        let with_pods = desired + count(by_node.keys(), |_| true);
        let unavailable =
            with_pods - available - count(&untolerated, |pod| pass.is_available(pod, set));
        let spare = rolling_update_limit(set, "maxUnavailable", desired).max(1) - unavailable;
        outdated.extend(leaving);
        for pod in next_to_replace(pass, outdated, spare) {
            pass.delete_pod(pod);
        }
    }

    history.trim(pass, |revision| used_revisions.contains(revision.labels().text(POD_LABEL)));

    let status = status(pass, &pods, &nodes, hash);
    pass.set_status(status);
}

/// The generation alone suffices, so a DaemonSet that is created again can take the orphaned pods of
/// another template for its own. Upstream: `IsPodUpdated`.
fn is_updated(set: &Object, hash: &str, pod: &Object) -> bool {
    let generation = pod.labels().text(GENERATION_LABEL);
    revisions::of_pod(pod) == hash || set.annotation(TEMPLATE_GENERATION) == Some(generation)
}

/// Sorts bound pods first, and then the oldest. Times are in whole seconds, so pods of several
/// revisions often have the same age. Of such pods, the one that became ready first is the older.
fn seniority(pod: &Object) -> (bool, &str, Millis) {
    (pod.node().is_empty(), pod.created(), pod.ready_since.unwrap_or(Millis::MAX))
}

/// Counts the oldest pod of each node, even if it is terminating. `nodes` are those that should
/// have a pod. Upstream: `updateDaemonSetStatus`.
fn status(pass: &mut ReconcilePass<'_>, pods: &[&Object], nodes: &[&Object], hash: &str) -> Value {
    let set = pass.object;
    let mut oldest = BTreeMap::new();
    for &pod in pods {
        let known = oldest.entry(&*pod.pod.target_node).or_insert(pod);
        *known = std::cmp::min_by_key(*known, pod, |pod| seniority(pod));
    }

    let scheduled: Vec<_> = nodes.iter().filter_map(|node| oldest.remove(node.name())).collect();
    let misscheduled =
        count(oldest.keys(), |node| pass.cluster.get(Resource::Node, "", node).is_some());
    let available = count(&scheduled, |pod| pass.is_ready_long_enough(pod, set));
    json!({
        "desiredNumberScheduled": nodes.len(),
        "currentNumberScheduled": scheduled.len(),
        "updatedNumberScheduled": count(&scheduled, |pod| is_updated(set, hash, pod)),
        "numberMisscheduled": misscheduled,
        "numberReady": count(&scheduled, |pod| pod.is_ready()),
        "numberAvailable": available,
        "numberUnavailable": count(nodes, |_| true) - available,
        "collisionCount": set.status()["collisionCount"],
        "conditions": set.status().items("conditions"),
    })
}

fn warn_of_failed_pod(pass: &mut ReconcilePass<'_>, pod: &Object) {
    let name = format!("{}/{}", pod.id.namespace, pod.name());
    let node = &pod.pod.target_node;
    let message = format!("Found failed daemon pod {name} on node {node}, will try to kill it");
    pass.warn("FailedDaemonPod", message);
}

/// Resolves `maxSurge` or `maxUnavailable`, which may be a percentage, to a number of nodes.
fn rolling_update_limit(set: &Object, field: &str, nodes: i64) -> i64 {
    resolve_int_or_percent(&set.spec()["updateStrategy"]["rollingUpdate"][field], nodes, Round::Up)
}

/// On a node with both an updated and an outdated pod, deletes the outdated pod if it is not ready
/// or the updated pod is available. Returns whether the node keeps both pods.
/// Upstream: `podsShouldBeOnNode`.
fn delete_outdated_if_replaced(
    pass: &mut ReconcilePass<'_>,
    residents: PodsOnNode<'_>,
    hash: &str,
) -> bool {
    let PodsOnNode { oldest, second: Some(second) } = residents else { return false };
    // After a rollback, the updated pod is the older one.
    let (updated, outdated) =
        if is_updated(pass.object, hash, oldest) { (oldest, second) } else { (second, oldest) };
    let is_needed = outdated.is_ready() && !pass.is_available(updated, pass.object);
    if !is_needed {
        pass.delete_pod(outdated);
    }
    is_needed
}

/// A new pod of the DaemonSet, not yet pinned to a node.
fn new_daemon_pod(pass: &ReconcilePass<'_>, hash: &str) -> Value {
    let mut pod = pass.new_pod(pass.object.spec().member("template"));
    let labels = pod["metadata"].ensure("labels");
    labels.set(POD_LABEL, hash);
    labels.set(GENERATION_LABEL, pass.object.annotation(TEMPLATE_GENERATION).unwrap_or("1"));
    let spec = pod.ensure("spec");
    for (taint, effect) in TOLERATED
        .into_iter()
        .chain(spec.flag("hostNetwork").then_some(("network-unavailable", "NoSchedule")))
    {
        let key = format!("node.kubernetes.io/{taint}");
        let toleration = json!({ "key": key, "operator": "Exists", "effect": effect });
        match spec.items_mut("tolerations").find(|given| {
            ["key", "operator", "effect"].iter().all(|field| given[field] == toleration[field])
        }) {
            Some(given) => *given = toleration,
            None => spec.push_item("tolerations", toleration),
        }
    }
    pod
}

/// Sets the pod's node affinity so that the scheduler can bind it only to `node`.
/// Upstream: `ReplaceDaemonSetPodNodeNameNodeAffinity`.
fn pin_to_node(mut pod: Value, node: &str) -> Value {
    let field = json!({ "key": "metadata.name", "operator": "In", "values": [node] });
    let selector = json!({ "nodeSelectorTerms": [{ "matchFields": [field] }] });
    pod["spec"].ensure("affinity").ensure("nodeAffinity").set(REQUIRED, selector);
    pod
}

/// Returns the node that a DaemonSet pod was created for. For a pod with a revision label, the node
/// affinity takes precedence over `spec.nodeName`, because a webhook that has assigned the pod to
/// another node would do the same to every replacement.
pub(crate) fn target_node(pod: &Value) -> &str {
    let spec = pod.member("spec");
    let labels = pod.member("metadata").member("labels");
    let term = &spec.member("affinity")["nodeAffinity"][REQUIRED]["nodeSelectorTerms"][0];
    match (term["matchFields"][0]["values"][0].as_str(), spec.text("nodeName")) {
        (Some(pinned), bound) if bound.is_empty() || labels.has(POD_LABEL) => pinned,
        (_, bound) => bound,
    }
}
