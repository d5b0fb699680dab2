//! Holds back a pod until its PodGroup exists and has enough pods.

use std::sync::Arc;

use api::json::Fields;

use crate::cluster::object::Object;
use crate::cluster::references::ReferenceKind::PodGroup;
use crate::cluster::{Cluster, Index};

/// Whether the pod may be scheduled: it names no PodGroup, PodGroups are not served, or its group
/// exists and has enough pods.
/// Upstream: `GangScheduling.PreEnqueue`.
pub(crate) fn allows_scheduling(cluster: &Cluster, pod: &Object) -> bool {
    let Some(name) = &pod.pod.group else { return true };
    let members = cluster.find(&Index::Grouped(Arc::clone(&pod.id.namespace), name.to_string()));
    !cluster.references.is_served(PodGroup)
        || min_count(cluster, pod).is_some_and(|count| members.len() >= count)
}

/// How many pods must be scheduled together; `None` if the pod's group does not exist.
pub(crate) fn min_count(cluster: &Cluster, pod: &Object) -> Option<usize> {
    let group = cluster.references.get(PodGroup, &pod.id.namespace, pod.pod.group.as_deref()?)?;
    group["spec"]["schedulingPolicy"]["gang"].int("minCount").unwrap_or(1).try_into().ok()
}
