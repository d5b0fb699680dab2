//! `AdmissionConfiguration` of `apiserver.config.k8s.io`: what the operator tells admission plugins, in
//! a file, or in further files that it names. PodSecurity is the only plugin here that listens.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};

use api::Schema;
use api::decode::null_as_empty;
use api::schema::Json;
use kinds::admission::pod_security::{PodSecurity, Policy, Standard};
use serde::{Deserialize, Serialize};
use validation::field::{Error, ErrorList, Path as FieldPath};
use validation::format::{Unit, dns_label, dns_subdomain};

use crate::config::Config;
use crate::config_file::{self, Expected};
use codec::json;

const POD_SECURITY: &str = "PodSecurity";
const FILE: Expected =
    Expected { versions: &["v1", "v1alpha1"], ..Expected::of_server("AdmissionConfiguration") };
const POD_SECURITY_FILE: Expected = Expected {
    group: "pod-security.admission.config.k8s.io",
    versions: &["v1", "v1beta1", "v1alpha1"],
    kind: "PodSecurityConfiguration",
};

/// What plugins are told.
#[derive(Debug, Clone, PartialEq, Default, Serialize, Deserialize, Schema)]
#[serde(rename_all = "camelCase", default)]
#[k8s(package = "io.k8s.apiserver.pkg.apis.apiserver.v1")]
struct AdmissionConfiguration {
    /// `AdmissionConfiguration`
    kind: String,
    /// `apiserver.config.k8s.io/v1` or `…/v1alpha1`, which are alike.
    api_version: String,
    /// The plugins.
    #[serde(deserialize_with = "null_as_empty")]
    #[k8s(list_type = "atomic")]
    plugins: Vec<PluginConfiguration>,
}

/// What one plugin is told.
#[derive(Debug, Clone, PartialEq, Default, Serialize, Deserialize, Schema)]
#[serde(rename_all = "camelCase", default)]
#[k8s(package = "io.k8s.apiserver.pkg.apis.apiserver.v1")]
struct PluginConfiguration {
    /// The plugin.
    name: String,
    /// Where it stands, if not here.
    path: String,
    /// What it is told.
    #[serde(skip_serializing_if = "Option::is_none")]
    configuration: Option<Json>,
}

/// What PodSecurity is told.
#[derive(Debug, Clone, PartialEq, Default, Serialize, Deserialize, Schema)]
#[serde(rename_all = "camelCase", default)]
#[k8s(package = "io.k8s.pod-security-admission.admission.api.v1")]
struct PodSecurityConfiguration {
    /// `PodSecurityConfiguration`
    kind: String,
    /// `pod-security.admission.config.k8s.io/v1` or an older version, which are alike.
    api_version: String,
    /// What is asked of pods in namespaces whose labels say nothing.
    defaults: PodSecurityDefaults,
    /// Of whom nothing is asked.
    exemptions: PodSecurityExemptions,
}

/// Levels and versions, as labels have them; empty ones are `privileged` and `latest`.
#[derive(Debug, Clone, PartialEq, Default, Serialize, Deserialize, Schema)]
#[serde(rename_all = "camelCase", default)]
#[k8s(package = "io.k8s.pod-security-admission.admission.api.v1")]
struct PodSecurityDefaults {
    /// What pods are refused without.
    enforce: String,
    /// Of which release.
    #[serde(rename = "enforce-version")]
    enforce_version: String,
    /// What is noted in the audit log.
    audit: String,
    /// Of which release.
    #[serde(rename = "audit-version")]
    audit_version: String,
    /// Of what there are warnings.
    warn: String,
    /// Of which release.
    #[serde(rename = "warn-version")]
    warn_version: String,
}

/// Of whom nothing is asked.
#[derive(Debug, Clone, PartialEq, Default, Serialize, Deserialize, Schema)]
#[serde(rename_all = "camelCase", default)]
#[k8s(package = "io.k8s.pod-security-admission.admission.api.v1")]
struct PodSecurityExemptions {
    /// Users.
    #[serde(deserialize_with = "null_as_empty")]
    #[k8s(list_type = "atomic")]
    usernames: Vec<String>,
    /// Namespaces.
    #[serde(deserialize_with = "null_as_empty")]
    #[k8s(list_type = "atomic")]
    namespaces: Vec<String>,
    /// The runtime classes of pods.
    #[serde(deserialize_with = "null_as_empty")]
    #[k8s(list_type = "atomic")]
    runtime_classes: Vec<String>,
}

