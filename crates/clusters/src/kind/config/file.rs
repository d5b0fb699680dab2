//! The fields of kind's configuration file.

use std::collections::BTreeMap;
use std::net::IpAddr;
use std::path::PathBuf;

use api::json::Fields as _;
use features::{FlagError, Release};
use serde::Deserialize;
use serde_json::Value;
use system::manifests::documents::{Remark, Text};

use super::network::Networking;
use super::{ConfigError, Warnings};
use crate::topology::Role;

pub(super) const API_VERSION: &str = "kind.x-k8s.io/v1alpha4";

#[derive(Debug, Default, Deserialize)]
#[serde(default, deny_unknown_fields, rename_all = "camelCase")]
pub(crate) struct Config {
    pub(crate) name: Option<String>,
    pub(super) nodes: Vec<NodeConfig>,
    pub(super) networking: Networking,
    pub(super) feature_gates: BTreeMap<String, bool>,
    pub(super) runtime_config: BTreeMap<String, Value>,
    pub(super) kubeadm_config_patches: Vec<String>,
    #[serde(rename = "kubeadmConfigPatchesJSON6902")]
    pub(super) kubeadm_json_patches: Vec<JsonPatch>,
    containerd_config_patches: Vec<String>,
    #[serde(rename = "containerdConfigPatchesJSON6902")]
    containerd_json_patches: Vec<String>,
    #[serde(skip)]
    has_more_documents: bool,
}

#[derive(Debug, Default, Deserialize)]
#[serde(default, deny_unknown_fields, rename_all = "camelCase")]
pub(super) struct NodeConfig {
    pub(super) role: Role,
    pub(super) image: String,
    pub(super) labels: BTreeMap<String, String>,
    pub(super) extra_mounts: Vec<Mount>,
    extra_port_mappings: Vec<PortMapping>,
    pub(super) kubeadm_config_patches: Vec<String>,
    #[serde(rename = "kubeadmConfigPatchesJSON6902")]
    pub(super) kubeadm_json_patches: Vec<JsonPatch>,
}

/// A port mapping has no effect in a simulated cluster. Its fields are still checked, because a
/// misindented node would otherwise be read as a mapping and silently dropped.
#[derive(Debug, Default, Deserialize)]
#[serde(default, deny_unknown_fields)]
struct PortMapping {
    #[serde(rename = "containerPort")]
    _container_port: Value,
    #[serde(rename = "hostPort")]
    _host_port: Value,
    #[serde(rename = "listenAddress")]
    _listen_address: Value,
    #[serde(rename = "protocol")]
    _protocol: Value,
}

#[derive(Debug, Clone, Default, Deserialize)]
#[serde(default, deny_unknown_fields, rename_all = "camelCase")]
pub(super) struct Mount {
    pub(super) container_path: PathBuf,
    pub(super) host_path: PathBuf,
    pub(super) read_only: bool,
    #[serde(rename = "selinuxRelabel")]
    _selinux_relabel: bool,
    #[serde(rename = "propagation")]
    _propagation: String,
}

#[derive(Debug, Default, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub(super) struct JsonPatch {
    pub(super) group: String,
    pub(super) version: String,
    pub(super) kind: String,
    pub(super) patch: String,
}

impl Config {
    /// Reads the first document, as kind does.
    pub(crate) fn parse(bytes: &[u8]) -> Result<Self, ConfigError> {
        let (value, has_more_documents) = Self::first_document(bytes)?;
        Ok(Self { has_more_documents, ..Self::of(value)? })
    }

    /// Returns the first YAML document, and whether more documents follow.
    pub(super) fn first_document(bytes: &[u8]) -> Result<(Value, bool), ConfigError> {
        let failed = |it: Remark| ConfigError::Decode(format!("line {}: {}", it.line, it.message));
        let text = Text::new(bytes);
        let mut documents = text.documents();
        let first = documents.next().ok_or(ConfigError::OtherKind)?;
        let mut value = first.content.map_err(failed)?.into_value();
        if let Some(repeated) = first.repeated_keys.into_iter().next() {
            return Err(failed(repeated));
        }
        if value["kind"] != "Cluster" || value["apiVersion"] != API_VERSION {
            return Err(ConfigError::OtherKind);
        }
        scalars_to_text(&mut value, &api::text::decode_lossy(bytes).unwrap_or_default())?;
        Ok((value, documents.next().is_some()))
    }

    pub(super) fn of(mut document: Value) -> Result<Self, ConfigError> {
        document.take_member("kind");
        document.take_member("apiVersion");
        remove_nulls(&mut document);
        serde_json::from_value(document).map_err(|error| ConfigError::Decode(error.to_string()))
    }

