//! Defaults, validation, warnings and Table columns of PersistentVolumes.

use std::cmp::Ordering;

use api::json::Fields;
use api::quantity::Quantity;
use api::time::Timestamp;
use features::Gate;
use serde_json::{Value, json};
use validation::field::{Detail, Error, Path, Shown};

use super::pod::defaults::volume;
use super::pod::validation::volume_source::Holder;
use super::pod::validation::{affinity, volume_source};
use crate::common::Errors;
use crate::common::annotations::{MOUNT_OPTIONS, OLD_STORAGE_CLASS};
use crate::common::cells::age_of;
use crate::common::claim::storage_class;
use crate::common::fields::{
    is_terminating, map, name, optional_or, present, quantity, string, strings, text,
};
use crate::common::objects::keep_status;
use crate::common::{amounts, checks, go_types, node_label};
use crate::kind::{Column, Kind, Table, Warnings};

pub(crate) const KINDS: &[Kind] = &[Kind::new("", "PersistentVolume", "persistentvolumes")
    .table(&PERSISTENT_VOLUME)
    .warnings(|new, _, warnings| volume_warnings(new, warnings))
    .rules(validate_volume_create)
    .update_rules(validate_volume_update)
    .fill_defaults(fill_volume)
    .prepare_create(prepare_create_volume)
    .prepare_update(keep_status)
    .prepare_subresource(|_, new, old, now| {
        set_phase_transition_time(new, old, now);
        true
    })
    .status_rules(|_, _, _| {})];

/// Upstream: `SetDefaults_PersistentVolume`.
fn fill_volume(object: &mut Value) {
    object.ensure("status").set_default("phase", "Pending");
    let Some(spec) = object.present_mut("spec") else { return };
    spec.set_default("persistentVolumeReclaimPolicy", "Retain");
    spec.set_absent("volumeMode", "Filesystem");
    amounts::round(spec, &["capacity"]);
    volume::fill_source(spec);
}

/// Resets the status to Pending, with the creation time as `lastPhaseTransitionTime`.
fn prepare_create_volume(object: &mut Value) {
    let mut status = json!({"phase": "Pending"});
    let created = object.member("metadata").member("creationTimestamp");
    if !created.is_null() {
        status.set("lastPhaseTransitionTime", created.clone());
    }
    object.set("status", status);
}

/// Updates `lastPhaseTransitionTime` when the phase changes, unless the client set a new time.
fn set_phase_transition_time(volume: &mut Value, old: &Value, now: Timestamp) {
    const SINCE: &str = "lastPhaseTransitionTime";
    let status = volume.ensure("status");
    let before = old.member("status");
    if status.text("phase") == before.text("phase") {
        status.set_absent(SINCE, before.member(SINCE).clone());
    } else if !status.has(SINCE) || status.member(SINCE) == before.member(SINCE) {
        status.set(SINCE, now.to_string());
    }
}

pub(crate) const ACCESS_MODES: [&str; 4] =
    ["ReadOnlyMany", "ReadWriteMany", "ReadWriteOnce", "ReadWriteOncePod"];
pub(super) const VOLUME_MODES: [&str; 2] = ["Block", "Filesystem"];

/// The spec fields that are not part of `PersistentVolumeSource`.
const NON_SOURCE_FIELDS: [&str; 9] = [
    "accessModes",
    "capacity",
    "claimRef",
    "mountOptions",
    "nodeAffinity",
    "persistentVolumeReclaimPolicy",
    "storageClassName",
    "volumeAttributesClassName",
    "volumeMode",
];

/// The volume sources that support the [`MOUNT_OPTIONS`] annotation.
const WITH_MOUNT_OPTIONS: [&str; 13] = [
    "awsElasticBlockStore",
    "azureDisk",
    "azureFile",
    "cephfs",
    "cinder",
    "gcePersistentDisk",
    "glusterfs",
    "iscsi",
    "nfs",
    "photonPersistentDisk",
    "quobyte",
    "rbd",
    "vsphereVolume",
];

pub(super) fn validate_modes(errors: &mut Errors, modes: &[Value], path: &Path) {
    for mode in modes {
        if !ACCESS_MODES.iter().any(|known| mode == known) {
            errors.push(Error::not_supported(path, Shown::json(mode), &ACCESS_MODES));
        }
    }
    let alone = modes.iter().any(|mode| mode == "ReadWriteOncePod");
    if alone
        && modes.iter().any(|mode| {
            mode != "ReadWriteOncePod" && ACCESS_MODES.iter().any(|known| mode == known)
        })
    {
        let detail = "may not use ReadWriteOncePod with other access modes";
        errors.push(Error::forbidden(path, detail));
    }
}

