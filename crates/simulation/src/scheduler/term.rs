//! A parsed pod affinity or anti-affinity term, and matching pods against it.

use std::collections::BTreeSet;

use api::json::Fields;
use api::selector::{Labels, Selector};
use serde_json::Value;

use crate::cluster::Cluster;
use crate::cluster::object::{Object, Resource};
use crate::hashing::hash;

#[derive(Debug)]
pub(crate) struct AffinityTerm {
    /// The term's `labelSelector`. `None` selects no pod.
    pods: Option<Selector>,
    namespaces: BTreeSet<String>,
    namespace_selector: Option<Selector>,
    pub(crate) topology_key: String,
    /// A hash that is the same for equal terms in one namespace, such as those of a workload's
    /// pods.
    pub(crate) hash: u64,
}

impl AffinityTerm {
    pub(crate) fn new(namespace: &str, term: &Value) -> Self {
        let selector = |field: &str| term.has(field).then(|| Selector::from_json(&term[field]));
        let mut namespaces: BTreeSet<_> = term.texts("namespaces").into_iter().collect();
        if namespaces.is_empty() && !term.has("namespaceSelector") {
            namespaces.insert(namespace.to_owned());
        }
        Self {
            pods: selector("labelSelector"),
            namespaces,
            namespace_selector: selector("namespaceSelector"),
            topology_key: term.text("topologyKey").to_owned(),
            hash: hash((namespace, term.to_string())),
        }
    }

    fn selects(&self, namespace: &Object) -> bool {
        self.namespace_selector.as_ref().is_some_and(|it| it.matches(namespace.labels()))
    }

    pub(crate) fn matches_labels(&self, labels: &impl Labels) -> bool {
        self.pods.as_ref().is_some_and(|it| it.matches(labels))
    }

    pub(crate) fn matches(&self, cluster: &Cluster, pod: &Object) -> bool {
        let name = &*pod.id.namespace;
        self.matches_labels(pod.labels())
            && (self.namespaces.contains(name)
                || cluster.get(Resource::Namespace, "", name).is_some_and(|it| self.selects(it)))
    }

    /// The matching pods that are assigned to a node and have not ended. The list may have
    /// duplicates.
    pub(crate) fn scheduled_pods<'a>(&'a self, cluster: &'a Cluster) -> Vec<&'a Object> {
        let Some(pods) = &self.pods else { return Vec::new() };
        let all =
            self.namespace_selector.iter().flat_map(|_| cluster.list(Resource::Namespace, ""));
        let selected = all.filter(|namespace| self.selects(namespace)).map(Object::name);
        let namespaces = self.namespaces.iter().map(String::as_str).chain(selected);
        namespaces.flat_map(|namespace| cluster.scheduled_pods_matching(namespace, pods)).collect()
    }
}
