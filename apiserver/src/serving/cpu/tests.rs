//! Tests CPU isolation without measuring time. While a test holds all CPU permits, expensive
//! requests must wait and cheap requests must still be served.

use std::cell::Cell;
use std::collections::BTreeMap;
use std::pin::pin;
use std::sync::Arc;
use std::time::Duration;

use codec::raw::RawTexts;
use futures_util::FutureExt as _;
use http::Request;
use http_body_util::BodyExt as _;
use registry::resources::Resource;
use registry::work::{self, CpuCost};
use serde_json::{Value, json};
use system::shutdown::Shutdown;
use tokio::time::{sleep, timeout};

use super::{CpuPermitPool, STALL_MIN, UserLane, WorkProgress};
use crate::connections::IncomingBody;
use crate::serving::testing::{request, send, start, succeed};
use crate::start::Ready;

const LEASE: &str = "/apis/coordination.k8s.io/v1/namespaces/default/leases/l?fieldManager=m";
const CONFIG_MAPS: &str = "/api/v1/namespaces/default/configmaps";
const METHODS: [&str; 5] = ["GET", "POST", "PUT", "PATCH", "DELETE"];
const MEDIA_TYPES: [&str; 3] =
    ["application/json", "application/yaml", "application/vnd.kubernetes.protobuf"];

fn with_large_metadata(mut object: Value) -> Value {
    object["metadata"] = json!({ "name": "large", "uid": "1", "namespace": "default",
        "annotations": { "text": "x".repeat(250_000) } });
    object
}

/// Stores a large object without validation, and returns the path of its collection.
async fn store_large_object(ready: &Ready, resource: &Resource) -> String {
    let served = ready.server.served();
    let store = served.stores.of(resource).unwrap();
    let mut object = with_large_metadata(store.resource.zero());
    let scope = if resource.described.namespaced { "/namespaces/default" } else { "" };
    if scope.is_empty() {
        object["metadata"]["namespace"] = json!("");
    }
    let key = resource.key("default", "large");
    if store.cache.peek(&key).is_none() {
        store.create(&key, &object, RawTexts::default()).await.unwrap();
    }
    let root = if resource.kind.group.is_empty() { "api" } else { "apis" };
    format!("/{root}/{}{scope}/{}", resource.api_version(), resource.described.plural)
}

/// Sends the request, and returns whether the first chunk of the response body arrives. Tokio's
/// clock is paused, so the timeout fires only if every task is blocked.
async fn is_served(ready: &Ready, request: Request<IncomingBody>) -> bool {
    let first_part = async { send(ready, request).await.into_body().frame().await };
    timeout(Duration::from_secs(1), first_part).await.is_ok()
}

async fn assert_cheap_requests_succeed(ready: &Ready, holder: &str) {
    let lease = json!({ "apiVersion": "coordination.k8s.io/v1", "kind": "Lease",
        "metadata": { "name": "l" }, "spec": { "holderIdentity": holder } });
    succeed(ready, request("user", "PATCH", LEASE, &lease)).await;
    let held = succeed(ready, request("user", "GET", LEASE, &Value::Null)).await;
    let mut held: Value = serde_json::from_slice(&held).unwrap();
    assert_eq!(held["spec"]["holderIdentity"], holder);
    held["spec"]["leaseDurationSeconds"] = json!(15);
    succeed(ready, request("user", "PUT", LEASE, &held)).await;
    assert_eq!(succeed(ready, request("user", "GET", "/livez", &Value::Null)).await, "ok");
}

