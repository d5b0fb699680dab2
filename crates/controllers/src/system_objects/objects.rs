//! The cluster's bootstrap objects.

use std::net::{IpAddr, Ipv4Addr, SocketAddr, UdpSocket};

use api::json::Fields as _;
use features::Gate;
use kinds::services::Network;
use serde_json::{Value, json};

use super::api_services;
use crate::Client;
use auth::authenticate::FrontProxy;
use registry::catalog::REVIEW_GROUPS;
use registry::hooks::services::ServiceNetwork;
use registry::resources::is_group_disabled;

/// The first address of the default Service CIDR.
const DEFAULT_ADDRESS: IpAddr = IpAddr::V4(Ipv4Addr::new(10, 0, 0, 1));

/// The system PriorityClasses: name, value and description.
const PRIORITY_CLASSES: [(&str, i64, &str); 2] = [
    (
        "system-cluster-critical",
        2_000_000_000,
        "For pods without which the cluster does not work, but which may run on another node.",
    ),
    ("system-node-critical", 2_000_001_000, "For pods without which their node does not work."),
];

/// An object that must exist.
#[derive(Clone)]
pub(super) struct SystemObject {
    pub(super) group: &'static str,
    pub(super) plural: &'static str,
    pub(super) namespace: &'static str,
    pub(super) name: String,
    pub(super) object: Value,
    /// The fields that are reconciled, as JSON pointers.
    pub(super) kept: &'static [&'static str],
}

impl SystemObject {
    pub(super) fn new(group: &'static str, plural: &'static str, object: Value) -> Self {
        let name = object["metadata"].text("name").to_owned();
        Self { group, plural, namespace: "", name, object, kept: &[] }
    }

    fn within(mut self, namespace: &'static str) -> Self {
        self.namespace = namespace;
        self
    }

    fn keeping(mut self, kept: &'static [&'static str]) -> Self {
        self.kept = kept;
        self
    }
}

/// The settings that the system objects publish.
pub struct ClusterInfo<'a> {
    /// The advertised address of the server, if it is known.
    pub address: Option<IpAddr>,
    /// The port that it listens on.
    pub port: u16,
    /// The ClusterIP of the `kubernetes` Service. `None` means 10.0.0.1.
    pub service_address: Option<IpAddr>,
    /// The IP ranges of Services.
    pub services: &'a ServiceNetwork,
    /// The CAs of client certificates, in PEM.
    pub client_ca: &'a str,
    /// The front proxy settings, and its CAs in PEM.
    pub front_proxy: Option<(&'a FrontProxy, &'a str)>,
}

/// The settings from which the system objects are built.
pub(super) struct ClusterSettings {
    /// The ClusterIP of the `kubernetes` Service.
    pub(super) service_address: IpAddr,
    /// The ranges of the default ServiceCIDR. Empty if there is none.
    networks: Vec<Network>,
    /// The advertised address, if it is known and valid for an endpoint.
    address: Option<IpAddr>,
    port: u16,
    /// The current date, such as `2026-01-31`.
    today: String,
    now: String,
    /// Groups and versions, in the order of discovery.
    group_versions: Vec<(String, String)>,
}

impl ClusterSettings {
    pub(super) fn new(client: &Client, info: &ClusterInfo<'_>) -> Self {
        let now = client.clock.timestamp().to_string();
        let mut group_versions: Vec<(String, String)> = Vec::new();
        let served = client.served();
        let stored = served.resources.iter().map(|resource| &resource.kind);
        let stored = stored.map(|kind| (kind.group.clone(), kind.version.clone()));
        for each in stored.chain(REVIEW_GROUPS.map(|group| (group.to_owned(), "v1".to_owned()))) {
            if !group_versions.contains(&each) && !is_group_disabled(&served.resources, &each.0) {
                group_versions.push(each);
            }
        }

        let has_cidr = client.features().on(Gate::MultiCIDRServiceAllocator);
        Self {
            service_address: info.service_address.unwrap_or(DEFAULT_ADDRESS),
            networks: if has_cidr { info.services.networks.clone() } else { Vec::new() },
            address: info.address.map(|address| address.to_canonical()).filter(may_be_endpoint),
            port: info.port,
            today: now.get(..10).unwrap_or_default().to_owned(),
            now,
            group_versions,
        }
    }

    /// Where pods reach this server, if its address is valid for an endpoint.
    pub(super) fn endpoint(&self) -> Option<SocketAddr> {
        Some(SocketAddr::new(self.address?, self.port))
    }
}

/// The address to advertise, if it is known.
#[must_use]
pub fn advertised_address(given: Option<IpAddr>, bound: IpAddr) -> Option<IpAddr> {
    given.or_else(|| address_of(bound))
}

/// Whether an address is valid in Endpoints. A server with a loopback, link-local or multicast
/// address has no Endpoints: kube-apiserver fails to create them, logs that and continues.
#[must_use]
pub fn may_be_endpoint(address: &IpAddr) -> bool {
    let is_link_local = match address {
        IpAddr::V4(address) => address.is_link_local(),
        IpAddr::V6(address) => address.is_unicast_link_local(),
    };
    !address.is_loopback() && !address.is_unspecified() && !address.is_multicast() && !is_link_local
}

