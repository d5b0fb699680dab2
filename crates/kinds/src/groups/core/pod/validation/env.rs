//! Validation of a container's `env` and `envFrom`.

use std::collections::BTreeMap;

use api::json::Fields;
use api::quantity::Quantity;
use features::Gate;
use serde_json::Value;
use validation::field::{Error, Path, Shown};
use validation::format;
use validation::format::Unit;
use validation::object_meta::masked;

use super::volume;
use crate::common::Errors;
use crate::common::checks;

/// The `fieldRef` paths supported in environment variables.
const FIELDS: [&str; 9] = [
    "metadata.name",
    "metadata.namespace",
    "metadata.uid",
    "spec.nodeName",
    "spec.serviceAccountName",
    "status.hostIP",
    "status.hostIPs",
    "status.podIP",
    "status.podIPs",
];
/// The resources supported in a `resourceFieldRef`, besides huge pages.
const RESOURCES: [&str; 6] = [
    "limits.cpu",
    "limits.ephemeral-storage",
    "limits.memory",
    "requests.cpu",
    "requests.ephemeral-storage",
    "requests.memory",
];
const BYTE_DIVISORS: [&str; 13] =
    ["1", "1k", "1M", "1G", "1T", "1P", "1E", "1Ki", "1Mi", "1Gi", "1Ti", "1Pi", "1Ei"];
const HUGE_PAGES: [&str; 2] = ["limits.hugepages-", "requests.hugepages-"];

/// Upstream: `ValidateEnv`.
pub(super) fn validate(errors: &mut Errors, container: &Value, path: &Path) {
    for (index, variable) in container.items("env").iter().enumerate() {
        let path = path.index(index);
        if checks::required(errors, variable, &path, "name") {
            variable_name(errors, variable.text("name"), &path.child("name"));
        }
        if variable.has("valueFrom") {
            validate_source(errors, variable, &path.child("valueFrom"));
        }
    }
}

fn variable_name(errors: &mut Errors, name: &str, path: &Path) {
    if !errors.features.on(Gate::RelaxedEnvironmentVariableValidation) {
        return strict_variable_name(errors, name, path);
    }
    let printable = |byte: u8| matches!(byte, b' '..=b'~') && byte != b'=';
    if !name.bytes().all(printable) {
        let detail = "a valid environment variable name must consist only of printable ASCII \
            characters other than '='";
        errors.push(Error::invalid(path, name, detail));
    }
}

fn strict_variable_name(errors: &mut Errors, name: &str, path: &Path) {
    let is_allowed = |byte: u8| byte.is_ascii_alphanumeric() || b"-._".contains(&byte);
    if name.starts_with(|first: char| first.is_ascii_digit()) || !name.bytes().all(is_allowed) {
        let detail = "a valid environment variable name must consist of alphabetic characters, \
            digits, '_', '-', or '.', and must not start with a digit (e.g. 'my.env-name',  or \
            'MY_ENV.NAME',  or 'MyEnvName1', regex used for validation is \
            '[-._a-zA-Z][-._a-zA-Z0-9]*')";
        errors.push(Error::invalid(path, name, detail));
    }
    if matches!(name, "." | "..") {
        errors.push(Error::invalid(path, name, format!("must not be '{name}'")));
    } else if name.starts_with("..") {
        errors.push(Error::invalid(path, name, "must not start with '..'"));
    }
}

/// Upstream: `ValidateEnvFrom`.
pub(super) fn validate_env_from(errors: &mut Errors, container: &Value, path: &Path) {
    for (index, source) in container.items("envFrom").iter().enumerate() {
        let item = path.index(index);
        variable_name(errors, source.text("prefix"), &item.child("prefix"));
        let fields = ["configMapRef", "secretRef"];
        for field in fields.into_iter().filter(|field| source.has(field)) {
            let source = source.member(field);
            let path = item.child(field);
            if checks::required(errors, source, &path, "name") {
                // kube-apiserver checks the name like a `generateName`, which may end with a dash.
                let name = source.text("name");
                let wrong = format::dns_subdomain(&masked(name), Unit::Characters);
                errors.push_invalid(&path.child("name"), name, wrong);
            }
        }
        let detail = match fields.iter().filter(|field| source.has(field)).count() {
            0 => "must specify one of: `configMapRef` or `secretRef`",
            1 => continue,
            _ => "may not have more than one field specified at a time",
        };
        // kube-apiserver omits the source's index from the path.
        errors.push(Error::invalid(path, "", detail));
    }
}

fn validate_source(errors: &mut Errors, variable: &Value, path: &Path) {
    let source = variable.member("valueFrom");
    let field_ref = source.member("fieldRef");
    if !field_ref.is_null() {
        validate_field(errors, field_ref, &FIELDS, &path.child("fieldRef"));
    }
    let resource = source.member("resourceFieldRef");
    if !resource.is_null() {
        validate_resource(errors, resource, &path.child("resourceFieldRef"));
    }

    for field in ["configMapKeyRef", "secretKeyRef"] {
        if source.has(field) {
            validate_key(errors, source.member(field), &path.child(field));
        }
    }
    let file = source.member("fileKeyRef");
    if !file.is_null() {
        validate_file_key(errors, file, &path.child("fileKeyRef"));
    }

    let sources = ["fieldRef", "resourceFieldRef", "configMapKeyRef", "secretKeyRef", "fileKeyRef"];
    let detail = match sources.iter().filter(|field| source.has(field)).count() {
        0 if !errors.features.on(Gate::EnvFiles) => {
            "must specify one of: `fieldRef`, `resourceFieldRef`, `configMapKeyRef` or `secretKeyRef`"
        }
        0 => {
            "must specify one of: `fieldRef`, `resourceFieldRef`, `configMapKeyRef`, \
             `secretKeyRef` or `fileKeyRef`"
        }
        _ if !variable.is_blank("value") => "may not be specified when `value` is not empty",
        1 => return,
        _ => "may not have more than one field specified at a time",
    };
    errors.push(Error::invalid(path, "", detail));
}

