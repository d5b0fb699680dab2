//! kind's configuration file, as nodes and flags of the server.

use std::collections::{BTreeMap, BTreeSet};

use api::json::Fields as _;
use features::Release;
use serde::{Deserialize, Serialize};
use serde_json::Value;

use crate::manifests::documents::{Remark, Text};

const API_VERSION: &str = "kind.x-k8s.io/v1alpha4";

/// What kubeadm sets differently from this server's defaults.
const FLAGS: [&str; 4] = [
    "--authorization-mode=Node,RBAC",
    "--enable-admission-plugins=NodeRestriction",
    "--enable-bootstrap-token-auth=true",
    "--service-account-issuer=https://kubernetes.default.svc.cluster.local",
];

/// The kinds and fields of kubeadm's configuration that have no say in who may use the API.
const HARMLESS_KINDS: [&str; 2] = ["KubeletConfiguration", "KubeProxyConfiguration"];
const HARMLESS_FIELDS: &str = "apiVersion kind metadata controllerManager scheduler etcd dns proxy \
                               networking imageRepository clusterName nodeRegistration timeouts";

#[derive(Debug, thiserror::Error)]
pub(crate) enum ConfigError {
    #[error("unable to decode config: {0}")]
    Decode(String),
    #[error("the config must have kind: Cluster and apiVersion: {API_VERSION}")]
    OtherKind,
    #[error("unable to decode config: the value of {0:?} would be read as {1}: put it in quotes")]
    Unquoted(String, String),
    #[error("must have at least one control-plane node")]
    NoControlPlane,
    #[error(
        "a kubeadm patch sets {0:?}, which could change who may use the cluster and is not \
         applied. Remove it, and put flags of the API server into APISERVER_FLAGS"
    )]
    Patch(String),
    #[error(
        "the tag of image {0:?} names no release from {oldest} to {latest}. Choose one with \
         --image kindest/node:v{oldest}.0, or with APISERVER_FLAGS=--emulated-version={oldest}",
        oldest = Release::all().next().unwrap_or_default(),
        latest = Release::LATEST
    )]
    Image(String),
}

/// What the objects of a cluster are made from.
#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct Topology {
    pub(super) nodes: Vec<Node>,
    pub(super) has_kindnet: bool,
    pub(super) has_kube_proxy: bool,
}

#[derive(Debug, Serialize, Deserialize)]
pub(super) struct Node {
    pub(super) name: String,
    pub(super) role: Role,
    pub(super) labels: BTreeMap<String, String>,
}

#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub(super) enum Role {
    #[default]
    #[serde(alias = "")]
    ControlPlane,
    Worker,
}

#[derive(Debug, Default, Deserialize)]
#[serde(default, deny_unknown_fields, rename_all = "camelCase")]
pub(super) struct Config {
    pub(super) name: Option<String>,
    nodes: Vec<NodeConfig>,
    networking: Networking,
    feature_gates: BTreeMap<String, bool>,
    runtime_config: BTreeMap<String, Value>,
    kubeadm_config_patches: Vec<String>,
    #[serde(rename = "kubeadmConfigPatchesJSON6902")]
    kubeadm_json_patches: Vec<Value>,
    containerd_config_patches: Vec<String>,
    #[serde(rename = "containerdConfigPatchesJSON6902")]
    containerd_json_patches: Vec<String>,
}

#[derive(Debug, Default, Deserialize)]
#[serde(default, deny_unknown_fields, rename_all = "camelCase")]
struct NodeConfig {
    role: Role,
    image: String,
    labels: BTreeMap<String, String>,
    extra_mounts: Vec<Value>,
    extra_port_mappings: Vec<Value>,
    kubeadm_config_patches: Vec<String>,
    #[serde(rename = "kubeadmConfigPatchesJSON6902")]
    kubeadm_json_patches: Vec<Value>,
}

#[derive(Debug, Default, Deserialize)]
#[serde(default, deny_unknown_fields, rename_all = "camelCase")]
struct Networking {
    ip_family: String,
    api_server_port: i32,
    api_server_address: String,
    pod_subnet: String,
    service_subnet: String,
    #[serde(rename = "disableDefaultCNI")]
    disable_default_cni: bool,
    kube_proxy_mode: String,
    dns_search: Vec<String>,
}

