//! Storage metrics: watch cache events per resource, APIService availability and the database size.

use std::io;
use std::os::unix::fs::MetadataExt as _;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use api::json::Fields as _;
use registry::catalog::{Catalog, Served};
use registry::objects::{Object, ObjectStore, metadata};
use serde_json::Value as Json;
use storage::EventKind;
use storage::cache::Entry;
use storage::etcd::database_bytes;

use super::families::labels;
use super::reading::{SeriesSnapshot, SeriesValue};
use super::{Metrics, float};

const API_SERVICES: (&str, &str) = ("apiregistration.k8s.io", "apiservices");
const SIZE: &str = "apiserver_storage_size_bytes";
const SIZE_INTERVAL: Duration = Duration::from_secs(30);
/// The longest `reason` that is used as a label. Any client that may write an APIService's status
/// can choose the text.
const REASON_BYTES_MAX: usize = 128;

/// Reads the counters of each watch cache, and the availability of each APIService.
pub(super) fn read(served: &Served) -> Vec<SeriesSnapshot> {
    let counters = served.stores.iter().flat_map(|store| {
        let group = &store.resource.kind.group;
        let plural = &store.resource.described.plural;
        let counts = [
            ("apiserver_storage_events_received_total", store.cache.events_received()),
            ("apiserver_terminated_watchers_total", store.cache.slow_watchers()),
        ];
        counts.into_iter().filter(|(_, count)| *count > 0).map(move |(metric, count)| {
            SeriesSnapshot {
                metric,
                labels: labels([("group", group), ("resource", plural)]),
                value: SeriesValue::Counter(count),
            }
        })
    });

    let api_services = served.stores.find(API_SERVICES.0, API_SERVICES.1).into_iter();
    let api_services = api_services.flat_map(|store| {
        store.peek_in("").into_iter().filter_map(move |entry| {
            let ApiServiceAvailability { name, is_available, .. } =
                ApiServiceAvailability::of(store, &entry)?;
            Some(SeriesSnapshot {
                metric: "aggregator_unavailable_apiservice",
                labels: labels([("name", &name)]),
                value: SeriesValue::Gauge((!is_available).into()),
            })
        })
    });
    counters.chain(api_services).collect()
}

/// The Available condition of an APIService.
struct ApiServiceAvailability {
    name: String,
    is_available: bool,
    reason: String,
}

impl ApiServiceAvailability {
    /// Reads the condition. Returns `None` if the APIService does not have it yet.
    fn of(store: &ObjectStore, entry: &Entry<Object>) -> Option<Self> {
        let object: Json = entry.object.value(&store.resource);
        let mut conditions = object["status"].items("conditions").iter();
        let condition = conditions.find(|condition| condition.text("type") == "Available")?;
        let reason =
            Some(condition.text("reason")).filter(|reason| reason.len() <= REASON_BYTES_MAX);
        Some(Self {
            name: metadata::text(&object, "name").to_owned(),
            is_available: condition.text("status") == "True",
            reason: reason.unwrap_or("UnknownReason").to_owned(),
        })
    }
}

/// Where a store has its files.
pub(crate) enum StoreFiles {
    Directory(PathBuf),
    Etcd(Box<storage::etcd::Settings>),
}

impl StoreFiles {
    async fn allocated_bytes(&self) -> io::Result<u64> {
        match self {
            Self::Directory(path) => {
                let path = path.clone();
                tokio::task::spawn_blocking(move || disk_usage(&path)).await?
            }
            Self::Etcd(settings) => database_bytes(settings).await.map_err(io::Error::other),
        }
    }
}

/// Sums the disk space used under a directory. Skips files that vanish, and follows no symlinks.
fn disk_usage(directory: &Path) -> io::Result<u64> {
    const BLOCK_BYTES: u64 = 512;
    let sizes = directory.read_dir()?.flatten().map(|entry| match entry.metadata() {
        Ok(found) if found.is_dir() => disk_usage(&entry.path()).unwrap_or(0),
        Ok(found) => found.blocks() * BLOCK_BYTES,
        Err(_) => 0,
    });
    Ok(sizes.sum())
}

impl Metrics {
    /// Returns a future that counts the changes of APIServices from available to unavailable after
    /// this call. It can miss changes if it has to subscribe to the watch cache again.
    pub(crate) fn count_outages(&self, catalog: &Catalog) -> impl Future<Output = ()> + use<> {
        let families = Arc::clone(&self.families);
        let store = catalog.now().stores.find(API_SERVICES.0, API_SERVICES.1).cloned();
        let watched = store.map(|store| (store.cache.subscribe_with_state().events, store));

        async move {
            let Some((mut events, store)) = watched else { return };
            loop {
                let Some(event) = events.recv().await else {
                    // The subscription ended because this task fell behind, or because the cache
                    // was refilled or closed. Subscribe again.
                    tokio::time::sleep(Duration::from_secs(1)).await;
                    events = store.cache.subscribe_with_state().events;
                    continue;
                };

                let before = event
                    .previous
                    .as_ref()
                    .and_then(|previous| ApiServiceAvailability::of(&store, previous));
                if event.kind == EventKind::Put
                    && before.is_some_and(|before| before.is_available)
                    && let Some(ApiServiceAvailability { name, is_available: false, reason }) =
                        ApiServiceAvailability::of(&store, &event.current)
                {
                    let labels = labels([("name", &name), ("reason", &reason)]);
                    families.counter("aggregator_unavailable_apiservice_total", labels).get().inc();
                }
            }
        }
    }

    /// Periodically updates the storage size metric, so that a scrape never has to wait for the
    /// disk or for etcd. If a measurement fails, the series is removed until the next success.
    pub(crate) async fn keep_measuring(&self, files: StoreFiles) {
        let labels = labels([("storage_cluster_id", "etcd-0")]);
        loop {
            match files.allocated_bytes().await {
                Ok(bytes) => _ = self.families.gauge(SIZE, labels.clone()).get().set(float(bytes)),
                Err(error) => {
                    tracing::debug!(%error, "the size of the store is not known");
                    self.families.remove_gauge_series(SIZE, labels.clone());
                }
            }
            tokio::time::sleep(SIZE_INTERVAL).await;
        }
    }
}
