//! Checks of AppArmor, SELinux and seccomp settings.

use std::collections::BTreeSet;

use api::json::Fields;
use api::quote::go_quote;
use serde_json::Value;

use super::{Finding, forbidden_values};
use crate::admission::pod_security::pod::{Pod, containers, plural, quoted};
use crate::common::annotations::{APP_ARMOR_PREFIX, SECCOMP_OF_POD, SECCOMP_PREFIX};

const SE_LINUX_TYPES: [&str; 4] = ["", "container_t", "container_init_t", "container_kvm_t"];
const SE_LINUX_ENGINE: &str = "container_engine_t";

/// Whether an AppArmor or seccomp profile type confines the container.
fn is_confining(profile: &str) -> bool {
    matches!(profile, "RuntimeDefault" | "Localhost")
}

/// The `type` of `field` in every security context that sets the field.
fn types<'a>(pod: Pod<'a>, field: &'static str) -> impl Iterator<Item = &'a str> {
    pod.security_context_values(field).map(|profile| profile.text("type"))
}

fn is_unconfined(context: &Value, field: &str) -> bool {
    context.has(field) && !is_confining(context.member(field).text("type"))
}

pub(super) fn app_armor(pod: Pod<'_>) -> Option<Finding> {
    const FIELD: &str = "appArmorProfile";
    let offenders = pod.offenders(|context| is_unconfined(context, FIELD));
    let annotations = pod.annotations().filter(|(key, profile)| {
        let is_allowed =
            matches!(*profile, "" | "runtime/default") || profile.starts_with("localhost/");
        key.starts_with(APP_ARMOR_PREFIX) && !is_allowed
    });
    let annotations: BTreeSet<String> = annotations.map(entry).collect();
    let annotation_noun = plural("annotation", annotations.len());
    let annotation_noun = (!annotations.is_empty()).then_some(annotation_noun.as_str());
    if offenders.is_empty() && annotation_noun.is_none() {
        return None;
    }

    let types = forbidden_values(types(pod, FIELD), is_confining);
    let mut values: Vec<&str> = types.into_iter().collect();
    values.extend(annotations.iter().map(String::as_str));
    let reason = plural("forbidden AppArmor profile", values.len());
    let subject = offenders.describe(annotation_noun);
    let values = quoted(values);
    Some(Finding::new(reason, format!("{subject} must not set AppArmor profile type to {values}")))
}

fn entry((key, value): (&str, &str)) -> String {
    format!("{key}={}", go_quote(value))
}

pub(super) fn se_linux_before_31(pod: Pod<'_>) -> Option<Finding> {
    se_linux_with(pod, |name| SE_LINUX_TYPES.contains(&name))
}

pub(super) fn se_linux(pod: Pod<'_>) -> Option<Finding> {
    se_linux_with(pod, |name| SE_LINUX_TYPES.contains(&name) || name == SE_LINUX_ENGINE)
}

fn se_linux_with(pod: Pod<'_>, is_allowed: fn(&str) -> bool) -> Option<Finding> {
    const FIELD: &str = "seLinuxOptions";
    let offenders = pod.offenders(|context| {
        let options = context.member(FIELD);
        let is_set = |name| !options.is_blank(name);
        !is_allowed(options.text("type")) || is_set("user") || is_set("role")
    });
    if offenders.is_empty() {
        return None;
    }

    let types = forbidden_values(types(pod, FIELD), is_allowed);
    let mut set = Vec::new();
    if !types.is_empty() {
        set.push(format!("{} {}", plural("type", types.len()), quoted(types)));
    }
    let others = ["user", "role"].into_iter();
    let others =
        others.filter(|name| pod.security_context_values(FIELD).any(|each| !each.is_blank(name)));
    set.extend(others.map(|name| format!("{name} may not be set")));

    let subject = offenders.describe(None);
    let set = set.join("; ");
    let detail = format!("{subject} set forbidden securityContext.seLinuxOptions: {set}");
    Some(Finding::new("seLinuxOptions", detail))
}

/// Checks the seccomp annotations, which preceded the `seccompProfile` field.
pub(super) fn seccomp_annotations(pod: Pod<'_>) -> Option<Finding> {
    let names: BTreeSet<&str> = pod.containers().map(|each| each.text("name")).collect();
    let is_seccomp_key = |key: &str| {
        let container = key.strip_prefix(SECCOMP_PREFIX);
        key == SECCOMP_OF_POD || container.is_some_and(|name| names.contains(&name))
    };

    let forbidden = pod.annotations().filter(|(key, profile)| {
        let is_allowed = matches!(*profile, "runtime/default" | "docker/default")
            || profile.starts_with("localhost/");
        is_seccomp_key(key) && !is_allowed
    });
    let forbidden: BTreeSet<String> = forbidden.map(entry).collect();
    if forbidden.is_empty() {
        return None;
    }

    let noun = plural("annotation", forbidden.len());
    let forbidden: Vec<String> = forbidden.into_iter().collect();
    Some(Finding::new("seccompProfile", format!("forbidden {noun} {}", forbidden.join(", "))))
}

pub(super) fn seccomp(pod: Pod<'_>) -> Option<Finding> {
    const FIELD: &str = "seccompProfile";
    let offenders = pod.offenders(|context| is_unconfined(context, FIELD));
    if offenders.is_empty() {
        return None;
    }
    let subject = offenders.describe(None);
    let types = quoted(forbidden_values(types(pod, FIELD), is_confining));
    let detail = format!("{subject} must not set securityContext.seccompProfile.type to {types}");
    Some(Finding::new("seccompProfile", detail))
}

/// Requires a seccomp profile, either on the pod or on every container.
pub(super) fn seccomp_required(pod: Pod<'_>) -> Option<Finding> {
    if let Some(finding) = seccomp(pod) {
        return Some(finding);
    }
    let has_profile = |parent: &Value| parent.member("securityContext").has("seccompProfile");
    let without = pod.container_names(|each| !has_profile(each));
    if has_profile(pod.spec) || without.is_empty() {
        return None;
    }
    let detail = format!(
        r#"pod or {} must set securityContext.seccompProfile.type to "RuntimeDefault" or "Localhost""#,
        containers(&without)
    );
    Some(Finding::new("seccompProfile", detail))
}
