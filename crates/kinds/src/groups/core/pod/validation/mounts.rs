//! Validation of a container's `volumeMounts` and `volumeDevices`.

use std::collections::BTreeSet;

use api::json::Fields;
use serde_json::Value;
use validation::field::{Error, Path, Shown};

use super::container::PodNames;
use super::volume;
use crate::common::Errors;
use crate::common::checks;

pub(super) fn validate_mounts(
    errors: &mut Errors,
    container: &Value,
    named: &PodNames<'_>,
    list: &Path,
) {
    let [device_names, device_paths] =
        ["name", "devicePath"].map(|field| checks::texts_of(container, "volumeDevices", field));
    let mut targets = BTreeSet::new();

    for (index, mount) in container.items("volumeMounts").iter().enumerate() {
        let path = list.index(index);
        let name = mount.text("name");
        checks::required(errors, mount, &path, "name");
        if !named.volumes.contains(name) {
            errors.push(checks::not_found(&path.child("name"), name));
        }

        let target = mount.text("mountPath");
        checks::required(errors, mount, &path, "mountPath");
        if !targets.insert(target) {
            errors.push(Error::invalid(&path.child("mountPath"), target, "must be unique"));
        }

        if device_names.contains(name) {
            let detail = "must not already exist in volumeDevices";
            errors.push(Error::invalid(&path.child("name"), name, detail));
        }
        if device_paths.contains(target) {
            let detail = "must not already exist as a path in volumeDevices";
            errors.push(Error::invalid(&path.child("mountPath"), target, detail));
        }

        let expression = mount.text("subPathExpr");
        if !mount.is_blank("subPath") {
            volume::validate_relative_path(errors, &list.child("subPath"), mount.text("subPath"));
            if !expression.is_empty() {
                let detail = "subPathExpr and subPath are mutually exclusive";
                errors.push(Error::invalid(&path.child("subPathExpr"), expression, detail));
            }
        }
        if !expression.is_empty() {
            volume::validate_relative_path(errors, &list.child("subPathExpr"), expression);
        }

        validate_propagation(errors, mount, container, list);
        validate_bind_options(errors, mount, named, &path);
    }
}

fn validate_bind_options(errors: &mut Errors, mount: &Value, named: &PodNames<'_>, path: &Path) {
    const OPTIONS: [&str; 3] = ["nodev", "noexec", "nosuid"];
    let field = "bindMountOptions";
    if mount.is_blank(field) {
        return;
    }
    let path = path.child(field);
    let mut seen = BTreeSet::new();
    for (index, option) in checks::strings(mount, field) {
        if !OPTIONS.contains(&option) {
            errors.push(Error::not_supported(&path.index(index), option, &OPTIONS));
        }
        if !seen.insert(option) {
            errors.push(Error::duplicate(&path.index(index), option));
        }
    }
    if named.image_volumes.contains(mount.text("name")) {
        let detail = "bindMountOptions may not be used with image volumes";
        errors.push(Error::invalid(&path, Shown::json(mount.member(field)), detail));
    }
}

/// Upstream: `ValidateVolumeDevices`.
pub(super) fn validate_devices(
    errors: &mut Errors,
    container: &Value,
    named: &PodNames<'_>,
    path: &Path,
) {
    let [mount_names, mount_paths] =
        ["name", "mountPath"].map(|field| checks::texts_of(container, "volumeMounts", field));
    let mut names = BTreeSet::new();
    let mut targets = BTreeSet::new();

    for (index, device) in container.items("volumeDevices").iter().enumerate() {
        let path = path.index(index);
        let name = device.text("name");
        let name_path = path.child("name");
        let target = device.text("devicePath");
        let target_path = path.child("devicePath");

        checks::required(errors, device, &path, "name");
        if names.contains(name) {
            errors.push(Error::invalid(&name_path, name, "must be unique"));
        }
        if !named.volumes.contains(name) {
            errors.push(checks::not_found(&name_path, name));
        } else if !named.block_volumes.contains(name) {
            let detail = "can only use volume source type of PersistentVolumeClaim or Ephemeral for \
                block mode";
            errors.push(Error::invalid(&name_path, name, detail));
        }

        checks::required(errors, device, &path, "devicePath");
        if targets.contains(target) {
            errors.push(Error::invalid(&target_path, target, "must be unique"));
        }
        if target.split('/').any(|part| part == "..") {
            let detail = "can not contain backsteps ('..')";
            errors.push(Error::invalid(&target_path, target, detail));
        } else {
            targets.insert(target);
        }

        if mount_names.contains(name) {
            let detail = "must not already exist in volumeMounts";
            errors.push(Error::invalid(&name_path, name, detail));
        }
        if mount_paths.contains(target) {
            let detail = "must not already exist as a path in volumeMounts";
            errors.push(Error::invalid(&target_path, target, detail));
        }

        if !name.is_empty() {
            names.insert(name);
        }
    }
}

/// Validates `mountPropagation` and `recursiveReadOnly`. `path` lacks the mount's index, as in
/// kube-apiserver's errors.
fn validate_propagation(errors: &mut Errors, mount: &Value, container: &Value, path: &Path) {
    let modes = ["Bidirectional", "HostToContainer", "None"];
    checks::one_of_if_any(errors, mount, path, "mountPropagation", &modes);
    let propagation = mount.member("mountPropagation");
    if propagation == "Bidirectional" && !container.member("securityContext").flag("privileged") {
        let detail = "Bidirectional mount propagation is available only to privileged containers";
        errors.push(Error::forbidden(&path.child("mountPropagation"), detail));
    }

    let field = "recursiveReadOnly";
    checks::one_of_if_any(errors, mount, path, field, &["Disabled", "Enabled", "IfPossible"]);
    if !matches!(mount.text(field), "Enabled" | "IfPossible") {
        return;
    }
    if !mount.flag("readOnly") {
        errors.push(Error::forbidden(
            &path.child(field),
            "may only be specified when readOnly is true",
        ));
    }
    if !propagation.is_null() && propagation != "None" {
        let detail = "may only be specified when mountPropagation is None or not specified";
        errors.push(Error::forbidden(&path.child(field), detail));
    }
}
