//! Parses the configuration of the PodSecurity admission plugin.

use std::collections::BTreeSet;

use api::Schema;
use api::decode::null_as_empty;
use kinds::admission::pod_security::{PodSecurity, Policy, Standard};
use serde::{Deserialize, Serialize};
use validation::field::{Error, ErrorList, Path as FieldPath};
use validation::format::{Unit, dns_label, dns_subdomain};

use crate::files::{self, Expected};

const POD_SECURITY: &str = "PodSecurity";
const POD_SECURITY_FILE: Expected = Expected {
    group: "pod-security.admission.config.k8s.io",
    versions: &["v1", "v1beta1", "v1alpha1"],
    kind: "PodSecurityConfiguration",
};

/// The configuration of the PodSecurity admission plugin.
#[derive(Debug, Clone, PartialEq, Default, Serialize, Deserialize, Schema)]
#[serde(rename_all = "camelCase", default)]
#[k8s(package = "io.k8s.pod-security-admission.admission.api.v1")]
struct PodSecurityConfiguration {
    /// `PodSecurityConfiguration`
    kind: String,
    /// `pod-security.admission.config.k8s.io/v1`, or an older version with the same fields.
    api_version: String,
    /// The policy for namespaces without pod security labels.
    defaults: PodSecurityDefaults,
    /// The requests that are exempt from the policy.
    exemptions: PodSecurityExemptions,
}

/// Levels and versions, as in namespace labels. They default to `privileged` and `latest`.
#[derive(Debug, Clone, PartialEq, Default, Serialize, Deserialize, Schema)]
#[serde(rename_all = "camelCase", default)]
#[k8s(package = "io.k8s.pod-security-admission.admission.api.v1")]
struct PodSecurityDefaults {
    /// The level that pods must meet to be admitted.
    enforce: String,
    /// The policy version for `enforce`.
    #[serde(rename = "enforce-version")]
    enforce_version: String,
    /// The level whose violations are recorded in the audit log.
    audit: String,
    /// The policy version for `audit`.
    #[serde(rename = "audit-version")]
    audit_version: String,
    /// The level whose violations are returned as warnings.
    warn: String,
    /// The policy version for `warn`.
    #[serde(rename = "warn-version")]
    warn_version: String,
}

/// The requests that PodSecurity does not check.
#[derive(Debug, Clone, PartialEq, Default, Serialize, Deserialize, Schema)]
#[serde(rename_all = "camelCase", default)]
#[k8s(package = "io.k8s.pod-security-admission.admission.api.v1")]
struct PodSecurityExemptions {
    /// Exempt users.
    #[serde(deserialize_with = "null_as_empty")]
    #[k8s(list_type = "atomic")]
    usernames: Vec<String>,
    /// Exempt namespaces.
    #[serde(deserialize_with = "null_as_empty")]
    #[k8s(list_type = "atomic")]
    namespaces: Vec<String>,
    /// Exempt runtime classes.
    #[serde(deserialize_with = "null_as_empty")]
    #[k8s(list_type = "atomic")]
    runtime_classes: Vec<String>,
}

pub(super) fn parse(text: &[u8]) -> Result<PodSecurity, String> {
    let configuration: PodSecurityConfiguration = files::object(text, POD_SECURITY_FILE)
        .map_err(|why| super::plugin_init_error(POD_SECURITY, &why))?;
    validate_and_convert(configuration).map_err(|why| {
        format!("failed to initialize admission plugin \"{POD_SECURITY}\": {POD_SECURITY} {why}")
    })
}

fn validate_and_convert(configuration: PodSecurityConfiguration) -> Result<PodSecurity, String> {
    let PodSecurityConfiguration { defaults, exemptions, .. } = configuration;
    let defaults = policy(&defaults).map_err(|why| format!("configuration error: {why}"))?;
    if let Some(errors) = check_exemptions(&exemptions).aggregate() {
        return Err(format!("invalid: {errors}"));
    }
    let PodSecurityExemptions { usernames, namespaces, runtime_classes } = exemptions;
    Ok(PodSecurity {
        defaults,
        exempt_users: usernames,
        exempt_namespaces: namespaces,
        exempt_runtime_classes: runtime_classes,
    })
}

fn policy(defaults: &PodSecurityDefaults) -> Result<Policy, String> {
    let mut errors = Vec::new();
    let policy = Policy {
        enforce: standard(&defaults.enforce, &defaults.enforce_version, "enforce", &mut errors),
        audit: standard(&defaults.audit, &defaults.audit_version, "audit", &mut errors),
        warn: standard(&defaults.warn, &defaults.warn_version, "warn", &mut errors),
    };
    match errors.as_slice() {
        [] => Ok(policy),
        [error] => Err(error.clone()),
        errors => Err(format!("[{}]", errors.join(", "))),
    }
}

