//! `--log-failures` logs a simulated pod's wait only if it lasts, and names the container. At the
//! stop it also logs stuck claims and namespaces.

use std::path::Path;
use std::time::Duration;

use eventually::wait_for;
use serde_json::{Value, json};

use crate::support::{PODS, Requests as _, Running, named, stop};

const SECRETS: &str = "/api/v1/namespaces/default/secrets";

const CLAIMS: &str = "/api/v1/namespaces/default/persistentvolumeclaims";

fn start() -> Running {
    start_with(&[])
}

fn start_with(flags: &[&str]) -> Running {
    let usual = [
        "--simulate-nodes=1",
        "--disable-admission-plugins=ServiceAccount",
        "--log-failures",
        "--logging-format=json",
    ];
    Running::with(&[&usual, flags].concat())
}

/// The reason, the object's name, the container and the cause of each line about an Event.
fn lines(folder: &Path) -> Vec<String> {
    let log = std::fs::read_to_string(folder.join("stderr.log")).unwrap();
    let parsed = log.lines().filter_map(|line| line.parse::<Value>().ok());
    let events = parsed.filter(|line| line["message"] == "a Warning Event was recorded");
    let shown = events.map(|line| {
        let fields = ["reason", "name", "container", "cause"].into_iter();
        Vec::from_iter(fields.filter_map(|field| line[field].as_str())).join(" ")
    });
    shown.collect()
}

fn wait_for_lines(server: &Running, count: usize) -> Vec<String> {
    let what = format!("{count} lines");
    let mut lines = wait_for(&what).until(|| lines(server.folder()), |it| it.len() >= count);
    lines.sort();
    lines
}

/// Creates a pod, and returns its path once it has a condition, and thus shows its wait.
fn create_waiting_pod(server: &Running, name: &str, spec: Value) -> String {
    let mut pod = named(name);
    pod["spec"] = spec;
    server.create(PODS, pod);
    let path = format!("{PODS}/{name}");
    server.until(&path, |_, pod| pod["status"]["conditions"].is_array());
    path
}

fn mounting(secrets: &[&str]) -> Value {
    let mounts = secrets.iter().map(|name| json!({ "name": name, "mountPath": name }));
    let volumes =
        secrets.iter().map(|name| json!({ "name": name, "secret": { "secretName": name } }));
    let container =
        json!({ "name": "main", "image": "app", "volumeMounts": Value::from_iter(mounts) });
    json!({ "nodeName": "node-0", "containers": [container], "volumes": Value::from_iter(volumes) })
}

fn reading(secret: &str) -> Value {
    let variables = json!([{ "secretRef": { "name": secret } }]);
    let container = json!({ "name": "main", "image": "app", "envFrom": variables });
    json!({ "nodeName": "node-0", "containers": [container] })
}

fn selecting(pool: &str) -> Value {
    json!({ "nodeSelector": { "pool": pool }, "containers": [{ "name": "main", "image": "app" }] })
}

const NO_NODE: &str =
    "0/1 nodes are available: 1 node(s) didn't match Pod's node affinity/selector.";

#[test]
fn the_pod_that_stays_stuck_is_logged_and_not_one_that_waited_before_it() {
    let server = start();
    // No client takes part in this wait, so it is brief on a busy machine too.
    let claim = json!({ "accessModes": ["ReadWriteOnce"], "resources": { "requests": { "storage": "1Gi" } } });
    let with_claim = |claim: &Value| {
        let volume =
            json!({ "name": "data", "ephemeral": { "volumeClaimTemplate": { "spec": claim } } });
        json!({ "containers": [{ "name": "main", "image": "app" }], "volumes": [volume] })
    };
    let healthy = create_waiting_pod(&server, "healthy", with_claim(&claim));
    server.until(&healthy, |_, pod| pod["status"]["phase"] == "Running");

    let mut without_class = claim.clone();
    without_class["storageClassName"] = "".into();
    create_waiting_pod(&server, "stuck", with_claim(&without_class));
    create_waiting_pod(&server, "mounts", mounting(&["absent"]));
    create_waiting_pod(&server, "reads", reading("absent"));

    assert_eq!(
        wait_for_lines(&server, 3),
        [
            r#"Failed reads main Error: secret "absent" not found"#,
            r#"FailedMount mounts MountVolume.SetUp failed for volume "absent" : secret "absent" not found"#,
            "FailedScheduling stuck 0/1 nodes are available: pod has unbound immediate PersistentVolumeClaims.",
        ]
    );
}

