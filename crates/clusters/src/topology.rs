//! The nodes and add-ons of a kind cluster, as its record holds them.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

/// The input from which a kind cluster's objects are made. Release 0.1.3 recorded only the fields
/// that have no serde default.
#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct Topology {
    pub(super) nodes: Vec<Node>,
    pub(super) has_kindnet: bool,
    pub(super) has_kube_proxy: bool,
    #[serde(default)]
    pub(super) skips_dns: bool,
    #[serde(default)]
    pub(super) dns_domain: String,
    /// Further names and addresses for the serving certificate.
    #[serde(default)]
    pub(crate) server_names: Vec<String>,
    /// The simulated controllers that the config turns off.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub(super) disabled_controllers: Vec<String>,
}

impl Topology {
    pub(super) fn disables(&self, controller: &str) -> bool {
        self.disabled_controllers.iter().any(|name| name == controller)
    }
}

#[derive(Debug, Serialize, Deserialize)]
pub(super) struct Node {
    /// The name that its container would have.
    pub(super) name: String,
    pub(super) role: Role,
    pub(super) labels: BTreeMap<String, String>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(super) registered_as: Option<String>,
    #[serde(default)]
    pub(super) provider_id: String,
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub(super) taints: Vec<Taint>,
    #[serde(default)]
    pub(super) pod_ranges: Vec<String>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(super) max_pods: Option<u32>,
}

#[derive(Debug, Clone, Serialize, Deserialize)]
pub(super) struct Taint {
    pub(super) key: String,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) value: Option<String>,
    pub(super) effect: String,
}

impl Node {
    /// The name of the Node object.
    pub(super) fn object_name(&self) -> &str {
        self.registered_as.as_deref().unwrap_or(&self.name)
    }
}

#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub(super) enum Role {
    #[default]
    #[serde(alias = "")]
    ControlPlane,
    Worker,
}
