//! Tests writes to a shared store that is down or full, has a low size limit, or in which another
//! replica comes first.

use std::sync::Arc;

use codec::raw::RawTexts;
use futures_util::FutureExt as _;
use futures_util::future::BoxFuture;
use kinds::services::NodePorts;
use parking_lot::Mutex;
use serde_json::{Value, json};
use storage::memory::Memory;
use storage::{
    At, Backend, Change, Commit, Committed, Error, Guard, Key, KeyValue, Page, Revision, Snapshot,
    Status, Watch,
};

use super::{config_map, managed_fields_of};
use crate::Subresource;
use crate::hooks::Hooks;
use crate::hooks::services::ServiceNetwork;
use crate::objects::{metadata, undo};
use crate::options::DeleteOptions;
use crate::testing::{NOW, TestCluster};
use crate::write::{LabelSource, RawJson, WriteContext};

const REQUEST_BYTES_MAX: usize = 3000;

/// Runs before each commit, and returns the error with which that commit fails, if any.
type Interceptor = Box<dyn FnMut(&Memory, &Change) -> Option<Error> + Send>;

/// A store that checks guards and sizes as etcd does, and whose commits a test can intercept.
struct FakeEtcd {
    memory: Memory,
    interceptor: Mutex<Interceptor>,
}

impl std::fmt::Debug for FakeEtcd {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("FakeEtcd")
    }
}

impl FakeEtcd {
    fn intercept(&self, before: impl FnMut(&Memory, &Change) -> Option<Error> + Send + 'static) {
        *self.interceptor.lock() = Box::new(before);
    }

    fn stored(&self, key: &Key) -> Option<KeyValue> {
        self.get(key, At::Latest).now_or_never().unwrap().unwrap().value
    }
}

impl Backend for FakeEtcd {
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

    fn takes_request_of(&self, bytes: usize) -> BoxFuture<'_, Result<bool, Error>> {
        Box::pin(async move { Ok(bytes <= REQUEST_BYTES_MAX) })
    }

    fn commit(&self, commit: Commit) -> BoxFuture<'_, Result<Committed, Error>> {
        if let Some(guard) = &commit.guard
            && let Some(barrier) = self.stored(&guard.key)
            && barrier.modified > guard.seen
        {
            return Box::pin(async { Err(Error::Conflict(Box::new(barrier))) });
        }

        let error = match commit.change.value() {
            Some(value) if value.len() > REQUEST_BYTES_MAX => {
                Some(Error::TooLarge { limit_bytes: REQUEST_BYTES_MAX })
            }
            _ => (self.interceptor.lock())(&self.memory, &commit.change),
        };
        match error {
            Some(error) => Box::pin(async { Err(error) }),
            None => self.memory.commit(commit),
        }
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
}

fn network() -> ServiceNetwork {
    ServiceNetwork::new(vec!["10.0.0.0/24".parse().unwrap()], NodePorts::default())
}

async fn cluster_on_etcd() -> (TestCluster, Arc<FakeEtcd>) {
    let interceptor: Interceptor = Box::new(|_, _| None);
    let etcd =
        Arc::new(FakeEtcd { memory: Memory::default(), interceptor: Mutex::new(interceptor) });
    let mut cluster = TestCluster::on(Arc::clone(&etcd) as _).await;
    cluster.registry.hooks = Hooks::built_in(network(), false);
    (cluster, etcd)
}

fn conflict_on(key: &Key) -> Error {
    let (value, created, modified) = Default::default();
    Error::Conflict(Box::new(KeyValue { key: key.clone(), value, created, modified }))
}

/// A Service. If `address` is empty, the server chooses one.
fn service(name: &str, address: &str) -> Value {
    json!({ "apiVersion": "v1", "kind": "Service", "metadata": { "name": name, "namespace": "ns" },
        "spec": { "clusterIP": address, "ports": [{ "port": 80 }] } })
}

/// Returns `service=address` for each IPAddress, in sorted order.
fn claimed_addresses(cluster: &TestCluster) -> Vec<String> {
    let claims = cluster.registry.served().objects("networking.k8s.io", "ipaddresses", "");
    let describe = |claim: &Value| {
        let service = claim["spec"]["parentRef"]["name"].as_str().unwrap();
        format!("{service}={}", metadata::text(claim, "name"))
    };
    let mut all: Vec<_> = claims.iter().map(describe).collect();
    all.sort();
    all
}

#[tokio::test]
async fn a_service_gets_another_address_if_another_replica_claims_its_first_choice() {
    let (cluster, etcd) = cluster_on_etcd().await;
    let mut is_first = true;
    etcd.intercept(move |memory, change| {
        if let Change::Create { key, value } = change
            && std::mem::take(&mut is_first)
        {
            let mut claim: Value = serde_json::from_slice(value).unwrap();
            claim["spec"]["parentRef"]["name"] = json!("other");
            let theirs = Change::Create { key: key.clone(), value: claim.to_string().into() };
            memory.commit(theirs.into()).now_or_never().unwrap().unwrap();
        }
        None
    });

    let created = cluster.create(&service("a", "")).await.unwrap();
    let claims = claimed_addresses(&cluster);
    let [ours, theirs] = &claims[..] else { panic!("{claims:?}") };
    assert_eq!(ours.strip_prefix("a="), created["spec"]["clusterIP"].as_str());
    assert!(theirs.starts_with("other="), "{theirs}");
}

