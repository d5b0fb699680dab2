//! Checks of access to the node: host namespaces, ports, probe hosts, sysctls and host processes.

use std::collections::BTreeSet;

use api::json::Fields;
use serde_json::Value;

use super::{Finding, container_finding};
use crate::admission::pod_security::pod::{Pod, containers, plural, quoted};

/// The allowed sysctls, each with the minor version that first allowed it.
const SYSCTLS: [(&str, u64); 14] = [
    ("kernel.shm_rmid_forced", 0),
    ("net.ipv4.ip_local_port_range", 0),
    ("net.ipv4.tcp_syncookies", 0),
    ("net.ipv4.ping_group_range", 0),
    ("net.ipv4.ip_unprivileged_port_start", 0),
    ("net.ipv4.ip_local_reserved_ports", 27),
    ("net.ipv4.tcp_keepalive_time", 29),
    ("net.ipv4.tcp_fin_timeout", 29),
    ("net.ipv4.tcp_keepalive_intvl", 29),
    ("net.ipv4.tcp_keepalive_probes", 29),
    ("net.ipv4.tcp_rmem", 32),
    ("net.ipv4.tcp_wmem", 32),
    ("net.ipv4.tcp_slow_start_after_idle", 37),
    ("net.ipv4.tcp_notsent_lowat", 37),
];

pub(super) fn namespaces(pod: Pod<'_>) -> Option<Finding> {
    let shared = ["hostNetwork", "hostPID", "hostIPC"].into_iter();
    let mut shared: Vec<String> =
        shared.filter(|name| pod.spec.flag(name)).map(|name| format!("{name}=true")).collect();
    let names = pod.container_names(|each| each.flag("hostCgroupNamespace"));
    if !names.is_empty() {
        shared.push(format!("{} must not set hostCgroupNamespace=true", containers(&names)));
    }
    (!shared.is_empty()).then(|| Finding::new("host namespaces", shared.join(", ")))
}

pub(super) fn ports(pod: Pod<'_>) -> Option<Finding> {
    fn host_ports(container: &Value) -> impl Iterator<Item = String> {
        let ports = container.items("ports").iter().filter_map(|port| port.int("hostPort"));
        ports.filter(|port| *port != 0).map(|port| port.to_string())
    }
    let names = pod.container_names(|each| host_ports(each).next().is_some());
    // Sorted as strings, so 80 comes after 443.
    let ports: BTreeSet<String> = pod.containers().flat_map(host_ports).collect();
    container_finding(&names, "hostPort", |containers| {
        let verb = uses(names.len());
        let noun = plural("hostPort", ports.len());
        let ports: Vec<String> = ports.into_iter().collect();
        format!("{containers} {verb} {noun} {}", ports.join(", "))
    })
}

pub(super) fn probes(pod: Pod<'_>) -> Option<Finding> {
    let mut names = pod.container_names(|each| hosts(each).next().is_some());
    names.sort_unstable();
    names.dedup();
    let hosts: BTreeSet<&str> = pod.containers().flat_map(hosts).collect();
    container_finding(&names, "probe or lifecycle host", |containers| {
        let verb = uses(names.len());
        let noun = plural("probe or lifecycle host", hosts.len());
        format!("{containers} {verb} {noun} {}", quoted(hosts))
    })
}

/// The `host` values of a container's probes and lifecycle handlers.
fn hosts(container: &Value) -> impl Iterator<Item = &str> {
    let probes = ["livenessProbe", "readinessProbe", "startupProbe"].into_iter();
    let probes = probes.map(|name| container.member(name));
    let handlers = ["postStart", "preStop"].into_iter();
    let handlers = handlers.map(|name| container.member("lifecycle").member(name));
    let actions = probes.chain(handlers);
    let hosts =
        actions.flat_map(|probe| ["httpGet", "tcpSocket"].map(|action| probe.member(action)));
    hosts.map(|action| action.text("host")).filter(|host| !host.is_empty())
}

/// Reports the sysctls that are not allowed in the minor version `release`.
pub(super) fn sysctls(pod: Pod<'_>, release: u64) -> Option<Finding> {
    let is_allowed =
        |name: &str| SYSCTLS.iter().any(|(known, since)| *known == name && *since <= release);
    let set = pod.spec.member("securityContext").items("sysctls").iter();
    let set = set.map(|sysctl| sysctl.text("name"));
    let forbidden: Vec<&str> = set.filter(|name| !is_allowed(name)).collect();
    (!forbidden.is_empty()).then(|| Finding::new("forbidden sysctls", forbidden.join(", ")))
}

pub(super) fn windows_processes(pod: Pod<'_>) -> Option<Finding> {
    let offenders = pod.offenders(|context| context.member("windowsOptions").flag("hostProcess"));
    if offenders.is_empty() {
        return None;
    }
    let subject = offenders.describe(None);
    let detail = format!("{subject} must not set securityContext.windowsOptions.hostProcess=true");
    Some(Finding::new("hostProcess", detail))
}

/// "uses" or "use", to agree with a subject of `count` items.
pub(super) fn uses(count: usize) -> &'static str {
    if count == 1 { "uses" } else { "use" }
}
