//! Translates kind's configuration file into nodes and server flags.
//!
//! As in kind, each node gets a kubeadm configuration (`generated`), to which the cluster's and
//! then the node's `patches` apply. [`plan`] reads the result as kubeadm would. `real` writes
//! a configuration file for the real kind.
//!
//! Reading a field removes it, so each patched field that remains gets a warning that it has no
//! effect. Only `mounts` turns a path in a node into a path on this machine.

mod access;
mod controller_manager;
mod error;
mod file;
mod flags;
mod generated;
mod kubeadm;
mod mounts;
mod network;
mod nodes;
mod patches;
pub mod real;

use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;
use std::path::Path;

use api::json::Fields as _;
use features::{Features, Release};
use settings::flags::variable;
use validation::format::{Unit, dns_subdomain};

pub(crate) use self::error::ConfigError;
pub(super) use self::file::Config;
use self::file::NodeConfig;
use self::generated::Generator;
use self::kubeadm::{CLUSTER, Document, INIT, JOIN, KUBELET, PROXY};
use self::mounts::Mounts;
use self::patches::Patches;
use crate::lifecycle::LaunchOptions;
use crate::state::Cluster;
use crate::topology::{Node, Role, Taint, Topology};

pub(super) const CONTROL_PLANE: &str = "node-role.kubernetes.io/control-plane";

/// The default of kubeadm's `certificatesDir`.
const KEYS_DIRECTORY: &str = "/etc/kubernetes/pki";

/// How to start a cluster.
pub(super) struct ClusterPlan {
    pub(super) launch: LaunchOptions,
    /// A line for each file of this machine that the config has the server read or write.
    pub(super) reached: BTreeSet<String>,
}

#[derive(Default)]
pub(super) struct Warnings(pub(super) BTreeSet<String>);

impl Warnings {
    fn add(&mut self, warning: String) {
        self.0.insert(warning);
    }

    fn without_effect(&mut self, setting: &str) {
        self.add(format!("{setting} has no effect in a simulated cluster"));
    }
}

/// A node with its patched kubeadm configuration.
struct ConfiguredNode<'a> {
    name: String,
    config: &'a NodeConfig,
    documents: BTreeMap<String, Document>,
}

impl ConfiguredNode<'_> {
    fn take(&mut self, kind: &str) -> Document {
        self.documents.remove(kind).unwrap_or_default()
    }
}

