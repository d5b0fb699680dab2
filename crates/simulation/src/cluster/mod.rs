//! The simulation's in-memory copy of the cluster's objects. Its indexes let controllers handle a
//! change without scanning all objects.

pub(crate) mod affected;
pub(crate) mod content;
pub(crate) mod labels;
mod members;
pub(crate) mod object;
pub(crate) mod references;
pub(crate) mod summary;

use std::collections::btree_map::Entry;
use std::collections::{BTreeMap, BTreeSet};
use std::panic::AssertUnwindSafe;
use std::sync::Arc;

use api::selector::Selector;
use features::Features;
use parking_lot::Mutex;
use serde_json::Value;

use self::content::{LazyJson, ParsedQueue};
use self::members::IndexMembers;
use self::object::{Id, Object, Resource};

use crate::Controller;
use crate::Plan;
use crate::config::{ConfigStore, Suppliers};
use crate::credentials::{self, Signer};
use crate::network::address;
use crate::nodes::allocatable;
use crate::reconcile::run::hash;
use crate::scheduler::devices::DeviceClaims;
use crate::scheduler::peers::AffinityAndSpreadRules;
use crate::scheduler::verdicts::SchedulerCache;
use crate::steering::rules::Rules;
use crate::volumes::volume;
use crate::workloads::autoscaler;

pub use self::affected::{Affected, readers_of};
pub use self::content::Source;
pub use self::references::{ReferenceKind, References};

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
    /// Unschedulable pods by the hash of their [`AffinityAndSpreadRules`].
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
    /// Pods, nodes and load balancers by address.
    Address(String),
    /// Autoscalers by their target.
    Scaling(Id),
    /// Secrets by their ServiceAccount.
    Tokens(Id),
}

type ObjectIter<'a> = Box<dyn ExactSizeIterator<Item = &'a Object> + 'a>;

/// The objects that controllers read.
#[derive(Debug, Default)]
pub struct Cluster {
    pub(crate) features: Features,
    /// The rules that choose the outcome of pods without a state annotation.
    pub(crate) rules: Rules,
    /// Whether routine pod events are recorded however many pods there are
    /// (`--simulate-pod-events`).
    pub(crate) has_all_pod_events: bool,
    /// Whether a malformed image, or a probe's unknown port, holds up a container.
    pub(crate) finds_spec_errors: bool,
    /// Whether pods also get an IPv6 address.
    pub(crate) has_ipv6: bool,
    /// Signs tokens and certificates. It is unwind-safe because signing mutates no state.
    pub(crate) signer: AssertUnwindSafe<Option<Arc<dyn Signer>>>,
    /// The Secrets and ConfigMaps. Without them, no pod waits for one.
    pub(crate) config: AssertUnwindSafe<Option<Arc<dyn ConfigStore>>>,
    /// The config that no pod waits for, which the caller keeps up to date.
    pub suppliers: Suppliers,
    /// The objects. The indexes refer to an object by its position (slot) here. An update keeps the
    /// slot, so most updates leave the indexes unchanged.
    slots: Vec<Option<Box<Object>>>,
    free_slots: Vec<usize>,
    objects: BTreeMap<Id, usize>,
    pod_count: usize,
    /// How many versions of objects the cluster has received.
    versions: u64,
    /// Maps each node's pod count and name to its position in `slots`, so the emptiest node is
    /// first.
    by_load: BTreeMap<(usize, String), usize>,
    /// The ResourceClaims and templates, which the caller keeps up to date.
    pub device_claims: DeviceClaims,
    /// The read-only objects, such as CSINodes and PodGroups, which the caller keeps up to date.
    pub references: References,
    pub(crate) parsed: ParsedQueue,
    pub(crate) verdicts: AssertUnwindSafe<Mutex<SchedulerCache>>,
    index: BTreeMap<Index, IndexMembers>,
    /// The node or IP address that has been chosen for each object, but is not assigned to it yet.
    /// A node also stays reserved while its pod waits for volumes.
    reserved: BTreeMap<Id, BTreeSet<Index>>,
}

/// How a [`Cluster`] treats its pods.
#[derive(Debug)]
pub struct ClusterOptions {
    /// The rules that choose the outcome of pods without a state annotation.
    pub rules: Rules,
    /// Signs tokens and certificates.
    pub signer: Option<Arc<dyn Signer>>,
    /// The Secrets and ConfigMaps. Without them, no pod waits for one.
    pub config: Option<Arc<dyn ConfigStore>>,
    /// Whether routine pod events are recorded however many pods there are.
    pub has_all_pod_events: bool,
    /// Whether a malformed image, or a probe's unknown port, holds up a container.
    pub finds_spec_errors: bool,
    /// Whether pods also get an IPv6 address.
    pub has_ipv6: bool,
}

