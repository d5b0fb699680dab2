//! Checks of volume types.

use std::collections::BTreeSet;

use api::json::Fields;
use serde_json::Value;

use super::Finding;
use super::host::uses;
use crate::admission::pod_security::pod::{Pod, counted, plural, quoted};

/// The volume types that the restricted level allows.
pub(crate) const ALLOWED: [&str; 9] = [
    "configMap",
    "csi",
    "downwardAPI",
    "emptyDir",
    "ephemeral",
    "image",
    "persistentVolumeClaim",
    "projected",
    "secret",
];

/// The volume types that the restricted level forbids, in the order in which kube-apiserver tests
/// for them.
const FORBIDDEN: [&str; 21] = [
    "hostPath",
    "gcePersistentDisk",
    "awsElasticBlockStore",
    "gitRepo",
    "nfs",
    "iscsi",
    "glusterfs",
    "rbd",
    "flexVolume",
    "cinder",
    "cephfs",
    "flocker",
    "fc",
    "azureFile",
    "vsphereVolume",
    "quobyte",
    "azureDisk",
    "photonPersistentDisk",
    "portworxVolume",
    "scaleIO",
    "storageos",
];

fn names(volumes: &[&Value]) -> String {
    let names: Vec<&str> = volumes.iter().map(|volume| volume.text("name")).collect();
    counted("volume", &names)
}

pub(super) fn host_path(pod: Pod<'_>) -> Option<Finding> {
    let volumes = pod.spec.items("volumes").iter();
    let volumes: Vec<&Value> = volumes.filter(|volume| volume.has("hostPath")).collect();
    (!volumes.is_empty()).then(|| Finding::new("hostPath volumes", names(&volumes)))
}

pub(super) fn restricted(pod: Pod<'_>) -> Option<Finding> {
    let is_allowed = |volume: &&Value| ALLOWED.iter().any(|source| volume.has(source));
    let volumes = pod.spec.items("volumes").iter();
    let volumes: Vec<&Value> = volumes.filter(|volume| !is_allowed(volume)).collect();
    if volumes.is_empty() {
        return None;
    }

    let source = |volume: &&Value| {
        FORBIDDEN.into_iter().find(|source| volume.has(source)).unwrap_or("unknown")
    };
    let sources: BTreeSet<&str> = volumes.iter().map(source).collect();
    let noun = plural("restricted volume type", sources.len());
    let subject = names(&volumes);
    let verb = uses(volumes.len());
    let detail = format!("{subject} {verb} {noun} {}", quoted(sources));
    Some(Finding::new("restricted volume types", detail))
}
