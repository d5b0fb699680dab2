//! The objects, with the indexes that keep work proportional to a change.

use std::collections::btree_map::{Entry, Values};
use std::collections::{BTreeMap, BTreeSet};
use std::iter::Map;
use std::panic::AssertUnwindSafe;
use std::sync::Arc;

use api::json::Fields;
use api::selector::Selector;
use features::Features;
use serde_json::Value;

use crate::affected::{self, Affected};
use crate::credentials::{self, Signer};
use crate::object::{Id, Object, Resource};
use crate::rules::Rules;
use crate::{Plan, address, autoscaler, volume};

/// A key of the index. An `Arc<str>` is a namespace.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Index {
    /// Objects by the UID of their controller.
    Owned(Resource, String),
    /// Objects without a controller.
    Orphans(Resource, Arc<str>),
    /// Pods by label.
    Labeled(Arc<str>, String, String),
    /// Objects by one label that their selector requires, or by an empty one.
    Selecting(Arc<str>, String, String),
    /// Pods that have not ended, by node. Unscheduled pods have the empty name.
    Running(String),
    /// Pods that have ended, by node.
    Ended(String),
    /// Pods that have not ended, and that have a node or are about to.
    Placed(Arc<str>),
    /// Those of them with required anti-affinity.
    Repelling,
    /// Pods by claim.
    Mounting(Arc<str>, String),
    /// Claims without a volume, and volumes without a claim.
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

