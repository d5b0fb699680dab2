//! The objects of the workload.

use serde_json::{Value, json};

use super::protobuf::Message;
use super::{Encoding, Size};

pub(super) const NAMESPACES: usize = 50;

/// How many pods share a value of the label `app`.
const REPLICAS: usize = 10;

/// Occurs once in each pod, in either encoding, so that pods can be counted without decoding them.
pub(super) const POD_MARK: &str = "example.test/store/web:";

const CONTAINERS: [(&str, u16); 2] = [("web", 8080), ("proxy", 9090)];
const ARGS: [&str; 2] = ["--config=/etc/store", "--verbosity=2"];
const ENV: [(&str, &str); 2] = [("STAGE", "production"), ("ZONE", "west-1")];

/// A bound pod with two containers: about 5 kB of JSON with its defaults and managedFields.
#[derive(Debug, Clone, Copy)]
pub(super) struct Pod {
    number: usize,
    pub(super) node: usize,
    pub(super) app: usize,
}

impl Pod {
    pub(super) fn new(number: usize, size: Size) -> Self {
        Self { number, node: number % size.nodes, app: number % Self::apps(size) }
    }

    /// How many values the label `app` has.
    pub(super) fn apps(size: Size) -> usize {
        size.pods.div_ceil(REPLICAS)
    }

    pub(super) fn collection(self) -> String {
        format!("/api/v1/namespaces/team-{}/pods", self.number % NAMESPACES)
    }

    pub(super) fn path(self) -> String {
        format!("{}/pod-{}", self.collection(), self.number)
    }

    pub(super) fn body(self, encoding: Encoding) -> Vec<u8> {
        let name = format!("pod-{}", self.number);
        let app = format!("app-{}", self.app);
        let node = format!("node-{}", self.node);
        match encoding {
            Encoding::Json => json_pod(&name, &app, &node).to_string().into_bytes(),
            Encoding::Protobuf => protobuf_pod(&name, &app, &node).into_body("v1", "Pod"),
        }
    }
}

pub(super) fn pods_of_node(node: usize) -> String {
    format!("/api/v1/pods?fieldSelector=spec.nodeName%3Dnode-{node}")
}

/// The path and query for the pods with one value of the label `app`.
pub(super) fn pods_of_app(app: usize) -> String {
    format!("/api/v1/pods?labelSelector=app%3Dapp-{app}")
}

pub(super) fn image(container: &str) -> String {
    format!("example.test/store/{container}:2.4.1")
}

fn json_pod(name: &str, app: &str, node: &str) -> Value {
    json!({
        "apiVersion": "v1",
        "kind": "Pod",
        "metadata": { "name": name, "labels": { "app": app, "tier": "web" } },
        "spec": {
            "nodeName": node,
            "containers": CONTAINERS.map(|(name, port)| json_container(name, port)),
            "volumes": [{ "name": "config", "configMap": { "name": "store" } }],
        },
    })
}

pub(super) fn json_container(name: &str, port: u16) -> Value {
    let [stage, zone] = ENV.map(|(name, value)| json!({ "name": name, "value": value }));
    let own_name = json!({ "fieldRef": { "fieldPath": "metadata.name" } });
    json!({
        "name": name,
        "image": image(name),
        "args": ARGS,
        "ports": [{ "name": name, "containerPort": port }],
        "env": [stage, zone, { "name": "POD", "valueFrom": own_name }],
        "resources": {
            "limits": { "memory": "256Mi" },
            "requests": { "cpu": "100m", "memory": "128Mi" },
        },
        "volumeMounts": [{ "name": "config", "mountPath": "/etc/store" }],
        "readinessProbe": { "httpGet": { "path": "/ready", "port": port } },
        "securityContext": {
            "capabilities": { "drop": ["ALL"] },
            "runAsNonRoot": true,
            "allowPrivilegeEscalation": false,
        },
    })
}

/// A map entry, or any message whose first two fields are a name and a value.
fn pair(name: &str, value: impl AsRef<[u8]>) -> Message {
    Message::of(1, name).with(2, value)
}

/// The protobuf encoding of [`json_pod`]. The workload checks that the two are equivalent.
fn protobuf_pod(name: &str, app: &str, node: &str) -> Message {
    let metadata = Message::of(1, name).with(11, pair("app", app)).with(11, pair("tier", "web"));
    let config_map = Message::of(19, Message::of(1, Message::of(1, "store")));
    let mut spec = Message::of(1, pair("config", config_map));
    for (name, port) in CONTAINERS {
        spec = spec.with(2, protobuf_container(name, port));
    }
    Message::of(1, metadata).with(2, spec.with(10, node))
}