pub(super) fn validate_positive_quantity(errors: &mut Errors, value: &Value, path: &Path) {
    let amount = Quantity::of(value);
    if amount.sign() != Ordering::Greater {
        errors.push(Error::invalid(path, &amount.to_string(), "must be greater than zero"));
    }
}

/// Upstream: `ValidatePersistentVolume`.
fn validate_volume_create(errors: &mut Errors, object: &Value) {
    let spec = object.member("spec");
    validate_volume(errors, spec, &Path::new("spec"));
    if volume_source::is_too_long_for_iscsi(object.member("metadata").text("name"), spec) {
        let path = Path::new("spec").child("iscsi").child("targetportal");
        let portal = spec.member("iscsi").text("targetPortal");
        errors.push(Error::invalid(&path, portal, volume_source::TOO_LONG_FOR_ISCSI));
    }
    if object.member("metadata").member("annotations").has(MOUNT_OPTIONS)
        && !WITH_MOUNT_OPTIONS.iter().any(|source| spec.has(source))
    {
        let path = Path::new("metadata").child("annotations").child(MOUNT_OPTIONS);
        errors.push(Error::forbidden(&path, "may not specify mount options for this volume type"));
    }
}

fn validate_volume(errors: &mut Errors, spec: &Value, path: &Path) {
    validate_volume_modes(errors, spec, path);

    let capacity_path = path.child("capacity");
    if spec.is_blank("capacity") {
        errors.push(Error::required(&capacity_path, ""));
    }
    let capacity = spec.member("capacity");
    if !capacity.has("storage") || spec.entries("capacity").count() > 1 {
        let shown = Shown::json(capacity);
        errors.push(Error::not_supported(&capacity_path, shown, &["storage"]));
    }
    for (name, value) in spec.entries("capacity") {
        let path = capacity_path.key(name);
        let amount = Quantity::of(value);
        if amount.sign() == Ordering::Less {
            let shown = Shown::plain(amount.to_string());
            errors.push(Error::invalid(&path, shown, "must be a valid resource quantity"));
        }
        validate_positive_quantity(errors, value, &path);
    }

    let policies = ["Delete", "Recycle", "Retain"];
    let policy = "persistentVolumeReclaimPolicy";
    if !spec.is_blank(policy) {
        checks::one_of_if_any(errors, spec, path, policy, &policies);
    }

    let affinity = spec.member("nodeAffinity");
    if !affinity.is_null() {
        affinity::validate_required(
            errors,
            affinity.member("required"),
            &path.child("nodeAffinity"),
        );
    }

    volume_source::validate(errors, spec, path, Holder::PersistentVolume);
    let host_path = spec.member("hostPath").text("path");
    let root =
        host_path.starts_with('/') && host_path.split('/').all(|part| matches!(part, "" | "."));
    if root && spec.text(policy) == "Recycle" {
        let detail = "may not be 'recycle' for a hostPath mount of '/'";
        errors.push(Error::forbidden(&path.child(policy), detail));
    }

    if !spec.is_blank("storageClassName") {
        checks::subdomain(errors, &path.child("storageClassName"), spec.text("storageClassName"));
    }
    checks::one_of_if_any(errors, spec, path, "volumeMode", &VOLUME_MODES);
    validate_attributes_class(errors, spec, path);
}

pub(crate) fn validate_volume_modes(errors: &mut Errors, spec: &Value, path: &Path) {
    let path = path.child("accessModes");
    if spec.is_blank("accessModes") {
        errors.push(Error::required(&path, ""));
    }
    validate_modes(errors, spec.items("accessModes"), &path);
}

fn validate_attributes_class(errors: &mut Errors, spec: &Value, path: &Path) {
    let field = "volumeAttributesClassName";
    if !spec.has(field) {
        return;
    }
    if spec.is_blank(field) {
        errors.push(Error::required(&path.child(field), "an empty string is disallowed"));
    } else {
        checks::subdomain(errors, &path.child(field), spec.text(field));
    }
    if !spec.has("csi") {
        let detail = "has to be specified when using volumeAttributesClassName";
        errors.push(Error::required(&path.child("csi"), detail));
    }
}

fn source(spec: &Value) -> Value {
    let mut source = spec.clone();
    for field in NON_SOURCE_FIELDS {
        source.take_member(field);
    }
    source
}

