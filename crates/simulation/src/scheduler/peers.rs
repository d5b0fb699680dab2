//! Required pod affinity and topology spread constraints. A pod that these rules block can become
//! schedulable when another pod is scheduled.

use std::collections::BTreeSet;
use std::sync::Arc;

use api::json::Fields;
use api::selector::Selector;
use serde_json::{Value, json};

use crate::cluster::Cluster;
use crate::cluster::object::{Object, Resource};
use crate::hashing::hash;
use crate::scheduler::census::{DomainCountCache, PodsPerDomain};
use crate::scheduler::placement::{BLOCKING, NodeConstraints, REQUIRED};
use crate::scheduler::term::AffinityTerm;
use crate::scheduler::verdicts::RequirementHashes;

/// A topology spread constraint with `DoNotSchedule`.
#[derive(Debug)]
struct SpreadConstraint {
    /// Selects the pods to count. `None` selects no pod, as an empty selector does in
    /// kube-scheduler.
    pods: Option<Selector>,
    key: String,
    /// The pod may be scheduled to a domain only if that domain's pod count exceeds the lowest
    /// count by at most this number.
    max_pods_above_lowest: usize,
    domains_min: usize,
    honors_affinity: bool,
    honors_taints: bool,
}

impl SpreadConstraint {
    fn new(constraint: &Value, labels: &Value) -> Self {
        let pods = constraint.has("labelSelector").then(|| {
            let mut selector = constraint["labelSelector"].clone();
            // Before 1.34, the server does not merge `matchLabelKeys` into the selector.
            for key in constraint.texts("matchLabelKeys").iter().filter(|key| labels.has(key)) {
                let same = json!({ "key": key, "operator": "In", "values": [labels.text(key)] });
                selector.push_item("matchExpressions", same);
            }
            Selector::from_json(&selector)
        });
        let number = |field: &str| constraint.int(field).and_then(|it| usize::try_from(it).ok());
        let own = usize::from(pods.as_ref().is_some_and(|it| it.matches(labels)));
        Self {
            pods: pods.filter(|it| !it.is_empty()),
            key: constraint.text("topologyKey").to_owned(),
            max_pods_above_lowest: number("maxSkew").unwrap_or(1).saturating_sub(own),
            domains_min: number("minDomains").unwrap_or(1),
            honors_affinity: constraint.text("nodeAffinityPolicy") != "Ignore",
            honors_taints: constraint.text("nodeTaintsPolicy") == "Honor",
        }
    }

    fn selects(&self, pod: &Object) -> bool {
        !pod.is_deleted && self.pods.as_ref().is_some_and(|it| it.matches(pod.labels()))
    }
}

/// The required pod affinity terms and topology spread constraints of one pod.
#[derive(Debug)]
pub(crate) struct AffinityAndSpreadRules {
    namespace: String,
    affinity: Vec<AffinityTerm>,
    spreads: Vec<SpreadConstraint>,
    /// A hash that is equal for pods with equivalent rules, such as the pods of one workload.
    pub(crate) hash: u64,
}

impl AffinityAndSpreadRules {
    /// `None` if the pod has no such rules, or already has a node.
    pub(crate) fn of(namespace: &str, pod: &Value) -> Option<Box<Self>> {
        let spec = Some(pod.member("spec")).filter(|spec| spec.is_blank("nodeName"))?;
        let labels = pod.member("metadata").member("labels");
        let terms = spec.member("affinity").member("podAffinity").items(REQUIRED);
        let affinity: Vec<_> =
            terms.iter().map(|term| AffinityTerm::new(namespace, term)).collect();
        let constraints = spec.items("topologySpreadConstraints").iter();
        let hard = constraints.filter(|it| it.text("whenUnsatisfiable") == "DoNotSchedule");
        let spreads: Vec<_> = hard.map(|it| SpreadConstraint::new(it, labels)).collect();
        if affinity.is_empty() && spreads.is_empty() {
            return None;
        }
        let attracts_itself = affinity.iter().all(|term| term.matches_labels(labels));
        let hash = hash((namespace, terms, attracts_itself, format!("{spreads:?}")));
        Some(Box::new(Self { namespace: namespace.to_owned(), affinity, spreads, hash }))
    }

