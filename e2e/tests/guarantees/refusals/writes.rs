//! Valid writes. They cover the verbs that write, many subresources, and kinds whose writes change
//! other objects.

use e2e::case::Call;
use serde_json::{Value, json};

use super::fixtures::Fixture::{self, *};
use super::fixtures::*;
use crate::support::{CRDS, json_call, named, usual_call};

/// A request that succeeds and changes an object.
pub(super) struct ValidWrite {
    pub(super) name: &'static str,
    pub(super) fixtures: &'static [Fixture],
    pub(super) call: Call,
    pub(super) status: u16,
}

pub(super) const QUOTA: Fixture = Quota("a", 9);

/// A request for the object `a` of a collection.
pub(super) fn call(method: &str, collection: &str, subresource: &str, body: Value) -> Call {
    usual_call(method, &format!("{collection}/a{subresource}"), body)
}

pub(super) fn patch(format: &str, collection: &str, rest: &str, body: Value) -> Call {
    json_call("PATCH", format!("{collection}/a{rest}"), body)
        .with_header("Content-Type", &format!("application/{format}"))
}

pub(super) fn apply(collection: &str, subresource: &str, body: Value) -> Call {
    patch(
        "apply-patch+yaml",
        collection,
        &format!("{subresource}?force=true&fieldManager=test"),
        body,
    )
}

pub(super) fn resize() -> Call {
    let container = json!({ "name": "a", "resources": { "requests": { "cpu": "2" } } });
    patch(
        "strategic-merge-patch+json",
        PODS,
        "/resize",
        json!({ "spec": { "containers": [container] } }),
    )
}

