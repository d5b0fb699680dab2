//! Tests updates of an object that another replica has changed, while this replica's cache is still
//! stale.

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

use auth::User;
use auth::user::MASTERS_GROUP;
use futures_util::FutureExt as _;
use futures_util::future::BoxFuture;
use kinds::services::NodePorts;
use serde_json::{Value, json};
use storage::memory::Memory;
use storage::{
    At, Backend, Change, Commit, Committed, Error, Key, KeyValue, Page, Revision, Snapshot, Status,
    Watch,
};
use tokio::time::Instant;

use super::config_map;
use crate::Subresource;
use crate::admission::{Attributes, Phase, Plugin};
use crate::hooks::Hooks;
use crate::hooks::services::ServiceNetwork;
use crate::objects::undo;
use crate::testing::TestCluster;

/// Counts the calls that would be reads of etcd.
#[derive(Debug)]
struct ReadCountingBackend {
    memory: Memory,
    reads: AtomicUsize,
}

impl Backend for ReadCountingBackend {
    fn get<'a>(
        &'a self,
        key: &'a Key,
        at: At,
    ) -> BoxFuture<'a, Result<Snapshot<Option<KeyValue>>, Error>> {
        self.memory.get(key, at)
    }

    fn range<'a>(
        &'a self,
        prefix: &'a str,
        at: At,
        page: Page,
    ) -> BoxFuture<'a, Result<Snapshot<Vec<KeyValue>>, Error>> {
        self.memory.range(prefix, at, page)
    }

    fn commit(&self, commit: Commit) -> BoxFuture<'_, Result<Committed, Error>> {
        self.memory.commit(commit)
    }

    fn watch(&self, prefix: &str, after: Revision) -> Result<Watch, Error> {
        self.memory.watch(prefix, after)
    }

    fn compact(&self, up_to: Revision) -> BoxFuture<'_, Result<(), Error>> {
        self.memory.compact(up_to)
    }

    fn status(&self) -> Status {
        self.memory.status()
    }

    fn is_shared(&self) -> bool {
        true
    }

    fn catch_up(&self) -> BoxFuture<'_, Result<(), Error>> {
        self.reads.fetch_add(1, Ordering::Relaxed);
        self.memory.catch_up()
    }
}

impl ReadCountingBackend {
    /// Replaces or deletes the only object, as another replica would. The cache sees the change
    /// only when the test next awaits.
    fn write_as_other_replica(&self, data: Option<&str>) -> Revision {
        let all = self.range("", At::Latest, Page::default()).now_or_never();
        let KeyValue { key, value, modified: expected, .. } = all.unwrap().unwrap().value.remove(0);
        let mut object: Value = serde_json::from_slice(&value).unwrap();
        object["data"]["k"] = json!(data);
        let change = match data {
            Some(_) => Change::Update { key, value: object.to_string().into(), expected },
            None => Change::Delete { key, expected },
        };
        self.commit(change.into()).now_or_never().unwrap().unwrap().revision
    }
}

async fn cluster_with_one_object() -> (TestCluster, Arc<ReadCountingBackend>, Value) {
    let store =
        Arc::new(ReadCountingBackend { memory: Memory::default(), reads: AtomicUsize::new(0) });
    let cluster = TestCluster::on(Arc::clone(&store) as _).await;
    let object = cluster.create(&config_map("a")).await.unwrap();
    store.reads.store(0, Ordering::Relaxed);
    (cluster, store, object)
}

#[tokio::test]
async fn a_successful_update_needs_no_read_from_etcd() {
    let (cluster, store, mut object) = cluster_with_one_object().await;
    object["data"]["k"] = json!("2");
    let updated = cluster.update(&object, Subresource::NONE).await.unwrap();
    assert_eq!((&updated["data"]["k"], store.reads.load(Ordering::Relaxed)), (&json!("2"), 0));
}

