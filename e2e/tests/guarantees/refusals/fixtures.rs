//! The objects that exist before a row's request. Apart from the row's own namespace, they are
//! named `a`, unless a comment says otherwise.

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use e2e::case::Call;
use serde_json::{Value, json};

use crate::support::{crd, crd_version, json_call, named, usual_call};

/// A placeholder in paths and bodies for the name of the row's own namespace. The underscore
/// ensures that it cannot occur in the base64 of a random key.
pub(super) const NAMESPACE: &str = "ROW_NS";
pub(super) const OWN_NAMESPACE: &str = "/api/v1/namespaces/ROW_NS";
pub(super) const CONFIG_MAPS: &str = "/api/v1/namespaces/ROW_NS/configmaps";
pub(super) const PODS: &str = "/api/v1/namespaces/ROW_NS/pods";
pub(super) const SERVICES: &str = "/api/v1/namespaces/ROW_NS/services";
pub(super) const ACCOUNTS: &str = "/api/v1/namespaces/ROW_NS/serviceaccounts";
pub(super) const DEPLOYMENTS: &str = "/apis/apps/v1/namespaces/ROW_NS/deployments";
pub(super) const LEASES: &str = "/apis/coordination.k8s.io/v1/namespaces/ROW_NS/leases";
pub(super) const ROLES: &str = "/apis/rbac.authorization.k8s.io/v1/namespaces/ROW_NS/roles";
pub(super) const BINDINGS: &str =
    "/apis/rbac.authorization.k8s.io/v1/namespaces/ROW_NS/rolebindings";
pub(super) const WIDGETS: &str = "/apis/example.com/v1/namespaces/ROW_NS/widgets";
pub(super) const SIGNING_REQUESTS: &str = "/apis/certificates.k8s.io/v1/certificatesigningrequests";
const QUOTAS: &str = "/api/v1/namespaces/ROW_NS/resourcequotas";
const BUDGETS: &str = "/apis/policy/v1/namespaces/ROW_NS/poddisruptionbudgets";

/// The collections that are compared before and after a request, so that a failure can name the
/// changed object. Other changes are only detected through the store's revision.
pub(super) const COLLECTIONS: [&str; 6] =
    [CONFIG_MAPS, PODS, SERVICES, QUOTAS, BUDGETS, "/apis/networking.k8s.io/v1/ipaddresses"];

