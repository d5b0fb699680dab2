//! Restricts a kubelet's PodCertificateRequests to its own pods, because signers trust the pod,
//! node and service account that a request names.

use api::json::Fields as _;
use api::quote::go_quote;
use serde_json::Value;

use super::super::edges::MIRROR_ANNOTATION;
use super::{Lookup, Operation, Write};
use crate::authorize::ResourceTarget;

/// The verb that lets a kubelet use a signer that the pod does not name. The resource of that
/// permission is the signer's name, with `:` in place of `/`.
const SIGNER_VERB: &str = "request-serviceaccounts-podcertificate-signer";

/// A kind of object that a request names.
struct NamedKind {
    resource: &'static str,
    singular: &'static str,
    /// What kube-apiserver's error calls it.
    in_errors: &'static str,
}

const NODE: NamedKind = NamedKind { resource: "nodes", singular: "node", in_errors: "node" };
const POD: NamedKind = NamedKind { resource: "pods", singular: "pod", in_errors: "pod" };
const SERVICE_ACCOUNT: NamedKind = NamedKind {
    resource: "serviceaccounts",
    singular: "serviceaccount",
    in_errors: "service account",
};

pub(super) fn check(node: &str, write: &Write<'_>, lookup: &dyn Lookup) -> Result<(), String> {
    match write.operation {
        Operation::Create => {}
        Operation::Update => return Err("unexpected operation UPDATE".to_owned()),
        Operation::Delete => return Err("unexpected operation DELETE".to_owned()),
    }
    let namespace = write.namespace;
    let spec = &write.object["spec"];
    let quoted = go_quote(node);
    if spec["nodeName"] != node {
        let named = go_quote(spec.text("nodeName"));
        return Err(format!(
            "PodCertificateRequest.Spec.NodeName={named}, which is not the requesting node {quoted}"
        ));
    }
    let pod_name = go_quote(&format!("{namespace}/{}", spec.text("podName")));
    let agrees = |field: &str, actual: &Value, [before, between, after]: [&str; 3]| {
        let [given, actual] = [&spec[field], actual].map(|value| go_quote(value.as_text()));
        if given == actual {
            return Ok(());
        }
        Err(format!(
            "PodCertificateRequest for pod {pod_name} {before}{given}{between}{actual}{after}"
        ))
    };

    let own = find(lookup, &NODE, "", node)?;
    agrees(
        "nodeUID",
        &own["metadata"]["uid"],
        ["names node UID ", ", inconsistent with the running node (", ")"],
    )?;
    let pod = find(lookup, &POD, namespace, spec.text("podName"))?;
    agrees(
        "podUID",
        &pod["metadata"]["uid"],
        ["contains pod UID (", ") which differs from running pod ", ""],
    )?;
    if pod["spec"]["nodeName"] != node {
        return Err(format!(
            "pod {pod_name} is not running on node {quoted} named in the PodCertificateRequest"
        ));
    }
    if !pod["metadata"]["annotations"][MIRROR_ANNOTATION].is_null() {
        return Err(format!("pod {pod_name} is a mirror pod"));
    }
    agrees(
        "serviceAccountName",
        &pod["spec"]["serviceAccountName"],
        ["contains serviceAccountName (", ") that differs from running pod (", ")"],
    )?;
    let account = find(lookup, &SERVICE_ACCOUNT, namespace, spec.text("serviceAccountName"))?;
    agrees(
        "serviceAccountUID",
        &account["metadata"]["uid"],
        ["names service account UID ", ", which differs from the running service account (", ")"],
    )?;
    if !may_use_signer(write, &pod, lookup) {
        let signer = go_quote(spec.text("signerName"));
        return Err(format!(
            "pod {pod_name} does not mount a podCertificate projected volume for signer {signer}"
        ));
    }
    Ok(())
}

fn find(
    lookup: &dyn Lookup,
    kind: &NamedKind,
    namespace: &str,
    name: &str,
) -> Result<Value, String> {
    let NamedKind { resource, singular, in_errors } = kind;
    lookup.find("", resource, namespace, name).ok_or_else(|| {
        let key = go_quote(format!("{namespace}/{name}").trim_start_matches('/'));
        let cause = format!("{singular} {} not found", go_quote(name));
        format!("while retrieving {in_errors} {key} named in the PodCertificateRequest: {cause}")
    })
}

fn may_use_signer(write: &Write<'_>, pod: &Value, lookup: &dyn Lookup) -> bool {
    let spec = &write.object["spec"];
    let signer = spec.text("signerName");
    let volumes = pod["spec"].items("volumes").iter();
    let mut sources = volumes.flat_map(|volume| volume["projected"].items("sources"));
    let permission = ResourceTarget {
        group: write.resource.0,
        version: "v1",
        resource: &signer.replace('/', ":"),
        namespace: write.namespace,
        name: spec.text("serviceAccountName"),
        ..ResourceTarget::default()
    };
    sources.any(|source| source["podCertificate"]["signerName"] == signer)
        || lookup.may(SIGNER_VERB, permission)
}
