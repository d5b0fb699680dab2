//! Finds objects by their relations, such as an owner's pods or the pods on a node.

use std::sync::Arc;

use api::selector::Selector;

use super::index::{ObjectIter, labels, siblings_key};
use super::members::IndexMembers;
use super::object::{Id, Object, Resource};
use super::{Cluster, Index};
use crate::Controller;
use crate::scheduler::peers::AffinityAndSpreadRules;

impl Cluster {
    /// Returns a predicate that says whether a controller may have work to do on this object. It
    /// does not consider retries or deadlines from earlier runs.
    pub fn concerned<'a>(&'a self, id: &Id) -> impl Fn(&Controller) -> bool + use<'a> {
        let object = self.object(id);
        move |controller| object.is_some_and(|object| controller.concerns(self, object))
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
}