    /// Whether `pod` matches the affinity terms or any of the spread constraints.
    pub(crate) fn selects_pod(&self, cluster: &Cluster, pod: &Object) -> bool {
        self.matches_affinity(cluster, pod)
            || (*pod.id.namespace == *self.namespace
                && self.spreads.iter().any(|it| it.selects(pod)))
    }

    /// Whether `pod` satisfies the affinity. A single pod must match all terms.
    fn matches_affinity(&self, cluster: &Cluster, pod: &Object) -> bool {
        !self.affinity.is_empty() && self.affinity.iter().all(|term| term.matches(cluster, pod))
    }
}

/// Filters nodes by one pod's affinity and topology spread constraints. Upstream:
/// `PodTopologySpread` and `InterPodAffinity`.
#[derive(Default)]
pub(crate) struct AffinityAndSpreadFilter<'a> {
    /// One entry per spread constraint: the topology key, the pod count of each domain, and the
    /// highest count at which a domain still accepts this pod.
    spreads: Vec<(&'a str, Arc<PodsPerDomain>, usize)>,
    affinity: Vec<(&'a str, Arc<PodsPerDomain>)>,
    /// Whether the pod matches its own affinity terms and no scheduled pod does. It may then go to
    /// any domain, since otherwise the first pod of such a workload could never be scheduled.
    is_first: bool,
}

impl<'a> AffinityAndSpreadFilter<'a> {
    pub(crate) fn new(
        cluster: &'a Cluster,
        pod: &'a Object,
        demands: &NodeConstraints<'_>,
        census: &mut DomainCountCache,
    ) -> Self {
        let Some(rules) = pod.pod.peer_rules.as_deref() else { return Self::default() };

        let mut spreads = Vec::new();
        for (index, spread) in rules.spreads.iter().enumerate() {
            let domain = |node: &'a Object| {
                node.labels().value_of(&spread.key).filter(|_| {
                    rules.spreads.iter().all(|it| node.labels().value_of(&it.key).is_some())
                        && (!spread.honors_affinity || demands.selects_node(node))
                        && (!spread.honors_taints || demands.tolerates_node_taints(node, &BLOCKING))
                })
            };

            let survey = || {
                let domains: BTreeSet<_> =
                    cluster.list(Resource::Node, "").filter_map(domain).collect();
                let selector = spread.pods.iter().filter(|_| !domains.is_empty());
                let pods =
                    selector.flat_map(|it| cluster.scheduled_pods_matching(&rules.namespace, it));
                (domains.len(), pods.collect::<Vec<_>>())
            };
            let rule = hash((rules.hash, index, RequirementHashes::of(pod).of_node));
            let count = census.count(cluster, rule, survey, |other, node| {
                let counts = other.id.namespace == pod.id.namespace && spread.selects(other);
                if counts { domain(node) } else { None }
            });

            let has_empty = count.pods.len() < count.domains.max(spread.domains_min);
            let fewest =
                if has_empty { 0 } else { count.pods.values().copied().min().unwrap_or(0) };
            spreads.push((spread.key.as_str(), count, fewest + spread.max_pods_above_lowest));
        }

        let mut affinity = Vec::new();
        let mut keys = BTreeSet::new();
        for term in &rules.affinity {
            let key = term.topology_key.as_str();
            if keys.insert(key) {
                let survey = || (0, term.scheduled_pods(cluster));
                let count =
                    census.count(cluster, hash((rules.hash, key)), survey, |other, node| {
                        node.labels()
                            .value_of(key)
                            .filter(|_| rules.matches_affinity(cluster, other))
                    });
                affinity.push((key, count));
            }
        }

        let is_first = affinity.iter().all(|(_, count)| count.pods.is_empty())
            && rules.matches_affinity(cluster, pod);
        Self { spreads, affinity, is_first }
    }

    pub(crate) fn unschedulable_reason(&self, node: &Object) -> Option<&'static str> {
        for (key, count, most) in &self.spreads {
            let Some(domain) = node.labels().value_of(key) else {
                return Some(
                    "didn't match pod topology spread constraints (missing required label)",
                );
            };
            if count.pods.get(domain).is_some_and(|pods| pods > most) {
                return Some("didn't match pod topology spread constraints");
            }
        }
        let is_met = self.affinity.iter().all(|(key, count)| {
            node.labels()
                .value_of(key)
                .is_some_and(|it| self.is_first || count.pods.contains_key(it))
        });
        (!is_met).then_some("didn't match pod affinity rules")
    }
}
