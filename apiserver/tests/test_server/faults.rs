//! The kind Fault, action by action.

use apiserver::TestServer;
use eventually::wait_for;
use http_body_util::BodyExt as _;
use hyper::body::Incoming;
use serde_json::{Value, json};

use crate::support::{CONFIG_MAPS, Client, FLOW_CONTROL, connect_as, named, start};

const FAULTS: &str = "/apis/rehearsal.apiserver.test/v1alpha1/faults";

struct RehearsalServer {
    server: TestServer,
    admin: Client,
}

impl RehearsalServer {
    async fn new() -> Self {
        let server =
            TestServer::builder().enable_rehearsal().controllers([""; 0]).start().await.unwrap();
        Self { admin: Client::connect(server.kubeconfig()).await, server }
    }

    /// Connects as the user that the Faults match, who is a cluster-admin.
    async fn user(&self) -> Client {
        connect_as(&self.server, "a", &["apiserver:administrators"]).await
    }

    /// Creates the Fault `f`.
    async fn fault(&mut self, mut spec: Value) {
        if spec["occupy"].is_null() {
            spec["rules"] = json!([{"subjects": [{"kind": "User", "user": {"name": "a"}}],
                "resourceRules": [{"verbs": ["*"], "apiGroups": ["*"], "resources": ["*"], "namespaces": ["*"], "clusterScope": true}],
                "nonResourceRules": [{"verbs": ["*"], "nonResourceURLs": ["*"]}]}]);
        }
        let (code, body) = self
            .admin
            .call("POST", FAULTS, &json!({"metadata": {"name": "f"}, "spec": spec}))
            .await;
        assert_eq!(code, 201, "{body}");
    }

    async fn read(&mut self) -> Value {
        self.admin.get(&format!("{FAULTS}/f")).await.1
    }

    async fn delete(&mut self) {
        assert_eq!(self.admin.call("DELETE", &format!("{FAULTS}/f"), &Value::Null).await.0, 200);
    }

    async fn until_holding(&mut self, count: i64) {
        wait_for(&format!("{count} held requests"))
            .until_async(async || self.read().await, |fault| fault["status"]["holding"] == count)
            .await;
    }

    /// Creates a ConfigMap, and returns its resource version.
    async fn create(&mut self, name: &str) -> String {
        let created = self.admin.create(CONFIG_MAPS, &named(name)).await;
        created["metadata"]["resourceVersion"].as_str().unwrap().to_owned()
    }

    /// The type of the first event that the user gets in a watch from this version.
    async fn resume(&self, version: &str) -> Value {
        first_event(self.user().await, &format!("resourceVersion={version}")).await
    }

    /// Ends one watch from this version with a 410.
    async fn expire(&mut self, version: &str) {
        self.fault(json!({"times": 1, "watch": {"end": "Expired"}})).await;
        assert_eq!(self.resume(version).await, "ERROR");
    }

    /// Starts a watch. The caller must keep the returned client for as long as it reads the body.
    async fn watch(&self) -> (Client, Incoming) {
        let mut user = self.user().await;
        let body =
            user.send("GET", &format!("{CONFIG_MAPS}?watch=1"), &Value::Null).await.into_body();
        (user, body)
    }

    async fn list_aside(&self) -> tokio::task::JoinHandle<u16> {
        let mut user = self.user().await;
        tokio::spawn(async move { user.get(CONFIG_MAPS).await.0 })
    }
}

/// The type of the first event of a watch with this query. An error must be a 410.
async fn first_event(mut client: Client, query: &str) -> Value {
    let path = format!("{CONFIG_MAPS}?watch=1&{query}");
    let mut body = client.send("GET", &path, &Value::Null).await.into_body();
    let mut text = Vec::new();
    while !text.contains(&b'\n') {
        text.extend(body.frame().await.unwrap().unwrap().into_data().unwrap());
    }
    let mut event: Value =
        serde_json::Deserializer::from_slice(&text).into_iter().next().unwrap().unwrap();
    assert!(event["type"] != "ERROR" || event["object"]["code"] == 410, "{event}");
    event["type"].take()
}

async fn events(body: Incoming) -> Vec<Value> {
    let bytes = body.collect().await.unwrap().to_bytes();
    serde_json::Deserializer::from_slice(&bytes).into_iter().map(Result::unwrap).collect()
}

