//! Validation of the node resources (CPU, memory and huge pages) that devices consume, as declared
//! in a device and as reported in a pod's status.

use std::collections::BTreeMap;

use api::json::Fields;
use api::quantity::Quantity;
use serde_json::Value;
use validation::field::{Error, Path, Shown};

use crate::common::{Errors, checks};

const CLAIM_STATUS: &str = "core.v1.NodeAllocatableResourceClaimStatus";
const NOT_ALLOCATABLE: &str = "must be a node allocatable resource name";

pub(super) fn validate_device(errors: &mut Errors, device: &Value, path: &Path) {
    for (name, resource) in device.entries("nodeAllocatableResources") {
        let path = path.child("nodeAllocatableResources").key(name);
        validate_name(errors, name, &path);
        validate_mapping(errors, resource.member("mapping"), device, &path.child("mapping"));
        if resource.has("overhead") {
            validate_overhead(errors, resource.member("overhead"), &path.child("overhead"));
        } else if !resource.has("mapping") {
            errors.push(Error::required(&path, "at least one of mapping or overhead must be set"));
        }
    }

    // Kubernetes 1.36 has this field instead of `nodeAllocatableResources`.
    for (name, mapping) in device.entries("nodeAllocatableResourceMappings") {
        let path = path.child("nodeAllocatableResourceMappings").key(name);
        validate_native_name(errors, name, &path);
        require_positive(errors, mapping, &path, "allocationMultiplier");
        validate_capacity_key(errors, mapping, device, &path);
        if !mapping.has("allocationMultiplier") && !mapping.has("capacityKey") {
            let detail = "at least one of allocationMultiplier or capacityKey must be set";
            errors.push(Error::invalid(&path, "", detail));
        }
    }
}

pub(crate) fn validate_pod_status(errors: &mut Errors, spec: &Value, status: &Value, path: &Path) {
    let field = "nodeAllocatableResourceClaimStatuses";
    if status.is_blank(field) {
        return;
    }

    let mut claims = checks::texts_of(spec, "resourceClaims", "resourceClaimName");
    claims.extend(checks::texts_of(status, "resourceClaimStatuses", "resourceClaimName"));

    for (index, claim) in status.items(field).iter().enumerate() {
        let path = path.child(field).index(index);
        let name = claim.text("resourceClaimName");
        // An empty name is reported by a validation tag, not here.
        if !name.is_empty() && !claims.contains(name) {
            let detail = "no mapping found in pod reference";
            errors.push(Error::invalid(&path.child("resourceClaimName"), name, detail));
        }

        if errors.release().has_field(CLAIM_STATUS, "resources") {
            validate_claimed_resources(errors, claim, &path);
        }
        for (index, mapped) in claim.items("mapping").iter().enumerate() {
            let path = path.child("mapping").index(index);
            validate_name(errors, mapped.text("name"), &path.child("name"));
            not_negative(errors, mapped, &path, "quantity");
        }
        for (index, overhead) in claim.items("overhead").iter().enumerate() {
            let path = path.child("overhead").index(index);
            validate_name(errors, overhead.text("name"), &path.child("name"));
            validate_overhead(errors, overhead, &path);
        }
    }
}

/// Validates an entry of `nodeAllocatableResourceClaimStatuses` as Kubernetes 1.36 defines it. In
/// that release, kube-apiserver has no validation tags for these fields.
fn validate_claimed_resources(errors: &mut Errors, claim: &Value, path: &Path) {
    for field in ["resourceClaimName", "containers", "resources"] {
        if claim.is_blank(field) {
            errors.push(Error::required(&path.child(field), "must not be empty"));
        }
    }
    for (name, amount) in claim.entries("resources") {
        let path = path.child("resources").key(name);
        validate_native_name(errors, name, &path);
        if Quantity::of(amount).sign().is_lt() {
            errors.push(Error::invalid(&path, Shown::json(amount), "must be non-negative"));
        }
    }
}

/// Validates `extraNodeAllocatableResources` in a pod's status (Kubernetes 1.38). One entry covers
/// the whole pod, and each other entry gives a container's share of it.
pub(crate) fn validate_extra_resources(
    errors: &mut Errors,
    spec: &Value,
    status: &Value,
    path: &Path,
) {
    let entries = status.items("extraNodeAllocatableResources");
    if entries.is_empty() {
        return;
    }

    let path = path.child("extraNodeAllocatableResources");
    let mut containers = checks::texts_of(spec, "containers", "name");
    containers.extend(checks::texts_of(spec, "initContainers", "name"));
    for (index, entry) in entries.iter().enumerate() {
        let name = entry.text("containerName");
        if !name.is_empty() && !containers.contains(name) {
            let detail = "must be empty or match the name of an entry in `spec.initContainers` or \
                `spec.containers`";
            errors.push(Error::invalid(&path.index(index).child("containerName"), name, detail));
        }
        validate_amounts(errors, entry, &path.index(index));
    }

    match entries.iter().position(|entry| entry.is_blank("containerName")) {
        Some(whole) => validate_container_shares(errors, entries, whole, &path),
        None => {
            errors.push(Error::required(&path, "must have an entry with an empty containerName"));
        }
    }
}

