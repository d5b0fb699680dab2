//! Validation of pod and container security contexts.

use api::json::Fields;
use features::{Change, Gate};
use serde_json::{Value, json};
use validation::field::{Detail, Error, Path, Shown};

use super::{container, pod_os, volume};
use crate::common::Errors;
use crate::common::checks;

const PROFILES: [&str; 3] = ["Localhost", "RuntimeDefault", "Unconfined"];
const APP_ARMOR_BYTES_MAX: usize = 4095;
const SYSCTL_NAME_MAX: usize = 253;
const SYSCTL_NAME_RULE: &str = "must have at most 253 characters and match regex \
    ^([a-z0-9]([-_a-z0-9]*[a-z0-9])?[\\./])*[a-z0-9]([-_a-z0-9]*[a-z0-9])?$";

/// Upstream: `validatePodSpecSecurityContext`.
pub(super) fn validate(errors: &mut Errors, spec: &Value, path: &Path) {
    let context = spec.member("securityContext");
    let path = path.child("securityContext");
    if spec.flag("shareProcessNamespace") && spec.flag("hostPID") {
        let detail = "ShareProcessNamespace and HostPID cannot both be enabled";
        errors.push(Error::invalid(&path.child("shareProcessNamespace"), true, detail));
    }
    if spec.is_blank("securityContext") {
        return;
    }
    validate_sysctls(errors, spec, &path.child("sysctls"));
    validate_profiles(errors, context, &path);
}

/// Upstream: `ValidateSecurityContext`.
pub(super) fn validate_container(
    errors: &mut Errors,
    container: &Value,
    spec: &Value,
    path: &Path,
) {
    let context = container.member("securityContext");
    if context.is_null() {
        return;
    }

    let path = path.child("securityContext");
    checks::one_of_if_any(errors, context, &path, "procMount", &["Default", "Unmasked"]);
    if context.text("procMount") == "Unmasked" && spec.member("hostUsers") != false {
        let detail = "`hostUsers` must be false to use `Unmasked`";
        errors.push(Error::invalid(&path.child("procMount"), "Unmasked", detail));
    }
    validate_profiles(errors, context, &path);

    if context.member("allowPrivilegeEscalation") != false {
        return;
    }

    let is_admin =
        context.member("capabilities").items("add").iter().any(|name| name == "CAP_SYS_ADMIN");
    for (escalates, how) in [
        (context.flag("privileged"), "`privileged` to true"),
        (is_admin, "`capabilities.Add` CAP_SYS_ADMIN"),
    ] {
        if escalates {
            let detail =
                Detail::rule(format!("cannot set `allowPrivilegeEscalation` to false and {how}"));
            let shown = checks::shown_as(errors.release(), "SecurityContext", context);
            errors.push(Error::invalid(&path, shown, detail));
        }
    }
}

/// Upstream: `validateHostUsers`.
pub(super) fn validate_user_namespace(errors: &mut Errors, spec: &Value, path: &Path) {
    const DETAIL: &str = "when `hostUsers` is false";
    if spec.member("hostUsers") != false {
        return;
    }
    for (field, shown) in
        [("hostNetwork", "hostNetwork"), ("hostPID", "HostPID"), ("hostIPC", "HostIPC")]
    {
        let is_allowed =
            field == "hostNetwork" && errors.features.on(Gate::UserNamespacesHostNetworkSupport);
        if spec.flag(field) && !is_allowed {
            errors.push(Error::forbidden(&path.child(shown), DETAIL));
        }
    }
    for (container, path) in container::all(spec, path) {
        if !container.is_blank("volumeDevices")
            && errors.features.has(Change::UserNamespacesExcludeDevices)
        {
            errors.push(Error::forbidden(&path.child("volumeDevices"), DETAIL));
        }
    }
}

/// Validates the Windows options and the seccomp and AppArmor profiles of a pod or container.
fn validate_profiles(errors: &mut Errors, context: &Value, path: &Path) {
    pod_os::validate_windows_options(errors, context, path);
    let profile = context.member("seccompProfile");
    let seccomp = path.child("seccompProfile");
    if !profile.is_null() {
        validate_seccomp(errors, profile, &seccomp);
    }
    let profile = context.member("appArmorProfile");
    let app_armor = path.child("appArmorProfile");
    if !profile.is_null() {
        validate_app_armor(errors, profile, &app_armor);
    }
}

fn validate_type(errors: &mut Errors, profile: &Value, path: &Path, parent: &str) {
    let kind = profile.text("type");
    let path = path.child("type");
    if kind.is_empty() {
        errors.push(Error::required(&path, format!("type is required when {parent} is set")));
    } else if !PROFILES.contains(&kind) {
        errors.push(Error::not_supported(&path, Shown::json(&kind), &PROFILES));
    }
}

fn validate_seccomp(errors: &mut Errors, profile: &Value, path: &Path) {
    let is_oci = profile.text("type") == "OCI" && errors.features.on(Gate::SecurityProfileOCI);
    if !is_oci {
        validate_type(errors, profile, path, "seccompProfile");
    }

    if is_oci != profile.has("oci") {
        let detail = "must be set if and only if seccomp type is OCI";
        let error = Error::invalid(&path.child("oci"), Shown::json(profile.member("oci")), detail);
        errors.push(error.with_origin("union"));
    }

    let text = profile.text("localhostProfile");
    let at = path.child("localhostProfile");
    match (profile.text("type") == "Localhost", profile.has("localhostProfile")) {
        (true, false) => {
            let detail = "must be set when seccomp type is Localhost";
            errors.push(Error::required(&at, detail));
        }
        (true, true) => volume::validate_relative_path(errors, &at, text),
        (false, true) => {
            // kube-apiserver prints the whole profile, with Go field names.
            let shown = json!({"Type": profile.text("type"), "LocalhostProfile": text});
            let detail = "can only be set when seccomp type is Localhost";
            errors.push(Error::invalid(&at, Shown::json(&shown), detail));
        }
        (false, false) => {}
    }
}

