//! Validation of containers. The order of the checks matters, because tests compare the errors in
//! order with those recorded from kube-apiserver.

use std::collections::BTreeSet;

use api::json::Fields;
use features::Change;
use serde_json::Value;
use validation::field::{Error, Path};

use super::{env, mounts, pod_security, probe, resources, restart};
use crate::common::Errors;
use crate::common::checks;

/// The fields that an ephemeral container must not set.
const FORBIDDEN_IN_EPHEMERAL: [&str; 9] = [
    "ports",
    "resources",
    "resizePolicy",
    "restartPolicy",
    "restartPolicyRules",
    "livenessProbe",
    "readinessProbe",
    "startupProbe",
    "lifecycle",
];

/// The names of a pod's volumes and resource claims, which its containers may refer to. They are
/// collected once per pod.
pub(super) struct PodNames<'a> {
    pub(super) volumes: &'a BTreeSet<&'a str>,
    /// The volumes that `volumeDevices` may use: PersistentVolumeClaims and ephemeral volumes.
    pub(super) block_volumes: BTreeSet<&'a str>,
    pub(super) image_volumes: BTreeSet<&'a str>,
    claims: BTreeSet<&'a str>,
}

/// Validates regular, init and ephemeral containers. `volumes` are the names that mounts may use.
pub(super) fn validate(errors: &mut Errors, spec: &Value, volumes: &BTreeSet<&str>, path: &Path) {
    let names_where = |is_wanted: fn(&&Value) -> bool| {
        spec.items("volumes").iter().filter(is_wanted).map(|volume| volume.text("name")).collect()
    };
    let named = &PodNames {
        volumes,
        block_volumes: names_where(|it| it.has("persistentVolumeClaim") || it.has("ephemeral")),
        image_volumes: names_where(|it| it.has("image")),
        claims: checks::texts_of(spec, "resourceClaims", "name"),
    };

    let all = path.child("containers");
    if spec.is_blank("containers") {
        errors.push(Error::required(&all, ""));
    }
    let mut names = BTreeSet::new();
    for (index, container) in spec.items("containers").iter().enumerate() {
        let path = all.index(index);
        validate_common(errors, container, spec, named, &path);
        let name = container.text("name");
        if !names.insert(name) {
            errors.push(Error::duplicate(&path.child("name"), name));
        }
        probe::validate(errors, container, &path, grace_seconds(spec));
        restart::validate(errors, container, &path, true);
    }
    validate_host_ports(errors, spec.items("containers"), &all);

    let all = path.child("initContainers");
    for (index, container) in spec.items("initContainers").iter().enumerate() {
        let path = all.index(index);
        validate_common(errors, container, spec, named, &path);
        restart::validate(errors, container, &path, false);
        unique_name(errors, container, &mut names, &path);
        // Init containers run one after the other, so they may share ports.
        validate_host_ports(errors, std::slice::from_ref(container), &all);
        validate_init(errors, container, &path, grace_seconds(spec));
    }

    validate_ephemeral(errors, spec, named, &path.child("ephemeralContainers"));
    if spec.flag("hostNetwork") {
        validate_host_network_ports(errors, spec.items("containers"), &path.child("containers"));
    }
}

fn grace_seconds(spec: &Value) -> i64 {
    spec.int("terminationGracePeriodSeconds").unwrap_or(0)
}

/// Upstream: `validateEphemeralContainers`.
fn validate_ephemeral(errors: &mut Errors, spec: &Value, named: &PodNames<'_>, path: &Path) {
    let others = ["containers", "initContainers"].into_iter().flat_map(|list| spec.items(list));
    let others: BTreeSet<&str> = others.map(|container| container.text("name")).collect();
    let mut names = others.clone();
    super::forbid_padded_images(errors, spec.items("ephemeralContainers"), path);

    for (index, container) in spec.items("ephemeralContainers").iter().enumerate() {
        let path = path.index(index);
        validate_common(errors, container, spec, named, &path);
        let name = container.text("name");
        if !names.insert(name) {
            errors.push(Error::duplicate(&path.child("name"), name));
        }

        let target = container.text("targetContainerName");
        if !target.is_empty() && !others.contains(target) {
            errors.push(checks::not_found(&path.child("targetContainerName"), target));
        }
        let detail = "cannot be set for an Ephemeral Container";
        for field in FORBIDDEN_IN_EPHEMERAL {
            let value = container.member(field);
            let nothing =
                value.is_null() || value.as_object().is_some_and(serde_json::Map::is_empty);
            // An empty list or object counts as set, except for `resources: {}`.
            if !nothing || (value.is_object() && !matches!(field, "resources")) {
                errors.push(checks::forbidden_whole(&path.child(field), detail));
            }
        }

        for (index, mount) in container.items("volumeMounts").iter().enumerate() {
            let path = path.child("volumeMounts").index(index);
            for field in ["subPath", "subPathExpr"] {
                if !mount.is_blank(field) {
                    errors.push(Error::forbidden(&path.child(field), detail));
                }
            }
        }
    }
}

fn unique_name<'a>(
    errors: &mut Errors,
    container: &'a Value,
    names: &mut BTreeSet<&'a str>,
    path: &Path,
) {
    let name = container.text("name");
    if !name.is_empty() && !names.insert(name) {
        errors.push(Error::duplicate(&path.child("name"), name));
    }
}

