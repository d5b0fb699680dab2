//! Conversion of the deprecated AppArmor annotations to `appArmorProfile` fields.

use std::collections::BTreeMap;

use api::json::Fields;
use serde_json::{Value, json};

use crate::common::annotations::APP_ARMOR_PREFIX;

/// The maximum length of `localhostProfile`.
const PROFILE_BYTES_MAX: usize = 4095;

/// Sets a container's missing `appArmorProfile` from its annotation, unless the annotation names
/// the same profile as the pod's security context. Windows pods are left alone.
pub(super) fn take_from_annotations(pod: &mut Value) {
    let annotations = pod.member("metadata").entries("annotations");
    let profiles = annotations.filter_map(|(key, text)| {
        Some((key.strip_prefix(APP_ARMOR_PREFIX)?.to_owned(), profile(text.as_str()?)?))
    });
    let profiles: BTreeMap<String, Value> = profiles.collect();
    let is_windows = pod.member("spec").member("os").text("name") == "windows";
    let Some(spec) = pod.present_mut("spec") else { return };
    if is_windows || profiles.is_empty() {
        return;
    }
    let of_pod = spec.member("securityContext").member("appArmorProfile").clone();
    for list in ["initContainers", "containers", "ephemeralContainers"] {
        for container in spec.items_mut(list) {
            let has_one = container.member("securityContext").has("appArmorProfile");
            let profile = profiles.get(container.text("name"));
            if let Some(profile) = profile.filter(|profile| !has_one && **profile != of_pod) {
                container.ensure("securityContext").set("appArmorProfile", profile.clone());
            }
        }
    }
}

/// Converts an annotation value to an `AppArmorProfile`, if it is valid.
pub(crate) fn profile(annotation: &str) -> Option<Value> {
    match annotation {
        "unconfined" => return Some(json!({ "type": "Unconfined" })),
        "runtime/default" => return Some(json!({ "type": "RuntimeDefault" })),
        _ => {}
    }
    let name = annotation.strip_prefix("localhost/")?;
    let is_valid = !name.is_empty() && name.trim() == name && name.len() <= PROFILE_BYTES_MAX;
    is_valid.then(|| json!({ "type": "Localhost", "localhostProfile": name }))
}

/// Adds the missing annotation for each init and regular container's effective profile, for old
/// kubelets that do not read the `appArmorProfile` fields. Windows pods are left alone.
pub(super) fn copy_to_annotations(pod: &mut Value) {
    let spec = pod.member("spec");

    let annotation = |container: &Value| {
        let profile = [container, spec]
            .into_iter()
            .find_map(|parent| parent.member("securityContext").get("appArmorProfile"))?;
        let text = match profile.text("type") {
            "Unconfined" => "unconfined".to_owned(),
            "RuntimeDefault" => "runtime/default".to_owned(),
            // Do not copy an overlong name for every container. Validation rejects it anyway.
            "Localhost" if profile.text("localhostProfile").len() > PROFILE_BYTES_MAX => {
                return None;
            }
            "Localhost" => format!("localhost/{}", profile.get("localhostProfile")?.as_str()?),
            _ => return None,
        };
        Some(([APP_ARMOR_PREFIX, container.text("name")].concat(), text))
    };

    let annotations: Value = spec
        .items("initContainers")
        .iter()
        .chain(spec.items("containers"))
        .filter_map(annotation)
        .collect();
    if spec.member("os").text("name") != "windows" {
        pod.ensure("metadata").add_missing("annotations", &annotations);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_annotation_becomes_a_field_where_there_is_none() {
        let mut pod = json!({
            "metadata": { "annotations": {
                "container.apparmor.security.beta.kubernetes.io/a": "localhost/x",
                "container.apparmor.security.beta.kubernetes.io/b": "unconfined",
                "container.apparmor.security.beta.kubernetes.io/c": "runtime/default",
                "container.apparmor.security.beta.kubernetes.io/d": "localhost/ ",
            } },
            "spec": {
                "securityContext": { "appArmorProfile": { "type": "RuntimeDefault" } },
                "containers": [
                    { "name": "a" },
                    { "name": "b", "securityContext": { "appArmorProfile": { "type": "Localhost" } } },
                    { "name": "c" },
                    { "name": "d" },
                ],
            },
        });

        take_from_annotations(&mut pod);
        let profiles: Vec<&Value> = pod["spec"]["containers"]
            .as_array()
            .unwrap()
            .iter()
            .map(|container| &container["securityContext"]["appArmorProfile"])
            .collect();
        let expected = json!([{ "type": "Localhost", "localhostProfile": "x" },
            { "type": "Localhost" }, null, null]);
        assert_eq!(json!(profiles), expected);
    }
}
