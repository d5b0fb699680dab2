//! Tests that use `TestServer` as another crate would, and tests of the commands that need either
//! no server or only a `TestServer`.

#![expect(clippy::unwrap_used, clippy::panic, reason = "all of this is tests")]

mod apf;
mod audit_events;
mod audit_webhook;
mod components;
mod connections;
mod control_plane;
mod crd_changes;
mod default_account;
mod delegation;
mod deletion;
mod dropped_values;
mod dumps;
mod earlier_wording;
mod encryption;
mod faults;
mod flags;
mod gates;
mod header_text;
mod isolation;
mod loopback;
mod manifests;
mod mutated_nulls;
mod mutated_unstored;
mod own_writes;
mod owner_permissions;
mod pod_security_metrics;
mod raw_requests;
mod reinvocation;
mod remote;
mod reserved_keys;
mod restrictions;
mod selectors;
mod service_replicas;
mod settings;
mod shared_rules;
mod start_errors;
mod support;
mod takeover;
mod webhook_credentials;

use apiserver::{Error, TestServer};
use serde_json::{Value, json};

use crate::support::{CONFIG_MAPS, Client, NAMESPACES, SERVICES, named, wait_until_gone};

#[tokio::test]
async fn garbage_is_collected_and_namespaces_are_deleted() {
    // Spawned, because tests on a runtime with threads need the start to be `Send`.
    let server = tokio::spawn(TestServer::start()).await.unwrap().unwrap();
    let mut admin = Client::connect(server.kubeconfig()).await;
    let (_, owner) = admin.call("POST", NAMESPACES, &named("a")).await;
    let owner = json!({ "apiVersion": "v1", "kind": "Namespace", "name": "a", "uid": owner["metadata"]["uid"] });
    let owned = json!({ "metadata": { "name": "owned", "ownerReferences": [owner] } });
    assert_eq!(admin.call("POST", CONFIG_MAPS, &owned).await.0, 201);

    assert_eq!(admin.call("DELETE", "/api/v1/namespaces/a", &Value::Null).await.0, 200);
    wait_until_gone(&mut admin, "/api/v1/namespaces/a").await;
    wait_until_gone(&mut admin, &format!("{CONFIG_MAPS}/owned")).await;
}

#[tokio::test]
async fn a_new_server_has_all_changes_since_resource_version_one() {
    use http_body_util::BodyExt as _;

    let server = TestServer::start().await.unwrap();
    let mut admin = Client::connect(server.kubeconfig()).await;
    let events = "/api/v1/namespaces/default/events";
    let secrets = "/api/v1/namespaces/default/secrets";
    let event =
        json!({ "metadata": { "name": "a" }, "involvedObject": { "namespace": "default" } });
    assert_eq!(admin.call("POST", events, &event).await.0, 201);
    assert_eq!(admin.call("POST", secrets, &named("a")).await.0, 201);

    for (collection, name) in [
        (events, "a"),
        (secrets, "a"),
        ("/api/v1/namespaces", "default"),
        ("/apis/flowcontrol.apiserver.k8s.io/v1/flowschemas", "exempt"),
    ] {
        let path =
            format!("{collection}?watch=true&resourceVersion=1&fieldSelector=metadata.name={name}");
        let mut watcher = Client::connect(server.kubeconfig()).await;
        let mut watch = watcher.send("GET", &path, &Value::Null).await;
        let chunk = watch.frame().await.unwrap().unwrap().into_data().unwrap();
        let line = chunk.split(|byte| *byte == b'\n').next().unwrap();
        let first: Value = serde_json::from_slice(line).unwrap();
        assert_eq!(first["type"], "ADDED", "{first}");
    }
}

#[tokio::test]
async fn an_ordinary_user_has_all_groups_and_only_the_permissions_bound_to_them() {
    let server = TestServer::start().await.unwrap();
    let other = TestServer::start().await.unwrap();
    let kubeconfig = server.kubeconfig_as("tenant ü", &["a,b", "c"]);
    let mut tenant = Client::connect(&kubeconfig).await;
    let reviews = "/apis/authentication.k8s.io/v1/selfsubjectreviews";
    let (_, review) = tenant.call("POST", reviews, &json!({})).await;
    let expected =
        json!({ "username": "tenant ü", "groups": ["a,b", "c", "system:authenticated"] });
    assert_eq!(review["status"]["userInfo"], expected);
    assert_eq!(tenant.get(CONFIG_MAPS).await.0, 403);

    let mut operator =
        Client::connect(&server.kubeconfig_as("operator", &["apiserver:administrators"])).await;
    assert_eq!(operator.get(CONFIG_MAPS).await.0, 200);

    let token = kubeconfig.split("token: ").nth(1).unwrap().trim();
    let review = json!({ "spec": { "token": token } });
    for (server, known) in [(&server, true), (&other, false)] {
        let mut admin = Client::connect(server.kubeconfig()).await;
        let (_, review) =
            admin.call("POST", "/apis/authentication.k8s.io/v1/tokenreviews", &review).await;
        assert_eq!(review["status"]["authenticated"] == true, known, "{review}");
    }
}

