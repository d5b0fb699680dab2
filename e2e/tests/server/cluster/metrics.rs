//! Metric values that the recorded comparison with kube-apiserver does not cover.

use std::fs;
use std::io::{BufRead as _, BufReader, Write as _};
use std::os::unix::fs::MetadataExt as _;

use e2e::case::{Call, Sender};
use e2e::http::{Introduction, Timeouts, read_response};
use e2e::server::{Backend, Server};
use eventually::wait_for;
use serde_json::json;

use crate::support::{AS_RECORDED, CONFIG_MAPS, CRDS, Requests as _, Running, crd_in, crd_version};

fn wait_for_metric(server: &Server, start: &str) -> f64 {
    wait_for(start).until(|| server.metric(start), Option::is_some).unwrap()
}

#[test]
fn a_store_on_disk_has_a_size_and_one_in_memory_has_none() {
    let on_disk = Running::on(Backend::Sled);
    let in_memory = Running::new();
    let size =
        wait_for_metric(&on_disk, "apiserver_storage_size_bytes{storage_cluster_id=\"etcd-0\"}");
    let file = fs::metadata(on_disk.folder().join("data/objects/db")).unwrap();
    let allocated = f64::from(u32::try_from(file.blocks() * 512).unwrap());
    // The bootstrap objects alone take more than 50 kB, and the store's other files are small.
    assert!(size > 50_000.0 && size < allocated + 1e6, "{size} and {allocated}");
    assert_eq!(in_memory.metric("apiserver_storage_size_bytes"), None);
}

#[test]
fn changes_and_streamed_lists_are_counted() {
    let server = Running::new();
    let path = "/api/v1/namespaces/default/podtemplates";
    let template = json!({"spec": {"containers": [{"name": "c", "image": "i"}]}});
    assert_eq!(
        server.send("POST", path, json!({"metadata": {"name": "a"}, "template": template})).0,
        201
    );
    assert_eq!(server.status(&Call::of("DELETE", format!("{path}/a"))), 200);
    let events = "apiserver_storage_events_received_total{group=\"\",resource=\"podtemplates\"}";
    assert_eq!(server.metric(events), Some(2.0));

    let query =
        "watch=1&sendInitialEvents=true&allowWatchBookmarks=true&resourceVersionMatch=NotOlderThan";
    let call = Call::of("GET", format!("{path}?{query}"));
    let (_, body) = server.target().open(&call, Timeouts::of_seconds(60)).unwrap();
    assert!(BufReader::new(body).lines().next().unwrap().unwrap().contains("initial-events-end"));
    let lists = "apiserver_watch_list_duration_seconds_count\
                 {group=\"\",resource=\"podtemplates\",scope=\"namespace\",version=\"v1\"}";
    assert_eq!(server.metric(lists), Some(1.0));
}

#[test]
fn the_rules_of_a_crd_are_timed() {
    let server = Running::new();
    let counts = || {
        ["compilation", "evaluation"].map(|work| {
            wait_for_metric(&server, &format!("apiserver_cel_{work}_duration_seconds_count"))
        })
    };
    assert_eq!(counts(), [0.0, 0.0]);
    let schema = json!({"type": "object", "x-kubernetes-validations": [{"rule": "true"}]});
    let version = crd_version("v1", &schema);
    let crd = crd_in("example.com", "Cluster", "things", "Thing", &[version]);
    assert_eq!(server.send("POST", CRDS, crd).0, 201);
    let thing = json!({"apiVersion": "example.com/v1", "kind": "Thing", "metadata": {"name": "a"}});
    let create = || server.send("POST", "/apis/example.com/v1/things", thing.clone()).0;
    wait_for("the custom resource").until(create, |status| *status == 201);
    let [compilations, evaluations] = counts();
    assert!(compilations >= 2.0 && evaluations == 1.0, "{compilations} and {evaluations}");
}

