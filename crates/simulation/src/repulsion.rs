//! Required anti-affinity between pods.

use std::cell::{Cell, OnceCell};
use std::collections::{BTreeMap, BTreeSet};
use std::hash::{BuildHasher as _, BuildHasherDefault, DefaultHasher};

use api::json::Fields;
use api::selector::Selector;
use serde_json::Value;
use tuning::Tunable;

use crate::cluster::{Cluster, Index};
use crate::object::{Object, Resource};
use crate::placement::REQUIRED;

/// For so many nodes their own pods are checked. After that it is cheaper to find all pods that repel.
const NODES_CHECKED_MAX: Tunable = Tunable::new(16).at_least(0);

/// A term of a pod's required anti-affinity.
#[derive(Debug)]
pub(crate) struct Repulsion {
    pods: Selector,
    namespaces: BTreeSet<String>,
    namespace_selector: Option<Selector>,
    pub(crate) topology_key: String,
    /// The same for equal terms in one namespace, such as those of a workload's pods.
    pub(crate) hash: u64,
}

impl Repulsion {
    pub(crate) fn all_of(namespace: &str, spec: &Value) -> Box<[Self]> {
        let terms = spec.member("affinity").member("podAntiAffinity").items(REQUIRED);
        let terms = terms.iter().filter(|term| term.has("labelSelector")).map(|term| {
            let mut namespaces: BTreeSet<_> = term.texts("namespaces").into_iter().collect();
            if namespaces.is_empty() && !term.has("namespaceSelector") {
                namespaces.insert(namespace.to_owned());
            }
            Self {
                pods: Selector::from_json(&term["labelSelector"]),
                namespaces,
                namespace_selector: term
                    .has("namespaceSelector")
                    .then(|| Selector::from_json(&term["namespaceSelector"])),
                topology_key: term.text("topologyKey").to_owned(),
                hash: BuildHasherDefault::<DefaultHasher>::new()
                    .hash_one((namespace, term.to_string())),
            }
        });
        terms.collect()
    }

    fn selects(&self, namespace: &Object) -> bool {
        self.namespace_selector.as_ref().is_some_and(|it| it.matches(namespace.labels()))
    }

    fn repels(&self, cluster: &Cluster, pod: &Object) -> bool {
        let name = &*pod.id.namespace;
        self.pods.matches(pod.labels())
            && (self.namespaces.contains(name)
                || cluster.get(Resource::Namespace, "", name).is_some_and(|it| self.selects(it)))
    }
}

/// The nodes that anti-affinity rules out for one pod: its own, and that of other pods.
pub(crate) struct Repelled<'a> {
    cluster: &'a Cluster,
    pod: &'a Object,
    /// Each topology key in use, and its values that are ruled out.
    domains: BTreeMap<&'a str, OnceCell<BTreeSet<&'a str>>>,
    nodes_checked: Cell<usize>,
}

impl<'a> Repelled<'a> {
    pub(crate) fn new(cluster: &'a Cluster, pod: &'a Object) -> Self {
        let own = pod.pod.repulsions.iter().map(|term| term.topology_key.as_str());
        let domains = own.chain(cluster.topology_keys()).map(|key| (key, OnceCell::new()));
        Self { cluster, pod, domains: domains.collect(), nodes_checked: Cell::new(0) }
    }

    /// Whether any pod has anti-affinity, so that this pod's namespace and labels matter.
    pub(crate) fn is_possible(&self) -> bool {
        !self.domains.is_empty()
    }

    pub(crate) fn is_from(&self, node: &Object) -> bool {
        self.nodes_checked.update(|count| count + 1);
        node.labels().pairs().any(|(key, value)| {
            let Some(ruled_out) = self.domains.get(key) else { return false };
            if self.nodes_checked.get() <= NODES_CHECKED_MAX.get()
                && self.cluster.nodes_labeled(key, value).len() == 1
            {
                let mut others = self.cluster.find(&Index::Running(node.name().to_owned()));
                return others.any(|other| {
                    self.repels(self.pod, other, key) || self.repels(other, self.pod, key)
                });
            }
            ruled_out.get_or_init(|| self.values_ruled_out(key)).contains(value)
        })
    }

    fn repels(&self, pod: &Object, other: &Object, key: &str) -> bool {
        terms(pod, key).any(|term| term.repels(self.cluster, other))
    }

    fn values_ruled_out(&self, key: &str) -> BTreeSet<&'a str> {
        let Self { cluster, pod, .. } = *self;
        let domain = |other: &Object| cluster.node_of(other)?.labels().value_of(key);
        let mut values = BTreeSet::new();
        // Each term is matched once, however many pods have it.
        for (_, hash) in cluster.terms_from(key.to_owned()).take_while(|(other, _)| *other == key) {
            let mut others = cluster.find(&Index::Repelling(key.to_owned(), hash)).peekable();
            let term = others.peek().and_then(|other| terms(other, key).find(|it| it.hash == hash));
            if term.is_some_and(|term| term.repels(cluster, pod)) {
                values.extend(others.filter_map(domain));
            }
        }
        for term in terms(pod, key) {
            let all =
                term.namespace_selector.iter().flat_map(|_| cluster.list(Resource::Namespace, ""));
            let selected = all.filter(|namespace| term.selects(namespace)).map(Object::name);
            for namespace in term.namespaces.iter().map(String::as_str).chain(selected) {
                values.extend(cluster.placed_matching(namespace, &term.pods).filter_map(domain));
            }
        }
        values
    }
}

fn terms<'a>(pod: &'a Object, key: &'a str) -> impl Iterator<Item = &'a Repulsion> {
    pod.pod.repulsions.iter().filter(move |term| term.topology_key == key)
}
