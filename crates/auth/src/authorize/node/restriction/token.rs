//! Restricts a kubelet's TokenRequests to its own pods, and to the audiences that the pod uses or
//! that the kubelet has been granted.

use api::json::Fields as _;
use api::quote::go_quote;
use serde_json::Value;

use super::super::NODE_PREFIX;
use super::{Lookup, Refusal, Write};
use crate::authorize::ResourceTarget;

/// The verb that lets a kubelet request tokens for an audience that the pod does not name. The
/// audience is the resource of that permission.
const AUDIENCE_VERB: &str = "request-serviceaccounts-token-audience";

/// The in-tree volume sources that have been migrated to CSI, each with its CSI driver.
const CSI_MIGRATED_SOURCES: [(&str, &str); 7] = [
    ("awsElasticBlockStore", "ebs.csi.aws.com"),
    ("azureDisk", "disk.csi.azure.com"),
    ("azureFile", "file.csi.azure.com"),
    ("cinder", "cinder.csi.openstack.org"),
    ("gcePersistentDisk", "pd.csi.storage.gke.io"),
    ("portworxVolume", "pxd.portworx.com"),
    ("vsphereVolume", "csi.vsphere.vmware.com"),
];

pub(super) fn check(node: &str, write: &Write<'_>, lookup: &dyn Lookup) -> Result<(), Refusal> {
    let bound = &write.object["spec"]["boundObjectRef"];
    if bound.text("apiVersion") != "v1"
        || bound.text("kind") != "Pod"
        || bound.text("name").is_empty()
    {
        return Err("node requested token not bound to a pod".to_owned().into());
    }

    if bound.text("uid").is_empty() {
        let why = "node requested token with a pod binding without a uid";
        return Err(why.to_owned().into());
    }

    let pod = lookup.find("", "pods", write.namespace, bound.text("name"));
    let pod = pod.ok_or_else(|| Refusal::NotFound("pod", bound.text("name").to_owned()))?;
    if pod["metadata"]["uid"] != bound.text("uid") {
        let why = format!(
            "the UID in the bound object reference ({}) does not match the UID in record. The \
             object might have been deleted and then recreated",
            bound.text("uid")
        );
        return Err(why.into());
    }

    if pod["spec"]["nodeName"] != node {
        let why = "node requested token bound to a pod scheduled on a different node";
        return Err(why.to_owned().into());
    }

    check_audience(node, write, &pod, lookup)
}

fn check_audience(
    node: &str,
    write: &Write<'_>,
    pod: &Value,
    lookup: &dyn Lookup,
) -> Result<(), Refusal> {
    let audience = match write.object["spec"].items("audiences") {
        // The server's default audience.
        [] => "",
        [audience] => audience.as_text(),
        _ => return Err("node may only request 0 or 1 audiences".to_owned().into()),
    };

    let wants = |volume: &Value| {
        let driver = driver(pod, volume, lookup).unwrap_or_default();
        let sources = volume["projected"].items("sources").iter();
        let projected = sources.map(|source| &source["serviceAccountToken"]);
        projected
            .chain(driver["spec"].items("tokenRequests"))
            .any(|token| token.is_object() && token.text("audience") == audience)
    };

    let Write { namespace, name, .. } = *write;
    let right = ResourceTarget {
        version: "v1",
        resource: audience,
        namespace,
        name,
        ..ResourceTarget::default()
    };
    if pod["spec"].items("volumes").iter().any(wants) || lookup.may(AUDIENCE_VERB, right) {
        return Ok(());
    }

    let why = format!(
        "audience {} not found in pod spec volume, {NODE_PREFIX}{node} is not authorized to \
         request tokens for this audience",
        go_quote(audience)
    );
    Err(why.into())
}

/// Returns the CSIDriver of a pod's volume. For a claim, this is the driver of the bound
/// PersistentVolume.
fn driver(pod: &Value, volume: &Value, lookup: &dyn Lookup) -> Option<Value> {
    let of = |source: &Value| {
        let migrated = CSI_MIGRATED_SOURCES.iter().find(|(field, _)| source[field].is_object());
        let name = source["csi"]["driver"].as_str().or(migrated.map(|(_, driver)| *driver))?;
        lookup.find("storage.k8s.io", "csidrivers", "", name)
    };

    let own = |member: &str| pod["metadata"].text(member);
    let claim = match volume["persistentVolumeClaim"]["claimName"].as_str() {
        Some(claim) => claim.to_owned(),
        None if volume["ephemeral"].is_object() => {
            format!("{}-{}", own("name"), volume["name"].as_str()?)
        }
        None => return of(volume),
    };

    let claim = lookup.find("", "persistentvolumeclaims", own("namespace"), &claim)?;
    of(&lookup.find("", "persistentvolumes", "", claim["spec"]["volumeName"].as_str()?)?["spec"])
}