#[tokio::test]
async fn faults_need_the_flag_and_system_masters() {
    let (_plain, mut admin) = start(&[]).await;
    assert_eq!(admin.get(FAULTS).await.0, 404);
    for path in ["/apis", "/openapi/v3"] {
        assert!(!admin.get(path).await.1.to_string().contains("rehearsal"), "{path}");
    }
    let mut stage = RehearsalServer::new().await;
    assert!(stage.admin.get("/apis").await.1.to_string().contains("rehearsal"));
    assert_eq!(stage.user().await.get(FAULTS).await.0, 403);
}

#[tokio::test]
async fn the_controller_manager_may_only_list_and_watch_faults() {
    let mut stage = RehearsalServer::new().await;
    stage.fault(json!({"respond": {"code": 500}})).await;
    let kubeconfig =
        stage.server.kubeconfig_as("system:kube-controller-manager", &["apiserver:administrators"]);
    let mut manager = Client::connect(&kubeconfig).await;
    let (code, list) = manager.get(FAULTS).await;
    assert_eq!((code, &list["items"][0]["metadata"]["name"]), (200, &json!("f")));
    for (method, path) in [("POST", ""), ("DELETE", ""), ("PUT", "/f"), ("DELETE", "/f")] {
        let (code, _) = manager.call(method, &format!("{FAULTS}{path}"), &named("f")).await;
        assert_eq!(code, 403, "{method} {path}");
    }
    let watch = manager.send("GET", &format!("{FAULTS}?watch=1"), &Value::Null).await;
    assert_eq!(watch.status(), 200);
}

#[tokio::test]
async fn an_invented_429_equals_a_recorded_one() {
    let cases: Vec<Value> =
        serde_json::from_str(include_str!("../../../e2e/cases/enforcement.json")).unwrap();
    let steps = cases.iter().flat_map(|case| case["steps"].as_array().unwrap());
    let mut recorded =
        steps.map(|step| step["expect"].clone()).find(|expect| expect["status"] == 429).unwrap();

    let mut stage = RehearsalServer::new().await;
    for (header, resource) in
        [("flowschema", "flowschemas"), ("prioritylevel", "prioritylevelconfigurations")]
    {
        let (_, object) =
            stage.admin.get(&format!("{FLOW_CONTROL}/{resource}/global-default")).await;
        recorded["headers"][format!("x-kubernetes-pf-{header}-uid")] =
            object["metadata"]["uid"].clone();
    }
    stage.fault(json!({"skip": 1, "times": 1, "respond": {"code": 429}})).await;
    let mut user = stage.user().await;
    assert_eq!(user.get("/version").await.0, 200);
    assert_eq!(user.get("/readyz").await.0, 200);
    let (head, body) = user.send("GET", "/version", &Value::Null).await.into_parts();
    let headers = head
        .headers
        .iter()
        .filter(|(name, _)| !["audit-id", "content-length", "date"].contains(&name.as_str()));
    let headers: Value = headers
        .map(|(name, value)| (name.as_str(), str::from_utf8(value.as_bytes()).unwrap()))
        .collect();
    let text = String::from_utf8(body.collect().await.unwrap().to_bytes().into()).unwrap();
    assert_eq!(json!({"status": head.status.as_u16(), "headers": headers, "text": text}), recorded);
    assert_eq!(user.get("/version").await.0, 200);
    let status = &stage.read().await["status"];
    let fired: Vec<_> =
        status["requests"].as_array().unwrap().iter().map(|request| &request["fired"]).collect();
    assert_eq!(fired, [false, true, false]);
}

#[tokio::test]
async fn a_write_is_stored_only_with_after_commit() {
    let mut stage = RehearsalServer::new().await;
    for (name, spec, stored) in [
        ("a", json!({"respond": {"code": 503}}), 404),
        ("b", json!({"respond": {"code": 503}, "afterCommit": true}), 200),
        ("c", json!({"disconnect": {}}), 404),
        ("d", json!({"disconnect": {}, "afterCommit": true}), 200),
    ] {
        let expected = spec["respond"]["code"].as_u64();
        stage.fault(spec).await;
        let response = stage.user().await.try_send("POST", CONFIG_MAPS, &named(name)).await;
        assert_eq!(
            response.ok().map(|response| response.status().as_u16().into()),
            expected,
            "{name}"
        );
        assert_eq!(stage.admin.get(&format!("{CONFIG_MAPS}/{name}")).await.0, stored, "{name}");
        stage.delete().await;
    }
}

