//! Counts the watches that a write would notify. Upstream: `watchTracker`.

use std::collections::BTreeMap;
use std::sync::Arc;

use parking_lot::RwLock;

use crate::digest::ResourceTarget;

/// Counts open watches by API group, resource, namespace and name.
#[derive(Debug, Default)]
pub struct WatchTracker {
    /// Keyed by API group, resource, namespace and name, joined with NUL bytes.
    counts: RwLock<BTreeMap<String, u64>>,
}

/// A registered watch, which is unregistered on drop.
#[must_use = "dropping it unregisters the watch"]
#[derive(Debug)]
pub struct WatchRegistration {
    tracker: Arc<WatchTracker>,
    key: String,
}

impl WatchTracker {
    /// Registers a watch. `required_node_name` is the `spec.nodeName` that its field selector
    /// requires. Returns `None` for a watch of a single node's pods, such as a kubelet's. Such a
    /// watch receives few events, so it is not counted.
    pub fn register(
        self: &Arc<Self>,
        target: &ResourceTarget<'_>,
        required_node_name: Option<&str>,
    ) -> Option<WatchRegistration> {
        let of_one_node = required_node_name.is_some_and(|node| !node.is_empty());
        if target.resource == "pods" && of_one_node {
            return None;
        }
        let key = format!("{}{}\0{}", resource_key_prefix(target), target.namespace, target.name);
        *self.counts.write().entry(key.clone()).or_default() += 1;
        Some(WatchRegistration { tracker: Arc::clone(self), key })
    }

    /// The number of watches that this request would notify; 0 for a read.
    #[must_use]
    pub fn interested_watches(&self, target: &ResourceTarget<'_>) -> u64 {
        if matches!(target.verb, "get" | "list" | "watch" | "proxy") {
            return 0;
        }
        let counts = self.counts.read();
        if counts.is_empty() {
            return 0;
        }
        let mut key = resource_key_prefix(target);
        let prefix_length = key.len();
        let mut count = |namespace: &str, name: &str| {
            key.truncate(prefix_length);
            key.extend([namespace, "\0", name]);
            counts.get(&key).copied().unwrap_or_default()
        };
        let mut interested = count("", "");
        if !target.namespace.is_empty() {
            interested += count(target.namespace, "");
        }
        if !target.name.is_empty() {
            interested += count(target.namespace, target.name);
        }
        interested
    }
}

fn resource_key_prefix(target: &ResourceTarget<'_>) -> String {
    format!("{}\0{}\0", target.api_group, target.resource)
}

impl Drop for WatchRegistration {
    fn drop(&mut self) {
        let mut counts = self.tracker.counts.write();
        if let Some(count) = counts.get_mut(&self.key) {
            *count -= 1;
            if *count == 0 {
                counts.remove(&self.key);
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::digest::Target;
    use crate::test_support::{RequestInfo, load_test_vectors, strings};

    fn target(info: &RequestInfo) -> ResourceTarget<'_> {
        match info.target() {
            Target::Resource(target) => target,
            Target::NonResource { .. } => unreachable!("all recorded requests are for resources"),
        }
    }

    #[test]
    fn the_number_of_watches_to_notify_matches_upstream() {
        for scenario in load_test_vectors("watch-tracker").as_array().unwrap() {
            let tracker = Arc::new(WatchTracker::default());
            let mut registrations = Vec::new();
            for url in strings(&scenario["registeredWatches"]) {
                let node = url.split_once("fieldSelector=spec.nodeName=").map(|(_, node)| node);
                let info = RequestInfo::read("GET", &url);
                registrations.push(tracker.register(&target(&info), node));
            }
            for query in scenario["queries"].as_array().unwrap() {
                let method = query["method"].as_str().unwrap();
                let url = query["url"].as_str().unwrap();
                let info = RequestInfo::read(method, url);
                let interested = tracker.interested_watches(&target(&info));
                assert_eq!(Some(interested), query["interestedWatches"].as_u64(), "{query}");
            }
            drop(registrations);
            assert!(tracker.counts.read().is_empty());
        }
    }
}