/// Builds requests for the object named `large` and its collection, with every verb, media type and
/// representation (whole, Table or metadata only).
fn requests_for(collection: &str) -> Vec<Request<IncomingBody>> {
    let object = format!("{collection}/large");
    let mut requests = vec![
        request("user", "POST", collection, &with_large_metadata(json!({}))),
        request("user", "DELETE", collection, &Value::Null),
    ];
    requests.extend(METHODS.map(|method| request("user", method, &object, &Value::Null)));

    for (path, metadata) in [
        (object, "PartialObjectMetadata"),
        (collection.to_owned(), "PartialObjectMetadataList"),
        (format!("{collection}?watch=1"), "PartialObjectMetadata"),
    ] {
        let transforms = ["Table", metadata].map(|kind| format!(";as={kind};v=v1;g=meta.k8s.io"));
        let is_watch = path.contains("watch");
        for media_type in MEDIA_TYPES.iter().filter(|name| !(is_watch && name.contains("yaml"))) {
            for transform in transforms.iter().map(String::as_str).chain([""]) {
                // JSON is the fallback where a format is not offered.
                let accept = format!("{media_type}{transform},application/json");
                let mut get = request("user", "GET", &path, &Value::Null);
                get.headers_mut().insert("accept", accept.parse().unwrap());
                requests.push(get);
            }
        }
    }
    requests
}

#[tokio::test(start_paused = true)]
async fn large_requests_wait_for_a_cpu_permit_but_lease_renewals_do_not() {
    let ready = start("", Shutdown::default()).await;
    let crds = "/apis/apiextensions.k8s.io/v1/customresourcedefinitions";
    let mut crd = registry::resources::custom::testing::definition();
    crd["metadata"] = json!({ "name": "widgets.example.com" });
    succeed(&ready, request("admin", "POST", crds, &crd)).await;
    sleep(Duration::from_secs(5)).await;

    // The subresources come from the catalog, so that a new one is tested too.
    let served = ready.server.served();
    let find = |group, version, plural| served.resources.find(group, version, plural).unwrap();
    let pods = find("", "v1", "pods");
    let mut by_subresource: BTreeMap<&str, &Arc<Resource>> = BTreeMap::new();
    for resource in std::iter::once(pods).chain(served.stores.iter().map(|store| &store.resource)) {
        for subresource in &resource.described.subresources {
            by_subresource.entry(&subresource.name).or_insert(resource);
        }
    }
    assert!(
        ["status", "scale", "token", "exec"].iter().all(|name| by_subresource.contains_key(name))
    );
    let mut requests = Vec::new();
    for (subresource, resource) in by_subresource {
        let path = format!("{}/large/{subresource}", store_large_object(&ready, resource).await);
        requests.extend(METHODS.map(|method| request("user", method, &path, &Value::Null)));
    }
    let widgets = ["v1", "v1beta1"].map(|version| find("example.com", version, "widgets"));
    for resource in widgets.into_iter().chain([pods]) {
        requests.extend(requests_for(&store_large_object(&ready, resource).await));
    }
    let review = "/apis/authorization.k8s.io/v1/subjectaccessreviews";
    requests.push(request("user", "POST", review, &with_large_metadata(json!({}))));
    let root = succeed(&ready, request("admin", "GET", "/", &Value::Null)).await;
    let root: Value = serde_json::from_slice(&root).unwrap();
    for path in root["paths"].as_array().unwrap().iter().filter_map(Value::as_str) {
        if !["/healthz", "/livez", "/readyz", "/version"]
            .iter()
            .any(|prefix| path.starts_with(prefix))
        {
            requests.push(request("user", "GET", path, &Value::Null));
        }
    }

    let all_turns = ready.server.cpu.take_all_permits();
    for request in requests {
        let sent = format!("{} {} {:?}", request.method(), request.uri(), request.headers());
        assert!(!is_served(&ready, request).await, "{sent} needed no turn");
    }
    assert_cheap_requests_succeed(&ready, "a").await;

    // The DELETE requests above were cancelled while they were queued, so the pod still exists.
    let get = request("user", "GET", "/api/v1/namespaces/default/pods/large", &Value::Null);
    let mut waiting = pin!(succeed(&ready, get));
    assert!(timeout(Duration::from_secs(1), &mut waiting).await.is_err());
    assert_cheap_requests_succeed(&ready, "b").await;
    drop(all_turns);
    assert!(waiting.await.len() > 250_000);
}

