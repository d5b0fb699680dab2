//! Detects conflicts between the inline disk volumes (EBS, GCE, iSCSI, RBD) of pods on one node.

use std::collections::BTreeMap;

use api::json::Fields;
use serde_json::Value;

use crate::hashing::hash;

/// Maps the hash of each disk's identity to whether the pod needs exclusive access.
#[derive(Debug, Default, Hash)]
pub(crate) struct InlineDisks(BTreeMap<u64, bool>);

impl InlineDisks {
    pub(crate) fn of(spec: &Value) -> Self {
        let mut disks = BTreeMap::<u64, bool>::new();
        let mut add = |disk: u64, is_exclusive: bool| {
            *disks.entry(disk).or_default() |= is_exclusive;
        };
        for volume in spec.items("volumes") {
            if let Some(disk) = volume.get("awsElasticBlockStore") {
                add(hash(("aws", disk.text("volumeID"))), true);
            } else if let Some(disk) = volume.get("gcePersistentDisk") {
                add(hash(("gce", disk.text("pdName"))), !disk.flag("readOnly"));
            } else if let Some(disk) = volume.get("iscsi") {
                add(hash(("iscsi", disk.text("iqn"))), !disk.flag("readOnly"));
            } else if let Some(disk) = volume.get("rbd") {
                let image = hash(("rbd", disk.text("pool"), disk.text("image")));
                // Add an entry for each monitor: two volumes that share any monitor are in the same
                // Ceph cluster.
                for monitor in disk.items("monitors") {
                    add(hash((image, monitor.as_str())), !disk.flag("readOnly"));
                }
            }
        }
        Self(disks)
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// Whether both pods use the same disk, and at least one needs exclusive access.
    /// Upstream: `isVolumeConflict`.
    pub(crate) fn conflicts_with(&self, other: &Self) -> bool {
        let (fewer, more) =
            if self.0.len() < other.0.len() { (self, other) } else { (other, self) };
        fewer.0.iter().any(|(disk, own)| more.0.get(disk).is_some_and(|others| *own || *others))
    }
}
