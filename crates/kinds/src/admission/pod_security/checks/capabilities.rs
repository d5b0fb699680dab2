//! What the kernel lets a container do besides what everybody may.

use api::json::Fields;
use serde_json::Value;

use super::{Finding, about, sorted};
use crate::admission::pod_security::pod::{Pod, containers, quoted};

/// What container runtimes usually give.
const USUAL: [&str; 13] = [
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

fn is_usual(name: &str) -> bool {
    USUAL.contains(&name)
}

fn is_harmless(name: &str) -> bool {
    name == "NET_BIND_SERVICE"
}

fn listed<'a>(container: &'a Value, list: &str) -> impl Iterator<Item = &'a str> {
    let capabilities = container.member("securityContext").member("capabilities");
    capabilities.items(list).iter().filter_map(Value::as_str)
}

/// Which containers add what is not allowed, and what they add.
fn added<'a>(pod: Pod<'a>, is_allowed: fn(&str) -> bool) -> (Vec<&'a str>, String) {
    let names = pod.named(|each| listed(each, "add").any(|name| !is_allowed(name)));
    let added = pod.containers().flat_map(|each| listed(each, "add"));
    (names, quoted(sorted(added, is_allowed)))
}

pub(super) fn beyond_the_usual(pod: Pod<'_>) -> Option<Finding> {
    let (names, added) = added(pod, is_usual);
    about(&names, "non-default capabilities", |containers| {
        format!("{containers} must not include {added} in securityContext.capabilities.add")
    })
}

pub(super) fn not_dropped(pod: Pod<'_>) -> Option<Finding> {
    let keeping = pod.named(|each| !listed(each, "drop").any(|name| name == "ALL"));
    let (adding, added) = added(pod, is_harmless);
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
    let some = !details.is_empty();
    some.then(|| Finding::new("unrestricted capabilities", details.join("; ")))
}
