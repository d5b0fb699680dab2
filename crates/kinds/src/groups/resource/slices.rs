//! Validation of ResourceSlices.

use std::collections::BTreeMap;

use api::json::Fields;
use features::Change;
use serde_json::Value;
use validation::field::{Error, Path, Shown};

use super::{device, device_names};
use crate::common::Errors;
use crate::common::checks;
use crate::groups::core::pod::validation::{affinity, volume_source};

/// A ResourceSlice sets exactly one of these fields. With `perDeviceNodeSelection`, each device
/// sets one of the other three.
const NODE_SELECTION_FIELDS: [&str; 4] =
    ["nodeName", "nodeSelector", "allNodes", "perDeviceNodeSelection"];
const DEVICES_MAX: usize = 128;
/// With `Change::SeparateCounterSets`, the device limit if any device has taints or a list
/// attribute, or consumes counters.
const ADVANCED_DEVICES_MAX: usize = 64;
const COUNTER_SETS_MAX: usize = 8;

/// Upstream: `ValidateResourceSlice`.
pub(super) fn validate_slice(errors: &mut Errors, slice: &Value) {
    validate_spec(errors, slice.member("spec"), &[]);
}

fn validate_spec(errors: &mut Errors, spec: &Value, old_devices: &[Value]) {
    const ONE: &str = "exactly one of `nodeName`, `nodeSelector`, `allNodes`, `perDeviceNodeSelection` is required";
    let path = Path::new("spec");
    volume_source::driver_name(errors, spec, &path, "driver");
    device_names::pool(errors, spec.member("pool"), &path.child("pool"), "name");

    let set_fields =
        node_selection(errors, spec, &path, "must be either unset or set to a non-empty string");
    require_exactly_one(errors, &set_fields, &path, ONE, ", but multiple fields are set");

    let are_separate = errors.features.has(Change::SeparateCounterSets);
    if !are_separate {
        validate_counter_references(errors, spec, &path);
    } else if !spec.is_blank("sharedCounters") && !spec.is_blank("devices") {
        errors.push(Error::invalid(
            &path,
            "",
            "only one of `sharedCounters` or `devices` is allowed",
        ));
    }

    let is_advanced = |each: &Value| {
        !each.is_blank("taints")
            || !each.is_blank("consumesCounters")
            || device::has_list_attribute(each)
    };
    let max = if are_separate && spec.items("devices").iter().any(is_advanced) {
        ADVANCED_DEVICES_MAX
    } else {
        DEVICES_MAX
    };
    device_names::set(errors, spec, &path, ("devices", Some("name"), max), |errors, each, path| {
        let old = old_devices.iter().find(|old| old.text("name") == each.text("name"));
        device::validate(errors, each, old, path);
        validate_device_node_selection(errors, each, spec, path);
    });

    device_names::set(
        errors,
        spec,
        &path,
        ("sharedCounters", Some("name"), if are_separate { COUNTER_SETS_MAX } else { 32 }),
        |errors, set, path| {
            device::validate_counters(errors, set, path, "name");
        },
    );

    validate_partition_type(errors, spec, &path);
    validate_skipped_operations(errors, spec, &path);
}

/// Requires each device that consumes counters to have the string attribute named by
/// `partitionTypeAttribute`.
fn validate_partition_type(errors: &mut Errors, spec: &Value, path: &Path) {
    let Some(name) = spec.member("partitionTypeAttribute").as_str() else { return };
    let devices = spec.items("devices").iter().enumerate();
    let mut partitions = devices.filter(|(_, each)| !each.is_blank("consumesCounters")).peekable();
    if partitions.peek().is_none() {
        let detail = "may only be set on a slice which declares devices that consume counters";
        errors.push(Error::invalid(&path.child("partitionTypeAttribute"), name, detail));
    }

    // A name without a domain is reported by a validation tag, not here.
    let Some((domain, short_name)) = name.split_once('/') else { return };
    for (index, partition) in partitions.take(DEVICES_MAX) {
        let attributes = partition.member("attributes");
        let omits_domain = domain == spec.text("driver") && !attributes.has(name);
        let attribute = attributes.member(if omits_domain { short_name } else { name });
        let path = path.child("devices").index(index).child("attributes").key(name);
        if attribute.is_null() {
            let detail = "device consumes counters and `partitionTypeAttribute` names this \
                attribute, so it must be set";
            errors.push(Error::required(&path, detail));
        } else if !attribute.has("string") {
            let detail =
                "must be a string value because `partitionTypeAttribute` names this attribute";
            errors.push(Error::invalid(&path, Shown::json(attribute), detail));
        }
    }
}

/// Validates the `skipNodeOperations` of a slice or an allocated device.
pub(super) fn validate_skipped_operations(errors: &mut Errors, parent: &Value, path: &Path) {
    let skipped = parent.texts("skipNodeOperations");
    let skips = |operation: &str| skipped.iter().any(|each| each == operation);
    if skips("NodePrepareResources") && !skips("NodeUnprepareResources") && !skips("*") {
        let detail =
            "NodePrepareResources cannot be skipped unless NodeUnprepareResources is also skipped";
        errors.push(Error::invalid(
            &path.child("skipNodeOperations"),
            Shown::json(&skipped),
            detail,
        ));
    }
}

/// Upstream: `ValidateResourceSliceUpdate`.
pub(super) fn validate_slice_update(errors: &mut Errors, slice: &Value, old: &Value) {
    let spec = slice.member("spec");
    let before = old.member("spec");
    let path = Path::new("spec");
    checks::immutable(
        errors,
        spec.member("pool"),
        before.member("pool"),
        &path.child("pool"),
        "name",
    );
    for field in ["driver", "nodeName"] {
        checks::immutable(errors, spec, before, &path, field);
    }
    validate_spec(errors, spec, before.items("devices"));
}

