//! Validation of volume sources, in pods and in PersistentVolumes.

use std::cmp::Ordering;

use api::json::Fields;
use api::quantity::Quantity;
use features::Change;
use serde_json::Value;
use validation::field::{Error, Path, Shown};
use validation::format;

use super::{projected, volume};
use crate::common::Errors;
use crate::common::checks;
use crate::groups::core::persistent_volume_claim;

/// The kind of object that contains the volume source. Some rules differ between the two.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Holder {
    Pod,
    PersistentVolume,
}

/// The order in which the sources of a pod's volume are validated.
const ORDER: [&str; 31] = [
    "emptyDir",
    "hostPath",
    "gitRepo",
    "gcePersistentDisk",
    "awsElasticBlockStore",
    "secret",
    "nfs",
    "iscsi",
    "glusterfs",
    "flocker",
    "persistentVolumeClaim",
    "rbd",
    "cinder",
    "cephfs",
    "quobyte",
    "downwardAPI",
    "fc",
    "flexVolume",
    "configMap",
    "azureFile",
    "vsphereVolume",
    "photonPersistentDisk",
    "portworxVolume",
    "azureDisk",
    "storageos",
    "local",
    "projected",
    "scaleIO",
    "csi",
    "ephemeral",
    "image",
];

const PERSISTENT_ORDER: [&str; 22] = [
    "hostPath",
    "gcePersistentDisk",
    "awsElasticBlockStore",
    "glusterfs",
    "flocker",
    "nfs",
    "rbd",
    "quobyte",
    "cephfs",
    "iscsi",
    "cinder",
    "fc",
    "flexVolume",
    "azureFile",
    "vsphereVolume",
    "photonPersistentDisk",
    "portworxVolume",
    "azureDisk",
    "scaleIO",
    "local",
    "storageos",
    "csi",
];

/// The required fields that `validate_one` checks first. Other volume types check their own.
const REQUIRED: [(&str, &[&str]); 16] = [
    ("gcePersistentDisk", &["pdName"]),
    ("awsElasticBlockStore", &["volumeID"]),
    ("nfs", &["server", "path"]),
    ("iscsi", &["targetPortal", "iqn"]),
    ("glusterfs", &["endpoints", "path"]),
    ("persistentVolumeClaim", &["claimName"]),
    ("rbd", &["monitors", "image"]),
    ("cinder", &["volumeID"]),
    ("cephfs", &["monitors"]),
    ("flexVolume", &["driver"]),
    ("azureFile", &["secretName", "shareName"]),
    ("vsphereVolume", &["volumePath"]),
    ("photonPersistentDisk", &["pdID"]),
    ("portworxVolume", &["volumeID"]),
    ("azureDisk", &["diskName", "diskURI"]),
    ("scaleIO", &["gateway", "system", "volumeName"]),
];

const HOST_PATHS: [&str; 8] = [
    "",
    "BlockDevice",
    "CharDevice",
    "Directory",
    "DirectoryOrCreate",
    "File",
    "FileOrCreate",
    "Socket",
];
const PULL_POLICIES: [&str; 3] = ["Always", "IfNotPresent", "Never"];

/// The two spellings of a volume type in error paths: the first for errors in its fields, the
/// second for the "more than 1 volume type" error. Both follow kube-apiserver, including its typo.
fn path_names(source: &str) -> (&str, &str) {
    match source {
        "gcePersistentDisk" => ("persistentDisk", source),
        "cephfs" => (source, "cephFS"),
        "downwardAPI" => (source, "downwarAPI"),
        _ => (source, source),
    }
}

