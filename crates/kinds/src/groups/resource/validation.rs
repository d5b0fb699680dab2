//! Validation of ResourceClaim, ResourceClaimTemplate, DeviceClass and DeviceTaintRule.

use std::collections::BTreeSet;

use api::json::Fields;
use features::{Change, Features, Gate};
use serde_json::Value;
use validation::field::{Error, Path, Shown};
use validation::format;

use super::device_names::{each, qualified, set};
use super::{derived_attributes, device_names, device_selector};
use crate::common::Errors;
use crate::common::checks;
use crate::groups::core::pod::validation::volume_source;

/// The maximum length of a claim's `requests`, `constraints` and `config`.
pub(super) const ITEMS_MAX: usize = 32;
pub(super) const SUBREQUESTS_MAX: usize = 8;
const RAW_BYTES_MAX: usize = 10 * 1024;
const EFFECTS: [&str; 3] = ["NoExecute", "NoSchedule", "None"];
const NO_REQUEST: &str = "must be the name of a request in the claim or the name of a request and a \
    subrequest separated by '/'";

/// Upstream: `ValidateResourceClaim`.
pub(super) fn validate_claim_create(errors: &mut Errors, claim: &Value) {
    validate_claim(
        errors,
        claim.member("spec").member("devices"),
        &Path::new("spec").child("devices"),
    );
}

/// Upstream: `ValidateResourceClaimUpdate`.
pub(super) fn validate_claim_update(errors: &mut Errors, claim: &Value, old: &Value) {
    checks::immutable_of_type(errors, claim, old, &Path::default(), ("spec", "ResourceClaimSpec"));
    if !errors.features.has(Change::DeviceValidationTags) {
        validate_claim_create(errors, claim);
    }
}

/// Upstream: `ValidateResourceClaimTemplate`.
pub(super) fn validate_template(errors: &mut Errors, template: &Value) {
    let spec = template.member("spec");
    let path = Path::new("spec");
    volume_source::validate_template_metadata(
        errors,
        spec.member("metadata"),
        &path.child("metadata"),
    );
    validate_claim(
        errors,
        spec.member("spec").member("devices"),
        &path.child("spec").child("devices"),
    );
}

/// Upstream: `ValidateResourceClaimTemplateUpdate`.
pub(super) fn validate_template_update(errors: &mut Errors, template: &Value, old: &Value) {
    validate_template(errors, template);
    checks::immutable_of_type(
        errors,
        template,
        old,
        &Path::default(),
        ("spec", "ResourceClaimTemplateSpec"),
    );
}

/// Returns every valid request reference: `request` and `request/subrequest`.
pub(super) fn request_names(claim: &Value) -> BTreeSet<String> {
    let mut names = BTreeSet::new();
    // If several requests have the same name, only the subrequests of the last one count.
    for request in claim.items("requests").iter().rev() {
        let name = request.text("name");
        if !names.insert(name.to_owned()) {
            continue;
        }
        names.extend(
            request
                .items("firstAvailable")
                .iter()
                .map(|each| format!("{name}/{}", each.text("name"))),
        );
    }
    names
}

fn validate_claim(errors: &mut Errors, claim: &Value, path: &Path) {
    let names = request_names(claim);
    set(errors, claim, path, ("requests", Some("name"), ITEMS_MAX), validate_request);
    derived_attributes::validate(errors, claim, path);

    each(errors, claim, path, ("constraints", ITEMS_MAX), |errors, constraint, path| {
        validate_references(errors, constraint, &names, path);
        let Some(field) =
            ["matchAttribute", "distinctAttribute"].into_iter().find(|field| constraint.has(field))
        else {
            if !errors.features.on(Gate::DRAConsumableCapacity) {
                return errors.push(Error::required(&path.child("matchAttribute"), ""));
            }
            let detail = "exactly one of \"matchAttribute\" or \"distinctAttribute\" is required, but multiple fields are set";
            return errors.push(Error::required(path, detail));
        };

        let name = constraint.text(field);
        let path = path.child(field);
        qualified(errors, name, &path);
        if name.contains('/') {
            return;
        }
        if errors.features.has(Change::DeviceValidationTags) {
            let detail = "a fully qualified name must be a domain and a name separated by a slash";
            errors.push(Error::invalid(&path, name, detail));
        } else if !name.is_empty() {
            errors.push(Error::invalid(&path, name, "must include a domain"));
        }
    });

    each(errors, claim, path, ("config", ITEMS_MAX), |errors, config, path| {
        validate_references(errors, config, &names, path);
        validate_config(errors, config, path);
    });
}