impl Cluster {
    /// Creates an empty cluster with this emulated Kubernetes version and these feature gates.
    #[must_use]
    pub fn new(features: Features, options: ClusterOptions) -> Self {
        Self {
            features,
            rules: options.rules,
            signer: AssertUnwindSafe(options.signer),
            config: AssertUnwindSafe(options.config),
            has_all_pod_events: options.has_all_pod_events,
            finds_spec_errors: options.finds_spec_errors,
            has_ipv6: options.has_ipv6,
            ..Self::default()
        }
    }

    /// Adds, replaces or removes an object, and returns the objects whose controllers must run. The
    /// caller decides when to retry the unscheduled pods.
    pub fn set(&mut self, id: &Id, source: Option<Source>) -> Affected {
        self.drop_oldest_parsed_json();
        let content = source.map(|source| match id.resource {
            // Keep these resources parsed, because a single reconcile may read all their objects.
            Resource::Node
            | Resource::Claim
            | Resource::Volume
            | Resource::StorageClass
            | Resource::Budget
            | Resource::DaemonSet => LazyJson::always_parsed(source()),
            _ => LazyJson::on_demand(source, self.parsed.clone()),
        });
        self.replace(id, content)
    }

    /// Returns a predicate that says whether a controller may have work to do on this object. It
    /// does not consider retries or deadlines from earlier runs.
    pub fn concerned<'a>(&'a self, id: &Id) -> impl Fn(&Controller) -> bool + use<'a> {
        let object = self.object(id);
        move |controller| object.is_some_and(|object| controller.concerns(self, object))
    }

    /// Whether the cluster has this object.
    #[must_use]
    pub fn contains(&self, id: &Id) -> bool {
        self.objects.contains_key(id)
    }

    /// Whether the cluster has this version of an object.
    #[must_use]
    pub fn has_version(&self, id: &Id, uid: &str, resource_version: &str) -> bool {
        let known = self.object(id);
        known.is_some_and(|it| it.uid() == uid && *it.summary.resource_version == *resource_version)
    }

    /// The workload that an object belongs to.
    #[must_use]
    pub fn workload_id(&self, id: &Id) -> Option<Id> {
        self.object(id).map(|object| self.workload_of(object))
    }

    /// How many pods have no node and have not ended.
    #[must_use]
    pub fn unscheduled_count(&self) -> usize {
        self.pod_count_on("")
    }

    /// The pods that may wait for the Secret or ConfigMap with this name.
    #[must_use]
    pub fn pods_awaiting(&self, namespace: &str, name: &str) -> Vec<Id> {
        let pods = self.find(&Index::AwaitingConfig(namespace.into(), name.to_owned()));
        pods.map(|pod| pod.id.clone()).collect()
    }

    /// The pods that wait for config in a namespace, or in all if it is empty. A pod may repeat.
    pub fn pods_awaiting_any<'a>(&'a self, namespace: &'a str) -> impl Iterator<Item = Id> {
        let keys = self.index.range(Index::AwaitingConfig(namespace.into(), String::new())..);
        let keys = keys.map(|(key, _)| key).take_while(move |key| {
            matches!(key, Index::AwaitingConfig(own, _) if namespace.is_empty() || **own == *namespace)
        });
        keys.flat_map(|key| self.find(key)).map(|pod| pod.id.clone())
    }

    pub(crate) fn replace(&mut self, id: &Id, content: Option<LazyJson>) -> Affected {
        // Reuse the stored id, so that all versions and index entries share its strings.
        let id = &self.object(id).map_or(id, |known| &known.id).clone();
        let mut new = content.map(|content| Box::new(Object::new(id.clone(), content)));
        if let Some(new) = &mut new {
            new.indexed_label = self.label_to_index(new);
            self.versions += 1;
            let known = self.object(id).filter(|old| old.uid() == new.uid());
            new.arrival = known.map_or(self.versions, |old| old.arrival);
            if let Some(old) = known {
                new.reuse_size_and_requests_of(old);
                if id.resource == Resource::Node {
                    new.outdated_allocatable = allocatable::find_outdated(old, new);
                }
            }
        }

        let awaits_node = self.object(id).zip(new.as_ref()).is_some_and(|(old, new)| {
            old.uid() == new.uid() && new.is_active() && new.node().is_empty()
        });
        let (had_room, old) = self.change_and_reindex(id, |this| {
            let is_room = |key: &Index| matches!(key, Index::Running(_));
            (!awaits_node && this.unreserve(id, is_room), this.store(id, new))
        });

        let new = self.object(id);
        let mut affected = affected::by_change(self, old.as_deref(), new);
        let is_only_bound = old.zip(new).is_some_and(|(old, new)| {
            !new.node().is_empty() && !new.has_ended && old.labels() == new.labels()
        });
        affected.may_fit |= had_room && !is_only_bound;
        affected
    }

    /// Chooses which of a selector's required labels to use as its index key, and returns the
    /// label's position. It picks the label that the fewest other selectors are indexed by. With a
    /// common label such as `app=web`, each pod would be matched against many selectors.
    fn label_to_index(&self, object: &Object) -> usize {
        let Some(selector) = &object.selector else { return 0 };
        if let Some(known) = self.object(&object.id).filter(|it| it.selector == object.selector) {
            return known.indexed_label;
        }
        let sharing = selector
            .required_values()
            .map(|label| self.find(&selector_index_key(object, label)).len());
        sharing.enumerate().min_by_key(|(_, count)| *count).map_or(0, |(position, _)| position)
    }

    /// Drops the JSON of the objects that were parsed longest ago.
    pub(crate) fn drop_oldest_parsed_json(&mut self) {
        while let Some((id, parse_id)) = self.parsed.pop_oldest_over_limit() {
            if let Some(object) = self.objects.get(&id).and_then(|slot| self.slots[*slot].as_mut())
            {
                object.drop_parsed_json(parse_id);
            }
        }
    }

    /// Reserves the node capacity or the IP address that `plan` is about to assign, so that a
    /// concurrent plan cannot assign it too.
    pub fn reserve(&mut self, id: &Id, plan: &Plan) {
        if let Some(key) = &plan.reserved {
            self.reserve_key(id, key);
        }
    }

    pub(crate) fn reserve_key(&mut self, id: &Id, key: &Index) {
        self.change_and_reindex(id, |this| {
            this.reserved.entry(id.clone()).or_default().insert(key.clone())
        });
    }

    /// Frees the plan's reservation, unless the plan asks to keep it. Returns true if a node was
    /// freed without the pod having been bound to it, so that unscheduled pods may fit now.
    pub fn release(&mut self, id: &Id, plan: &Plan) -> bool {
        self.drop_oldest_parsed_json();
        let Some(key) = plan.reserved.as_ref().filter(|_| !plan.keeps_reservation) else {
            return false;
        };
        if self.reserved.contains_key(id) {
            self.change_and_reindex(id, |this| this.unreserve(id, |other| other == key));
        }
        matches!(key, Index::Running(_)) && self.object(id).is_none_or(|pod| pod.node().is_empty())
    }

    /// Removes the object's matching reservations, and returns whether it had any. Must run within
    /// [`Self::change_and_reindex`].
    fn unreserve(&mut self, id: &Id, should_remove: impl Fn(&Index) -> bool) -> bool {
        let Some(mut keys) = self.reserved.remove(id) else { return false };
        let before = keys.len();
        keys.retain(|key| !should_remove(key));
        let has_ended = keys.len() < before;
        self.reserved.extend((!keys.is_empty()).then(|| (id.clone(), keys)));
        has_ended
    }

    /// The ids of all objects of a resource.
    #[must_use]
    pub fn ids(&self, resource: Resource) -> Vec<Id> {
        self.list(resource, "").map(|object| object.id.clone()).collect()
    }

    /// An object's JSON.
    #[must_use]
    pub fn value(&self, id: &Id) -> Option<&Value> {
        self.object(id).map(Object::value)
    }

    pub(crate) fn object(&self, id: &Id) -> Option<&Object> {
        self.objects.get(id).map(|slot| self.in_slot(*slot))
    }

    pub(crate) fn in_slot(&self, slot: usize) -> &Object {
        #[expect(clippy::expect_used, reason = "no index refers to a free slot")]
        self.slots[slot].as_deref().expect("the slot has an object")
    }

    pub(crate) fn pod_count(&self) -> usize {
        self.pod_count
    }

    /// The slots of all nodes, emptiest first.
    pub(crate) fn nodes_by_load(&self) -> impl ExactSizeIterator<Item = usize> {
        self.by_load.values().copied()
    }

    pub(crate) fn pod_count_on(&self, node: &str) -> usize {
        self.find(&Index::Running(node.to_owned())).len()
    }

    /// Counts the pods on `node` that have the same controller as `pod`, except those that have
    /// ended or are terminating.
    pub(crate) fn siblings_on(&self, node: &str, pod: &Object) -> usize {
        siblings_key(pod, node).and_then(|key| self.index.get(&key)).map_or(0, IndexMembers::len)
    }

    pub(crate) fn nodes_labeled(&self, key: &str, value: &str) -> ObjectIter<'_> {
        self.find(&Index::NodeLabeled(key.to_owned(), value.to_owned()))
    }

    /// The topology keys in the anti-affinity of placed pods.
    pub(crate) fn topology_keys(&self) -> impl Iterator<Item = &str> {
        let first_from =
            |key: String| self.anti_affinity_terms_from(key).next().map(|(key, _)| key);
        std::iter::successors(first_from(String::new()), move |key| first_from(format!("{key}\0")))
    }

    /// Lists the anti-affinity terms of scheduled pods as (topology key, term hash). The list is
    /// sorted by topology key, and starts at `key`.
    pub(crate) fn anti_affinity_terms_from(
        &self,
        key: String,
    ) -> impl Iterator<Item = (&str, u64)> {
        self.index.range(Index::AntiAffinity(key, 0)..).map_while(|(key, _)| match key {
            Index::AntiAffinity(key, hash) => Some((key.as_str(), *hash)),
            _ => None,
        })
    }

    /// The distinct affinity and topology spread rules of the pods that are unschedulable.
    pub(crate) fn rules_of_unschedulable_pods(
        &self,
    ) -> impl Iterator<Item = &AffinityAndSpreadRules> {
        let keys = self.index.range(Index::AwaitingPeers(0)..=Index::AwaitingPeers(u64::MAX));
        keys.filter_map(|(key, _)| self.find(key).next()?.pod.peer_rules.as_deref())
    }

    pub(crate) fn get(&self, resource: Resource, namespace: &str, name: &str) -> Option<&Object> {
        self.object(&resource.id(namespace, name))
    }

    /// The objects in a namespace, or in all if it is empty.
    pub(crate) fn list<'a>(
        &'a self,
        resource: Resource,
        namespace: &'a str,
    ) -> impl Iterator<Item = &'a Object> {
        let rest =
            self.objects.range(resource.id(namespace, "")..).map(|(_, slot)| self.in_slot(*slot));
        rest.take_while(move |Object { id, .. }| {
            id.resource == resource && (namespace.is_empty() || *id.namespace == *namespace)
        })
    }

    /// Returns the objects that are indexed under `key`.
    pub(crate) fn find(&self, key: &Index) -> ObjectIter<'_> {
        match self.index.get(key) {
            None => Box::new(std::iter::empty()),
            Some(IndexMembers::One(_, slot)) => Box::new(std::iter::once(self.in_slot(*slot))),
            Some(IndexMembers::Many(all)) => Box::new(all.values().map(|slot| self.in_slot(*slot))),
        }
    }

    /// Returns the objects of `resource` whose controller is `owner`.
    pub(crate) fn owned<'a>(
        &'a self,
        resource: Resource,
        owner: &'a Object,
    ) -> impl Iterator<Item = &'a Object> {
        self.find(&Index::Owned(resource, owner.uid().to_owned()))
            .filter(|object| object.id.namespace == owner.id.namespace)
    }

    pub(crate) fn controller_of(&self, object: &Object) -> Option<&Object> {
        let owner = object.controller()?;
        self.get(owner.resource?, &object.id.namespace, &owner.name)
            .filter(|found| found.uid() == owner.uid)
    }

    /// Returns the workload that an object belongs to. A pod belongs to the workload of its
    /// controller, a ReplicaSet to its controller if it has one, and any other object to itself. A
    /// pod whose controller is unknown or is another pod gets a synthetic id, made of its namespace
    /// and its controller's UID.
    pub(crate) fn workload_of(&self, object: &Object) -> Id {
        match (object.id.resource, self.controller_of(object)) {
            (Resource::Pod, Some(owner)) if owner.id.resource != Resource::Pod => {
                self.workload_of(owner)
            }
            (Resource::Pod, _) => Id {
                name: object.controller().map_or("", |it| &it.uid).into(),
                ..object.id.clone()
            },
            (Resource::ReplicaSet, Some(owner)) => owner.id.clone(),
            _ => object.id.clone(),
        }
    }

    pub(crate) fn unscheduled(&self) -> impl Iterator<Item = &Object> {
        self.find(&Index::Running(String::new()))
    }

    /// The node that a pod is bound to, or is about to be.
    pub(crate) fn node_of(&self, pod: &Object) -> Option<&Object> {
        self.get(Resource::Node, "", self.node_name(pod))
    }

    pub(crate) fn node_name<'a>(&'a self, pod: &'a Object) -> &'a str {
        let reserved = self.reserved.get(&pod.id).into_iter().flatten().find_map(|key| match key {
            Index::Running(node) => Some(node.as_str()),
            _ => None,
        });
        reserved.unwrap_or(pod.node())
    }

    fn is_placed(&self, pod: &Object) -> bool {
        !pod.has_ended && !self.node_name(pod).is_empty()
    }

    /// Narrows down the pods that a selector may match, using the required label that the fewest
    /// pods have. Returns `None` if no label is required.
    fn pods_with_rarest_label<'l>(
        &self,
        namespace: &str,
        required: impl Iterator<Item = (&'l str, &'l str)>,
    ) -> Option<ObjectIter<'_>> {
        let by_label = required.map(|(key, value)| {
            self.find(&Index::Labeled(namespace.into(), key.to_owned(), value.to_owned()))
        });
        by_label.min_by_key(ExactSizeIterator::len)
    }

    /// The pods of a namespace that match `selector`, are assigned to a node, and have not ended.
    pub(crate) fn scheduled_pods_matching<'a>(
        &'a self,
        namespace: &str,
        selector: &'a Selector,
    ) -> impl Iterator<Item = &'a Object> + use<'a> {
        let mut pods = self.find(&Index::Placed(namespace.into()));
        if pods.len() > 1
            && let Some(fewer) = self
                .pods_with_rarest_label(namespace, selector.required_values())
                .filter(|it| it.len() < pods.len())
        {
            pods = fewer;
        }
        pods.filter(|pod| selector.matches(pod.labels()) && self.is_placed(pod))
    }

    /// Returns the pods that match the selector of `object`.
    pub(crate) fn selected_by<'a>(&'a self, object: &'a Object) -> Vec<&'a Object> {
        let Some(selector) = &object.selector else { return Vec::new() };
        let namespace = &object.id.namespace;
        let matches = |pod: &&Object| object.selects(pod);
        match self.pods_with_rarest_label(namespace, selector.required_values()) {
            Some(pods) => pods.filter(matches).collect(),
            None => self.list(Resource::Pod, namespace).filter(matches).collect(),
        }
    }

    /// The objects whose selector matches `object`.
    pub(crate) fn selecting<'a>(&'a self, object: &'a Object) -> impl Iterator<Item = &'a Object> {
        labels(object)
            .chain([Default::default()])
            .flat_map(|(key, value)| {
                self.find(&Index::Selecting(Arc::clone(&object.id.namespace), key, value))
            })
            .filter(|other| other.selects(object))
    }

    /// Stores or removes an object, and returns its former version. Must run within
    /// [`Self::change_and_reindex`].
    fn store(&mut self, id: &Id, new: Option<Box<Object>>) -> Option<Box<Object>> {
        let pods = usize::from(id.resource == Resource::Pod);
        let Some(new) = new else {
            let slot = self.objects.remove(id)?;
            self.pod_count -= pods;
            self.free_slots.push(slot);
            return self.slots[slot].take();
        };
        let slot = *self.objects.entry(id.clone()).or_insert_with(|| {
            self.pod_count += pods;
            self.free_slots.pop().unwrap_or_else(|| {
                self.slots.push(None);
                self.slots.len() - 1
            })
        });
        self.slots[slot].replace(new)
    }

    /// Runs `change`, which modifies one object or its reservations. Then updates the indexes and
    /// invalidates the scheduler's cache.
    fn change_and_reindex<T>(&mut self, id: &Id, change: impl FnOnce(&mut Self) -> T) -> T {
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

fn siblings_key(pod: &Object, node: &str) -> Option<Index> {
    Some(Index::Siblings(hash((&pod.controller()?.uid, node))))
}

/// Builds the index key for an object whose selector requires this label.
fn selector_index_key(object: &Object, (key, value): (&str, &str)) -> Index {
    Index::Selecting(Arc::clone(&object.id.namespace), key.to_owned(), value.to_owned())
}

fn labels(object: &Object) -> impl Iterator<Item = (String, String)> {
    object.labels().pairs().map(|(key, value)| (key.to_owned(), value.to_owned()))
}