/// The bind address or, if that is loopback or unspecified, the source address of the default
/// route. No packet is sent.
fn address_of(listening: IpAddr) -> Option<IpAddr> {
    if !listening.is_loopback() && !listening.is_unspecified() {
        return Some(listening);
    }
    let socket = UdpSocket::bind((Ipv4Addr::UNSPECIFIED, 0)).ok()?;
    // TEST-NET-1, which is reserved for documentation.
    socket.connect((Ipv4Addr::new(192, 0, 2, 1), 9)).ok()?;
    let own = socket.local_addr().ok()?.ip();
    (!own.is_loopback() && !own.is_unspecified()).then_some(own)
}

pub(super) fn required(cluster: &ClusterSettings) -> Vec<SystemObject> {
    let namespace =
        |name: &str| SystemObject::new("", "namespaces", json!({ "metadata": { "name": name } }));
    let mut required: Vec<SystemObject> =
        ["default", "kube-node-lease", "kube-public", "kube-system"].map(namespace).into();
    required.extend(PRIORITY_CLASSES.map(priority_class));
    required.extend(service_networks(cluster));
    let account = json!({ "metadata": { "name": "default" } });
    required.push(SystemObject::new("", "serviceaccounts", account).within("default"));
    required.push(service(cluster.service_address, cluster.port));
    if let Some(address) = cluster.address {
        required.extend(endpoints(&[address], cluster.port));
    }
    required.push(legacy_token_tracking(cluster));
    let groups = cluster.group_versions.iter();
    let services = groups.filter_map(|(group, version)| api_services::local(group, version));
    required.extend(
        services.map(|object| SystemObject::new(api_services::GROUP, api_services::PLURAL, object)),
    );
    required
}

fn priority_class((name, value, description): (&str, i64, &str)) -> SystemObject {
    let object = json!({
        "metadata": { "name": name },
        "value": value,
        "preemptionPolicy": "PreemptLowerPriority",
        "description": description,
    });
    SystemObject::new("scheduling.k8s.io", "priorityclasses", object)
}

/// The default ServiceCIDR, with the Ready condition that the server writes after creating it.
fn service_networks(cluster: &ClusterSettings) -> Option<SystemObject> {
    let networks: Vec<String> = cluster.networks.iter().map(ToString::to_string).collect();
    let object = json!({
        "metadata": { "name": "kubernetes" },
        "spec": { "cidrs": networks },
        "status": { "conditions": [{
            "type": "Ready",
            "status": "True",
            "lastTransitionTime": cluster.now,
            "reason": "",
            "message": "Kubernetes default Service CIDR is ready",
        }] },
    });
    (!networks.is_empty()).then(|| SystemObject::new("networking.k8s.io", "servicecidrs", object))
}

/// The `kubernetes` Service, which has the first address of the range.
pub(super) fn service(address: IpAddr, target_port: u16) -> SystemObject {
    let family = family(address);
    let address = address.to_string();
    let object = json!({
        "metadata": {
            "name": "kubernetes",
            "labels": { "component": "apiserver", "provider": "kubernetes" },
        },
        "spec": {
            "type": "ClusterIP",
            "clusterIP": address,
            "clusterIPs": [address],
            "ipFamilies": [family],
            "ipFamilyPolicy": "SingleStack",
            "internalTrafficPolicy": "Cluster",
            "sessionAffinity": "None",
            "ports": [{
                "name": "https",
                "port": 443,
                "protocol": "TCP",
                "targetPort": target_port,
            }],
        },
    });
    SystemObject::new("", "services", object).within("default").keeping(&["/spec/ports"])
}

/// The Endpoints and EndpointSlice of the `kubernetes` Service. `addresses` are of one family.
pub(super) fn endpoints(addresses: &[IpAddr], port: u16) -> Vec<SystemObject> {
    let Some(&first) = addresses.first() else { return Vec::new() };
    let port = json!({ "name": "https", "port": port, "protocol": "TCP" });
    let in_subset = |address: &IpAddr| json!({ "ip": address.to_string() });
    let in_slice = |address: &IpAddr| json!({ "addresses": [address.to_string()], "conditions": { "ready": true } });

    let old = json!({
        "metadata": {
            "name": "kubernetes",
            "labels": { "endpointslice.kubernetes.io/skip-mirror": "true" },
        },
        "subsets": [{ "addresses": Value::from_iter(addresses.iter().map(in_subset)), "ports": [port] }],
    });

    let slice = json!({
        "metadata": {
            "name": "kubernetes",
            "labels": { "kubernetes.io/service-name": "kubernetes" },
        },
        "addressType": family(first),
        "endpoints": Value::from_iter(addresses.iter().map(in_slice)),
        "ports": [port],
    });

    vec![
        SystemObject::new("", "endpoints", old).within("default").keeping(&["/subsets"]),
        SystemObject::new("discovery.k8s.io", "endpointslices", slice)
            .within("default")
            .keeping(&["/endpoints", "/ports"]),
    ]
}

/// The ConfigMap that says since when the use of legacy tokens is tracked.
fn legacy_token_tracking(cluster: &ClusterSettings) -> SystemObject {
    let tracking = json!({
        "metadata": { "name": "kube-apiserver-legacy-service-account-token-tracking" },
        "data": { "since": cluster.today },
    });
    SystemObject::new("", "configmaps", tracking).within("kube-system")
}

fn family(address: IpAddr) -> &'static str {
    if address.is_ipv4() { "IPv4" } else { "IPv6" }
}
