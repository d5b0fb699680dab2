//! Tests `--watch-lag` against an in-process server, with tokio's clock paused.

use std::time::Duration;

use axum::body::Body;
use http_body_util::BodyExt as _;
use registry::records::writes::{Change, Fact};
use serde_json::{Value, json};
use storage::cache::{HISTORY_BYTES_MAX, WATCHER_EVENTS_MAX};
use system::shutdown::Shutdown;
use tokio::task::JoinHandle;
use tokio::time::{Instant, sleep, sleep_until};

use crate::serving::testing;
use crate::start::Ready;

const CONFIG_MAPS: &str = "/api/v1/namespaces/lag/configmaps";
const CRDS: &str = "/apis/apiextensions.k8s.io/v1/customresourcedefinitions";
const WIDGETS: &str = "/apis/example.com/v1/widgets";
const FAULTS: &str = "/apis/rehearsal.apiserver.test/v1alpha1/faults";

struct LaggingServer {
    ready: Ready,
    shutdown: Shutdown,
    /// Times in these tests are measured from this instant, in tenths of a second.
    start: Instant,
}

/// The events that a watch received before it ended.
struct WatchTranscript {
    /// One `TIME TYPE NAME` string per event, followed by `TIME end` or `TIME reset`.
    events: Vec<String>,
    /// The resourceVersion of the last event.
    version: String,
}

impl LaggingServer {
    async fn new(flags: &str) -> Self {
        let shutdown = Shutdown::default();
        let ready = testing::start(flags, shutdown.clone()).await;
        let mut server = Self { ready, shutdown, start: Instant::now() };
        server.create("/api/v1/namespaces", "lag").await;
        server.start = Instant::now();
        server
    }

    async fn send(&self, user: &str, method: &str, path: &str, body: &Value) -> (u16, Body) {
        let response = testing::send(&self.ready, testing::request(user, method, path, body)).await;
        (response.status().as_u16(), response.into_body())
    }

    async fn call(&self, method: &str, path: &str, body: &Value) -> String {
        let (code, body) = self.send("admin", method, path, body).await;
        let text = String::from_utf8(body.collect().await.unwrap().to_bytes().into()).unwrap();
        assert!(code < 300, "{method} {path}: {text}");
        text
    }

    /// Creates an object, and returns its resourceVersion.
    async fn create(&self, path: &str, name: &str) -> String {
        let mut object = json!({ "metadata": { "name": name } });
        if path == WIDGETS {
            object["apiVersion"] = json!("example.com/v1");
            object["kind"] = json!("Widget");
        }
        version_of(&serde_json::from_str(&self.call("POST", path, &object).await).unwrap())
    }

    async fn create_child(&self, path: &str, name: &str, is_controlled: bool) {
        let owner = json!({ "apiVersion": "example.com/v1", "kind": "Pool", "name": "p", "uid": "1",
            "controller": is_controlled });
        let mut object = json!({ "metadata": { "name": name, "ownerReferences": [owner] } });
        if path == WIDGETS {
            object["apiVersion"] = json!("example.com/v1");
            object["kind"] = json!("Widget");
        }
        self.call("POST", path, &object).await;
    }

    async fn create_widget_crd(&mut self) {
        let schema = json!({ "openAPIV3Schema": { "type": "object" } });
        let spec = json!({ "group": "example.com", "scope": "Cluster",
            "names": { "plural": "widgets", "kind": "Widget", "shortNames": ["wd"] },
            "versions": [{ "name": "v1", "served": true, "storage": true, "schema": schema }] });
        let crd = json!({ "metadata": { "name": "widgets.example.com" }, "spec": spec });
        self.call("POST", CRDS, &crd).await;
        sleep(Duration::from_secs(5)).await;
        self.start = Instant::now();
    }

    async fn sleep_until_tenths(&self, time: u32) {
        sleep_until(self.start + Duration::from_millis(100) * time).await;
    }

    async fn watch(&self, user: &str, path: &str, query: &str) -> JoinHandle<WatchTranscript> {
        let (code, mut body) =
            self.send(user, "GET", &format!("{path}?watch=1&{query}"), &Value::Null).await;
        assert_eq!(code, 200);

        let start = self.start;
        tokio::spawn(async move {
            let mut watched = WatchTranscript { events: Vec::new(), version: String::new() };
            loop {
                let frame = body.frame().await;
                let time = start.elapsed().as_millis() / 100;
                let Some(Ok(frame)) = frame else {
                    let end = if frame.is_some() { "reset" } else { "end" };
                    watched.events.push(format!("{time} {end}"));
                    return watched;
                };

                let bytes = frame.into_data().unwrap();
                for event in serde_json::Deserializer::from_slice(&bytes).into_iter::<Value>() {
                    let event = event.unwrap();
                    let name = event["object"]["metadata"]["name"].as_str().unwrap_or("-");
                    watched
                        .events
                        .push(format!("{time} {} {name}", event["type"].as_str().unwrap()));
                    watched.version = version_of(&event["object"]);
                }
            }
        })
    }
}