#[tokio::test]
async fn held_requests_go_on_in_order_or_with_the_deletion() {
    let mut stage = RehearsalServer::new().await;
    stage.fault(json!({"hold": {}})).await;
    let mut held = Vec::new();
    for count in 1..=3 {
        held.push(stage.list_aside().await);
        stage.until_holding(count).await;
    }
    let mut fault = stage.read().await;
    fault["spec"]["hold"]["release"] = 1.into();
    assert_eq!(stage.admin.call("PUT", &format!("{FAULTS}/f"), &fault).await.0, 200);
    assert_eq!(held.remove(0).await.unwrap(), 200);
    assert_eq!(stage.read().await["status"]["holding"], 2);
    held.remove(0).abort();
    stage.until_holding(1).await;
    stage.delete().await;
    assert_eq!(held.remove(0).await.unwrap(), 200);
}

#[tokio::test]
async fn a_delay_ends_by_itself() {
    let mut stage = RehearsalServer::new().await;
    stage.fault(json!({"delay": "100ms"})).await;
    let mut user = stage.user().await;
    let start = tokio::time::Instant::now();
    assert_eq!(user.get(CONFIG_MAPS).await.0, 200);
    assert!(start.elapsed().as_millis() >= 100);
}

#[tokio::test]
async fn an_occupied_level_queues_and_rejects_for_real() {
    let mut stage = RehearsalServer::new().await;
    stage.fault(json!({"occupy": {"priorityLevel": "global-default"}})).await;
    assert_eq!(stage.read().await["status"]["holding"], 1);
    let queued = stage.list_aside().await;
    assert_eq!(stage.user().await.get(&format!("{CONFIG_MAPS}?timeout=2s")).await.0, 429);
    assert!(!queued.is_finished());
    stage.delete().await;
    assert_eq!(queued.await.unwrap(), 200);

    stage.fault(json!({"occupy": {"priorityLevel": "exempt"}})).await;
    let status = &stage.read().await["status"];
    assert_eq!(status["message"], "the priority level is exempt, and has no seats to take");
}

#[tokio::test]
async fn an_open_watch_expires_as_a_real_one_does() {
    let mut stage = RehearsalServer::new().await;
    let (_user, body) = stage.watch().await;
    stage.fault(json!({"watch": {"end": "Expired", "afterEvents": 1}})).await;
    stage.create("a").await;
    stage.create("b").await;
    let mut events = events(body).await;
    assert_eq!((events.len(), &events[0]["object"]["metadata"]["name"]), (2, &json!("a")));
    let message = events[1]["object"]["message"].take();
    let form = regex::Regex::new(r"^too old resource version: \d+ \(\d+\)$").unwrap();
    assert!(form.is_match(message.as_str().unwrap()), "{message}");
    let status = json!({"kind": "Status", "apiVersion": "v1", "metadata": {}, "status": "Failure",
        "message": null, "reason": "Expired", "code": 410});
    assert_eq!(events[1], json!({"type": "ERROR", "object": status}));
}

#[tokio::test]
async fn the_versions_up_to_the_last_event_stay_expired_until_the_fault_is_deleted() {
    let mut stage = RehearsalServer::new().await;
    let mut versions = Vec::new();
    for name in ["older", "start", "delivered", "newer", "newest"] {
        versions.push(stage.create(name).await);
    }
    stage.fault(json!({"times": 1, "watch": {"end": "Expired", "afterEvents": 1}})).await;
    let mut user = stage.user().await;
    let path = format!("{CONFIG_MAPS}?watch=1&resourceVersion={}", versions[1]);
    assert_eq!(events(user.send("GET", &path, &Value::Null).await.into_body()).await.len(), 2);

    for (version, expected) in versions.iter().zip(["ERROR", "ERROR", "ERROR", "ADDED"]) {
        assert_eq!(stage.resume(version).await, expected, "{version} of {versions:?}");
    }
    let status = &stage.read().await["status"];
    assert_eq!([&status["matched"], &status["fired"], &status["holding"]], [5, 1, 0]);
    let admin = Client::connect(stage.server.kubeconfig()).await;
    assert_eq!(first_event(admin, &format!("resourceVersion={}", versions[1])).await, "ADDED");

    stage.delete().await;
    assert_eq!(stage.resume(&versions[1]).await, "ADDED");
}

