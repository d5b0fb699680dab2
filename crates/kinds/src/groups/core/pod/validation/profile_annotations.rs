//! Checks that seccomp and AppArmor fields match their deprecated annotations.

use api::json::Fields;
use serde_json::Value;
use validation::field::{Error, Path};

use crate::common::Errors;
use crate::common::annotations::{APP_ARMOR_PREFIX, SECCOMP_OF_POD, SECCOMP_PREFIX};

/// Validates a new pod or a template. `path` is the path of its spec.
pub(super) fn validate(errors: &mut Errors, pod: &Value, path: &Path) {
    let annotations = pod.member("metadata").member("annotations");
    let spec = pod.member("spec");
    let names_profile = |key: &str| {
        [SECCOMP_OF_POD, SECCOMP_PREFIX, APP_ARMOR_PREFIX].iter().any(|name| key.starts_with(name))
    };
    if !pod.member("metadata").entries("annotations").any(|(key, _)| names_profile(key)) {
        return;
    }

    let of_pod = spec.member("securityContext");
    let at = path.child("securityContext").child("seccompProfile");
    let annotation = annotations.member(SECCOMP_OF_POD);
    require_same_profile(errors, "seccomp", of_pod.member("seccompProfile"), annotation, &at);

    for list in ["initContainers", "containers", "ephemeralContainers"] {
        for (index, container) in spec.items(list).iter().enumerate() {
            let own = container.member("securityContext");
            let name = container.text("name");
            let path = path.child(list).index(index).child("securityContext");
            let annotation = annotations.member(&format!("{SECCOMP_PREFIX}{name}"));
            let at = path.child("seccompProfile");
            require_same_profile(errors, "seccomp", own.member("seccompProfile"), annotation, &at);

            if spec.member("os").text("name") != "windows" {
                let context = if own.has("appArmorProfile") { own } else { of_pod };
                let annotation = annotations.member(&format!("{APP_ARMOR_PREFIX}{name}"));
                let at = path.child("appArmorProfile");
                require_same_profile(
                    errors,
                    "apparmor",
                    context.member("appArmorProfile"),
                    annotation,
                    &at,
                );
            }
        }
    }
}

fn require_same_profile(
    errors: &mut Errors,
    module: &str,
    profile: &Value,
    annotation: &Value,
    path: &Path,
) {
    let Some(annotation) = annotation.as_str() else { return };
    let (field, what) = match (profile.text("type"), annotation.strip_prefix("localhost/")) {
        ("Localhost", Some(file)) if profile.member("localhostProfile") == file => return,
        ("Localhost", Some(_)) => ("localhostProfile", "profile"),
        ("Unconfined", _) if annotation == "unconfined" => return,
        ("RuntimeDefault", _) if annotation == "runtime/default" => return,
        ("RuntimeDefault", _) if (module, annotation) == ("seccomp", "docker/default") => return,
        ("Localhost" | "Unconfined" | "RuntimeDefault", _) => ("type", "type"),
        _ => return,
    };
    let detail = format!("{module} {what} in annotation and field must match");
    errors.push(Error::forbidden(&path.child(field), detail));
}