#[tokio::test]
async fn the_builder_sets_feature_gates_controllers_and_flags() {
    let server = TestServer::builder()
        .feature_gate("APIServerIdentity", false)
        .controllers([""; 0])
        .flags(["--service-cluster-ip-range", "10.9.0.0/24"])
        .manifest_text("{apiVersion: v1, kind: Namespace, metadata: {name: a}}");
    let server = server.start().await.unwrap();
    let mut admin = Client::connect(server.kubeconfig()).await;
    let (_, service) = admin.get("/api/v1/namespaces/default/services/kubernetes").await;
    assert_eq!(service["spec"]["clusterIP"], "10.9.0.1");
    assert_eq!(admin.get("/apis/coordination.k8s.io/v1/leases").await.1["items"], json!([]));
    assert_eq!(admin.get("/api/v1/namespaces/a/serviceaccounts/default").await.0, 404);
}

#[test]
fn errors_are_typed_and_name_their_cause() {
    let error = |flags: &[&str]| TestServer::builder().flags(flags).start_blocking().unwrap_err();
    for (flags, expected) in [
        (
            &["--secure-prot=1"][..],
            &["unknown flag: --secure-prot\nDid you mean \"--secure-port\"?"][..],
        ),
        (&["validate"], &["\"apiserver\" does not take any arguments, got [\"validate\"]"]),
        (
            &["--storage-backend=sled"],
            &["a temporary server needs --data-dir to store objects on disk"],
        ),
        (
            &["--secure-port=70000", "--controllers=x"],
            &[
                "--secure-port 70000 must be between 0 and 65535, inclusive",
                "\"x\" is not in the list of known controllers",
            ],
        ),
    ] {
        let Error::Flags(messages) = error(flags) else { panic!("{flags:?}") };
        assert_eq!(messages, expected);
    }

    let taken = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
    let port = format!("--secure-port={}", taken.local_addr().unwrap().port());
    assert!(matches!(error(&[&port]), Error::Start(why) if why.starts_with("cannot listen on")));
}

#[tokio::test(start_paused = true)]
async fn the_clock_of_the_test_does_not_hold_the_server() {
    let namespace = "{apiVersion: v1, kind: Namespace, metadata: {name: a}}";
    let server = TestServer::builder().manifest_text(namespace).start().await.unwrap();
    assert_eq!(Client::connect(server.kubeconfig()).await.get("/readyz").await.0, 200);
}

#[tokio::test]
async fn files_that_flags_name_are_written_and_complete_after_the_drop() {
    let directory = tempfile::tempdir().unwrap();
    let [data, policy, log] =
        ["data", "policy.yaml", "audit.log"].map(|name| directory.path().join(name));
    std::fs::write(
        &policy,
        "{apiVersion: audit.k8s.io/v1, kind: Policy, rules: [{level: Metadata}]}",
    )
    .unwrap();
    let builder = TestServer::builder()
        .flag("--data-dir")
        .flag(&data)
        .flag("--audit-policy-file")
        .flag(&policy)
        .flag("--audit-log-path")
        .flag(&log)
        .flags([
            "--audit-log-mode=batch",
            "--audit-log-batch-max-size=1000",
            "--audit-log-batch-max-wait=1h",
        ]);
    let server = builder.clone().start().await.unwrap();
    let kept = named("kept");
    let mut admin = Client::connect(server.kubeconfig()).await;
    assert_eq!(admin.call("POST", CONFIG_MAPS, &kept).await.0, 201);
    assert_eq!(std::fs::read_to_string(data.join("kubeconfig")).unwrap(), server.kubeconfig());
    drop(server);
    assert!(std::fs::read_to_string(&log).unwrap().contains("\"name\":\"kept\""));

    let server = builder.start().await.unwrap();
    let mut admin = Client::connect(server.kubeconfig()).await;
    assert_eq!(admin.get(&format!("{CONFIG_MAPS}/kept")).await.0, 200);
}

#[tokio::test]
async fn pretty_is_a_boolean_as_go_reads_it() {
    let server = TestServer::start().await.unwrap();
    let mut admin = Client::connect(server.kubeconfig()).await;
    admin.headers.push(("user-agent", "curl/8"));
    for (value, is_indented) in
        [("True", true), ("t", true), ("", true), ("False", false), ("yes", false)]
    {
        let response =
            admin.send("GET", &format!("{NAMESPACES}?pretty={value}"), &Value::Null).await;
        let body = http_body_util::BodyExt::collect(response).await.unwrap().to_bytes();
        assert_eq!(body.starts_with(b"{\n  "), is_indented, "{value}");
    }
}

#[tokio::test]
async fn a_dry_run_update_of_a_service_allocates_and_stores_nothing() {
    let server = TestServer::start().await.unwrap();
    let mut admin = Client::connect(server.kubeconfig()).await;
    let service = json!({"metadata": {"name": "a"}, "spec": {"ports": [{"port": 80}]}});
    let (_, stored) = admin.call("POST", SERVICES, &service).await;
    let mut changed = stored.clone();
    changed["spec"]["type"] = json!("NodePort");
    let (code, shown) = admin.call("PUT", &format!("{SERVICES}/a?dryRun=All"), &changed).await;
    assert!(code == 200 && shown["spec"]["ports"][0]["nodePort"].is_i64(), "{shown}");
    assert_eq!(admin.get(&format!("{SERVICES}/a")).await.1, stored);
}
