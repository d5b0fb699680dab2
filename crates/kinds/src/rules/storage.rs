//! Volumes, claims, and what describes storage.

use std::cmp::Ordering;
use std::collections::{BTreeMap, BTreeSet};

use api::json::Fields;
use serde_json::Value;
use validation::field::{Error, ErrorList, Path, Shown};
use validation::format;

use super::volume_source::{self, Holder};
use super::{affinity, checks, pod, resources, selector};
use crate::annotations::{MOUNT_OPTIONS, OLD_STORAGE_CLASS};
use crate::claim::requested_storage;
use crate::internal;
use api::quantity::Quantity;

const ACCESS_MODES: [&str; 4] =
    ["ReadOnlyMany", "ReadWriteMany", "ReadWriteOnce", "ReadWriteOncePod"];
const VOLUME_MODES: [&str; 2] = ["Block", "Filesystem"];

/// The members of a volume's spec that are no source of its content.
const NO_SOURCE: [&str; 9] = [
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

/// The sources that take the annotation [`MOUNT_OPTIONS`].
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

/// The rules of a new claim.
pub(crate) fn create_claim(claim: &Value, errors: &mut ErrorList) {
    validate_claim(errors, claim.member("spec"), &Path::new("spec"));
}

/// The spec of a claim, also where it is a template.
pub(super) fn validate_claim(errors: &mut ErrorList, spec: &Value, path: &Path) {
    selector::validate(errors, spec.member("selector"), &path.child("selector"));
    let modes = spec.items("accessModes");
    let modes_path = path.child("accessModes");
    if modes.is_empty() {
        errors.push(Error::required(&modes_path, "at least 1 access mode is required"));
    }
    validate_modes(errors, modes, &modes_path);
    let storage = spec.member("resources").member("requests").member("storage");
    let storage_path = path.child("resources").key("storage");
    if storage.is_null() {
        errors.push(Error::required(&storage_path, ""));
    } else {
        more_than_nothing(errors, storage, &storage_path);
    }
    if !spec.is_blank("storageClassName") {
        checks::subdomain(errors, &path.child("storageClassName"), spec.text("storageClassName"));
    }
    let class = "volumeAttributesClassName";
    if !spec.is_blank(class) {
        checks::subdomain(errors, &path.child(class), spec.text(class));
    }
    checks::one_of_if_any(errors, spec, path, "volumeMode", &VOLUME_MODES);
    for member in ["dataSource", "dataSourceRef"] {
        let (source, path) = (spec.member(member), path.child(member));
        if source.is_null() {
            continue;
        }
        for part in ["name", "kind"] {
            checks::required(errors, source, &path, part);
        }
        let group = source.text("apiGroup");
        if !group.is_empty() {
            checks::subdomain(errors, &path.child("apiGroup"), group);
        }
        if group.is_empty() && source.text("kind") != "PersistentVolumeClaim" {
            let detail = "must be 'PersistentVolumeClaim' when referencing the default apiGroup";
            errors.push(Error::invalid(&path, source.text("kind"), detail));
        }
    }
    let [source, reference] = ["dataSource", "dataSourceRef"].map(|member| spec.member(member));
    if !reference.is_blank("namespace") {
        checks::label(
            errors,
            &path.child("dataSourceRef").child("namespace"),
            reference.text("namespace"),
        );
    }
    let differ = ["apiGroup", "kind", "name"]
        .iter()
        .any(|part| source.member(part) != reference.member(part));
    if differ && !source.is_null() && !reference.is_null() {
        // kube-apiserver shows a path here, which has no public fields.
        errors.push(Error::invalid(
            path,
            Shown::plain("{}".to_owned()),
            "must match dataSourceRef",
        ));
    }
}

fn validate_modes(errors: &mut ErrorList, modes: &[Value], path: &Path) {
    for mode in modes {
        if !ACCESS_MODES.iter().any(|known| mode == known) {
            errors.push(Error::not_supported(path, Shown::json(mode), &ACCESS_MODES));
        }
    }
    let alone = modes.iter().any(|mode| mode == "ReadWriteOncePod");
    if alone && modes.iter().any(|mode| mode != "ReadWriteOncePod") {
        let detail = "may not use ReadWriteOncePod with other access modes";
        errors.push(Error::forbidden(path, detail));
    }
}

fn more_than_nothing(errors: &mut ErrorList, value: &Value, path: &Path) {
    let amount = Quantity::of(value);
    if amount.sign() != Ordering::Greater {
        errors.push(Error::invalid(path, &amount.to_string(), "must be greater than zero"));
    }
}

/// The rules of a changed claim: a bound one may grow.
pub(crate) fn update_claim(claim: &Value, old: &Value, errors: &mut ErrorList) {
    let path = Path::new("spec");
    validate_claim(errors, claim.member("spec"), &path);
    let bound = old.member("status").text("phase") == "Bound";
    let mut spec = claim.member("spec").clone();
    let before = old.member("spec");
    // The controller that binds a claim writes this once.
    if !before.has("volumeName") {
        spec.take_member("volumeName");
    }
    if may_name_class(errors, claim, old) {
        spec.take_member("storageClassName");
    }
    if bound {
        pod::put_back(&mut spec, before, "volumeAttributesClassName");
        if let Some(requests) = spec.ensure("resources").present_mut("requests") {
            pod::put_back(requests, before.member("resources").member("requests"), "storage");
        }
    }
    if !checks::is_same(&spec, before) {
        let difference = internal::difference("PersistentVolumeClaimSpec", before, &spec);
        let detail = "spec is immutable after creation except resources.requests and \
            volumeAttributesClassName for bound claims\n";
        errors.push(Error::forbidden(&path, detail.to_owned() + &difference));
    }
    // A resize that failed may be taken back, to more than the volume has.
    let capacity = Quantity::of(old.member("status").member("capacity").member("storage"));
    if requested_storage(claim) < requested_storage(old)
        && requested_storage(claim).partial_cmp(&capacity) != Some(Ordering::Greater)
    {
        let path = path.child("resources").child("requests").child("storage");
        let detail = "field can not be less than status.capacity";
        errors.push(Error::forbidden(&path, detail));
    }
    checks::immutable(errors, claim.member("spec"), before, &Path::default(), "volumeMode");
    keeps_attributes_class(errors, claim, old);
}

/// Once a VolumeAttributesClass is in force, a claim can only change to another.
fn keeps_attributes_class(errors: &mut ErrorList, claim: &Value, old: &Value) {
    const CLASS: &str = "volumeAttributesClassName";
    let class = claim.member("spec").member(CLASS);
    if class != old.member("spec").member(CLASS)
        && claim.member("spec").is_blank(CLASS)
        && old.member("status").has("currentVolumeAttributesClassName")
    {
        let to = if class.is_null() { "nil" } else { "empty string" };
        let detail = format!(
            "update to {to} is forbidden when status.currentVolumeAttributesClassName is not nil"
        );
        errors.push(Error::forbidden(&Path::new("spec").child(CLASS), detail));
    }
}

/// Whether the update may set `storageClassName`: once, and to what the old annotation says, if
/// anything. Only in that step may the annotation go; it never changes.
fn may_name_class(errors: &mut ErrorList, claim: &Value, old: &Value) -> bool {
    let [annotation, had] = [claim, old]
        .map(|claim| claim.member("metadata").member("annotations").member(OLD_STORAGE_CLASS));
    let is_unnamed = !old.member("spec").has("storageClassName");
    let takes_over =
        is_unnamed && !had.is_null() && claim.member("spec").member("storageClassName") == had;
    let [text, before] = [annotation, had].map(|value| value.as_str().unwrap_or_default());
    if text != before && !(takes_over && annotation.is_null()) {
        let path = Path::new("metadata").child("annotations").child(OLD_STORAGE_CLASS);
        errors.push(Error::invalid(&path, text, checks::IMMUTABLE));
    }
    takes_over || (is_unnamed && had.is_null())
}

/// The rules of a new volume.
pub(crate) fn create_volume(object: &Value, errors: &mut ErrorList) {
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

fn validate_volume(errors: &mut ErrorList, spec: &Value, path: &Path) {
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
        let (path, amount) = (capacity_path.key(name), Quantity::of(value));
        if amount.sign() == Ordering::Less {
            let shown = Shown::plain(amount.to_string());
            errors.push(Error::invalid(&path, shown, "must be a valid resource quantity"));
        }
        more_than_nothing(errors, value, &path);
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

fn validate_volume_modes(errors: &mut ErrorList, spec: &Value, path: &Path) {
    let path = path.child("accessModes");
    if spec.is_blank("accessModes") {
        errors.push(Error::required(&path, ""));
    }
    validate_modes(errors, spec.items("accessModes"), &path);
}

fn validate_attributes_class(errors: &mut ErrorList, spec: &Value, path: &Path) {
    let member = "volumeAttributesClassName";
    if !spec.has(member) {
        return;
    }
    if spec.is_blank(member) {
        errors.push(Error::required(&path.child(member), "an empty string is disallowed"));
    } else {
        checks::subdomain(errors, &path.child(member), spec.text(member));
    }
    if !spec.has("csi") {
        let detail = "has to be specified when using volumeAttributesClassName";
        errors.push(Error::required(&path.child("csi"), detail));
    }
}

/// The spec of a volume that has no object of its own, but stands in an attachment.
pub(super) fn validate_inline_volume(errors: &mut ErrorList, spec: &Value, path: &Path) {
    let detail = "may not be specified in the context of inline volumes";
    for member in ["claimRef", "capacity"].into_iter().filter(|member| !spec.is_blank(member)) {
        errors.push(Error::forbidden(&path.child(member), detail));
    }
    if !spec.has("csi") {
        let detail = "has to be specified in the context of inline volumes";
        errors.push(Error::required(&path.child("csi"), detail));
    }
    validate_volume_modes(errors, spec, path);
    let policy = "persistentVolumeReclaimPolicy";
    if !matches!(spec.text(policy), "" | "Retain") {
        let detail = "may only be Retain in the context of inline volumes";
        errors.push(Error::forbidden(&path.child(policy), detail));
    }
    if spec.has("nodeAffinity") {
        errors.push(Error::forbidden(&path.child("nodeAffinity"), detail));
    }
    volume_source::validate(errors, spec, path, Holder::PersistentVolume);
    if !spec.is_blank("storageClassName") {
        errors.push(Error::forbidden(&path.child("storageClassName"), detail));
    }
    if spec.has("volumeMode") && spec.text("volumeMode") != "Filesystem" {
        let detail = "may not specify volumeMode other than Filesystem in the context of inline \
            volumes";
        errors.push(Error::forbidden(&path.child("volumeMode"), detail));
    }
}

fn source(spec: &Value) -> Value {
    let mut source = spec.clone();
    for member in NO_SOURCE {
        source.take_member(member);
    }
    source
}

/// The rules of a changed volume: its content comes from where it came from.
pub(crate) fn update_volume(object: &Value, old: &Value, errors: &mut ErrorList) {
    create_volume(object, errors);
    let (spec, before) = (object.member("spec"), old.member("spec"));
    let (mut now, was) = (source(spec), source(before));
    // This secret may be added later, so that an old volume can be expanded.
    if let Some(csi) = now.present_mut("csi")
        && !was.member("csi").has("controllerExpandSecretRef")
    {
        csi.take_member("controllerExpandSecretRef");
    }
    if now != was {
        let difference = internal::difference("PersistentVolumeSource", &was, &now);
        let detail =
            format!("spec.persistentvolumesource is immutable after creation\n{difference}");
        errors.push(Error::forbidden(&Path::new("spec").child("persistentvolumesource"), detail));
    }
    checks::immutable(errors, spec, before, &Path::default(), "volumeMode");
    let [affinity, had] = [spec, before].map(|spec| spec.member("nodeAffinity"));
    if !had.is_null() && affinity != had && *affinity != with_stable_labels(had, affinity) {
        let detail = "field is immutable, except for updating from beta label to GA";
        errors.push(Error::invalid(
            &Path::new("nodeAffinity"),
            checks::shown_as("VolumeNodeAffinity", affinity),
            detail,
        ));
    }
    if before.has("volumeAttributesClassName") && !spec.has("volumeAttributesClassName") {
        let path = Path::new("spec").child("volumeAttributesClassName");
        errors.push(Error::forbidden(&path, "update from non-nil value to nil is forbidden"));
    }
}

/// The old affinity of a volume, with the beta labels replaced that the new one replaces.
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

/// The rules of a storage class.
pub(crate) fn create_class(class: &Value, errors: &mut ErrorList) {
    let root = Path::default();
    driver_name(errors, "provisioner", class.text("provisioner"));
    parameter_names(errors, class);
    if !class.is_blank("reclaimPolicy") {
        checks::one_of_if_any(errors, class, &root, "reclaimPolicy", &["Delete", "Retain"]);
    }
    let modes = ["Immediate", "WaitForFirstConsumer"];
    checks::one_of_if_any(errors, class, &root, "volumeBindingMode", &modes);
    validate_topologies(errors, class, &root.child("allowedTopologies"));
    checks::required(errors, class, &root, "provisioner");
}

fn parameter_names(errors: &mut ErrorList, class: &Value) {
    if class.entries("parameters").any(|(name, _)| name.is_empty()) {
        errors.push(Error::invalid(&Path::new("parameters"), "", "field can not be empty."));
    }
}

/// That there is one is another rule.
fn driver_name(errors: &mut ErrorList, member: &str, name: &str) {
    if !name.is_empty() {
        let wrong = format::qualified_name(&name.to_lowercase());
        checks::each_message(errors, &Path::new(member), name, wrong);
    }
}

/// From where volumes of a class can be reached.
fn validate_topologies(errors: &mut ErrorList, class: &Value, path: &Path) {
    let mut terms: BTreeSet<BTreeMap<&str, BTreeSet<&str>>> = BTreeSet::new();
    for (index, term) in class.items("allowedTopologies").iter().enumerate() {
        let path = path.index(index).child("matchLabelExpressions");
        let mut keys = BTreeMap::new();
        for (index, requirement) in term.items("matchLabelExpressions").iter().enumerate() {
            let (path, key) = (path.index(index), requirement.text("key"));
            let (mut values, values_path) = (BTreeSet::new(), path.child("values"));
            checks::required(errors, requirement, &path, "values");
            let given = requirement.items("values").iter().filter_map(Value::as_str).enumerate();
            for (index, value) in given {
                if !values.insert(value) {
                    errors.push(Error::duplicate(&values_path.index(index), value));
                }
            }
            checks::each_message(errors, &path.child("key"), key, format::qualified_name(key));
            if keys.insert(key, values).is_some() {
                errors.push(Error::duplicate(&path.child("key"), key));
            }
        }
        // kube-apiserver compares with as many empty terms as there are terms.
        if keys.is_empty() || !terms.insert(keys) {
            errors.push(Error::duplicate(&path, ""));
        }
    }
}

/// The rules of a changed storage class.
pub(crate) fn update_class(class: &Value, old: &Value, errors: &mut ErrorList) {
    create_class(class, errors);
    for member in ["provisioner", "parameters", "reclaimPolicy", "volumeBindingMode"] {
        checks::immutable_as_declared(errors, class, old, &Path::default(), member);
    }
}

/// The rules of a VolumeAttributesClass.
pub(crate) fn create_attributes_class(class: &Value, errors: &mut ErrorList) {
    if checks::required(errors, class, &Path::default(), "driverName") {
        driver_name(errors, "driverName", class.text("driverName"));
    }
    if class.is_blank("parameters") {
        let detail = "must contain at least one key/value pair";
        errors.push(Error::required(&Path::new("parameters"), detail));
    }
    parameter_names(errors, class);
}

/// The rules of a changed VolumeAttributesClass: none of it changes.
pub(crate) fn update_attributes_class(class: &Value, old: &Value, errors: &mut ErrorList) {
    create_attributes_class(class, errors);
    for member in ["driverName", "parameters"] {
        if class.member(member) != old.member(member) {
            let detail = format!("updates to {member} are forbidden.");
            errors.push(Error::forbidden(&Path::new(member), detail));
        }
    }
}

/// The status of a claim.
pub(super) fn claim_status(errors: &mut ErrorList, status: &Value, path: &Path) {
    const STATES: [&str; 5] = [
        "ControllerResizeInProgress",
        "ControllerResizeInfeasible",
        "NodeResizeInProgress",
        "NodeResizeInfeasible",
        "NodeResizePending",
    ];
    for list in ["capacity", "allocatedResources", "allocatedResourceStatuses"] {
        let path = path.child(list);
        for (name, value) in status.entries(list) {
            if list != "capacity" {
                checks::qualified_name(errors, &path, name);
                if resources::is_native(name) && name != "storage" {
                    errors.push(Error::not_supported(&path, name, &["storage"]));
                    continue;
                }
            }
            if list == "allocatedResourceStatuses" {
                if !STATES.iter().any(|state| value == state) {
                    errors.push(Error::not_supported(&path, name, &STATES));
                }
            } else if Quantity::of(value).sign() == Ordering::Less {
                let shown = Shown::plain(Quantity::of(value).to_string());
                errors.push(Error::invalid(
                    &path.key(name),
                    shown,
                    "must be a valid resource quantity",
                ));
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    fn texts(check: impl Fn(&mut ErrorList)) -> Vec<String> {
        let mut errors = ErrorList::default();
        check(&mut errors);
        errors.iter().map(ToString::to_string).collect()
    }

    fn claim(storage: &str, phase: &str) -> Value {
        json!({"spec": {"accessModes": ["ReadWriteOnce"],
            "resources": {"requests": {"storage": storage}}}, "status": {"phase": phase}})
    }

    #[test]
    fn a_claim_says_what_it_needs() {
        let empty = json!({"spec": {}});
        assert_eq!(
            texts(|errors| create_claim(&empty, errors)),
            [
                "spec.accessModes: Required value: at least 1 access mode is required",
                "spec.resources[storage]: Required value",
            ]
        );
        assert_eq!(
            texts(|errors| create_claim(&claim("0", ""), errors)),
            ["spec.resources[storage]: Invalid value: \"0\": must be greater than zero"]
        );
    }

    #[test]
    fn only_a_bound_claim_grows() {
        let grown = |phase: &str| {
            texts(|errors| update_claim(&claim("2Gi", phase), &claim("1Gi", phase), errors))
        };
        assert!(
            grown("Pending")[0].starts_with("spec: Forbidden: spec is immutable after creation")
        );
        assert!(grown("Bound").is_empty());
        let mut old = claim("3Gi", "Bound");
        old["status"]["capacity"] = json!({"storage": "1Gi"});
        assert!(texts(|errors| update_claim(&claim("2Gi", "Bound"), &old, errors)).is_empty());
        assert_eq!(
            texts(|errors| update_claim(&claim("1Gi", "Bound"), &old, errors)),
            [
                "spec.resources.requests.storage: Forbidden: field can not be less than status.capacity"
            ]
        );
    }

    #[test]
    fn a_volume_has_a_size_and_a_source() {
        let empty = json!({"spec": {}});
        assert_eq!(
            texts(|errors| create_volume(&empty, errors)),
            [
                "spec.accessModes: Required value",
                "spec.capacity: Required value",
                "spec.capacity: Unsupported value: null: supported values: \"storage\"",
                "spec: Required value: must specify a volume type",
            ]
        );
    }

    #[test]
    fn a_storage_class_stays_as_it_is() {
        let old = json!({"provisioner": "a/b", "reclaimPolicy": "Delete", "volumeBindingMode": "Immediate"});
        let mut new = old.clone();
        new["provisioner"] = "a/c".into();
        new["volumeBindingMode"] = "WaitForFirstConsumer".into();
        assert_eq!(
            texts(|errors| update_class(&new, &old, errors)),
            [
                "provisioner: Invalid value: null: field is immutable",
                "volumeBindingMode: Invalid value: null: field is immutable",
            ]
        );
    }
}
