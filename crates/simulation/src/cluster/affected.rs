//! Finds the objects that must be reconciled after an object has changed.

use std::sync::Arc;

use api::json::Fields;

use crate::cluster::object::{Id, Object, Resource};
use crate::cluster::references::ReferenceKind;
use crate::cluster::{Cluster, Index};
use crate::config::missing;
use crate::nodes::{node, outage};
use crate::scheduler::placement;
use crate::steering::state;
use crate::volumes::volume;
use crate::workloads::{autoscaler, job};

/// The work that controllers have to do because one object has changed.
#[derive(Debug, Default)]
pub struct Affected {
    /// The objects whose controllers must run.
    pub ids: Vec<Id>,
    /// Whether the change may have made a pending pod schedulable. The pending pods are not listed
    /// in `ids`, because there can be too many to retry after every change.
    pub may_fit: bool,
    /// The workload that the changed object belongs to.
    pub workload: Option<Id>,
    /// The ServiceAccount of a pod whose first container has started with this change.
    pub started_account: Option<Id>,
}

pub(crate) fn by_change(cluster: &Cluster, old: Option<&Object>, new: Option<&Object>) -> Affected {
    let Some(object) = new.or(old) else { return Affected::default() };
    let mut may_fit = false;
    let mut found = vec![object];
    for state in old.into_iter().chain(new) {
        may_fit |= add_dependents(cluster, state, &mut found);
    }
    found.retain(|other| !overlooks_change(other, object, new.is_none()));

    let has_changed = |differ: &dyn Fn(&Object, &Object) -> bool| {
        old.zip(new).is_none_or(|(old, new)| old.uid() != new.uid() || differ(old, new))
    };
    let Id { resource, namespace, name } = &object.id;
    // Affinity and anti-affinity can select namespaces by their labels.
    may_fit |=
        *resource == Resource::Namespace && has_changed(&|old, new| old.labels() != new.labels());
    // A new pod can bring its PodGroup up to `minCount`, which lets the whole group be scheduled.
    may_fit |= new.is_some_and(|new| new.pod.group.is_some()) && has_changed(&|_, _| false);
    // When a pod is bound to a node or starts terminating, the pod affinity or topology spread
    // constraints of a pending pod may become satisfied.
    may_fit |= !object.node().is_empty()
        && has_changed(&|old, new| old.node() != new.node() || old.is_deleted != new.is_deleted)
        && cluster
            .rules_of_unschedulable_pods()
            .any(|rules| old.into_iter().chain(new).any(|pod| rules.selects_pod(cluster, pod)));

    match resource {
        Resource::Pod
            if old.is_some_and(|old| !old.has_ended && !old.node().is_empty())
                && has_changed(&|old, new| {
                    new.has_ended
                        || old.labels() != new.labels()
                        || old.generation() != new.generation()
                }) =>
        {
            may_fit = true;
        }
        Resource::Volume if let Some((old, new)) = old.zip(new) => {
            may_fit |= old.labels() != new.labels()
                || old.spec().member("nodeAffinity") != new.spec().member("nodeAffinity");
        }
        Resource::Node => {
            may_fit = true;
            found.extend(cluster.list(Resource::DaemonSet, ""));
            if old.is_none() {
                let unbound = cluster.find(&Index::Unbound(Resource::Claim));
                found.extend(
                    unbound.filter(|it| it.annotation(volume::SELECTED_NODE) == Some(name)),
                );
            }
            if has_changed(&|old, new| {
                old.status().member("addresses") != new.status().member("addresses")
                    || outage::is_down(old) != outage::is_down(new)
                    || !placement::evicting_taints(old).eq(placement::evicting_taints(new))
            }) {
                for key in [Index::Running, Index::Ended] {
                    found.extend(cluster.find(&key(name.to_string())));
                }
            }
        }
        Resource::Namespace
            if has_changed(&|old, new| {
                old.annotation(state::ANNOTATION) != new.annotation(state::ANNOTATION)
            }) =>
        {
            found.extend(cluster.list(Resource::Pod, name));
        }
        Resource::Job
            if has_changed(&|_, new| new.is_deleted || job::finished_condition(new).is_some()) =>
        {
            found.extend(cluster.owned(Resource::Pod, old.unwrap_or(object)));
        }
        Resource::ServiceAccount if has_changed(&|_, _| false) => {
            found.extend(cluster.find(&Index::Tokens(object.id.clone())));
        }
        Resource::Lease if **namespace == *node::LEASES => {
            found.extend(cluster.get(Resource::Node, "", name));
        }
        Resource::Autoscaler => {
            // An autoscaler needs to know whether other autoscalers have the same target. The
            // answer changes only when their number goes between one and two, so requeue at most
            // two.
            for target in old.into_iter().chain(new).filter_map(autoscaler::target_of) {
                found.extend(cluster.find(&Index::Scaling(target)).take(2));
            }
        }
        _ if resource.has_scale()
            && has_changed(&|old, new| {
                old.replicas() != new.replicas() || old.controller() != new.controller()
            }) =>
        {
            // As in Kubernetes, a budget sees a new scale only when one of its pods changes. But
            // its pods may have arrived before their owner.
            if old.is_none() {
                found.extend(cluster.list(Resource::Budget, namespace));
            }
            found.extend(cluster.find(&Index::Scaling(object.id.clone())));
        }
        _ => {}
    }

    // The old and the new version mostly affect the same objects.
    found.sort_by_key(|object| &object.id);
    found.dedup_by_key(|object| &object.id);
    let ids = found.into_iter().map(|object| object.id.clone()).collect();
    let started = new.filter(|new| new.pod.has_run && has_changed(&|old, _| !old.pod.has_run));
    let started_account = started.map(missing::account_of);
    Affected { ids, may_fit, workload: Some(cluster.workload_of(object)), started_account }
}

