//! Applies a PersistentVolume's reclaim policy after its claim has been deleted.
//!
//! With the policy `Delete`, provisioned volumes and `hostPath` volumes under `/tmp/` are deleted.
//! Other CSI volumes, including those migrated to CSI, stay `Released`. All remaining volumes
//! become `Failed`, and get a `VolumeFailedDelete` event. A `hostPath` volume from the provisioner
//! `kubernetes.io/host-path` does not count as provisioned.

use api::json::Fields;

use crate::cluster::object::Object;
use crate::{ReconcilePass, Verb};

pub(crate) const PROVISIONED_BY: &str = "pv.kubernetes.io/provisioned-by";
const MIGRATED_TO: &str = "pv.kubernetes.io/migrated-to";
const POLICY: &str = "persistentVolumeReclaimPolicy";

pub(crate) enum ReclaimOutcome {
    Kept,
    Deleted,
    /// The volume fails, with this message in its status.
    Failed(String),
}

/// Decides whether a `Released` volume is kept, deleted or marked as failed.
/// Upstream: `findDeletablePlugin`.
pub(crate) fn outcome_for(volume: &Object) -> ReclaimOutcome {
    let spec = volume.spec();
    let provisioner = volume.annotation(PROVISIONED_BY).unwrap_or_default();
    if spec.text(POLICY) != "Delete" || volume.is_deleted {
        return ReclaimOutcome::Kept;
    }

    if !provisioner.is_empty()
        && (provisioner != "kubernetes.io/host-path" || !spec.has("hostPath"))
    {
        return ReclaimOutcome::Deleted;
    }
    if spec.has("csi") || volume.annotation(MIGRATED_TO).is_some() {
        return ReclaimOutcome::Kept;
    }

    match spec["hostPath"]["path"].as_str() {
        // Kubernetes' pattern is not anchored, so `/tmp/` may be anywhere in the path.
        Some(path) if path.split_once("/tmp/").is_some_and(|(_, rest)| !rest.is_empty()) => {
            ReclaimOutcome::Deleted
        }
        Some(path) => ReclaimOutcome::Failed(format!(
            "host_path deleter only supports /tmp/.+ but received provided {path}"
        )),
        None => ReclaimOutcome::Failed(format!(
            "error getting deleter volume plugin for volume {:?}: no {}volume plugin matched",
            volume.name(),
            // Kubernetes words this differently for NFS: it has that plugin loaded for recycling,
            // but the plugin cannot delete.
            if spec.has("nfs") { "deletable " } else { "" }
        )),
    }
}

/// Deletes a `Released` volume if its reclaim policy and its type allow that.
/// Upstream: `ProvisionController.deleteVolumeOperation`.
pub(crate) fn sync(pass: &mut ReconcilePass<'_>) {
    let volume = pass.object;
    if volume.phase() == "Released" && volume.spec()["claimRef"].has("uid") && !volume.is_deleted {
        pass.warn_not_simulated_if(
            volume.spec().text(POLICY) == "Recycle",
            "the reclaim policy Recycle",
        );
        if matches!(outcome_for(volume), ReclaimOutcome::Deleted) {
            pass.delete(Verb::Delete, volume);
        }
    }
}
