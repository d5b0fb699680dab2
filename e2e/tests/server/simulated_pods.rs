//! What clients see of a simulated pod's container.

use std::io::{BufRead as _, BufReader};

use e2e::case::Call;
use e2e::client::Client;
use e2e::http::Timeouts;
use eventually::wait_for;
use serde_json::{Value, json};
use tungstenite::Message;
use tungstenite::client::IntoClientRequest as _;

use crate::support::{PODS, Requests as _, Running, usual_call};

const STATE: &str = "simulation.apiserver.test/state";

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
    let state = json!({ STATE: "image-error" });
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

#[test]
fn shell_commands_log_the_leading_echos_of_each_container() {
    let server = start();
    let containers = json!([
        { "name": "first", "image": "app", "command": ["echo", "one"] },
        { "name": "second", "image": "app", "command": ["sh", "-c", "echo two; echo $HOME"] },
    ]);
    let spec = json!({ "restartPolicy": "Never", "containers": containers });
    server.create(PODS, json!({ "metadata": { "name": "a" }, "spec": spec }));
    server.until(&format!("{PODS}/a"), |_, pod| pod["status"]["phase"] == "Succeeded");
    let log = |name| server.text(&Call::of("GET", format!("{PODS}/a/log?container={name}"))).1;
    assert_eq!(log("first"), "");

    let annotations = json!({ "metadata": { "annotations": { STATE: "shell-commands" } } });
    server.call_ok("PATCH", "/api/v1/namespaces/default", annotations);
    assert_eq!(["first", "second"].map(log), ["one\n", "two\n"]);
}

#[test]
fn the_rule_of_the_guide_triggers_a_pod_failure_policy_by_container_name() {
    const JOBS: &str = "/apis/batch/v1/namespaces/default/jobs";
    let guide = include_str!("../../../docs/guide/simulation.md");
    let (_, example) = guide.split_once("`containerName: sidecar`").unwrap();
    let rule = example.split('\'').nth(1).unwrap();
    let server = start();
    let annotations = json!({ "metadata": { "annotations": { STATE: rule } } });
    server.call_ok("PATCH", "/api/v1/namespaces/default", annotations);

    for (name, second, policy_for, reason) in [
        ("named", "sidecar", "sidecar", "PodFailurePolicy"),
        ("other-name", "sidecar", "main", "BackoffLimitExceeded"),
        ("no-sidecar", "helper", "helper", "CompletionsReached"),
    ] {
        let codes = json!({ "containerName": policy_for, "operator": "In", "values": [137] });
        let containers = ["main", second].map(|name| json!({ "name": name, "image": "app" }));
        let spec = json!({
            "backoffLimit": 1,
            "podFailurePolicy": { "rules": [{ "action": "FailJob", "onExitCodes": codes }] },
            "template": { "spec": { "restartPolicy": "Never", "containers": containers } },
        });
        server.create(JOBS, json!({ "metadata": { "name": name }, "spec": spec }));
        let job = server
            .until(&format!("{JOBS}/{name}"), |_, job| job["status"]["conditions"][1].is_object());
        assert_eq!(job["status"]["conditions"][1]["reason"], reason, "{job}");
    }
}

#[test]
fn a_job_fails_if_any_of_its_containers_does() {
    const JOBS: &str = "/apis/batch/v1/namespaces/default/jobs";
    let server = start();
    let annotations = json!({ "metadata": { "annotations": { STATE: "shell-commands" } } });
    server.call_ok("PATCH", "/api/v1/namespaces/default", annotations);

    let container = |name: &str, script: &str| json!({ "name": name, "image": "app", "command": ["sh", "-c", script] });
    for (job, init, second, verdict) in [
        ("second", "true", "exit 1", "Failed"),
        ("init", "exit 1", "true", "Failed"),
        ("waiting", "until check; do sleep 60; done", "true", "Complete"),
    ] {
        let pod = json!({
            "restartPolicy": "Never",
            "initContainers": [container("init", init)],
            "containers": [container("first", "sleep 0.1"), container("second", second)],
        });
        let spec = json!({ "backoffLimit": 0, "template": { "spec": pod } });
        server.create(JOBS, json!({ "metadata": { "name": job }, "spec": spec }));
        let job = server
            .until(&format!("{JOBS}/{job}"), |_, job| job["status"]["conditions"][1].is_object());
        assert_eq!(job["status"]["conditions"][1]["type"], verdict, "{job}");
    }
}

#[test]
fn the_table_of_pods_shows_a_failed_init_container() {
    let server = start();
    for (name, state, policy, shown) in [
        ("a", "exit 1 in init-db", "Never", "Init:Error"),
        ("b", "exit 1 in init-db", "Always", "Init:CrashLoopBackOff"),
        ("c", "image-error in init-db", "Always", "Init:ImagePullBackOff"),
    ] {
        let mut pod = pod(name, "app", &json!({ STATE: state }));
        pod["spec"]["restartPolicy"] = policy.into();
        pod["spec"]["initContainers"] = json!([{ "name": "init-db", "image": "setup" }]);
        server.create(PODS, pod);

        let table = Call::of("GET", format!("{PODS}/{name}"))
            .with_header("Accept", "application/json;as=Table;v=v1;g=meta.k8s.io");
        wait_for(shown).until(|| server.call(&table).1, |it| it["rows"][0]["cells"][2] == shown);
        let (code, refusal) = server.get(&format!("{PODS}/{name}/log"));
        assert_eq!(code, 400);
        assert!(refusal["message"].as_str().unwrap().ends_with("start: PodInitializing"));
    }
}

#[test]
fn a_corrected_image_starts_and_a_new_one_restarts() {
    let server = start();
    let path = format!("{PODS}/a");
    server.create(PODS, pod("a", "app:typo", &json!({})));
    server.until(&path, |_, pod| pod["status"]["startTime"].is_string());
    for (generation, image, restarts) in [(2, "app:1", 0), (3, "app:2", 1)] {
        let containers = json!([{ "name": "main", "image": image }]);
        server.call_ok("PATCH", &path, json!({ "spec": { "containers": containers } }));

        let pod = server.until(&path, |_, pod| pod["status"]["observedGeneration"] == generation);
        let container = &pod["status"]["containerStatuses"][0];
        assert_eq!(
            (&container["image"], &container["restartCount"]),
            (&image.into(), &restarts.into())
        );
        for condition in pod["status"]["conditions"].as_array().unwrap() {
            assert_eq!(condition["status"], "True", "{condition}");
            assert_eq!(condition["observedGeneration"], generation, "{condition}");
        }
    }
}

#[test]
fn allocatable_follows_capacities_that_change_in_quick_succession() {
    let server = Running::with(&["--simulate-nodes=8"]);
    for node in 0..8 {
        let path = format!("/api/v1/nodes/node-{node}/status");
        server.wait_for_status(&path, 200);
        let change_capacities = |client: u8| {
            let mut connection = Client::connect(server.target()).unwrap();
            for (resource, amount) in (0..50).flat_map(|it| [(it, "1"), (it, "2"), (it, "3")]) {
                let name = format!("example.com/r{client}-{resource}");
                let patch = json!({ "status": { "capacity": { name: amount } } });
                let response = connection.call(&usual_call("PATCH", &path, patch)).unwrap();
                assert_eq!(response.head.status, 200);
            }
        };
        std::thread::scope(|scope| {
            scope.spawn(|| change_capacities(0));
            change_capacities(1);
        });
        server.until(&path, |_, node| node["status"]["allocatable"] == node["status"]["capacity"]);
    }
}