#[test]
fn a_secret_that_arrives_in_time_is_not_blamed() {
    let server = start();
    let begin = tokio::time::Instant::now();
    create_waiting_pod(&server, "mounts", mounting(&["absent", "late"]));
    let reads = create_waiting_pod(&server, "reads", reading("late"));
    server.create(SECRETS, named("late"));
    server.until(&reads, |_, pod| pod["status"]["phase"] == "Running");
    let is_in_time = begin.elapsed() < Duration::from_secs(1);

    let lines = wait_for_lines(&server, 1);
    assert!(lines.iter().any(|line| line.contains("absent")), "{lines:?}");
    // On a stalled machine, the wait for the second Secret may really have lasted.
    assert!(!is_in_time || lines.len() == 1, "{lines:?}");
}

#[test]
fn a_wait_is_logged_when_its_pod_is_deleted_and_when_the_server_stops() {
    let running = start();
    let deleted = create_waiting_pod(&running, "deleted", selecting("none"));
    assert_eq!(running.delete(&deleted).0, 200);
    assert_eq!(wait_for_lines(&running, 1), [format!("FailedScheduling deleted {NO_NODE}")]);

    create_waiting_pod(&running, "left", reading("absent"));
    let folder = running.folder().to_owned();
    stop(running.server, Duration::from_secs(60));
    assert_eq!(lines(&folder)[1..], [r#"Failed left main Error: secret "absent" not found"#]);
}

/// Stops the server, and returns its lines about Events, and its whole log.
fn stop_and_read(running: Running) -> (Vec<String>, String) {
    let folder = running.folder().to_owned();
    stop(running.server, Duration::from_secs(60));
    (lines(&folder), std::fs::read_to_string(folder.join("stderr.log")).unwrap())
}

fn create_claim(server: &Running, name: &str, class: &str) {
    let mut claim = named(name);
    claim["spec"] = json!({ "accessModes": ["ReadWriteOnce"], "storageClassName": class,
        "resources": { "requests": { "storage": "1Gi" } } });
    server.create(CLAIMS, claim);
}

fn claiming(claim: &str) -> Value {
    let volume = json!({ "name": "data", "persistentVolumeClaim": { "claimName": claim } });
    json!({ "containers": [{ "name": "main", "image": "app" }], "volumes": [volume] })
}

#[test]
fn a_line_that_was_dropped_as_a_repetition_is_logged_at_the_stop() {
    let running = start();
    for name in ["first", "second"] {
        create_waiting_pod(&running, name, selecting(name));
    }
    create_waiting_pod(&running, "marker", reading("absent"));
    wait_for("the marker").until(|| lines(running.folder()), |it| it.len() >= 2);

    let (lines, _) = stop_and_read(running);
    assert_eq!(lines.last(), Some(&format!("FailedScheduling second {NO_NODE}")), "{lines:?}");
}

#[test]
#[ignore = "slow: waits for the end of the log's period"]
fn a_line_that_was_dropped_as_a_repetition_is_logged_in_the_next_period() {
    let server = start();
    for name in ["first", "second"] {
        create_waiting_pod(&server, name, selecting(name));
    }
    let expected = ["first", "second"].map(|name| format!("FailedScheduling {name} {NO_NODE}"));
    assert_eq!(wait_for_lines(&server, 2), expected);
}

#[test]
fn a_value_in_a_pods_reference_is_in_its_event_but_not_in_the_log() {
    let running = start();
    let mut with_secret = mounting(&["v"]);
    with_secret["volumes"][0]["secret"]["secretName"] = "hunter2!é".into();
    create_waiting_pod(&running, "secret", with_secret);
    create_waiting_pod(&running, "claim", claiming("hunter2!é"));
    running.until("/api/v1/events", |_, events| events.to_string().matches("hunter2").count() >= 2);

    let (mut lines, _) = stop_and_read(running);
    lines.sort();
    assert_eq!(
        lines,
        [
            r#"FailedMount secret MountVolume.SetUp failed for volume "v" : secret "<hidden>" not found"#,
            r#"FailedScheduling claim 0/1 nodes are available: persistentvolumeclaim "<hidden>" not found."#,
        ]
    );
}

#[test]
fn a_wait_for_the_simulated_provisioner_is_not_logged_but_its_failure_is() {
    for (controllers, expected) in [
        ("--controllers=*", "ProvisioningFailed"),
        ("--controllers=*,-provisioner", "FailedScheduling"),
    ] {
        let running = start_with(&[controllers]);
        let mut policy = named("standard");
        policy["spec"] = json!({ "matchConstraints": { "resourceRules": [{ "apiGroups": [""],
            "apiVersions": ["v1"], "operations": ["CREATE"], "resources": ["persistentvolumes"] }] },
            "validations": [{ "expression": "false" }] });
        let admission = "/apis/admissionregistration.k8s.io/v1";
        running.create(&format!("{admission}/validatingadmissionpolicies"), policy);
        let mut binding = named("standard");
        binding["spec"] = json!({ "policyName": "standard", "validationActions": ["Deny"] });
        running.create(&format!("{admission}/validatingadmissionpolicybindings"), binding);

        running.wait_for_status("/apis/storage.k8s.io/v1/storageclasses/standard", 200);
        create_claim(&running, "data", "standard");
        create_waiting_pod(&running, "a", claiming("data"));
        wait_for_lines(&running, 1);

        let (lines, _) = stop_and_read(running);
        assert!(lines.len() == 1 && lines[0].starts_with(expected), "{lines:?}");
    }
}

#[test]
fn the_stop_logs_each_claim_without_a_consumer_and_the_finalizer_that_holds_a_namespace() {
    let running = start_with(&["--controllers=*"]);
    let class = json!({ "metadata": { "name": "late" }, "provisioner": "example.com/disk",
        "volumeBindingMode": "WaitForFirstConsumer" });
    running.create("/apis/storage.k8s.io/v1/storageclasses", class);
    for name in ["unused-a", "unused-b", "used"] {
        create_claim(&running, name, "late");
    }
    let user = create_waiting_pod(&running, "user", claiming("used"));
    running.until(&user, |_, pod| pod["status"]["phase"] == "Running");

    for name in ["held", "freed"] {
        let namespace = format!("/api/v1/namespaces/{name}");
        running.create("/api/v1/namespaces", named(name));
        let metadata = json!({ "name": "a", "finalizers": [format!("example.com/{name}")] });
        running.create(&format!("{namespace}/configmaps"), json!({ "metadata": metadata }));
        assert_eq!(running.delete(&namespace).0, 200);
        running.until(&namespace, |_, it| it["status"].to_string().contains("example.com"));
    }

    // This wait begins last, so all have lasted once it is logged.
    create_waiting_pod(&running, "marker", reading("absent"));
    wait_for_lines(&running, 1);
    let release = json!({ "metadata": { "finalizers": null } });
    running.call_ok("PATCH", "/api/v1/namespaces/freed/configmaps/a", release);
    running.wait_for_status("/api/v1/namespaces/freed", 404);

    let (_, log) = stop_and_read(running);
    let values = |message: &str, field: &str| {
        let lines = log.lines().filter(|line| line.contains(message));
        Vec::from_iter(lines.map(|line| line.parse::<Value>().unwrap()[field].clone()))
    };
    assert_eq!(values("a claim is still Pending", "name"), ["unused-a", "unused-b"]);
    assert_eq!(values("a namespace is still Terminating", "finalizer"), ["example.com/held"]);
}

#[test]
fn a_line_about_a_container_names_it() {
    let server = start();
    let probe = json!({ "httpGet": { "port": "http" } });
    let spec = json!({ "containers": [
        { "name": "healthy", "image": "app" },
        { "name": "first", "image": "app", "readinessProbe": probe },
        { "name": "second", "image": "app", "readinessProbe": probe },
    ] });
    create_waiting_pod(&server, "a", spec);
    let event = json!({ "metadata": { "name": "e" }, "type": "Warning", "reason": "OfClient",
        "involvedObject": { "namespace": "default", "name": "b", "fieldPath": "spec.initContainers{é}" } });
    server.create("/api/v1/namespaces/default/events", event);

    let cause = r#"Readiness probe errored and resulted in unknown state: port "http" not found"#;
    let expected = [
        "OfClient b é".to_owned(),
        format!("Unhealthy a first {cause}"),
        format!("Unhealthy a second {cause}"),
    ];
    assert_eq!(wait_for_lines(&server, 3), expected);
}
