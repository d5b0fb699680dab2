//! Validation of a pod's volumes.

use std::collections::BTreeSet;

use api::json::Fields;
use api::quote::go_quote;
use serde_json::Value;
use validation::field::{Error, Path};
use validation::format;

use super::volume_source;
use super::volume_source::Holder;
use crate::common::Errors;
use crate::common::checks;

/// Returns the names of the valid volumes. Upstream: `ValidateVolumes`.
pub(super) fn validate<'a>(errors: &mut Errors, spec: &'a Value, path: &Path) -> BTreeSet<&'a str> {
    let mut names = BTreeSet::new();
    for (index, volume) in spec.items("volumes").iter().enumerate() {
        let path = path.index(index);
        let mut wrong = Errors::new(errors.features);
        volume_source::validate(&mut wrong, volume, &path, Holder::Pod);
        checks::required_label(&mut wrong, volume, &path, "name");

        let name = volume.text("name");
        if volume_source::is_too_long_for_iscsi(name, volume) {
            wrong.push(Error::invalid(
                &path.child("name"),
                name,
                volume_source::TOO_LONG_FOR_ISCSI,
            ));
        }
        if names.contains(name) {
            wrong.push(Error::duplicate(&path.child("name"), name));
        }

        if wrong.is_empty() {
            names.insert(name);
        }
        errors.extend(wrong.list);
    }
    names
}

/// An ephemeral volume gets a PersistentVolumeClaim named `<pod>-<volume>`. That name must be
/// valid, and no other volume of the pod may refer to it.
pub(super) fn validate_generated_claims(errors: &mut Errors, pod: &Value, path: &Path) {
    let name = pod.member("metadata").text("name");
    let volumes = pod.member("spec").items("volumes");
    let mut generated = BTreeSet::new();

    for (index, volume) in volumes.iter().enumerate() {
        // Stop at the error limit, because each error contains the pod's name and can be large.
        if errors.is_truncated() {
            break;
        }
        if !volume.has("ephemeral") || volume.is_blank("name") || name.is_empty() {
            continue;
        }

        let claim = format!("{name}-{}", volume.text("name"));
        for message in format::dns_subdomain(&claim, format::Unit::Characters) {
            let detail = format!("PVC name {}: {message}", go_quote(&claim));
            errors.push(Error::invalid(
                &path.index(index).child("name"),
                volume.text("name"),
                detail,
            ));
        }
        generated.insert(claim);
    }

    for (index, volume) in volumes.iter().enumerate() {
        let claim = volume.member("persistentVolumeClaim").text("claimName");
        if generated.contains(claim) {
            let path = path.index(index).child("persistentVolumeClaim").child("claimName");
            let detail = "must not reference a PVC that gets created for an ephemeral volume";
            errors.push(Error::invalid(&path, claim, detail));
        }
    }
}

/// Validates a Secret or ConfigMap volume source. `field` holds the object's name.
pub(super) fn validate_files(errors: &mut Errors, source: &Value, path: &Path, field: &str) {
    checks::required(errors, source, path, field);
    validate_mode(errors, source, path, "defaultMode");
    validate_user(errors, source, path, "defaultUser");
    validate_items(errors, source, path);
}

/// Upstream: `validateKeyToPath`, for each item.
pub(super) fn validate_items(errors: &mut Errors, source: &Value, path: &Path) {
    for (index, item) in source.items("items").iter().enumerate() {
        let path = path.child("items").index(index);
        checks::required(errors, item, &path, "key");
        checks::required(errors, item, &path, "path");
        validate_unreserved_path(errors, &path.child("path"), item.text("path"));
        validate_mode(errors, item, &path, "mode");
        validate_user(errors, item, &path, "user");
    }
}

pub(super) fn validate_mode(errors: &mut Errors, parent: &Value, path: &Path, field: &str) {
    if let Some(mode) = parent.int(field).filter(|mode| !(0..=0o777).contains(mode)) {
        let detail = "must be a number between 0 and 0777 (octal), both inclusive";
        errors.push(Error::invalid(&path.child(field), mode, detail));
    }
}

/// Validates the UID of a file's owner.
pub(super) fn validate_user(errors: &mut Errors, parent: &Value, path: &Path, field: &str) {
    let range = 0..=i64::from(i32::MAX);
    if let Some(id) = parent.int(field).filter(|id| !range.contains(id)) {
        let detail = "must be between 0 and 2147483647, inclusive";
        errors.push(Error::invalid(&path.child(field), id, detail));
    }
}

/// Upstream: `validateLocalDescendingPath`.
pub(super) fn validate_relative_path(errors: &mut Errors, path: &Path, text: &str) {
    if text.starts_with('/') {
        errors.push(Error::invalid(path, text, "must be a relative path"));
    }
    validate_no_backsteps(errors, path, text);
}

/// The kubelet reserves names that start with `..`. Upstream: `ValidateLocalNonReservedPath`.
pub(super) fn validate_unreserved_path(errors: &mut Errors, path: &Path, text: &str) {
    validate_relative_path(errors, path, text);
    if text.starts_with("..") && !text.starts_with("../") {
        errors.push(Error::invalid(path, text, "must not start with '..'"));
    }
}

/// Upstream: `validatePathNoBacksteps`.
pub(super) fn validate_no_backsteps(errors: &mut Errors, path: &Path, text: &str) {
    if text.split('/').any(|part| part == "..") {
        errors.push(Error::invalid(path, text, "must not contain '..'"));
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn volume_needs_one_source_and_a_unique_name() {
        let spec = json!({"volumes": [
            {"name": "a", "emptyDir": {}, "secret": {}},
            {"name": "b", "hostPath": {"path": ""}},
            {"name": "c", "emptyDir": {}},
            {"name": "c", "configMap": {"name": "x", "defaultMode": 512}},
        ]});
        let mut errors = Errors::default();
        let names = validate(&mut errors, &spec, &Path::new("v"));
        assert_eq!(names.into_iter().collect::<Vec<_>>(), ["c"]);
        let texts: Vec<String> = errors.iter().map(ToString::to_string).collect();
        assert_eq!(
            texts,
            [
                "v[0].secret: Forbidden: may not specify more than 1 volume type",
                "v[1].hostPath.path: Required value",
                "v[3].configMap.defaultMode: Invalid value: 512: must be a number between 0 and \
                 0777 (octal), both inclusive",
                "v[3].name: Duplicate value: \"c\"",
            ]
        );
    }
}