#[tokio::test]
async fn a_create_whose_fence_conflicts_is_repeated_and_leaks_no_address() {
    let (cluster, etcd) = cluster_on_etcd().await;
    let mut is_first = true;
    etcd.intercept(move |_, change| match change {
        Change::Create { key, .. } if key.as_str().ends_with("/ns/a") => {
            std::mem::take(&mut is_first).then(|| conflict_on(key))
        }
        _ => None,
    });

    let created = cluster.create(&service("a", "")).await.unwrap();
    let address = created["spec"]["clusterIP"].as_str().unwrap();
    assert_eq!(claimed_addresses(&cluster), [format!("a={address}")]);
}

#[tokio::test(start_paused = true)]
async fn an_address_that_an_outage_kept_is_released_before_the_next_allocation() {
    let (cluster, etcd) = cluster_on_etcd().await;
    let first = cluster.create(&service("a", "10.0.0.5")).await.unwrap();
    let mut failures = std::iter::repeat_n(Error::ReadOnly("down".to_owned()), 3);
    etcd.intercept(move |_, change| match change {
        Change::Delete { key, .. } if key.as_str().ends_with("10.0.0.5") => failures.next(),
        _ => None,
    });
    cluster.delete(&first, &DeleteOptions::default()).await.unwrap();
    assert_eq!(claimed_addresses(&cluster), ["a=10.0.0.5"]);

    cluster.create(&service("b", "10.0.0.5")).await.unwrap();
    assert_eq!(claimed_addresses(&cluster), ["b=10.0.0.5"]);
}

#[tokio::test]
async fn the_repair_of_addresses_spares_a_claim_that_another_replica_may_still_be_using() {
    for (mut cluster, expected) in [
        (TestCluster::start().await, &["a=10.0.0.5"][..]),
        (cluster_on_etcd().await.0, &["a=10.0.0.5", "recent=10.0.0.7"][..]),
    ] {
        // Without the hook, the Service is stored without an IPAddress, as after a crash.
        cluster.registry.hooks = Hooks::default();
        let mut unclaimed = service("a", "10.0.0.5");
        unclaimed["spec"]["clusterIPs"] = json!(["10.0.0.5"]);
        unclaimed["spec"]["ipFamilies"] = json!(["IPv4"]);
        unclaimed["spec"]["ipFamilyPolicy"] = json!("SingleStack");
        cluster.create(&unclaimed).await.unwrap();

        let served = cluster.registry.served();
        let claims = served.stores.find("networking.k8s.io", "ipaddresses").unwrap();
        for (service, address, created) in
            [("old", "10.0.0.6", "2020-01-01T00:00:00Z"), ("recent", "10.0.0.7", NOW)]
        {
            let labels = json!({ "ipaddress.kubernetes.io/managed-by": "ipallocator.k8s.io" });
            let parent = json!({ "resource": "services", "namespace": "ns", "name": service });
            let claim = json!({ "kind": "IPAddress", "apiVersion": "networking.k8s.io/v1",
                "metadata": { "name": address, "creationTimestamp": created, "labels": labels },
                "spec": { "parentRef": parent } });
            let key = claims.resource.key("", address);
            claims.create(&key, &claim, RawTexts::default()).await.unwrap();
        }

        network().repair(&cluster.registry).await.unwrap();
        assert_eq!(claimed_addresses(&cluster), expected);
    }
}

#[tokio::test]
async fn an_undo_restores_a_status_unless_the_object_has_changed_since() {
    let (cluster, _) = cluster_on_etcd().await;
    let budget = json!({ "apiVersion": "policy/v1", "kind": "PodDisruptionBudget",
        "metadata": { "name": "a", "namespace": "ns" }, "spec": { "minAvailable": 1 } });
    cluster.create(&budget).await.unwrap();
    let served = cluster.registry.served();
    let store = served.stores.find("policy", "poddisruptionbudgets").unwrap();
    let written = store.cache.peek(&store.resource.key("ns", "a")).unwrap();
    let restore = |allowed: i64| {
        let status = json!({ "disruptionsAllowed": allowed });
        undo::restore_status(Arc::clone(store), Arc::clone(&written), status)
    };

    assert_eq!(restore(1).await, Ok(()));
    assert!(matches!(restore(2).await, Err(Error::Conflict(_))));
    assert_eq!(cluster.get(&budget).await.unwrap()["status"]["disruptionsAllowed"], 1);
}