/// `image` is the value of `--image`.
pub(super) fn plan(
    mut config: Config,
    place: &Cluster,
    image: Option<&str>,
    warnings: &mut Warnings,
) -> Result<ClusterPlan, ConfigError> {
    if config.nodes.is_empty() {
        config.nodes.push(NodeConfig::default());
    }
    config.networking.complete()?;
    config.warn(warnings);
    let overriding = variable::values("emulated-version");
    // Warnings about the served version. They are dropped if a patch chooses the version.
    let mut of_release = Warnings::default();
    let release = match &overriding {
        None => config.release(image, &mut of_release)?,
        // An invalid value is reported when the server starts.
        Some(values) => Release::from_flag(values.iter().map(String::as_str)).unwrap_or_default(),
    };
    let has_image = image.is_some_and(|image| !image.is_empty())
        || config
            .nodes
            .iter()
            .any(|node| node.role == Role::ControlPlane && !node.image.is_empty());

    let release = match release {
        None if !has_image => release_for_gates(&config, &place.name, &mut of_release),
        chosen => chosen.unwrap_or_default(),
    };

    let generator = Generator { config: &config, cluster: &place.name, release };
    let mut configured = configure(&generator, warnings)?;

    // The first control plane node runs `kubeadm init`. The others join, and get all but their
    // JoinConfiguration from the cluster.
    let first = configured.iter().position(|node| node.config.role == Role::ControlPlane);
    let first = first.ok_or(ConfigError::NoControlPlane)?;
    let [mut cluster, mut init, mut kubelet, proxy] =
        [CLUSTER, INIT, KUBELET, PROXY].map(|kind| configured[first].take(kind));
    let patched =
        if overriding.is_none() { patched_release(&mut cluster, release, warnings) } else { None };
    if patched.is_none() {
        warnings.0.extend(of_release.0);
    }

    let keys = default_if_empty(cluster.text("certificatesDir")?, KEYS_DIRECTORY);
    let volumes = cluster.take("apiServer.extraVolumes", "a list of volumes")?;
    let of_node = |node: &NodeConfig, volumes| {
        Mounts::new(node.extra_mounts.clone(), volumes, Path::new(&keys))
    };
    let mut mounts = of_node(&config.nodes[first], volumes);

    access::check(&cluster, &init)?;
    access::check_pod_patches(&init, &mut mounts)?;
    let joining = configured[first + 1..].iter().filter(|it| it.config.role == Role::ControlPlane);
    for node in joining {
        access::check_pod_patches(&node.documents[JOIN], &mut of_node(node.config, Vec::new()))?;
    }

    let manager_flags = controller_manager::take_flags(&mut cluster)?;
    let choice = controller_manager::ControllerList::of(&manager_flags)?;
    choice.require_role_aggregation()?;
    let skipped = skipped_phases(&mut init)?;
    let skips = |addon: &str| skipped.iter().any(|phase| phase == "addon" || phase == addon);
    let mut topology = Topology {
        nodes: read_nodes(configured, first, &mut init, &mut kubelet, warnings)?,
        has_kindnet: !config.networking.disable_default_cni,
        has_kube_proxy: !(cluster.flag("proxy.disabled")? || skips("addon/kube-proxy"))
            && config.networking.kube_proxy_mode != "none",
        skips_dns: cluster.flag("dns.disabled")? || skips("addon/coredns"),
        dns_domain: default_if_empty(cluster.text("networking.dnsDomain")?, "cluster.local"),
        server_names: Vec::new(),
        disabled_controllers: choice.disabled(),
    };

    let services = default_if_empty(cluster.text("networking.serviceSubnet")?, "10.96.0.0/12");
    let service_ranges = network::ranges("service subnet", &services)?;
    let pod_subnet = cluster.text("networking.podSubnet")?;
    if choice.assigns_ranges() {
        nodes::assign_ranges(&mut topology.nodes, &manager_flags, &pod_subnet, &service_ranges)?;
    }
    topology.server_names =
        server_names(&mut cluster, &topology.nodes[first], &topology.dns_domain)?;

    let node_names: Vec<_> = topology.nodes.iter().map(Node::object_name).collect();
    // Like 0, -1 asks for any free port.
    let port = Some(config.networking.api_server_port).filter(|port| *port != -1).unwrap_or(0);
    let mut flags = vec![
        format!("--simulate-node-names={}", node_names.join(",")),
        format!("--bind-address={}", config.networking.api_server_address),
        format!("--secure-port={port}"),
    ];
    flags.extend(choice.server_flag(warnings));

    let issuer = format!("https://kubernetes.default.svc.{}", topology.dns_domain);
    let version = patched.unwrap_or(release).to_string();
    // What kubeadm sets differently from this server's defaults, and the release to serve.
    let usual = [
        ("authorization-mode", "Node,RBAC"),
        ("enable-admission-plugins", "NodeRestriction"),
        ("enable-bootstrap-token-auth", "true"),
        ("service-account-issuer", &issuer),
        ("service-cluster-ip-range", &services),
        ("emulated-version", &version),
    ];

    let extra = cluster.flags("apiServer.extraArgs", |_| true)?;
    flags.extend(flags::server_flags(
        &usual,
        &extra,
        Path::new(&keys),
        place,
        &mut mounts,
        warnings,
    )?);

    for document in [&cluster, &init, &kubelet, &proxy] {
        document.warn(warnings);
    }
    if mounts.used() < config.nodes.iter().map(|node| node.extra_mounts.len()).sum() {
        warnings.without_effect("an item of extraMounts that the API server does not use");
    }

    let launch = LaunchOptions { topology: Some(topology), flags, copies: mounts.copies };
    Ok(ClusterPlan { launch, reached: mounts.reached })
}

/// The release that a patch of `kubernetesVersion` names. kubeadm uses it as the tag of the control
/// plane's images, while the node's image still decides the configuration format.
/// If the patch names no supported release, warns that `fallback` is served.
fn patched_release(
    cluster: &mut Document,
    fallback: Release,
    warnings: &mut Warnings,
) -> Option<Release> {
    if !cluster.is_changed("kubernetesVersion") {
        return None;
    }
    let version = file::text(&cluster.patched.take_member("kubernetesVersion")?);
    // kubeadm also takes labels, such as `stable-1.34` and `ci/latest-1.34`.
    let tag = version.trim_start_matches(|letter: char| !letter.is_ascii_digit());
    let release = Release::containing(tag).ok();
    if release.is_none() {
        warnings.add(format!(
            "kubernetesVersion {version} names no supported release, so {fallback} is served"
        ));
    }
    release
}

/// The default release if it accepts the file's feature gates, or else the newest one that does.
/// A file without an image may have been written for the default image of any version of kind.
fn release_for_gates(config: &Config, cluster: &str, warnings: &mut Warnings) -> Release {
    let check = |release| {
        let gates = server_feature_gates(&Generator { config, cluster, release })?;
        Some(Features::from_flag(release, gates.iter().map(String::as_str)))
    };
    let default = Release::default();
    // Other errors in the file are reported later, when the cluster is created.
    let Some(Err(why)) = check(default) else { return default };
    let Some(release) = Release::all().rev().find(|it| matches!(check(*it), Some(Ok(_)))) else {
        return default;
    };
    warnings.add(format!(
        "Kubernetes {release} is served, because the config names no image and its feature gates do \
         not fit {default} ({why}). Choose the version with --image kindest/node:v{release}.0"
    ));
    release
}

