//! Deletions reach the dependents on an aggregated server.

use std::collections::BTreeMap;

use https::testing::STREAMED_RESPONSE;
use parking_lot::Mutex;

use super::*;
use crate::support::SERVICES;

const OWNER: &str = "/api/v1/namespaces/default/configmaps/owner";

/// An aggregated server with three resources: `as`; `hiddens`, which it refuses to list; and
/// `metrics`, which the garbage collector ignores.
struct MockAggregatedServer {
    mock: Mock,
    /// The metadata of the `as`, by name.
    objects: Arc<Mutex<BTreeMap<String, Value>>>,
    /// If set, lists of `as` fail with this HTTP status.
    failure: Arc<Mutex<Option<&'static str>>>,
    /// If set, the response to a watch of `as`. By default, a watch sends the objects and ends.
    watch_response: Arc<Mutex<Option<String>>>,
    /// One-time failures: the next request whose target contains the key gets this HTTP status.
    single_failures: Arc<Mutex<BTreeMap<&'static str, &'static str>>>,
}

impl MockAggregatedServer {
    async fn start() -> (Self, TestServer, Client) {
        let remote = Self::new().await;
        let builder = aggregating(TestServer::builder(), &remote.mock);
        let (server, mut admin) = start_from(builder).await;
        wait_for_code(&mut admin, ROOT, 200).await;
        (remote, server, admin)
    }