fn validate_key(errors: &mut Errors, selected: &Value, path: &Path) {
    let name = selected.text("name");
    let wrong = format::dns_subdomain(name, Unit::Characters);
    errors.push_invalid(&path.child("name"), name, wrong);
    if checks::required(errors, selected, path, "key") {
        let key = selected.text("key");
        errors.push_invalid(&path.child("key"), key, checks::config_key(key));
    }
}

fn validate_file_key(errors: &mut Errors, selected: &Value, path: &Path) {
    if checks::required(errors, selected, path, "key") {
        variable_name(errors, selected.text("key"), &path.child("key"));
    }
    checks::required_label(errors, selected, path, "volumeName");
    if checks::required(errors, selected, path, "path") {
        volume::validate_no_backsteps(errors, &path.child("path"), selected.text("path"));
    }
}

/// Validates a `fieldRef`, whose `fieldPath` must be in `supported`, or select one annotation or
/// label. Upstream: `validateObjectFieldSelector`.
pub(super) fn validate_field(errors: &mut Errors, field: &Value, supported: &[&str], path: &Path) {
    if !checks::required(errors, field, path, "apiVersion")
        | !checks::required(errors, field, path, "fieldPath")
    {
        return;
    }

    let text = field.text("fieldPath");
    let parent = path;
    let path = path.child("fieldPath");
    let version = field.text("apiVersion");
    if version != "v1" {
        let detail = format!("error converting fieldPath: unsupported pod version: {version}");
        return errors.push(Error::invalid(&path, text, detail));
    }

    if let Some((map, key)) = text.strip_suffix("']").and_then(|text| text.split_once("['")) {
        return match map {
            "metadata.annotations" => {
                errors.push_invalid(&parent, key, format::qualified_name(&key.to_lowercase()));
            }
            "metadata.labels" => checks::qualified_name(errors, &parent, key),
            _ => {
                let detail = format!(
                    "error converting fieldPath: field label does not support subscript: {text}"
                );
                errors.push(Error::invalid(&path, text, detail));
            }
        };
    }

    // `spec.host` is a legacy alias of `spec.nodeName`.
    if supported.contains(&if text == "spec.host" { "spec.nodeName" } else { text }) {
        return;
    }

    let known = FIELDS.contains(&text)
        || matches!(
            text,
            "metadata.annotations"
                | "metadata.labels"
                | "spec.restartPolicy"
                | "spec.schedulerName"
                | "status.phase"
        );
    if known {
        let mut supported = supported.to_vec();
        supported.sort_unstable();
        errors.push(Error::not_supported(&path, Shown::json(&text), &supported));
    } else {
        let detail = format!("error converting fieldPath: field label not supported: {text}");
        errors.push(Error::invalid(&path, text, detail));
    }
}

/// Upstream: `validateContainerResourceFieldSelector`.
pub(super) fn validate_resource(errors: &mut Errors, field: &Value, path: &Path) {
    let resource = field.text("resource");
    let huge = HUGE_PAGES.iter().any(|start| resource.starts_with(start));
    if checks::required(errors, field, path, "resource") && !huge && !RESOURCES.contains(&resource)
    {
        let shown = Shown::json(&resource);
        errors.push(Error::not_supported(&path.child("resource"), shown, &RESOURCES));
    }

    let divisor = Quantity::of(field.member("divisor")).to_string();
    let (divisors, what): (&[&str], _) = match resource.split_once('.') {
        _ if divisor == "0" => return,
        _ if huge => (&BYTE_DIVISORS, "hugepages"),
        Some(("limits" | "requests", "cpu")) => (&["1m", "1"], "cpu"),
        Some(("limits" | "requests", "memory")) => (&BYTE_DIVISORS, "memory"),
        Some(("limits" | "requests", "ephemeral-storage")) => {
            (&BYTE_DIVISORS, "local ephemeral storage")
        }
        _ => return,
    };

    if !divisors.contains(&divisor.as_str()) {
        let listed = divisors.join(if what == "cpu" { " and " } else { ", " });
        let detail =
            format!("only divisor's values {listed} are supported with the {what} resource");
        errors.push(Error::invalid(&path.child("divisor"), resource, detail));
    }
}

/// Each `fileKeyRef` must name an `emptyDir` volume. Upstream: `validateFileKeyRefVolumes`.
pub(super) fn validate_file_key_volumes(errors: &mut Errors, spec: &Value, path: &Path) {
    let volumes: BTreeMap<_, _> =
        spec.items("volumes").iter().map(|each| (each.text("name"), each)).collect();

    for list in ["containers", "initContainers", "ephemeralContainers"] {
        for (position, container) in spec.items(list).iter().enumerate() {
            for (index, variable) in container.items("env").iter().enumerate() {
                let reference = variable.member("valueFrom").member("fileKeyRef");
                if reference.is_null() {
                    continue;
                }

                let path = path.child(list).index(position).child("env").index(index);
                let path = path.child("valueFrom").child("fileKeyRef").child("volumeName");
                let name = reference.text("volumeName");
                match volumes.get(name) {
                    None => errors.push(checks::not_found(&path, name)),
                    Some(volume) if volume.has("emptyDir") => {}
                    Some(_) => errors.push(Error::invalid(
                        &path,
                        name,
                        "referenced volume must be of type emptyDir",
                    )),
                }
            }
        }
    }
}
