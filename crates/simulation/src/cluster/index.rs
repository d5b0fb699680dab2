//! The keys under which the cluster lists each object, and their upkeep when an object changes.

use std::collections::btree_map::Entry;
use std::sync::Arc;

use super::Cluster;
use super::members::IndexMembers;
use super::object::{Id, Object, Resource};
use crate::credentials;
use crate::hashing::hash;
use crate::network::address;
use crate::volumes::volume;
use crate::workloads::autoscaler;

/// A key for looking up objects in the cluster's index. Every `Arc<str>` field is a namespace.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Index {
    /// Objects by the UID of their controller.
    Owned(Resource, String),
    /// Objects without a controller.
    Orphans(Resource, Arc<str>),
    /// Pods by label.
    Labeled(Arc<str>, String, String),
    /// Nodes by label.
    NodeLabeled(String, String),
    /// Objects that have a selector, by one label that the selector requires. The label's key and
    /// value are empty if the selector requires no specific label.
    Selecting(Arc<str>, String, String),
    /// Pods that have not succeeded or failed, by node name. The name is empty for unscheduled
    /// pods. A pod is also listed under the node that is reserved for it.
    Running(String),
    /// Pods that have ended, by node.
    Ended(String),
    /// Pods that are bound to a node or have one reserved, and have not ended, by namespace.
    Placed(Arc<str>),
    /// Pods in `Placed` that have required anti-affinity. A pod has one entry per term, keyed by
    /// the term's topology key and hash.
    AntiAffinity(String, u64),
    /// Pods in `Placed` that share a controller and a node, except terminating pods. The key is a
    /// hash of the controller's UID and the node's name.
    Siblings(u64),
    /// Unschedulable pods by the hash of their `AffinityAndSpreadRules`.
    AwaitingPeers(u64),
    /// Pods that have not ended, by PodGroup.
    Grouped(Arc<str>, String),
    /// Pods by the namespace and name of each PersistentVolumeClaim that they mount.
    Mounting(Arc<str>, String),
    /// Pods that wait for config, by the name of each Secret or ConfigMap that may end the wait.
    AwaitingConfig(Arc<str>, String),
    /// Claims whose phase is not `Bound`, and volumes that name no claim.
    Unbound(Resource),
    /// Volumes by the claim that they name.
    Claimed(Id),
    /// Claims whose phase is not `Bound`, by their `volumeName`.
    AwaitingVolume(String),
    /// Pods, nodes and load balancers by address.
    Address(String),
    /// Autoscalers by their target.
    Scaling(Id),
    /// Secrets by their ServiceAccount.
    Tokens(Id),
}

pub(super) type ObjectIter<'a> = Box<dyn ExactSizeIterator<Item = &'a Object> + 'a>;

