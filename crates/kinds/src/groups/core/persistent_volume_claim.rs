//! Defaults, validation, warnings and Table columns of PersistentVolumeClaims.

use std::cmp::Ordering;

use api::json::Fields;
use api::quantity::Quantity;
use api::time::Timestamp;
use features::Gate;
use serde_json::{Value, json};
use validation::field::{Detail, Error, Path, Shown};

use super::persistent_volume::{
    CAPACITY, MODES, UNSET, VOLUME_MODE, VOLUME_MODES, access_modes, of_annotation, phase,
    validate_modes, validate_positive_quantity,
};
use super::pod;
use super::pod::validation::resources;
use super::pod::warnings::container;
use crate::common::Errors;
use crate::common::annotations::OLD_STORAGE_CLASS;
use crate::common::cells::age_of;
use crate::common::claim::{requested_storage, storage_class};
use crate::common::conditions;
use crate::common::fields::{map, name, optional_or, quantity, string};
use crate::common::{amounts, checks, go_types, selector};
use crate::kind::{Column, Kind, Table, Warnings};

pub(crate) const KINDS: &[Kind] =
    &[Kind::new("", "PersistentVolumeClaim", "persistentvolumeclaims")
        .table(&PERSISTENT_VOLUME_CLAIM)
        .warnings(|new, _, warnings| claim_warnings(new, warnings))
        .rules(validate_claim_create)
        .update_rules(validate_claim_update)
        .fill_defaults(fill_claim)
        .read_stored(|claim| claim.ensure("status").set_default("phase", "Pending"))
        .prepare_create(prepare_create_claim)
        .prepare_update(prepare_update_claim)
        .status_rules(validate_claim_status)];

/// Defaults a claim or a claim template. Upstream: `SetDefaults_PersistentVolumeClaim`.
pub(crate) fn fill_claim(claim: &mut Value) {
    claim.ensure("status").set_default("phase", "Pending");
    amounts::round(claim.ensure("status"), &["capacity", "allocatedResources"]);
    if let Some(spec) = claim.present_mut("spec") {
        amounts::round_resources(spec);
        spec.set_absent("volumeMode", "Filesystem");
    }
}

fn prepare_create_claim(claim: &mut Value) {
    claim.set("status", json!({}));
    if let Some(spec) = claim.present_mut("spec") {
        normalize_data_sources(spec, &Value::Null);
    }
}

fn prepare_update_claim(claim: &mut Value, old: &Value) {
    claim.set("status", old.member("status").clone());
    if let Some(spec) = claim.present_mut("spec") {
        normalize_data_sources(spec, old.member("spec"));
    }
}

