//! Where volumes come from.

use std::collections::BTreeSet;

use api::json::Fields;
use serde_json::Value;

use super::Finding;
use super::host::uses;
use crate::admission::pod_security::pod::{Pod, counted, plural, quoted};

/// The sources that harm nobody.
const HARMLESS: [&str; 9] = [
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

/// All others, in the order in which kube-apiserver looks for them.
const OTHERS: [&str; 21] = [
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

pub(super) fn of_the_host(pod: Pod<'_>) -> Option<Finding> {
    let volumes = pod.spec.items("volumes").iter();
    let volumes: Vec<&Value> = volumes.filter(|volume| volume.has("hostPath")).collect();
    let some = !volumes.is_empty();
    some.then(|| Finding::new("hostPath volumes", names(&volumes)))
}

pub(super) fn restricted(pod: Pod<'_>) -> Option<Finding> {
    let is_harmless = |volume: &&Value| HARMLESS.iter().any(|source| volume.has(source));
    let volumes = pod.spec.items("volumes").iter();
    let volumes: Vec<&Value> = volumes.filter(|volume| !is_harmless(volume)).collect();
    if volumes.is_empty() {
        return None;
    }
    let source =
        |volume: &&Value| OTHERS.into_iter().find(|source| volume.has(source)).unwrap_or("unknown");
    let sources: BTreeSet<&str> = volumes.iter().map(source).collect();
    let noun = plural("restricted volume type", sources.len());
    let (who, verb) = (names(&volumes), uses(volumes.len()));
    let detail = format!("{who} {verb} {noun} {}", quoted(sources));
    Some(Finding::new("restricted volume types", detail))
}