impl Config {
    pub(super) fn parse(bytes: &[u8]) -> Result<Self, ConfigError> {
        let mut value = yaml(bytes)?;
        if value["kind"] != "Cluster" || value["apiVersion"] != API_VERSION {
            return Err(ConfigError::OtherKind);
        }
        value.take_member("kind");
        value.take_member("apiVersion");
        scalars_to_text(&mut value, &api::text::decode_lossy(bytes))?;
        remove_nulls(&mut value);
        serde_json::from_value(value).map_err(|error| ConfigError::Decode(error.to_string()))
    }

    pub(super) fn topology(&self, cluster: &str) -> Result<Topology, ConfigError> {
        let (single, mut nodes) = ([NodeConfig::default()], Vec::<Node>::new());
        for config in if self.nodes.is_empty() { &single[..] } else { &self.nodes } {
            let role = if config.role == Role::Worker { "worker" } else { "control-plane" };
            let name = match nodes.iter().filter(|node| node.role == config.role).count() {
                0 => format!("{cluster}-{role}"),
                before => format!("{cluster}-{role}{}", before + 1),
            };
            let mut labels = config.labels.clone();
            for patch in &config.kubeadm_config_patches {
                let patch = yaml(patch.as_bytes())?;
                let pairs = node_labels(&patch).split(',').filter_map(|it| it.split_once('='));
                labels.extend(pairs.map(|(key, value)| (key.trim().into(), value.trim().into())));
            }
            nodes.push(Node { name, role: config.role, labels });
        }
        if nodes.iter().all(|node| node.role == Role::Worker) {
            return Err(ConfigError::NoControlPlane);
        }
        Ok(Topology {
            nodes,
            has_kindnet: !self.networking.disable_default_cni,
            has_kube_proxy: self.networking.kube_proxy_mode != "none",
        })
    }

    pub(super) fn flags(&self, topology: &Topology) -> Vec<String> {
        let Networking { api_server_address, api_server_port, service_subnet, .. } =
            &self.networking;
        let names: Vec<_> = topology.nodes.iter().map(|node| node.name.as_str()).collect();
        let services = if service_subnet.is_empty() { "10.96.0.0/16" } else { service_subnet };
        let mut flags = FLAGS.map(str::to_owned).to_vec();
        flags.push(format!("--simulate-node-names={}", names.join(",")));
        flags.push(format!("--service-cluster-ip-range={services}"));
        if !api_server_address.is_empty() {
            flags.push(format!("--bind-address={api_server_address}"));
        }
        // Like 0, it asks for any free port.
        if *api_server_port != -1 {
            flags.push(format!("--secure-port={api_server_port}"));
        }
        let (gates, apis) = (self.feature_gates.iter(), self.runtime_config.iter());
        flags.extend(gates.map(|(gate, is_on)| format!("--feature-gates={gate}={is_on}")));
        flags.extend(apis.map(|(api, value)| format!("--runtime-config={api}={}", text(value))));
        flags
    }

    /// The release of `--image`, or else of the first control plane node that has an image.
    pub(super) fn release(&self, flag: Option<&str>) -> Result<Option<Release>, ConfigError> {
        let planes = self.nodes.iter().filter(|node| node.role == Role::ControlPlane);
        let mut images = flag.into_iter().chain(planes.map(|node| node.image.as_str()));
        let Some(image) = images.find(|image| !image.is_empty()) else { return Ok(None) };
        let without_digest = image.split('@').next().unwrap_or_default();
        let tag = without_digest.rsplit(':').next().unwrap_or_default();
        Release::containing(tag).map(Some).map_err(|_| ConfigError::Image(image.to_owned()))
    }

