//! The NodeRestriction admission plugin. It limits a kubelet's writes by the content of the object,
//! which the node authorizer does not see.

mod mirror_pod;
mod pod_certificate;
mod token;

use std::collections::{BTreeMap, BTreeSet};

use api::json::Fields as _;
use api::quote::go_quote;
use serde_json::Value;

use super::edges::POD_CERTIFICATE_REQUESTS;
use super::{LEASE_NAMESPACE, NODE_PREFIX, kubelet_node_name};
use crate::authenticate::requested_subject;
use crate::authorize::ResourceTarget;
use crate::user::User;

/// The operation of a write.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Operation {
    /// Creates an object, or posts to a subresource.
    Create,
    /// Updates an object.
    Update,
    /// Deletes an object.
    Delete,
}

/// A write to admit.
#[derive(Debug, Clone, Copy)]
pub struct Write<'a> {
    /// The API group and the plural name of the resource.
    pub resource: (&'a str, &'a str),
    /// Subresource; empty for the object itself.
    pub subresource: &'a str,
    /// The namespace; empty for cluster-scoped objects.
    pub namespace: &'a str,
    /// The object's name.
    pub name: &'a str,
    /// The operation.
    pub operation: Operation,
    /// The new object, or the body posted to a subresource; `null` for deletions.
    pub object: &'a Value,
    /// The stored object, which for an eviction is the pod; `null` if there is none.
    pub old: &'a Value,
}

/// Looks up the other objects and the permissions that the checks need.
pub trait Lookup {
    /// Returns a stored object. The namespace is empty for cluster-scoped objects.
    fn find(&self, group: &str, plural: &str, namespace: &str, name: &str) -> Option<Value>;