#[derive(Debug, Clone, Copy)]
pub(super) enum Fixture {
    ConfigMap,
    /// The ConfigMaps `a`, `b` and `c`.
    ThreeConfigMaps,
    ImmutableConfigMap,
    /// A ConfigMap with the finalizer `orphan`, which a delete with `Background` propagation
    /// removes.
    OrphaningConfigMap,
    /// A ConfigMap whose deletion is blocked by a finalizer.
    TerminatingConfigMap,
    TerminatingNamespace,
    UnscheduledPod,
    GatedPod,
    RunningPod,
    UnreadyPod,
    TerminatingPod,
    /// A PodDisruptionBudget for all pods, with its name and the disruptions that it allows.
    Budget(&'static str, i32),
    /// A ResourceQuota, with its name and the limit that it sets on each resource that it counts.
    Quota(&'static str, u32),
    Service,
    ServiceAccount,
    Deployment,
    Widget,
    /// A CertificateSigningRequest that is named after the row's namespace.
    SigningRequest,
    /// The user `alice` may use this verb on all resources of the namespace.
    AliceMay(&'static str),
}

impl Fixture {
    pub(super) fn calls(self) -> Vec<Call> {
        let create = |path: &str, object| json_call("POST", path, object);
        let set_status = |path: &str, name: &str, status: Value| {
            usual_call("PATCH", &format!("{path}/{name}/status"), json!({ "status": status }))
        };
        let running_pod = |ready: &str| {
            let status =
                json!({ "phase": "Running", "conditions": [{ "type": "Ready", "status": ready }] });
            vec![create(PODS, pod(json!({ "nodeName": "n1" }))), set_status(PODS, "a", status)]
        };

        match self {
            Self::ConfigMap => vec![create(CONFIG_MAPS, config_map("old"))],
            Self::ThreeConfigMaps => {
                ["a", "b", "c"].map(|name| create(CONFIG_MAPS, named(name))).into()
            }
            Self::ImmutableConfigMap => {
                vec![create(CONFIG_MAPS, object("v1", "ConfigMap", json!({ "immutable": true })))]
            }
            Self::OrphaningConfigMap => vec![create(
                CONFIG_MAPS,
                json!({ "metadata": { "name": "a", "finalizers": ["orphan"] } }),
            )],
            Self::TerminatingConfigMap => vec![
                create(
                    CONFIG_MAPS,
                    json!({ "metadata": { "name": "a", "finalizers": ["example.com/a"] } }),
                ),
                Call::of("DELETE", format!("{CONFIG_MAPS}/a")),
            ],
            Self::TerminatingNamespace => vec![Call::of("DELETE", OWN_NAMESPACE)],
            Self::UnscheduledPod => vec![create(PODS, pod(json!({})))],
            Self::GatedPod => {
                vec![create(PODS, pod(json!({ "schedulingGates": [{ "name": "a" }] })))]
            }
            Self::RunningPod => running_pod("True"),
            Self::UnreadyPod => running_pod("False"),
            Self::TerminatingPod => {
                [running_pod("True"), vec![Call::of("DELETE", format!("{PODS}/a"))]].concat()
            }
            Self::Budget(name, allowed) => {
                let budget = json!({ "metadata": { "name": name }, "spec": { "minAvailable": 1, "selector": {} } });
                let status = json!({ "observedGeneration": 1, "disruptionsAllowed": allowed, "currentHealthy": 1 + allowed, "desiredHealthy": 1 });
                vec![create(BUDGETS, budget), set_status(BUDGETS, name, status)]
            }
            Self::Quota(name, limit) => {
                let counted = [
                    "configmaps",
                    "pods",
                    "services",
                    "services.nodeports",
                    "requests.cpu",
                    "count/widgets.example.com",
                ];
                let each =
                    |amount: u32| Value::from_iter(counted.map(|key| (key, amount.to_string())));
                let quota =
                    json!({ "metadata": { "name": name }, "spec": { "hard": each(limit) } });
                vec![
                    create(QUOTAS, quota),
                    set_status(QUOTAS, name, json!({ "hard": each(limit), "used": each(0) })),
                ]
            }
            Self::Service => vec![create(SERVICES, service(json!({ "ports": [{ "port": 80 }] })))],
            Self::ServiceAccount => vec![create(ACCOUNTS, named("a"))],
            Self::Deployment => vec![create(DEPLOYMENTS, deployment())],
            Self::Widget => vec![create(WIDGETS, widget(1))],
            Self::SigningRequest => vec![create(SIGNING_REQUESTS, signing_request())],
            Self::AliceMay(verb) => vec![
                create(ROLES, role("a", verb)),
                create(BINDINGS, binding_of_alice("Role", "a")),
            ],
        }
    }
}

pub(super) fn object(api_version: &str, kind: &str, mut fields: Value) -> Value {
    fields["apiVersion"] = json!(api_version);
    fields["kind"] = json!(kind);
    fields["metadata"]["name"] = json!("a");
    fields
}

pub(super) fn config_map(value: &str) -> Value {
    object("v1", "ConfigMap", json!({ "data": { "key": value } }))
}

pub(super) fn pod(mut spec: Value) -> Value {
    spec["containers"] =
        json!([{ "name": "a", "image": "a", "resources": { "requests": { "cpu": "1" } } }]);
    object("v1", "Pod", json!({ "spec": spec }))
}

pub(super) fn service(spec: Value) -> Value {
    object("v1", "Service", Value::from_iter([("spec", spec)]))
}

pub(super) fn deployment() -> Value {
    let labels = json!({ "app": "a" });
    let template = json!({ "metadata": { "labels": labels }, "spec": pod(json!({}))["spec"] });
    object(
        "apps/v1",
        "Deployment",
        json!({ "spec": { "selector": { "matchLabels": labels }, "template": template } }),
    )
}

pub(super) fn widget(replicas: i32) -> Value {
    object("example.com/v1", "Widget", json!({ "spec": { "replicas": replicas } }))
}

pub(super) fn scale(replicas: i32) -> Value {
    object("autoscaling/v1", "Scale", json!({ "spec": { "replicas": replicas } }))
}

pub(super) fn eviction(options: &Value) -> Call {
    let eviction = object("policy/v1", "Eviction", json!({ "deleteOptions": options }));
    json_call("POST", format!("{PODS}/a/eviction"), eviction)
}

pub(super) fn node_binding() -> Value {
    object(
        "v1",
        "Binding",
        json!({ "metadata": { "annotations": { "a": "b" } }, "target": { "name": "n2" } }),
    )
}

pub(super) fn role(name: &str, verb: &str) -> Value {
    json!({ "metadata": { "name": name }, "rules": [{ "verbs": [verb], "apiGroups": ["*"], "resources": ["*"] }] })
}

pub(super) fn binding_of_alice(kind: &str, name: &str) -> Value {
    json!({ "metadata": { "name": name }, "roleRef": { "kind": kind, "name": name }, "subjects": [{ "kind": "User", "name": "alice" }] })
}

/// A CRD with `status` and `scale`. Its schema allows up to 9 replicas, and a CEL rule forbids 7.
pub(super) fn definition(plural: &str, kind: &str) -> Value {
    let replicas = json!({ "type": "integer", "maximum": 9, "x-kubernetes-validations": [{ "rule": "self != 7" }] });
    let part = json!({ "type": "object", "properties": { "replicas": replicas } });
    let mut version = crd_version(
        "v1",
        &json!({ "type": "object", "properties": { "spec": part, "status": part } }),
    );
    let scale =
        json!({ "specReplicasPath": ".spec.replicas", "statusReplicasPath": ".status.replicas" });
    version["subresources"] = json!({ "status": {}, "scale": scale });
    crd(plural, kind, &[version])
}

fn signing_request() -> Value {
    let key = rcgen::KeyPair::generate().unwrap();
    let request = rcgen::CertificateParams::default().serialize_request(&key).unwrap();
    let spec = json!({ "request": STANDARD.encode(request.pem().unwrap()), "signerName": "example.com/a", "usages": ["client auth"] });
    json!({ "metadata": { "name": NAMESPACE }, "spec": spec })
}