/// An init container can have probes and lifecycle hooks only if it is a sidecar.
fn validate_init(errors: &mut Errors, container: &Value, path: &Path, grace_seconds: i64) {
    if container.text("restartPolicy") == "Always" {
        probe::validate(errors, container, path, grace_seconds);
        return;
    }
    for (index, policy) in container.items("resizePolicy").iter().enumerate() {
        if policy.text("restartPolicy") == "RestartContainer"
            && errors.features.has(Change::ResizePolicyRules)
        {
            let path = path.child("resizePolicy").index(index).child("restartPolicy");
            let detail = "must not be set to 'RestartContainer' for non-sidecar initContainers";
            errors.push(Error::invalid(&path, "RestartContainer", detail));
        }
    }
    for field in ["lifecycle", "livenessProbe", "readinessProbe", "startupProbe"] {
        if container.has(field) {
            errors.push(checks::forbidden_whole(
                &path.child(field),
                "may not be set for init containers without restartPolicy=Always",
            ));
        }
    }
}

fn validate_common(
    errors: &mut Errors,
    container: &Value,
    spec: &Value,
    named: &PodNames<'_>,
    path: &Path,
) {
    checks::required_label(errors, container, path, "name");
    checks::required(errors, container, path, "image");
    checks::one_of(
        errors,
        container,
        path,
        "terminationMessagePolicy",
        &["File", "FallbackToLogsOnError"],
    );

    validate_ports(errors, container, &path.child("ports"));
    env::validate(errors, container, &path.child("env"));
    env::validate_env_from(errors, container, &path.child("envFrom"));
    mounts::validate_mounts(errors, container, named, &path.child("volumeMounts"));
    mounts::validate_devices(errors, container, named, &path.child("volumeDevices"));
    checks::one_of(
        errors,
        container,
        path,
        "imagePullPolicy",
        &["Always", "IfNotPresent", "Never"],
    );

    let resources = container.member("resources");
    let resources_path = path.child("resources");
    resources::validate(errors, resources, &resources_path);
    resources::validate_claims(errors, resources, &named.claims, &resources_path.child("claims"));
    let resizing = path.child("resizePolicy");
    restart::validate_resizing(errors, container, &resizing, spec.text("restartPolicy"));

    pod_security::validate_container(errors, container, spec, path);
    validate_stop_signal(errors, container, spec, path);
}

fn validate_ports(errors: &mut Errors, container: &Value, path: &Path) {
    let mut names = BTreeSet::new();
    for (index, port) in container.items("ports").iter().enumerate() {
        let path = path.index(index);
        let name = port.text("name");
        if !name.is_empty() {
            let wrong = checks::port_name(name);
            if !wrong.is_empty() {
                errors.push_invalid(&path.child("name"), name, wrong);
            } else if !names.insert(name) {
                errors.push(Error::duplicate(&path.child("name"), name));
            }
        }
        match port.int("containerPort").unwrap_or(0) {
            0 => errors.push(Error::required(&path.child("containerPort"), "")),
            number => checks::port_number(errors, &path.child("containerPort"), number),
        }
        if let Some(number) = port.int("hostPort").filter(|number| *number != 0) {
            checks::port_number(errors, &path.child("hostPort"), number);
        }
        checks::one_of(errors, port, &path, "protocol", &checks::PROTOCOLS);
    }
}

/// Upstream: `checkHostPortConflicts`.
fn validate_host_ports(errors: &mut Errors, containers: &[Value], path: &Path) {
    let mut taken = BTreeSet::new();
    for (index, container) in containers.iter().enumerate() {
        for (position, port) in container.items("ports").iter().enumerate() {
            let Some(number) = port.int("hostPort").filter(|number| *number != 0) else { continue };
            let key = format!("{}/{}/{number}", port.text("protocol"), port.text("hostIP"));
            if taken.contains(&key) {
                let path = path.index(index).child("ports").index(position).child("hostPort");
                errors.push(Error::duplicate(&path, &key));
            } else {
                taken.insert(key);
            }
        }
    }
}

/// Upstream: `validatePodHostNetworkDeps`.
fn validate_host_network_ports(errors: &mut Errors, containers: &[Value], path: &Path) {
    for (index, container) in containers.iter().enumerate() {
        for (position, port) in container.items("ports").iter().enumerate() {
            let number = port.int("containerPort").unwrap_or(0);
            if let Some(host) = port.int("hostPort").filter(|host| *host != 0 && *host != number) {
                let path = path.index(index).child("ports").index(position).child("hostPort");
                let detail = "must match `containerPort` when `hostNetwork` is true";
                errors.push(Error::invalid(&path, host, detail));
            }
        }
    }
}

/// The init, regular and ephemeral containers, with their field paths.
pub(super) fn all<'a>(spec: &'a Value, path: &'a Path) -> impl Iterator<Item = (&'a Value, Path)> {
    ["initContainers", "containers", "ephemeralContainers"].into_iter().flat_map(move |list| {
        let containers = spec.items(list).iter().enumerate();
        containers.map(move |(index, container)| (container, path.child(list).index(index)))
    })
}

/// `stopSignal` requires `spec.os`, and Windows supports only two signals. The Linux signals are
/// checked by a validation tag, not here. Upstream: `validateStopSignal`.
fn validate_stop_signal(errors: &mut Errors, container: &Value, spec: &Value, path: &Path) {
    let lifecycle = container.member("lifecycle");
    if !lifecycle.has("stopSignal") {
        return;
    }
    let path = path.child("lifecycle");
    if !spec.has("os") {
        errors.push(Error::forbidden(
            &path.child("stopSignal"),
            "may not be set for containers with empty `spec.os.name`",
        ));
    } else if spec.member("os").text("name") == "windows" {
        checks::one_of_if_any(errors, lifecycle, &path, "stopSignal", &["SIGKILL", "SIGTERM"]);
    }
}