/// Validates the `requests` list of a constraint or config entry.
pub(super) fn validate_references(
    errors: &mut Errors,
    parent: &Value,
    names: &BTreeSet<String>,
    path: &Path,
) {
    set(errors, parent, path, ("requests", None, ITEMS_MAX), |errors, name, path| {
        validate_reference(errors, name.as_text(), names, path);
    });
}

/// Requires `name` to refer to a request or subrequest. Upstream: `validateRequestNameRef`.
pub(super) fn validate_reference(
    errors: &mut Errors,
    name: &str,
    names: &BTreeSet<String>,
    path: &Path,
) {
    if name.split('/').count() <= 2 {
        for part in name.split('/') {
            checks::label(errors, path, part);
        }
    }
    if !names.contains(name) {
        errors.push(Error::invalid(path, name, NO_REQUEST));
    }
}

fn validate_request(errors: &mut Errors, request: &Value, path: &Path) {
    const ONE: &str = "exactly one of `exactly` or `firstAvailable` is required";
    checks::label(errors, &path.child("name"), request.text("name"));
    match (request.has("exactly"), !request.is_blank("firstAvailable")) {
        (false, false) => errors.push(Error::required(path, ONE)),
        (true, true) => {
            let detail = format!("{ONE}, but multiple fields are set");
            errors.push(Error::invalid(path, Shown::null(), detail));
            if errors.features.has(Change::DeviceValidationTags) {
                return;
            }
        }
        _ => {}
    }

    let subrequests = ("firstAvailable", Some("name"), SUBREQUESTS_MAX);
    set(errors, request, path, subrequests, |errors, request, path| {
        checks::label(errors, &path.child("name"), request.text("name"));
        validate_details(errors, request, path);
    });
    if request.has("exactly") {
        validate_details(errors, request.member("exactly"), &path.child("exactly"));
    }
}

fn validate_details(errors: &mut Errors, request: &Value, path: &Path) {
    if checks::required(errors, request, path, "deviceClassName") {
        checks::subdomain(errors, &path.child("deviceClassName"), request.text("deviceClassName"));
    }
    device_selector::validate(errors, request, path);
    let count = request.int("count").unwrap_or(0);
    let detail = match request.text("allocationMode") {
        "All" if count != 0 => Some("must not be specified when allocationMode is 'All'"),
        "ExactCount" if count <= 0 => Some("must be greater than zero"),
        _ => None,
    };
    errors.extend(detail.map(|detail| Error::invalid(&path.child("count"), count, detail)));
    checks::one_of_if_any(errors, request, path, "allocationMode", &["All", "ExactCount"]);
    validate_tolerations(errors, request, path);
}

/// Validates the `tolerations` of a device request or allocation result.
pub(super) fn validate_tolerations(errors: &mut Errors, parent: &Value, path: &Path) {
    for (index, toleration) in parent.items("tolerations").iter().enumerate() {
        let path = path.child("tolerations").index(index);
        let value = toleration.text("value");
        if !toleration.is_blank("key") {
            checks::qualified_name(errors, &path.child("key"), toleration.text("key"));
        }

        match toleration.text("operator") {
            "Exists" if !value.is_empty() => errors.push(Error::invalid(
                &path.child("value"),
                value,
                "must be empty for operator `Exists`",
            )),
            "Equal" => errors.push_invalid(&path.child("value"), value, format::label_value(value)),
            _ => checks::one_of(errors, toleration, &path, "operator", &["Equal", "Exists"]),
        }

        if !toleration.is_blank("effect") {
            checks::one_of_if_any(
                &mut errors.list,
                toleration,
                &path,
                "effect",
                effects(&errors.features),
            );
        }
    }
}

