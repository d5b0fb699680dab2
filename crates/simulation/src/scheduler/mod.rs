//! Binds each pod to a feasible node. It prefers the node with the fewest pods of the same
//! controller, and then the node with the fewest pods overall.

pub(crate) mod census;
mod claims;
mod csi;
pub(crate) mod devices;
pub(crate) mod disks;
mod filters;
mod mounts;
mod node_features;
pub(crate) mod peers;
pub(crate) mod placement;
mod pod_group;
pub(crate) mod repulsion;
pub(crate) mod term;
mod tolerations;
pub(crate) mod verdicts;
pub(crate) mod waiting;
mod zone;

use api::json::Fields;
use api::quantity::Quantity;
use serde_json::json;
use tuning::Tunable;

use self::claims::{ClaimObstacle, usable_claims};
use self::filters::{NodeFilters, allocatable, taint_or_label_mismatch};
use self::mounts::VolumeFilter;
use self::peers::AffinityAndSpreadFilter;
use self::placement::NodeConstraints;
use self::repulsion::AntiAffinityFilter;
use self::verdicts::{RequirementHashes, SlotSet};
use crate::cluster::object::{Object, Resource};
use crate::cluster::{Cluster, Index};
use crate::reconcile::event;
use crate::volumes::volume;
use crate::{ReconcilePass, Verb};

pub use self::devices::ClaimKind;
pub use self::waiting::{Offer, Round};

/// If a pod requires a label that at most this many nodes have, only those nodes are tried.
const FEW_NODES: Tunable = Tunable::new(16).at_least(0);

/// The scheduler stops looking for a better node once it has found a feasible node and tried this
/// many. kube-scheduler also scores only a sample of the nodes.
const COMPARED_MAX: usize = 100;

/// Whether the scheduler should try this pod now. A pod that waits for a ResourceClaim or its
/// PodGroup is not tried, and so gets no `PodScheduled` condition.
pub(crate) fn needs_node(cluster: &Cluster, pod: &Object) -> bool {
    needs_node_ignoring_group(cluster, pod)
        && (pod_group::allows_scheduling(cluster, pod) || !cluster.node_name(pod).is_empty())
}

/// Like [`needs_node`], but does not check the pod's PodGroup.
pub(crate) fn needs_node_ignoring_group(cluster: &Cluster, pod: &Object) -> bool {
    pod.node().is_empty()
        && pod.is_active()
        && pod.pod.is_for_scheduler
        && (cluster.device_claims.has_required_claims(pod) || !cluster.node_name(pod).is_empty())
}

/// Binds one pod to a node, or reports why it is unschedulable.
/// Upstream: `Scheduler.ScheduleOne`.
pub(crate) fn sync(pass: &mut ReconcilePass<'_>) {
    let pod = pass.object;
    if !needs_node(pass.cluster, pod) {
        return;
    }
    warn_about_unsimulated_features(pass);
    if !pass.cluster.node_name(pod).is_empty() {
        return bind_to_reserved_node(pass);
    }
    match find_node_and_claims(pass.cluster, pod) {
        Ok((node, claims)) => {
            pass.plan.takes_room = true;
            bind(pass, node, &claims);
        }
        Err(message) => waiting::report_unschedulable(pass, message),
    }
}

/// Chooses a node for the pod, and returns it with the pod's claims. The error is the
/// `FailedScheduling` message.
pub(crate) fn find_node_and_claims<'a>(
    cluster: &'a Cluster,
    pod: &'a Object,
) -> Result<(&'a Object, Vec<&'a Object>), String> {
    usable_claims(cluster, pod)
        .map_err(ClaimObstacle::message)
        .and_then(|claims| Ok((choose_node(cluster, pod, &claims)?, claims)))
        .map_err(|why| no_node_message(cluster, &why))
}

fn no_node_message(cluster: &Cluster, why: &str) -> String {
    format!("0/{} nodes are available: {why}.", cluster.nodes_by_load().len())
}

/// Continues binding the pod to its reserved node. If that node is gone, or the pod cannot use its
/// claims there, frees the reservation and schedules the pod again.
fn bind_to_reserved_node(pass: &mut ReconcilePass<'_>) {
    let cluster = pass.cluster;
    let pod = pass.object;
    let chosen = cluster.node_of(pod).zip(usable_claims(cluster, pod).ok());
    match chosen
        .filter(|(node, claims)| claims.iter().all(|it| volume::can_mount(cluster, it, node)))
    {
        Some((node, claims)) => bind(pass, node, &claims),
        None => {
            pass.plan.reserved = Some(Index::Running(cluster.node_name(pod).to_owned()));
            pass.plan.wake = Some(pass.now);
        }
    }
}

/// Binds the pod if all its claims are bound. Otherwise annotates the unbound claims with the node,
/// and keeps the node reserved for the pod, because the volumes may be tied to that node.
/// Upstream: `assume`.
fn bind(pass: &mut ReconcilePass<'_>, node: &Object, claims: &[&Object]) {
    let pod = pass.object;
    let node = node.name();
    pass.plan.reserved = Some(Index::Running(node.to_owned()));
    pass.plan.keeps_reservation = !claims.iter().all(|claim| volume::is_bound(claim));
    if !pass.plan.keeps_reservation {
        let metadata =
            json!({ "namespace": *pod.id.namespace, "name": pod.name(), "uid": pod.uid() });
        let binding = json!({
            "kind": "Binding", "apiVersion": "v1", "metadata": metadata,
            "target": { "kind": "Node", "name": node },
        });
        let message = format!("Successfully assigned {}/{{name}} to {node}", pod.id.namespace);
        pass.write(Verb::Bind, Resource::Pod, binding).event(event::SCHEDULED, message);
    }
    for claim in claims.iter().filter(|claim| {
        !volume::is_bound(claim) && claim.annotation(volume::SELECTED_NODE) != Some(node)
    }) {
        pass.update(claim, |claim| {
            claim["metadata"].ensure("annotations").set(volume::SELECTED_NODE, node);
        });
    }
}