#[tokio::test]
async fn a_barrier_stops_the_writes_that_began_before_it_was_raised() {
    let (cluster, _) = cluster_on_etcd().await;
    let served = cluster.registry.served();
    let store = served.stores.find("", "configmaps").unwrap();
    let barrier = Key::new("/barriers/a");
    let raised = store.raise_barrier(barrier.clone()).await.unwrap();
    let guarded = store.guarded(Guard::new(barrier.clone(), raised));
    let create = async |name: &str| {
        let key = store.resource.key("ns", name);
        guarded.create(&key, &config_map(name), RawTexts::default()).await.map(drop)
    };
    assert_eq!((create("a").await, guarded.is_barred()), (Ok(()), false));

    store.raise_barrier(barrier).await.unwrap();
    assert!(matches!(create("b").await, Err(Error::Conflict(_))));
    assert!(guarded.is_barred());
    assert_eq!(cluster.get(&config_map("b")).await, None);
}

#[tokio::test]
async fn a_barrier_is_not_removed_if_it_was_raised_again() {
    let (cluster, etcd) = cluster_on_etcd().await;
    let served = cluster.registry.served();
    let store = served.stores.find("", "configmaps").unwrap();
    let barrier = Key::new("/barriers/a");
    let first = store.raise_barrier(barrier.clone()).await.unwrap();
    let second = store.raise_barrier(barrier.clone()).await.unwrap();
    for (seen, stays) in [(first, true), (second, false)] {
        store.remove_barrier(barrier.clone(), seen).await.unwrap();
        assert_eq!(etcd.stored(&barrier).is_some(), stays);
    }
}

#[tokio::test]
async fn a_pod_is_deleted_even_if_its_deletion_timestamp_cannot_be_stored() {
    let (cluster, etcd) = cluster_on_etcd().await;
    let pod = json!({ "apiVersion": "v1", "kind": "Pod",
        "metadata": { "name": "a", "namespace": "ns" },
        "spec": { "containers": [{ "name": "c", "image": "i" }] } });
    for error in [Error::NoSpace, Error::TooLarge { limit_bytes: 1 }] {
        let created = cluster.create(&pod).await.unwrap();
        etcd.intercept(move |_, change| {
            matches!(change, Change::Update { .. }).then(|| error.clone())
        });
        let deleted = cluster.delete(&pod, &DeleteOptions::default()).await.unwrap();
        assert_eq!(managed_fields_of(&deleted), created["metadata"]["managedFields"]);
        assert_eq!(cluster.get(&pod).await, None);
    }
}

#[tokio::test]
async fn an_update_or_delete_that_conflicts_every_time_ends_with_409() {
    let (cluster, etcd) = cluster_on_etcd().await;
    let stored = cluster.create(&config_map("a")).await.unwrap();
    etcd.intercept(|_, change| match change {
        Change::Update { key, .. } | Change::Delete { key, .. } => Some(conflict_on(key)),
        Change::Create { .. } => None,
    });

    let mut changed = config_map("a");
    changed["data"]["k"] = json!("2");
    assert_eq!(cluster.update(&changed, Subresource::NONE).await.unwrap_err().code, 409);
    assert_eq!(cluster.delete(&changed, &DeleteOptions::default()).await.err().unwrap().code, 409);
    assert_eq!(cluster.get(&changed).await, Some(stored));
}

#[tokio::test]
async fn an_object_whose_json_alone_is_too_large_for_etcd_is_stored_whole() {
    let (cluster, _) = cluster_on_etcd().await;
    // A quote takes two bytes in JSON, and one in the protobuf that kube-apiserver would store.
    let mut sent = config_map("a");
    sent["data"]["k"] = json!("\"".repeat(REQUEST_BYTES_MAX * 2 / 3));
    cluster.create(&sent).await.unwrap();

    let stored = cluster.get(&sent).await.unwrap();
    assert_eq!(stored["data"], sent["data"]);
    assert_eq!(stored["metadata"]["managedFields"][0]["manager"], "test");
}

#[tokio::test]
async fn managed_fields_that_do_not_fit_into_etcd_are_dropped_except_in_an_apply() {
    let (cluster, _) = cluster_on_etcd().await;
    // Each key takes 10 bytes in the data, and 12 more in the managedFields.
    let mut sent = config_map("a");
    sent["data"] = (0..200).map(|number| (format!("k{number:03}"), "")).collect();

    let served = cluster.registry.served();
    let store = served.stores.find("", "configmaps").unwrap();
    let write =
        WriteContext::internal(&cluster.registry, store, "test", ("ns", ""), Subresource::NONE);
    let apply = write.with_raw_json(RawJson::Maps);
    let refusal = Box::pin(apply.create(sent.clone(), LabelSource::Defaulted)).await.err().unwrap();
    assert_eq!(refusal.message, "etcdserver: request is too large");

    cluster.create(&sent).await.unwrap();
    let stored = cluster.get(&sent).await.unwrap();
    assert_eq!(stored["data"], sent["data"]);
    assert_eq!(stored["metadata"]["managedFields"], Value::Null);
}
