//! Filters nodes for a pod's claims, using CSINodes, CSIDrivers and CSIStorageCapacities.
//!
//! A CSI driver's pods do not really run, so they never create these objects. Until someone else
//! does, every driver is assumed to be on every node and to have unlimited capacity.

use std::collections::{BTreeMap, BTreeSet};

use api::json::Fields;
use api::quantity::Quantity;
use api::selector::Selector;
use features::Gate;
use serde_json::Value;

use crate::cluster::object::{Object, Resource};
use crate::cluster::references::ReferenceKind::{Capacity, CsiDriver, CsiNode};
use crate::cluster::{Cluster, Index};
use crate::volumes::reclaim::PROVISIONED_BY;
use crate::volumes::volume;

/// The volumes that a pod needs from one driver.
pub(crate) struct CsiAttachments<'a> {
    driver: &'a str,
    handles: BTreeSet<&'a str>,
    /// Whether the pod must avoid nodes without the driver.
    needs_driver: bool,
    /// Whether nodes without a CSINode are also treated as lacking the driver. This applies only
    /// once some node's CSINode lists the driver.
    needs_csi_node: bool,
}

impl<'a> CsiAttachments<'a> {
    pub(crate) fn of(cluster: &'a Cluster, claims: &[&'a Object]) -> Vec<Self> {
        if claims.is_empty() || cluster.references.list(CsiNode).next().is_none() {
            return Vec::new();
        }
        let mut by_driver = BTreeMap::<&str, BTreeSet<&str>>::new();
        for (driver, handle) in claims.iter().filter_map(|&claim| driver_and_handle(cluster, claim))
        {
            by_driver.entry(driver).or_default().insert(handle);
        }
        let all = by_driver.into_iter().map(|(driver, handles)| {
            let needs_driver = cluster.features.on(Gate::VolumeLimitScaling)
                && driver_spec(cluster, driver).flag("preventPodSchedulingIfMissing");
            let needs_csi_node = needs_driver
                && cluster
                    .references
                    .list(CsiNode)
                    .any(|it| find_driver_entry(it, driver).is_some());
            Self { driver, handles, needs_driver, needs_csi_node }
        });
        all.collect()
    }

    /// Returns why the node cannot attach these volumes: it lacks the driver, or is at its volume
    /// limit.
    /// Upstream: `CSILimits.Filter`.
    pub(crate) fn unschedulable_reason(&self, cluster: &Cluster, node: &Object) -> Option<String> {
        let csi_node = cluster.references.get(CsiNode, "", node.name());
        let Some(entry) = csi_node.and_then(|it| find_driver_entry(it, self.driver)) else {
            return (self.needs_csi_node || (self.needs_driver && csi_node.is_some()))
                .then(|| format!("{} CSI driver is not installed on the node", self.driver));
        };
        let limit = usize::try_from(entry.member("allocatable").int("count")?).ok()?;
        let mut attached = BTreeSet::new();
        for pod in cluster.find(&Index::Running(node.name().to_owned())) {
            attached.extend(pod.claims().filter_map(|name| {
                let claim = cluster.get(Resource::Claim, &pod.id.namespace, name)?;
                let (driver, handle) = driver_and_handle(cluster, claim)?;
                (driver == self.driver).then_some(handle)
            }));
        }
        let added = self.handles.difference(&attached).count();
        (added > 0 && attached.len() + added > limit)
            .then(|| "node(s) exceed max volume count".to_owned())
    }
}

/// Returns selectors for the nodes with enough storage capacity to provision this claim, or `None`
/// if capacity does not restrict the nodes.
/// Upstream: `hasEnoughCapacity`.
pub(crate) fn nodes_with_capacity(cluster: &Cluster, claim: &Object) -> Option<Vec<Selector>> {
    let driver = volume::provisioner(cluster, claim)?;
    let is_of_driver = |pool: &Value| {
        let class = cluster.get(Resource::StorageClass, "", pool.text("storageClassName"));
        class.is_some_and(|class| class.value().text("provisioner") == driver)
    };
    if !driver_spec(cluster, driver).flag("storageCapacity")
        || !cluster.references.list(Capacity).any(is_of_driver)
    {
        return None;
    }
    let class = volume::class_name(claim);
    let size = volume::requested_storage(claim);
    let pools = cluster.references.list(Capacity).filter(|pool| {
        let largest = pool.get("maximumVolumeSize").or(pool.get("capacity"));
        pool.text("storageClassName") == class && largest.is_some_and(|it| Quantity::of(it) >= size)
    });
    Some(pools.filter_map(|pool| pool.get("nodeTopology")).map(Selector::from_json).collect())
}

/// Returns the CSI driver name and volume handle for a claim. If the claim has no volume yet, its
/// UID is used as the handle.
fn driver_and_handle<'a>(cluster: &'a Cluster, claim: &'a Object) -> Option<(&'a str, &'a str)> {
    let Some(own) = volume::bound_or_prebound_volume(cluster, claim) else {
        return Some((volume::provisioner(cluster, claim)?, claim.uid()));
    };
    let source = own.spec().get("csi")?;
    let driver = source.text("driver");
    // Attribute a simulated volume to the real driver that would have provisioned it.
    let replaced = own.annotation(PROVISIONED_BY).filter(|_| driver == volume::DRIVER);
    Some((replaced.unwrap_or(driver), source.text("volumeHandle")))
}

fn driver_spec<'a>(cluster: &'a Cluster, name: &str) -> &'a Value {
    cluster.references.get(CsiDriver, "", name).unwrap_or_default().member("spec")
}

fn find_driver_entry<'a>(csi_node: &'a Value, driver: &str) -> Option<&'a Value> {
    csi_node.member("spec").items("drivers").iter().find(|it| it.text("name") == driver)
}
