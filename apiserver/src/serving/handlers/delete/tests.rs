use std::collections::BTreeMap;

use codec::raw::RawTexts;
use http_body_util::BodyExt as _;
use registry::crd_changes::set_in_force;
use registry::resources::custom::testing::definition;
use storage::cache::WATCHER_EVENTS_MAX;
use system::shutdown::Shutdown;
use tokio::time::sleep;

use super::*;
use crate::serving::testing::{request, send, start, succeed};
use crate::start::Ready;

const CRD: &str = "/apis/apiextensions.k8s.io/v1/customresourcedefinitions/widgets.example.com";
const WIDGETS: &str = "/apis/example.com/v1/namespaces/n/widgets";

async fn apply_crd(ready: &Ready, edit: impl FnOnce(&mut Value)) {
    let mut crd = json!({ "apiVersion": "apiextensions.k8s.io/v1", "kind": "CustomResourceDefinition",
        "metadata": { "name": "widgets.example.com" }, "spec": definition()["spec"] });
    edit(&mut crd);
    succeed(ready, request("admin", "PATCH", &format!("{CRD}?fieldManager=m"), &crd)).await;
    sleep(Duration::from_secs(1)).await;
}

/// Starts a server with `count` widgets in the namespace `n`. Each widget has an owner reference to
/// the Namespace named `owner`.
async fn start_with_widgets(count: usize) -> Ready {
    let flags = "--controllers=garbage-collector --feature-gates=ShardedListAndWatch=true";
    let ready = start(flags, Shutdown::default()).await;
    apply_crd(&ready, |_| ()).await;
    for name in ["n", "owner", "a", "b", "c", "d"] {
        let namespace = json!({ "metadata": { "name": name } });
        succeed(&ready, request("admin", "POST", "/api/v1/namespaces", &namespace)).await;
    }
    add_widgets(&ready, "n", "owner", count).await;
    ready
}

async fn add_widgets(ready: &Ready, namespace: &str, owner: &str, count: usize) {
    let served = ready.server.served();
    let uid = served.object("", "namespaces", "", owner).unwrap()["metadata"]["uid"].take();
    let owner = json!({ "apiVersion": "v1", "kind": "Namespace", "name": owner, "uid": uid });
    let store = served.stores.find("example.com", "widgets").unwrap();
    for name in (0..count).map(|number| format!("{namespace}{number}")) {
        let widget = json!({ "apiVersion": "example.com/v1", "kind": "Widget",
            "metadata": { "name": name, "namespace": namespace, "uid": name, "ownerReferences": [owner] } });
        store
            .create(&store.resource.key(namespace, &name), &widget, RawTexts::default())
            .await
            .unwrap();
    }
}

fn widgets_in(ready: &Ready, namespace: &str) -> usize {
    ready.server.served().stores.find("example.com", "widgets").unwrap().peek_in(namespace).len()
}

fn has_namespace(ready: &Ready, name: &str) -> bool {
    ready.server.served().object("", "namespaces", "", name).is_some()
}

async fn delete_namespace(ready: &Ready, name: &str) {
    let path = format!("/api/v1/namespaces/{name}");
    succeed(ready, request("admin", "DELETE", &path, &Value::Null)).await;
}

async fn watch_from_now(ready: &Ready, path: &str) -> http::Response<axum::body::Body> {
    let now = ready.server.served().stores.find("", "namespaces").unwrap().cache.progress();
    let watch = format!("{path}?watch=1&resourceVersion={now}");
    send(ready, request("admin", "GET", &watch, &Value::Null)).await
}

async fn wait_until(holds: impl Fn() -> bool) {
    let start = Instant::now();
    while !holds() {
        assert!(start.elapsed().as_secs() < 60);
        sleep(Duration::from_millis(100)).await;
    }
}

#[tokio::test(start_paused = true)]
async fn a_stalled_watcher_does_not_delay_the_collector_in_another_namespace() {
    let ready = start_with_widgets(1000).await;
    // The garbage collector deletes dependents in UID order, so the widget `z0` comes last.
    let namespace = json!({ "metadata": { "name": "z" } });
    succeed(&ready, request("admin", "POST", "/api/v1/namespaces", &namespace)).await;
    add_widgets(&ready, "z", "owner", 1).await;
    let _stalled = watch_from_now(&ready, WIDGETS).await;
    delete_namespace(&ready, "owner").await;
    wait_until(|| widgets_in(&ready, "z") == 0).await;
    assert!(widgets_in(&ready, "n") > 200);
}

#[tokio::test(start_paused = true)]
async fn a_stalled_watcher_does_not_delay_the_deletion_of_another_namespace() {
    const PACED: [&str; 4] = ["a", "b", "c", "d"];
    let ready = start_with_widgets(0).await;
    for namespace in PACED {
        add_widgets(&ready, namespace, "owner", 500).await;
    }
    let _stalled = watch_from_now(&ready, "/apis/example.com/v1/widgets").await;
    for namespace in PACED {
        delete_namespace(&ready, namespace).await;
    }
    wait_until(|| PACED.iter().all(|namespace| widgets_in(&ready, namespace) < 500)).await;
    delete_namespace(&ready, "n").await;
    wait_until(|| !has_namespace(&ready, "n")).await;
    assert!(PACED.iter().all(|namespace| widgets_in(&ready, namespace) > 0));
}