/// Validates an opaque driver configuration. Upstream: `validateDeviceConfiguration`.
pub(super) fn validate_config(errors: &mut Errors, config: &Value, path: &Path) {
    let opaque = config.member("opaque");
    let path = path.child("opaque");
    if opaque.is_null() {
        return errors.push(Error::required(&path, ""));
    }
    volume_source::driver_name(errors, opaque, &path, "driver");
    validate_raw(errors, opaque.member("parameters"), &path.child("parameters"));
}

/// Requires driver-specific data to be a JSON object of at most `RAW_BYTES_MAX` bytes.
pub(super) fn validate_raw(errors: &mut Errors, raw: &Value, path: &Path) {
    if raw.is_null() {
        errors.push(Error::required(path, ""));
    } else if raw.to_string().len() > RAW_BYTES_MAX {
        errors.push(Error::too_long(path, RAW_BYTES_MAX));
    } else if !raw.is_object() {
        errors.push(Error::invalid(path, "<value omitted>", "must be a valid JSON object"));
    }
}

/// Upstream: `ValidateDeviceClass`.
pub(super) fn validate_class(errors: &mut Errors, class: &Value) {
    let spec = class.member("spec");
    let path = Path::new("spec");
    device_selector::validate(errors, spec, &path);
    each(errors, spec, &path, ("config", ITEMS_MAX), validate_config);
    if let Some(name) = spec.member("extendedResourceName").as_str()
        && !format::extended_resource_name(name).is_empty()
    {
        errors.push(Error::invalid(
            &path.child("extendedResourceName"),
            name,
            "must be a valid extended resource name",
        ));
    }
}

/// Upstream: `ValidateDeviceTaintRule`.
pub(super) fn validate_taint_rule(errors: &mut Errors, rule: &Value) {
    let spec = rule.member("spec");
    let path = Path::new("spec");
    let selector = spec.member("deviceSelector");
    let selector_path = path.child("deviceSelector");
    if selector.has("driver") {
        volume_source::driver_name(errors, selector, &selector_path, "driver");
    }
    if selector.has("pool") {
        device_names::pool(errors, selector, &selector_path, "pool");
    }
    if selector.has("device") {
        checks::label(errors, &selector_path.child("device"), selector.text("device"));
    }
    validate_taint(errors, spec.member("taint"), &path.child("taint"));
}

/// Upstream: `validateDeviceTaint`.
pub(super) fn validate_taint(errors: &mut Errors, taint: &Value, path: &Path) {
    let value = taint.text("value");
    checks::qualified_name(errors, &path.child("key"), taint.text("key"));
    errors.push_invalid(&path.child("value"), value, format::label_value(value));
    checks::one_of(&mut errors.list, taint, path, "effect", effects(&errors.features));
}

fn effects(features: &Features) -> &'static [&'static str] {
    if features.has(Change::DeviceTaintEffectNone) { &EFFECTS } else { &EFFECTS[..2] }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;
    use crate::common::testing::messages_of;

    #[test]
    fn invalid_requests_constraints_and_config_are_rejected() {
        let claim = json!({"spec": {"devices": {"requests": [{"name": "a"}, {"name": "b",
            "firstAvailable": [{"name": "c", "allocationMode": "All", "count": 1}]}],
            "constraints": [{"requests": ["b/c", "x"]}], "config": [{}]}}});
        assert_eq!(
            messages_of(validate_claim_create, &claim),
            [
                "spec.devices.requests[0]: Required value: exactly one of `exactly` or \
                 `firstAvailable` is required",
                "spec.devices.requests[1].firstAvailable[0].deviceClassName: Required value",
                "spec.devices.requests[1].firstAvailable[0].count: Invalid value: 1: must not be \
                 specified when allocationMode is 'All'",
                "spec.devices.constraints[0].requests[1]: Invalid value: \"x\": must be the name of a \
                 request in the claim or the name of a request and a subrequest separated by '/'",
                "spec.devices.constraints[0]: Required value: exactly one of \"matchAttribute\" or \
                 \"distinctAttribute\" is required, but multiple fields are set",
                "spec.devices.config[0].opaque: Required value",
            ]
        );
    }
}