/// Upstream: `ValidatePersistentVolumeUpdate`.
fn validate_volume_update(errors: &mut Errors, object: &Value, old: &Value) {
    validate_volume_create(errors, object);
    let spec = object.member("spec");
    let before = old.member("spec");
    let mut now = source(spec);
    let was = source(before);
    // `controllerExpandSecretRef` may be added later, so that an existing volume can be expanded.
    if let Some(csi) = now.present_mut("csi")
        && !was.member("csi").has("controllerExpandSecretRef")
    {
        csi.take_member("controllerExpandSecretRef");
    }

    if now != was {
        let difference =
            go_types::difference(errors.release(), "PersistentVolumeSource", &was, &now);
        let rule = "spec.persistentvolumesource is immutable after creation";
        let detail = Detail::with_rule(format!("{rule}\n{difference}"), rule);
        errors.push(Error::forbidden(&Path::new("spec").child("persistentvolumesource"), detail));
    }

    checks::immutable(errors, spec, before, &Path::default(), "volumeMode");
    let [affinity, had] = [spec, before].map(|spec| spec.member("nodeAffinity"));
    if !errors.features.on(Gate::MutablePVNodeAffinity)
        && !had.is_null()
        && affinity != had
        && *affinity != with_stable_labels(had, affinity)
    {
        let detail = "field is immutable, except for updating from beta label to GA";
        let shown = checks::shown_as(errors.release(), "VolumeNodeAffinity", affinity);
        errors.push(Error::invalid(&Path::new("nodeAffinity"), shown, detail));
    }

    if before.has("volumeAttributesClassName") && !spec.has("volumeAttributesClassName") {
        let path = Path::new("spec").child("volumeAttributesClassName");
        errors.push(Error::forbidden(&path, "update from non-nil value to nil is forbidden"));
    }
}

/// Returns the `old` node affinity with beta label keys replaced wherever `new` uses the GA key.
fn with_stable_labels(old: &Value, new: &Value) -> Value {
    let mut old = old.clone();
    let terms = old.ensure("required").items_mut("nodeSelectorTerms");
    for (term, now) in terms.zip(new.member("required").items("nodeSelectorTerms")) {
        for (requirement, now) in
            term.items_mut("matchExpressions").zip(now.items("matchExpressions"))
        {
            let stable = match requirement.text("key") {
                "failure-domain.beta.kubernetes.io/zone" => "topology.kubernetes.io/zone",
                "failure-domain.beta.kubernetes.io/region" => "topology.kubernetes.io/region",
                "beta.kubernetes.io/instance-type" => "node.kubernetes.io/instance-type",
                "beta.kubernetes.io/arch" => "kubernetes.io/arch",
                "beta.kubernetes.io/os" => "kubernetes.io/os",
                _ => continue,
            };
            if now.text("key") == stable {
                requirement.set("key", stable);
            }
        }
    }
    old
}

/// Removed volume plugins and their warnings.
const REMOVED_PLUGINS: [(&str, &str); 6] = [
    ("cephfs", "deprecated in v1.28, non-functional in v1.31+"),
    ("photonPersistentDisk", "deprecated in v1.11, non-functional in v1.16+"),
    ("scaleIO", "deprecated in v1.16, non-functional in v1.22+"),
    ("storageos", "deprecated in v1.22, non-functional in v1.25+"),
    ("glusterfs", "deprecated in v1.25, non-functional in v1.26+"),
    ("rbd", "deprecated in v1.28, non-functional in v1.31+"),
];

fn volume_warnings(volume: &Value, warnings: &mut Warnings) {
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

    let spec = volume.member("spec");
    let path = Path::new("spec");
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

    for (source, why) in REMOVED_PLUGINS {
        if spec.has(source) {
            let shown = if source == "storageos" { "storageOS" } else { source };
            warnings.at(&path.child(shown), why);
        }
    }
}

pub(super) fn of_annotation(object: &Value, key: &str, why: &str, warnings: &mut Warnings) {
    let metadata = object.member("metadata");
    if metadata.member("annotations").has(key) {
        warnings.at(&Path::new("metadata").child("annotations").key(key), why);
    }
}

/// The cell for an unset optional field.
pub(super) const UNSET: &str = "<unset>";

/// The access modes and their abbreviations, in the order in which the cell lists them.
const ACCESS_MODE_ABBREVIATIONS: [(&str, &str); 4] = [
    ("ReadWriteOnce", "RWO"),
    ("ReadOnlyMany", "ROX"),
    ("ReadWriteMany", "RWX"),
    ("ReadWriteOncePod", "RWOP"),
];

pub(super) const CAPACITY: Column =
    Column::text("Capacity", "How much the volume holds, as a quantity of bytes.");
pub(super) const MODES: Column =
    Column::text("Access Modes", "How the volume may be mounted, and by how many nodes or pods.");
pub(super) const VOLUME_MODE: Column =
    Column::text("VolumeMode", "Whether it is used as a file system or as a bare device.").wide();