impl Cluster {
    /// Returns the objects that are indexed under `key`.
    pub(crate) fn find(&self, key: &Index) -> ObjectIter<'_> {
        match self.index.get(key) {
            None => Box::new(std::iter::empty()),
            Some(IndexMembers::One(_, slot)) => Box::new(std::iter::once(self.in_slot(*slot))),
            Some(IndexMembers::Many(all)) => Box::new(all.values().map(|slot| self.in_slot(*slot))),
        }
    }

    /// Chooses which of a selector's required labels to use as its index key, and returns the
    /// label's position. It picks the label that the fewest other selectors are indexed by. With a
    /// common label such as `app=web`, each pod would be matched against many selectors.
    pub(super) fn label_to_index(&self, object: &Object) -> usize {
        let Some(selector) = &object.selector else { return 0 };
        if let Some(known) = self.object(&object.id).filter(|it| it.selector == object.selector) {
            return known.indexed_label;
        }
        let sharing = selector
            .required_values()
            .map(|label| self.find(&selector_index_key(object, label)).len());
        sharing.enumerate().min_by_key(|(_, count)| *count).map_or(0, |(position, _)| position)
    }

    /// Runs `change`, which modifies one object or its reservations. Then updates the indexes and
    /// invalidates the scheduler's cache.
    pub(super) fn change_and_reindex<T>(
        &mut self,
        id: &Id,
        change: impl FnOnce(&mut Self) -> T,
    ) -> T {
        let indexed = |this: &Self| {
            let slot = this.objects.get(id).copied();
            (slot, slot.map(|slot| this.keys(this.in_slot(slot))).unwrap_or_default())
        };

        let (old_slot, old_keys) = indexed(self);
        let result = change(self);
        let (slot, keys) = indexed(self);

        for key in old_keys.iter().filter(|key| keys.binary_search(key).is_err()) {
            self.set_in_index(key, id, None);
        }
        for key in keys.iter().filter(|key| old_keys.binary_search(key).is_err()) {
            self.set_in_index(key, id, slot);
        }

        let takes_room = old_keys.iter().chain(&keys).any(|key| matches!(key, Index::Placed(_)));
        if takes_room {
            self.verdicts.get_mut().census.record_pod_change(id);
        } else if matches!(id.resource, Resource::Node | Resource::Namespace) {
            self.verdicts.get_mut().census.clear();
        }
        if takes_room || id.resource == Resource::Namespace {
            self.verdicts.get_mut().clear_failures();
        }

        if id.resource == Resource::Node
            && let Some(changed) = slot.or(old_slot)
        {
            self.verdicts.get_mut().invalidate_node(changed);
            let rank = (self.pod_count_on(&id.name), id.name.to_string());
            self.by_load.remove(&rank);
            self.by_load.extend(slot.map(|slot| (rank, slot)));
        }

        result
    }

    /// Adds the object to the index under `key`, or removes it from there if `slot` is `None`.
    fn set_in_index(&mut self, key: &Index, id: &Id, slot: Option<usize>) {
        let mut entry = match self.index.entry(key.clone()) {
            Entry::Occupied(entry) => entry,
            Entry::Vacant(entry) => entry.insert_entry(IndexMembers::default()),
        };
        let before = entry.get().len();
        match slot {
            Some(slot) => entry.get_mut().insert(id.clone(), slot),
            None => entry.get_mut().remove(id),
        }
        let after = entry.get().len();
        if after == 0 {
            entry.remove();
        }
        if let Index::Running(node) = key
            && let Some(node_slot) = self.by_load.remove(&(before, node.clone()))
        {
            self.by_load.insert((after, node.clone()), node_slot);
        }
    }

    /// Returns all index keys of an object, sorted.
    fn keys(&self, object: &Object) -> Vec<Index> {
        let resource = object.id.resource;
        let namespace = || Arc::clone(&object.id.namespace);
        let mut keys = Vec::from_iter(self.reserved.get(&object.id).into_iter().flatten().cloned());

        keys.push(match object.controller() {
            Some(owner) => Index::Owned(resource, owner.uid.clone()),
            None => Index::Orphans(resource, namespace()),
        });
        keys.extend(address::of(object).map(|address| Index::Address(address.to_owned())));
        if let Some(selector) = &object.selector {
            let label = selector.required_values().nth(object.indexed_label);
            keys.push(selector_index_key(object, label.unwrap_or_default()));
        }

        match resource {
            Resource::Pod => {
                let by_node = if object.has_ended { Index::Ended } else { Index::Running };
                keys.push(by_node(object.node().to_owned()));
                keys.extend(
                    labels(object).map(|(key, value)| Index::Labeled(namespace(), key, value)),
                );
                keys.extend(
                    object.claims().map(|claim| Index::Mounting(namespace(), claim.to_owned())),
                );
                let awaited = object.pod.awaited_config.iter().flat_map(|it| &it.names);
                keys.extend(awaited.map(|name| Index::AwaitingConfig(namespace(), name.clone())));
                if let Some(group) = object.pod.group.as_deref().filter(|_| !object.has_ended) {
                    keys.push(Index::Grouped(namespace(), group.to_owned()));
                }
                if self.is_placed(object) {
                    keys.push(Index::Placed(namespace()));
                    keys.extend(
                        siblings_key(object, self.node_name(object)).filter(|_| !object.is_deleted),
                    );
                    let terms = object.pod.repulsions.iter();
                    keys.extend(
                        terms.map(|term| Index::AntiAffinity(term.topology_key.clone(), term.hash)),
                    );
                } else if object.pod.is_unschedulable {
                    keys.extend(
                        object.pod.peer_rules.iter().map(|it| Index::AwaitingPeers(it.hash)),
                    );
                }
            }
            Resource::Node => {
                keys.extend(labels(object).map(|(key, value)| Index::NodeLabeled(key, value)));
            }
            Resource::Claim if object.phase() != "Bound" => {
                keys.push(Index::Unbound(resource));
                let volume = object.spec()["volumeName"].as_str();
                keys.extend(volume.map(|name| Index::AwaitingVolume(name.to_owned())));
            }
            Resource::Autoscaler => keys.extend(autoscaler::target_of(object).map(Index::Scaling)),
            Resource::Secret if let Some(name) = object.annotation(credentials::ACCOUNT_NAME) => {
                keys.push(Index::Tokens(Resource::ServiceAccount.id(&namespace(), name)));
            }
            Resource::Volume => {
                keys.push(
                    volume::claim_of(object).map_or(Index::Unbound(resource), Index::Claimed),
                );
            }
            _ => {}
        }

        keys.sort_unstable();
        keys
    }
}

pub(super) fn siblings_key(pod: &Object, node: &str) -> Option<Index> {
    Some(Index::Siblings(hash((&pod.controller()?.uid, node))))
}

/// Builds the index key for an object whose selector requires this label.
fn selector_index_key(object: &Object, (key, value): (&str, &str)) -> Index {
    Index::Selecting(Arc::clone(&object.id.namespace), key.to_owned(), value.to_owned())
}

pub(super) fn labels(object: &Object) -> impl Iterator<Item = (String, String)> {
    object.labels().pairs().map(|(key, value)| (key.to_owned(), value.to_owned()))
}
