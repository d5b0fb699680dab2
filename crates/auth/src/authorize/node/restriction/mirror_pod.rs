//! Kubelets may create only mirror pods, which must not reference other objects.

use api::json::Fields as _;
use api::quote::go_quote;
use serde_json::Value;

use super::super::edges::{MIRROR_ANNOTATION, needs};
use super::super::graph::VertexKind;
use super::{Lookup, Refusal, Write};

/// The volume sources and projected sources that need API objects other than Secrets and
/// ConfigMaps, each with its description for the error message.
const API_SOURCES: [(&str, &str); 7] = [
    ("csi", "csidrivers (via CSI volumes)"),
    ("glusterfs", "endpoints (via glusterFS volumes)"),
    ("persistentVolumeClaim", "persistentvolumeclaims"),
    ("ephemeral", "persistentvolumeclaims (via ephemeral volumes)"),
    ("serviceAccountToken", "serviceaccounts (via projected volumes)"),
    ("clusterTrustBundle", "clustertrustbundles"),
    ("podCertificate", "podcertificates"),
];

pub(super) fn check(node: &str, write: &Write<'_>, lookup: &dyn Lookup) -> Result<(), Refusal> {
    let quoted = go_quote(node);
    let pod = write.object;
    if pod["metadata"]["annotations"][MIRROR_ANNOTATION].is_null() {
        let why = format!(
            "pod does not have {} annotation, node {quoted} can only create mirror pods",
            go_quote(MIRROR_ANNOTATION)
        );
        return Err(why.into());
    }

    if pod["spec"]["nodeName"] != node {
        let why = format!("node {quoted} can only create pods with spec.nodeName set to itself");
        return Err(why.into());
    }

    owner(node, pod, lookup)?;
    if let Some(what) = first_api_reference(pod) {
        return Err(format!("node {quoted} can not create pods that reference {what}").into());
    }

    for volume in pod["spec"].items("volumes") {
        if volume["projected"].items("sources").iter().any(|source| source["downwardAPI"].is_null())
        {
            let why = format!("unknown source for projected volume {}", volume["name"]);
            return Err(format!("error checking mirror pod for API references: {why}").into());
        }
    }

    Ok(())
}

/// Describes the first kind of API object that the pod references, for the error message.
fn first_api_reference(pod: &Value) -> Option<&'static str> {
    let needs = needs("", pod);
    for (kind, what) in [
        (VertexKind::ServiceAccount, "a service account"),
        (VertexKind::Secret, "secrets"),
        (VertexKind::ConfigMap, "configmaps"),
    ] {
        if needs.iter().any(|(needed, _)| *needed == kind) {
            return Some(what);
        }
    }

    if !pod["spec"].items("resourceClaims").is_empty() {
        return Some("resourceclaims");
    }

    let volumes = pod["spec"].items("volumes").iter();
    let mut sources =
        volumes.flat_map(|volume| volume["projected"].items("sources").iter().chain([volume]));
    let found =
        sources.find_map(|source| API_SOURCES.iter().find(|(field, _)| source[field].is_object()));
    found.map(|(_, what)| *what)
}

fn owner(node: &str, pod: &Value, lookup: &dyn Lookup) -> Result<(), Refusal> {
    let only = |how: &str| -> Result<(), Refusal> {
        Err(format!("node {} can only create pods with {how} set to itself", go_quote(node)).into())
    };

    let owners = pod["metadata"]["ownerReferences"].as_array().map(Vec::as_slice);
    let owner = match owners.unwrap_or_default() {
        [owner] => owner,
        [] => return only("an owner reference"),
        _ => return only("a single owner reference"),
    };

    if owner["apiVersion"] != "v1" || owner["kind"] != "Node" || owner["name"] != node {
        return only("an owner reference");
    }
    if owner["controller"] != true {
        return only("a controller owner reference");
    }
    if owner["blockOwnerDeletion"] == true {
        let node = go_quote(node);
        let why = format!("node {node} must not set blockOwnerDeletion on an owner reference");
        return Err(why.into());
    }

    let found = lookup.find("", "nodes", "", node);
    let found = found.ok_or_else(|| Refusal::NotFound("node", node.to_owned()))?;
    let claimed = owner.text("uid");
    let actual = found["metadata"].text("uid");
    if claimed != actual {
        let why = format!("node {node} UID mismatch: expected {claimed} got {actual}");
        return Err(why.into());
    }
    Ok(())
}
