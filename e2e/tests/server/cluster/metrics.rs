//! The values of the metrics that the recorded comparison with kube-apiserver does not hold.

use std::fs;
use std::io::{BufRead as _, BufReader, Write as _};
use std::os::unix::fs::MetadataExt as _;

use e2e::case::{Body, Call, Sender};
use e2e::http::{Introduction, Timeouts, read_response};
use e2e::server::{Backend, Launch, Server};
use eventually::wait_for;
use serde_json::{Value, json};
use tempfile::TempDir;

use super::support::CONFIG_MAPS;

struct Scraped(Server, TempDir);

impl Scraped {
    fn start(backend: Backend, flags: &[&str]) -> Self {
        let folder = tempfile::tempdir().unwrap();
        let launch = Launch::new(&e2e::binary::server().unwrap(), folder.path(), backend);
        Self(flags.iter().fold(launch, |launch, flag| launch.flag(*flag)).start().unwrap(), folder)
    }

    fn status(&self, call: &Call) -> u16 {
        self.0.target().call(call).unwrap().head.status
    }

    fn create(&self, path: &str, object: Value) -> u16 {
        self.status(&Call::of("POST", path).with_body(Body::Json(object)))
    }

    /// The value of the sample whose line begins so.
    fn value(&self, start: &str) -> Option<f64> {
        let text = self.0.target().call(&Call::of("GET", "/metrics")).unwrap().body;
        let text = String::from_utf8(text).unwrap();
        text.lines().find(|line| line.starts_with(start))?.rsplit(' ').next()?.parse().ok()
    }

    fn wait_for(&self, start: &str) -> f64 {
        wait_for(start).until(|| self.value(start), Option::is_some).unwrap()
    }
}

#[test]
fn a_store_on_disk_has_a_size_and_one_in_memory_has_none() {
    let (on_disk, in_memory) =
        (Scraped::start(Backend::Sled, &[]), Scraped::start(Backend::Memory, &[]));
    let size = on_disk.wait_for("apiserver_storage_size_bytes{storage_cluster_id=\"etcd-0\"}");
    let file = fs::metadata(on_disk.1.path().join("data/objects/db")).unwrap();
    let allocated = f64::from(u32::try_from(file.blocks() * 512).unwrap());
    // The objects of every cluster take more than this, and the other files are small.
    assert!(size > 50_000.0 && size < allocated + 1e6, "{size} and {allocated}");
    assert_eq!(in_memory.value("apiserver_storage_size_bytes"), None);
}

#[test]
fn changes_and_streamed_lists_are_counted() {
    let server = Scraped::start(Backend::Memory, &[]);
    let path = "/api/v1/namespaces/default/podtemplates";
    let template = json!({"spec": {"containers": [{"name": "c", "image": "i"}]}});
    assert_eq!(server.create(path, json!({"metadata": {"name": "a"}, "template": template})), 201);
    assert_eq!(server.status(&Call::of("DELETE", format!("{path}/a"))), 200);
    let events = "apiserver_storage_events_received_total{group=\"\",resource=\"podtemplates\"}";
    assert_eq!(server.value(events), Some(2.0));

    let query =
        "watch=1&sendInitialEvents=true&allowWatchBookmarks=true&resourceVersionMatch=NotOlderThan";
    let call = Call::of("GET", format!("{path}?{query}"));
    let (_, body) = server.0.target().open(&call, Timeouts::of_seconds(60)).unwrap();
    assert!(BufReader::new(body).lines().next().unwrap().unwrap().contains("initial-events-end"));
    let lists = "apiserver_watch_list_duration_seconds_count\
                 {group=\"\",resource=\"podtemplates\",scope=\"namespace\",version=\"v1\"}";
    assert_eq!(server.value(lists), Some(1.0));
}

#[test]
fn the_rules_of_a_crd_are_timed() {
    let server = Scraped::start(Backend::Memory, &[]);
    let counts = || {
        ["compilation", "evaluation"]
            .map(|work| server.wait_for(&format!("apiserver_cel_{work}_duration_seconds_count")))
    };
    assert_eq!(counts(), [0.0, 0.0]);
    let schema = json!({"type": "object", "x-kubernetes-validations": [{"rule": "true"}]});
    let version = json!({"name": "v1", "served": true, "storage": true, "schema": {"openAPIV3Schema": schema}});
    let crd = json!({"metadata": {"name": "things.example.com"}, "spec": {
        "group": "example.com", "scope": "Cluster", "names": {"plural": "things", "kind": "Thing"},
        "versions": [version],
    }});
    assert_eq!(server.create("/apis/apiextensions.k8s.io/v1/customresourcedefinitions", crd), 201);
    let thing = json!({"apiVersion": "example.com/v1", "kind": "Thing", "metadata": {"name": "a"}});
    let create = || server.create("/apis/example.com/v1/things", thing.clone());
    wait_for("the custom resource").until(create, |status| *status == 201);
    let [compilations, evaluations] = counts();
    assert!(compilations >= 2.0 && evaluations == 1.0, "{compilations} and {evaluations}");
}

