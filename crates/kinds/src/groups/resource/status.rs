//! Status validation of ResourceClaims: `allocation`, `reservedFor` and `devices`.

use std::collections::BTreeSet;

use api::json::Fields;
use features::Change;
use serde_json::{Value, json};
use validation::field::{Error, Path, Shown};
use validation::format;

use super::device_names;
use super::device_names::{each, set};
use crate::common::Errors;
use crate::common::{checks, cidr, conditions};
use crate::groups::core::pod::validation::{affinity, volume_source};

const CONSUMERS_MAX: usize = 256;
const CONDITIONS_MAX: usize = 8;
const ADDRESSES_MAX: usize = 16;

/// Upstream: `ValidateResourceClaimStatusUpdate`.
pub(super) fn validate_claim_status_update(errors: &mut Errors, claim: &Value, old: &Value) {
    let status = claim.member("status");
    let before = old.member("status");
    let path = Path::new("status");

    set(
        errors,
        status,
        &path,
        ("reservedFor", Some("uid"), CONSUMERS_MAX),
        |errors, consumer, path| {
            for field in ["resource", "name", "uid"] {
                checks::required(errors, consumer, path, field);
            }
        },
    );
    validate_devices(errors, status, &path);

    let known = checks::texts_of(before, "reservedFor", "uid");
    let is_added = status.items("reservedFor").iter().any(|each| !known.contains(each.text("uid")));
    if !status.is_blank("reservedFor") && !status.has("allocation") {
        errors.push(Error::forbidden(
            &path.child("reservedFor"),
            "may not be specified when `allocated` is not set",
        ));
    } else if is_added && claim.member("metadata").has("deletionTimestamp") {
        let detail = "new entries may not be added while `deallocationRequested` or `deletionTimestamp` are set";
        errors.push(Error::forbidden(&path.child("reservedFor"), detail));
    }

    if status.has("allocation") && before.has("allocation") {
        checks::immutable_of_type(
            errors,
            status,
            before,
            &path,
            ("allocation", "AllocationResult"),
        );
    } else if status.has("allocation") {
        let names = super::validation::request_names(claim.member("spec").member("devices"));
        validate_allocation(errors, status.member("allocation"), &names, &path.child("allocation"));
    }
}

fn validate_allocation(
    errors: &mut Errors,
    allocation: &Value,
    names: &BTreeSet<String>,
    path: &Path,
) {
    let allocated = allocation.member("devices");
    let at = path.child("devices");

    each(
        errors,
        allocated,
        &at,
        ("results", super::validation::ITEMS_MAX),
        |errors, result, path| {
            super::validation::validate_reference(
                errors,
                result.text("request"),
                names,
                &path.child("request"),
            );
            volume_source::driver_name(errors, result, path, "driver");
            device_names::pool(errors, result, path, "pool");
            checks::label(errors, &path.child("device"), result.text("device"));
            device_names::binding_conditions(errors, result, path);
            super::slices::validate_skipped_operations(errors, result, path);
            if errors.features.has(Change::DeviceValidationTags) {
                super::validation::validate_tolerations(errors, result, path);
            }
            validate_share(errors, result, path);
        },
    );

    // The limit is doubled because `config` combines the entries of the class and the claim.
    each(
        errors,
        allocated,
        &at,
        ("config", 2 * super::validation::ITEMS_MAX),
        |errors, config, path| {
            checks::one_of(errors, config, path, "source", &["FromClaim", "FromClass"]);
            super::validation::validate_references(errors, config, names, path);
            super::validation::validate_config(errors, config, path);
        },
    );

    if allocation.has("nodeSelector") {
        affinity::validate_terms(
            errors,
            allocation.member("nodeSelector"),
            &path.child("nodeSelector"),
        );
    }
}

fn validate_share(errors: &mut Errors, device: &Value, path: &Path) {
    if let Some(id) = device.member("shareID").as_str() {
        errors.push_invalid(&path.child("shareID"), id, format::uuid(id));
    }
}

fn device_id(device: &Value) -> [&str; 4] {
    ["driver", "pool", "device", "shareID"].map(|field| device.text(field))
}

fn validate_devices(errors: &mut Errors, status: &Value, path: &Path) {
    let results = status.member("allocation").member("devices").items("results");
    let allocated: BTreeSet<_> = results.iter().map(device_id).collect();
    let mut seen = BTreeSet::new();
    // The parts of kube-apiserver's device ID have no exported Go fields, so each prints as `{}`.
    let shown = || Shown::json(&json!({"Driver": {}, "Pool": {}, "Device": {}, "ShareID": {}}));

    for (index, device) in status.items("devices").iter().enumerate() {
        let path = path.child("devices").index(index);
        volume_source::driver_name(errors, device, &path, "driver");
        device_names::pool(errors, device, &path, "pool");
        checks::label(errors, &path.child("device"), device.text("device"));
        validate_share(errors, device, &path);

        if !allocated.contains(&device_id(device)) {
            errors.push(Error::invalid(&path, shown(), "must be an allocated device in the claim"));
        }

        checks::at_most(errors, device, &path, "conditions", CONDITIONS_MAX);
        conditions::validate(errors, device, &path);
        if device.has("data") {
            super::validation::validate_raw(errors, device.member("data"), &path.child("data"));
        }
        validate_network(errors, device.member("networkData"), &path.child("networkData"));

        if !seen.insert(device_id(device)) {
            let has_tags = errors.features.has(Change::DeviceValidationTags);
            let path = if has_tags { path } else { path.child("deviceID") };
            errors.push(Error::duplicate(&path, shown()));
        }
    }
}

fn validate_network(errors: &mut Errors, network: &Value, path: &Path) {
    for (field, max) in [("interfaceName", 256), ("hardwareAddress", 128)] {
        if network.text(field).len() > max {
            errors.push(Error::too_long(&path.child(field), max));
        }
    }
    set(errors, network, path, ("ips", None, ADDRESSES_MAX), |errors, address, path| {
        let text = address.as_text();
        if cidr::lenient_network(text).is_none() {
            let detail =
                "must be a valid address in CIDR form, (e.g. 10.9.8.7/24 or 2001:db8::1/64)";
            errors.push(Error::invalid(path, text, detail));
        }
    });
}

/// Removes the devices that an update deallocates from `status.devices`. Returns whether the update
/// deallocates any device.
pub(super) fn drop_deallocated(claim: &mut Value, old: &Value) -> bool {
    let allocated = |claim: &Value| -> BTreeSet<_> {
        let results = claim["status"]["allocation"]["devices"].items("results").iter();
        results.map(|device| device_id(device).map(str::to_owned)).collect()
    };
    let released = &allocated(old) - &allocated(claim);
    if let Some(Value::Array(devices)) = claim.pointer_mut("/status/devices") {
        devices.retain(|device| !released.contains(&device_id(device).map(str::to_owned)));
    }
    !released.is_empty()
}