fn protobuf_container(name: &str, port: u16) -> Message {
    let [stage, zone] = ENV.map(|(name, value)| pair(name, value));
    let own_name = Message::of(1, Message::of(2, "metadata.name"));
    let quantity = |resource, quantity| pair(resource, Message::of(1, quantity));
    let resources = Message::of(1, quantity("memory", "256Mi"))
        .with(2, quantity("cpu", "100m"))
        .with(2, quantity("memory", "128Mi"));
    let http_get = pair("/ready", Message::default().number(2, port));
    let security_context = Message::of(1, Message::of(2, "ALL")).number(5, true).number(7, false);
    pair(name, image(name))
        .with(4, ARGS[0])
        .with(4, ARGS[1])
        .with(6, Message::of(1, name).number(3, port))
        .with(7, stage)
        .with(7, zone)
        .with(7, Message::of(1, "POD").with(3, own_name))
        .with(8, resources)
        .with(9, Message::of(1, "config").with(3, "/etc/store"))
        .with(11, Message::of(1, Message::of(2, http_get)))
        .with(15, security_context)
}

/// A status patch like a kubelet's (strategic merge). With a new `message` it is never a no-op.
pub(super) fn status_patch(message: &str) -> Value {
    let ready = json!({ "type": "Ready", "status": "True", "message": message });
    json!({ "status": { "phase": "Running", "conditions": [ready] } })
}

/// A CRD with defaults, a pattern, a list map and CEL rules.
pub(super) fn crd() -> Value {
    let backend = json!({
        "type": "object",
        "required": ["name"],
        "x-kubernetes-validations": [{ "rule": "self.prefix.startsWith('/')" }],
        "properties": {
            "name": { "type": "string", "maxLength": 63, "pattern": "^[a-z0-9-]+$" },
            "prefix": { "type": "string", "maxLength": 256 },
            "weight": { "type": "integer", "default": 1 },
        },
    });

    let spec = json!({
        "type": "object",
        "x-kubernetes-validations": [{ "rule": "self.minReplicas <= self.maxReplicas" }],
        "properties": {
            "minReplicas": { "type": "integer", "default": 1 },
            "maxReplicas": { "type": "integer" },
            "backends": {
                "type": "array",
                "maxItems": 32,
                "x-kubernetes-list-type": "map",
                "x-kubernetes-list-map-keys": ["name"],
                "items": backend,
            },
        },
    });

    let properties = json!({ "spec": spec, "status": status_schema() });
    let schema = json!({ "type": "object", "properties": properties });
    json!({
        "apiVersion": "apiextensions.k8s.io/v1",
        "kind": "CustomResourceDefinition",
        "metadata": { "name": "sites.example.test" },
        "spec": {
            "group": "example.test",
            "scope": "Namespaced",
            "names": { "plural": "sites", "kind": "Site" },
            "versions": [{
                "name": "v1",
                "served": true,
                "storage": true,
                "subresources": { "status": {} },
                "schema": { "openAPIV3Schema": schema },
            }],
        },
    })
}

fn status_schema() -> Value {
    let condition = json!({
        "type": "object",
        "required": ["type", "status", "reason", "lastTransitionTime"],
        "properties": {
            "type": { "type": "string", "maxLength": 316 },
            "status": { "type": "string", "enum": ["True", "False", "Unknown"] },
            "reason": { "type": "string", "pattern": "^[A-Za-z]+$" },
            "message": { "type": "string" },
            "lastTransitionTime": { "type": "string", "format": "date-time" },
        },
    });
    let conditions = json!({
        "type": "array",
        "x-kubernetes-list-type": "map",
        "x-kubernetes-list-map-keys": ["type"],
        "items": condition,
    });
    let properties = json!({ "replicas": { "type": "integer" }, "conditions": conditions });
    json!({ "type": "object", "properties": properties })
}

/// The path and the body of an operator's status update, which sends back the whole Site.
pub(super) fn site_with_status(mut site: Value, replicas: usize) -> (String, Value) {
    let ready = json!({
        "type": "Ready",
        "status": "True",
        "reason": "Reconciled",
        "message": format!("{replicas} replicas are ready"),
        "lastTransitionTime": "2026-01-01T00:00:00Z",
    });
    site["status"] = json!({ "replicas": replicas, "conditions": [ready] });
    let [namespace, name] =
        ["namespace", "name"].map(|field| site["metadata"][field].as_str().unwrap_or_default());
    (format!("/apis/example.test/v1/namespaces/{namespace}/sites/{name}/status"), site)
}

/// The path and the content of a custom resource of [`crd`].
pub(super) fn site(number: usize, max_replicas: usize) -> (String, Value) {
    let name = format!("site-{number}");
    let path =
        format!("/apis/example.test/v1/namespaces/team-{}/sites/{name}", number % NAMESPACES);
    let backend = |n| json!({ "name": format!("backend-{n}"), "prefix": format!("/store/{n}") });
    let backends: Vec<_> = (0..10).map(backend).collect();
    let site = json!({
        "apiVersion": "example.test/v1",
        "kind": "Site",
        "metadata": { "name": name },
        "spec": { "maxReplicas": max_replicas, "backends": backends },
    });
    (path, site)
}