fn version_of(object: &Value) -> String {
    object["metadata"]["resourceVersion"].as_str().unwrap().to_owned()
}

#[tokio::test(start_paused = true)]
async fn change_events_are_delayed_but_initial_events_and_reads_are_not() {
    let server = LaggingServer::new("--watch-lag=1s").await;
    server.create(CONFIG_MAPS, "a").await;
    let streaming =
        "sendInitialEvents=true&resourceVersionMatch=NotOlderThan&allowWatchBookmarks=1";
    let list = server.watch("admin", CONFIG_MAPS, &format!("{streaming}&timeoutSeconds=2")).await;
    let plain = server.watch("admin", CONFIG_MAPS, "timeoutSeconds=2").await;
    server.sleep_until_tenths(2).await;
    server.create(CONFIG_MAPS, "b").await;
    assert!(
        server
            .call("GET", &format!("{CONFIG_MAPS}?resourceVersion=0"), &Value::Null)
            .await
            .contains("\"b\"")
    );
    server.sleep_until_tenths(3).await;
    server.call("DELETE", &format!("{CONFIG_MAPS}/a"), &Value::Null).await;
    let changes = ["12 ADDED b", "13 DELETED a", "20 end"];
    assert_eq!(plain.await.unwrap().events, [&["0 ADDED a"][..], &changes].concat());
    assert_eq!(list.await.unwrap().events, [&["0 ADDED a", "0 BOOKMARK -"][..], &changes].concat());
}

#[tokio::test(start_paused = true)]
async fn a_burst_that_overflows_a_watchers_buffer_arrives_together_and_in_order() {
    let server = LaggingServer::new("--watch-lag=configmaps=10s").await;
    let watch = server.watch("admin", CONFIG_MAPS, "timeoutSeconds=20").await;
    let mut expected = Vec::new();
    for number in 0..WATCHER_EVENTS_MAX * 2 {
        server.create(CONFIG_MAPS, &format!("n{number}")).await;
        expected.push(format!("100 ADDED n{number}"));
    }
    expected.push("200 end".to_owned());
    assert_eq!(watch.await.unwrap().events, expected);
}

#[tokio::test(start_paused = true)]
async fn the_oldest_changes_are_sent_early_when_the_delay_queue_is_full() {
    const BYTES: usize = 1_000_000;
    let server = LaggingServer::new("--watch-lag=1s").await;
    let watch = server.watch("admin", CONFIG_MAPS, "timeoutSeconds=2").await;
    let fitting = usize::try_from(HISTORY_BYTES_MAX).unwrap() / BYTES;
    let mut expected = Vec::new();
    for number in 0..fitting + 2 {
        let name = format!("n{number}");
        let large = json!({ "metadata": { "name": name }, "data": { "a": "x".repeat(BYTES) } });
        server.call("POST", CONFIG_MAPS, &large).await;
        expected.push(format!("{} ADDED {name}", if number < 2 { 0 } else { 10 }));
    }
    expected.push("20 end".to_owned());
    assert_eq!(watch.await.unwrap().events, expected);
}

#[tokio::test(start_paused = true)]
async fn a_watch_from_an_old_version_gets_each_change_when_it_is_due_and_holds_no_seat() {
    let server = LaggingServer::new("--watch-lag=1s").await;
    let version = server.create(CONFIG_MAPS, "known").await;
    for (time, name) in [(0, "long-due"), (200, "due"), (208, "held")] {
        server.sleep_until_tenths(time).await;
        server.create(CONFIG_MAPS, name).await;
    }
    server.sleep_until_tenths(212).await;
    let query = format!("resourceVersion={version}&timeoutSeconds=1");
    let watch = server.watch("user", CONFIG_MAPS, &query).await;
    server.sleep_until_tenths(213).await;
    let metrics = server.call("GET", "/metrics", &Value::Null).await;
    let seats = metrics.lines().find(|line| {
        line.starts_with("apiserver_flowcontrol_current_executing_seats{")
            && line.contains("global-default")
    });
    assert!(seats.unwrap().ends_with(" 0"), "{seats:?}");
    let expected = ["212 ADDED long-due", "212 ADDED due", "218 ADDED held", "222 end"];
    assert_eq!(watch.await.unwrap().events, expected);
}