/// Drops unsupported data sources, then copies whichever of `dataSource` and `dataSourceRef` is set
/// to the other. A `dataSourceRef` with a namespace is not copied.
/// Upstream: `NormalizeDataSources`.
fn normalize_data_sources(spec: &mut Value, old: &Value) {
    // A `dataSource` whose kind is neither PersistentVolumeClaim nor VolumeSnapshot is kept only if
    // `dataSourceRef` is set too, or if the old spec had a data source.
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

/// Upstream: `ValidatePersistentVolumeClaim`.
fn validate_claim_create(errors: &mut Errors, claim: &Value) {
    validate_claim(errors, claim.member("spec"), &Path::new("spec"));
}

/// Upstream: `ValidatePersistentVolumeClaimSpec`.
pub(crate) fn validate_claim(errors: &mut Errors, spec: &Value, path: &Path) {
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
        validate_positive_quantity(errors, storage, &storage_path);
    }

    if !spec.is_blank("storageClassName") {
        checks::subdomain(errors, &path.child("storageClassName"), spec.text("storageClassName"));
    }
    let class = "volumeAttributesClassName";
    if !spec.is_blank(class) && errors.features.on(Gate::VolumeAttributesClass) {
        checks::subdomain(errors, &path.child(class), spec.text(class));
    }
    checks::one_of_if_any(errors, spec, path, "volumeMode", &VOLUME_MODES);

    for field in ["dataSource", "dataSourceRef"] {
        let source = spec.member(field);
        let path = path.child(field);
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

    let [source, reference] = ["dataSource", "dataSourceRef"].map(|field| spec.member(field));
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
    if !reference.is_blank("namespace") && !source.is_null() {
        errors.push(Error::invalid(
            path,
            Shown::plain("{}".to_owned()),
            "may not be specified when dataSourceRef.namespace is specified",
        ));
    } else if differ && !source.is_null() && !reference.is_null() {
        // kube-apiserver passes a `field.Path` as the bad value, which prints as `{}`.
        errors.push(Error::invalid(
            path,
            Shown::plain("{}".to_owned()),
            "must match dataSourceRef",
        ));
    }
}

/// Upstream: `ValidatePersistentVolumeClaimUpdate`.
fn validate_claim_update(errors: &mut Errors, claim: &Value, old: &Value) {
    let path = Path::new("spec");
    validate_claim(errors, claim.member("spec"), &path);

    let bound = old.member("status").text("phase") == "Bound";
    let mut spec = claim.member("spec").clone();
    let before = old.member("spec");
    // `volumeName` can be set once, when the claim is bound.
    if !before.has("volumeName") {
        spec.take_member("volumeName");
    }
    if may_set_storage_class(errors, claim, old) {
        spec.take_member("storageClassName");
    }
    if bound {
        pod::validation::put_back(&mut spec, before, "volumeAttributesClassName");
        if let Some(requests) = spec.ensure("resources").present_mut("requests") {
            pod::validation::put_back(
                requests,
                before.member("resources").member("requests"),
                "storage",
            );
        }
    }

    if !checks::is_same(&spec, before) {
        let difference =
            go_types::difference(errors.release(), "PersistentVolumeClaimSpec", before, &spec);
        let rule = "spec is immutable after creation except resources.requests and \
            volumeAttributesClassName for bound claims";
        let detail = Detail::with_rule(format!("{rule}\n{difference}"), rule);
        errors.push(Error::forbidden(&path, detail));
    }

    // To recover from a failed expansion, the request may shrink to a value above the capacity.
    let capacity = Quantity::of(old.member("status").member("capacity").member("storage"));
    if requested_storage(claim) < requested_storage(old)
        && requested_storage(claim).partial_cmp(&capacity) != Some(Ordering::Greater)
    {
        let path = path.child("resources").child("requests").child("storage");
        let detail = "field can not be less than status.capacity";
        errors.push(Error::forbidden(&path, detail));
    }

    checks::immutable(errors, claim.member("spec"), before, &Path::default(), "volumeMode");
    let class = "volumeAttributesClassName";
    if !errors.features.on(Gate::VolumeAttributesClass) && claim["spec"][class] != before[class] {
        let detail = "update is forbidden when the VolumeAttributesClass feature gate is disabled";
        errors.push(Error::forbidden(&path.child(class), detail));
    }
    forbid_clearing_attributes_class(errors, claim, old);
}

/// Forbids clearing `volumeAttributesClassName` once a class has been applied.
fn forbid_clearing_attributes_class(errors: &mut Errors, claim: &Value, old: &Value) {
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

/// Returns whether the update may set `storageClassName`: the field must have been unset, and must
/// match the old beta annotation, if there is one. Also rejects changes to the annotation, which
/// may only be removed by the update that moves its value to the field.
fn may_set_storage_class(errors: &mut Errors, claim: &Value, old: &Value) -> bool {
    let [annotation, had] = [claim, old]
        .map(|claim| claim.member("metadata").member("annotations").member(OLD_STORAGE_CLASS));
    let is_unnamed = !old.member("spec").has("storageClassName");
    let takes_over =
        is_unnamed && !had.is_null() && claim.member("spec").member("storageClassName") == had;
    let [text, before] = [annotation, had].map(Value::as_text);
    if text != before && !(takes_over && annotation.is_null()) {
        let path = Path::new("metadata").child("annotations").child(OLD_STORAGE_CLASS);
        errors.push(Error::invalid(&path, text, checks::IMMUTABLE));
    }
    takes_over || (is_unnamed && had.is_null())
}

/// Upstream: `ValidatePersistentVolumeClaimStatusUpdate`.
fn validate_claim_status(errors: &mut Errors, object: &Value, _: &Value) {
    let status = object.member("status");
    let path = &Path::new("status");
    conditions::validate_health(errors, status.member("healthStatus"), &path.child("healthStatus"));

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
            let is_known = list == "capacity" || validate_resource_key(errors, name, &path);
            if list == "allocatedResourceStatuses" {
                if !STATES.iter().any(|state| value == state) {
                    errors.push(Error::not_supported(&path, name, &STATES));
                }
            } else if is_known && Quantity::of(value).sign() == Ordering::Less {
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

/// Requires `name` to be `storage` or an extended resource, and returns whether it is valid.
fn validate_resource_key(errors: &mut Errors, name: &str, path: &Path) -> bool {
    let before = errors.iter().len();
    checks::qualified_name(errors, path, name);
    if errors.iter().len() == before && resources::is_native(name) && name != "storage" {
        errors.push(Error::not_supported(path, name, &["storage"]));
    }
    errors.iter().len() == before
}

fn claim_warnings(claim: &Value, warnings: &mut Warnings) {
    of_annotation(
        claim,
        OLD_STORAGE_CLASS,
        "deprecated since v1.8; use \"storageClassName\" attribute instead",
        warnings,
    );
    of_claim_spec(claim.member("spec"), &Path::new("spec"), warnings);
}

pub(crate) fn of_claim_spec(spec: &Value, path: &Path, warnings: &mut Warnings) {
    let resources = spec.member("resources");
    let path = path.child("resources");
    for list in ["requests", "limits"] {
        container::of_amount(resources.member(list), "storage", &path.child(list), warnings);
    }
}

pub(super) static PERSISTENT_VOLUME_CLAIM: Table = Table::new(
    &[
        Column::NAME,
        Column::text(
            "Status",
            "Whether the claim is bound to a volume, waits for one, or lost it.",
        ),
        Column::text("Volume", "The name of the PersistentVolume that backs the claim."),
        CAPACITY,
        MODES,
        Column::text("StorageClass", "StorageClass of the pvc"),
        Column::text("VolumeAttributesClass", "VolumeAttributesClass of the pvc"),
        Column::AGE,
        VOLUME_MODE,
    ],
    persistent_volume_claim,
);

fn persistent_volume_claim(object: &Value, now: Timestamp) -> Vec<Value> {
    let volume = string(object, "/spec/volumeName");
    let (capacity, modes) = if volume.is_empty() {
        (String::new(), String::new())
    } else {
        let capacity = quantity(map(object, "/status/capacity"), "storage");
        (capacity, access_modes(object, "/status/accessModes"))
    };
    vec![
        name(object),
        phase(object).into(),
        volume.into(),
        capacity.into(),
        modes.into(),
        storage_class(object).into(),
        optional_or(object, "/spec/volumeAttributesClassName", UNSET),
        age_of(object, now),
        optional_or(object, "/spec/volumeMode", UNSET),
    ]
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::common::testing;
    use crate::common::testing::{messages, some_cells};

    #[test]
    fn data_source_and_ref_are_synced() {
        let source = json!({"kind": "PersistentVolumeClaim", "name": "a"});
        for given in ["dataSource", "dataSourceRef"] {
            let mut claim = json!({"spec": {given: source}});
            prepare_create_claim(&mut claim);
            assert_eq!(claim["spec"]["dataSource"], source, "{given}");
            assert_eq!(claim["spec"]["dataSourceRef"], source, "{given}");
        }
        let mut claim = json!({"apiVersion": "v1", "spec": {"dataSourceRef": {"name": "a", "namespace": "other"}}});
        testing::prepare_and_read("", "PersistentVolumeClaim", &mut claim);
        assert!(!claim["spec"].has("dataSource") && !claim["spec"].has("dataSourceRef"));
        let mut claim = json!({"spec": {"dataSource": {"kind": "Pod", "name": "a"}}});
        prepare_create_claim(&mut claim);
        assert!(!claim["spec"].has("dataSource"));
    }

    fn claim(storage: &str, phase: &str) -> Value {
        json!({"spec": {"accessModes": ["ReadWriteOnce"],
            "resources": {"requests": {"storage": storage}}}, "status": {"phase": phase}})
    }

    #[test]
    fn access_modes_and_storage_are_required() {
        let empty = json!({"spec": {}});
        assert_eq!(
            messages(|errors| validate_claim_create(errors, &empty)),
            [
                "spec.accessModes: Required value: at least 1 access mode is required",
                "spec.resources[storage]: Required value",
            ]
        );
        assert_eq!(
            messages(|errors| validate_claim_create(errors, &claim("0", ""))),
            ["spec.resources[storage]: Invalid value: \"0\": must be greater than zero"]
        );
    }

    #[test]
    fn only_a_bound_claim_grows() {
        let grown = |phase: &str| {
            messages(|errors| {
                validate_claim_update(errors, &claim("2Gi", phase), &claim("1Gi", phase));
            })
        };
        assert!(
            grown("Pending")[0].starts_with("spec: Forbidden: spec is immutable after creation")
        );
        assert!(grown("Bound").is_empty());
        let mut old = claim("3Gi", "Bound");
        old["status"]["capacity"] = json!({"storage": "1Gi"});
        assert!(
            messages(|errors| validate_claim_update(errors, &claim("2Gi", "Bound"), &old))
                .is_empty()
        );
        assert_eq!(
            messages(|errors| validate_claim_update(errors, &claim("1Gi", "Bound"), &old)),
            [
                "spec.resources.requests.storage: Forbidden: field can not be less than status.capacity"
            ]
        );
    }

    #[test]
    fn bound_claim_shows_capacity_and_modes_from_status() {
        let mut object = json!({
            "metadata": {"name": "c"},
            "spec": {
                "accessModes": ["ReadWriteOncePod"], "storageClassName": "fast",
                "resources": {"requests": {"storage": "1Gi"}}, "volumeMode": "Filesystem",
            },
            "status": {"phase": "Pending"},
        });

        let columns = ["Status", "Volume", "Capacity", "Access Modes"];
        assert_eq!(
            some_cells(&PERSISTENT_VOLUME_CLAIM, &object, &columns),
            json!(["Pending", "", "", ""])
        );

        object["spec"]["volumeName"] = json!("pv");
        assert_eq!(
            some_cells(&PERSISTENT_VOLUME_CLAIM, &object, &columns),
            json!(["Pending", "pv", "0", ""])
        );

        object["status"] = json!({
            "phase": "Bound", "capacity": {"storage": "2Gi"},
            "accessModes": ["ReadWriteOncePod", "ReadOnlyMany"],
        });
        assert_eq!(
            some_cells(&PERSISTENT_VOLUME_CLAIM, &object, &columns),
            json!(["Bound", "pv", "2Gi", "ROX,RWOP"])
        );
    }
}