fn validate_device_node_selection(errors: &mut Errors, device: &Value, spec: &Value, path: &Path) {
    const WHEN: &str = "`perDeviceNodeSelection` is set to true in the ResourceSlice spec";
    if spec.flag("perDeviceNodeSelection") {
        let set_fields = node_selection(errors, device, path, "must not be empty");
        let detail = format!(
            "exactly one of `nodeName`, `nodeSelector`, or `allNodes` is required when {WHEN}"
        );
        require_exactly_one(errors, &set_fields, path, &detail, "");
    } else if NODE_SELECTION_FIELDS.iter().any(|field| device.has(field)) {
        let detail = format!("`nodeName`, `nodeSelector` and `allNodes` can only be set if {WHEN}");
        errors.push(Error::invalid(path, Shown::null(), detail));
    }
}

/// Validates the node selection fields and returns the quoted names of those that are set.
fn node_selection(
    errors: &mut Errors,
    parent: &Value,
    path: &Path,
    if_empty: &'static str,
) -> Vec<String> {
    let mut set_fields = Vec::new();
    for field in NODE_SELECTION_FIELDS.into_iter().filter(|field| parent.has(field)) {
        let path = path.child(field);
        match parent.member(field) {
            Value::Bool(false) => {
                errors.push(Error::invalid(&path, false, "must be either unset or set to true"));
                continue;
            }
            Value::String(name) if name.is_empty() => {
                errors.push(Error::invalid(&path, "", if_empty));
                continue;
            }
            Value::String(name) => checks::subdomain(errors, &path, name),
            selector @ Value::Object(_) => {
                affinity::validate_terms(errors, selector, &path);
                if selector.items("nodeSelectorTerms").len() != 1 {
                    let shown = checks::shown_as(
                        errors.release(),
                        "NodeSelectorTerm",
                        selector.member("nodeSelectorTerms"),
                    );
                    errors.push(Error::invalid(
                        &path.child("nodeSelectorTerms"),
                        shown,
                        "must have exactly one node selector term",
                    ));
                }
            }
            _ => {}
        }

        set_fields.push(format!("`{field}`"));
    }
    set_fields
}

fn require_exactly_one(
    errors: &mut Errors,
    set_fields: &[String],
    path: &Path,
    detail: &str,
    if_many: &str,
) {
    match set_fields.len() {
        0 => errors.push(Error::required(path, detail.to_owned())),
        1 => {}
        _ => errors.push(Error::invalid(
            path,
            &format!("{{{}}}", set_fields.join(", ")),
            [detail, if_many].concat(),
        )),
    }
}

/// Requires that devices consume only counters of their own slice.
fn validate_counter_references(errors: &mut Errors, spec: &Value, path: &Path) {
    let sets: BTreeMap<_, _> = spec
        .items("sharedCounters")
        .iter()
        .map(|set| (set.text("name"), set.member("counters")))
        .collect();

    for (index, device) in spec.items("devices").iter().enumerate() {
        let path = path.child("devices").index(index).child("consumesCounters");
        for (index, consumed) in device.items("consumesCounters").iter().enumerate() {
            let mut reject = |field: &str, name: &str, what: &str| {
                let detail =
                    format!("must reference a {what} defined in the ResourceSlice sharedCounters");
                errors.push(Error::invalid(&path.index(index).child(field), name, detail));
            };
            match sets.get(consumed.text("counterSet")) {
                None => reject("counterSet", consumed.text("counterSet"), "counterSet"),
                Some(counters) => {
                    for (name, _) in
                        consumed.entries("counters").filter(|(name, _)| !counters.has(name))
                    {
                        reject("counters", name, "counter");
                    }
                }
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;
    use crate::common::testing::messages;

    fn errors_of(spec: &Value) -> Vec<String> {
        messages(|errors| validate_slice(errors, &json!({ "spec": spec })))
    }

    #[test]
    fn a_slice_sets_exactly_one_node_selection_field() {
        let mut spec = json!({
            "driver": "d.example.com", "nodeName": "n",
            "pool": { "name": "p", "generation": 1, "resourceSliceCount": 1 },
            "devices": [{ "name": "d", "attributes": { "d.example.com/v": { "version": "1.0.0-a+b" } } }],
        });
        assert!(errors_of(&spec).is_empty());
        spec["allNodes"] = true.into();
        assert_eq!(
            errors_of(&spec),
            ["spec: Invalid value: \"{`nodeName`, `allNodes`}\": exactly one of `nodeName`, \
              `nodeSelector`, `allNodes`, `perDeviceNodeSelection` is required, but multiple fields are set"]
        );
    }

    #[test]
    fn an_attribute_has_one_value() {
        let spec = json!({
            "driver": "d", "nodeName": "n", "pool": { "name": "p", "resourceSliceCount": 1 },
            "devices": [
                { "name": "d", "attributes": { "a": {}, "b": { "version": "1.02.3" } } },
                { "name": "d" },
            ],
        });
        assert_eq!(
            errors_of(&spec),
            [
                "spec.devices[0].attributes[a]: Invalid value: \"\": exactly one value must be specified",
                "spec.devices[0].attributes[b].version: Invalid value: \"1.02.3\": must be a string \
              compatible with semver.org spec 2.0.0",
                "spec.devices[1]: Duplicate value: \"d\"",
            ]
        );
    }
}