#[tokio::test(start_paused = true)]
async fn bookmarks_do_not_skip_delayed_changes_so_a_resumed_watch_misses_nothing() {
    let server = LaggingServer::new("--watch-lag=8s").await;
    let mut version = server.create(CONFIG_MAPS, "known").await;
    server.create("/api/v1/namespaces/lag/secrets", "unrelated").await;
    let mut events = Vec::new();
    let mut held = 0;
    for round in 0..3 {
        let query = format!("resourceVersion={version}&allowWatchBookmarks=1&timeoutSeconds=3");
        let watch = server.watch("admin", CONFIG_MAPS, &query).await;
        if round == 0 {
            server.sleep_until_tenths(5).await;
            held = server.create(CONFIG_MAPS, "a").await.parse().unwrap();
        }
        let watched = watch.await.unwrap();
        assert_eq!(watched.version.parse(), Ok(held - u64::from(round < 2)));
        version = watched.version;
        events.push(watched.events.join(", "));
    }
    let last = "70 BOOKMARK -, 85 ADDED a, 90 end";
    assert_eq!(events, ["10 BOOKMARK -, 30 end", "40 BOOKMARK -, 60 end", last]);
}

#[tokio::test(start_paused = true)]
async fn a_watch_resumes_after_a_connection_reset_and_fault_objects_are_not_delayed() {
    let server = LaggingServer::new("--watch-lag=builtin=1s --enable-rehearsal").await;
    let faults = server.watch("admin", FAULTS, "timeoutSeconds=1").await;
    let rules = json!([{ "subjects": [{ "kind": "User", "user": { "name": "user" } }], "resourceRules":
        [{ "verbs": ["watch"], "apiGroups": [""], "resources": ["*"], "namespaces": ["*"] }] }]);
    let spec = json!({ "rules": rules, "watch": { "afterEvents": 1, "end": "Reset" } });
    server.call("POST", FAULTS, &json!({ "metadata": { "name": "f" }, "spec": spec })).await;
    let first = server.watch("user", CONFIG_MAPS, "").await;
    server.create(CONFIG_MAPS, "a").await;
    server.sleep_until_tenths(5).await;
    server.create(CONFIG_MAPS, "b").await;
    let first = first.await.unwrap();
    assert_eq!(first.events, ["10 ADDED a", "10 reset"]);
    let query = format!("resourceVersion={}&timeoutSeconds=1", first.version);
    let second = server.watch("admin", CONFIG_MAPS, &query).await;
    assert_eq!(second.await.unwrap().events, ["15 ADDED b", "20 end"]);
    assert_eq!(faults.await.unwrap().events[0], "0 ADDED f");
}

#[tokio::test(start_paused = true)]
async fn the_builtin_keyword_does_not_delay_custom_resources() {
    let mut server = LaggingServer::new("--watch-lag=builtin=1s").await;
    server.create_widget_crd().await;
    let watch = server.watch("admin", WIDGETS, "timeoutSeconds=2").await;
    server.create(WIDGETS, "a").await;
    assert_eq!(watch.await.unwrap().events, ["0 ADDED a", "20 end"]);
}

#[tokio::test(start_paused = true)]
async fn the_owned_keyword_delays_all_watches_of_a_resource_once_an_object_has_a_controller() {
    let server = LaggingServer::new("--watch-lag=owned=2s").await;
    let all = server.watch("admin", CONFIG_MAPS, "allowWatchBookmarks=1&timeoutSeconds=3").await;
    let one =
        server.watch("admin", CONFIG_MAPS, "fieldSelector=metadata.name=b&timeoutSeconds=3").await;
    server.create_child(CONFIG_MAPS, "a", false).await;
    server.sleep_until_tenths(2).await;
    server.create_child(CONFIG_MAPS, "child", true).await;
    server.sleep_until_tenths(3).await;
    server.create(CONFIG_MAPS, "b").await;
    let expected =
        ["0 BOOKMARK -", "0 ADDED a", "10 BOOKMARK -", "22 ADDED child", "23 ADDED b", "30 end"];
    assert_eq!(all.await.unwrap().events, expected);
    assert_eq!(one.await.unwrap().events, ["23 ADDED b", "30 end"]);
}

