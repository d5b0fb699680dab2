//! Containers that are, or may become, more than they look.

use api::json::Fields;
use serde_json::Value;

use super::{Finding, about, sorted};
use crate::admission::pod_security::pod::{Pod, quoted};

pub(super) fn privileged(pod: Pod<'_>) -> Option<Finding> {
    let names = pod.named(|each| each.member("securityContext").flag("privileged"));
    about(&names, "privileged", |containers| {
        format!("{containers} must not set securityContext.privileged=true")
    })
}

pub(super) fn escalation(pod: Pod<'_>) -> Option<Finding> {
    let names = pod.named(|each| {
        each.member("securityContext").member("allowPrivilegeEscalation") != &Value::Bool(false)
    });
    about(&names, "allowPrivilegeEscalation != false", |containers| {
        format!("{containers} must set securityContext.allowPrivilegeEscalation=false")
    })
}

pub(super) fn proc_mount(pod: Pod<'_>) -> Option<Finding> {
    fn set(container: &Value) -> Option<&str> {
        container.member("securityContext").member("procMount").as_str()
    }
    let is_allowed = |mount: &str| mount == "Default";
    let names = pod.named(|each| set(each).is_some_and(|mount| !is_allowed(mount)));
    let mounts = quoted(sorted(pod.containers().filter_map(set), is_allowed));
    about(&names, "procMount", |containers| {
        format!("{containers} must not set securityContext.procMount to {mounts}")
    })
}