static PERSISTENT_VOLUME: Table = Table::new(
    &[
        Column::NAME,
        CAPACITY,
        MODES,
        Column::text("Reclaim Policy", "What becomes of the volume when its claim is gone."),
        Column::text("Status", "Whether the volume is free, bound, released or broken."),
        Column::text("Claim", "The claim that the volume is bound to, with its namespace."),
        Column::text("StorageClass", "StorageClass of the pv"),
        Column::text("VolumeAttributesClass", "VolumeAttributesClass of the pv"),
        Column::text("Reason", "Why the volume is in its state, in a word."),
        Column::AGE,
        VOLUME_MODE,
    ],
    persistent_volume,
);

fn persistent_volume(object: &Value, now: Timestamp) -> Vec<Value> {
    vec![
        name(object),
        quantity(map(object, "/spec/capacity"), "storage").into(),
        access_modes(object, "/spec/accessModes").into(),
        text(object, "/spec/persistentVolumeReclaimPolicy"),
        phase(object).into(),
        claim(object).into(),
        storage_class(object).into(),
        optional_or(object, "/spec/volumeAttributesClassName", UNSET),
        text(object, "/status/reason"),
        age_of(object, now),
        optional_or(object, "/spec/volumeMode", UNSET),
    ]
}

fn claim(volume: &Value) -> String {
    present(volume, "/spec/claimRef").map_or_else(String::new, |claim| {
        format!("{}/{}", string(claim, "/namespace"), string(claim, "/name"))
    })
}

pub(super) fn phase(object: &Value) -> &str {
    if is_terminating(object) { "Terminating" } else { string(object, "/status/phase") }
}

pub(super) fn access_modes(object: &Value, pointer: &str) -> String {
    let modes = strings(object, pointer);
    let known = ACCESS_MODE_ABBREVIATIONS.iter().filter(|(mode, _)| modes.contains(mode));
    known.map(|(_, short)| *short).collect::<Vec<_>>().join(",")
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::common::testing::{cells, messages, some_cells};
    use crate::groups::core::persistent_volume_claim::PERSISTENT_VOLUME_CLAIM;

    #[test]
    fn a_volume_has_a_size_and_a_source() {
        let empty = json!({"spec": {}});
        assert_eq!(
            messages(|errors| validate_volume_create(errors, &empty)),
            [
                "spec.accessModes: Required value",
                "spec.capacity: Required value",
                "spec.capacity: Unsupported value: null: supported values: \"storage\"",
                "spec: Required value: must specify a volume type",
            ]
        );
    }

    #[test]
    fn a_bound_volume_shows_its_claim() {
        let object = json!({
            "metadata": {"name": "pv"},
            "spec": {
                "capacity": {"storage": "5Gi"},
                "accessModes": ["ReadWriteMany", "ReadWriteOnce", "ReadWriteMany"],
                "persistentVolumeReclaimPolicy": "Delete",
                "claimRef": {"namespace": "ns", "name": "c"},
                "storageClassName": "fast",
                "volumeAttributesClassName": "gold",
                "volumeMode": "Block",
            },
            "status": {"phase": "Bound", "reason": "r"},
        });

        assert_eq!(
            cells(&PERSISTENT_VOLUME, &object),
            json!([
                "pv",
                "5Gi",
                "RWO,RWX",
                "Delete",
                "Bound",
                "ns/c",
                "fast",
                "gold",
                "r",
                "<unknown>",
                "Block"
            ])
        );
    }

    #[test]
    fn an_empty_volume_shows_zeros_and_what_is_unset() {
        assert_eq!(
            cells(&PERSISTENT_VOLUME, &json!({})),
            json!(["", "0", "", "", "", "", "", "<unset>", "", "<unknown>", "<unset>"])
        );
    }

    #[test]
    fn deleted_volumes_and_claims_show_terminating() {
        let object = json!({
            "metadata": {"deletionTimestamp": "2026-11-30T11:00:00Z"}, "status": {"phase": "Bound"},
        });
        for table in [&PERSISTENT_VOLUME, &PERSISTENT_VOLUME_CLAIM] {
            assert_eq!(some_cells(table, &object, &["Status"]), json!(["Terminating"]));
        }
    }

    #[test]
    fn beta_annotation_overrides_storage_class_name() {
        let object = json!({
            "metadata": {"annotations": {"volume.beta.kubernetes.io/storage-class": "old"}},
            "spec": {"storageClassName": "new"},
        });
        assert_eq!(some_cells(&PERSISTENT_VOLUME, &object, &["StorageClass"]), json!(["old"]));
    }
}
