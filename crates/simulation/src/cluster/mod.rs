//! The simulation's in-memory copy of the cluster's objects. Its indexes let controllers handle a
//! change without scanning all objects.

pub(crate) mod affected;
pub(crate) mod content;
mod index;
mod inputs;
pub(crate) mod labels;
mod members;
pub(crate) mod object;
mod queries;
pub(crate) mod references;
mod reservations;
pub(crate) mod summary;

use std::collections::{BTreeMap, BTreeSet};
use std::panic::AssertUnwindSafe;
use std::sync::Arc;

use features::Features;
use parking_lot::Mutex;
use serde_json::Value;

use self::content::{LazyJson, ParsedQueue};
use self::members::IndexMembers;
use self::object::{Id, Object, Resource};
use self::references::References;

use crate::config::{ConfigStore, Suppliers};
use crate::credentials::Signer;
use crate::deleted_tokens::{self, DeletedTokens};
use crate::nodes::{allocatable, system_info};
use crate::scheduler::devices::DeviceClaims;
use crate::scheduler::verdicts::SchedulerCache;
use crate::steering::rules::Rules;

pub use self::affected::Affected;
pub use self::content::Source;
pub(crate) use self::index::Index;
pub use self::references::ReferenceKind;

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
    /// The config that no pod waits for.
    pub(crate) suppliers: Suppliers,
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
    /// The ResourceClaims and templates.
    pub(crate) device_claims: DeviceClaims,
    /// The read-only objects, such as CSINodes and PodGroups.
    pub(crate) references: References,
    pub(crate) deleted_tokens: DeletedTokens,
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
    /// The namespaces whose past is unknown, so that no pod there waits for config.
    pub exempt_namespaces: BTreeSet<String>,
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
            suppliers: Suppliers::new(options.exempt_namespaces),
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
        if id.resource == Resource::Namespace && source.is_none() {
            self.suppliers.forget(&id.name);
        }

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
                    new.outdated_system_info = system_info::find_outdated(old, new);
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

        let account = old.as_deref().and_then(|old| deleted_tokens::track(self, old));
        let new = self.object(id);
        let mut affected = affected::by_change(self, old.as_deref(), new);
        affected.ids.extend(account);
        let is_only_bound = old.zip(new).is_some_and(|(old, new)| {
            !new.node().is_empty() && !new.has_ended && old.labels() == new.labels()
        });
        affected.may_fit |= had_room && !is_only_bound;
        affected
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

    /// Whether the cluster has this object.
    #[must_use]
    pub fn contains(&self, id: &Id) -> bool {
        self.objects.contains_key(id)
    }

    /// Whether the cluster has the object with this uid, and its deletion has not begun.
    #[must_use]
    pub fn is_undeleted(&self, id: &Id, uid: &str) -> bool {
        self.object(id).is_some_and(|it| it.uid() == uid && !it.is_deleted)
    }

    /// Whether the cluster has this version of an object.
    #[must_use]
    pub fn has_version(&self, id: &Id, uid: &str, resource_version: &str) -> bool {
        let known = self.object(id);
        known.is_some_and(|it| it.uid() == uid && *it.summary.resource_version == *resource_version)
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

    pub(crate) fn pod_count(&self) -> usize {
        self.pod_count
    }
}