#[test]
fn credentials_and_decisions_are_counted_by_their_result() {
    let server = Scraped::start(Backend::Memory, &[]);
    let list = || Call::of("GET", CONFIG_MAPS);
    assert_eq!(server.status(&list().with_header("Authorization", "Bearer wrong")), 401);
    assert_eq!(server.status(&list().sent_by(Sender::Named("alice".to_owned()))), 403);
    assert_eq!(server.value("authentication_attempts{result=\"error\"}"), Some(1.0));
    assert_eq!(server.value("authorization_attempts_total{result=\"no-opinion\"}"), Some(1.0));

    let name = "apiserver_client_certificate_expiration_seconds";
    assert_eq!(server.value(&format!("{name}_count")), Some(0.0));
    let read = |name| fs::read_to_string(server.1.path().join("data/pki").join(name)).unwrap();
    let identity = Some((read("client-admin.crt"), read("client-admin.key")));
    let client = Introduction { protocols: Vec::new(), identity };
    let mut connection =
        server.0.target().address.connect_as(Timeouts::of_seconds(60), &client).unwrap();
    connection.write_all(b"GET /api HTTP/1.1\r\nHost: a\r\n\r\n").unwrap();
    connection.flush().unwrap();
    assert_eq!(read_response(&mut BufReader::new(connection), "GET").unwrap().head.status, 200);
    assert_eq!(server.value(&format!("{name}_count")), Some(1.0));
    assert_eq!(server.value(&format!("{name}_bucket{{le=\"604800\"}}")), Some(0.0));
}

#[test]
fn reloads_of_the_authentication_configuration_are_counted() {
    let folder = tempfile::tempdir().unwrap();
    let (path, next) = (folder.path().join("authentication.yaml"), folder.path().join("next"));
    let write = |rest: &str| {
        let head = "apiVersion: apiserver.config.k8s.io/v1\nkind: AuthenticationConfiguration";
        fs::write(&next, format!("{head}\n{rest}\n")).unwrap();
        fs::rename(&next, &path).unwrap();
    };
    write("");
    let flag = format!("--authentication-config={}", path.display());
    let server = Scraped::start(Backend::Memory, &[&flag]);
    for (rest, status) in [("jwd: []", "failure"), ("jwt: []", "success")] {
        write(rest);
        let sample = |name| {
            let prefix = "apiserver_authentication_config_controller_automatic";
            format!("{prefix}_{name}{{apiserver_id_hash=\"\",status=\"{status}\"}}")
        };
        assert_eq!(server.wait_for(&sample("reloads_total")), 1.0);
        let started = server.wait_for("process_start_time_seconds");
        assert!(server.wait_for(&sample("reload_last_timestamp_seconds")) >= started);
    }
}

#[test]
fn a_timeout_before_authorization_is_only_a_termination() {
    let server = Scraped::start(Backend::Memory, &[]);
    let call = Call::of("GET", "/api/v1/componentstatuses?timeout=1ns");
    assert_eq!(server.status(&call.with_header("Authorization", "Bearer wrong")), 504);
    assert_eq!(server.value("apiserver_request_terminations_total{code=\"504\""), Some(1.0));
    assert_eq!(server.value("apiserver_request_total{code=\"504\""), None);
    assert_eq!(server.value("apiserver_requested_deprecated_apis"), None);
}

#[test]
fn the_names_of_objects_do_not_become_labels() {
    let server = Scraped::start(Backend::Memory, &[]);
    let schema = json!({"openAPIV3Schema": {"type": "object"}});
    let crd = json!({"metadata": {"name": "proxy.example.com"}, "spec": {
        "group": "example.com", "scope": "Cluster", "names": {"plural": "proxy", "kind": "Thing"},
        "versions": [{"name": "v1", "served": true, "storage": true, "schema": schema}],
    }});
    assert_eq!(server.create("/apis/apiextensions.k8s.io/v1/customresourcedefinitions", crd), 201);
    let get = |path: &str| server.status(&Call::of("GET", format!("/apis/example.com/v1{path}")));
    wait_for("the group's discovery").until(|| get(""), |status| *status == 200);
    // The path is authorized as the verb `proxy` on `made-up`, so no object is looked up.
    let call = Call::of("GET", "/apis/example.com/v1/proxy/made-up");
    let response = server.0.target().call(&call).unwrap();
    assert_eq!((response.head.status, &response.body[..]), (404, &b"404 page not found\n"[..]));
    let text = server.0.target().call(&Call::of("GET", "/metrics")).unwrap().body;
    assert!(!String::from_utf8(text).unwrap().contains("made-up"));
}
