//! The manifests of many applications. No two objects of one kind have the same set of fields, so a
//! server cannot reuse one's managedFields for another.

use serde_json::{Value, json};

use super::objects::{NAMESPACES, json_container};

/// API version, kind, resource, and a function that builds the object's own fields from an
/// application's name and number.
type ManifestKind = (&'static str, &'static str, &'static str, fn(&str, usize) -> Value);

const KINDS: [ManifestKind; 6] = [
    ("apps/v1", "Deployment", "deployments", deployment),
    ("batch/v1", "Job", "jobs", job),
    ("v1", "Service", "services", service),
    ("v1", "ConfigMap", "configmaps", config_data),
    ("v1", "Secret", "secrets", config_data),
    ("networking.k8s.io/v1", "Ingress", "ingresses", ingress),
];

/// The path of a collection, and an object to create in it.
pub(super) fn manifest(number: usize) -> (String, Value) {
    let (api_version, kind, resource, fields) = KINDS[number % KINDS.len()];
    let app = number / KINDS.len();
    let name = format!("app-{app}");
    let mut object = fields(&name, app);
    object["apiVersion"] = api_version.into();
    object["kind"] = kind.into();
    object["metadata"] = json!({
        "name": name,
        "labels": { "app": name, "app.kubernetes.io/version": "2.4.1" },
        "annotations": { format!("{name}.example.test/owner"): "store" },
    });
    let root = if api_version == "v1" { "api" } else { "apis" };
    (format!("/{root}/{api_version}/namespaces/team-{}/{resource}", app % NAMESPACES), object)
}

/// A pod template with one to three containers.
fn template(name: &str, app: usize, restart_policy: &str) -> Value {
    let containers = [name, "proxy", "metrics"].into_iter().zip(8080..).take(1 + app % 3);
    let containers: Vec<_> = containers.map(|(name, port)| json_container(name, port)).collect();
    json!({
        "metadata": { "labels": { "app": name } },
        "spec": {
            "restartPolicy": restart_policy,
            "containers": containers,
            "volumes": [{ "name": "config", "configMap": { "name": name } }],
        },
    })
}

fn deployment(name: &str, app: usize) -> Value {
    let selector = json!({ "matchLabels": { "app": name } });
    json!({ "spec": { "selector": selector, "template": template(name, app, "Always") } })
}

fn job(name: &str, app: usize) -> Value {
    json!({ "spec": { "backoffLimit": 2, "template": template(name, app, "Never") } })
}

/// A headless Service, because allocating a ClusterIP would be a second write.
fn service(name: &str, app: usize) -> Value {
    let port = json!({ "name": "http", "port": 1024 + app, "targetPort": name });
    json!({ "spec": { "clusterIP": "None", "selector": { "app": name }, "ports": [port] } })
}

/// The `data` of a ConfigMap or a Secret: one to eight values, which are valid base64.
fn config_data(name: &str, app: usize) -> Value {
    let data = (0..=app % 8).map(|key| (format!("{name}-{key}.conf"), "abcd".repeat(32)));
    json!({ "data": Value::from_iter(data) })
}

fn ingress(name: &str, _: usize) -> Value {
    let backend = json!({ "service": { "name": name, "port": { "name": "http" } } });
    let paths = json!([{ "path": "/", "pathType": "Prefix", "backend": backend }]);
    let rule = json!({ "host": format!("{name}.example.test"), "http": { "paths": paths } });
    json!({ "spec": { "ingressClassName": "public", "rules": [rule] } })
}