/// Whether Kubernetes' controller of `other` misses this change, until something else makes it run.
fn overlooks_change(other: &Object, changed: &Object, is_removed: bool) -> bool {
    match (other.id.resource, changed.id.resource) {
        // The pod's new labels have left the selector.
        (Resource::Budget, Resource::Pod) => !other.selects(changed),
        (Resource::StatefulSet, Resource::Revision) => is_removed,
        // It watches no claims, but a pod may be waiting for one to go.
        (Resource::StatefulSet, Resource::Claim) => changed.is_deleted && !is_removed,
        _ => false,
    }
}

/// Returns what must be reconciled or rescheduled after an object of this kind has changed.
pub(super) fn readers_of(cluster: &Cluster, kind: ReferenceKind) -> Affected {
    if kind != ReferenceKind::AttributesClass {
        return Affected { may_fit: true, ..Affected::default() };
    }
    let claims = cluster.find(&Index::Unbound(Resource::Claim));
    Affected { ids: claims.map(|claim| claim.id.clone()).collect(), ..Affected::default() }
}

/// Adds to `found` the objects that must be reconciled after any change to `object`. Returns true
/// if all unscheduled pods must be retried as well.
fn add_dependents<'a>(
    cluster: &'a Cluster,
    object: &'a Object,
    found: &mut Vec<&'a Object>,
) -> bool {
    let Id { resource, namespace, name } = &object.id;
    let owner = cluster.controller_of(object);
    found.extend(owner);

    match resource {
        Resource::Pod => {
            let reads = |other: &&Object| match other.id.resource {
                Resource::Service => object.summary.address.is_some(),
                Resource::Budget => true,
                _ => owner.is_none(),
            };
            found.extend(cluster.selecting(object).filter(reads));
            if object.pod.is_unschedulable {
                found.extend(
                    object.claims().filter_map(|it| cluster.get(Resource::Claim, namespace, it)),
                );
            }

            // Also requeue the pod's Deployment. It may be waiting for old pods to terminate, and
            // the status of its ReplicaSets does not show when they are gone.
            found.extend(
                owner
                    .filter(|_| !object.is_active())
                    .and_then(|owner| cluster.controller_of(owner)),
            );
        }
        Resource::ReplicaSet | Resource::Revision if owner.is_none() => {
            let adopters = [Resource::Deployment, Resource::StatefulSet, Resource::DaemonSet];
            found.extend(cluster.selecting(object).filter(|it| adopters.contains(&it.id.resource)));
        }
        Resource::Service => found.extend(cluster.get(Resource::Endpoints, namespace, name)),
        Resource::Endpoints => found.extend(cluster.get(Resource::Service, namespace, name)),
        Resource::Claim => {
            found.extend(cluster.find(&Index::Claimed(object.id.clone())));
            found.extend(cluster.find(&Index::Mounting(Arc::clone(namespace), name.to_string())));
            // Find the claim's StatefulSet by label: a StatefulSet copies its selector's labels to
            // its claims.
            found.extend(
                cluster.selecting(object).filter(|set| set.id.resource == Resource::StatefulSet),
            );
        }
        Resource::Volume if let Some(claim) = volume::claim_of(object) => {
            found.extend(cluster.object(&claim));
            found.extend(cluster.find(&Index::AwaitingVolume(name.to_string())));
        }
        Resource::Volume | Resource::StorageClass => {
            found.extend(cluster.find(&Index::Unbound(Resource::Claim)));
            return true;
        }
        _ => {}
    }

    false
}
