//! Caches how many pods a scheduling rule selects in each topology domain.
//!
//! When the next pod with the same rule is scheduled, only the pods that have changed since then
//! are counted again.

use std::collections::BTreeMap;
use std::sync::Arc;

use tuning::Tunable;

use crate::cluster::Cluster;
use crate::cluster::object::{Id, Object};

/// The limit on the number of scheduling rules whose pod counts are cached.
const RULES_MAX: Tunable = Tunable::new(256);
/// The limit on the pods tracked for all rules together. Above it, the cache is cleared before
/// another rule is added. A pod is tracked once per rule that selects it, so the total can far
/// exceed the number of pods.
const PODS_MAX: usize = 250_000;
/// The cache is cleared once it has recorded this many pod changes.
const CHANGES_MAX: Tunable = Tunable::new(16_384);

/// How many pods one scheduling rule selects, by topology domain.
#[derive(Debug, Clone, Default)]
pub(crate) struct PodsPerDomain {
    /// The number of domains, including those without a pod.
    pub(crate) domains: usize,
    /// The number of selected pods in each domain that has any.
    pub(crate) pods: BTreeMap<String, usize>,
    domain_of: BTreeMap<Id, String>,
    changes_seen: usize,
}

impl PodsPerDomain {
    /// Moves a pod to the count of `domain`, or stops counting it if `domain` is `None`.
    fn set(&mut self, id: &Id, domain: Option<&str>) {
        if let Some(old) = self.domain_of.remove(id)
            && let Some(pods @ 2..) = self.pods.remove(&old)
        {
            self.pods.insert(old, pods - 1);
        }
        if let Some(domain) = domain {
            self.domain_of.insert(id.clone(), domain.to_owned());
            *self.pods.entry(domain.to_owned()).or_default() += 1;
        }
    }
}

#[derive(Debug, Default)]
pub(crate) struct DomainCountCache {
    /// The cached counts, by the hash of their rule.
    counts: BTreeMap<u64, Arc<PodsPerDomain>>,
    changes: Vec<Id>,
}

impl DomainCountCache {
    /// Records that a scheduled pod has changed, so that the next lookup counts it again.
    pub(crate) fn record_pod_change(&mut self, pod: &Id) {
        if self.changes.len() >= CHANGES_MAX.get() {
            self.clear();
        } else if !self.counts.is_empty() {
            self.changes.push(pod.clone());
        }
    }

    /// Drops all counts. Must be called when a node or a namespace changes.
    pub(crate) fn clear(&mut self) {
        *self = Self::default();
    }

    fn is_full(&self) -> bool {
        self.counts.len() > RULES_MAX.get()
            || self.counts.values().map(|it| it.domain_of.len()).sum::<usize>() > PODS_MAX
    }

    /// Returns the pod counts per topology domain for the rule with the hash `rule`.
    ///
    /// `survey` is called only on a cache miss, and returns the number of domains and the pods to
    /// examine. `domain` maps a pod and its node to a domain, or to `None` to skip the pod.
    pub(crate) fn count<'a>(
        &mut self,
        cluster: &'a Cluster,
        rule: u64,
        survey: impl FnOnce() -> (usize, Vec<&'a Object>),
        domain: impl Fn(&'a Object, &'a Object) -> Option<&'a str>,
    ) -> Arc<PodsPerDomain> {
        if !self.counts.contains_key(&rule) && self.is_full() {
            self.clear();
        }

        let locate =
            |pod: &'a Object| domain(pod, cluster.node_of(pod).filter(|_| !pod.has_ended)?);
        let changes_seen = self.changes.len();
        let shared = self.counts.entry(rule).or_insert_with(|| {
            let (domains, pods) = survey();
            let mut count = PodsPerDomain { domains, changes_seen, ..PodsPerDomain::default() };
            for pod in pods {
                count.set(&pod.id, locate(pod));
            }
            Arc::new(count)
        });

        let count = Arc::make_mut(shared);
        for id in &self.changes[count.changes_seen..] {
            count.set(id, cluster.object(id).and_then(locate));
        }
        count.changes_seen = changes_seen;
        Arc::clone(shared)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::cluster::object::Resource;

    #[test]
    fn a_new_rule_clears_the_cache_when_it_holds_too_many_pods() {
        let mut count = PodsPerDomain::default();
        for index in 0..=PODS_MAX / 100 {
            count.set(&Resource::Pod.id("n", &index.to_string()), Some("a"));
        }
        let count = Arc::new(count);
        let counts = (0..100).map(|rule| (rule, Arc::clone(&count))).collect();
        let mut census = DomainCountCache { counts, changes: Vec::new() };
        for (rule, remembered) in [(0, 100), (100, 1)] {
            census.count(&Cluster::default(), rule, || (0, Vec::new()), |_, _| None);
            assert_eq!(census.counts.len(), remembered);
        }
    }
}
