//! Defaults of API group `storage.k8s.io`.

use api::json::Fields;
use features::{Features, Gate};
use serde_json::{Value, json};

use crate::groups::core::pod::defaults::volume;

/// Upstream: `SetDefaults_StorageClass`.
pub(super) fn default_class(class: &mut Value) {
    class.set_absent("reclaimPolicy", "Delete");
    class.set_absent("volumeBindingMode", "Immediate");
}

/// Upstream: `SetDefaults_CSIDriver`.
pub(super) fn default_driver(driver: &mut Value, features: &Features) {
    let Some(spec) = driver.present_mut("spec") else { return };
    spec.set_default("attachRequired", true);
    for field in ["podInfoOnMount", "storageCapacity", "requiresRepublish"] {
        spec.set_default(field, false);
    }
    if features.on(Gate::SELinuxMountReadWriteOncePod) {
        spec.set_default("seLinuxMount", false);
    }
    if features.on(Gate::VolumeLimitScaling)
        && features.release().has_field("storage.v1.CSIDriverSpec", "preventPodSchedulingIfMissing")
    {
        spec.set_default("preventPodSchedulingIfMissing", false);
    }
    spec.set_absent("fsGroupPolicy", "ReadWriteOnceWithFSType");
    if spec.is_blank("volumeLifecycleModes") {
        spec.set("volumeLifecycleModes", json!(["Persistent"]));
    }
}

/// Increments `metadata.generation` if the spec changed. A create does not set that field.
pub(super) fn prepare_update_driver(driver: &mut Value, old: &Value) {
    if driver.member("spec") != old.member("spec") {
        let generation = old.member("metadata").int("generation").unwrap_or(0);
        driver.ensure("metadata").set("generation", generation.saturating_add(1));
    }
}

/// Sets the volume source defaults in a VolumeAttachment's `inlineVolumeSpec`.
pub(super) fn default_attachment(attachment: &mut Value) {
    if let Some(spec) = attachment.present_mut("spec")
        && let Some(source) = spec.present_mut("source")
        && let Some(volume) = source.present_mut("inlineVolumeSpec")
    {
        volume::fill_source(volume);
    }
}
