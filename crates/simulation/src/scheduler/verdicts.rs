//! Caches the scheduler's results for pods with the same requirements.
//!
//! The scheduler tries the nodes with the fewest pods first, and nodes that reject a workload stay
//! empty. Without this cache, each of its pods would be checked against all of those nodes again.

use std::collections::BTreeMap;

use api::json::Fields;
use tuning::Tunable;

use crate::cluster::object::Object;
use crate::hashing::hash;
use crate::scheduler::census::DomainCountCache;
use crate::scheduler::node_features::NodeFeatures;
use crate::scheduler::repulsion::AntiAffinityFilter;

/// The limit on how many distinct sets of pod requirements are cached.
const CACHE_ENTRIES_MAX: Tunable = Tunable::new(256);

/// Hashes of a pod's scheduling requirements, used as cache keys. They are kept when the pod's JSON
/// is dropped, so a waiting pod need not be parsed again.
#[derive(Debug, Clone, Copy)]
pub(crate) struct RequirementHashes {
    /// A hash of the pod's node selector, node affinity, tolerations and resource requests.
    pub(crate) of_node: u64,
    /// A hash of the pod's host ports, disks, pod affinity and topology spread constraints.
    of_pods: u64,
    /// A hash of the pod's namespace, labels and affinity, on which anti-affinity checks depend.
    identity: u64,
    pub(crate) features: NodeFeatures,
}

impl RequirementHashes {
    pub(crate) fn of(pod: &Object) -> Self {
        *pod.pod.needs.get_or_init(|| {
            let spec = pod.spec();
            let affinity = spec.member("affinity");
            let demands = [
                spec.member("nodeSelector"),
                affinity.member("nodeAffinity"),
                spec.member("tolerations"),
            ];
            Self {
                of_node: hash((demands, format!("{:?}", pod.requests()))),
                of_pods: hash((
                    &pod.pod.host_ports,
                    &pod.pod.disks,
                    pod.pod.peer_rules.as_ref().map(|it| it.hash),
                )),
                identity: hash((&pod.id.namespace, pod.labels(), affinity)),
                features: NodeFeatures::needed_by(spec),
            }
        })
    }

    /// Combines the hashes into one cache key. Two pods with the same key fit the same nodes,
    /// unless they use PersistentVolumeClaims.
    pub(crate) fn all(self, repelled: &AntiAffinityFilter<'_>) -> u64 {
        hash((
            self.of_node,
            self.of_pods,
            self.features,
            repelled.has_any_terms().then_some(self.identity),
        ))
    }
}

/// Cached scheduling results, by the hash of what a pod asks for.
#[derive(Debug, Default)]
pub(crate) struct SchedulerCache {
    unsuitable: BTreeMap<u64, SlotSet>,
    /// For each set of requirements that no node satisfies, the message that explains why.
    failures: BTreeMap<u64, String>,
    pub(crate) census: DomainCountCache,
}

impl SchedulerCache {
    /// Returns the cached set of nodes that cannot run a pod because of their labels, taints or
    /// allocatable resources. `demands` is the hash of the pod's node requirements.
    pub(crate) fn unsuitable(&mut self, demands: u64) -> &mut SlotSet {
        if self.unsuitable.len() > CACHE_ENTRIES_MAX.get() {
            self.unsuitable.clear();
        }
        self.unsuitable.entry(demands).or_default()
    }

    pub(crate) fn failure(&self, needs: u64) -> Option<&String> {
        self.failures.get(&needs)
    }

    pub(crate) fn cache_failure(&mut self, needs: u64, why: String) {
        if self.failures.len() > CACHE_ENTRIES_MAX.get() {
            self.failures.clear();
        }
        self.failures.insert(needs, why);
    }

    pub(crate) fn clear_failures(&mut self) {
        self.failures.clear();
    }

    /// Forgets the results for the node in this slot, which has changed or is removed.
    pub(crate) fn invalidate_node(&mut self, slot: usize) {
        self.unsuitable.values_mut().for_each(|slots| slots.remove(slot));
        self.clear_failures();
    }
}

/// A set of positions in `Cluster::slots`, each of which identifies an object.
#[derive(Debug, Default)]
pub(crate) struct SlotSet(Vec<bool>);

impl SlotSet {
    pub(crate) fn contains(&self, slot: usize) -> bool {
        self.0.get(slot) == Some(&true)
    }

    pub(crate) fn insert(&mut self, slot: usize) {
        self.0.resize(self.0.len().max(slot + 1), false);
        self.0[slot] = true;
    }

    fn remove(&mut self, slot: usize) {
        if let Some(is_member) = self.0.get_mut(slot) {
            *is_member = false;
        }
    }
}