#[tokio::test(start_paused = true)]
async fn only_the_first_request_for_each_encoding_of_a_document_needs_a_cpu_permit() {
    let ready = start("", Shutdown::default()).await;
    let [as_json, as_yaml, as_protobuf] = MEDIA_TYPES
        .map(|name| format!("{name};g=apidiscovery.k8s.io;v=v2;as=APIGroupDiscoveryList"));

    let mut bodies = Vec::new();
    for (path, accept, encoding) in [
        ("/api", "*/*", "gzip"),
        ("/api", as_json.as_str(), "gzip"),
        ("/api/v1", "*/*", "gzip"),
        ("/apis", "*/*", "gzip"),
        ("/apis", as_json.as_str(), "gzip"),
        ("/apis", as_yaml.as_str(), "gzip"),
        ("/apis", as_protobuf.as_str(), "gzip"),
        ("/apis/apps/v1", "*/*", "gzip"),
        ("/openapi/v3/apis/policy/v1", "*/*", "gzip"),
        ("/openapi/v3", "*/*", "gzip"),
        ("/openapi/v2", "*/*", "identity"),
        ("/openapi/v2", "*/*", "gzip"),
    ] {
        let get = || {
            let mut get = request("user", "GET", path, &Value::Null);
            get.headers_mut().insert("accept", accept.parse().unwrap());
            get.headers_mut().insert("accept-encoding", encoding.parse().unwrap());
            get
        };

        let all_turns = ready.server.cpu.take_all_permits();
        assert!(!is_served(&ready, get()).await, "{path} as {accept} needed no turn");
        drop(all_turns);
        let first = succeed(&ready, get()).await;

        let _all_turns = ready.server.cpu.take_all_permits();
        assert!(succeed(&ready, get()).await == first, "{path} as {accept} has changed");
        assert!(!bodies.contains(&first), "{path} as {accept} has the body of another");
        bodies.push(first);
    }
}

#[tokio::test(start_paused = true)]
async fn encoding_or_compressing_needs_a_cpu_permit_but_copying_cached_bytes_does_not() {
    let ready = start("", Shutdown::default()).await;
    let map = json!({ "metadata": { "name": "a" }, "data": { "a": "x".repeat(150_000) } });
    succeed(&ready, request("user", "POST", CONFIG_MAPS, &map)).await;
    let get = |suffix: &str, encoding: &str| {
        let mut get = request("user", "GET", &format!("{CONFIG_MAPS}{suffix}"), &Value::Null);
        get.headers_mut().insert("accept", MEDIA_TYPES[2].parse().unwrap());
        get.headers_mut().insert("accept-encoding", encoding.parse().unwrap());
        get
    };
    for is_encoded in [false, true] {
        let all_turns = ready.server.cpu.take_all_permits();
        for suffix in ["/a", "", "?watch=1"] {
            assert_eq!(is_served(&ready, get(suffix, "identity")).await, is_encoded, "{suffix}");
        }
        assert!(!is_served(&ready, get("/a", "gzip")).await);
        drop(all_turns);
        succeed(&ready, get("/a", "identity")).await;
    }
}

#[tokio::test(start_paused = true)]
async fn started_lists_and_watches_keep_streaming_while_writes_hold_all_cpu_permits() {
    let ready = start("", Shutdown::default()).await;
    for name in ["a", "b", "c"] {
        let map = json!({ "metadata": { "name": name }, "data": { "a": "x".repeat(300_000) } });
        succeed(&ready, request("user", "POST", CONFIG_MAPS, &map)).await;
    }
    for query in ["", "?watch=1&timeoutSeconds=5"] {
        let get = request("user", "GET", &format!("{CONFIG_MAPS}{query}"), &Value::Null);
        let body = send(&ready, get).await.into_body();
        let _turns_of_writes = ready.server.cpu.request_permits.take_all();
        let body = timeout(Duration::from_secs(30), body.collect()).await.unwrap().unwrap();
        assert!(body.to_bytes().len() > 900_000);
    }
}