fn validate_amounts(errors: &mut Errors, entry: &Value, path: &Path) {
    for field in ["requests", "limits"] {
        for (name, amount) in entry.entries(field) {
            let path = path.child(field).key(name);
            validate_name(errors, name, &path);
            if Quantity::of(amount).sign().is_lt() {
                let detail = "must be greater than or equal to 0";
                errors.push(Error::invalid(&path, Shown::json(amount), detail));
            }
            let limit = entry["limits"].get(name).map(Quantity::of);
            if let Some(limit) = limit.filter(|limit| Quantity::of(amount) > *limit) {
                let detail = format!("must be less than or equal to {name} limit of {limit}");
                errors.push(Error::invalid(&path, Shown::json(amount), detail));
            }
        }
    }
}

/// Checks that the containers' requests and limits fit into the pod's entry, `entries[whole]`.
fn validate_container_shares(errors: &mut Errors, entries: &[Value], whole: usize, path: &Path) {
    let of_pod = |field: &str, name: &str| Quantity::of(&entries[whole][field][name]);
    let mut requested = BTreeMap::new();
    for (index, entry) in entries.iter().enumerate().filter(|(_, it)| !it.is_blank("containerName"))
    {
        for (name, amount) in entry.entries("requests") {
            let sum = requested.entry(name).or_insert(Quantity::of_count(0));
            *sum = sum.plus(Quantity::of(amount));
        }
        for (name, amount) in entry.entries("limits") {
            let limit = of_pod("limits", name);
            if Quantity::of(amount) > limit {
                let path = path.index(index).child("limits").key(name);
                let detail = format!(
                    "must be less than or equal to the limit of the entry with an empty containerName ({limit})"
                );
                errors.push(Error::invalid(&path, Shown::json(amount), detail));
            }
        }
    }

    for (name, sum) in requested {
        let request = of_pod("requests", name);
        if sum > request {
            let path = path.index(whole).child("requests").key(name);
            let detail = format!(
                "must be greater than or equal to the aggregate requests of the container entries ({sum})"
            );
            errors.push(Error::invalid(&path, request.to_string().as_str(), detail));
        }
    }
}

/// Rejects the name of an extended resource.
fn validate_native_name(errors: &mut Errors, name: &str, path: &Path) {
    if name.contains('/') && !name.contains("kubernetes.io/") {
        errors.push(Error::invalid(path, name, NOT_ALLOCATABLE));
    }
}

fn validate_name(errors: &mut Errors, name: &str, path: &Path) {
    if !matches!(name, "cpu" | "memory") && !name.starts_with("hugepages-") {
        errors.push(Error::invalid(path, name, NOT_ALLOCATABLE));
    }
}

fn validate_capacity_key(errors: &mut Errors, mapping: &Value, device: &Value, path: &Path) {
    let key_path = path.child("capacityKey");
    match mapping.member("capacityKey").as_str() {
        Some("") => {
            errors.push(Error::invalid(&key_path, "", "capacityKey must not be an empty string"));
        }
        Some(key) if !device.member("capacity").has(key) => {
            errors.push(checks::not_found(&key_path, key));
        }
        _ => {}
    }
}

fn validate_mapping(errors: &mut Errors, mapping: &Value, device: &Value, path: &Path) {
    validate_capacity_key(errors, mapping, device, path);
    for [set, needed] in
        [["capacityKey", "capacityMultiplier"], ["capacityMultiplier", "capacityKey"]]
    {
        if mapping.has(set) && !mapping.has(needed) {
            let error = Error::required(
                &path.child(needed),
                format!("{needed} is required when {set} is set"),
            );
            errors.push(error.with_origin("dependentRequired"));
        }
    }
    require_positive(errors, mapping, path, "capacityMultiplier");
    require_positive(errors, mapping, path, "deviceMultiplier");
}

fn require_positive(errors: &mut Errors, parent: &Value, path: &Path, field: &str) {
    if parent.has(field) && Quantity::of(parent.member(field)).sign().is_le() {
        errors.push(Error::invalid(&path.child(field), parent.text(field), "must be positive"));
    }
}

fn validate_overhead(errors: &mut Errors, overhead: &Value, path: &Path) {
    if !overhead.has("perPod") && !overhead.has("perContainer") {
        errors.push(Error::invalid(path, "", "at least one of perPod or perContainer must be set"));
    }
    not_negative(errors, overhead, path, "perPod");
    not_negative(errors, overhead, path, "perContainer");
}

fn not_negative(errors: &mut Errors, parent: &Value, path: &Path, field: &str) {
    if Quantity::of(parent.member(field)).sign().is_lt() {
        errors.push(Error::invalid(&path.child(field), parent.text(field), "must be non-negative"));
    }
}