type Objects = BTreeMap<Id, Arc<Object>>;
type Found<'a> = Map<Values<'a, Id, Arc<Object>>, fn(&'a Arc<Object>) -> &'a Object>;

/// The objects that controllers read.
#[derive(Debug, Default)]
pub struct Cluster {
    pub(crate) features: Features,
    /// For the pods that no annotation steers.
    pub(crate) rules: Rules,
    /// Signing changes nothing, so a panic cannot break it.
    pub(crate) signer: AssertUnwindSafe<Option<Arc<dyn Signer>>>,
    objects: Objects,
    index: BTreeMap<Index, Objects>,
    /// The node or address that an object is about to get.
    reserved: BTreeMap<Id, BTreeSet<Index>>,
}

impl Cluster {
    /// An empty cluster of this release.
    #[must_use]
    pub fn new(features: Features) -> Self {
        Self { features, ..Self::default() }
    }

    /// Adds, replaces or removes an object. Returns the objects whose controllers must run.
    pub fn set(&mut self, id: &Id, value: Option<Value>) -> Vec<Id> {
        let Affected { mut ids, may_fit } = self.replace(id, value);
        if may_fit {
            ids.extend(self.unscheduled().map(|pod| pod.id.clone()));
        }
        ids
    }

    pub(crate) fn replace(&mut self, id: &Id, value: Option<Value>) -> Affected {
        let new = value.map(|value| Arc::new(Object::new(id.clone(), value)));
        let old = self.remove(id);
        let awaits_node = old.as_ref().zip(new.as_ref()).is_some_and(|(old, new)| {
            old.uid() == new.uid() && new.is_active() && new.node().is_empty()
        });
        let had_room = !awaits_node && self.unreserve(id, |key| matches!(key, Index::Running(_)));
        self.insert(new.clone());
        let mut affected = affected::by(self, old.as_deref(), new.as_deref());
        affected.may_fit |= had_room && new.is_none_or(|pod| pod.node().is_empty());
        affected
    }

    /// Keeps other plans from taking the node's room or the address that this one is about to write.
    pub fn reserve(&mut self, id: &Id, plan: &Plan) {
        let Some(key) = &plan.reserved else { return };
        let object = self.remove(id);
        self.reserved.entry(id.clone()).or_default().insert(key.clone());
        self.insert(object);
    }

    /// Ends [`Self::reserve`]. Returns the pods that may fit now because a binding has failed.
    pub fn release(&mut self, id: &Id, plan: &Plan) -> Vec<Id> {
        if !self.end_reservation(id, plan) {
            return Vec::new();
        }
        let waiting =
            self.unscheduled().filter(|pod| pod.id != *id && pod.status().has("conditions"));
        waiting.map(|pod| pod.id.clone()).collect()
    }

    /// Returns whether a binding has failed.
    pub(crate) fn end_reservation(&mut self, id: &Id, plan: &Plan) -> bool {
        let Some(key) = plan.reserved.as_ref().filter(|_| !plan.keeps_reservation) else {
            return false;
        };
        let object = self.remove(id);
        self.unreserve(id, |other| other == key);
        let has_failed = matches!(key, Index::Running(_))
            && object.as_ref().is_none_or(|pod| pod.node().is_empty());
        self.insert(object);
        has_failed
    }

    /// Returns whether there was such a reservation. The object must not be in the index.
    fn unreserve(&mut self, id: &Id, is_it: impl Fn(&Index) -> bool) -> bool {
        let Some(mut keys) = self.reserved.remove(id) else { return false };
        let before = keys.len();
        keys.retain(|key| !is_it(key));
        let has_ended = keys.len() < before;
        self.reserved.extend((!keys.is_empty()).then(|| (id.clone(), keys)));
        has_ended
    }

    /// The objects of a resource.
    #[must_use]
    pub fn ids(&self, resource: Resource) -> Vec<Id> {
        self.list(resource, "").map(|object| object.id.clone()).collect()
    }

    /// An object's JSON.
    #[must_use]
    pub fn value(&self, id: &Id) -> Option<&Value> {
        self.object(id).map(|object| &object.value)
    }

    pub(crate) fn object(&self, id: &Id) -> Option<&Object> {
        self.objects.get(id).map(Arc::as_ref)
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
        let rest = self.objects.range(resource.id(namespace, "")..).map(|(_, object)| &**object);
        rest.take_while(move |Object { id, .. }| {
            id.resource == resource && (namespace.is_empty() || *id.namespace == *namespace)
        })
    }

    pub(crate) fn find(&self, key: &Index) -> Found<'_> {
        self.index.get(key).map(Objects::values).unwrap_or_default().map(Arc::as_ref)
    }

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
        let resource = Resource::find(owner.text("apiVersion"), owner.text("kind"))?;
        self.get(resource, &object.id.namespace, owner.text("name"))
            .filter(|found| found.uid() == owner.text("uid"))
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

    /// The fewest pods that have one of the labels which a selector requires.
    fn labeled(&self, namespace: &str, selector: &Selector) -> Option<Found<'_>> {
        let by_label = selector.required_values().map(|(key, value)| {
            self.find(&Index::Labeled(namespace.into(), key.to_owned(), value.to_owned()))
        });
        by_label.min_by_key(ExactSizeIterator::len)
    }

    /// The pods of a namespace that take room on a node and match a selector.
    pub(crate) fn placed_matching<'a>(
        &'a self,
        namespace: &str,
        selector: &'a Selector,
    ) -> impl Iterator<Item = &'a Object> + use<'a> {
        let mut pods = self.find(&Index::Placed(namespace.into()));
        if pods.len() > 1
            && let Some(fewer) =
                self.labeled(namespace, selector).filter(|it| it.len() < pods.len())
        {
            pods = fewer;
        }
        pods.filter(|pod| selector.matches(pod.labels()) && self.is_placed(pod))
    }

    pub(crate) fn selected_by<'a>(&'a self, object: &'a Object) -> Vec<&'a Object> {
        let Some(selector) = &object.selector else { return Vec::new() };
        let (namespace, matches) = (&object.id.namespace, |pod: &&Object| object.selects(pod));
        match self.labeled(namespace, selector) {
            Some(pods) => pods.filter(matches).collect(),
            None => self.list(Resource::Pod, namespace).filter(matches).collect(),
        }
    }

    /// The objects whose selector matches this one.
    pub(crate) fn selecting<'a>(&'a self, object: &'a Object) -> impl Iterator<Item = &'a Object> {
        labels(object)
            .chain([Default::default()])
            .flat_map(|(key, value)| {
                self.find(&Index::Selecting(Arc::clone(&object.id.namespace), key, value))
            })
            .filter(|other| other.selects(object))
    }

    fn insert(&mut self, object: Option<Arc<Object>>) {
        let Some(object) = object else { return };
        for key in self.keys(&object) {
            self.index.entry(key).or_default().insert(object.id.clone(), Arc::clone(&object));
        }
        self.objects.insert(object.id.clone(), object);
    }

    fn remove(&mut self, id: &Id) -> Option<Arc<Object>> {
        let object = self.objects.remove(id)?;
        for key in self.keys(&object) {
            if let Entry::Occupied(mut entry) = self.index.entry(key) {
                entry.get_mut().remove(id);
                if entry.get().is_empty() {
                    entry.remove();
                }
            }
        }
        Some(object)
    }

    fn keys(&self, object: &Object) -> Vec<Index> {
        let (resource, namespace) = (object.id.resource, || Arc::clone(&object.id.namespace));
        let mut keys = Vec::from_iter(self.reserved.get(&object.id).into_iter().flatten().cloned());
        keys.push(match object.controller() {
            Some(owner) => Index::Owned(resource, owner.text("uid").to_owned()),
            None => Index::Orphans(resource, namespace()),
        });
        keys.extend(address::of(object).map(|address| Index::Address(address.to_owned())));
        if let Some(selector) = &object.selector {
            let (key, value) = selector.required_values().last().unwrap_or_default();
            keys.push(Index::Selecting(namespace(), key.to_owned(), value.to_owned()));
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
                if self.is_placed(object) {
                    keys.push(Index::Placed(namespace()));
                    keys.extend(object.repulsions().first().map(|_| Index::Repelling));
                }
            }
            Resource::Claim if object.status().text("phase") != "Bound" => {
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
        keys
    }
}

fn labels(object: &Object) -> impl Iterator<Item = (String, String)> {
    object
        .metadata()
        .entries("labels")
        .map(|(key, value)| (key.clone(), value.as_str().unwrap_or_default().to_owned()))
}
