//! Items for the other crates of the workspace, mainly `controllers`. They are not part of the
//! stable API, and may change at any time.

use std::sync::Arc;

pub use crate::affected::{Affected, readers_of};
use crate::content::LazyJson;
pub use crate::content::Source;
pub use crate::credentials::{Signed, Signer, TOKEN_TYPE};
pub use crate::devices::{ClaimKind, DeviceClaims};
pub use crate::event::event_identity;
pub use crate::node::named_node;
pub use crate::references::{ReferenceKind, References};
pub use crate::rules::Rules;
pub use crate::run::{Memory, Recorded, Refusal, Run, Step};
pub use crate::state::StateError;
pub use crate::volume::new_local_path_class;
pub use crate::waiting::{Offer, Round};
use crate::{Cluster, Controller, Id, Plan, Resource};

/// Sets the rules for pod outcomes, and the signer of tokens and certificates.
pub fn configure(cluster: &mut Cluster, rules: Rules, signer: Option<Arc<dyn Signer>>) {
    (cluster.rules, cluster.signer.0) = (rules, signer);
}

/// Sets whether routine pod events are recorded however many pods there are
/// (`--simulate-pod-events`).
pub fn set_pod_events(cluster: &mut Cluster, has_all: bool) {
    cluster.has_all_pod_events = has_all;
}

/// Sets whether pods also get an IPv6 address.
pub fn set_ipv6(cluster: &mut Cluster, has_ipv6: bool) {
    cluster.has_ipv6 = has_ipv6;
}

/// The ResourceClaims and templates, which the caller keeps up to date.
pub fn device_claims(cluster: &mut Cluster) -> &mut DeviceClaims {
    &mut cluster.device_claims
}

/// The read-only objects, such as CSINodes and PodGroups. The caller must keep them up to date.
pub fn references(cluster: &mut Cluster) -> &mut References {
    &mut cluster.references
}

/// Whether the simulation also runs if this resource is not served.
#[must_use]
pub fn is_optional(resource: Resource) -> bool {
    resource >= Resource::ReplicationController
}

/// Like [`Cluster::set`], but does not list the unscheduled pods. The caller decides when to retry
/// them.
pub fn set(cluster: &mut Cluster, id: &Id, source: Option<Source>) -> Affected {
    cluster.drop_oldest_parsed_json();
    let content = source.map(|source| match id.resource {
        // Keep these resources parsed, because a single reconcile may read all their objects.
        Resource::Node
        | Resource::Claim
        | Resource::Volume
        | Resource::StorageClass
        | Resource::Budget
        | Resource::DaemonSet => LazyJson::always_parsed(source()),
        _ => LazyJson::on_demand(source, cluster.parsed.clone()),
    });
    cluster.replace(id, content)
}

/// Returns a predicate that says whether a controller may have work to do on this object. It does
/// not consider retries or deadlines from earlier runs.
pub fn concerned<'a>(cluster: &'a Cluster, id: &Id) -> impl Fn(&Controller) -> bool + use<'a> {
    let object = cluster.object(id);
    move |controller| object.is_some_and(|object| controller.concerns(cluster, object))
}

/// Whether the cluster has this version of an object.
#[must_use]
pub fn has_version(cluster: &Cluster, id: &Id, uid: &str, resource_version: &str) -> bool {
    let known = cluster.object(id);
    known.is_some_and(|it| it.uid() == uid && *it.summary.resource_version == *resource_version)
}

/// Frees the plan's reservation, like [`Cluster::release`]. Returns whether unscheduled pods may
/// fit now.
pub fn release(cluster: &mut Cluster, id: &Id, plan: &Plan) -> bool {
    cluster.drop_oldest_parsed_json();
    cluster.end_reservation(id, plan)
}

/// The workload that an object belongs to.
#[must_use]
pub fn workload_of(cluster: &Cluster, id: &Id) -> Option<Id> {
    cluster.object(id).map(|object| cluster.workload_of(object))
}

/// How many pods have no node and have not ended.
#[must_use]
pub fn unscheduled_count(cluster: &Cluster) -> usize {
    cluster.pod_count_on("")
}
