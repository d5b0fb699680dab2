//! The table of all Pod Security checks of Kubernetes 1.38, with their revisions.
//!
//! A field that a check reads must also be listed in [`super::fields`].

mod capabilities;
mod host;
mod privileges;
mod profiles;
mod users;
pub(super) mod volumes;

use super::check::{Check, Finding};
use super::level::Level::{Baseline, Restricted};

/// Sorted by level, least strict first, then by ID. Findings are reported in this order.
pub(super) static CHECKS: [Check; 20] = [
    Check {
        id: "appArmorProfile",
        level: Baseline,
        revisions: &[(0, profiles::app_armor)],
        replaces: None,
    },
    Check {
        id: "capabilities_baseline",
        level: Baseline,
        revisions: &[(0, capabilities::baseline)],
        replaces: None,
    },
    Check {
        id: "hostNamespaces",
        level: Baseline,
        revisions: &[(0, host::namespaces)],
        replaces: None,
    },
    Check {
        id: "hostPathVolumes",
        level: Baseline,
        revisions: &[(0, volumes::host_path)],
        replaces: None,
    },
    Check { id: "hostPorts", level: Baseline, revisions: &[(0, host::ports)], replaces: None },
    Check {
        id: "hostProbesAndHostLifecycle",
        level: Baseline,
        revisions: &[(34, host::probes)],
        replaces: None,
    },
    Check {
        id: "privileged",
        level: Baseline,
        revisions: &[(0, privileges::privileged)],
        replaces: None,
    },
    Check {
        id: "procMount",
        level: Baseline,
        revisions: &[
            (0, privileges::proc_mount),
            (35, |pod| unless(pod.has_user_namespace(), privileges::proc_mount(pod))),
        ],
        replaces: None,
    },
    Check {
        id: "seLinuxOptions",
        level: Baseline,
        revisions: &[(0, profiles::se_linux_before_31), (31, profiles::se_linux)],
        replaces: None,
    },
    Check {
        id: "seccompProfile_baseline",
        level: Baseline,
        revisions: &[(0, profiles::seccomp_annotations), (19, profiles::seccomp)],
        replaces: None,
    },
    Check {
        id: "sysctls",
        level: Baseline,
        revisions: &[
            (0, |pod| host::sysctls(pod, 0)),
            (27, |pod| host::sysctls(pod, 27)),
            (29, |pod| host::sysctls(pod, 29)),
            (32, |pod| host::sysctls(pod, 32)),
            (37, |pod| host::sysctls(pod, 37)),
        ],
        replaces: None,
    },
    Check {
        id: "windowsHostProcess",
        level: Baseline,
        revisions: &[(0, host::windows_processes)],
        replaces: None,
    },
    Check {
        id: "allowPrivilegeEscalation",
        level: Restricted,
        revisions: &[
            (8, privileges::escalation),
            (25, |pod| unless(pod.is_windows(), privileges::escalation(pod))),
        ],
        replaces: None,
    },
    Check {
        id: "capabilities_restricted",
        level: Restricted,
        revisions: &[
            (22, capabilities::restricted),
            (25, |pod| unless(pod.is_windows(), capabilities::restricted(pod))),
        ],
        replaces: Some("capabilities_baseline"),
    },
    Check {
        id: "cgroupOptions",
        level: Restricted,
        revisions: &[(0, privileges::cgroups)],
        replaces: None,
    },
    Check {
        id: "procMount_restricted",
        level: Restricted,
        revisions: &[(35, privileges::proc_mount)],
        replaces: Some("procMount"),
    },
    Check {
        id: "restrictedVolumes",
        level: Restricted,
        revisions: &[(0, volumes::restricted)],
        replaces: Some("hostPathVolumes"),
    },
    Check {
        id: "runAsNonRoot",
        level: Restricted,
        revisions: &[
            (0, users::non_root),
            (35, |pod| unless(pod.has_user_namespace(), users::non_root(pod))),
        ],
        replaces: None,
    },
    Check {
        id: "runAsUser",
        level: Restricted,
        revisions: &[
            (23, users::run_as_user),
            (35, |pod| unless(pod.has_user_namespace(), users::run_as_user(pod))),
        ],
        replaces: None,
    },
    Check {
        id: "seccompProfile_restricted",
        level: Restricted,
        revisions: &[
            (19, profiles::seccomp_required),
            (25, |pod| unless(pod.is_windows(), profiles::seccomp_required(pod))),
        ],
        replaces: Some("seccompProfile_baseline"),
    },
];

fn unless(exempt: bool, finding: Option<Finding>) -> Option<Finding> {
    finding.filter(|_| !exempt)
}

/// A finding about the named containers, or `None` if there are none.
fn container_finding(
    names: &[&str],
    reason: &str,
    detail: impl FnOnce(&str) -> String,
) -> Option<Finding> {
    (!names.is_empty()).then(|| Finding::new(reason, detail(&super::pod::containers(names))))
}

/// The values that are not allowed, sorted and deduplicated.
fn forbidden_values<'a>(
    values: impl Iterator<Item = &'a str>,
    is_allowed: impl Fn(&str) -> bool,
) -> std::collections::BTreeSet<&'a str> {
    values.filter(|value| !is_allowed(value)).collect()
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;
    use crate::admission::pod_security::{Pod, Standard, Version, check};

    fn reasons(version: Version, spec: &serde_json::Value) -> Vec<String> {
        let standard = Standard { level: Restricted, version };
        let pod = Pod { metadata: &serde_json::Value::Null, spec };
        check(features::Release::default(), standard, pod)
            .into_iter()
            .map(|finding| finding.reason)
            .collect()
    }

    #[test]
    fn windows_pods_skip_linux_only_checks() {
        let spec = json!({ "os": { "name": "windows" }, "securityContext": { "runAsNonRoot": true },
            "containers": [{ "name": "a" }] });
        assert_eq!(reasons(Version::Latest, &spec), Vec::<String>::new());
        let expected =
            ["allowPrivilegeEscalation != false", "unrestricted capabilities", "seccompProfile"];
        assert_eq!(reasons(Version::Minor(24), &spec), expected);
    }

    #[test]
    fn every_version_forbids_the_hosts_cgroup_namespace_and_writable_cgroups() {
        let spec = json!({ "containers": [{ "name": "a", "hostCgroupNamespace": true,
            "securityContext": { "runAsNonRoot": true, "cgroupOptions": { "mountMode": "ReadWrite" } } }] });
        assert_eq!(reasons(Version::Minor(0), &spec), ["host namespaces", "cgroupOptions"]);
    }

    #[test]
    fn the_oldest_version_has_fewer_checks() {
        let spec = json!({ "containers": [{ "name": "a" }] });
        assert_eq!(reasons(Version::Minor(0), &spec), ["runAsNonRoot != true"]);
    }
}
