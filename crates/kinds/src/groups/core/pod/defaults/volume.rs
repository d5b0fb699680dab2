//! Defaults of volume sources, in pods and in PersistentVolumes.

use api::json::Fields;
use features::{Features, Gate};
use serde_json::{Value, json};

use super::image::pull_policy;
use super::pod_spec;
use crate::common::amounts;

/// The default for `defaultMode`.
const FILE_MODE: i64 = 0o644;

/// Defaults a pod's volume. One without a source becomes an `emptyDir`.
pub(super) fn fill(volume: &mut Value) {
    let sources = volume.as_object().map_or(0, |fields| {
        fields.iter().filter(|(name, value)| *name != "name" && !value.is_null()).count()
    });
    if sources == 0 {
        volume.set("emptyDir", json!({}));
    }

    for source in ["secret", "configMap", "downwardAPI", "projected"] {
        if let Some(source) = volume.present_mut(source) {
            source.set_default("defaultMode", FILE_MODE);
        }
    }

    if let Some(downward) = volume.present_mut("downwardAPI") {
        downward.items_mut("items").for_each(pod_spec::fill_field_ref);
    }
    if let Some(projected) = volume.present_mut("projected") {
        projected.items_mut("sources").for_each(fill_projection);
    }

    if let Some(ephemeral) = volume.present_mut("ephemeral")
        && let Some(template) = ephemeral.present_mut("volumeClaimTemplate")
        && let Some(spec) = template.present_mut("spec")
    {
        spec.set_absent("volumeMode", "Filesystem");
        amounts::round_resources(spec);
    }

    fill_source(volume);
}

fn fill_projection(source: &mut Value) {
    if let Some(downward) = source.present_mut("downwardAPI") {
        downward.items_mut("items").for_each(pod_spec::fill_field_ref);
    }
    if let Some(token) = source.present_mut("serviceAccountToken") {
        token.set_absent("expirationSeconds", 3600);
    }
}

/// Defaults the sources that pods and PersistentVolumes share.
pub(crate) fn fill_source(parent: &mut Value) {
    let defaults: [(&str, &[(&str, Value)]); 5] = [
        ("hostPath", &[("type", json!(""))]),
        ("iscsi", &[("iscsiInterface", json!("default"))]),
        (
            "rbd",
            &[
                ("pool", json!("rbd")),
                ("user", json!("admin")),
                ("keyring", json!("/etc/ceph/keyring")),
            ],
        ),
        (
            "azureDisk",
            &[
                ("cachingMode", json!("ReadWrite")),
                ("fsType", json!("ext4")),
                ("readOnly", json!(false)),
                ("kind", json!("Shared")),
            ],
        ),
        ("scaleIO", &[("storageMode", json!("ThinProvisioned")), ("fsType", json!("xfs"))]),
    ];

    for (source, fields) in defaults {
        // The `azureDisk` fields are pointers in Go, so an empty string counts as set.
        let set = if source == "azureDisk" { Value::set_absent } else { Value::set_default };
        let Some(source) = parent.present_mut(source) else { continue };
        for (field, default) in fields {
            set(source, field, default.clone());
        }
    }
}

/// Defaults the `pullPolicy` of the image volumes in a pod or pod template, if the `ImageVolume`
/// gate is on.
pub(crate) fn fill_image_volumes(object: &mut Value, features: &Features) {
    if !features.on(Gate::ImageVolume) {
        return;
    }
    if let Some(inner) =
        ["spec", "template", "jobTemplate"].into_iter().find(|name| object.has(name))
    {
        return fill_image_volumes(object.ensure(inner), features);
    }
    for image in object.items_mut("volumes").filter_map(|volume| volume.present_mut("image")) {
        let policy = pull_policy(image.text("reference"));
        image.set_default("pullPolicy", policy);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn filled(mut volume: Value) -> Value {
        fill(&mut volume);
        volume
    }

    #[test]
    fn a_volume_without_a_source_is_an_empty_directory() {
        assert_eq!(filled(json!({"name": "v"})), json!({"name": "v", "emptyDir": {}}));
    }

    #[test]
    fn projected_sources_are_defaulted() {
        let volume = json!({"name": "v", "projected": {"sources": [
            {"serviceAccountToken": {"path": "t"}},
            {"downwardAPI": {"items": [{"path": "p", "fieldRef": {"fieldPath": "metadata.name"}}]}}]}});
        let projected = &filled(volume)["projected"];
        assert_eq!(projected["defaultMode"], 420);
        assert_eq!(projected["sources"][0]["serviceAccountToken"]["expirationSeconds"], 3600);
        assert_eq!(
            projected["sources"][1]["downwardAPI"]["items"][0]["fieldRef"]["apiVersion"],
            "v1"
        );
    }

    #[test]
    fn image_pull_policy_follows_the_tag() {
        let volume = json!({"name": "v", "image": {"reference": "img:1"}});
        for (is_on, expected) in [(true, json!("IfNotPresent")), (false, Value::Null)] {
            let mut pod = json!({"spec": {"volumes": [volume]}});
            fill_image_volumes(&mut pod, &Features::default().with(Gate::ImageVolume, is_on));
            assert_eq!(pod["spec"]["volumes"][0]["image"]["pullPolicy"], expected);
        }
    }
}
