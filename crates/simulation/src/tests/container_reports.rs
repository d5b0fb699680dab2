//! The image ID, the mounts and the messages in a container's status, and the kubelet's Events.

use api::json::Fields;
use serde_json::{Value, json};

use super::ClusterModel;
use super::named_containers::start_spec;
use crate::Id;

fn spec(container: &Value) -> Value {
    let mut spec = json!({ "containers": [container] });
    spec["containers"][0].set("name", "main");
    spec["containers"][0].set_absent("image", "app:1");
    spec
}

impl ClusterModel {
    fn container(&self, pod: &Id) -> &Value {
        &self.status(pod)["containerStatuses"][0]
    }
}

#[test]
fn the_image_id_has_the_repository_and_a_digest() {
    let own = format!("sha256:{}", "ab".repeat(32));
    for (image, repository, digest) in [
        ("app:1".to_owned(), "app", None),
        ("example.com:5000/team/app".to_owned(), "example.com:5000/team/app", None),
        (format!("example.com:5000/app:1@{own}"), "example.com:5000/app", Some(&own)),
    ] {
        let (model, pod) = start_spec("", &spec(&json!({ "image": image })));
        let (start, found) = model.container(&pod).text("imageID").split_once('@').unwrap();
        assert_eq!(start, repository);
        let hash = found.strip_prefix("sha256:").unwrap();
        assert!(hash.len() == 64 && hash.bytes().all(|it| it.is_ascii_hexdigit()), "{hash}");
        assert!(digest.is_none_or(|own| own == found), "{found}");
    }
}

#[test]
fn the_image_id_follows_the_image_that_has_run() {
    let (mut model, pod) =
        start_spec("image-error if image~*:typo", &spec(&json!({ "image": "app:typo" })));
    assert_eq!(model.container(&pod)["imageID"], "");

    let [first, kept, second, third] = ["app:1", "app:typo", "app:2", "app:1"].map(|image| {
        model.set_container_image(&pod, "main", image);
        model.container(&pod).text("imageID").to_owned()
    });
    assert!(first.starts_with("app@") && second.starts_with("app@") && first != second);
    assert_eq!([kept, third], [first.clone(), first]);
}

#[test]
fn a_stored_or_hand_written_status_keeps_its_image_id_and_mounts() {
    let mounts = json!([{ "name": "a", "mountPath": "/a" }]);
    for image_id in ["", "by-hand"] {
        let (mut model, pod) = start_spec("", &spec(&json!({ "volumeMounts": mounts })));
        model.steer(&pod, "ready");
        model.edit(&pod, |pod| {
            pod["status"]["containerStatuses"][0].set("imageID", image_id);
            pod["status"]["containerStatuses"][0].take_member("volumeMounts");
        });
        let written = model.status(&pod).clone();
        model.settle(&|_| ());
        assert_eq!(*model.status(&pod), written);
    }
}

#[test]
fn the_status_lists_the_mounts_also_before_the_first_run() {
    let mounts = json!([
        { "name": "a", "mountPath": "/ä", "subPath": "x" },
        { "name": "b", "mountPath": "/b", "readOnly": true },
        { "name": "c", "mountPath": "/c", "readOnly": true, "recursiveReadOnly": "IfPossible" },
    ]);
    let expected = json!([
        { "name": "a", "mountPath": "/ä" },
        { "name": "b", "mountPath": "/b", "readOnly": true, "recursiveReadOnly": "Disabled" },
        { "name": "c", "mountPath": "/c", "readOnly": true, "recursiveReadOnly": "Enabled" },
    ]);
    for state in ["ready", "image-error", "exit 1"] {
        let (model, pod) = start_spec(state, &spec(&json!({ "volumeMounts": mounts })));
        assert_eq!(model.container(&pod)["volumeMounts"], expected, "{state}");
        model.assert_statuses_are_valid(&pod);
    }
}

#[test]
fn a_crash_loop_names_the_delay_the_container_and_the_pod() {
    let (mut model, pod) = start_spec("exit 1", &spec(&json!({})));
    model.wait(1_000_000);
    let uid = model.cluster.object(&pod).unwrap().uid();
    assert_eq!(
        model.container(&pod)["state"]["waiting"].text("message"),
        format!("back-off 5m0s restarting failed container=main pod=a_n({uid})")
    );
}

#[test]
fn a_failed_pull_has_normal_events() {
    let (model, _) = start_spec("image-error", &spec(&json!({})));
    assert_eq!(model.event_messages("Pulling"), ["kubelet: Pulling image \"app:1\""]);
    assert_eq!(model.event_messages("BackOff"), ["kubelet: Back-off pulling image \"app:1\""]);
}

#[test]
fn a_deadline_has_events() {
    let mut spec = spec(&json!({}));
    spec.set("activeDeadlineSeconds", 2);
    let (model, _) = start_spec("", &spec);
    let message = "kubelet: Pod was active on the node longer than the specified deadline";
    assert_eq!(model.event_messages("DeadlineExceeded"), [message]);
    assert_eq!(model.event_messages("Killing"), ["kubelet: Stopping container main"]);
}

#[test]
fn only_an_unready_container_with_a_readiness_or_startup_probe_is_unhealthy() {
    for (state, probe, failing) in [
        ("unready", "readinessProbe", Some("Readiness")),
        ("unready", "startupProbe", Some("Startup")),
        ("unready", "livenessProbe", None),
        ("ready", "readinessProbe", None),
    ] {
        let (model, _) =
            start_spec(state, &spec(&json!({ probe: { "tcpSocket": { "port": 80 } } })));
        let expected =
            failing.map(|it| format!("kubelet: {it} probe failed: the simulated state is unready"));
        assert_eq!(model.event_messages("Unhealthy"), expected.as_slice(), "{state} {probe}");
    }
}

#[test]
fn a_required_trust_bundle_or_certificate_is_not_simulated() {
    for (source, warnings) in [
        (json!({ "clusterTrustBundle": { "name": "a" } }), 1),
        (json!({ "clusterTrustBundle": { "name": "a", "optional": true } }), 0),
        (json!({ "podCertificate": { "signerName": "example.com/a" } }), 1),
    ] {
        let mut spec = spec(&json!({}));
        spec.set("volumes", json!([{ "name": "v", "projected": { "sources": [source] } }]));
        let (model, _) = start_spec("", &spec);
        assert_eq!(model.ready_pods(), 1);
        assert_eq!(model.event_messages("NotSimulated").len(), warnings, "{spec}");
    }
}