#[tokio::test(start_paused = true)]
async fn a_shorter_lag_for_owned_resources_does_not_reorder_events() {
    let server = LaggingServer::new("--watch-lag=2s,owned=0").await;
    let watch = server.watch("admin", CONFIG_MAPS, "timeoutSeconds=3").await;
    server.create(CONFIG_MAPS, "a").await;
    server.sleep_until_tenths(2).await;
    server.create_child(CONFIG_MAPS, "child", true).await;
    server.sleep_until_tenths(25).await;
    server.create(CONFIG_MAPS, "b").await;
    assert_eq!(
        watch.await.unwrap().events,
        ["20 ADDED a", "20 ADDED child", "25 ADDED b", "30 end"]
    );
}

#[tokio::test(start_paused = true)]
async fn the_lag_for_owned_resources_survives_object_deletion_but_not_crd_deletion() {
    let mut server = LaggingServer::new("--watch-lag=owned=1s").await;
    for (has_child, expected) in [(true, "10 ADDED a"), (false, "0 ADDED a")] {
        server.create_widget_crd().await;
        if has_child {
            server.create_child(WIDGETS, "child", true).await;
            server.call("DELETE", &format!("{WIDGETS}/child"), &Value::Null).await;
        }
        let watch = server.watch("admin", WIDGETS, "timeoutSeconds=2").await;
        server.create(WIDGETS, "a").await;
        assert_eq!(watch.await.unwrap().events, [expected, "20 end"]);
        server.call("DELETE", &format!("{CRDS}/widgets.example.com"), &Value::Null).await;
        server.sleep_until_tenths(100).await;
    }
}

#[tokio::test(start_paused = true)]
async fn the_owned_lag_still_applies_after_a_crd_update_replaces_the_cache() {
    let mut server = LaggingServer::new("--watch-lag=owned=1s").await;
    server.create_widget_crd().await;
    server.create_child(WIDGETS, "child", true).await;
    let former = server.watch("admin", WIDGETS, "").await;
    let path = format!("{CRDS}/widgets.example.com");
    let mut crd: Value =
        serde_json::from_str(&server.call("GET", &path, &Value::Null).await).unwrap();
    crd["spec"]["versions"][0]["schema"]["openAPIV3Schema"]["maxProperties"] = json!(9);
    server.call("PUT", &path, &crd).await;
    former.await.unwrap();
    server.start = Instant::now();
    let watch = server.watch("admin", WIDGETS, "timeoutSeconds=2").await;
    server.create(WIDGETS, "a").await;
    assert_eq!(watch.await.unwrap().events, ["0 ADDED child", "10 ADDED a", "20 end"]);
}

#[tokio::test(start_paused = true)]
async fn record_writes_logs_each_effective_write_and_each_delayed_event_once() {
    let folder = tempfile::tempdir().unwrap();
    let flags = format!("--watch-lag=owned=1s --record-writes={}", folder.path().display());
    let server = LaggingServer::new(&flags).await;

    let _watches =
        (server.watch("admin", CONFIG_MAPS, "").await, server.watch("user", CONFIG_MAPS, "").await);
    server.create_child(CONFIG_MAPS, "child", true).await;

    let secrets = "/api/v1/namespaces/lag/secrets";
    let one = &format!("{secrets}/a");
    let plain = json!({ "metadata": { "name": "a" }, "stringData": { "key": "content" } });
    let mut finalized = plain.clone();
    finalized["metadata"]["finalizers"] = json!(["a/b"]);
    let outdated = json!({ "metadata": { "name": "a", "resourceVersion": "1" } });
    for (method, path, body) in [
        ("POST", &*format!("{secrets}?dryRun=All"), &finalized),
        ("POST", secrets, &finalized),
        ("POST", secrets, &finalized),
        ("PUT", one, &finalized),
        ("PUT", one, &outdated),
        ("DELETE", one, &Value::Null),
        ("PUT", one, &plain),
        ("PUT", one, &plain),
    ] {
        drop(server.send("admin", method, path, body).await);
    }

    server.sleep_until_tenths(1).await;
    server.ready.server.write_record.as_ref().unwrap().close().await;
    let path = folder.path().read_dir().unwrap().next().unwrap().unwrap().path();
    std::fs::File::open(&path).unwrap().lock().unwrap();
    let text = std::fs::read_to_string(path).unwrap();
    assert!(!text.contains("content") && !text.contains("Y29udGVudA"), "{text}");

    let facts = text.lines().map(|line| serde_json::from_str(line).unwrap());
    let mut writes = Vec::new();
    let mut held = Vec::new();
    for fact in facts {
        match fact {
            Fact::Write(write) => writes.push(format!(
                "{} {:?} {:?}",
                write.object.name, write.outcome, write.removed_finalizers
            )),
            Fact::Held(change) => {
                held.push((
                    change.until - change.at,
                    change.event,
                    change.object.owner.unwrap().kind,
                ));
            }
            Fact::Truncated => panic!("{text}"),
        }
    }

    let expected = [
        "lag Created []",
        "child Created []",
        "a Created []",
        "a Deleted []",
        r#"a Changed ["a/b"]"#,
    ];
    assert_eq!(writes, expected);
    assert_eq!(held, [(1000, Change::Added, "Pool.example.com".to_owned())]);
}