#[test]
fn credentials_and_decisions_are_counted_by_their_result() {
    let server = Running::new();
    let list = || Call::of("GET", CONFIG_MAPS);
    assert_eq!(server.status(&list().with_header("Authorization", "Bearer wrong")), 401);
    assert_eq!(server.status(&list().sent_by(Sender::Named("alice".to_owned()))), 403);
    assert_eq!(server.metric("authentication_attempts{result=\"error\"}"), Some(1.0));
    assert_eq!(server.metric("authorization_attempts_total{result=\"no-opinion\"}"), Some(1.0));

    let name = "apiserver_client_certificate_expiration_seconds";
    assert_eq!(server.metric(&format!("{name}_count")), Some(0.0));
    let read = |name| fs::read_to_string(server.folder().join("data/pki").join(name)).unwrap();
    let identity = Some((read("client-admin.crt"), read("client-admin.key")));
    let client = Introduction { protocols: Vec::new(), identity };
    let mut connection =
        server.target().address.connect_as(Timeouts::of_seconds(60), &client).unwrap();
    connection.write_all(b"GET /api HTTP/1.1\r\nHost: a\r\n\r\n").unwrap();
    connection.flush().unwrap();
    assert_eq!(read_response(&mut BufReader::new(connection), "GET").unwrap().head.status, 200);
    assert_eq!(server.metric(&format!("{name}_count")), Some(1.0));
    assert_eq!(server.metric(&format!("{name}_bucket{{le=\"604800\"}}")), Some(0.0));
}

#[test]
fn reloads_of_the_authentication_configuration_are_counted() {
    let folder = tempfile::tempdir().unwrap();
    let path = folder.path().join("authentication.yaml");
    let next = folder.path().join("next");
    let write = |rest: &str| {
        let head = "apiVersion: apiserver.config.k8s.io/v1\nkind: AuthenticationConfiguration";
        fs::write(&next, format!("{head}\n{rest}\n")).unwrap();
        fs::rename(&next, &path).unwrap();
    };
    write("");
    let flag = format!("--authentication-config={}", path.display());
    let server = Running::with(&[&flag]);
    for (rest, status) in [("jwd: []", "failure"), ("jwt: []", "success")] {
        write(rest);
        let sample = |name| {
            let prefix = "apiserver_authentication_config_controller_automatic";
            format!("{prefix}_{name}{{apiserver_id_hash=\"\",status=\"{status}\"}}")
        };
        assert_eq!(wait_for_metric(&server, &sample("reloads_total")), 1.0);
        let started = wait_for_metric(&server, "process_start_time_seconds");
        assert!(wait_for_metric(&server, &sample("reload_last_timestamp_seconds")) >= started);
    }
}

#[test]
fn a_timeout_before_authorization_is_counted_only_as_a_termination() {
    let server = Running::new();
    let call = Call::of("GET", "/api/v1/componentstatuses?timeout=1ns");
    assert_eq!(server.status(&call.with_header("Authorization", "Bearer wrong")), 504);
    assert_eq!(server.metric("apiserver_request_terminations_total{code=\"504\""), Some(1.0));
    assert_eq!(server.metric("apiserver_request_total{code=\"504\""), None);
    assert_eq!(server.metric("apiserver_requested_deprecated_apis"), None);
}

#[test]
fn the_names_of_objects_do_not_become_labels() {
    let server = Running::with(&[AS_RECORDED]);
    let schema = json!({"type": "object"});
    let crd = crd_in("example.com", "Cluster", "proxy", "Thing", &[crd_version("v1", &schema)]);
    assert_eq!(server.send("POST", CRDS, crd).0, 201);
    let get = |path: &str| server.status(&Call::of("GET", format!("/apis/example.com/v1{path}")));
    wait_for("the group's discovery").until(|| get(""), |status| *status == 200);
    // The path is authorized as the verb `proxy` on `made-up`, so no object is looked up.
    let call = Call::of("GET", "/apis/example.com/v1/proxy/made-up");
    let response = server.response(&call);
    assert_eq!((response.head.status, &response.body[..]), (404, &b"404 page not found\n"[..]));
    assert!(!server.metrics().contains("made-up"));
}
