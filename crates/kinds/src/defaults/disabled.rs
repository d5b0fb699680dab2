//! Fields behind feature gates that are off. They are in the types, and are dropped on writes.

use api::json::Fields;
use serde_json::Value;

/// The way to a field; lists on it stand for each of their items.
type Way = &'static [&'static str];

/// In a pod spec.
pub(super) const OF_POD_SPEC: &[Way] =
    &[&["evictionResponders"], &["schedulingGroup"], &["volumes", "emptyDir", "mode"]];
/// In a container.
pub(super) const OF_CONTAINER: &[Way] =
    &[&["lifecycle", "stopSignal"], &["volumeMounts", "bindMountOptions"]];

/// In an object of that kind, outside its pod spec.
pub(super) fn of_kind(kind: &str) -> &'static [Way] {
    match kind {
        "Pod" => {
            &[&["status", "volumeHealth"], &["status", "nodeAllocatableResourceClaimStatuses"]]
        }
        "Node" => &[&["spec", "podPreemptionPolicy"]],
        "PersistentVolumeClaim" => &[&["status", "healthStatus"]],
        "Job" => &[&["spec", "scheduling"]],
        "CronJob" => &[&["spec", "jobTemplate", "spec", "scheduling"]],
        "ResourceClaim" => &[&["status", "allocation", "devices", "results", "skipNodeOperations"]],
        "ResourceSlice" => &[
            &["spec", "partitionTypeAttribute"],
            &["spec", "skipNodeOperations"],
            &["spec", "devices", "nodeAllocatableResources"],
        ],
        _ => &[],
    }
}

/// Removes the fields.
pub(super) fn remove(object: &mut Value, ways: &[Way]) {
    ways.iter().for_each(|way| remove_at(object, way));
}

fn remove_at(value: &mut Value, way: &[&str]) {
    match (value, way) {
        (Value::Array(items), _) => items.iter_mut().for_each(|item| remove_at(item, way)),
        (value, [last]) if value.has(last) => drop(value.take_member(last)),
        (value, [first, rest @ ..]) => {
            if let Some(inner) = value.present_mut(first) {
                remove_at(inner, rest);
            }
        }
        (_, []) => {}
    }
}
