//! Malformed images, and probes that name an unknown port.

use api::json::Fields;
use serde_json::{Value, json};

use super::ClusterModel;
use super::each_container::spec_with;
use super::named_containers::{spec, start_spec};
use crate::{Id, Resource};

const READY: &str = "Running: ready Completed ready ready";
const MAIN_IS_UNREADY: &str = "Running: ready Completed unready ready";
const MAIN_IS_REFUSED: &str = "Pending: ready Completed InvalidImageName ready";
const MALFORMED: &str = "Failed to apply default image tag \"app:\": \
    couldn't parse image name \"app:\": invalid reference format";

fn start_checked(rules: &str, spec: &Value) -> (ClusterModel, Id) {
    let mut model = ClusterModel::new(1);
    model.journal = Some(Vec::new());
    model.cluster.rules = rules.parse().unwrap();
    model.cluster.finds_spec_errors = true;
    let id = model.add(Resource::Pod, "a", spec);
    model.wait(4000);
    model.assert_statuses_are_valid(&id);
    (model, id)
}

/// The usual spec, in which one container has a probe, and only `main` declares the port `web`.
fn probing(container: &str, field: &str, probe: &Value) -> Value {
    let mut spec = spec_with("Always", field, &json!({ container: probe }));
    spec["containers"][0].set("ports", json!([{ "name": "web", "containerPort": 80 }]));
    spec
}

fn get(port: impl Into<Value>) -> Value {
    json!({ "httpGet": { "port": port.into() } })
}

#[test]
fn a_malformed_image_waits_in_any_state_until_it_is_corrected() {
    for (container, expected) in [
        ("main", MAIN_IS_REFUSED),
        ("init-db", "Pending: ready InvalidImageName PodInitializing PodInitializing"),
        ("proxy", "Pending: InvalidImageName PodInitializing PodInitializing PodInitializing"),
    ] {
        for rules in ["", "ready", "image-error if image~*:", "ready for 1s then ready"] {
            let spec = spec_with("Always", "image", &json!({ container: "app:" }));
            let (mut model, id) = start_checked(rules, &spec);
            assert_eq!(model.pod_summary(&id), expected, "{rules}");
            assert_eq!(model.event_messages("InspectFailed"), [format!("kubelet: {MALFORMED}")]);
            assert_eq!(model.event_messages("Failed"), ["kubelet: Error: InvalidImageName"]);

            model.set_container_image(&id, container, "app:2");
            assert_eq!(model.pod_summary(&id), READY, "{container}, {rules}");
            assert_eq!(model.restart_counts(&id), [0; 4]);
        }
    }
}

#[test]
fn a_job_with_a_malformed_image_neither_succeeds_nor_fails() {
    let spec =
        json!({ "restartPolicy": "Never", "containers": [{ "name": "a", "image": "app:" }] });
    let (mut model, id) = start_checked("", &spec);
    model.steer(&id, "exit 1");
    assert_eq!(model.pod_summary(&id), "Pending: InvalidImageName");
    assert_eq!(model.status(&id)["containerStatuses"][0]["state"]["waiting"]["message"], MALFORMED);
}

#[test]
fn a_malformed_new_image_stops_a_running_container() {
    for last in ["app:1", "app:2"] {
        let (mut model, id) = start_checked("", &spec("Always"));
        for image in ["app:", "app:é"] {
            model.set_container_image(&id, "main", image);
            assert_eq!(model.pod_summary(&id), "Running: ready Completed InvalidImageName ready");
            let main = &model.status(&id)["containerStatuses"][0];
            assert_eq!(main["image"], "app:1");
            assert!(main["state"]["waiting"].text("message").contains(&format!("\"{image}\"")));
        }
        assert_eq!(model.event_messages("Killing").len(), 1);

        model.set_container_image(&id, "main", last);
        assert_eq!(model.pod_summary(&id), READY);
        assert_eq!(model.restart_counts(&id), [0, 0, 1, 0]);
        model.assert_statuses_are_valid(&id);
    }
}

#[test]
fn an_ephemeral_container_with_a_malformed_image_never_runs() {
    let mut spec = spec("Never");
    spec.set("ephemeralContainers", json!([{ "name": "debug", "image": "app:" }]));
    let (model, id) = start_checked("", &spec);
    assert_eq!(model.status(&id)["phase"], "Succeeded");
    let debug = &model.status(&id)["ephemeralContainerStatuses"][0];
    assert_eq!(debug["state"]["waiting"]["message"], MALFORMED);
    assert_eq!(model.event_messages("InspectFailed").len(), 1);
}

#[test]
fn a_readiness_or_startup_probe_needs_its_port_in_its_own_container() {
    let connect = json!({ "tcpSocket": { "port": "http" } });
    for (container, field, probe, expected) in [
        ("main", "readinessProbe", get("web"), READY),
        ("main", "readinessProbe", get(81), READY),
        ("main", "livenessProbe", get("http"), READY),
        ("main", "readinessProbe", get("http"), MAIN_IS_UNREADY),
        ("main", "startupProbe", connect, MAIN_IS_UNREADY),
        ("helper", "readinessProbe", get("web"), "Running: ready Completed ready unready"),
        ("proxy", "readinessProbe", get("web"), "Running: unready Completed ready ready"),
        (
            "proxy",
            "startupProbe",
            get("web"),
            "Pending: unready PodInitializing PodInitializing PodInitializing",
        ),
    ] {
        let (mut model, id) = start_checked("", &probing(container, field, &probe));
        assert_eq!(model.pod_summary(&id), expected, "{container} {field}");
        assert_eq!(model.event_messages("Unhealthy").len(), usize::from(expected != READY));

        model.steer(&id, "ready");
        model.settle(&|_| ());
        assert_eq!(model.pod_summary(&id), expected, "later, {container} {field}");
        assert_eq!(model.restart_counts(&id), [0; 4]);
    }
}

#[test]
fn a_broken_probe_outlasts_a_crash_and_a_new_image() {
    for (field, name, is_started) in
        [("readinessProbe", "Readiness", true), ("startupProbe", "Startup", false)]
    {
        let (mut model, id) = start_checked("", &probing("main", field, &get("http")));
        model.set_container_image(&id, "main", "app:2");
        assert_eq!(model.pod_summary(&id), MAIN_IS_UNREADY);
        model.steer(&id, "exit 1 in main");
        model.steer(&id, "ready");

        assert_eq!(model.pod_summary(&id), MAIN_IS_UNREADY);
        assert_eq!(model.status(&id)["containerStatuses"][0]["started"], is_started);
        let expected = format!(
            "kubelet: {name} probe errored and resulted in unknown state: port \"http\" not found"
        );
        assert_eq!(model.event_messages("Unhealthy"), [expected]);
    }
}

#[test]
fn a_broken_probe_does_not_keep_a_job_from_completing() {
    let spec = spec_with("Never", "readinessProbe", &json!({ "main": get("http") }));
    let (model, id) = start_checked("", &spec);
    assert_eq!(model.status(&id)["phase"], "Succeeded");
}

#[test]
fn a_container_that_has_run_is_spared_in_every_later_state() {
    let mut spec = probing("main", "startupProbe", &get("http"));
    spec["containers"][1].set("image", "app:");
    let (mut model, id) = start_spec("", &spec);
    assert_eq!(model.pod_summary(&id), READY);

    model.cluster.finds_spec_errors = true;
    for state in ["unready", "exit 1"] {
        model.steer(&id, state);
        model.steer(&id, "ready");
        assert_eq!(model.pod_summary(&id), READY, "{state}");
    }
}