fn validate_app_armor(errors: &mut Errors, profile: &Value, path: &Path) {
    let text = profile.text("localhostProfile");
    let at = path.child("localhostProfile");
    match profile.text("type") {
        "Localhost" if text.is_empty() => {
            errors.push(Error::required(&at, "must be set when AppArmor type is Localhost"));
        }
        "Localhost" if text.trim() != text => {
            errors.push(Error::invalid(&at, text, "must not be padded with whitespace"));
        }
        "Localhost" if text.len() > APP_ARMOR_BYTES_MAX => {
            errors.push(Error::too_long(&at, APP_ARMOR_BYTES_MAX));
        }
        "Localhost" => {}
        "RuntimeDefault" | "Unconfined" if profile.has("localhostProfile") => {
            let detail = "can only be set when AppArmor type is Localhost";
            errors.push(Error::invalid(&at, text, detail));
        }
        _ => validate_type(errors, profile, path, "appArmorProfile"),
    }
}

fn validate_sysctls(errors: &mut Errors, spec: &Value, path: &Path) {
    let mut seen = std::collections::BTreeSet::new();
    for (index, sysctl) in spec.member("securityContext").items("sysctls").iter().enumerate() {
        let path = path.index(index).child("name");
        let name = sysctl.text("name");
        let new = seen.insert(name);
        if name.is_empty() {
            errors.push(Error::required(&path, ""));
        } else if !is_sysctl_name(name) {
            errors.push(Error::invalid(&path, name, SYSCTL_NAME_RULE));
        } else if !new {
            errors.push(Error::duplicate(&path, name));
        }
        if let Some(field) = host_namespace_field(name).filter(|field| spec.flag(field)) {
            let detail = format!("may not be specified when '{field}' is true");
            errors.push(Error::invalid(&path, name, detail));
        }
    }
}

fn is_sysctl_name(name: &str) -> bool {
    name.len() <= SYSCTL_NAME_MAX && name.split(['.', '/']).all(is_sysctl_segment)
}

fn is_sysctl_segment(segment: &str) -> bool {
    let is_plain = |c: char| c.is_ascii_lowercase() || c.is_ascii_digit();
    segment.starts_with(is_plain)
        && segment.ends_with(is_plain)
        && segment.chars().all(|c| is_plain(c) || matches!(c, '-' | '_'))
}

/// The spec field (`hostNetwork` or `hostIPC`) that would make the pod share this sysctl's kernel
/// namespace with the host, if any.
fn host_namespace_field(name: &str) -> Option<&'static str> {
    const OF_IPC: [&str; 10] = [
        "sem",
        "shmall",
        "shmmax",
        "shmmni",
        "shm_rmid_forced",
        "shm",
        "msg",
        "msgmax",
        "msgmnb",
        "msgmni",
    ];
    let mut parts = name.split(['.', '/']);
    match (parts.next()?, parts.next()?, parts.next()) {
        ("net", _, _) => Some("hostNetwork"),
        ("fs", "mqueue", Some(_)) => Some("hostIPC"),
        ("kernel", parameter, None) if OF_IPC.contains(&parameter) => Some("hostIPC"),
        _ => None,
    }
}

#[cfg(test)]
mod tests {
    use features::{Features, Release};

    use super::*;
    use crate::common::testing::messages;

    fn errors_of(context: &Value) -> Vec<String> {
        messages(|errors| validate(errors, &json!({"securityContext": context}), &Path::default()))
    }

    #[test]
    fn a_rejected_context_is_shown_with_the_fields_of_the_release() {
        let context = json!({ "allowPrivilegeEscalation": false, "privileged": true });
        let container = json!({ "securityContext": context });
        for (release, has_field) in [(Release::RECORDED, false), (Release::LATEST, true)] {
            let mut errors = Errors::new(Features::of(release));
            validate_container(&mut errors, &container, &json!({}), &Path::default());
            let message = errors.aggregate().unwrap();
            assert_eq!(message.contains("CgroupOptions"), has_field, "{message}");
        }
    }

    #[test]
    fn sysctl_names_are_segments_between_dots_or_slashes() {
        for name in ["kernel.shmmax", "net/ipv4/tcp_syncookies", "a", "net.ipv4.conf.eth0/1.x-y"] {
            assert!(is_sysctl_name(name), "{name}");
        }
        for name in ["foo-", "bar..", ".a", "_a", "A", "a b", "é"] {
            assert!(!is_sysctl_name(name), "{name}");
        }
        assert!(is_sysctl_name(&"a".repeat(253)));
        assert!(!is_sysctl_name(&"a".repeat(254)));
    }

    #[test]
    fn sysctl_names_must_be_valid_and_unique() {
        let names = ["", "foo-", "a", "a"].map(|name| json!({"name": name, "value": "1"}));
        assert_eq!(
            errors_of(&json!({"sysctls": names})),
            [
                "securityContext.sysctls[0].name: Required value".to_owned(),
                format!(
                    "securityContext.sysctls[1].name: Invalid value: \"foo-\": {SYSCTL_NAME_RULE}"
                ),
                "securityContext.sysctls[3].name: Duplicate value: \"a\"".to_owned(),
            ]
        );
    }
}
