//! Periodically counts the stored objects and their sizes. APF uses the counts to estimate the cost
//! of a list request.
//!
//! As on kube-apiserver, the counts may be some minutes old, so the cost of listing newly created
//! objects is underestimated.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use apf::estimate::{ObjectStatistics, ObjectStatisticsSource};
use arc_swap::ArcSwap;
use tokio::time::Instant;

use crate::telemetry::metrics::Metrics;
use registry::catalog::Catalog;
use registry::objects::{ObjectEntry, ObjectStore};

/// Counts that are older than this are stale.
const FRESH_FOR: Duration = Duration::from_secs(3 * 60);
/// The largest random delay that is added between two counts, as a multiple of the period.
const JITTER: f64 = 1.2;
/// When APF charges by size, this many bytes cost one seat, so the protobuf size of smaller
/// resources need not be estimated.
const ONE_SEAT_BYTES: u64 = 100_000;
/// How many objects of a resource are sampled to estimate its total size in protobuf.
const SAMPLE_COUNT: usize = 8;

/// The number and size of each resource's stored objects, as last counted.
#[derive(Debug)]
pub(crate) struct ObjectCounts {
    catalog: Arc<Catalog>,
    /// The latest counts, by API group and resource.
    latest: ArcSwap<CountsByResource>,
    /// The interval between counts. `None` if counting is disabled.
    period: Option<Duration>,
}

type CountsByResource = BTreeMap<String, BTreeMap<String, ResourceCount>>;

#[derive(Debug, Clone, Copy)]
struct ResourceCount {
    at: Instant,
    objects: u64,
    /// The size of the stored JSON.
    json_bytes: u64,
    /// The estimated size that the objects would have in kube-apiserver's storage; 0 if
    /// kube-apiserver would not know it.
    bytes: u64,
}

impl ObjectCounts {
    /// Starts without counts. A period of zero disables counting.
    #[must_use]
    pub(crate) fn new(catalog: &Arc<Catalog>, period: Duration) -> Self {
        Self {
            catalog: Arc::clone(catalog),
            latest: ArcSwap::default(),
            period: (!period.is_zero()).then_some(period),
        }
    }

    /// Counts the objects now, and then periodically.
    pub(crate) async fn keep_counting(&self, metrics: &Metrics) {
        let Some(period) = self.period else { return };
        loop {
            self.count(metrics);
            let later = period.mul_f64(JITTER * fastrand::f64());
            tokio::time::sleep(period + later).await;
        }
    }

    fn count(&self, metrics: &Metrics) {
        let mut counts = CountsByResource::new();
        for store in self.catalog.now().stores.iter() {
            let (objects, json_bytes) = store.cache.size();
            let objects = u64::try_from(objects).unwrap_or(u64::MAX);
            let group = &store.resource.kind.group;
            let plural = &store.resource.described.plural;
            let is_measured = upstream_measures(group, plural);
            let bytes = match self.latest_count(group, plural) {
                _ if !is_measured => 0,
                Some(last) if last.json_bytes == json_bytes => last.bytes,
                _ if json_bytes <= ONE_SEAT_BYTES || !upstream_stores_as_protobuf(store) => {
                    json_bytes
                }
                _ => registry::blocking::run(true, || estimate_protobuf_bytes(store)),
            };

            let count = ResourceCount { at: Instant::now(), objects, json_bytes, bytes };
            counts.entry(group.clone()).or_default().insert(plural.clone(), count);
            metrics.note_objects(
                group,
                plural,
                objects,
                (is_measured || objects == 0).then_some(bytes),
            );
        }

        for (group, resources) in self.latest.load().iter() {
            let still = |plural| counts.get(group).is_some_and(|now| now.contains_key(plural));
            for plural in resources.keys().filter(|plural| !still(*plural)) {
                metrics.forget_objects(group, plural);
            }
        }
        self.latest.store(Arc::new(counts));
    }

    fn latest_count(&self, group: &str, resource: &str) -> Option<ResourceCount> {
        self.latest.load().get(group)?.get(resource).copied()
    }
}

/// Whether kube-apiserver knows the size of a resource's objects. It measures only the resources
/// that have a watch cache, which are all but Events.
fn upstream_measures(group: &str, resource: &str) -> bool {
    (group, resource) != ("", "events")
}

/// Whether kube-apiserver would store this resource as protobuf. It does so for all built-in
/// resources except CRDs and APIServices.
fn upstream_stores_as_protobuf(store: &ObjectStore) -> bool {
    let group = store.resource.kind.group.as_str();
    store.resource.is_typed() && !matches!(group, "apiextensions.k8s.io" | "apiregistration.k8s.io")
}

/// Estimates the total size of a resource's objects in protobuf. It divides the stored JSON bytes
/// into equal ranges, and scales each range by the protobuf-to-JSON ratio of the object in its
/// middle. Sampling by bytes keeps a few large objects from being missed among many small ones.
fn estimate_protobuf_bytes(store: &ObjectStore) -> u64 {
    let entries = store.cache.peek_list().entries;
    let json_bytes: usize = entries.iter().map(|entry| entry.bytes).sum();
    let part_bytes = json_bytes.div_ceil(SAMPLE_COUNT).max(1);
    let mut offset = part_bytes / 2;
    let mut estimate = 0.0;
    for entry in entries.iter() {
        offset += entry.bytes;
        let parts = offset / part_bytes;
        offset %= part_bytes;
        if parts > 0 {
            estimate += (parts * part_bytes) as f64 * protobuf_ratio(store, entry);
        }
    }
    estimate as u64
}

