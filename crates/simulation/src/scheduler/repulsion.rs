//! Required anti-affinity between pods.

use std::cell::{Cell, OnceCell};
use std::collections::BTreeMap;

use api::json::Fields;
use serde_json::Value;
use tuning::Tunable;

use crate::cluster::object::Object;
use crate::cluster::{Cluster, Index};
use crate::scheduler::placement::REQUIRED;
use crate::scheduler::term::AffinityTerm;

/// How many candidate nodes are checked for anti-affinity one by one, by looking at each node's
/// pods. For more nodes, it is cheaper to find all conflicting pods in the cluster once.
const NODES_CHECKED_MAX: Tunable = Tunable::new(16).at_least(0);

/// The terms of a pod's required anti-affinity.
pub(crate) fn terms_of(namespace: &str, spec: &Value) -> Box<[AffinityTerm]> {
    let terms = spec.member("affinity").member("podAntiAffinity").items(REQUIRED).iter();
    terms
        .filter(|term| term.has("labelSelector"))
        .map(|term| AffinityTerm::new(namespace, term))
        .collect()
}

/// Whether a node is ruled out by the pod's own anti-affinity or by another pod's. If both apply,
/// `Own` is reported.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum AntiAffinitySource {
    Own,
    Other,
}

/// Filters nodes for one pod, by its own anti-affinity and by the anti-affinity of scheduled pods.
pub(crate) struct AntiAffinityFilter<'a> {
    cluster: &'a Cluster,
    pod: &'a Object,
    /// For each topology key in use, the domains that the pod must avoid. They are computed on
    /// first use.
    domains: BTreeMap<&'a str, OnceCell<BTreeMap<&'a str, AntiAffinitySource>>>,
    nodes_checked: Cell<usize>,
}

impl<'a> AntiAffinityFilter<'a> {
    pub(crate) fn new(cluster: &'a Cluster, pod: &'a Object) -> Self {
        let own = pod.pod.repulsions.iter().map(|term| term.topology_key.as_str());
        let domains = own.chain(cluster.topology_keys()).map(|key| (key, OnceCell::new()));
        Self { cluster, pod, domains: domains.collect(), nodes_checked: Cell::new(0) }
    }

    /// Whether this pod or any scheduled pod has required anti-affinity. Only then does the
    /// filter's result depend on this pod's namespace and labels.
    pub(crate) fn has_any_terms(&self) -> bool {
        !self.domains.is_empty()
    }

    pub(crate) fn unschedulable_reason(&self, node: &Object) -> Option<&'static str> {
        self.nodes_checked.update(|count| count + 1);
        let unschedulable_reasons = node.labels().pairs().filter_map(|(key, value)| {
            let ruled_out = self.domains.get(key)?;
            if self.nodes_checked.get() <= NODES_CHECKED_MAX.get()
                && self.cluster.nodes_labeled(key, value).len() == 1
            {
                let others = self.cluster.find(&Index::Running(node.name().to_owned()));
                let each = others.filter_map(|other| {
                    let own = self
                        .has_anti_affinity_to(self.pod, other, key)
                        .then_some(AntiAffinitySource::Own);
                    own.or_else(|| {
                        self.has_anti_affinity_to(other, self.pod, key)
                            .then_some(AntiAffinitySource::Other)
                    })
                });
                return each.min();
            }
            ruled_out.get_or_init(|| self.forbidden_domains(key)).get(value).copied()
        });

        unschedulable_reasons.min().map(|whose| match whose {
            AntiAffinitySource::Own => "didn't match pod anti-affinity rules",
            AntiAffinitySource::Other => "didn't satisfy existing pods anti-affinity rules",
        })
    }

    /// Whether `pod` has an anti-affinity term with the topology key `key` that matches `other`.
    fn has_anti_affinity_to(&self, pod: &Object, other: &Object, key: &str) -> bool {
        terms(pod, key).any(|term| term.matches(self.cluster, other))
    }

    fn forbidden_domains(&self, key: &str) -> BTreeMap<&'a str, AntiAffinitySource> {
        let Self { cluster, pod, .. } = *self;
        let domain = |other: &Object| cluster.node_of(other)?.labels().value_of(key);
        let mut values = BTreeMap::new();
        // Each term is matched once, however many pods have it.
        for (_, hash) in
            cluster.anti_affinity_terms_from(key.to_owned()).take_while(|(other, _)| *other == key)
        {
            let mut others = cluster.find(&Index::AntiAffinity(key.to_owned(), hash)).peekable();
            let term = others.peek().and_then(|other| terms(other, key).find(|it| it.hash == hash));
            if term.is_some_and(|term| term.matches(cluster, pod)) {
                values.extend(others.filter_map(domain).map(|it| (it, AntiAffinitySource::Other)));
            }
        }
        for term in terms(pod, key) {
            let others = term.scheduled_pods(cluster).into_iter();
            values.extend(others.filter_map(domain).map(|it| (it, AntiAffinitySource::Own)));
        }
        values
    }
}

fn terms<'a>(pod: &'a Object, key: &'a str) -> impl Iterator<Item = &'a AffinityTerm> {
    pod.pod.repulsions.iter().filter(move |term| term.topology_key == key)
}
