//! The objects that the shapes read and write.

use base64::Engine as _;
use serde_json::{Map, Value, json};

use super::session::unique_marker;
use crate::rng::SeededRng;

/// Pods are spread over this many nodes, Secrets over as many Helm releases, and events over as
/// many pods.
pub(super) const GROUPS: usize = 10;

const TIME: &str = "2026-01-01T00:00:00Z";

/// The name of a stored object. Responses are checked by counting these names.
pub(super) fn name(number: usize) -> String {
    format!("item-{number:07}")
}

fn variables() -> Vec<Value> {
    (0..40).map(|number| json!({ "name": format!("V{number}"), "value": "x".repeat(20) })).collect()
}

pub(super) fn pod_spec() -> Value {
    json!({ "containers": [{ "name": "web", "image": "example.test/web:1", "env": variables() }] })
}

pub(super) fn pod(number: usize) -> Value {
    let mut spec = pod_spec();
    spec["nodeName"] = json!(format!("node-{}", number % GROUPS));
    let labels = json!({ "sixth": (number % 6).to_string() });
    json!({ "metadata": { "name": name(number), "labels": labels }, "spec": spec })
}

/// The patch with which a kubelet reports a running pod.
pub(super) fn running(message: &str) -> Value {
    let conditions = ["Initialized", "Ready", "ContainersReady", "PodScheduled"]
        .map(|kind| json!({ "type": kind, "status": "True", "lastTransitionTime": TIME }));
    let container = json!({
        "name": "web", "image": "example.test/web:1", "imageID": "example.test/web@sha256:0",
        "ready": true, "restartCount": 0, "state": { "running": { "startedAt": TIME } },
    });
    json!({ "status": {
        "phase": "Running", "message": message, "podIP": "10.1.0.1", "startTime": TIME,
        "conditions": conditions, "containerStatuses": [container],
    } })
}

pub(super) fn deployment(name: &str) -> Value {
    let labels = json!({ "app": "web" });
    let metadata = json!({ "labels": labels, "annotations": { "restarted": unique_marker() } });
    json!({
        "apiVersion": "apps/v1",
        "kind": "Deployment",
        "metadata": { "name": name },
        "spec": {
            "selector": { "matchLabels": labels },
            "template": { "metadata": metadata, "spec": pod_spec() },
        },
    })
}

pub(super) fn node(number: usize) -> Value {
    let image = |number| json!({ "names": [format!("example.test/image-{number}@sha256:{number:064}")], "sizeBytes": 1 });
    let resources = json!({ "cpu": "8", "memory": "32Gi", "pods": "110" });
    json!({
        "metadata": { "name": name(number) },
        "status": {
            "capacity": resources,
            "conditions": [{ "type": "Ready", "status": "True", "lastHeartbeatTime": TIME }],
            "images": (0..50).map(image).collect::<Vec<_>>(),
        },
    })
}

pub(super) fn event(name: &str, namespace: &str, number: usize) -> Value {
    let pod = format!("pod-{}", number % GROUPS);
    json!({
        "metadata": { "name": name },
        "involvedObject": { "kind": "Pod", "namespace": namespace, "name": pod },
        "type": "Normal", "reason": "Started", "message": "Started container web",
        "source": { "component": "kubelet" },
        "count": 1, "firstTimestamp": TIME, "lastTimestamp": TIME,
    })
}

/// A Secret like a Helm release. Random bytes in base64 stand for the compressed release.
pub(super) fn secret(number: usize, bytes: usize) -> Value {
    let mut random = SeededRng::new(number as u64);
    let words = std::iter::repeat_with(|| random.below(u64::MAX).to_le_bytes());
    let data: Vec<u8> = words.flatten().take(bytes / 4 * 3).collect();
    let release = format!("release-{}", number % GROUPS);
    let labels = json!({ "owner": "helm", "name": release, "turn": unique_marker() });
    json!({
        "metadata": { "name": name(number), "labels": labels },
        "stringData": { "release": base64::engine::general_purpose::STANDARD.encode(data) },
    })
}

pub(super) fn lease(name: &str) -> Value {
    let spec = json!({ "holderIdentity": unique_marker(), "leaseDurationSeconds": 15 });
    json!({ "metadata": { "name": name }, "spec": spec })
}