/// The values of the API server's `--feature-gates`, after the patches.
fn server_feature_gates(generator: &Generator<'_>) -> Option<Vec<String>> {
    let configured = configure(generator, &mut Warnings::default()).ok()?;
    let mut first = configured.into_iter().find(|node| node.config.role == Role::ControlPlane)?;
    let flags = first.take(CLUSTER).flags("apiServer.extraArgs", |name| name == "feature-gates");
    Some(flags.ok()?.into_iter().map(|(_, value)| value).collect())
}

fn configure<'a>(
    generator: &Generator<'a>,
    warnings: &mut Warnings,
) -> Result<Vec<ConfiguredNode<'a>>, ConfigError> {
    let Generator { config, cluster, .. } = *generator;
    let common =
        Patches::parse(&config.kubeadm_config_patches, &config.kubeadm_json_patches, warnings)?;

    let mut planes = 0;
    let mut workers = 0;
    let mut configured = Vec::new();
    for node in &config.nodes {
        let (role, count) = match node.role {
            Role::ControlPlane => ("control-plane", &mut planes),
            Role::Worker => ("worker", &mut workers),
        };
        *count += 1;
        let number = if *count > 1 { count.to_string() } else { String::new() };
        let name = format!("{cluster}-{role}{number}");

        let generated = generator.documents(&name, node);
        let mut patched = generated.clone();
        common.apply(&mut patched, warnings)?;
        let own =
            Patches::parse(&node.kubeadm_config_patches, &node.kubeadm_json_patches, warnings)?;
        own.apply(&mut patched, warnings)?;

        let is_first = node.role == Role::ControlPlane && planes == 1;
        for kind in own.kinds().filter(|kind| (*kind == JOIN) == is_first) {
            warnings.add(format!("as in kind, {name} does not read its patch of {kind}"));
        }

        let documents = generated.into_iter().zip(patched).map(|(generated, patched)| {
            (generated.text("kind").to_owned(), Document { generated, patched })
        });
        configured.push(ConfiguredNode { name, config: node, documents: documents.collect() });
    }
    Ok(configured)
}

fn read_nodes(
    configured: Vec<ConfiguredNode<'_>>,
    first: usize,
    init: &mut Document,
    kubelet: &mut Document,
    warnings: &mut Warnings,
) -> Result<Vec<Node>, ConfigError> {
    let taints: Vec<Taint> = kubelet.take("registerWithTaints", nodes::TAINTS)?;

    let max_pods = kubelet.take::<u32>("maxPods", "a number of pods");
    if max_pods.is_err() {
        warnings.add("maxPods is not a number of pods, so it has no effect".to_owned());
    }
    // To the kubelet, 0 means the default.
    let max_pods = max_pods.ok().filter(|it| *it > 0);

    let mut nodes = Vec::new();
    for (at, mut node) in configured.into_iter().enumerate() {
        let mut join = node.take(JOIN);
        let document = if at == first { &mut *init } else { &mut join };
        nodes.push(nodes::read(
            node.name,
            node.config.role,
            document,
            &taints,
            max_pods,
            warnings,
        )?);
        if at != first {
            join.warn(warnings);
        }
    }

    if let [alone] = &mut nodes[..] {
        alone.taints.retain(|taint| taint.key != CONTROL_PLANE);
    }
    Ok(nodes)
}

fn skipped_phases(init: &mut Document) -> Result<Vec<String>, ConfigError> {
    let phases = init.texts("skipPhases")?;
    let may_be_skipped = |phase: &str| {
        matches!(
            phase.split('/').next(),
            Some("addon" | "preflight" | "show-join-command" | "upload-certs")
        )
    };
    match phases.iter().find(|phase| !may_be_skipped(phase)) {
        Some(phase) => Err(ConfigError::Unsupported(format!("has {phase:?} in skipPhases"))),
        None => Ok(phases),
    }
}

fn server_names(
    cluster: &mut Document,
    first: &Node,
    domain: &str,
) -> Result<Vec<String>, ConfigError> {
    let is_name = |name: &str| dns_subdomain(name, Unit::Bytes).is_empty();
    if !is_name(domain) {
        return Err(ConfigError::Invalid("dnsDomain", format!("{domain:?}")));
    }

    let is_valid = |name: &str| {
        name.parse::<IpAddr>().is_ok() || is_name(name.strip_prefix("*.").unwrap_or(name))
    };
    let mut names = cluster.texts("apiServer.certSANs")?;
    if let Some(name) = names.iter().find(|name| !is_valid(name)) {
        let why = format!("{name:?} is no IP address, DNS name or wildcard");
        return Err(ConfigError::Invalid("certSANs", why));
    }

    let endpoint = cluster.text("controlPlaneEndpoint")?;
    let without_port = endpoint.rsplit_once(':').map_or(&*endpoint, |(host, _)| host);
    let host = if is_valid(&endpoint) { &endpoint } else { without_port.trim_matches(['[', ']']) };
    let service = format!("kubernetes.default.svc.{domain}");
    let usual = [first.object_name(), host, &service].into_iter().filter(|name| is_valid(name));
    names.extend(usual.map(str::to_owned));
    Ok(names)
}

fn default_if_empty(text: String, default: &str) -> String {
    if text.is_empty() { default.to_owned() } else { text }
}
