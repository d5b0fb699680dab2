//! Validation of what devices take from a node's CPU and memory, in a device and in a pod's status.

use api::json::Fields;
use api::quantity::Quantity;
use serde_json::Value;
use validation::field::{Error, Path};

use crate::common::{Errors, checks};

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
        // A validation tag reports an empty name.
        if !name.is_empty() && !claims.contains(name) {
            let detail = "no mapping found in pod reference";
            errors.push(Error::invalid(&path.child("resourceClaimName"), name, detail));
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

fn validate_name(errors: &mut Errors, name: &str, path: &Path) {
    if !matches!(name, "cpu" | "memory") && !name.starts_with("hugepages-") {
        errors.push(Error::invalid(path, name, "must be a node allocatable resource name"));
    }
}

fn validate_mapping(errors: &mut Errors, mapping: &Value, device: &Value, path: &Path) {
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
    for field in ["capacityMultiplier", "deviceMultiplier"] {
        if mapping.has(field) && Quantity::of(mapping.member(field)).sign().is_le() {
            errors.push(Error::invalid(
                &path.child(field),
                mapping.text(field),
                "must be positive",
            ));
        }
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