/// A custom resource of ordinary size.
pub(super) fn widget(name: &str) -> Value {
    json!({
        "apiVersion": "example.test/v1",
        "kind": "Widget",
        "metadata": { "name": name },
        "spec": { "size": 3, "items": variables() },
    })
}

/// The findings of a vulnerability scanner's report as JSON text, about 90 bytes for each.
pub(super) fn findings(count: usize) -> String {
    let finding = |number| {
        format!(
            r#"{{"id":"F-{number}","pkg":"libx","level":"LOW","score":3,"links":["a","b"],"fix":{{"v":"1.2"}}}}"#
        )
    };
    format!("[{}]", (0..count).map(finding).collect::<Vec<_>>().join(","))
}

/// A large custom resource as JSON text, which is cheaper for the client than a `Value`.
pub(super) fn report(name: &str, findings: &str) -> String {
    let head = r#""apiVersion":"example.test/v1","kind":"Report""#;
    let report =
        format!(r#"{{"scan":"{}","items":{findings}}}"#, unique_marker().replace("turn", "scan"));
    format!(r#"{{{head},"metadata":{{"name":"{name}"}},"report":{report}}}"#)
}

/// A custom resource whose CEL rule compares each of its hosts with all others.
pub(super) fn route(name: &str, hosts: usize) -> Value {
    let hosts: Vec<_> =
        (1..hosts).map(|number| format!("host-{number}")).chain([unique_marker()]).collect();
    json!({
        "apiVersion": "example.test/v1",
        "kind": "Route",
        "metadata": { "name": name },
        "spec": { "hosts": hosts },
    })
}

/// The maximum number of hosts in a [`route`].
pub(super) const HOSTS_MAX: usize = 250;

/// The CRDs of [`widget`], [`report`] and [`route`].
pub(super) fn definitions() -> [Value; 3] {
    let text = json!({ "type": "string" });
    let items =
        json!({ "type": "array", "items": object(&json!({ "name": text, "value": text })) });
    let widget = with_spec(&json!({ "size": { "type": "integer" }, "items": items }));
    let report = json!({ "type": "object", "x-kubernetes-preserve-unknown-fields": true });
    let hosts = json!({
        "type": "array",
        "maxItems": HOSTS_MAX,
        "items": { "type": "string", "maxLength": 20 },
        "x-kubernetes-validations": [{ "rule": "self.all(a, self.exists_one(b, a == b))" }],
    });
    [
        definition("widgets", "Widget", &widget, ".spec.size"),
        definition("reports", "Report", &report, ".report.items[0].score"),
        definition(
            "routes",
            "Route",
            &with_spec(&json!({ "hosts": hosts })),
            ".metadata.generation",
        ),
    ]
}

/// An operator's CRD, with many described fields.
pub(super) fn large_definition(plural: &str, fields: usize) -> Value {
    let field = |number| {
        let description = format!("Setting {number} of the operator, which has a default value.");
        (format!("field{number}"), json!({ "type": "string", "description": description }))
    };
    let mut schema = with_spec(&(0..fields).map(field).collect::<Map<_, _>>().into());
    schema["description"] = json!(unique_marker());
    let kind = format!("Kind{}", plural.replace('-', ""));
    let mut definition = definition(plural, &kind, &schema, ".metadata.generation");
    if let Some(versions) = definition["spec"]["versions"].as_array_mut() {
        versions.truncate(1);
    }
    definition
}

fn object(properties: &Value) -> Value {
    json!({ "type": "object", "properties": properties })
}

fn with_spec(properties: &Value) -> Value {
    object(&json!({ "spec": object(properties) }))
}

/// A CRD with one printer column. Its storage version is v1, and it also serves v2.
pub(super) fn definition(plural: &str, kind: &str, schema: &Value, column: &str) -> Value {
    let version = |name| {
        json!({
            "name": name,
            "served": true,
            "storage": name == "v1",
            "schema": { "openAPIV3Schema": schema },
            "additionalPrinterColumns": [{ "name": "Size", "type": "integer", "jsonPath": column }],
        })
    };
    json!({
        "apiVersion": "apiextensions.k8s.io/v1",
        "kind": "CustomResourceDefinition",
        "metadata": { "name": format!("{plural}.example.test") },
        "spec": {
            "group": "example.test",
            "scope": "Namespaced",
            "names": { "plural": plural, "kind": kind },
            "versions": [version("v1"), version("v2")],
        },
    })
}
