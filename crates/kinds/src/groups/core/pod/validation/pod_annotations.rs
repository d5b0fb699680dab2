//! Validation of well-known pod annotations.

use std::collections::BTreeSet;

use api::json::Fields;
use features::Gate;
use serde_json::{Value, json};
use validation::field::{Error, Path};

use super::{pod_spec, volume};
use crate::common::Errors;
use crate::common::annotations::{APP_ARMOR_PREFIX, MIRROR, SECCOMP_OF_POD, SECCOMP_PREFIX};
use crate::common::checks;

const TOLERATIONS: &str = "scheduler.alpha.kubernetes.io/tolerations";
const DELETION_COST: &str = "controller.kubernetes.io/pod-deletion-cost";

/// Validates the annotations of a pod or pod template. Upstream: `ValidatePodSpecificAnnotations`.
pub(crate) fn validate(errors: &mut Errors, pod: &Value, path: &Path) {
    let spec = pod.member("spec");
    let mut containers: Option<BTreeSet<&str>> = None;
    for (key, value) in pod.member("metadata").entries("annotations") {
        let value = value.as_text();
        if key == MIRROR && spec.is_blank("nodeName") {
            let detail = "must set spec.nodeName if mirror pod annotation is set";
            errors.push(Error::invalid(&path.key(key), value, detail));
        } else if key == TOLERATIONS && !value.is_empty() {
            validate_tolerations(errors, value, path);
        } else if key == DELETION_COST
            && !is_valid_deletion_cost(value)
            && errors.features.on(Gate::PodDeletionCost)
        {
            errors.push(Error::invalid(&path.key(key), value, "must be a 32bit integer"));
        } else if key == SECCOMP_OF_POD || key.starts_with(SECCOMP_PREFIX) {
            validate_seccomp(errors, value, &path.child(key));
        } else if let Some(name) = key.strip_prefix(APP_ARMOR_PREFIX) {
            let lists = ["initContainers", "containers", "ephemeralContainers"].into_iter();
            let names = lists.flat_map(|list| spec.items(list)).map(|each| each.text("name"));
            if !containers.get_or_insert_with(|| names.collect()).contains(name) {
                errors.push(Error::invalid(&path.key(key), name, "container not found"));
            }
            if !matches!(value, "" | "runtime/default" | "unconfined")
                && !value.starts_with("localhost/")
            {
                let detail = format!("invalid AppArmor profile name: {value:?}");
                errors.push(Error::invalid(&path.key(key), value, detail));
            }
        }
    }
}

fn validate_tolerations(errors: &mut Errors, text: &str, path: &Path) {
    match checks::json_in_annotation(text, "array", "[]core.Toleration") {
        Ok(list) => {
            let spec = json!({"tolerations": list});
            pod_spec::validate_tolerations(errors, &spec, &path.child(TOLERATIONS));
        }
        Err(detail) => errors.push(Error::invalid(path, TOLERATIONS, detail)),
    }
}

fn is_valid_deletion_cost(text: &str) -> bool {
    (text == "0" || !text.starts_with(['+', '0'])) && text.parse::<i32>().is_ok()
}

fn validate_seccomp(errors: &mut Errors, profile: &str, path: &Path) {
    if let Some(file) = profile.strip_prefix("localhost/") {
        volume::validate_relative_path(errors, path, file);
    } else if !matches!(profile, "runtime/default" | "docker/default" | "unconfined") {
        errors.push(Error::invalid(path, profile, "must be a valid seccomp profile"));
    }
}

/// The mirror pod and AppArmor annotations are immutable.
/// Upstream: `ValidatePodSpecificAnnotationUpdates`.
pub(crate) fn validate_update(errors: &mut Errors, pod: &Value, old: &Value, path: &Path) {
    let now = pod.member("metadata");
    let before = old.member("metadata");
    let immutable = |key: &str| match key {
        MIRROR => Some("mirror pod annotation"),
        _ => key.starts_with(APP_ARMOR_PREFIX).then_some("AppArmor annotations"),
    };
    for (key, value) in before.entries("annotations") {
        if let Some(what) =
            immutable(key).filter(|_| now.member("annotations").member(key) != value)
        {
            errors
                .push(Error::forbidden(&path.key(key), format!("may not remove or update {what}")));
        }
    }
    for (key, _) in now.entries("annotations") {
        if let Some(what) = immutable(key).filter(|_| !before.member("annotations").has(key)) {
            errors.push(Error::forbidden(&path.key(key), format!("may not add {what}")));
        }
    }
}
