use std::pin::pin;
use std::sync::Arc;
use std::time::Duration;

use codec::raw::RawTexts;
use features::Release;
use futures_util::FutureExt as _;
use serde_json::json;

use super::*;
use crate::Subresource;
use crate::options::DeleteOptions;
use crate::resources::custom::{Compiled, testing::definition};
use crate::testing::TestCluster;
use crate::write::{Deletion, LabelSource, UpdatedObject, WriteContext};

const NAME: &str = "widgets.example.com";
const PATIENCE: Duration = Duration::from_secs(15);

/// Stores the CRD of widgets with this metadata, and returns what the controller would report once
/// it is in force.
async fn store_crd(catalog: &Catalog, metadata: Value) -> BTreeMap<String, CrdState> {
    let served = catalog.now();
    let crds = served.stores.find("apiextensions.k8s.io", "customresourcedefinitions").unwrap();
    let mut crd = json!({ "kind": "CustomResourceDefinition",
        "apiVersion": "apiextensions.k8s.io/v1", "metadata": metadata });
    crd["metadata"]["name"] = json!(NAME);
    let key = crds.resource.key("", NAME);
    let stored = match crds.cache.peek(&key) {
        Some(old) => crds.update(&key, &crd, RawTexts::default(), old.modified).await,
        None => crds.create(&key, &crd, RawTexts::default()).await,
    };
    [(NAME.to_owned(), CrdState::of(&crd, stored.unwrap().modified))].into()
}

async fn wait(catalog: &Catalog, plural: &str) -> Result<(), Status> {
    wait_for_crd(catalog, "example.com", plural, CrdRequirement::All, Instant::now() + PATIENCE)
        .await
}

fn must_wait(catalog: &Catalog, plural: &str) -> bool {
    wait(catalog, plural).now_or_never().is_none()
}

#[tokio::test(start_paused = true)]
async fn a_pending_crd_change_delays_only_requests_for_that_crd() {
    let cluster = TestCluster::start().await;
    let catalog = &cluster.registry.catalog;
    set_in_force(catalog, BTreeMap::new());
    for metadata in [
        json!({ "uid": "a", "generation": 1 }),
        json!({ "uid": "a", "generation": 2 }),
        json!({ "uid": "b", "generation": 2 }),
        json!({ "uid": "b", "generation": 2, "deletionTimestamp": "2026-01-01T00:00:00Z" }),
    ] {
        let states = store_crd(catalog, metadata.clone()).await;
        let mut waiting = pin!(wait(catalog, "widgets"));
        assert!(waiting.as_mut().now_or_never().is_none(), "{metadata}");
        assert!(!must_wait(catalog, "gadgets"));
        set_in_force(catalog, states);
        waiting.await.unwrap();

        let mut labelled = metadata;
        labelled["labels"] = json!({ "a": "b" });
        store_crd(catalog, labelled).await;
        assert!(!must_wait(catalog, "widgets"));
    }
}

#[tokio::test(start_paused = true)]
async fn a_request_that_cannot_wait_any_longer_is_asked_to_retry() {
    let cluster = TestCluster::start().await;
    let catalog = &cluster.registry.catalog;
    set_in_force(catalog, BTreeMap::new());
    store_crd(catalog, json!({ "uid": "a", "generation": 1 })).await;
    let wait = || wait(catalog, "widgets");
    let late = wait().await.unwrap_err();
    assert_eq!((late.code, late.retry_after_seconds()), (429, Some(1)));

    let mut waiting: Vec<_> = (0..MAX_WAITING_REQUESTS).map(|_| Box::pin(wait())).collect();
    assert!(waiting.iter_mut().all(|request| request.now_or_never().is_none()));
    assert_eq!(wait().now_or_never().unwrap().unwrap_err().code, 429);
}

#[tokio::test(start_paused = true)]
async fn a_write_that_began_before_its_crd_changed_is_not_committed() {
    let TestCluster { registry, .. } = TestCluster::start().await;
    let compile = || Compiled::new(&definition(), Release::LATEST).unwrap().serve(false);
    let widget = |name: &str| {
        json!({ "apiVersion": "example.com/v1", "kind": "Widget",
            "metadata": { "name": name, "namespace": "n" } })
    };
    let old = compile();
    registry.catalog.serve(std::slice::from_ref(&old), &[]).await.unwrap();
    let store = || Arc::clone(registry.served().stores.of(&old.stored).unwrap());
    let old_store = store();
    let key = old.stored.key("n", "a");
    old_store.create(&key, &widget("a"), RawTexts::default()).await.unwrap();
    registry.catalog.serve(&[compile()], &[]).await.unwrap();

    // A request looks up its resource and its store at different times, so test the old resource
    // with both the old and the new store.
    for store in [old_store, store()] {
        let resource = &old.served[0];
        let write = |name| WriteContext {
            resource,
            ..WriteContext::internal(&registry, &store, "test", ("n", name), Subresource::NONE)
        };
        let resize = |live: &Value| {
            let mut object = live.clone();
            object["spec"] = json!({ "size": 2 });
            Ok(UpdatedObject { object, applied: false, uid: None })
        };
        let deletion = Deletion { registry: &registry, resource, store: &store };
        let codes = [
            write("").create(widget("b"), LabelSource::Defaulted).await.err(),
            Box::pin(write("a").update(resize)).await.err(),
            deletion.delete(&key, "a", &DeleteOptions::default(), None).await.err(),
        ];
        assert_eq!(codes.map(|status| status.map(|status| status.code)), [Some(429); 3]);
    }
}