#[tokio::test(start_paused = true)]
async fn the_deletions_of_a_crds_objects_arrive_before_its_watches_end() {
    let mut server = LaggingServer::new("--watch-lag=Widget.example.com=9s").await;
    server.create_widget_crd().await;
    server.create(WIDGETS, "a").await;
    let watch = server.watch("admin", WIDGETS, "").await;
    server.call("DELETE", &format!("{CRDS}/widgets.example.com"), &Value::Null).await;
    server.sleep_until_tenths(80).await;
    assert_eq!(server.send("admin", "GET", WIDGETS, &Value::Null).await.0, 404);
    assert_eq!(watch.await.unwrap().events, ["0 ADDED a", "90 DELETED a", "90 end"]);
}

#[tokio::test(start_paused = true)]
async fn watch_lag_warns_only_about_resource_names_that_were_never_served() {
    let mut server =
        LaggingServer::new("--watch-lag=wd=1s,Pod=1s,podz=1s,widgets.example.org=0").await;
    server.create_widget_crd().await;
    server.call("DELETE", &format!("{CRDS}/widgets.example.com"), &Value::Null).await;
    server.sleep_until_tenths(50).await;
    assert_eq!(server.send("admin", "GET", WIDGETS, &Value::Null).await.0, 404);
    let expected = ["podz", "widgets.example.org"].map(|name| {
        format!("--watch-lag had no effect on \"{name}\": no such resource was ever served")
    });
    assert_eq!(server.ready.server.watch_lag.as_ref().unwrap().warnings(), expected);
}

#[tokio::test(start_paused = true)]
async fn neither_controllers_nor_authorization_nor_a_shutdown_wait_for_the_lag() {
    // The watch by `user` is allowed by a role binding that was created at startup, so it would be
    // forbidden if authorization lagged.
    let server = LaggingServer::new("--watch-lag=10s").await;
    let watch = server.watch("user", CONFIG_MAPS, "").await;
    server.create(CONFIG_MAPS, "a").await;
    server.call("DELETE", "/api/v1/namespaces/lag", &Value::Null).await;
    server.sleep_until_tenths(90).await;
    assert_eq!(server.send("admin", "GET", "/api/v1/namespaces/lag", &Value::Null).await.0, 404);
    server.shutdown.refusing.cancel();
    assert_eq!(watch.await.unwrap().events, ["90 end"]);
}

#[tokio::test(start_paused = true)]
async fn log_creates_records_each_new_object_once_regardless_of_the_verb() {
    let file = tempfile::NamedTempFile::new().unwrap();
    std::fs::write(&file, "another server's\n").unwrap();
    let server = LaggingServer::new(&format!("--log-creates={}", file.path().display())).await;

    let named = |name| json!({ "metadata": { "name": name } });
    let applied = json!({ "apiVersion": "v1", "kind": "Secret", "metadata": { "name": "a" } });
    let apply = "/api/v1/namespaces/lag/secrets/a?fieldManager=test";
    let lease = "/apis/coordination.k8s.io/v1/namespaces/lag/leases/a";
    for (method, path, body, code) in [
        ("POST", CONFIG_MAPS, named("a"), 201),
        ("POST", CONFIG_MAPS, named("a"), 409),
        ("POST", &format!("{CONFIG_MAPS}?dryRun=All"), named("b"), 201),
        ("PUT", &format!("{CONFIG_MAPS}/a"), named("a"), 200),
        ("PATCH", &format!("{apply}&dryRun=All"), applied.clone(), 201),
        ("PATCH", apply, applied.clone(), 201),
        ("PATCH", apply, applied, 200),
        ("PUT", lease, named("a"), 201),
        ("POST", "/apis/authentication.k8s.io/v1/selfsubjectreviews", json!({}), 201),
    ] {
        assert_eq!(server.send("admin", method, path, &body).await.0, code, "{method} {path}");
    }

    let expected =
        "another server's\nnamespaces\nconfigmaps\nsecrets\nleases.coordination.k8s.io\n";
    assert_eq!(std::fs::read_to_string(&file).unwrap(), expected);
}
