//! Checks whether a pod fits a node, and words why it fits none.

use std::collections::{BTreeMap, BTreeSet};

use api::json::Fields;
use api::quantity::Quantity;

use super::mounts::VolumeFilter;
use super::peers::AffinityAndSpreadFilter;
use super::placement::{self, NodeConstraints};
use super::repulsion::AntiAffinityFilter;
use super::verdicts::RequirementHashes;
use super::zone;
use crate::cluster::object::{Object, Resource};
use crate::cluster::{Cluster, Index};

/// How many `Insufficient …` reasons are reported per node. A pod can request tens of thousands of
/// different resources.
const SHORTAGES_MAX: usize = 10;

/// All checks of one pod.
pub(super) struct NodeFilters<'a, 'f> {
    pub(super) cluster: &'a Cluster,
    pub(super) pod: &'a Object,
    pub(super) demands: &'f NodeConstraints<'a>,
    pub(super) mounts: VolumeFilter<'f>,
    pub(super) peers: AffinityAndSpreadFilter<'a>,
    pub(super) repelled: AntiAffinityFilter<'a>,
}

impl NodeFilters<'_, '_> {
    /// Checks pod affinity and topology spread first. That is the cheapest check, and it fails
    /// often: the nodes that it rejects stay empty, so every pod tries them first. The resources
    /// come last, because they are summed over the node's pods.
    pub(super) fn fits(&self, node: &Object) -> bool {
        self.peers.unschedulable_reason(node).is_none()
            && self.reason_before_resources(node).is_none()
            && self.reason_after_resources(node).is_none()
            && insufficient_resources(self.cluster, self.pod, node).is_empty()
    }

    /// Says how many nodes were ruled out for each reason. Upstream: `FitError.Error`.
    pub(super) fn explain_failure(&self) -> String {
        let named = self.demands.named_nodes();
        if named.as_ref().is_some_and(BTreeSet::is_empty) {
            return "pod affinity terms conflict".to_owned();
        }

        summarize_reasons(self.cluster.list(Resource::Node, "").flat_map(|node| {
            if named.as_ref().is_some_and(|names| !names.contains(node.name())) {
                return vec!["node(s) didn't satisfy plugin(s) [NodeAffinity]".to_owned()];
            }
            self.reasons(node)
        }))
    }

    /// The reasons from the first filter that rejects this node, in the order of kube-scheduler's
    /// plugins.
    fn reasons(&self, node: &Object) -> Vec<String> {
        if let Some(reason) = self.reason_before_resources(node) {
            return vec![format!("node(s) {reason}")];
        }
        let lacking = insufficient_resources(self.cluster, self.pod, node);
        if lacking.is_empty() { Vec::from_iter(self.reason_after_resources(node)) } else { lacking }
    }

    fn reason_before_resources(&self, node: &Object) -> Option<&'static str> {
        taint_or_label_mismatch(node, self.demands).or_else(|| {
            has_host_port_conflict(self.cluster, self.pod, node)
                .then_some("didn't have free ports for the requested pod ports")
        })
    }

    fn reason_after_resources(&self, node: &Object) -> Option<String> {
        let Self { cluster, pod, mounts, peers, repelled, .. } = self;
        let reason = if has_disk_conflict(cluster, pod, node) {
            "had no available disk"
        } else if let Some(why) = mounts.unschedulable_reason(node) {
            return Some(why);
        } else if !zone::node_matches_volumes(cluster, pod, node) {
            "had no available volume zone"
        } else if let Some(reason) =
            peers.unschedulable_reason(node).or_else(|| repelled.unschedulable_reason(node))
        {
            reason
        } else if !RequirementHashes::of(pod).features.are_supported_by(node, cluster.features) {
            "didn't match Pod's required features"
        } else {
            return None;
        };
        Some(format!("node(s) {reason}"))
    }
}

/// Builds the message that says how many nodes were ruled out for each reason.
fn summarize_reasons(unschedulable_reasons: impl Iterator<Item = String>) -> String {
    let mut reasons = BTreeMap::<String, usize>::new();
    unschedulable_reasons.for_each(|reason| *reasons.entry(reason).or_default() += 1);
    let mut reasons: Vec<_> =
        reasons.iter().map(|(reason, nodes)| format!("{nodes} {reason}")).collect();
    reasons.sort();
    if reasons.is_empty() {
        "no nodes available to schedule pods".to_owned()
    } else {
        reasons.join(", ")
    }
}

/// Returns why a cordon, a taint or the node's labels rule out the pod. Other pods do not affect
/// this.
pub(super) fn taint_or_label_mismatch(
    node: &Object,
    demands: &NodeConstraints<'_>,
) -> Option<&'static str> {
    if node.spec().flag("unschedulable")
        && !demands.tolerates_taint("node.kubernetes.io/unschedulable", "NoSchedule", "")
    {
        Some("were unschedulable")
    } else if !demands.tolerates_node_taints(node, &placement::BLOCKING) {
        Some("had untolerated taint(s)")
    } else if !demands.selects_node(node) {
        Some("didn't match Pod's node affinity/selector")
    } else {
        None
    }
}

fn has_host_port_conflict(cluster: &Cluster, pod: &Object, node: &Object) -> bool {
    let wanted = &pod.pod.host_ports;
    !wanted.is_empty()
        && cluster
            .find(&Index::Running(node.name().to_owned()))
            .any(|other| wanted.conflicts_with(&other.pod.host_ports))
}

fn has_disk_conflict(cluster: &Cluster, pod: &Object, node: &Object) -> bool {
    let wanted = &pod.pod.disks;
    !wanted.is_empty()
        && cluster
            .find(&Index::Running(node.name().to_owned()))
            .any(|other| wanted.conflicts_with(&other.pod.disks))
}

pub(super) fn allocatable(node: &Object, resource: &str) -> Quantity {
    Quantity::of(node.status().member("allocatable").member(resource))
}

fn insufficient_resources(cluster: &Cluster, pod: &Object, node: &Object) -> Vec<String> {
    let key = Index::Running(node.name().to_owned());
    let is_full = Quantity::of_count(cluster.find(&key).len() + 1) > allocatable(node, "pods");
    let lacking = pod.requests().iter().filter(|&&(ref resource, requested)| {
        let taken = cluster.find(&key).filter_map(|pod| pod.request(resource));
        requested > Quantity::ZERO
            && taken.fold(requested, Quantity::plus) > allocatable(node, resource)
    });
    lacking
        .take(SHORTAGES_MAX)
        .map(|(resource, _)| format!("Insufficient {resource}"))
        .chain(is_full.then(|| "Too many pods".to_owned()))
        .collect()
}
