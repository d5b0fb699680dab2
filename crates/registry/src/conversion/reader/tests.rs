use std::sync::atomic::{AtomicBool, Ordering};

use api::json::Fields as _;
use codec::raw::RawTexts;
use features::Release;
use futures_util::FutureExt as _;
use futures_util::future::join_all;
use https::webhook::testing::Answering;
use serde_json::{Value, json};
use storage::cache::{HISTORY_BYTES_MAX, ReadError};

use super::*;
use crate::conversion::as_served;
use crate::resources::custom::{Compiled, testing::definition};
use crate::testing::TestCluster;

/// Widgets that are stored in `v1`, and that a webhook converts to `v1beta1`.
struct ConvertedWidgets {
    registry: Registry,
    store: Arc<ObjectStore>,
    other_version: Arc<Resource>,
    crd: Value,
    webhook: Answering,
    /// While this is set, the webhook refuses the widget `b`.
    refuses: Arc<AtomicBool>,
}

impl ConvertedWidgets {
    async fn named(names: &[&str]) -> Self {
        let refuses = Arc::new(AtomicBool::new(false));
        let is_refusing = Arc::clone(&refuses);
        let webhook =
            Answering::start(move |sent| respond(&sent, is_refusing.load(Ordering::Relaxed))).await;

        let mut crd = definition();
        crd["spec"]["conversion"] = json!({ "strategy": "Webhook", "webhook": {
            "clientConfig": webhook.client_config(), "conversionReviewVersions": ["v1"] } });
        let TestCluster { registry, .. } = TestCluster::start().await;
        let widgets = Compiled::new(&crd, Release::LATEST).unwrap().serve(false);
        let store = registry.catalog.opener.open(&widgets.stored).await.unwrap();
        for name in names {
            let widget = json!({ "apiVersion": "example.com/v1", "kind": "Widget",
                "metadata": { "name": name }, "spec": { "size": 1 } });
            let key = store.resource.key("n", name);
            store.create(&key, &widget, RawTexts::default()).await.unwrap();
        }
        let other_version = Arc::clone(&widgets.served[1]);
        Self { registry, store, other_version, crd, webhook, refuses }
    }

    fn reader(&self, sharing: Sharing) -> ConvertingReader<'_> {
        let Self { registry, store, other_version: resource, .. } = self;
        ConvertingReader { registry, store, resource, sharing }
    }

    /// Lists the widgets whose names begin with `prefix`.
    async fn list(&self, prefix: &str) -> Result<Vec<ObjectEntry>, Status> {
        let entries = self.store.cache.peek_below(&self.store.resource.key("n", prefix));
        let listed = self.reader(Sharing::WithListsAndWatches).read(entries).await?;
        assert!(listed.iter().all(|entry| entry.object.item_value()["spec"]["old"] == "converted"));
        Ok(listed)
    }

    /// The names of the objects that the webhook has received since the last call, joined.
    fn take_sent(&self) -> String {
        let mut names = String::new();
        for request in self.webhook.0.seen.lock().drain(..) {
            let review: Value = serde_json::from_str(&request.body).unwrap();
            let objects = review["request"].items("objects").iter();
            names.extend(objects.map(|object| object["metadata"].text("name")));
        }
        names
    }
}

fn respond(sent: &Value, refuses: bool) -> Value {
    let request = &sent["request"];
    let mut objects = request.items("objects").to_vec();
    let fails = refuses && objects.iter().any(|object| object["metadata"]["name"] == "b");
    for object in &mut objects {
        object["apiVersion"] = request["desiredAPIVersion"].clone();
        object["spec"]["old"] = json!("converted");
    }
    json!({ "apiVersion": sent["apiVersion"], "kind": sent["kind"], "response": {
        "uid": request["uid"],
        "result": { "status": if fails { "Failure" } else { "Success" } },
        "convertedObjects": objects,
    } })
}

#[tokio::test]
async fn batched_and_unbatched_conversion_give_the_same_objects() {
    let TestCluster { registry, .. } = &TestCluster::start().await;
    let widgets = Compiled::new(&definition(), Release::LATEST).unwrap().serve(false);
    let store = &registry.catalog.opener.open(&widgets.stored).await.unwrap();

    for number in 0..9 {
        let version = if number % 3 == 0 { "example.com/v1" } else { "example.com/v1beta1" };
        let metadata = json!({ "name": number.to_string(),
            "annotations": { "text": "x".repeat(BATCH_BYTES.get() / 2) } });
        let widget = json!({ "apiVersion": version, "kind": "Widget", "metadata": metadata,
            "spec": { "size": number, "old": "a" } });
        let key = store.resource.key("n", &number.to_string());
        store.create(&key, &widget, RawTexts::default()).await.unwrap();
    }

    // The later passes use the results that the earlier ones have kept.
    for sharing in [Sharing::None, Sharing::WithListsAndWatches].repeat(2) {
        for resource in &widgets.served {
            let values = |entries: Result<Vec<ObjectEntry>, Status>| -> Vec<Value> {
                entries.unwrap().iter().map(|entry| entry.object.value(resource)).collect()
            };
            let reader = ConvertingReader { registry, store, resource, sharing };
            let read = values(reader.read(store.peek_in("")).await);
            let converted = values(as_served(registry, resource, store.peek_in("")).await);
            assert_eq!(read.len(), 9);
            assert!(read == converted, "{resource:?}");
        }
    }
}