/// Requires exactly one source, and validates it. Upstream: `validateVolumeSource`.
pub(crate) fn validate(errors: &mut Errors, volume: &Value, path: &Path, holder: Holder) {
    let order: &[&str] = match holder {
        Holder::Pod => &ORDER,
        Holder::PersistentVolume => &PERSISTENT_ORDER,
    };
    let mut first = true;
    for name in order.iter().filter(|name| volume.member(name).is_object()) {
        let (in_fields, in_source) = path_names(name);
        // kube-apiserver skips the "more than 1" check for a PersistentVolume's `flexVolume`.
        let second_is_fine = holder == Holder::PersistentVolume && *name == "flexVolume";
        if first || second_is_fine {
            let path = path.child(in_fields);
            validate_one(errors, name, volume.member(name), &path, holder);
        } else {
            let detail = "may not specify more than 1 volume type";
            errors.push(Error::forbidden(&path.child(in_source), detail));
        }
        validate_local_affinity(errors, name, volume, path, first);
        first = false;
    }
    if first {
        errors.push(Error::required(path, "must specify a volume type"));
    }
}

/// Requires node affinity for a `local` volume.
fn validate_local_affinity(
    errors: &mut Errors,
    name: &str,
    volume: &Value,
    path: &Path,
    first: bool,
) {
    if name == "local" && !volume.has("nodeAffinity") && first {
        let detail = "Local volume requires node affinity";
        errors.push(Error::required(&path.child("nodeAffinity"), detail));
    }
}

fn validate_one(errors: &mut Errors, name: &str, source: &Value, path: &Path, holder: Holder) {
    let required = REQUIRED.iter().find(|(known, _)| *known == name);
    for field in required.into_iter().flat_map(|(_, fields)| fields.iter()) {
        checks::required(errors, source, path, field);
    }

    let secret = |errors: &mut Errors| secret_reference(errors, source, path, holder);
    match name {
        "emptyDir" => validate_empty_dir(errors, source, path),
        "hostPath" => validate_host_path(errors, source, path),
        "gitRepo" => {
            checks::required(errors, source, path, "repository");
            volume::validate_relative_path(
                errors,
                &path.child("directory"),
                source.text("directory"),
            );
        }
        "gcePersistentDisk" | "awsElasticBlockStore" => validate_partition(errors, source, path),
        "secret" => volume::validate_files(errors, source, path, "secretName"),
        "configMap" => volume::validate_files(errors, source, path, "name"),
        "downwardAPI" => projected::downward(errors, source, path),
        "nfs" if !source.text("path").starts_with('/') => {
            let detail = "must be an absolute path";
            errors.push(Error::invalid(&path.child("path"), source.text("path"), detail));
        }
        "iscsi" => validate_iscsi(errors, source, path, holder),
        "glusterfs" => validate_endpoints_namespace(errors, source, path),
        "flocker" => validate_flocker(errors, source, path),
        "cinder" => secret(errors),
        "quobyte" => validate_quobyte(errors, source, path),
        "fc" => validate_fibre_channel(errors, source, path),
        "flexVolume" => validate_options(errors, source, path),
        "azureFile" if source.has("secretNamespace") => {
            checks::required(errors, source, path, "secretNamespace");
        }
        "azureDisk" => validate_azure_disk(errors, source, path),
        "storageos" => {
            checks::required_label(errors, source, path, "volumeName");
            if !source.is_blank("volumeNamespace") {
                let path = path.child("volumeNamespace");
                checks::label(errors, &path, source.text("volumeNamespace"));
            }
            secret(errors);
        }
        "local" if checks::required(errors, source, path, "path") => {
            volume::validate_no_backsteps(errors, &path.child("path"), source.text("path"));
        }
        "projected" => projected::validate(errors, source, path),
        "csi" => validate_csi(errors, source, path, holder),
        "ephemeral" => validate_ephemeral(errors, source, path),
        "image" => {
            // Before 1.37, `reference` is required only in a pod, not in a pod template. Only a
            // pod's volumes have a path that starts with `spec.volumes`.
            if errors.features.has(Change::TemplateImageReference)
                || path.to_string().starts_with("spec.volumes")
            {
                checks::required(errors, source, path, "reference");
            }
            checks::one_of_if_any(errors, source, path, "pullPolicy", &PULL_POLICIES);
        }
        _ => {}
    }
}