/// Admission as flags and the file say.
///
/// # Errors
///
/// One line with everything that is wrong.
pub(crate) fn complete(config: &Config) -> Result<admission::Config, String> {
    let mut admission = config.admission.clone();
    if let Some(path) = &config.admission_config {
        let read = config_file::read(path).map_err(|error| format!("{FLAG} {error}"))?;
        if let Some(configured) = parse(&read, path).map_err(|why| format!("{FLAG} {why}"))? {
            admission.pod_security = configured;
        }
    }
    Ok(admission)
}

const FLAG: &str = "--admission-control-config-file";

fn parse(text: &[u8], path: &Path) -> Result<Option<PodSecurity>, String> {
    let configuration: AdmissionConfiguration = config_file::object(text, FILE)
        .map_err(|why| format!("{}: failed to read plugin config: {why}", path.display()))?;
    let mut plugins = configuration.plugins.iter();
    match plugins.find(|plugin| plugin.name == POD_SECURITY) {
        None => Ok(None),
        Some(plugin) => pod_security(plugin, path).map(Some),
    }
}

/// What a plugin is told; the path of another file is relative to this one.
fn pod_security(plugin: &PluginConfiguration, path: &Path) -> Result<PodSecurity, String> {
    let text = match (&plugin.configuration, plugin.path.as_str()) {
        (Some(configuration), _) => json::to_vec(&configuration.0),
        (None, "") => return Ok(PodSecurity::default()),
        (None, other) => {
            let other: PathBuf = path.parent().unwrap_or_else(|| Path::new("")).join(other);
            config_file::read(&other).map_err(|error| error.to_string())?
        }
    };
    let configuration: PodSecurityConfiguration = config_file::object(&text, POD_SECURITY_FILE)
        .map_err(|why| format!("couldn't init admission plugin \"{POD_SECURITY}\": {why}"))?;
    checked(configuration).map_err(|why| {
        format!("failed to initialize admission plugin \"{POD_SECURITY}\": {POD_SECURITY} {why}")
    })
}

fn checked(configuration: PodSecurityConfiguration) -> Result<PodSecurity, String> {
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
        let (path, mut seen) = (root.child(member), BTreeSet::new());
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

    fn read(pod_security: &str) -> Result<Option<PodSecurity>, String> {
        let text = format!(
            "{{apiVersion: apiserver.config.k8s.io/v1, kind: AdmissionConfiguration, plugins: \
             [{{name: Other, configuration: {{}}}}, {{name: PodSecurity, configuration: \
             {pod_security}}}]}}"
        );
        parse(text.as_bytes(), Path::new("admission.yaml"))
    }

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
        let security = read(&text).unwrap().unwrap();
        assert_eq!(security.defaults.enforce.to_string(), "baseline:v1.30");
        assert_eq!(security.defaults.warn.to_string(), "restricted:latest");
        assert_eq!(security.defaults.audit.to_string(), "privileged:latest");
        assert_eq!(security.exempt_users, ["bob"]);
        assert_eq!(security.exempt_runtime_classes, ["vm"]);
    }

    /// As kube-apiserver said it when it did not start.
    #[test]
    fn what_is_wrong_is_said_in_kube_apiservers_words() {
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
            assert_eq!(read(&text).unwrap_err(), format!("{start}{error}"));
        }
    }

    #[test]
    fn a_file_that_does_not_speak_of_pods_changes_nothing() {
        let text = b"{apiVersion: apiserver.config.k8s.io/v1, kind: AdmissionConfiguration}";
        assert_eq!(parse(text, Path::new("a")), Ok(None));
        let wrong = b"{apiVersion: apiserver.config.k8s.io/v1, kind: Foo}";
        assert!(parse(wrong, Path::new("a")).is_err());
    }
}
