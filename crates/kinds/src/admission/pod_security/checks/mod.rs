//! All checks of Kubernetes 1.37, with the releases since which they hold in which form.

mod capabilities;
mod host;
mod privileges;
mod profiles;
mod users;
mod volumes;

use super::check::{Check, Finding};
use super::level::Level::{Baseline, Restricted};

/// The least strict first, and those of one level by their names: findings are told in this order.
pub(super) static CHECKS: [Check; 19] = [
    Check {
        id: "appArmorProfile",
        level: Baseline,
        revisions: &[(0, profiles::app_armor)],
        replaces: None,
    },
    Check {
        id: "capabilities_baseline",
        level: Baseline,
        revisions: &[(0, capabilities::beyond_the_usual)],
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
        revisions: &[(0, volumes::of_the_host)],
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
            (35, |pod| unless(pod.has_own_users(), privileges::proc_mount(pod))),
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
            (22, capabilities::not_dropped),
            (25, |pod| unless(pod.is_windows(), capabilities::not_dropped(pod))),
        ],
        replaces: Some("capabilities_baseline"),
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
            (0, users::may_be_root),
            (35, |pod| unless(pod.has_own_users(), users::may_be_root(pod))),
        ],
        replaces: None,
    },
    Check {
        id: "runAsUser",
        level: Restricted,
        revisions: &[(23, users::root), (35, |pod| unless(pod.has_own_users(), users::root(pod)))],
        replaces: None,
    },
    Check {
        id: "seccompProfile_restricted",
        level: Restricted,
        revisions: &[
            (19, profiles::no_seccomp),
            (25, |pod| unless(pod.is_windows(), profiles::no_seccomp(pod))),
        ],
        replaces: Some("seccompProfile_baseline"),
    },
];

fn unless(exempt: bool, finding: Option<Finding>) -> Option<Finding> {
    finding.filter(|_| !exempt)
}

/// What is wrong with those containers, if there are any.
fn about(names: &[&str], reason: &str, detail: impl FnOnce(&str) -> String) -> Option<Finding> {
    let some = !names.is_empty();
    some.then(|| Finding::new(reason, detail(&super::pod::containers(names))))
}

/// The texts of a pod that are not allowed, sorted and each once.
fn sorted<'a>(
    texts: impl Iterator<Item = &'a str>,
    is_allowed: impl Fn(&str) -> bool,
) -> std::collections::BTreeSet<&'a str> {
    texts.filter(|text| !is_allowed(text)).collect()
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;
    use crate::admission::pod_security::{Pod, Standard, Version, check};

    fn reasons(version: Version, spec: &serde_json::Value) -> Vec<String> {
        let standard = Standard { level: Restricted, version };
        let pod = Pod { metadata: &serde_json::Value::Null, spec };
        check(standard, pod).into_iter().map(|finding| finding.reason).collect()
    }

    #[test]
    fn a_pod_of_windows_is_not_asked_for_what_windows_does_not_have() {
        let spec = json!({ "os": { "name": "windows" }, "securityContext": { "runAsNonRoot": true },
            "containers": [{ "name": "a" }] });
        assert_eq!(reasons(Version::Latest, &spec), Vec::<String>::new());
        let expected =
            ["allowPrivilegeEscalation != false", "unrestricted capabilities", "seccompProfile"];
        assert_eq!(reasons(Version::Minor(24), &spec), expected);
    }

    #[test]
    fn the_oldest_releases_asked_for_little() {
        let spec = json!({ "containers": [{ "name": "a" }] });
        assert_eq!(reasons(Version::Minor(0), &spec), ["runAsNonRoot != true"]);
    }
}