#[tokio::test(start_paused = true)]
async fn bodies_with_yaml_aliases_or_copy_operations_wait_for_a_cpu_permit() {
    let ready = start("", Shutdown::default()).await;
    let _all_turns = ready.server.cpu.take_all_permits();
    let path = format!("{CONFIG_MAPS}/a?fieldManager=m");
    for (media_type, body, needs_turn) in [
        ("application/apply-patch+yaml", "a: &a [1]\nb: [*a, *a]", true),
        ("application/apply-patch+yaml", "a: [1]", false),
        ("application/json-patch+json", r#"[{"op":"copy","from":"/a","path":"/a/b"}]"#, true),
        ("application/json-patch+json", r#"[{"op":"remove","path":"/a"}]"#, false),
    ] {
        let patch = request("user", "PATCH", &path, &Value::Null);
        let mut patch = patch.map(|_| IncomingBody::whole(body.into()));
        patch.headers_mut().insert("content-type", media_type.parse().unwrap());
        assert_eq!(is_served(&ready, patch).await, !needs_turn, "{body}");
    }
}

#[tokio::test(start_paused = true)]
async fn small_requests_of_a_busy_user_temporarily_need_a_cpu_permit() {
    let ready = start("", Shutdown::default()).await;
    let cpu = &ready.server.cpu;
    let _all_turns = ready.server.cpu.take_all_permits();
    let list = |user| request(user, "GET", CONFIG_MAPS, &Value::Null);
    cpu.busy_users.charge_cpu_time(UserLane::of("exempt", "admin"), Duration::from_secs(1));
    assert!(is_served(&ready, list("user")).await);
    assert!(!is_served(&ready, list("admin")).await);
    sleep(Duration::from_secs(2)).await;
    assert!(is_served(&ready, list("admin")).await);
}

/// A job that is not a request.
#[derive(Default)]
struct TestJob {
    is_committing: Cell<bool>,
}

impl super::CpuJob for TestJob {
    fn lane(&self) -> Option<UserLane> {
        None
    }

    fn is_committing(&self) -> bool {
        self.is_committing.get()
    }

    fn describe(&self) -> String {
        "a test".to_owned()
    }
}

#[tokio::test(start_paused = true)]
async fn only_a_slow_poll_on_a_connection_thread_counts_as_a_stall() {
    let ready = start("", Shutdown::default()).await;
    let cpu = &ready.server.cpu;
    let metrics = &ready.server.metrics;
    // `advance` moves the paused clock forward before it yields, which makes this poll look slow.
    let in_turn = async {
        work::announce(CpuCost::LONG).await;
        tokio::time::advance(STALL_MIN).await;
    };
    cpu.run(&TestJob::default(), pin!(in_turn)).await;
    cpu.run(&TestJob::default(), pin!(tokio::time::advance(STALL_MIN / 2))).await;
    assert!(!metrics.text().contains("apiserver_connection_thread_stalls_total 1"));
    cpu.run(&TestJob::default(), pin!(tokio::time::advance(STALL_MIN))).await;
    assert!(metrics.text().contains("\napiserver_connection_thread_stalls_total 1\n"));
}

#[tokio::test(start_paused = true)]
async fn a_job_that_yields_keeps_its_place_in_the_queue_unless_it_has_begun_to_commit() {
    let ready = start("", Shutdown::default()).await;
    for is_committing in [false, true] {
        let pool = CpuPermitPool::new(1);
        let job = TestJob::default();
        let steps = async {
            work::announce(CpuCost::LONG).await;
            let mut other = pin!(pool.take(UserLane::default(), WorkProgress::New, None));
            assert!(other.as_mut().now_or_never().is_none());
            job.is_committing.set(is_committing);
            work::end_step().await;

            // A commit needs no permit, so one that was reserved for it would stay unused.
            assert_eq!(other.now_or_never().is_some(), is_committing);
        };
        ready.server.cpu.run_with_permits(&pool, &job, pin!(steps)).await;
    }
}