#[rustfmt::skip]
pub(super) fn rows() -> Vec<ValidWrite> {
    let row = |name, fixtures, call, status| ValidWrite { name, fixtures, call, status };
    let create = |path: &str, object| json_call("POST", path, object);
    let delete = |path: &str| json_call("DELETE", path, json!({}));
    let delete_with = |collection, options| call("DELETE", collection, "", options);
    let data = || json!({ "data": { "key": "new" } });
    let replicas = |part: &str| json!({ part: { "replicas": 2 } });
    let node_port = |port: u16| json!({ "type": "NodePort", "ports": [{ "port": 80, "nodePort": port }] });
    // No other Service gets this ClusterIP: as in Kubernetes, automatic allocation avoids the start
    // of the range.
    let mut fixed_address = node_port(30001);
    fixed_address["clusterIP"] = json!("10.0.0.9");
    let external = json!({ "spec": { "type": "ExternalName", "externalName": "example.com" } });
    let debugger = json!({ "spec": { "ephemeralContainers": [{ "name": "b", "image": "b" }] } });
    let approval = json!({ "status": { "conditions": [{ "type": "Approved", "status": "True" }] } });
    let mut with_status = deployment();
    with_status["status"] = json!({ "replicas": 2 });
    vec![
        row("create", &[QUOTA], create(CONFIG_MAPS, config_map("new")), 201),
        row("create with generateName", &[QUOTA], create(CONFIG_MAPS, json!({ "metadata": { "generateName": "a" } })), 201),
        row("create by apply", &[QUOTA], apply(CONFIG_MAPS, "", config_map("new")), 201),
        row("create by update", &[], call("PUT", LEASES, "", named("a")), 201),
        row("update", &[ConfigMap], call("PUT", CONFIG_MAPS, "", config_map("new")), 200),
        row("merge patch", &[ConfigMap], call("PATCH", CONFIG_MAPS, "", data()), 200),
        row("strategic patch", &[ConfigMap], patch("strategic-merge-patch+json", CONFIG_MAPS, "", data()), 200),
        row("JSON patch", &[ConfigMap], patch("json-patch+json", CONFIG_MAPS, "", json!([{ "op": "remove", "path": "/data" }])), 200),
        row("apply", &[ConfigMap], apply(CONFIG_MAPS, "", config_map("new")), 200),
        row("delete", &[ConfigMap], delete_with(CONFIG_MAPS, json!({})), 200),
        row("delete in the foreground", &[ConfigMap], delete_with(CONFIG_MAPS, json!({ "propagationPolicy": "Foreground" })), 200),
        row("delete with the last finalizer", &[OrphaningConfigMap], delete_with(CONFIG_MAPS, json!({ "propagationPolicy": "Background" })), 200),
        row("deletecollection", &[ThreeConfigMaps], delete(CONFIG_MAPS), 200),
        row("remove the last finalizer", &[TerminatingConfigMap], call("PATCH", CONFIG_MAPS, "", json!({ "metadata": { "finalizers": null } })), 200),

        row("update a status", &[Deployment], call("PUT", DEPLOYMENTS, "/status", with_status), 200),
        row("update a scale", &[Deployment], call("PUT", DEPLOYMENTS, "/scale", scale(2)), 200),
        row("patch a scale", &[Deployment], call("PATCH", DEPLOYMENTS, "/scale", replicas("spec")), 200),
        row("apply a scale", &[Deployment], apply(DEPLOYMENTS, "/scale", scale(2)), 200),

        row("create a pod", &[QUOTA], create(PODS, pod(json!({}))), 201),
        row("patch a pod's status", &[RunningPod], call("PATCH", PODS, "/status", json!({ "status": { "phase": "Failed" } })), 200),
        row("resize a pod", &[UnscheduledPod, QUOTA], resize(), 200),
        row("add an ephemeral container", &[RunningPod], call("PATCH", PODS, "/ephemeralcontainers", debugger), 200),
        row("bind a pod", &[UnscheduledPod], call("POST", PODS, "/binding", node_binding()), 201),
        row("create a Binding", &[UnscheduledPod], create(&format!("{OWN_NAMESPACE}/bindings"), node_binding()), 201),
        row("delete an unscheduled pod", &[UnscheduledPod], delete_with(PODS, json!({})), 200),
        row("delete a running pod", &[RunningPod], delete_with(PODS, json!({})), 200),
        row("shorten a grace period", &[TerminatingPod], delete_with(PODS, json!({ "gracePeriodSeconds": 5 })), 200),
        row("evict an unscheduled pod", &[UnscheduledPod], eviction(&json!({})), 201),
        row("evict a running pod", &[RunningPod], eviction(&json!({})), 201),

        row("create a Service", &[QUOTA], create(SERVICES, service(fixed_address)), 201),
        row("give a Service a node port", &[Service, QUOTA], call("PUT", SERVICES, "", service(node_port(30002))), 200),
        row("take a Service's address", &[Service], call("PATCH", SERVICES, "", external), 200),
        row("delete a Service", &[Service], delete_with(SERVICES, json!({})), 200),

        row("approve a certificate", &[SigningRequest], usual_call("PATCH", &format!("{SIGNING_REQUESTS}/{NAMESPACE}/approval"), approval), 200),
        row("delete a namespace", &[ConfigMap], delete(OWN_NAMESPACE), 200),
        row("finalize a namespace", &[], json_call("PUT", format!("{OWN_NAMESPACE}/finalize"), named(NAMESPACE)), 200),

        row("create a custom resource", &[QUOTA], create(WIDGETS, widget(1)), 201),
        row("patch a custom resource", &[Widget], call("PATCH", WIDGETS, "", replicas("spec")), 200),
        row("apply a custom resource", &[Widget], apply(WIDGETS, "", widget(2)), 200),
        row("patch a custom status", &[Widget], call("PATCH", WIDGETS, "/status", replicas("status")), 200),
        row("patch a custom scale", &[Widget], call("PATCH", WIDGETS, "/scale", replicas("spec")), 200),
        row("orphan a custom resource's dependents", &[Widget], delete_with(WIDGETS, json!({ "propagationPolicy": "Orphan" })), 200),
        row("delete all custom resources", &[Widget], delete(WIDGETS), 200),
        // This row must be last, because the server then deletes all Widgets.
        row("delete a CRD", &[Widget], delete(&format!("{CRDS}/widgets.example.com")), 200),
    ]
}
