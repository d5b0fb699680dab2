//! The fields of a pod that decide which checks it fails. Existing pods are parsed only this far.

use super::checks::volumes;

const OF_POD: [&str; 8] = [
    "metadata.annotations",
    "spec.hostIPC",
    "spec.hostNetwork",
    "spec.hostPID",
    "spec.hostUsers",
    "spec.os",
    "spec.runtimeClassName",
    "spec.securityContext",
];

const OF_CONTAINER: [&str; 4] =
    ["hostCgroupNamespace", "name", "ports.hostPort", "securityContext"];

const HANDLERS: [&str; 5] =
    ["lifecycle.postStart", "lifecycle.preStop", "livenessProbe", "readinessProbe", "startupProbe"];

/// The fields whose values matter, as dot-separated paths. A path applies to every item of a list
/// that it passes through.
pub fn read_fields() -> impl Iterator<Item = String> {
    let hosts = HANDLERS.into_iter().flat_map(|handler| {
        ["httpGet", "tcpSocket"].map(|action| format!("{handler}.{action}.host"))
    });
    let of_container = OF_CONTAINER.into_iter().map(str::to_owned).chain(hosts);
    let of_containers = of_container.flat_map(|field| {
        ["initContainers", "containers", "ephemeralContainers"]
            .map(|list| format!("spec.{list}.{field}"))
    });
    OF_POD.into_iter().map(str::to_owned).chain(of_containers)
}

/// The fields of which only the presence matters.
pub fn tested_fields() -> impl Iterator<Item = String> {
    volumes::ALLOWED.into_iter().chain(["hostPath"]).map(|source| format!("spec.volumes.{source}"))
}