    async fn new() -> Self {
        let objects = Arc::new(Mutex::new(BTreeMap::<String, Value>::new()));
        let failure = Arc::new(Mutex::new(None::<&'static str>));
        let stored = Arc::clone(&objects);
        let failing = Arc::clone(&failure);
        let single_failures = Arc::new(Mutex::new(BTreeMap::<&str, &str>::new()));
        let pending = Arc::clone(&single_failures);
        let watch_response = Arc::new(Mutex::new(None::<String>));
        let fixed_watch = Arc::clone(&watch_response);

        let mock = Mock::start(move |seen| {
            let due = pending.lock().keys().copied().find(|part| seen.target().contains(part));
            if let Some(status) = due.and_then(|part| pending.lock().remove(part)) {
                return response(status, r#"{"message": "not now"}"#);
            }

            let mut stored = stored.lock();
            let name = seen.target().split('?').next().unwrap().rsplit('/').next().unwrap();
            let body = match name {
                "v1" => json!({"resources": [
                    {"name": "as", "kind": "A", "namespaced": true, "verbs": ["delete", "list", "watch"]},
                    {"name": "hiddens", "kind": "Hidden", "namespaced": true, "verbs": ["delete", "list", "watch"]},
                    {"name": "metrics", "kind": "Metric", "namespaced": true, "verbs": ["get", "list"]}]}),
                "as" if seen.target().contains("watch=true") => {
                    if let Some(response) = fixed_watch.lock().clone() {
                        return response;
                    }
                    let event =
                        |metadata| json!({"type": "ADDED", "object": {"metadata": metadata}});
                    let lines = stored.values().map(|metadata| event(metadata).to_string() + "\n");
                    return response("200 OK", &String::from_iter(lines));
                }
                "as" => {
                    if let Some(status) = *failing.lock() {
                        return response(status, "{}");
                    }
                    json!({"items": Vec::from_iter(stored.values().map(|metadata| json!({"metadata": metadata})))})
                }
                _ => {
                    let Some(metadata) = stored.get_mut(name) else {
                        return response("403 Forbidden", "{}");
                    };
                    write(metadata, &serde_json::from_str(&seen.body).unwrap_or_default());
                    json!({"metadata": metadata})
                }
            };

            stored.retain(|_, metadata| {
                metadata["deletionTimestamp"].is_null() || metadata["finalizers"] != json!([])
            });
            response("200 OK", &body.to_string())
        });
        Self { mock: mock.await, objects, failure, watch_response, single_failures }
    }

    fn add(&self, name: &str, owners: &[&Value], finalizers: &[&str]) {
        let metadata = json!({"namespace": "default", "name": name, "uid": name, "resourceVersion": "1",
            "ownerReferences": owners, "finalizers": finalizers});
        self.objects.lock().insert(name.to_owned(), metadata);
    }

    /// Makes the mock serve `b.example.com` too, behind the named Service.
    async fn register_second_group(&self, admin: &mut Client, service: &str) {
        self.register_group(admin, "b.example.com", service).await;
    }

    async fn register_group(&self, admin: &mut Client, group: &str, service: &str) {
        let spec = json!({"group": group, "version": "v1", "groupPriorityMinimum": 1, "versionPriority": 1,
            "insecureSkipTLSVerify": true, "service": {"namespace": "default", "name": service, "port": self.mock.port}});
        create(admin, API_SERVICES, &format!("v1.{group}"), json!({"spec": spec})).await;
    }

    fn calls(&self, part: &str) -> usize {
        self.mock.seen.lock().iter().filter(|request| request.target().contains(part)).count()
    }

    async fn wait_for_two_lists(&self) {
        let before = self.calls("/default/as?");
        wait_for("two lists")
            .until_async(async || self.calls("/default/as?"), |calls| *calls >= before + 2)
            .await;
    }
}

/// Applies DeleteOptions or a patch, if they have preconditions.
fn write(metadata: &mut Value, body: &Value) {
    if body["preconditions"] == json!({"uid": metadata["uid"], "resourceVersion": "1"}) {
        metadata["deletionTimestamp"] = json!("2020-01-01T00:00:00Z");
        if body["propagationPolicy"] == "Foreground" {
            metadata["finalizers"] = json!(["foregroundDeletion"]);
        }
    } else if body["metadata"]["resourceVersion"] == "1" {
        metadata.as_object_mut().unwrap().extend(body["metadata"].as_object().unwrap().clone());
    }
}

/// Creates a ConfigMap, and returns a blocking reference to it.
async fn local(admin: &mut Client, name: &str, owners: &[&Value]) -> Value {
    let created =
        create(admin, CONFIG_MAPS, name, json!({"metadata": {"ownerReferences": owners}})).await;
    json!({"apiVersion": "v1", "kind": "ConfigMap", "name": name, "uid": created["metadata"]["uid"], "blockOwnerDeletion": true})
}

/// Deletes an owner that has only a local dependent. That makes the collector list the objects of
/// the aggregated server.
async fn delete_bystander(admin: &mut Client, policy: &str) {
    let bystander = local(admin, "bystander", &[]).await;
    local(admin, &policy.to_lowercase(), &[&bystander]).await;
    let path = format!("{CONFIG_MAPS}/bystander");
    admin.delete(&format!("{path}?propagationPolicy={policy}")).await;
    wait_until_gone(admin, &path).await;
}

#[tokio::test]
#[ignore = "slow: waits for the garbage collector's retries"]
async fn an_owner_waits_for_a_blocking_dependent_even_if_the_list_fails_later() {
    let (remote, _server, mut admin) = MockAggregatedServer::start().await;
    let owner = local(&mut admin, "owner", &[]).await;
    let other = local(&mut admin, "other", &[]).await;
    let mut loose = owner.clone();
    loose["blockOwnerDeletion"] = json!(false);
    remote.add("held", &[&owner], &["a.io/b"]);
    remote.add("loose", &[&loose], &["a.io/b"]);
    remote.add("shared", &[&owner, &other], &[]);
    admin.delete(&format!("{OWNER}?propagationPolicy=Foreground")).await;
    remote.wait_for_two_lists().await;
    *remote.failure.lock() = Some("403 Forbidden");
    delete_bystander(&mut admin, "Foreground").await;
    remote.wait_for_two_lists().await;
    assert_eq!(admin.get(OWNER).await.0, 200);

    let held = remote.objects.lock().remove("held").unwrap();
    *remote.failure.lock() = None;
    wait_until_gone(&mut admin, OWNER).await;
    let left = remote.objects.lock().clone();
    assert!(held["deletionTimestamp"].is_string());
    assert!(left["loose"]["deletionTimestamp"].is_string());
    assert_eq!(left["shared"]["ownerReferences"], json!([other]));
    assert_eq!(remote.calls("/metrics"), 0);
}

#[tokio::test]
#[ignore = "slow: waits for the garbage collector's retries"]
async fn an_owner_waits_for_a_server_that_began_to_refuse_the_list_before_the_deletion() {
    let (remote, _server, mut admin) = MockAggregatedServer::start().await;
    remote.add("kept", &[&local(&mut admin, "owner", &[]).await], &[]);
    delete_bystander(&mut admin, "Foreground").await;
    *remote.failure.lock() = Some("403 Forbidden");
    admin.delete(&format!("{OWNER}?propagationPolicy=Orphan")).await;
    remote.wait_for_two_lists().await;
    delete_bystander(&mut admin, "Orphan").await;
    assert_eq!(admin.get(OWNER).await.0, 200);

    *remote.failure.lock() = None;
    wait_until_gone(&mut admin, OWNER).await;
    assert_eq!(remote.objects.lock()["kept"]["ownerReferences"], json!([]));
}

#[tokio::test]
#[ignore = "slow: waits for the garbage collector's retries"]
async fn an_owner_waits_for_a_dependent_that_only_a_watch_has_seen() {
    let (remote, _server, mut admin) = MockAggregatedServer::start().await;
    delete_bystander(&mut admin, "Foreground").await;
    *remote.failure.lock() = Some("500 Internal Server Error");
    remote.add("new", &[&local(&mut admin, "owner", &[]).await], &[]);
    // The mock ends each watch at once, so only a later watch can report the dependent.
    let watches = remote.calls("/as?watch");
    wait_for("a new watch")
        .until_async(async || remote.calls("/as?watch"), |calls| *calls > watches)
        .await;
    admin.delete(&format!("{OWNER}?propagationPolicy=Orphan")).await;
    delete_bystander(&mut admin, "Orphan").await;
    assert_eq!(admin.get(OWNER).await.0, 200);

    *remote.failure.lock() = None;
    wait_until_gone(&mut admin, OWNER).await;
    assert_eq!(remote.objects.lock()["new"]["ownerReferences"], json!([]));
}

#[tokio::test]
async fn a_deletion_reaches_a_new_dependent_although_one_request_fails() {
    let (remote, _server, mut admin) = MockAggregatedServer::start().await;
    for (request, status, policy) in [
        ("/default/as?", "429 Too Many Requests", "Orphan"),
        ("/default/as?", "429 Too Many Requests", "Foreground"),
        ("/default/as?", "503 Service Unavailable", "Orphan"),
        ("/default/as?", "403 Forbidden", "Foreground"),
        ("/default/as?", "malformed", "Foreground"),
        ("/default/as/new", "429 Too Many Requests", "Foreground"),
    ] {
        let mut owner = local(&mut admin, "owner", &[]).await;
        owner["blockOwnerDeletion"] = json!(false);
        remote.add("new", &[&owner], &[]);
        remote.single_failures.lock().insert(request, status);
        admin.delete(&format!("{OWNER}?propagationPolicy={policy}")).await;
        wait_until_gone(&mut admin, OWNER).await;
        let left = remote.objects.lock().remove("new");
        let owners = left.map(|metadata| metadata["ownerReferences"].clone());
        assert_eq!(owners, (policy == "Orphan").then(|| json!([])), "{request} {status}");
        assert!(remote.single_failures.lock().is_empty());
    }
}

#[tokio::test]
#[ignore = "slow: outlasts the wait of a deletion"]
async fn throttled_lists_do_not_use_up_the_wait_of_a_deletion() {
    let (remote, _server, mut admin) = MockAggregatedServer::start().await;
    delete_bystander(&mut admin, "Foreground").await;
    *remote.failure.lock() = Some("429 Too Many Requests");
    remote.add("new", &[&local(&mut admin, "owner", &[]).await], &[]);
    admin.delete(&format!("{OWNER}?propagationPolicy=Orphan")).await;
    // Wait for more lists than the collector would send to a failing server before it gives up.
    for _ in 0..6_u8 {
        remote.wait_for_two_lists().await;
    }
    remote.single_failures.lock().insert("/default/as?", "503 Service Unavailable");
    *remote.failure.lock() = None;
    wait_until_gone(&mut admin, OWNER).await;
    assert_eq!(remote.objects.lock()["new"]["ownerReferences"], json!([]));
}

#[tokio::test]
#[ignore = "slow: outlasts the wait of a deletion"]
async fn a_throttling_server_holds_only_the_owners_that_its_open_watch_reports() {
    const THROTTLED: &str = "429 Too Many Requests";
    let (remote, _server, mut admin) = MockAggregatedServer::start().await;
    delete_bystander(&mut admin, "Foreground").await;
    *remote.watch_response.lock() = Some(STREAMED_RESPONSE.to_owned());
    wait_for("an open watch")
        .until_async(async || remote.mock.stream("\n"), |open| *open > 0)
        .await;
    *remote.failure.lock() = Some(THROTTLED);
    *remote.watch_response.lock() = Some(response(THROTTLED, "{}"));

    // A new resource makes the collector start all its watches again.
    let watches = remote.calls("/a.example.com/v1/as?watch");
    remote.register_second_group(&mut admin, "hook").await;
    wait_for("a refused watch")
        .until_async(async || remote.calls("/a.example.com/v1/as?watch"), |calls| *calls > watches)
        .await;
    admin.delete(&format!("{API_SERVICES}/v1.b.example.com")).await;

    let mut owner = local(&mut admin, "owner", &[]).await;
    owner["blockOwnerDeletion"] = json!(false);
    remote.add("new", &[&owner], &[]);
    let event = json!({"type": "ADDED", "object": {"metadata": remote.objects.lock()["new"]}});
    remote.mock.stream(&format!("{event}\n"));
    admin.delete(&format!("{OWNER}?propagationPolicy=Foreground")).await;
    delete_bystander(&mut admin, "Orphan").await;
    assert_eq!(admin.get(OWNER).await.0, 200);

    *remote.failure.lock() = None;
    wait_until_gone(&mut admin, OWNER).await;
    assert!(remote.objects.lock().is_empty());
}

#[tokio::test]
#[ignore = "slow: outlasts the wait of a deletion"]
async fn a_server_that_throttles_lists_and_watches_does_not_hold_an_unrelated_owner() {
    let (remote, _server, mut admin) = MockAggregatedServer::start().await;
    delete_bystander(&mut admin, "Orphan").await;
    *remote.failure.lock() = Some("429 Too Many Requests");
    *remote.watch_response.lock() = Some(response("429 Too Many Requests", "{}"));
    delete_bystander(&mut admin, "Foreground").await;
    assert_eq!(admin.get(&format!("{CONFIG_MAPS}/foreground")).await.0, 404);
}

#[tokio::test]
async fn deleting_its_api_service_ends_the_wait_for_a_throttling_server() {
    let (remote, _server, mut admin) = MockAggregatedServer::start().await;
    remote.add("kept", &[&local(&mut admin, "owner", &[]).await], &[]);
    delete_bystander(&mut admin, "Foreground").await;
    *remote.failure.lock() = Some("429 Too Many Requests");
    admin.delete(&format!("{OWNER}?propagationPolicy=Orphan")).await;
    remote.wait_for_two_lists().await;
    assert_eq!(admin.get(OWNER).await.0, 200);

    let path = format!("{API_SERVICES}/v1.a.example.com");
    admin.delete(&format!("{path}?propagationPolicy=Foreground")).await;
    wait_until_gone(&mut admin, &path).await;
    wait_until_gone(&mut admin, OWNER).await;
}

#[tokio::test]
async fn a_deletion_reaches_a_new_dependent_on_a_server_that_is_unavailable_for_a_moment() {
    let (remote, _server, mut admin) = MockAggregatedServer::start().await;
    delete_bystander(&mut admin, "Foreground").await;
    let service = admin.delete(&format!("{SERVICES}/hook")).await;
    let path = format!("{API_SERVICES}/v1.a.example.com");
    wait_for_field(&mut admin, &path, "/status/conditions/0/reason", &json!("ServiceNotFound"))
        .await;
    remote.add("new", &[&local(&mut admin, "owner", &[]).await], &[]);
    admin.delete(&format!("{OWNER}?propagationPolicy=Orphan")).await;
    create(&mut admin, SERVICES, "hook", json!({"spec": service["spec"]})).await;
    wait_until_gone(&mut admin, OWNER).await;
    assert_eq!(remote.objects.lock()["new"]["ownerReferences"], json!([]));
}

#[tokio::test]
async fn a_new_resource_is_listed_while_another_server_is_unavailable() {
    let (remote, _server, mut admin) = MockAggregatedServer::start().await;
    let service = admin.delete(&format!("{SERVICES}/hook")).await;
    let path = format!("{API_SERVICES}/v1.a.example.com");
    wait_for_field(&mut admin, &path, "/status/conditions/0/reason", &json!("ServiceNotFound"))
        .await;
    create(&mut admin, SERVICES, "other", json!({"spec": service["spec"]})).await;
    remote.register_second_group(&mut admin, "other").await;
    wait_for("the first list")
        .until_async(async || remote.calls("/b.example.com/v1/as?"), |calls| *calls > 0)
        .await;
}

#[tokio::test]
async fn a_foreground_deletion_follows_a_chain_across_servers() {
    let (remote, _server, mut admin) = MockAggregatedServer::start().await;
    let owner = local(&mut admin, "owner", &[]).await;
    remote.add("third", &[&local(&mut admin, "second", &[&owner]).await], &[]);
    let third = json!({"apiVersion": "a.example.com/v1", "kind": "A", "name": "third", "uid": "third", "blockOwnerDeletion": true});
    remote.add("fourth", &[&third], &[]);
    admin.delete(&format!("{OWNER}?propagationPolicy=Foreground")).await;
    wait_until_gone(&mut admin, OWNER).await;
    assert!(remote.objects.lock().is_empty());
}

#[tokio::test]
async fn the_periodic_list_collects_the_objects_whose_owners_are_gone() {
    let (remote, _server, mut admin) = MockAggregatedServer::start().await;
    let gone = local(&mut admin, "owner", &[]).await;
    let live = local(&mut admin, "live", &[]).await;
    let unserved = json!({"apiVersion": "a.io/v1", "kind": "A", "name": "a", "uid": "a"});
    let nameless = json!({"apiVersion": "v1", "kind": "ConfigMap", "uid": live["uid"]});
    let aggregated = |name, uid| json!({"apiVersion": "a.example.com/v1", "kind": "A", "name": name, "uid": uid});
    let objects = [
        ("garbage", json!([gone]), None),
        ("below-replaced", json!([aggregated("owned", "former")]), None),
        ("shared", json!([gone, live]), Some(json!([live]))),
        ("owned", json!([live]), Some(json!([live]))),
        (
            "below-owned",
            json!([aggregated("owned", "owned")]),
            Some(json!([aggregated("owned", "owned")])),
        ),
        ("below-refused", json!([aggregated("403", "a")]), Some(json!([aggregated("403", "a")]))),
        ("below-nameless", json!([nameless]), Some(json!([nameless]))),
        ("undecided", json!([gone, unserved]), Some(json!([gone, unserved]))),
    ];
    let mut expected = BTreeMap::new();
    for (name, owners, remaining) in objects {
        remote.add(name, &Vec::from_iter(owners.as_array().unwrap()), &[]);
        expected.extend(remaining.map(|owners| (name.to_owned(), owners)));
    }
    admin.delete(OWNER).await;

    // A new resource makes the collector list at once.
    remote.register_second_group(&mut admin, "hook").await;
    let owners_by_name = async || {
        let objects = remote.objects.lock();
        BTreeMap::from_iter(
            objects.iter().map(|(name, it)| (name.clone(), it["ownerReferences"].clone())),
        )
    };
    wait_for("the collection").until_async(owners_by_name, |found| *found == expected).await;
}

#[tokio::test]
async fn the_periodic_list_spares_an_object_that_was_orphaned_after_it() {
    let (remote, _server, mut admin) = MockAggregatedServer::start().await;
    let gone = json!({"apiVersion": "v1", "kind": "ConfigMap", "name": "gone", "uid": "gone"});
    remote.add("orphaned", &[], &[]);
    remote.add("zz-marker", &[&gone], &[]);
    // The list shows this earlier state too, but a get by that name finds the current one.
    remote.add("earlier", &[&gone], &[]);
    for field in ["name", "uid"] {
        remote.objects.lock().get_mut("earlier").unwrap()[field] = json!("orphaned");
    }

    remote.register_second_group(&mut admin, "hook").await;
    let names = async || Vec::from_iter(remote.objects.lock().keys().cloned());
    let left = wait_for("the marker's deletion")
        .until_async(names, |names| names.iter().all(|name| name != "zz-marker"))
        .await;
    assert_eq!(left, ["earlier", "orphaned"]);
}

/// Until the APIService is back, the owner would be looked up among the CRD's objects.
#[tokio::test]
async fn the_periodic_list_spares_an_object_while_its_owners_api_service_is_replaced() {
    let (remote, _server, mut admin) = MockAggregatedServer::start().await;
    remote.register_second_group(&mut admin, "hook").await;
    create(&mut admin, CRDS, "bs.b.example.com", crd("bs")).await;
    admin.delete(&format!("{API_SERVICES}/v1.b.example.com")).await;
    wait_for_code(&mut admin, "/apis/b.example.com/v1/bs", 200).await;

    // A sweep judges objects in the order of their owner references, so the marker comes last.
    let hidden = json!({"apiVersion": "b.example.com/v1", "kind": "B", "name": "b", "uid": "b"});
    let gone = json!({"apiVersion": "v1", "kind": "ConfigMap", "name": "gone", "uid": "gone"});
    remote.add("kept", &[&hidden], &[]);
    remote.add("marker", &[&gone], &[]);
    remote.register_group(&mut admin, "c.example.com", "hook").await;
    let names = async || Vec::from_iter(remote.objects.lock().keys().cloned());
    let left = wait_for("the marker's deletion")
        .until_async(names, |names| names.iter().all(|name| name != "marker"))
        .await;
    assert_eq!(left, ["kept"]);
}

#[tokio::test]
async fn the_periodic_list_collects_the_dependents_of_a_deleted_crds_objects() {
    let (remote, _server, mut admin) = MockAggregatedServer::start().await;
    // The CRD `ds` keeps the group's APIService, whose deletion would postpone the collection.
    let mut owners = Vec::new();
    for (plural, kind) in [("bs", "B"), ("cs", "C"), ("ds", "D")] {
        let mut definition = crd(plural);
        definition["spec"]["names"]["kind"] = json!(kind);
        create(&mut admin, CRDS, &format!("{plural}.b.example.com"), definition).await;
        let path = format!("/apis/b.example.com/v1/{plural}");
        wait_for_code(&mut admin, &path, 200).await;
        let mut owner = json!({"apiVersion": "b.example.com/v1", "kind": kind});
        owner["uid"] =
            create(&mut admin, &path, "a", owner.clone()).await["metadata"]["uid"].take();
        owner["name"] = json!("a");
        owners.push(owner);
    }
    let [deleted, unserved, live] = &owners[..] else { panic!("{owners:?}") };

    let path = format!("{CRDS}/cs.b.example.com");
    let (_, mut definition) = admin.get(&path).await;
    definition["spec"]["versions"][0]["served"] = json!(false);
    assert_eq!(admin.call("PUT", &path, &definition).await.0, 200);
    admin.delete(&format!("{CRDS}/bs.b.example.com")).await;
    for plural in ["bs", "cs"] {
        wait_for_code(&mut admin, &format!("/apis/b.example.com/v1/{plural}"), 404).await;
    }
    // This shows that the collector has seen the CRD go.
    delete_bystander(&mut admin, "Foreground").await;

    let mut misnamed = deleted.clone();
    misnamed["name"] = json!("other");
    remote.add("garbage", &[deleted], &[]);
    remote.add("misnamed", &[&misnamed], &[]);
    remote.add("shared", &[deleted, live], &[]);
    remote.add("unserved", &[unserved], &[]);
    // A sweep judges objects in the order of their owner references, so the marker comes last.
    let gone = json!({"apiVersion": "v1", "kind": "ConfigMap", "name": "gone", "uid": "gone"});
    remote.add("marker", &[&gone], &[]);
    remote.register_group(&mut admin, "c.example.com", "hook").await;
    let names = async || Vec::from_iter(remote.objects.lock().keys().cloned());
    let left = wait_for("the marker's deletion")
        .until_async(names, |names| names.iter().all(|name| name != "marker"))
        .await;
    assert_eq!(left, ["misnamed", "shared", "unserved"]);
    assert_eq!(remote.objects.lock()["shared"]["ownerReferences"], json!([live]));
}

#[tokio::test]
async fn the_log_says_why_a_deletion_waits_on_an_aggregated_server() {
    const WARNING: &str = "deletion on an aggregated server waits";
    let remote = MockAggregatedServer::new().await;
    let data = tempfile::tempdir().unwrap();
    let (program, mut admin) = ServerProcess::start(&data, &[], &[]).await;
    let service = json!({"spec": {"type": "ExternalName", "externalName": "localhost"}});
    create(&mut admin, SERVICES, "hook", service).await;
    let add_terminating = |name: &str, finalizer: &str| {
        remote.add(name, &[], &[finalizer]);
        remote.objects.lock().get_mut(name).unwrap()["deletionTimestamp"] =
            json!("2020-01-01T00:00:00Z");
    };
    let count_lines = |facts: &[&str]| {
        program.log().lines().filter(|line| facts.iter().all(|fact| line.contains(fact))).count()
    };
    let wait_for_line = async |facts: &[&str]| {
        wait_for("a warning").until_async(async || count_lines(facts), |count| *count > 0).await;
    };

    add_terminating("a-held", "a.io/b");
    add_terminating("b-größe", "foregroundDeletion");
    remote.register_group(&mut admin, "a.example.com", "hook").await;
    wait_for_line(&[WARNING, "b-größe", "foregroundDeletion"]).await;

    // A new resource makes the collector list again.
    add_terminating("c-later", "orphan");
    remote.register_second_group(&mut admin, "hook").await;
    wait_for_line(&[WARNING, "v1.a.example.com", "c-later"]).await;
    assert_eq!(count_lines(&[WARNING, "v1.a.example.com"]), 2, "{}", program.log());

    let unserved = json!({"apiVersion": "a.io/v1", "kind": "A", "name": "a", "uid": "a"});
    remote.add("undecided", &[&local(&mut admin, "owner", &[]).await, &unserved], &[]);
    admin.delete(&format!("{OWNER}?propagationPolicy=Foreground")).await;
    wait_for_line(&["holds up a foreground deletion", "undecided"]).await;
}

#[tokio::test]
async fn an_orphaning_deletion_removes_the_reference() {
    let (remote, _server, mut admin) = MockAggregatedServer::start().await;
    remote.add("kept", &[&local(&mut admin, "owner", &[]).await], &[]);
    admin.delete(&format!("{OWNER}?propagationPolicy=Orphan")).await;
    wait_until_gone(&mut admin, OWNER).await;
    assert_eq!(remote.objects.lock()["kept"]["ownerReferences"], json!([]));
}

#[tokio::test]
#[ignore = "slow: waits for the garbage collector's retries"]
async fn local_dependents_share_a_list_and_are_deleted_although_it_fails() {
    const DEPENDENTS: usize = 40;
    let (remote, _server, mut admin) = MockAggregatedServer::start().await;
    let owner = local(&mut admin, "owner", &[]).await;
    for index in 0..DEPENDENTS {
        local(&mut admin, &format!("d{index}"), &[&owner]).await;
    }
    *remote.failure.lock() = Some("500 Internal Server Error");
    admin.delete(&format!("{OWNER}?propagationPolicy=Foreground")).await;
    wait_until_gone(&mut admin, OWNER).await;
    assert!(remote.calls("/as?") < DEPENDENTS);
}

#[tokio::test]
#[ignore = "slow: waits for the garbage collector's retries"]
async fn an_unavailable_server_holds_only_known_owners_until_its_api_service_is_deleted() {
    let (remote, _server, mut admin) = MockAggregatedServer::start().await;
    remote.add("held", &[&local(&mut admin, "owner", &[]).await], &[]);
    let api_service = format!("{API_SERVICES}/v1.a.example.com");
    let available = "/status/conditions/0/status";
    wait_for_field(&mut admin, &api_service, available, &json!("True")).await;
    delete_bystander(&mut admin, "Foreground").await;
    admin.delete("/api/v1/namespaces/default/services/hook").await;
    wait_for_field(&mut admin, &api_service, available, &json!("False")).await;
    admin.delete(&format!("{OWNER}?propagationPolicy=Foreground")).await;
    for policy in ["Foreground", "Orphan"] {
        delete_bystander(&mut admin, policy).await;
    }
    assert_eq!(admin.get(OWNER).await.0, 200);

    admin.delete(&format!("{api_service}?propagationPolicy=Foreground")).await;
    wait_until_gone(&mut admin, &api_service).await;
    wait_until_gone(&mut admin, OWNER).await;
}

#[tokio::test]
async fn a_foreground_deletion_collects_the_api_service_of_an_unavailable_server() {
    let (_remote, _server, mut admin) = MockAggregatedServer::start().await;
    let owner = create(&mut admin, ROLES, "owner", json!({})).await;
    let path = format!("{API_SERVICES}/v1.a.example.com");
    let reason = "/status/conditions/0/reason";
    wait_for_field(&mut admin, &path, reason, &json!("Passed")).await;
    admin.delete("/api/v1/namespaces/default/services/hook").await;
    wait_for_field(&mut admin, &path, reason, &json!("ServiceNotFound")).await;
    let (_, mut api_service) = admin.get(&path).await;
    api_service["metadata"]["ownerReferences"] = json!([{"apiVersion": owner["apiVersion"], "kind": "ClusterRole",
        "name": "owner", "uid": owner["metadata"]["uid"], "blockOwnerDeletion": true}]);
    assert_eq!(admin.call("PUT", &path, &api_service).await.0, 200);

    admin.delete(&format!("{ROLES}/owner?propagationPolicy=Foreground")).await;
    wait_until_gone(&mut admin, &path).await;
    wait_until_gone(&mut admin, &format!("{ROLES}/owner")).await;
}

#[tokio::test]
async fn deletions_reach_an_object_in_a_large_list() {
    let (remote, _server, mut admin) = MockAggregatedServer::start().await;
    remote.add("large", &[&local(&mut admin, "owner", &[]).await], &["a.io/b"]);
    remote.objects.lock().get_mut("large").unwrap()["annotations"] =
        json!({"a": "a".repeat(9 << 20)});
    admin.delete(&format!("{OWNER}?propagationPolicy=Orphan")).await;
    wait_until_gone(&mut admin, OWNER).await;
    assert_eq!(remote.objects.lock()["large"]["ownerReferences"], json!([]));

    // The mock lists the object in every namespace.
    create(&mut admin, NAMESPACES, "doomed", json!({})).await;
    admin.delete(DOOMED).await;
    let message = "Some resources are remaining: as.a.example.com has 1 resource instances";
    wait_for_condition(&mut admin, 3, message).await;
}