fn validate_empty_dir(errors: &mut Errors, source: &Value, path: &Path) {
    let limit = source.member("sizeLimit");
    if !limit.is_null() && Quantity::of(limit).sign() == Ordering::Less {
        let detail = "SizeLimit field must be a valid resource quantity";
        errors.push(Error::forbidden(&path.child("sizeLimit"), detail));
    }
    if let Some(mode) = source.int("mode").filter(|mode| !(0..=0o1777).contains(mode)) {
        let detail = "must be a number between 0 and 01777 (octal), both inclusive";
        errors.push(Error::invalid(&path.child("mode"), mode, detail));
    }
}

fn validate_host_path(errors: &mut Errors, source: &Value, path: &Path) {
    if checks::required(errors, source, path, "path") {
        volume::validate_no_backsteps(errors, &path.child("path"), source.text("path"));
        checks::one_of_if_any(errors, source, path, "type", &HOST_PATHS);
    }
}

fn validate_partition(errors: &mut Errors, source: &Value, path: &Path) {
    if let Some(number) = source.int("partition").filter(|number| !(0..=255).contains(number)) {
        let detail = "must be between 1 and 255, inclusive";
        errors.push(Error::invalid(&path.child("partition"), number, detail));
    }
}

fn validate_lun(errors: &mut Errors, source: &Value, path: &Path) {
    if let Some(number) = source.int("lun").filter(|number| !(0..=255).contains(number)) {
        let detail = "must be between 0 and 255, inclusive";
        errors.push(Error::invalid(&path.child("lun"), number, detail));
    }
}

fn validate_iscsi(errors: &mut Errors, source: &Value, path: &Path, holder: Holder) {
    if !source.is_blank("iqn") {
        validate_iscsi_name(errors, source.text("iqn"), &path.child("iqn"), holder);
    }
    validate_lun(errors, source, path);
    let authenticates = source.flag("chapAuthDiscovery") || source.flag("chapAuthSession");
    if authenticates && !source.has("secretRef") {
        errors.push(Error::required(&path.child("secretRef"), ""));
    }
    if holder == Holder::PersistentVolume && source.has("secretRef") {
        checks::required(errors, source.member("secretRef"), &path.child("secretRef"), "name");
    }
    if source.has("initiatorName") {
        let path = path.child("initiatorname");
        validate_iscsi_name(errors, source.text("initiatorName"), &path, holder);
    }
}

pub(crate) const TOO_LONG_FOR_ISCSI: &str = "Total length of <volume name>:<iscsi.targetPortal> \
    must be under 64 characters if iscsi.initiatorName is specified.";

/// Whether the iSCSI interface name, `<volume name>:<targetPortal>`, would exceed 64 bytes.
pub(crate) fn is_too_long_for_iscsi(name: &str, volume: &Value) -> bool {
    let iscsi = volume.member("iscsi");
    iscsi.has("initiatorName") && name.len() + ":".len() + iscsi.text("targetPortal").len() > 64
}

/// Validates an iSCSI name in `iqn`, `eui` or `naa` format.
fn validate_iscsi_name(errors: &mut Errors, name: &str, path: &Path, holder: Holder) {
    let digits = |text: &str, count: usize| {
        text.chars().count() == count && text.chars().all(|c| c.is_ascii_alphanumeric())
    };
    let valid = match name.get(..3) {
        Some("iqn") => is_qualified(name),
        Some("eui") => name.get(4..).is_some_and(|rest| digits(rest, 16)),
        Some("naa") => name.get(4..).is_some_and(|rest| digits(rest, 32)),
        _ if holder == Holder::PersistentVolume => false,
        _ => {
            let detail = "must be valid format starting with iqn, eui, or naa";
            return errors.push(Error::invalid(path, name, detail));
        }
    };
    if !valid {
        errors.push(Error::invalid(path, name, "must be valid format"));
    }
}