/// Returns the best feasible node for the pod, or a summary of why no node fits.
/// Upstream: `schedulePod`.
fn choose_node<'a>(
    cluster: &'a Cluster,
    pod: &'a Object,
    claims: &[&Object],
) -> Result<&'a Object, String> {
    let demands = NodeConstraints::of(pod.spec(), cluster.features);
    let repelled = AntiAffinityFilter::new(cluster, pod);
    let demanded = RequirementHashes::of(pod).of_node;
    let needs = RequirementHashes::of(pod).all(&repelled);
    let mut verdicts = cluster.verdicts.lock();
    if let Some(why) = verdicts.failure(needs).filter(|_| claims.is_empty()) {
        return Err(why.clone());
    }

    let peers = AffinityAndSpreadFilter::new(cluster, pod, &demands, &mut verdicts.census);
    let mounts = VolumeFilter::new(cluster, claims);
    let filters = NodeFilters { cluster, pod, demands: &demands, mounts, peers, repelled };
    let selected = claims.iter().find_map(|claim| claim.annotation(volume::SELECTED_NODE));
    let selected = selected.and_then(|name| cluster.get(Resource::Node, "", name));
    let others: Box<dyn Iterator<Item = &Object>> = match shortlist_nodes(cluster, &demands) {
        Some(nodes) => Box::new(nodes.into_iter()),
        None => Box::new(suitable_nodes(cluster, pod, &demands, verdicts.unsuitable(demanded))),
    };
    // Use a node whose `NoExecute` taint will evict the pod only as a last resort. Evictions make
    // it the emptiest node, so it would otherwise get every replacement pod.
    let mut evicting = None;
    let mut best: Option<(&Object, usize)> = None;
    let others = others.map(|node| (node, cluster.siblings_on(node.name(), pod)));
    // Try the node in a claim's `selected-node` annotation first, and prefer it even if it already
    // runs pods of the same controller.
    let candidates = selected.map(|node| (node, 0)).into_iter().chain(others);
    for (tried, (node, siblings)) in candidates.enumerate() {
        let is_better = best.is_none_or(|(_, fewest)| siblings < fewest);
        if is_better && filters.fits(node) {
            match demands.tolerated_time(placement::evicting_taints(node)) {
                None => best = Some((node, siblings)),
                Some(_) => evicting = evicting.or(Some(node)),
            }
        }
        if best.is_some_and(|(_, fewest)| fewest == 0 || tried >= COMPARED_MAX) {
            break;
        }
    }
    best.map(|(node, _)| node).or(evicting).ok_or_else(|| {
        let why = filters.explain_failure();
        if claims.is_empty() {
            verdicts.cache_failure(needs, why.clone());
        }
        why
    })
}

/// A shortcut for a pod that requires a node name or a rare label: returns just those nodes,
/// emptiest first. `None` means that all nodes must be searched.
fn shortlist_nodes<'a>(
    cluster: &'a Cluster,
    demands: &NodeConstraints<'_>,
) -> Option<Vec<&'a Object>> {
    if let Some(name) = demands.required_name() {
        return Some(Vec::from_iter(cluster.get(Resource::Node, "", name)));
    }
    let mut by_label =
        demands.required_labels().map(|(key, value)| cluster.nodes_labeled(key, value));
    let mut nodes: Vec<_> = by_label.find(|nodes| nodes.len() <= FEW_NODES.get())?.collect();
    nodes.sort_by_cached_key(|node| cluster.pod_count_on(node.name()));
    Some(nodes)
}

/// Returns the nodes whose labels, taints and allocatable resources permit this pod, ordered by pod
/// count, lowest first. Caches the rejected nodes in `unsuitable`.
fn suitable_nodes<'a>(
    cluster: &'a Cluster,
    pod: &Object,
    demands: &NodeConstraints<'_>,
    unsuitable: &mut SlotSet,
) -> impl Iterator<Item = &'a Object> {
    cluster.nodes_by_load().filter_map(move |slot| {
        let node = (!unsuitable.contains(slot)).then(|| cluster.in_slot(slot))?;
        let is_too_much =
            |(resource, requested): &(String, Quantity)| *requested > allocatable(node, resource);
        if taint_or_label_mismatch(node, demands).is_some()
            || pod.requests().iter().any(is_too_much)
        {
            unsuitable.insert(slot);
            return None;
        }
        Some(node)
    })
}

fn warn_about_unsimulated_features(pass: &mut ReconcilePass<'_>) {
    let spec = pass.object.spec();
    pass.warn_not_simulated_if(
        spec.has("resourceClaims"),
        "device allocation for spec.resourceClaims",
    );
    let is_waiting = pass.object.pod.is_unschedulable;
    pass.warn_not_simulated_if(
        is_waiting && pass.object.pod.priority > 0 && spec["preemptionPolicy"] != "Never",
        "preemption by spec.priority",
    );
    pass.warn_not_simulated_if(
        is_waiting && pod_group::min_count(pass.cluster, pass.object) > Some(1),
        "scheduling all or none of a gang",
    );
}