fn standard(level: &str, version: &str, mode: &str, errors: &mut Vec<String>) -> Standard {
    let mut standard = Standard::default();
    if !level.is_empty() {
        match level.parse() {
            Ok(level) => standard.level = level,
            Err(why) => errors.push(format!("{mode}: {why}")),
        }
    }
    if !version.is_empty() {
        match version.parse() {
            Ok(version) => standard.version = version,
            Err(why) => errors.push(format!("{mode}-version: {why}")),
        }
    }
    standard
}

fn check_exemptions(exemptions: &PodSecurityExemptions) -> ErrorList {
    let PodSecurityExemptions { usernames, namespaces, runtime_classes } = exemptions;
    let root = FieldPath::new("exemptions");
    let mut errors = ErrorList::default();
    let mut check = |list: &[String], member: &str, problem: fn(&str) -> Option<String>| {
        let path = root.child(member);
        let mut seen = BTreeSet::new();
        for (index, text) in list.iter().enumerate() {
            let path = path.index(index);
            if let Some(problem) = problem(text) {
                errors.push(Error::invalid(&path, text, problem));
            } else if !seen.insert(text) {
                errors.push(Error::duplicate(&path, text));
            }
        }
    };
    check(namespaces, "namespaces", |name| joined(&dns_label(name, Unit::Bytes)));
    check(runtime_classes, "runtimeClasses", |name| joined(&dns_subdomain(name, Unit::Bytes)));
    check(usernames, "usernames", |name| {
        name.is_empty().then(|| "username must not be empty".to_owned())
    });
    errors
}

fn joined(problems: &[String]) -> Option<String> {
    (!problems.is_empty()).then(|| problems.join(", "))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn with(members: &str) -> String {
        format!(
            "{{apiVersion: pod-security.admission.config.k8s.io/v1, kind: \
             PodSecurityConfiguration, {members}}}"
        )
    }

    #[test]
    fn defaults_and_exemptions_are_read() {
        let text = with(
            "defaults: {enforce: baseline, enforce-version: v1.30, warn: restricted}, \
             exemptions: {usernames: [bob], namespaces: [kube-system], runtimeClasses: [vm]}",
        );
        let security = parse(text.as_bytes()).unwrap();
        assert_eq!(security.defaults.enforce.to_string(), "baseline:v1.30");
        assert_eq!(security.defaults.warn.to_string(), "restricted:latest");
        assert_eq!(security.defaults.audit.to_string(), "privileged:latest");
        assert_eq!(security.exempt_users, ["bob"]);
        assert_eq!(security.exempt_runtime_classes, ["vm"]);
    }

    /// The expected errors are those with which kube-apiserver failed to start.
    #[test]
    fn errors_match_kube_apiserver() {
        let failed = "failed to initialize admission plugin \"PodSecurity\": PodSecurity ";
        let refused = "couldn't init admission plugin \"PodSecurity\": ";
        for (text, start, error) in [
            (
                with("defaults: {enforce: x, warn-version: v2, audit: ''}"),
                failed,
                "configuration error: [enforce: must be one of privileged, baseline, restricted, \
                 warn-version: must be \"latest\" or \"v1.x\"]",
            ),
            (
                with(
                    "exemptions: {usernames: ['', a, a], namespaces: [b, b], runtimeClasses: [_]}",
                ),
                failed,
                "invalid: [exemptions.namespaces[1]: Duplicate value: \"b\", \
                 exemptions.runtimeClasses[0]: Invalid value: \"_\": a lowercase RFC 1123 \
                 subdomain must consist of lower case alphanumeric characters, '-' or '.', and \
                 must start and end with an alphanumeric character (e.g. 'example.com', regex used \
                 for validation is '[a-z0-9]([-a-z0-9]*[a-z0-9])?(\\.[a-z0-9]([-a-z0-9]*[a-z0-9])?)*'), \
                 exemptions.usernames[0]: Invalid value: \"\": username must not be empty, \
                 exemptions.usernames[2]: Duplicate value: \"a\"]",
            ),
            (with("foo: 1"), refused, "strict decoding error: unknown field \"foo\""),
        ] {
            assert_eq!(parse(text.as_bytes()).unwrap_err(), format!("{start}{error}"));
        }
    }
}