#[tokio::test(start_paused = true)]
async fn orphaning_waits_for_a_slow_watcher_and_also_orphans_a_dependent_added_meanwhile() {
    let ready = start_with_widgets(900).await;
    let _stalled = watch_from_now(&ready, WIDGETS).await;
    delete_namespace(&ready, "owner?propagationPolicy=Orphan").await;
    sleep(Duration::from_secs(1)).await;
    assert!(has_namespace(&ready, "owner"));
    add_widgets(&ready, "a", "owner", 1).await;
    wait_until(|| !has_namespace(&ready, "owner")).await;
    let late = ready.server.served().object("example.com", "widgets", "a", "a0").unwrap();
    assert!(late["metadata"]["ownerReferences"].is_null());
    assert_eq!(widgets_in(&ready, "n"), 900);
}

#[tokio::test(start_paused = true)]
async fn a_watcher_that_keeps_reading_sees_all_of_a_mass_deletion() {
    const COUNT: usize = WATCHER_EVENTS_MAX + 100;
    for path in [WIDGETS, CRD, "/api/v1/namespaces/n", "/api/v1/namespaces/owner"] {
        let ready = start_with_widgets(COUNT).await;
        let mut events = watch_from_now(&ready, WIDGETS).await;
        let reading = async {
            let mut seen = 0;
            while seen < COUNT
                && let Some(Ok(frame)) = events.frame().await
            {
                seen +=
                    str::from_utf8(frame.data_ref().unwrap()).unwrap().matches("DELETED").count();
                sleep(Duration::from_millis(300)).await;
            }
            seen
        };
        let deleting = succeed(&ready, request("admin", "DELETE", path, &Value::Null));
        assert_eq!(tokio::join!(reading, deleting).0, COUNT, "{path}");
    }
}

#[tokio::test(start_paused = true)]
async fn a_write_releases_its_seats_while_it_waits_for_a_slow_crd_change() {
    let ready = start_with_widgets(10).await;
    let left = || ready.server.served().objects("example.com", "widgets", "n").len();
    let has_seats = || {
        let text = ready.server.metrics.scrape(&ready.server.served());
        text.lines().any(|line| {
            line.starts_with("apiserver_flowcontrol_current_executing_seats")
                && !line.ends_with(" 0")
        })
    };
    let mut deleting = Box::pin(succeed(&ready, request("user", "DELETE", WIDGETS, &Value::Null)));
    let mut run_until_left = async |count| {
        while left() > count {
            assert!(futures_util::FutureExt::now_or_never(&mut deleting).is_none());
            sleep(Duration::from_millis(1)).await;
        }
    };
    run_until_left(9).await;
    let change = |crd: &mut Value| crd["spec"]["versions"][1]["served"] = json!(false);
    apply_crd(&ready, change).await;
    // Mark the CRD as not yet in effect, as if its new cache were still being filled. This lasts
    // until the CRD controller runs again.
    set_in_force(&ready.server.registry.catalog, BTreeMap::new());
    assert!(timeout(Duration::from_secs(5), run_until_left(8)).await.is_err());
    assert!(!has_seats());

    apply_crd(&ready, |_| ()).await;
    run_until_left(8).await;
    assert!(has_seats());
    deleting.await;
    assert_eq!(left(), 0);
}

#[tokio::test(start_paused = true)]
async fn a_sharded_deletecollection_skips_an_object_recreated_in_another_shard() {
    // This shard contains the uids `n0` to `n9`, but not `a`.
    const SHARD: &str = "shardRange(object.metadata.uid,'0x0000000000000000','0x8000000000000000')";
    let ready = start_with_widgets(10).await;
    let served = ready.server.served();
    let left = || served.objects("example.com", "widgets", "n").len();
    let path = format!("{WIDGETS}?shardSelector={SHARD}");
    let mut deleting = Box::pin(succeed(&ready, request("admin", "DELETE", &path, &Value::Null)));
    sleep(Duration::from_secs(1)).await;
    while left() == 10 {
        assert!(futures_util::FutureExt::now_or_never(&mut deleting).is_none());
        sleep(Duration::from_millis(1)).await;
    }
    succeed(&ready, request("admin", "DELETE", &format!("{WIDGETS}/n9"), &Value::Null)).await;
    let widget = json!({ "apiVersion": "example.com/v1", "kind": "Widget",
        "metadata": { "name": "n9", "namespace": "n", "uid": "a" } });
    let store = served.stores.find("example.com", "widgets").unwrap();
    store.create(&store.resource.key("n", "n9"), &widget, RawTexts::default()).await.unwrap();
    sleep(Duration::from_secs(1)).await;
    deleting.await;
    sleep(Duration::from_secs(1)).await;
    assert_eq!(left(), 1);
}

#[tokio::test(start_paused = true)]
async fn pausing_for_slow_watchers_leaves_time_for_the_remaining_deletions() {
    let mut pauses = PauseBudget::new(Duration::from_secs(60));
    assert_eq!(pauses.remaining_pause(0, 1000).as_secs(), 30);
    tokio::time::advance(Duration::from_secs(15)).await;
    pauses.sum = Duration::from_secs(5);
    assert_eq!(
        [500, 250, 100].map(|done| pauses.remaining_pause(done, 1000).as_secs()),
        [15, 5, 0]
    );
}
