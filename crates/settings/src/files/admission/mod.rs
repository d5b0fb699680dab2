//! Builds the admission settings from the flags, `--admission-control-config-file` and the files
//! that it names. An unsupported setting fails startup.

mod pod_security;
mod resource_quota;

use std::path::Path;

use admission::Restrictions;
use admission::dynamic::WebhookCredentials;
use api::Schema;
use api::decode::null_as_empty;
use api::schema::Json;
use codec::json;
use https::webhook::CredentialsByHost;
use serde::{Deserialize, Serialize};

use crate::config::Settings;
use crate::files::{self, Expected};

const FILE: Expected =
    Expected { versions: &["v1", "v1alpha1"], ..Expected::of_server("AdmissionConfiguration") };
/// The unimplemented plugin that may be enabled, because it does nothing in kube-apiserver either.
const NO_OP_PLUGIN: &str = "AlwaysAdmit";

/// The contents of `--admission-control-config-file`.
#[derive(Debug, Clone, PartialEq, Default, Serialize, Deserialize, Schema)]
#[serde(rename_all = "camelCase", default)]
#[k8s(package = "io.k8s.apiserver.pkg.apis.apiserver.v1")]
struct AdmissionConfiguration {
    /// `AdmissionConfiguration`
    kind: String,
    /// `apiserver.config.k8s.io/v1` or `…/v1alpha1`, which have the same fields.
    api_version: String,
    /// The plugins.
    #[serde(deserialize_with = "null_as_empty")]
    #[k8s(list_type = "atomic")]
    plugins: Vec<PluginConfiguration>,
}

/// The configuration of one admission plugin.
#[derive(Debug, Clone, PartialEq, Default, Serialize, Deserialize, Schema)]
#[serde(rename_all = "camelCase", default)]
#[k8s(package = "io.k8s.apiserver.pkg.apis.apiserver.v1")]
struct PluginConfiguration {
    /// The plugin's name.
    name: String,
    /// The path of its configuration file, used if `configuration` is absent.
    path: String,
    /// The inline configuration.
    #[serde(skip_serializing_if = "Option::is_none")]
    configuration: Option<Json>,
}

/// The configuration of a webhook or policy plugin.
#[derive(Debug, Clone, PartialEq, Default, Serialize, Deserialize, Schema)]
#[serde(rename_all = "camelCase", default)]
#[k8s(package = "io.k8s.apiserver.pkg.apis.apiserver.v1")]
struct DynamicConfiguration {
    /// The configuration kind, which depends on the plugin.
    kind: String,
    /// `apiserver.config.k8s.io/v1`
    api_version: String,
    /// The credentials with which webhooks are called.
    kube_config_file: String,
    /// A directory of webhook configurations or policies.
    static_manifests_dir: String,
}

/// Rejects an enabled plugin that is not implemented. AlwaysAdmit only causes a warning.
pub fn check_plugins(config: &admission::Config) -> Result<(), String> {
    for plugin in admission::without_effect(config) {
        if plugin != NO_OP_PLUGIN {
            return Err(format!("the admission plugin {plugin} is not supported"));
        }
        tracing::warn!("the admission plugin {plugin} is not implemented and does nothing");
    }
    Ok(())
}

/// Returns the admission settings, or a one-line error about `--admission-control-config-file`.
pub fn complete(
    settings: &Settings,
) -> Result<(admission::Config, Restrictions, WebhookCredentials), String> {
    let mut admission = settings.admission.options.clone();
    let mut restrictions = Restrictions::default();
    let mut credentials = WebhookCredentials::default();

    restrictions.denies_privileged = !settings.admission.allows_privileged;
    if let Some(path) = &settings.admission.config_file {
        apply_file(path, &mut admission, &mut restrictions, &mut credentials)
            .map_err(|why| format!("--admission-control-config-file {why}"))?;
    }

    Ok((admission, restrictions, credentials))
}

fn apply_file(
    path: &Path,
    admission: &mut admission::Config,
    restrictions: &mut Restrictions,
    credentials: &mut WebhookCredentials,
) -> Result<(), String> {
    let text = files::read(path).map_err(|error| error.to_string())?;
    let AdmissionConfiguration { plugins, .. } = files::object(&text, FILE)
        .map_err(|why| format!("{}: failed to read plugin config: {why}", path.display()))?;

    let mut seen = std::collections::BTreeSet::new();
    for plugin in &plugins {
        let name = plugin.name.as_str();
        // Like kube-apiserver, use only the first entry of each enabled plugin.
        if !admission.plugins.has(name) || !seen.insert(name) {
            tracing::warn!(
                "an entry for {name:?} is not used: it is repeated, or names no enabled admission plugin"
            );
            continue;
        }

        let Some(text) = plugin_configuration(plugin, path)? else { continue };
        let dynamic = || read_dynamic(name, &text).map_err(|why| plugin_init_error(name, &why));
        match name {
            "PodSecurity" => admission.pod_security = pod_security::parse(&text)?,
            "ResourceQuota" => {
                restrictions.limited_resources =
                    resource_quota::parse(&text).map_err(|why| plugin_init_error(name, &why))?;
            }
            "MutatingAdmissionWebhook" => credentials.mutating = dynamic()?,
            "ValidatingAdmissionWebhook" => credentials.validating = dynamic()?,
            "MutatingAdmissionPolicy" | "ValidatingAdmissionPolicy" => drop(dynamic()?),
            _ => tracing::warn!("the admission plugin {name} takes no configuration"),
        }
    }

    Ok(())
}

/// Returns a plugin's configuration, inline or from the file that it names. A relative file name is
/// resolved in the directory of `path`.
fn plugin_configuration(
    plugin: &PluginConfiguration,
    path: &Path,
) -> Result<Option<Vec<u8>>, String> {
    match (&plugin.configuration, plugin.path.as_str()) {
        (Some(configuration), _) => Ok(Some(json::to_vec(&configuration.0))),
        (None, "") => Ok(None),
        (None, other) => {
            files::read(&path.with_file_name(other)).map(Some).map_err(|error| error.to_string())
        }
    }
}

fn plugin_init_error(plugin: &str, why: &str) -> String {
    format!("couldn't init admission plugin {plugin:?}: {why}")
}

/// Checks the configuration of a webhook or policy plugin, and reads the credentials that it names.
fn read_dynamic(plugin: &str, text: &[u8]) -> Result<CredentialsByHost, String> {
    let kind = match plugin {
        "MutatingAdmissionPolicy" => "MutatingAdmissionPolicyConfiguration",
        "ValidatingAdmissionPolicy" => "ValidatingAdmissionPolicyConfiguration",
        _ => "WebhookAdmissionConfiguration",
    };
    let configuration: DynamicConfiguration =
        files::object(text, Expected { kind, versions: &["v1"], ..FILE })?;
    if !configuration.static_manifests_dir.is_empty() {
        return Err("staticManifestsDir is not supported; --load applies such manifests".to_owned());
    }
    match configuration.kube_config_file.as_str() {
        "" => Ok(CredentialsByHost::default()),
        _ if plugin.ends_with("Policy") => Err("unknown field \"kubeConfigFile\"".to_owned()),
        file if Path::new(file).is_relative() => {
            Err(format!("kubeConfigFile: Invalid value: {file:?}: must be an absolute file path"))
        }
        file => delegation::admission_credentials(Path::new(file))
            .map_err(|why| format!("kubeConfigFile {why}")),
    }
}