#[tokio::test]
async fn concurrent_and_later_lists_share_one_conversion_but_a_get_makes_its_own() {
    let widgets = ConvertedWidgets::named(&["a", "b", "c"]).await;
    for listed in join_all((0..20).map(|_| widgets.list(""))).await {
        assert_eq!(listed.unwrap().len(), 3);
    }
    widgets.list("b").await.unwrap();
    assert_eq!(widgets.take_sent(), "abc");

    widgets.reader(Sharing::None).read(widgets.store.peek_in("")).await.unwrap();
    assert_eq!(widgets.take_sent(), "abc");
}

#[tokio::test]
async fn a_failure_is_not_kept_and_does_not_reach_a_reader_of_other_objects() {
    let widgets = ConvertedWidgets::named(&["a", "b"]).await;
    widgets.refuses.store(true, Ordering::Relaxed);
    let (all, only_a) = tokio::join!(widgets.list(""), widgets.list("a"));
    assert_eq!((all.unwrap_err().code, only_a.unwrap().len()), (500, 1));

    widgets.refuses.store(false, Ordering::Relaxed);
    assert_eq!(widgets.list("").await.unwrap().len(), 2);
}

#[tokio::test]
async fn if_the_converting_reader_leaves_one_of_those_that_wait_takes_over() {
    let widgets = ConvertedWidgets::named(&["a"]).await;
    let mut leaving = Box::pin(widgets.list(""));
    assert!((&mut leaving).now_or_never().is_none());
    let mut waiting = Box::pin(join_all((0..5).map(|_| widgets.list(""))));
    assert!((&mut waiting).now_or_never().is_none());

    drop(leaving);
    assert!(waiting.await.iter().all(Result::is_ok));
    assert_eq!(widgets.take_sent(), "a");
}

#[tokio::test]
async fn a_stalled_reader_does_not_stop_the_others() {
    let widgets = ConvertedWidgets::named(&["a"]).await;
    let mut stalled = Box::pin(widgets.list(""));
    assert!((&mut stalled).now_or_never().is_none());

    assert_eq!(widgets.list("").await.unwrap().len(), 1);
    assert_eq!(stalled.await.unwrap().len(), 1);
}

#[tokio::test]
async fn a_reader_that_has_stopped_waiting_still_takes_the_first_result() {
    let widgets = ConvertedWidgets::named(&["b"]).await;
    let slow = widgets.reader(Sharing::WithListsAndWatches);
    let stored = widgets.store.peek_in("");
    let converted = as_served(slow.registry, slow.resource, stored.clone()).await.unwrap();
    let _claim = slow.claim(&stored[0].object, Instant::now()).await.unwrap();

    // The waiting reader's own call would fail.
    widgets.refuses.store(true, Ordering::Relaxed);
    let mut waiting = Box::pin(widgets.list(""));
    assert!((&mut waiting).now_or_never().is_none());
    tokio::time::sleep(WAIT_FOR_OTHERS_MAX).await;
    assert!((&mut waiting).now_or_never().is_none());

    slow.keep(&stored[0], &converted[0]);
    assert_eq!(waiting.await.unwrap().len(), 1);
}

#[tokio::test]
async fn a_reader_with_another_definition_of_the_crd_shares_nothing() {
    let widgets = ConvertedWidgets::named(&["a"]).await;
    let recompiled = Compiled::new(&widgets.crd, Release::LATEST).unwrap().serve(false);
    let resource = &recompiled.served[1];
    let other = ConvertingReader { resource, ..widgets.reader(Sharing::WithListsAndWatches) };

    other.read(widgets.store.peek_in("")).await.unwrap();
    widgets.list("").await.unwrap();
    other.read(widgets.store.peek_in("")).await.unwrap();
    assert_eq!(widgets.take_sent(), "aaa");
}

#[tokio::test]
async fn a_kept_conversion_counts_in_the_history() {
    let widgets = ConvertedWidgets::named(&["a", "b", "c"]).await;
    let cache = &widgets.store.cache;
    let stored = widgets.store.peek_in("");
    // Fill the history to exactly its limit.
    let used: usize = stored.iter().map(|entry| entry.bytes).sum();
    cache.count_derived(&stored[1], HISTORY_BYTES_MAX as usize - used);
    assert!(cache.subscribe(stored[0].modified).is_ok());

    widgets.list("c").await.unwrap();
    assert!(matches!(cache.subscribe(stored[0].modified), Err(ReadError::TooOld { .. })));
}
