//! Checks of `privileged`, `allowPrivilegeEscalation`, `procMount` and `cgroupOptions`.

use api::json::Fields;
use serde_json::Value;

use super::{Finding, container_finding, forbidden_values};
use crate::admission::pod_security::pod::{Pod, quoted};

pub(super) fn privileged(pod: Pod<'_>) -> Option<Finding> {
    let names = pod.container_names(|each| each.member("securityContext").flag("privileged"));
    container_finding(&names, "privileged", |containers| {
        format!("{containers} must not set securityContext.privileged=true")
    })
}

pub(super) fn escalation(pod: Pod<'_>) -> Option<Finding> {
    let names = pod.container_names(|each| {
        each.member("securityContext").member("allowPrivilegeEscalation") != &Value::Bool(false)
    });
    container_finding(&names, "allowPrivilegeEscalation != false", |containers| {
        format!("{containers} must set securityContext.allowPrivilegeEscalation=false")
    })
}

pub(super) fn proc_mount(pod: Pod<'_>) -> Option<Finding> {
    fn set(container: &Value) -> Option<&str> {
        container.member("securityContext").member("procMount").as_str()
    }
    let is_allowed = |mount: &str| mount == "Default";
    let names = pod.container_names(|each| set(each).is_some_and(|mount| !is_allowed(mount)));
    let mounts = quoted(forbidden_values(pod.containers().filter_map(set), is_allowed));
    container_finding(&names, "procMount", |containers| {
        format!("{containers} must not set securityContext.procMount to {mounts}")
    })
}

pub(super) fn cgroups(pod: Pod<'_>) -> Option<Finding> {
    let names = pod.container_names(|each| {
        each.member("securityContext").member("cgroupOptions").text("mountMode") == "ReadWrite"
    });
    container_finding(&names, "cgroupOptions", |containers| {
        format!(
            "{containers} must not set securityContext.cgroupOptions.mountMode to \"ReadWrite\""
        )
    })
}