/// Whether `name` is an iSCSI qualified name, such as `iqn.2001-04.com.example:storage`.
fn is_qualified(name: &str) -> bool {
    let Some((date, rest)) = name.strip_prefix("iqn.").and_then(|rest| rest.split_once('.')) else {
        return false;
    };
    let Some((authority, unit)) = rest.split_once(':') else { return false };
    let is_date = date.len() == 7
        && date.bytes().enumerate().all(|(at, byte)| match at {
            4 => byte == b'-',
            _ => byte.is_ascii_digit(),
        });
    let of_authority = |c: char| c.is_ascii_alphanumeric() || matches!(c, '-' | '.');
    let of_unit = |c: char| !c.is_ascii_whitespace() && !",;*&$|".contains(c);
    let non_empty = !authority.is_empty() && !unit.is_empty();
    is_date && non_empty && authority.chars().all(of_authority) && unit.chars().all(of_unit)
}

fn validate_endpoints_namespace(errors: &mut Errors, source: &Value, path: &Path) {
    if !source.has("endpointsNamespace") {
        return;
    }
    let name = source.text("endpointsNamespace");
    let path = path.child("endpointsNamespace");
    if name.is_empty() {
        let detail = "if the endpointnamespace is set, it must be a valid namespace name";
        errors.push(Error::invalid(&path, name, detail));
    } else {
        checks::label(errors, &path, name);
    }
}

fn validate_flocker(errors: &mut Errors, source: &Value, path: &Path) {
    match (source.is_blank("datasetName"), source.is_blank("datasetUUID")) {
        (true, true) => {
            errors.push(Error::required(path, "one of datasetName and datasetUUID is required"));
        }
        (false, false) => {
            let detail = "datasetName and datasetUUID can not be specified simultaneously";
            errors.push(Error::invalid(path, "resource", detail));
        }
        _ => {}
    }
    let name = source.text("datasetName");
    if name.contains('/') {
        errors.push(Error::invalid(&path.child("datasetName"), name, "must not contain '/'"));
    }
}

fn validate_quobyte(errors: &mut Errors, source: &Value, path: &Path) {
    let detail = "must be a host:port pair or multiple pairs separated by commas";
    let registry = source.text("registry");
    let registry_path = path.child("registry");
    if registry.is_empty() {
        errors.push(Error::required(&registry_path, detail));
    } else if source.text("tenant").len() >= 65 {
        let detail = "must be a UUID and may not exceed a length of 64 characters";
        errors.push(Error::required(&path.child("tenant"), detail));
    } else {
        for _ in registry.split(',').filter(|pair| !is_host_and_port(pair)) {
            errors.push(Error::invalid(&registry_path, registry, detail));
        }
    }
    checks::required(errors, source, path, "volume");
}

fn is_host_and_port(pair: &str) -> bool {
    match pair.rsplit_once(':') {
        Some((host, _)) => match host.strip_prefix('[') {
            Some(rest) => rest.ends_with(']'),
            None => !host.contains([':', '[', ']']),
        },
        None => false,
    }
}

fn validate_fibre_channel(errors: &mut Errors, source: &Value, path: &Path) {
    let names = path.child("targetWWNs");
    match (source.is_blank("targetWWNs"), source.is_blank("wwids")) {
        (true, true) => {
            let detail = "must specify either targetWWNs or wwids, but not both";
            errors.push(Error::required(&names, detail));
        }
        (false, false) => {
            let detail = "targetWWNs and wwids can not be specified simultaneously";
            let shown = Shown::json(source.member("targetWWNs"));
            errors.push(Error::invalid(&names, shown, detail));
        }
        _ => {}
    }
    if source.is_blank("targetWWNs") {
        return;
    }
    if source.has("lun") {
        validate_lun(errors, source, path);
    } else {
        let detail = "lun is required if targetWWNs is specified";
        errors.push(Error::required(&path.child("lun"), detail));
    }
}