#[tokio::test]
async fn an_update_that_equals_a_stale_cached_object_is_stored() {
    let (cluster, store, _) = cluster_with_one_object().await;
    let other = store.write_as_other_replica(Some("2"));
    let updated = cluster.update(&config_map("a"), Subresource::NONE).await.unwrap();
    assert_eq!(updated["data"]["k"], "1");
    assert_eq!(updated["metadata"]["resourceVersion"], other.next().to_string());
}

#[tokio::test]
async fn a_resource_version_is_compared_with_the_stored_one() {
    for (is_newer, data, code) in [(true, "3", 200), (false, "3", 409), (false, "1", 409)] {
        let (cluster, store, mut object) = cluster_with_one_object().await;
        let other = store.write_as_other_replica(Some("2"));
        object["data"]["k"] = json!(data);
        if is_newer {
            object["metadata"]["resourceVersion"] = json!(other.to_string());
        }
        let updated = cluster.update(&object, Subresource::NONE).await;
        assert_eq!(updated.map_or_else(|status| status.code, |_| 200), code, "{is_newer} {data}");
    }
}

#[tokio::test]
async fn updating_an_object_that_another_replica_deleted_returns_404() {
    for data in ["1", "2"] {
        let (cluster, store, mut object) = cluster_with_one_object().await;
        store.write_as_other_replica(None);
        object["data"]["k"] = json!(data);
        assert_eq!(cluster.update(&object, Subresource::NONE).await.unwrap_err().code, 404);
    }
}

/// Takes part in mutating admission, and changes nothing.
struct NoOpMutatingPlugin;

impl Plugin for NoOpMutatingPlugin {
    fn handles(&self, phase: Phase, _: &Attributes<'_>) -> bool {
        phase == Phase::Mutate
    }
}

#[tokio::test]
async fn etcd_is_read_before_the_writes_that_depend_on_other_objects() {
    let (mut cluster, store, _) = cluster_with_one_object().await;
    cluster.registry.admission =
        [Box::new(NoOpMutatingPlugin) as Box<dyn Plugin>].into_iter().collect();
    let network = ServiceNetwork::new(vec!["10.0.0.0/24".parse().unwrap()], NodePorts::default());
    cluster.registry.hooks = Hooks::built_in(network, true);
    cluster.user = Some(Arc::new(User::new("admin").with_groups([MASTERS_GROUP])));

    let has_read = || store.reads.swap(0, Ordering::Relaxed) > 0;
    let claim = json!({ "accessModes": ["ReadWriteOnce"],
        "resources": { "requests": { "storage": "1" } } });

    for (mut object, expected) in [
        (config_map("b"), [true, false]),
        (
            json!({ "apiVersion": "v1", "kind": "Event", "involvedObject": { "namespace": "ns" } }),
            [false, false],
        ),
        (
            json!({ "apiVersion": "v1", "kind": "PersistentVolumeClaim", "spec": claim }),
            [true, true],
        ),
        (json!({ "apiVersion": "rbac.authorization.k8s.io/v1", "kind": "Role" }), [true, true]),
    ] {
        object["metadata"] = json!({ "name": "b", "namespace": "ns" });
        object = cluster.create(&object).await.unwrap();
        let on_create = has_read();
        object["metadata"]["labels"] = json!({ "a": "b" });
        cluster.update(&object, Subresource::NONE).await.unwrap();
        assert_eq!([on_create, has_read()], expected, "{}", object["kind"]);
    }
}

#[tokio::test(start_paused = true)]
async fn a_pending_undo_is_awaited_until_the_outage_ends_or_for_five_minutes() {
    let (cluster, _, _) = cluster_with_one_object().await;
    let served = cluster.registry.served();
    let store = served.stores.find("", "configmaps").unwrap();
    for (outage_seconds, waited_seconds) in [(0, 0), (10, 10), (1000, 300)] {
        let start = Instant::now();
        undo::after_outage(store, move || async move {
            let is_over = start.elapsed() >= Duration::from_secs(outage_seconds);
            if is_over { Ok(()) } else { Err(Error::ReadOnly("etcd is down".into())) }
        });
        undo::finished(store).await;
        assert_eq!(start.elapsed().as_secs(), waited_seconds);
    }
}