fn protobuf_ratio(store: &ObjectStore, entry: &ObjectEntry) -> f64 {
    // Encode a clone. Encoding the original would cache the protobuf bytes in it, which wastes
    // memory.
    let copy = entry.object.clone();
    let Some(message) = copy.message(&store.resource) else { return 1.0 };
    codec::protobuf::seal(&store.resource.kind, &message).len() as f64 / entry.bytes as f64
}

impl ObjectStatisticsSource for ObjectCounts {
    fn object_statistics(&self, api_group: &str, resource: &str) -> ObjectStatistics {
        match self.latest_count(api_group, resource) {
            None => ObjectStatistics::Unknown,
            Some(count) if count.at.elapsed() > FRESH_FOR => ObjectStatistics::Stale,
            Some(ResourceCount { objects, bytes, .. }) => ObjectStatistics::Known {
                count: objects,
                average_bytes: bytes.checked_div(objects).unwrap_or_default(),
            },
        }
    }
}

#[cfg(test)]
mod tests {
    use registry::catalog::CatalogOptions;
    use serde_json::json;
    use storage::Backend;
    use storage::memory::Memory;

    use super::*;
    use crate::telemetry::metrics::tests::metrics;
    use registry::documents::AboutServer;
    use registry::resources::Resources;
    use registry::resources::custom::Compiled;
    use registry::resources::custom::testing::definition;

    const MINUTE: Duration = Duration::from_secs(60);
    const GROUP: &str = "flowcontrol.apiserver.k8s.io";

    async fn catalog() -> Arc<Catalog> {
        let backend: Arc<dyn Backend> = Arc::new(Memory::default());
        let built_in =
            Resources::built_in(features::Features::default(), &registry::RuntimeConfig::default());
        let about = AboutServer::default();
        Arc::new(Catalog::open(&backend, built_in, about, CatalogOptions::default()).await.unwrap())
    }

    fn flow_schema_count(counts: &ObjectCounts) -> Option<u64> {
        match counts.object_statistics(GROUP, "flowschemas") {
            ObjectStatistics::Known { count, .. } => Some(count),
            ObjectStatistics::Unknown | ObjectStatistics::Stale => None,
        }
    }

    #[tokio::test(start_paused = true)]
    async fn new_objects_appear_in_the_next_periodic_count() {
        let catalog = catalog().await;
        let counts = Arc::new(ObjectCounts::new(&catalog, MINUTE));
        let metrics = metrics();
        assert_eq!(flow_schema_count(&counts), None);
        let counting = Arc::clone(&counts);
        let task = tokio::spawn(async move { counting.keep_counting(&metrics).await });
        tokio::time::sleep(MINUTE / 60).await;
        assert_eq!(flow_schema_count(&counts), Some(0));
        let served = catalog.now();
        let store = served.stores.find(GROUP, "flowschemas").unwrap();
        let key = store.resource.key("", "a");
        store
            .create(&key, &json!({ "metadata": { "name": "a" } }), Default::default())
            .await
            .unwrap();
        assert_eq!(flow_schema_count(&counts), Some(0));
        tokio::time::sleep(MINUTE.mul_f64(1.0 + JITTER)).await;
        assert_eq!(flow_schema_count(&counts), Some(1));
        assert_eq!(counts.object_statistics("", "nopes"), ObjectStatistics::Unknown);
        task.abort();
        tokio::time::sleep(FRESH_FOR + MINUTE).await;
        assert_eq!(counts.object_statistics(GROUP, "flowschemas"), ObjectStatistics::Stale);
    }

    #[tokio::test]
    async fn a_resource_that_is_no_longer_served_loses_its_count() {
        let catalog = catalog().await;
        let widgets =
            Compiled::new(&definition(), features::Release::default()).unwrap().serve(false);
        let counts = ObjectCounts::new(&catalog, MINUTE);
        let metrics = metrics();
        catalog.serve(&[widgets], &[]).await.unwrap();
        counts.count(&metrics);
        assert!(metrics.text().contains("resource=\"widgets\""));
        catalog.serve(&[], &[]).await.unwrap();
        counts.count(&metrics);
        assert!(!metrics.text().contains("resource=\"widgets\""));
        assert!(metrics.text().contains("resource=\"flowschemas\""));
        assert_eq!(counts.object_statistics("example.com", "widgets"), ObjectStatistics::Unknown);
    }

    #[tokio::test]
    async fn a_period_of_zero_disables_counting() {
        let counts = ObjectCounts::new(&catalog().await, Duration::ZERO);
        counts.keep_counting(&metrics()).await;
        assert_eq!(counts.object_statistics(GROUP, "flowschemas"), ObjectStatistics::Unknown);
    }
}