#[tokio::test]
async fn a_create_that_began_before_its_crd_was_deleted_is_not_committed() {
    let TestCluster { registry, .. } = TestCluster::start().await;
    let compiled = Compiled::new(&definition(), Release::LATEST).unwrap();
    registry.catalog.serve(&[compiled.serve(true)], &[]).await.unwrap();
    let store = Arc::clone(registry.served().stores.of(compiled.stored()).unwrap());
    let write = WriteContext::internal(&registry, &store, "test", ("n", ""), Subresource::NONE);
    let widget =
        json!({ "apiVersion": "example.com/v1", "kind": "Widget", "metadata": { "name": "a" } });
    assert_eq!(
        write.create(widget, LabelSource::Defaulted).await.err().map(|status| status.code),
        Some(429)
    );
}

#[tokio::test]
async fn the_crd_controller_can_wait_for_each_kind_of_running_write() {
    let TestCluster { registry, .. } = TestCluster::start().await;
    let compiled = Compiled::new(&definition(), Release::LATEST).unwrap();
    registry.catalog.serve(&[compiled.serve(false)], &[]).await.unwrap();
    let store = Arc::clone(registry.served().stores.of(compiled.stored()).unwrap());
    let write = WriteContext::internal(&registry, &store, "test", ("n", ""), Subresource::NONE);
    let widget = json!({ "apiVersion": "example.com/v1", "kind": "Widget",
        "metadata": { "name": "a", "finalizers": ["example.com/mine"] } });
    let update = WriteContext::internal(&registry, &store, "test", ("n", "a"), Subresource::NONE);
    let resize = |live: &Value| {
        let mut object = live.clone();
        object["spec"] = json!({ "size": 2 });
        Ok(UpdatedObject { object, applied: false, uid: None })
    };
    let deletion = Deletion { registry: &registry, resource: &store.resource, store: &store };
    let key = store.resource.key("n", "a");
    let options = DeleteOptions::default();
    let is_awaited = |name| registry.catalog.wait_for_writes_of_crd(name).now_or_never().is_none();

    for (verb, mut running) in [
        (
            "create",
            async { write.create(widget, LabelSource::Defaulted).await.map(drop) }.boxed_local(),
        ),
        ("update", async { Box::pin(update.update(resize)).await.map(drop) }.boxed_local()),
        (
            "delete",
            async { deletion.delete(&key, "a", &options, None).await.map(drop) }.boxed_local(),
        ),
    ] {
        // After one poll the write is still committing: it waits for the watch cache, whose task
        // runs only when this test next awaits.
        assert!(running.as_mut().now_or_never().is_none(), "{verb}");
        assert!(is_awaited(NAME) && !is_awaited("gadgets.example.com"), "{verb}");
        running.await.unwrap();
        assert!(!is_awaited(NAME), "{verb}");
    }
}

#[tokio::test]
async fn a_crd_that_is_being_deleted_has_no_rules_that_a_late_write_could_match() {
    let cluster = TestCluster::start().await;
    let catalog = &cluster.registry.catalog;
    store_crd(catalog, json!({ "uid": "a" })).await;
    assert!(write_rules_of_stored_crd(catalog, NAME).is_some());
    store_crd(catalog, json!({ "uid": "a", "deletionTimestamp": "2026-01-01T00:00:00Z" })).await;
    assert_eq!(write_rules_of_stored_crd(catalog, NAME), None);
}

#[tokio::test]
async fn a_watch_that_starts_just_after_its_store_was_retired_ends() {
    let TestCluster { registry, .. } = TestCluster::start().await;
    let compiled = Compiled::new(&definition(), Release::LATEST).unwrap();
    registry.catalog.serve(&[compiled.serve(false)], &[]).await.unwrap();
    let store = Arc::clone(registry.served().stores.of(compiled.stored()).unwrap());
    let ends_at_once = || {
        let mut watch = store.cache.subscribe_with_state();
        end_watches_if_retired(&store);
        matches!(watch.events.recv().now_or_never(), Some(None))
    };
    assert!(!ends_at_once());
    retire(&store);
    assert!(ends_at_once());
}

#[test]
fn a_crd_changed_error_is_recognized_only_for_the_same_crd() {
    assert!(was_overtaken(&crd_changed_error(NAME), "example.com", "widgets"));
    assert!(!was_overtaken(&crd_changed_error(NAME), "example.com", "gadgets"));
    assert!(!was_overtaken(&try_again_later(NAME), "example.com", "widgets"));
}