fn validate_options(errors: &mut Errors, source: &Value, path: &Path) {
    for (key, _) in source.entries("options") {
        let namespace = key.split('/').next().unwrap_or_default().to_lowercase();
        let reserved = ["kubernetes.io", "k8s.io"].iter().any(|domain| {
            namespace
                .strip_suffix(domain)
                .is_some_and(|rest| rest.is_empty() || rest.ends_with('.'))
        });
        if reserved {
            let detail = "kubernetes.io and k8s.io namespaces are reserved";
            errors.push(Error::invalid(&path.child("options").key(key), key, detail));
        }
    }
}

fn validate_azure_disk(errors: &mut Errors, source: &Value, path: &Path) {
    let modes = ["None", "ReadOnly", "ReadWrite"];
    checks::one_of_if_any(errors, source, path, "cachingMode", &modes);
    checks::one_of_if_any(errors, source, path, "kind", &["Dedicated", "Managed", "Shared"]);
    if !source.has("kind") {
        return;
    }
    let (start, form) = match source.text("kind") {
        "Managed" => (
            "/subscriptions/",
            "/subscriptions/{sub-id}/resourcegroups/{group-name}/providers/microsoft.compute/disks/{disk-id}",
        ),
        _ => (
            "https://",
            "https://{account-name}.blob.core.windows.net/{container-name}/{disk-name}.vhd",
        ),
    };
    let address = source.text("diskURI");
    if !address.starts_with(start) {
        let shown = Shown::json(&address);
        errors.push(Error::not_supported(&path.child("diskURI"), shown, &[form]));
    }
}

/// A `secretRef` needs a name and, in a PersistentVolume, a namespace.
fn secret_reference(errors: &mut Errors, source: &Value, path: &Path, holder: Holder) {
    let reference = source.member("secretRef");
    let path = path.child("secretRef");
    if reference.is_null() {
        return;
    }
    checks::required(errors, reference, &path, "name");
    if holder == Holder::PersistentVolume {
        checks::required(errors, reference, &path, "namespace");
    }
}

/// Requires a DNS subdomain, ignoring case. Upstream: `ValidateCSIDriverName`.
pub(crate) fn driver_name(errors: &mut Errors, holder: &Value, path: &Path, field: &str) {
    if !checks::required(errors, holder, path, field)
        && errors.features.has(Change::DriverNameRequired)
    {
        return;
    }
    let name = holder.text(field);
    let path = path.child(field);
    if name.len() > 63 {
        errors.push(Error::too_long(&path, 63));
    }
    let wrong = format::dns_subdomain(&name.to_lowercase(), format::Unit::Characters);
    errors.push_invalid(&path, name, wrong);
}

fn validate_csi(errors: &mut Errors, source: &Value, path: &Path, holder: Holder) {
    driver_name(errors, source, path, "driver");
    if holder == Holder::PersistentVolume {
        checks::required(errors, source, path, "volumeHandle");

        let references = [
            "controllerPublishSecretRef",
            "controllerExpandSecretRef",
            "nodePublishSecretRef",
            "nodeExpandSecretRef",
        ];

        for field in references.into_iter().filter(|field| source.has(field)) {
            let reference = source.member(field);
            let path = path.child(field);
            if checks::required(errors, reference, &path, "name") {
                checks::subdomain(errors, &path.child("name"), reference.text("name"));
            }
            checks::required_label(errors, reference, &path, "namespace");
        }
    } else if source.has("nodePublishSecretRef") {
        let reference = source.member("nodePublishSecretRef");
        if checks::required(errors, reference, &path.child("nodePublishSecretRef"), "name") {
            checks::subdomain(errors, &path.child("name"), reference.text("name"));
        }
    }
}

fn validate_ephemeral(errors: &mut Errors, source: &Value, path: &Path) {
    let template = source.member("volumeClaimTemplate");
    let path = path.child("volumeClaimTemplate");
    if template.is_null() {
        errors.push(Error::required(&path, ""));
        return;
    }
    validate_template_metadata(errors, template.member("metadata"), &path.child("metadata"));
    persistent_volume_claim::validate_claim(errors, template.member("spec"), &path.child("spec"));
}

