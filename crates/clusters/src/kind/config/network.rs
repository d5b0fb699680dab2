//! Address families and ranges.

use std::net::{Ipv6Addr, TcpListener};

use ipnet::IpNet;
use serde::Deserialize;

use super::ConfigError;

/// kubeadm lets a pod range have at most 2^16 node ranges.
const NODE_BITS_MAX: u8 = 16;

#[derive(Debug, Default, Deserialize)]
#[serde(default, deny_unknown_fields, rename_all = "camelCase")]
pub(super) struct Networking {
    pub(super) ip_family: String,
    pub(super) api_server_port: i32,
    pub(super) api_server_address: String,
    pub(super) pod_subnet: String,
    pub(super) service_subnet: String,
    #[serde(rename = "disableDefaultCNI")]
    pub(super) disable_default_cni: bool,
    pub(super) kube_proxy_mode: String,
    pub(super) dns_search: Vec<String>,
}

impl Networking {
    /// Fills in kind's defaults, and checks what kind checks.
    pub(super) fn complete(&mut self) -> Result<(), ConfigError> {
        let (pods, services) = match self.ip_family.as_str() {
            "" | "ipv4" => ("10.244.0.0/16", "10.96.0.0/16"),
            "ipv6" => ("fd00:10:244::/56", "fd00:10:96::/112"),
            "dual" => ("10.244.0.0/16,fd00:10:244::/56", "10.96.0.0/16,fd00:10:96::/112"),
            other => return Err(ConfigError::Invalid("ipFamily", other.to_owned())),
        };

        // CI containers often have no IPv6. An IPv6 cluster then listens on 127.0.0.1, which does
        // not affect its pod and Service ranges.
        let listens_on_ipv6 =
            self.ip_family == "ipv6" && TcpListener::bind((Ipv6Addr::LOCALHOST, 0)).is_ok();
        for (field, default) in [
            (&mut self.ip_family, "ipv4"),
            (&mut self.api_server_address, if listens_on_ipv6 { "::1" } else { "127.0.0.1" }),
            (&mut self.pod_subnet, pods),
            (&mut self.service_subnet, services),
            (&mut self.kube_proxy_mode, "iptables"),
        ] {
            if field.is_empty() {
                default.clone_into(field);
            }
        }

        if !matches!(&*self.kube_proxy_mode, "iptables" | "ipvs" | "nftables" | "none") {
            return Err(ConfigError::Invalid("kubeProxyMode", self.kube_proxy_mode.clone()));
        }
        self.check_family("pod subnet", &self.pod_subnet)?;
        self.check_family("service subnet", &self.service_subnet)
    }

    fn check_family(&self, what: &'static str, text: &str) -> Result<(), ConfigError> {
        let why = match (self.ip_family.as_str(), ranges(what, text)?.as_slice()) {
            ("dual", _) | ("ipv4", [IpNet::V4(_)]) | ("ipv6", [IpNet::V6(_)]) => return Ok(()),
            ("ipv4", [_]) => "expected IPv4 CIDR for IPv4 family",
            (_, [_]) => "expected IPv6 CIDR for IPv6 family",
            _ => "only one CIDR allowed for single-stack networking",
        };
        Err(ConfigError::Invalid(what, why.to_owned()))
    }
}

/// Parses at most one range of each family.
pub(super) fn ranges(what: &'static str, text: &str) -> Result<Vec<IpNet>, ConfigError> {
    let parse = |item: &str| {
        let failed = |_| ConfigError::Invalid(what, format!("failed to parse cidr value:{item:?}"));
        item.trim().parse::<IpNet>().map(|range| range.trunc()).map_err(failed)
    };
    let ranges: Vec<_> = text.split_terminator(',').map(parse).collect::<Result<_, _>>()?;
    if let [] | [_] | [IpNet::V4(_), IpNet::V6(_)] | [IpNet::V6(_), IpNet::V4(_)] = ranges[..] {
        return Ok(ranges);
    }
    let why = "expected one (IPv4 or IPv6) CIDR or two CIDRs from each family for dual-stack \
               networking";
    Err(ConfigError::Invalid(what, why.to_owned()))
}

/// The ranges that kube-controller-manager gives to nodes, in order.
pub(super) fn node_ranges(
    pods: IpNet,
    length: u8,
    services: &[IpNet],
) -> Result<impl Iterator<Item = IpNet>, ConfigError> {
    let fits = length.saturating_sub(pods.prefix_len()) <= NODE_BITS_MAX;
    let all = pods.subnets(length).ok().filter(|_| fits).ok_or_else(|| {
        let why =
            format!("{pods} must hold from 1 to {} node ranges of /{length}", 1 << NODE_BITS_MAX);
        ConfigError::Invalid("pod subnet", why)
    })?;
    Ok(all.filter(|range| !services.iter().any(|it| it.contains(range) || range.contains(it))))
}
