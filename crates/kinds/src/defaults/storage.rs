//! Volumes, claims, and what describes storage.

use api::json::Fields;
use serde_json::{Value, json};

use super::{amounts, volume};

/// The defaults of a claim, also where it is a template.
pub(crate) fn fill_claim(claim: &mut Value) {
    claim.ensure("status").set_default("phase", "Pending");
    amounts::round(claim.ensure("status"), &["capacity", "allocatedResources"]);
    if let Some(spec) = claim.present_mut("spec") {
        amounts::round_resources(spec);
        spec.set_absent("volumeMode", "Filesystem");
    }
}

/// The defaults of a volume.
pub(crate) fn fill_volume(object: &mut Value) {
    object.ensure("status").set_default("phase", "Pending");
    let Some(spec) = object.present_mut("spec") else { return };
    spec.set_default("persistentVolumeReclaimPolicy", "Retain");
    spec.set_absent("volumeMode", "Filesystem");
    amounts::round(spec, &["capacity"]);
    volume::fill_source(spec);
}

/// A claim that is about to be created.
pub(crate) fn prepare_create_claim(claim: &mut Value) {
    claim.set("status", json!({"phase": "Pending"}));
    if let Some(spec) = claim.present_mut("spec") {
        one_data_source(spec, &Value::Null);
    }
}

/// A claim that is about to be changed keeps its status.
pub(crate) fn prepare_update_claim(claim: &mut Value, old: &Value) {
    claim.set("status", old.member("status").clone());
    if let Some(spec) = claim.present_mut("spec") {
        one_data_source(spec, old.member("spec"));
    }
}

/// `dataSource` is the old form of `dataSourceRef`; both are written where both can say it.
fn one_data_source(spec: &mut Value, old: &Value) {
    // The gate CrossNamespaceVolumeDataSource is off.
    if !spec.member("dataSourceRef").is_blank("namespace") {
        spec.take_member("dataSourceRef");
    }
    // Other kinds count only together with a `dataSourceRef`, or if the claim had a source before.
    let source = spec.member("dataSource");
    let known = matches!(
        (source.text("apiGroup"), source.text("kind")),
        ("", "PersistentVolumeClaim") | ("snapshot.storage.k8s.io", "VolumeSnapshot")
    );
    if !known && !spec.has("dataSourceRef") && !old.has("dataSource") && !old.has("dataSourceRef") {
        spec.take_member("dataSource");
    }
    if !spec.has("dataSourceRef") && spec.has("dataSource") {
        let source = spec.member("dataSource").clone();
        spec.set("dataSourceRef", source);
    } else if !spec.has("dataSource") && spec.member("dataSourceRef").is_blank("namespace") {
        let source = spec.member("dataSourceRef").clone();
        if !source.is_null() {
            spec.set("dataSource", source);
        }
    }
}

/// A volume that is about to be created. The phase begins when the object does.
pub(crate) fn prepare_create_volume(object: &mut Value) {
    let mut status = json!({"phase": "Pending"});
    let created = object.member("metadata").member("creationTimestamp");
    if !created.is_null() {
        status.set("lastPhaseTransitionTime", created.clone());
    }
    object.set("status", status);
}

/// Notes when a volume's phase changed, unless the client does.
pub(super) fn stamp_phase(volume: &mut Value, old: &Value, now: &str) {
    const SINCE: &str = "lastPhaseTransitionTime";
    let (status, before) = (volume.ensure("status"), old.member("status"));
    if status.text("phase") == before.text("phase") {
        status.set_absent(SINCE, before.member(SINCE).clone());
    } else if !status.has(SINCE) || status.member(SINCE) == before.member(SINCE) {
        status.set(SINCE, now);
    }
}

/// The defaults of a storage class.
pub(crate) fn fill_class(class: &mut Value) {
    class.set_absent("reclaimPolicy", "Delete");
    class.set_absent("volumeBindingMode", "Immediate");
}

/// The defaults of a CSI driver.
pub(crate) fn fill_driver(driver: &mut Value) {
    let Some(spec) = driver.present_mut("spec") else { return };
    spec.set_default("attachRequired", true);
    let off = [
        "podInfoOnMount",
        "storageCapacity",
        "requiresRepublish",
        "seLinuxMount",
        "preventPodSchedulingIfMissing",
    ];
    off.into_iter().for_each(|member| spec.set_default(member, false));
    spec.set_absent("fsGroupPolicy", "ReadWriteOnceWithFSType");
    if spec.is_blank("volumeLifecycleModes") {
        spec.set("volumeLifecycleModes", json!(["Persistent"]));
    }
}

/// A CSI driver has no generation until its spec changes.
pub(crate) fn prepare_update_driver(driver: &mut Value, old: &Value) {
    if driver.member("spec") != old.member("spec") {
        let generation = old.member("metadata").int("generation").unwrap_or(0);
        driver.ensure("metadata").set("generation", generation.saturating_add(1));
    }
}

/// The defaults of an attachment: those of the volume it may hold.
pub(crate) fn fill_attachment(attachment: &mut Value) {
    if let Some(spec) = attachment.present_mut("spec")
        && let Some(source) = spec.present_mut("source")
        && let Some(volume) = source.present_mut("inlineVolumeSpec")
    {
        volume::fill_source(volume);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_source_of_data_is_written_in_both_forms() {
        let source = json!({"kind": "PersistentVolumeClaim", "name": "a"});
        for given in ["dataSource", "dataSourceRef"] {
            let mut claim = json!({"spec": {given: source}});
            prepare_create_claim(&mut claim);
            assert_eq!(claim["spec"]["dataSource"], claim["spec"]["dataSourceRef"]);
        }
        let mut claim = json!({"spec": {"dataSourceRef": {"name": "a", "namespace": "other"}}});
        prepare_create_claim(&mut claim);
        assert!(!claim["spec"].has("dataSource") && !claim["spec"].has("dataSourceRef"));
        let mut claim = json!({"spec": {"dataSource": {"kind": "Pod", "name": "a"}}});
        prepare_create_claim(&mut claim);
        assert!(!claim["spec"].has("dataSource"));
    }
}
