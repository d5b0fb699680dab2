//! Special cases in dropping the feature-gated fields of core types.

use std::collections::BTreeSet;

use api::json::Fields;
use features::Gate;
use serde_json::Value;

/// A feature gate, and a function that modifies a struct before the gate's fields are dropped.
pub(crate) type Exception = (Gate, fn(&mut Value));

pub(crate) fn exceptions(type_name: &str) -> &'static [Exception] {
    match type_name {
        "Container" | "EphemeralContainer" => &[
            (Gate::PodLifecycleSleepAction, drop_sleep_hooks),
            (Gate::ContainerStopSignals, drop_signal_lifecycle),
        ],
        "PersistentVolumeClaimSpec" => {
            &[(Gate::CrossNamespaceVolumeDataSource, drop_foreign_source)]
        }
        "PodSpec" => &[(Gate::ImageVolume, drop_image_volumes)],
        "SecurityContext" => &[(Gate::ProcMountType, reset_proc_mount)],
        _ => &[],
    }
}

/// The value that a gated field may have even while its gate is off. `within` is the name of the
/// field that contains the field's struct.
pub(crate) fn ungated_value(within: &str, field: &str) -> Option<&'static str> {
    match (within, field) {
        ("dataSourceRef", "namespace") => Some(""),
        ("initContainers", "restartPolicy") => Some("Always"),
        ("securityContext", "procMount") => Some("Default"),
        _ => None,
    }
}

/// A feature gate that the stored object counts as using even if it sets none of the gate's fields.
/// An update may then set these fields.
pub(crate) fn implied_gate(old: &Value) -> Option<Gate> {
    old.member("spec").has("dataSourceRef").then_some(Gate::CrossNamespaceVolumeDataSource)
}

fn drop_sleep_hooks(container: &mut Value) {
    let Some(lifecycle) = container.present_mut("lifecycle") else { return };
    for hook in ["postStart", "preStop"] {
        if lifecycle.entries(hook).map(|(name, _)| name).eq(["sleep"]) {
            lifecycle.take_member(hook);
        }
    }
    if container.entries("lifecycle").next().is_none() {
        container.take_member("lifecycle");
    }
}

fn drop_signal_lifecycle(container: &mut Value) {
    if container.entries("lifecycle").map(|(name, _)| name).eq(["stopSignal"]) {
        container.take_member("lifecycle");
    }
}

fn drop_foreign_source(spec: &mut Value) {
    if !spec.member("dataSourceRef").is_blank("namespace") {
        spec.take_member("dataSourceRef");
    }
}

/// Removes image volumes entirely, along with their mounts. Upstream: `dropImageVolumes`.
fn drop_image_volumes(spec: &mut Value) {
    let images = spec.items("volumes").iter().filter(|volume| volume.has("image"));
    let names: BTreeSet<_> = images.map(|volume| volume.text("name").to_owned()).collect();
    remove_items(spec, "volumes", |volume| volume.has("image"));
    for list in ["containers", "initContainers", "ephemeralContainers"] {
        for container in spec.items_mut(list) {
            remove_items(container, "volumeMounts", |mount| names.contains(mount.text("name")));
        }
    }
}

fn remove_items(parent: &mut Value, list: &str, is_removed: impl Fn(&Value) -> bool) {
    let Some(Value::Array(items)) = parent.present_mut(list) else { return };
    items.retain(|item| !is_removed(item));
    if items.is_empty() {
        parent.take_member(list);
    }
}

fn reset_proc_mount(context: &mut Value) {
    if context.has("procMount") {
        context.set("procMount", "Default");
    }
}