    /// The settings without effect. One that may concern access to the API is an error.
    pub(super) fn ignored(&self) -> Result<BTreeSet<String>, ConfigError> {
        let (networking, nodes) = (&self.networking, || self.nodes.iter());
        let settings = [
            ("networking.ipFamily", !matches!(&*networking.ip_family, "" | "ipv4")),
            ("networking.podSubnet", !networking.pod_subnet.is_empty()),
            ("networking.dnsSearch", !networking.dns_search.is_empty()),
            ("networking.kubeProxyMode", !matches!(&*networking.kube_proxy_mode, "" | "none")),
            ("containerdConfigPatches", !self.containerd_config_patches.is_empty()),
            ("containerdConfigPatchesJSON6902", !self.containerd_json_patches.is_empty()),
            ("extraMounts", nodes().any(|node| !node.extra_mounts.is_empty())),
            ("extraPortMappings", nodes().any(|node| !node.extra_port_mappings.is_empty())),
            ("a second node image", nodes().any(|node| node.image != self.nodes[0].image)),
        ];
        let mut ignored: BTreeSet<_> =
            settings.iter().filter(|(_, is_set)| *is_set).map(|it| it.0.to_owned()).collect();
        let patches = nodes().flat_map(|node| &node.kubeadm_config_patches);
        for patch in patches.chain(&self.kubeadm_config_patches) {
            let patch = yaml(patch.as_bytes())?;
            let fields = patch.as_object().into_iter().flatten();
            let fields = fields.filter(|(field, value)| !is_harmless_value(field, value));
            ignored.insert(harmless_patch(&patch, fields.map(|(field, _)| field.as_str()))?);
        }
        let patches = nodes().flat_map(|node| &node.kubeadm_json_patches);
        for patch in patches.chain(&self.kubeadm_json_patches) {
            let steps = yaml(patch.text("patch").as_bytes())?;
            let steps = steps.as_array().map_or(std::slice::from_ref(&steps), Vec::as_slice);
            let paths = steps.iter().flat_map(|it| [Some(it.text("path")), it["from"].as_str()]);
            let fields = paths.flatten().map(|path| path.split('/').nth(1).unwrap_or("/"));
            ignored.insert(harmless_patch(patch, fields)?);
        }
        Ok(ignored)
    }
}

/// Whether a field of a kubeadm patch only adds `certSANs` or skips add-ons, which changes no access.
fn is_harmless_value(field: &str, value: &Value) -> bool {
    match (field, value) {
        ("apiServer", Value::Object(fields)) => fields.keys().all(|key| key == "certSANs"),
        ("skipPhases", Value::Array(phases)) => {
            phases.iter().all(|it| text(it).starts_with("addon/"))
        }
        _ => false,
    }
}

/// Names a patch for a warning, if all the fields that it sets may be ignored.
fn harmless_patch<'a>(
    patch: &Value,
    mut fields: impl Iterator<Item = &'a str>,
) -> Result<String, ConfigError> {
    let kind = patch.text("kind");
    match fields.find(|field| !HARMLESS_FIELDS.split(' ').any(|harmless| harmless == *field)) {
        Some(field) if !HARMLESS_KINDS.contains(&kind) => Err(ConfigError::Patch(field.to_owned())),
        _ if node_labels(patch).is_empty() => Ok(format!("the kubeadm patch of {kind}")),
        _ => Ok(format!("the kubeadm patch of {kind}, but for a node's own node-labels,")),
    }
}

/// kubeadm has the kubelet's flags as a map, and from v1beta4 on as a list.
fn node_labels(patch: &Value) -> &str {
    let flags = &patch["nodeRegistration"]["kubeletExtraArgs"];
    let listed = flags.as_array().into_iter().flatten().find(|flag| flag["name"] == "node-labels");
    listed.map_or(flags.text("node-labels"), |flag| flag.text("value"))
}

/// A repeated key or a second document could hide a setting that must be refused.
fn yaml(bytes: &[u8]) -> Result<Value, ConfigError> {
    let failed =
        |remark: Remark| ConfigError::Decode(format!("line {}: {}", remark.line, remark.message));
    let mut found = None;
    for document in Text::new(bytes).documents() {
        let value = document.content.map_err(failed)?.into_value();
        if let Some(repeated) = document.repeated_keys.into_iter().next() {
            return Err(failed(repeated));
        }
        if !value.is_null() && found.replace(value).is_some() {
            return Err(ConfigError::Decode("it has more than one document".to_owned()));
        }
    }
    Ok(found.unwrap_or_default())
}

/// kind takes any scalar as a string.
fn text(value: &Value) -> String {
    value.as_str().map_or_else(|| value.to_string(), str::to_owned)
}

/// kind takes the name and the labels as they are written. The parsed value has lost that for
/// some, such as `1.10` and `yes`, so each must be found in the source.
fn scalars_to_text(config: &mut Value, source: &str) -> Result<(), ConfigError> {
    let words = source.split(|letter: char| letter.is_whitespace() || "{},:\"'".contains(letter));
    let words: Vec<_> = words.filter(|word| !word.is_empty()).collect();
    let to_text = |key: &str, value: &mut Value| {
        let read = if value.is_null() { String::new() } else { text(value) };
        let written = || words.windows(2).filter(|pair| pair[0] == key).map(|pair| pair[1]);
        let is_other_spelling =
            |word: &str| word != read && yaml(word.as_bytes()).is_ok_and(|it| it == *value);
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

/// A key without a value is as good as none.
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
