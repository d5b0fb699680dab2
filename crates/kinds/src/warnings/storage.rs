//! Volumes, claims and their classes.

use api::json::Fields;
use serde_json::Value;
use validation::field::Path;

use super::{Warnings, container, node_label};
use crate::annotations::{MOUNT_OPTIONS, OLD_STORAGE_CLASS};

/// Kinds of volumes that nobody mounts any more.
const GONE: [(&str, &str); 6] = [
    ("cephfs", "deprecated in v1.28, non-functional in v1.31+"),
    ("photonPersistentDisk", "deprecated in v1.11, non-functional in v1.16+"),
    ("scaleIO", "deprecated in v1.16, non-functional in v1.22+"),
    ("storageos", "deprecated in v1.22, non-functional in v1.25+"),
    ("glusterfs", "deprecated in v1.25, non-functional in v1.26+"),
    ("rbd", "deprecated in v1.28, non-functional in v1.31+"),
];

pub(super) fn of_volume(volume: &Value, warnings: &mut Warnings) {
    of_annotation(
        volume,
        OLD_STORAGE_CLASS,
        "deprecated since v1.8; use \"storageClassName\" attribute instead",
        warnings,
    );
    of_annotation(
        volume,
        MOUNT_OPTIONS,
        "deprecated since v1.31; use \"mountOptions\" attribute instead",
        warnings,
    );
    let (spec, path) = (volume.member("spec"), Path::new("spec"));
    if spec.text("persistentVolumeReclaimPolicy") == "Recycle" {
        warnings.at(
            &path.child("persistentVolumeReclaimPolicy"),
            "The Recycle reclaim policy is deprecated. Instead, the recommended approach is to use \
             dynamic provisioning.",
        );
    }
    let terms = path.child("nodeAffinity").child("required").child("nodeSelectorTerms");
    let required = spec.member("nodeAffinity").member("required");
    for (index, term) in required.items("nodeSelectorTerms").iter().enumerate() {
        node_label::of_term(term, false, &terms.index(index), warnings);
    }
    for (source, why) in GONE {
        if spec.has(source) {
            let shown = if source == "storageos" { "storageOS" } else { source };
            warnings.at(&path.child(shown), why);
        }
    }
}

pub(super) fn of_claim(claim: &Value, warnings: &mut Warnings) {
    of_annotation(
        claim,
        OLD_STORAGE_CLASS,
        "deprecated since v1.8; use \"storageClassName\" attribute instead",
        warnings,
    );
    of_claim_spec(claim.member("spec"), &Path::new("spec"), warnings);
}

pub(super) fn of_claim_spec(spec: &Value, path: &Path, warnings: &mut Warnings) {
    let resources = spec.member("resources");
    let path = path.child("resources");
    for list in ["requests", "limits"] {
        container::of_amount(resources.member(list), "storage", &path.child(list), warnings);
    }
}

/// Those of a set; changed ones are told of under another name, as kube-apiserver does.
pub(super) fn of_claim_templates(spec: &Value, is_new: bool, warnings: &mut Warnings) {
    let path = Path::new("spec").child("volumeClaimTemplates");
    for (index, claim) in spec.items("volumeClaimTemplates").iter().enumerate() {
        let path = path.index(index);
        let path = if is_new { path } else { path.child("Spec") };
        of_claim_spec(claim.member("spec"), &path, warnings);
    }
    if spec.int("revisionHistoryLimit").is_some_and(|limit| limit < 0) {
        warnings.say(
            "spec.revisionHistoryLimit: a negative value retains all historical revisions; a value \
             >= 0 is recommended",
        );
    }
}

/// A driver that gets tokens of pods gets them where logs may show them.
pub(super) fn of_driver(driver: &Value, warnings: &mut Warnings) {
    let spec = driver.member("spec");
    if !spec.items("tokenRequests").is_empty() && !spec.has("serviceAccountTokenInSecrets") {
        warnings.say(
            "spec.serviceAccountTokenInSecrets is unset; if supported by this CSI driver, set to \
             true to prevent possible logging of tokens in volume attributes",
        );
    }
}

pub(super) fn of_class(class: &Value, warnings: &mut Warnings) {
    for (index, topology) in class.items("allowedTopologies").iter().enumerate() {
        let path = Path::new("allowedTopologies").index(index).child("matchLabelExpressions");
        for (index, expression) in topology.items("matchLabelExpressions").iter().enumerate() {
            if let Some(why) = node_label::deprecated(expression.text("key")) {
                warnings.at(&path.index(index).child("key"), why);
            }
        }
    }
}

fn of_annotation(object: &Value, key: &str, why: &str, warnings: &mut Warnings) {
    let metadata = object.member("metadata");
    if metadata.member("annotations").has(key) {
        warnings.at(&Path::new("metadata").child("annotations").key(key), why);
    }
}
