//! Validation of a device in a ResourceSlice.

use api::json::Fields;
use features::Change;
use serde_json::{Value, json};
use validation::field::{Error, Path, Shown};

use super::device_names::{each, qualified, set};
use super::{device_capacity, device_names, node_allocatable};
use crate::common::Errors;
use crate::common::checks;

/// The value fields of an attribute. Exactly one must be set.
const VALUES: [&str; 8] =
    ["bool", "bools", "int", "ints", "string", "strings", "version", "versions"];
const LISTS: [&str; 4] = ["bools", "ints", "strings", "versions"];
/// The maximum number of values in all attributes of a device. Each list item counts as one.
const VALUES_MAX: usize = 48;
const VALUE_BYTES_MAX: usize = 64;
/// The limit on a device's attributes and capacities combined.
const PROPERTIES_MAX: usize = 32;
const TAINTS_MAX: usize = 16;
const CONSUMPTIONS_MAX: usize = 2;
const COUNTERS_MAX: usize = 32;

/// Validates a device, except for its node selection, which depends on the slice.
pub(super) fn validate(errors: &mut Errors, device: &Value, old: Option<&Value>, path: &Path) {
    checks::label(errors, &path.child("name"), device.text("name"));
    let count = device.entries("attributes").count() + device.entries("capacity").count();
    if count > PROPERTIES_MAX {
        let detail = format!(
            "the total number of attributes and capacities must not exceed {PROPERTIES_MAX}"
        );
        errors.push(Error::invalid(path, count, detail));
    }

    let values: usize =
        device.entries("attributes").map(|(_, each)| list_length(each).max(1)).sum();
    if values > VALUES_MAX && has_list_attribute(device) {
        let detail = format!("the total number of attribute values must not exceed {VALUES_MAX}");
        errors.push(Error::invalid(path, values, detail));
    }

    for (name, attribute) in device.entries("attributes") {
        let path = device_names::entry_path(&path.child("attributes"), name);
        qualified(errors, name, &path);
        validate_attribute(errors, attribute, &path);
    }

    // An unchanged capacity is not validated again: it may have been stored under other feature
    // gates.
    let keeps_capacity = old.is_some_and(|old| {
        let is_kept = |field: &str| checks::is_same(device.member(field), old.member(field));
        is_kept("capacity") && is_kept("allowMultipleAllocations")
    });
    for (name, capacity) in device.entries("capacity").filter(|_| !keeps_capacity) {
        let path = device_names::entry_path(&path.child("capacity"), name);
        qualified(errors, name, &path);
        device_capacity::validate(errors, capacity, device, &path.child("requestPolicy"));
    }

    let (taints_max, consumptions_max) = if errors.features.has(Change::SeparateCounterSets) {
        (TAINTS_MAX, CONSUMPTIONS_MAX)
    } else {
        (4, COUNTERS_MAX)
    };
    each(errors, device, path, ("taints", taints_max), super::validation::validate_taint);
    set(
        errors,
        device,
        path,
        ("consumesCounters", Some("counterSet"), consumptions_max),
        |errors, consumed, path| {
            validate_counters(errors, consumed, path, "counterSet");
        },
    );

    device_names::binding_conditions(errors, device, path);
    node_allocatable::validate_device(errors, device, path);
}

pub(super) fn has_list_attribute(device: &Value) -> bool {
    device.entries("attributes").any(|(_, attribute)| list_length(attribute) > 0)
}

fn list_length(attribute: &Value) -> usize {
    LISTS.into_iter().map(|list| attribute.items(list).len()).sum()
}

/// Validates a `sharedCounters` or `consumesCounters` entry. `name` is the field naming the set.
pub(super) fn validate_counters(errors: &mut Errors, set: &Value, path: &Path, name: &str) {
    checks::required_label(errors, set, path, name);
    if checks::required(errors, set, path, "counters")
        && checks::at_most(errors, set, path, "counters", COUNTERS_MAX)
    {
        for (name, _) in set.entries("counters") {
            checks::label(errors, &path.child("counters"), name);
        }
    }
}

fn validate_text(errors: &mut Errors, text: &str, is_version: bool, path: &Path) {
    if is_version && !is_semantic_version(text) {
        let detail = "must be a string compatible with semver.org spec 2.0.0";
        errors.push(Error::invalid(path, text, detail));
    }
    if text.len() > VALUE_BYTES_MAX {
        errors.push(Error::too_long(path, VALUE_BYTES_MAX));
    }
}

fn validate_attribute(errors: &mut Errors, attribute: &Value, path: &Path) {
    for (field, list, is_version) in [("string", "strings", false), ("version", "versions", true)] {
        if attribute.has(field) {
            validate_text(errors, attribute.text(field), is_version, &path.child(field));
        }
        for (index, text) in checks::strings(attribute, list) {
            validate_text(errors, text, is_version, &path.child(list).index(index));
        }
    }

    for list in LISTS.into_iter().filter(|list| attribute.has(list) && attribute.is_blank(list)) {
        let shown = Shown::json(attribute.member(list));
        errors.push(Error::invalid(&path.child(list), shown, "must not be empty if specified"));
    }

    let detail = "exactly one value must be specified";
    match VALUES.into_iter().filter(|value| attribute.has(value)).count() {
        0 if !errors.features.has(Change::DeviceValidationTags) => {
            errors.push(Error::required(path, detail));
        }
        1 => {}
        _ if !errors.features.has(Change::DeviceValidationTags) => {
            let shown = json!({
                "IntValue": attribute["int"],
                "BoolValue": attribute["bool"],
                "StringValue": attribute["string"],
                "VersionValue": attribute["version"],
            });
            errors.push(Error::invalid(path, Shown::json(&shown), detail));
        }
        _ => errors.push(Error::invalid(path, "", detail)),
    }
}

/// Whether `text` is SemVer 2.0.0: `1.2.3` with an optional `-prerelease` and `+build`.
fn is_semantic_version(text: &str) -> bool {
    let (text, build) =
        text.split_once('+').map_or((text, None), |(text, build)| (text, Some(build)));
    let (core, prerelease) =
        text.split_once('-').map_or((text, None), |(core, pre)| (core, Some(pre)));
    let is_number = |part: &str| {
        !part.is_empty()
            && part.bytes().all(|byte| byte.is_ascii_digit())
            && (part == "0" || !part.starts_with('0'))
    };
    let is_word = |part: &str| {
        !part.is_empty() && part.bytes().all(|byte| byte.is_ascii_alphanumeric() || byte == b'-')
    };
    let is_label = |part: &str| {
        is_word(part) && (is_number(part) || !part.bytes().all(|byte| byte.is_ascii_digit()))
    };
    core.split('.').count() == 3
        && core.split('.').all(is_number)
        && prerelease.is_none_or(|prerelease| prerelease.split('.').all(is_label))
        && build.is_none_or(|build| build.split('.').all(is_word))
}