    /// The release of `--image`, or else of the first control plane node that has an image.
    pub(super) fn release(
        &self,
        flag: Option<&str>,
        warnings: &mut Warnings,
    ) -> Result<Option<Release>, ConfigError> {
        let planes = self.nodes.iter().filter(|node| node.role == Role::ControlPlane);
        let mut images = flag.into_iter().chain(planes.map(|node| node.image.as_str()));
        let Some(image) = images.find(|image| !image.is_empty()) else { return Ok(None) };
        match release_of(image) {
            Ok(Some(release)) => Ok(Some(release)),
            Err(_) => Err(ConfigError::Image(image.to_owned())),
            Ok(None) => {
                warnings.add(format!(
                    "the image {image:?} names no Kubernetes release, so {0} is served. Choose \
                     one with APISERVER_FLAGS=--emulated-version={0}",
                    Release::default()
                ));
                Ok(None)
            }
        }
    }

    /// Warns of the fields that concern only containers and their network.
    pub(super) fn warn(&self, warnings: &mut Warnings) {
        let networking = &self.networking;
        let nodes = || self.nodes.iter();
        let proxy_mode = networking.kube_proxy_mode.as_str();
        for (setting, is_set) in [
            ("networking.dnsSearch", !networking.dns_search.is_empty()),
            ("networking.kubeProxyMode", !matches!(proxy_mode, "iptables" | "none")),
            ("containerdConfigPatches", !self.containerd_config_patches.is_empty()),
            ("containerdConfigPatchesJSON6902", !self.containerd_json_patches.is_empty()),
            ("extraPortMappings", nodes().any(|node| !node.extra_port_mappings.is_empty())),
            ("a second node image", nodes().any(|node| node.image != self.nodes[0].image)),
        ] {
            if is_set {
                warnings.without_effect(setting);
            }
        }

        if networking.ip_family != "ipv4" {
            warnings.add("a node's address and a pod's first address are IPv4 here".to_owned());
        }
        let address = &networking.api_server_address;
        if address.parse::<IpAddr>().is_ok_and(|address| !address.is_loopback()) {
            warnings
                .add(format!("apiServerAddress {address} lets other machines reach the server"));
        }

        if self.has_more_documents {
            warnings.add("as in kind, only the first document of the config is read".to_owned());
        }
    }
}

/// The Kubernetes release that an image's tag names. Fails for an unsupported 1.x version.
pub(super) fn release_of(image: &str) -> Result<Option<Release>, FlagError> {
    let without_digest = image.split('@').next().unwrap_or_default();
    match Release::containing(without_digest.rsplit(':').next().unwrap_or_default()) {
        Err(FlagError::UnsupportedVersion(version)) if version.starts_with("1.") => {
            Err(FlagError::UnsupportedVersion(version))
        }
        // `kind build node-image` gives the tag `latest`.
        found => Ok(found.ok()),
    }
}

/// kind takes any scalar as a string.
pub(super) fn text(value: &Value) -> String {
    value.as_str().map_or_else(|| value.to_string(), str::to_owned)
}

/// Turns the cluster's name and the node labels into strings. kind takes them as they are written,
/// but parsing changes some scalars, such as `1.10` and `yes`. So a value that is not a string is
/// an error unless its parsed spelling is found in `source`.
fn scalars_to_text(config: &mut Value, source: &str) -> Result<(), ConfigError> {
    let words = source.split(|letter: char| letter.is_whitespace() || "{},:\"'".contains(letter));
    let words: Vec<_> = words.filter(|word| !word.is_empty()).collect();

    let to_text = |key: &str, value: &mut Value| {
        let read = if value.is_null() { String::new() } else { text(value) };
        let written = || words.windows(2).filter(|pair| pair[0] == key).map(|pair| pair[1]);
        let is_other_spelling = |word: &str| {
            word != read
                && codec::yaml::parse(word.as_bytes()).is_ok_and(|it| it.into_value() == *value)
        };
        let is_intact = match &*value {
            Value::String(_) | Value::Null => true,
            _ => written().any(|word| word == read) && !written().any(is_other_spelling),
        };
        if !is_intact {
            return Err(ConfigError::Unquoted(key.to_owned(), read));
        }
        *value = read.into();
        Ok(())
    };

    if let Some(name) = config.get_mut("name") {
        to_text("name", name)?;
    }
    let nodes = config.get_mut("nodes").and_then(Value::as_array_mut).into_iter().flatten();
    let labels = nodes.filter_map(|node| node.get_mut("labels")?.as_object_mut());
    labels.flatten().try_for_each(|(key, value)| to_text(key, value))
}

/// Removes keys whose value is null, so that they get their defaults.
fn remove_nulls(value: &mut Value) {
    match value {
        Value::Object(fields) => {
            fields.retain(|_, value| !value.is_null());
            fields.values_mut().for_each(remove_nulls);
        }
        Value::Array(items) => items.iter_mut().for_each(remove_nulls),
        _ => {}
    }
}