#[tokio::test]
async fn each_kind_of_list_makes_an_expired_version_valid_again() {
    // Each row has its own server. A watch of an earlier row could still be open there, and use up
    // the next Fault.
    for kind in ["list", "watch", "watch from 0", "streaming list"] {
        let mut stage = RehearsalServer::new().await;
        let version = stage.create("a").await;
        stage.create("b").await;
        stage.expire(&version).await;

        let mut user = stage.user().await;
        let streaming = "sendInitialEvents=true&resourceVersionMatch=NotOlderThan";
        let query = match kind {
            "list" => None,
            "watch" => Some(String::new()),
            "watch from 0" => Some("resourceVersion=0".to_owned()),
            _ => Some(format!("{streaming}&resourceVersion={version}")),
        };
        match query {
            None => assert_eq!(user.get(CONFIG_MAPS).await.0, 200),
            Some(query) => assert_eq!(first_event(user, &query).await, "ADDED", "{kind}"),
        }
        assert_eq!(stage.resume(&version).await, "ADDED", "{kind}");
    }
}

#[tokio::test]
async fn a_version_stays_expired_after_a_failed_lost_or_unrelated_list() {
    let mut stage = RehearsalServer::new().await;
    let version = stage.create("a").await;
    stage.create("b").await;
    stage.expire(&version).await;

    let mut lost = stage.read().await;
    lost["metadata"] = json!({"name": "lost"});
    lost["spec"] = json!({"rules": lost["spec"]["rules"], "times": 1, "afterCommit": true,
        "respond": {"code": 503}});
    stage.admin.create(FAULTS, &lost).await;
    let mut user = stage.user().await;
    for (path, code) in [
        (CONFIG_MAPS.to_owned(), 503),
        (format!("{CONFIG_MAPS}?resourceVersion=x"), 400),
        (format!("{CONFIG_MAPS}/a"), 200),
        ("/api/v1/secrets".to_owned(), 200),
    ] {
        assert_eq!(user.get(&path).await.0, code, "{path}");
        assert_eq!(stage.resume(&version).await, "ERROR", "{path}");
    }
    assert_eq!(stage.admin.get(CONFIG_MAPS).await.0, 200);
    assert_eq!(stage.resume(&version).await, "ERROR");
}

#[tokio::test]
async fn a_closed_watch_can_be_resumed() {
    let mut stage = RehearsalServer::new().await;
    let version = stage.create("a").await;
    stage.fault(json!({"times": 1, "watch": {"end": "Close"}})).await;
    let (_user, body) = stage.watch().await;
    assert_eq!(events(body).await, [Value::Null; 0]);
    stage.create("b").await;
    assert_eq!(stage.resume(&version).await, "ADDED");
}

#[tokio::test]
async fn a_watch_is_closed_reset_or_stalled() {
    let mut stage = RehearsalServer::new().await;
    stage.create("a").await;
    stage.fault(json!({"watch": {"end": "Close"}})).await;
    let (_user, body) = stage.watch().await;
    assert_eq!(events(body).await, [Value::Null; 0]);
    stage.delete().await;

    stage.fault(json!({"watch": {"end": "Reset"}})).await;
    let (_user, body) = stage.watch().await;
    assert!(body.collect().await.is_err());
    stage.delete().await;

    stage.fault(json!({"watch": {"end": "Stall"}})).await;
    let (_user, mut body) = stage.watch().await;
    stage.until_holding(1).await;
    assert!(futures_util::FutureExt::now_or_never(body.frame()).is_none());
    stage.delete().await;
    let first = body.frame().await.unwrap().unwrap().into_data().unwrap();
    assert!(first.starts_with(b"{\"type\":\"ADDED\""));
}

#[tokio::test]
async fn a_fault_can_name_one_object() {
    let mut stage = RehearsalServer::new().await;
    stage.fault(json!({"resourceNames": ["one"], "respond": {"code": 503}})).await;
    let mut user = stage.user().await;
    for (rest, code) in
        [("/one", 503), ("/two", 404), ("", 200), ("?fieldSelector=metadata.name=one", 503)]
    {
        assert_eq!(user.get(&format!("{CONFIG_MAPS}{rest}")).await.0, code, "{rest}");
    }
    assert_eq!(stage.read().await["spec"]["resourceNames"], json!(["one"]));
}
