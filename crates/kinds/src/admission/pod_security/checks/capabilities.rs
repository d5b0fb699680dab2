//! Checks of Linux capabilities.

use api::json::Fields;
use serde_json::Value;

use super::{Finding, container_finding, forbidden_values};
use crate::admission::pod_security::pod::{Pod, containers, quoted};

/// The capabilities that Docker and containerd grant by default, except `NET_RAW`.
const RUNTIME_DEFAULTS: [&str; 13] = [
    "AUDIT_WRITE",
    "CHOWN",
    "DAC_OVERRIDE",
    "FOWNER",
    "FSETID",
    "KILL",
    "MKNOD",
    "NET_BIND_SERVICE",
    "SETFCAP",
    "SETGID",
    "SETPCAP",
    "SETUID",
    "SYS_CHROOT",
];

fn is_baseline(name: &str) -> bool {
    RUNTIME_DEFAULTS.contains(&name)
}

fn is_restricted(name: &str) -> bool {
    name == "NET_BIND_SERVICE"
}

fn listed<'a>(container: &'a Value, list: &str) -> impl Iterator<Item = &'a str> {
    let capabilities = container.member("securityContext").member("capabilities");
    capabilities.items(list).iter().filter_map(Value::as_str)
}

/// The names of the containers that add forbidden capabilities, and those capabilities, quoted.
fn added<'a>(pod: Pod<'a>, is_allowed: fn(&str) -> bool) -> (Vec<&'a str>, String) {
    let names = pod.container_names(|each| listed(each, "add").any(|name| !is_allowed(name)));
    let added = pod.containers().flat_map(|each| listed(each, "add"));
    (names, quoted(forbidden_values(added, is_allowed)))
}

pub(super) fn baseline(pod: Pod<'_>) -> Option<Finding> {
    let (names, added) = added(pod, is_baseline);
    container_finding(&names, "non-default capabilities", |containers| {
        format!("{containers} must not include {added} in securityContext.capabilities.add")
    })
}

pub(super) fn restricted(pod: Pod<'_>) -> Option<Finding> {
    let keeping = pod.container_names(|each| !listed(each, "drop").any(|name| name == "ALL"));
    let (adding, added) = added(pod, is_restricted);

    let mut details = Vec::new();
    if !keeping.is_empty() {
        let containers = containers(&keeping);
        details.push(format!(r#"{containers} must set securityContext.capabilities.drop=["ALL"]"#));
    }
    if !adding.is_empty() {
        let containers = containers(&adding);
        details.push(format!(
            "{containers} must not include {added} in securityContext.capabilities.add"
        ));
    }
    (!details.is_empty()).then(|| Finding::new("unrestricted capabilities", details.join("; ")))
}