    /// Whether the requesting user has a permission.
    fn may(&self, verb: &str, target: ResourceTarget<'_>) -> bool;
}

/// Why a kubelet's write is rejected.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Refusal {
    /// The kubelet may not make this write. The response is 403.
    Forbidden(String),
    /// An object that the check needs does not exist. Holds its resource and its name, for a 404.
    NotFound(&'static str, String),
}

impl From<String> for Refusal {
    fn from(why: String) -> Self {
        Self::Forbidden(why)
    }
}

/// The labels that kubelets set on their nodes.
const KUBELET_LABELS: [&str; 12] = [
    "beta.kubernetes.io/arch",
    "beta.kubernetes.io/instance-type",
    "beta.kubernetes.io/os",
    "failure-domain.beta.kubernetes.io/region",
    "failure-domain.beta.kubernetes.io/zone",
    "kubernetes.io/arch",
    "kubernetes.io/hostname",
    "kubernetes.io/os",
    "node.kubernetes.io/instance-type",
    "node.kubernetes.io/windows-build",
    "topology.kubernetes.io/region",
    "topology.kubernetes.io/zone",
];
/// Domains in which kubelets may set any label.
const KUBELET_DOMAINS: [&str; 2] = ["kubelet.kubernetes.io", "node.kubernetes.io"];
const RESTRICTED_DOMAIN: &str = "node-restriction.kubernetes.io";
/// The signers of kubelet client and serving certificates.
const KUBELET_SIGNERS: [&str; 2] =
    ["kubernetes.io/kube-apiserver-client-kubelet", "kubernetes.io/kubelet-serving"];

/// Checks a write. Users other than kubelets are not restricted.
///
/// # Errors
/// [`Refusal`], with kube-apiserver's message.
pub fn restrict(user: &User, write: &Write<'_>, lookup: &dyn Lookup) -> Result<(), Refusal> {
    let Some(node) = kubelet_node_name(user) else { return Ok(()) };
    if node.is_empty() {
        let user = go_quote(&user.name);
        return Err(format!("could not determine node from user {user}").into());
    }

    let quoted = go_quote(node);
    match (write.resource, write.subresource) {
        (("", "pods"), "" | "eviction")
            if write.old.is_null()
                && (write.operation, write.subresource) != (Operation::Create, "") =>
        {
            // For an eviction, kube-apiserver looks up the pod in an informer, whose errors say
            // "pod" instead of "pods".
            Err(Refusal::NotFound(
                if write.subresource.is_empty() { "pods" } else { "pod" },
                write.name.to_owned(),
            ))
        }
        (("", "pods"), "") => pod(node, write, lookup),
        (("", "pods"), "status") => check_pod_status(node, write),
        (("", "pods"), "eviction") if write.old["spec"]["nodeName"] == node => Ok(()),
        (("", "pods"), "eviction") => {
            let why = "can only evict pods with spec.nodeName set to itself";
            Err(format!("node {node} {why}").into())
        }
        (("", "pods"), other) => Err(format!(
            "unexpected pod subresource {}, only 'status' and 'eviction' are allowed",
            go_quote(other)
        )
        .into()),
        (("", "nodes"), _) => check_own_node(node, write),
        (("", "persistentvolumeclaims"), "status") => check_claim_status(&quoted, write),
        (("", "persistentvolumeclaims"), _) => Err("may only update PVC status".to_owned().into()),
        (("", "serviceaccounts"), "token") => token::check(node, write, lookup),
        (("certificates.k8s.io", "certificatesigningrequests"), "") => {
            check_signing_request(node, write)
        }
        (POD_CERTIFICATE_REQUESTS, _) => Ok(pod_certificate::check(node, write, lookup)?),
        (("resource.k8s.io", "resourceslices"), _) => check_resource_slice(node, write),
        (("coordination.k8s.io", "leases"), _) => check_lease(node, write),
        (("storage.k8s.io", "csinodes"), _) if write.name != node => {
            let why = "can only access CSINode with the same name as the requesting node";
            Err(why.to_owned().into())
        }
        _ => Ok(()),
    }
}

fn pod(node: &str, write: &Write<'_>, lookup: &dyn Lookup) -> Result<(), Refusal> {
    let quoted = go_quote(node);
    match write.operation {
        Operation::Create => mirror_pod::check(node, write, lookup),
        Operation::Delete if write.old["spec"]["nodeName"] == node => Ok(()),
        Operation::Delete => {
            Err(format!("node {quoted} can only delete pods with spec.nodeName set to itself")
                .into())
        }
        Operation::Update => Err(format!(
            "unexpected operation \"UPDATE\", node {quoted} can only create and delete mirror pods"
        )
        .into()),
    }
}

fn check_pod_status(node: &str, write: &Write<'_>) -> Result<(), Refusal> {
    let quoted = go_quote(node);
    let old = write.old;
    let new = write.object;
    if old["spec"]["nodeName"] != node {
        let why = "can only update pod status for pods with spec.nodeName set to itself";
        return Err(format!("node {quoted} {why}").into());
    }
    if labels(old) != labels(new) {
        return Err(format!("node {quoted} cannot update labels through pod status").into());
    }
    for (field, what) in [
        ("resourceClaimStatuses", "resource claim statues"),
        ("extendedResourceClaimStatus", "extended resource claim status"),
        ("nodeAllocatableResourceClaimStatuses", "node allocatable resource claim statuses"),
        ("extraNodeAllocatableResources", "extra node allocatable resources"),
    ] {
        if old["status"][field] != new["status"][field] {
            return Err(format!("node {quoted} cannot update {what}").into());
        }
    }
    Ok(())
}

fn check_own_node(node: &str, write: &Write<'_>) -> Result<(), Refusal> {
    let quoted = go_quote(node);
    if write.name != node {
        let other = go_quote(write.name);
        return Err(format!("node {quoted} is not allowed to modify node {other}").into());
    }

    let old = write.old;
    let new = write.object;
    let forbidden = || -> Vec<String> {
        let modified = modified_labels(old, new);
        modified.into_iter().filter(|label| is_forbidden_label(label)).collect()
    };
    let source = &new["spec"]["configSource"];
    let has_new_source = !source.is_null() && *source != old["spec"]["configSource"];

    match write.operation {
        // The object is a Node, but kube-apiserver's message says "pods" too.
        Operation::Create if has_new_source => {
            Err(format!("node {quoted} is not allowed to create pods with a non-nil configSource")
                .into())
        }
        Operation::Update if has_new_source => {
            let change = "update configSource to a new non-nil configSource";
            Err(format!("node {quoted} is not allowed to {change}").into())
        }
        Operation::Create => {
            let labels = forbidden();
            if labels.is_empty() {
                return Ok(());
            }
            let labels = labels.join(", ");
            let why = format!("node {quoted} is not allowed to set the following labels: {labels}");
            Err(why.into())
        }
        Operation::Update => {
            if old["spec"]["taints"] != new["spec"]["taints"] {
                return Err(format!("node {quoted} is not allowed to modify taints").into());
            }
            // By naming a missing owner, a kubelet could have its Node garbage-collected, and then
            // register it again without taints.
            if old["metadata"]["ownerReferences"] != new["metadata"]["ownerReferences"] {
                return Err(
                    format!("node {quoted} is not allowed to modify ownerReferences").into()
                );
            }
            let labels = forbidden();
            if labels.is_empty() {
                return Ok(());
            }
            Err(format!("is not allowed to modify labels: {}", labels.join(", ")).into())
        }
        Operation::Delete => Ok(()),
    }
}

fn labels(object: &Value) -> BTreeMap<&str, &Value> {
    let labels = object["metadata"]["labels"].as_object().into_iter().flatten();
    labels.map(|(key, value)| (key.as_str(), value)).collect()
}

fn modified_labels(old: &Value, new: &Value) -> BTreeSet<String> {
    let old = labels(old);
    let new = labels(new);
    let modified = old.keys().chain(new.keys()).filter(|key| old.get(*key) != new.get(*key));
    modified.map(|key| (*key).to_owned()).collect()
}

/// Whether kubelets are forbidden to set this label, with which they could attract pods to their
/// node.
fn is_forbidden_label(label: &str) -> bool {
    let Some((domain, _)) = label.split_once('/') else { return false };
    let is_in = |of: &str| {
        domain.strip_suffix(of).is_some_and(|rest| rest.is_empty() || rest.ends_with('.'))
    };
    let is_kubernetes = is_in("kubernetes.io") || is_in("k8s.io");
    let is_kubelet = KUBELET_LABELS.contains(&label) || KUBELET_DOMAINS.into_iter().any(is_in);
    is_in(RESTRICTED_DOMAIN) || (is_kubernetes && !is_kubelet)
}

fn check_claim_status(quoted: &str, write: &Write<'_>) -> Result<(), Refusal> {
    let kept = |claim: &Value| {
        let mut claim = claim.clone();
        for (place, members) in [
            ("metadata", &["resourceVersion", "managedFields"][..]),
            (
                "status",
                &["capacity", "conditions", "allocatedResources", "allocatedResourceStatuses"],
            ),
        ] {
            if let Some(object) = claim.get_mut(place).and_then(Value::as_object_mut) {
                for member in members {
                    object.remove(*member);
                }
            }
        }
        claim
    };

    if kept(write.old) == kept(write.object) {
        return Ok(());
    }
    let why = "is not allowed to update fields other than status.quantity and status.conditions";
    Err(format!("node {quoted} {why}").into())
}

fn check_resource_slice(node: &str, write: &Write<'_>) -> Result<(), Refusal> {
    let (verb, slice) = match write.operation {
        Operation::Create => ("create", write.object),
        Operation::Delete => ("delete", write.old),
        // The `nodeName` of a ResourceSlice is immutable.
        Operation::Update => return Ok(()),
    };
    if slice["spec"]["nodeName"] == node {
        return Ok(());
    }
    Err(format!("can only {verb} ResourceSlice with the same NodeName as the requesting node")
        .into())
}

fn check_signing_request(node: &str, write: &Write<'_>) -> Result<(), Refusal> {
    let text = |member: &str| write.object["spec"].text(member);
    if write.operation != Operation::Create || !KUBELET_SIGNERS.contains(&text("signerName")) {
        return Ok(());
    }
    let subject =
        requested_subject(text("request")).map_err(|why| format!("unable to parse csr: {why}"))?;
    if subject.name.strip_prefix(NODE_PREFIX) == Some(node) {
        return Ok(());
    }
    Err(format!("can only create a node CSR with CN={NODE_PREFIX}{node}").into())
}

fn check_lease(node: &str, write: &Write<'_>) -> Result<(), Refusal> {
    if write.namespace != LEASE_NAMESPACE {
        let namespace = go_quote(LEASE_NAMESPACE);
        return Err(format!("can only access leases in the {namespace} system namespace").into());
    }
    if write.name != node {
        let why = "can only access node lease with the same name as the requesting node";
        return Err(why.to_owned().into());
    }
    Ok(())
}

#[cfg(test)]
mod tests;
