//! The smallest valid forms of common objects. `apiserver`'s tests use this file too.

use serde_json::{Value, json};

/// An object that has only a name.
pub(crate) fn named(name: &str) -> Value {
    json!({ "metadata": { "name": name } })
}

/// Sets the `apiVersion`, `kind` and name of `object`, and returns it as JSON text.
pub(crate) fn manifest(api_version: &str, kind: &str, name: &str, mut object: Value) -> String {
    object["apiVersion"] = json!(api_version);
    object["kind"] = json!(kind);
    object["metadata"]["name"] = json!(name);
    object.to_string()
}

/// The `metadata.name` of each item of a list response.
pub(crate) fn names(list: &Value) -> Vec<&str> {
    let items = list["items"].as_array().unwrap().iter();
    items.map(|item| item["metadata"]["name"].as_str().unwrap()).collect()
}

/// An ownerReference to `owner`, with `blockOwnerDeletion` set.
pub(crate) fn reference(owner: &Value) -> Value {
    json!({
        "apiVersion": owner["apiVersion"],
        "kind": owner["kind"],
        "name": owner["metadata"]["name"],
        "uid": owner["metadata"]["uid"],
        "blockOwnerDeletion": true,
    })
}

/// A namespaced CRD in the group `example.com`.
pub(crate) fn crd(plural: &str, kind: &str, versions: &[Value]) -> Value {
    crd_in("example.com", "Namespaced", plural, kind, versions)
}

pub(crate) fn crd_in(
    group: &str,
    scope: &str,
    plural: &str,
    kind: &str,
    versions: &[Value],
) -> Value {
    json!({
        "apiVersion": "apiextensions.k8s.io/v1",
        "kind": "CustomResourceDefinition",
        "metadata": { "name": format!("{plural}.{group}") },
        "spec": {
            "group": group,
            "scope": scope,
            "names": { "plural": plural, "kind": kind },
            "versions": versions,
        },
    })
}

/// A served version of a CRD. It is the storage version if its name is `v1`.
pub(crate) fn crd_version(name: &str, schema: &Value) -> Value {
    json!({
        "name": name,
        "served": true,
        "storage": name == "v1",
        "schema": { "openAPIV3Schema": schema },
    })
}

pub(crate) fn cluster_role(name: &str, rules: &Value) -> Value {
    json!({
        "apiVersion": "rbac.authorization.k8s.io/v1",
        "kind": "ClusterRole",
        "metadata": { "name": name },
        "rules": rules,
    })
}

/// Binds the ClusterRole of the same name to a `User` or a `Group`.
pub(crate) fn cluster_role_binding(name: &str, subject_kind: &str, subject: &str) -> Value {
    json!({
        "apiVersion": "rbac.authorization.k8s.io/v1",
        "kind": "ClusterRoleBinding",
        "metadata": { "name": name },
        "roleRef": { "kind": "ClusterRole", "name": name },
        "subjects": [{ "kind": subject_kind, "name": subject }],
    })
}

/// Sets `sideEffects` and `admissionReviewVersions`, which are required, in an entry of a webhook
/// configuration's `webhooks`. The name defaults to `a.example.com`.
pub(crate) fn webhook_entry(mut fields: Value) -> Value {
    if fields["name"].is_null() {
        fields["name"] = json!("a.example.com");
    }
    fields["sideEffects"] = json!("None");
    fields["admissionReviewVersions"] = json!(["v1"]);
    fields
}

/// The AdmissionReview that a webhook sends back with `response`.
pub(crate) fn admission_review(response: &Value) -> Value {
    json!({ "apiVersion": "admission.k8s.io/v1", "kind": "AdmissionReview", "response": response })
}

/// A kubeconfig with one context.
pub(crate) fn kubeconfig_for(cluster: &Value, user: &Value) -> Value {
    json!({
        "current-context": "a",
        "contexts": [{ "name": "a", "context": { "cluster": "a", "user": "a" } }],
        "clusters": [{ "name": "a", "cluster": cluster }],
        "users": [{ "name": "a", "user": user }],
    })
}