/// Allows only labels and annotations. Upstream: `ValidateTemplateObjectMeta`.
pub(crate) fn validate_template_metadata(errors: &mut Errors, metadata: &Value, path: &Path) {
    checks::annotations(errors, metadata, path, "annotations");
    checks::labels(errors, metadata, path, "labels");
    let others = metadata.as_object().into_iter().flatten();
    for (name, _) in others.filter(|(name, value)| {
        !matches!(name.as_str(), "annotations" | "labels")
            // A zero `deletionTimestamp` is decoded as `null`, but still counts as set.
            && (!value.is_null() || name.as_str() == "deletionTimestamp")
            && *value != ""
            && (*value != 0 || name.as_str() != "generation")
    }) {
        // kube-apiserver lowercases only the first letter of the Go field name `UID`.
        let name = if name == "uid" { "uID" } else { name };
        errors.push(Error::forbidden(&path.child(name), "cannot be set"));
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;
    use crate::common::testing::messages;

    fn errors_of(volume: &Value, holder: Holder) -> Vec<String> {
        messages(|errors| validate(errors, volume, &Path::new("v"), holder))
    }

    #[test]
    fn invalid_sources_are_rejected() {
        let cases = [
            (
                json!({"scaleIO": {"system": "x"}}),
                vec!["v.scaleIO.gateway: Required value", "v.scaleIO.volumeName: Required value"],
            ),
            (
                json!({"gcePersistentDisk": {"partition": 256}}),
                vec![
                    "v.persistentDisk.pdName: Required value",
                    "v.persistentDisk.partition: Invalid value: 256: must be between 1 and 255, inclusive",
                ],
            ),
            (
                json!({"nfs": {"server": "a"}}),
                vec![
                    "v.nfs.path: Required value",
                    "v.nfs.path: Invalid value: \"\": must be an absolute path",
                ],
            ),
            (
                json!({"flocker": {}}),
                vec!["v.flocker: Required value: one of datasetName and datasetUUID is required"],
            ),
            (
                json!({"azureDisk": {"diskName": "a", "diskURI": "x", "kind": "Shared"}}),
                vec![
                    "v.azureDisk.diskURI: Unsupported value: \"x\": supported values: \
                 \"https://{account-name}.blob.core.windows.net/{container-name}/{disk-name}.vhd\"",
                ],
            ),
            (
                json!({"fc": {"targetWWNs": ["a"]}}),
                vec!["v.fc.lun: Required value: lun is required if targetWWNs is specified"],
            ),
            (
                json!({"local": {"path": "x"}}),
                vec!["v.nodeAffinity: Required value: Local volume requires node affinity"],
            ),
            (
                json!({"csi": {"driver": "a.b", "nodePublishSecretRef": {"name": "s"}}}),
                vec![
                    "v.csi.volumeHandle: Required value",
                    "v.csi.nodePublishSecretRef.namespace: Required value",
                ],
            ),
            (json!({}), vec!["v: Required value: must specify a volume type"]),
            (
                json!({"hostPath": {"path": "/"}, "cephfs": {}}),
                vec!["v.cephFS: Forbidden: may not specify more than 1 volume type"],
            ),
        ];

        for (volume, expected) in cases {
            assert_eq!(errors_of(&volume, Holder::PersistentVolume), expected);
        }
    }

    #[test]
    fn iscsi_names_are_iqn_eui_or_naa() {
        let wrong = |name: &str| {
            let source = json!({"iscsi": {"targetPortal": "a", "iqn": name}});
            errors_of(&source, Holder::Pod).len()
        };
        let right = [
            "iqn.2001-04.com.example:storage.kube.sys1.xyz",
            "eui.0123456789abcdef",
            "naa.0123456789abcdef0123456789abcdef",
        ];
        assert!(right.into_iter().all(|name| wrong(name) == 0));
        assert!(
            ["x", "iqn.2001-04", "iqn.1-4.a:b", "eui.1"].into_iter().all(|name| wrong(name) == 1)
        );
    }
}
