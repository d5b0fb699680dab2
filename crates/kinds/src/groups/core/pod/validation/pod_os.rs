//! Validation of `spec.os` and of OS-specific fields.

use api::json::Fields;
use serde_json::Value;
use validation::field::{Detail, Error, Path, Shown};

use super::container;
use crate::common::Errors;
use crate::common::checks;

const CREDENTIALS_BYTES_MAX: usize = 64 * 1024;
const DOMAIN_BYTES_MAX: usize = 255;
const USER_BYTES_MAX: usize = 104;

const LINUX_IN_POD: [&str; 11] = [
    "appArmorProfile",
    "seLinuxOptions",
    "seccompProfile",
    "fsGroup",
    "fsGroupChangePolicy",
    "sysctls",
    "runAsUser",
    "runAsGroup",
    "supplementalGroups",
    "supplementalGroupsPolicy",
    "seLinuxChangePolicy",
];
const LINUX_IN_CONTAINER: [&str; 10] = [
    "appArmorProfile",
    "seLinuxOptions",
    "seccompProfile",
    "capabilities",
    "readOnlyRootFilesystem",
    "privileged",
    "allowPrivilegeEscalation",
    "procMount",
    "runAsUser",
    "runAsGroup",
];

/// Upstream: `validateOS`, `validateLinux` and `validateWindows`.
pub(super) fn validate(errors: &mut Errors, spec: &Value, path: &Path) {
    validate_host_process(errors, spec, path);
    if !spec.has("os") {
        return;
    }
    match spec.member("os").text("name") {
        "" => errors.push(Error::required(&path.child("os").child("name"), "")),
        "linux" => {
            let detail = "windows options cannot be set for a linux pod";
            for (parent, path) in
                [(spec, path.clone())].into_iter().chain(container::all(spec, path))
            {
                forbid_context_fields(errors, parent, &path, &["windowsOptions"], detail);
            }
        }
        "windows" => validate_windows(errors, spec, path),
        name => errors.push(Error::not_supported(
            &path.child("os"),
            Shown::json(&name),
            &["linux", "windows"],
        )),
    }
}

fn validate_windows(errors: &mut Errors, spec: &Value, path: &Path) {
    const DETAIL: &str = "cannot be set for a windows pod";
    if spec.has("resources") {
        errors.push(Error::forbidden(&path.child("resources"), "may not be set for a windows pod"));
    }
    forbid_context_fields(errors, spec, path, &LINUX_IN_POD, DETAIL);
    let present =
        ["hostUsers", "shareProcessNamespace"].into_iter().filter(|field| spec.has(field));
    for field in present.chain(["hostPID", "hostIPC"].into_iter().filter(|field| spec.flag(field)))
    {
        errors.push(Error::forbidden(&path.child(field), DETAIL));
    }
    for (container, path) in container::all(spec, path) {
        forbid_context_fields(errors, container, &path, &LINUX_IN_CONTAINER, DETAIL);
    }
}

fn forbid_context_fields(
    errors: &mut Errors,
    parent: &Value,
    path: &Path,
    fields: &[&str],
    detail: &'static str,
) {
    let context = parent.member("securityContext");
    let is_set =
        |field: &str| context.has(field) && (field != "sysctls" || !context.is_blank(field));
    for field in fields.iter().filter(|field| is_set(field)) {
        errors.push(Error::forbidden(&path.child("securityContext").child(field), detail));
    }
}

fn host_process(parent: &Value) -> Option<bool> {
    parent.member("securityContext").member("windowsOptions").member("hostProcess").as_bool()
}

