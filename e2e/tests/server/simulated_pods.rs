//! What clients see of a simulated pod's container.

use std::io::{BufRead as _, BufReader};

use e2e::case::Call;
use e2e::http::Timeouts;
use serde_json::{Value, json};
use tungstenite::Message;
use tungstenite::client::IntoClientRequest as _;

use crate::support::{PODS, Requests as _, Running};

fn start() -> Running {
    Running::with(&[
        "--simulate-nodes=1",
        "--simulate-state=image-error if image~*:typo",
        "--disable-admission-plugins=ServiceAccount",
    ])
}

fn pod(name: &str, image: &str, annotations: &Value) -> Value {
    json!({
        "metadata": { "name": name, "annotations": annotations },
        "spec": { "containers": [{ "name": "main", "image": image }] },
    })
}

#[test]
fn a_failed_pull_is_reported_before_its_back_off() {
    let server = start();
    let state = json!({ "simulation.apiserver.test/state": "image-error" });
    let pods = [pod("by-rule", "app:typo", &json!({})), pod("by-annotation", "app", &state)];
    for created in pods.map(|pod| server.create(PODS, pod)) {
        let name = created["metadata"]["name"].as_str().unwrap();
        let version = created["metadata"]["resourceVersion"].as_str().unwrap();
        let watch = format!(
            "{PODS}?watch=1&resourceVersion={version}&fieldSelector=metadata.name%3D{name}"
        );
        let (_, events) =
            server.target().open(&Call::of("GET", watch), Timeouts::of_seconds(60)).unwrap();
        let mut states = BufReader::new(events).lines().filter_map(|line| {
            let event: Value = line.unwrap().parse().unwrap();
            event.pointer("/object/status/containerStatuses/0/state/waiting").cloned()
        });
        for reason in ["ErrImagePull", "ImagePullBackOff"] {
            let waiting = states.next().unwrap();
            assert_eq!(waiting["reason"], reason, "{name}");
            assert!(waiting["message"].as_str().unwrap().ends_with(": not found"), "{waiting}");
        }
    }
}

#[test]
fn a_log_is_followed_over_a_web_socket() {
    let server = start();
    let log = |text: &str| json!({ "simulation.apiserver.test/log": text });
    for (protocol, first, second) in [
        ("binary.k8s.io", Message::binary("a\n"), Message::binary("b\n")),
        ("base64.binary.k8s.io", Message::text("YQo="), Message::text("Ygo=")),
    ] {
        let path = format!("{PODS}/{protocol}");
        server.create(PODS, pod(protocol, "app", &log("a\n")));
        server.until(&path, |_, pod| pod["status"]["phase"] == "Running");

        let address = &server.target().address;
        let url = format!("wss://{}{path}/log?follow=true", address.authority());
        let mut request = url.into_client_request().unwrap();
        request.headers_mut().insert("authorization", "Bearer admintoken".parse().unwrap());
        request.headers_mut().insert("sec-websocket-protocol", protocol.parse().unwrap());
        let connection = address.connect(Timeouts::of_seconds(60)).unwrap();
        let (mut socket, _) = tungstenite::client(request, connection).unwrap();

        assert!(socket.read().unwrap().is_empty());
        assert_eq!(socket.read().unwrap(), first);
        server.call_ok("PATCH", &path, json!({ "metadata": { "annotations": log("a\nb\n") } }));
        assert_eq!(socket.read().unwrap(), second);
        assert_eq!(server.delete(&path).0, 200);
        assert!(socket.read().unwrap().is_close());
    }
}