/// Upstream: `validateWindowsHostProcessPod`.
fn validate_host_process(errors: &mut Errors, spec: &Value, path: &Path) {
    let of_pod = host_process(spec);
    let mut all = ["initContainers", "containers", "ephemeralContainers"]
        .into_iter()
        .flat_map(|list| spec.items(list));
    if of_pod.is_none() && all.all(|container| host_process(container).is_none()) {
        return;
    }

    let mut on_host = 0;
    let mut others = 0;
    for (container, path) in container::all(spec, path) {
        let own = host_process(container);
        if let Some((own, of_pod)) = own.zip(of_pod).filter(|(own, of_pod)| own != of_pod) {
            let path = path.child("securityContext").child("windowsOptions").child("hostProcess");
            let detail = format!(
                "pod hostProcess value must be identical if both are specified, was {of_pod}"
            );
            errors.push(Error::invalid(&path, own, detail));
        }
        if own.or(of_pod) == Some(true) {
            on_host += 1;
        } else {
            others += 1;
        }
    }

    if on_host > 0 && others > 0 {
        let detail = "If pod contains any hostProcess containers then all containers must be HostProcess containers";
        errors.push(Error::invalid(path, "", detail));
    }
    if on_host > 0 && !spec.flag("hostNetwork") {
        let detail = "hostNetwork must be true if pod contains any hostProcess containers";
        errors.push(Error::invalid(&path.child("hostNetwork"), false, detail));
    }
}

/// Upstream: `validateWindowsSecurityContextOptions`.
pub(super) fn validate_windows_options(errors: &mut Errors, context: &Value, path: &Path) {
    let options = context.member("windowsOptions");
    if options.is_null() {
        return;
    }

    let path = path.child("windowsOptions");
    if let Some(name) = options.member("gmsaCredentialSpecName").as_str() {
        checks::subdomain(errors, &path.child("gmsaCredentialSpecName"), name);
    }

    if let Some(text) = options.member("gmsaCredentialSpec").as_str() {
        let path = path.child("gmsaCredentialSpec");
        if text.is_empty() {
            errors.push(Error::invalid(
                &path,
                text,
                "gmsaCredentialSpec cannot be an empty string",
            ));
        } else if text.len() > CREDENTIALS_BYTES_MAX {
            errors.push(Error::invalid(
                &path,
                text,
                "gmsaCredentialSpec size must be under 64 KiB",
            ));
        }
    }

    if let Some(name) = options.member("runAsUserName").as_str() {
        let path = path.child("runAsUserName");
        errors.extend(user_name_errors(name).into_iter().map(|detail| {
            Error::invalid(&path, name, Detail::rule(format!("runAsUserName{detail}")))
        }));
    }
}

/// Validates `USER` or `DOMAIN\USER`. The caller prefixes each message with `runAsUserName`.
fn user_name_errors(name: &str) -> Vec<&'static str> {
    let (domain, user) =
        name.split_once('\\').map_or((None, name), |(domain, user)| (Some(domain), user));
    if name.is_empty() {
        return vec![" cannot be an empty string"];
    } else if name.contains(|c: char| c.is_ascii_control()) {
        return vec![" cannot contain control characters"];
    } else if user.contains('\\') {
        return vec![" cannot contain more than one backslash"];
    }

    let checks = [
        (
            domain.is_some_and(|domain| domain.len() > DOMAIN_BYTES_MAX),
            "'s Domain length must be under 256 characters",
        ),
        (
            domain.is_some_and(|domain| !is_domain(domain)),
            "'s Domain doesn't match the NetBios nor the DNS format",
        ),
        (user.is_empty(), "'s User cannot be empty"),
        (user.len() > USER_BYTES_MAX, "'s User length must not be longer than 104 characters"),
        (
            !user.is_empty() && user.chars().all(|c| matches!(c, '.' | ' ')),
            "'s User cannot contain only periods or spaces",
        ),
        (
            user.contains(|c| r#""/:;|=,+*?<>@[]"#.contains(c)),
            r#"'s User cannot contain the following characters: "/\:;|=,+*?<>@[]"#,
        ),
    ];
    checks.into_iter().filter(|(wrong, _)| *wrong).map(|(_, detail)| detail).collect()
}

fn is_domain(name: &str) -> bool {
    let is_net_bios = (1..=15).contains(&name.chars().count())
        && !name.starts_with('.')
        && !name.contains(|c| r#"/:*?"<>|"#.contains(c));
    let is_label = |label: &str| {
        (1..=63).contains(&label.len())
            && label.trim_matches('-') == label
            && label.bytes().all(|byte| byte.is_ascii_alphanumeric() || byte == b'-')
    };
    is_net_bios || name.split('.').all(is_label)
}
