//! Allocates IP addresses to nodes, pods and load balancers. The addresses normally come from the
//! range that is reserved for network benchmarks.

use std::net::{Ipv4Addr, Ipv6Addr};

use api::json::Fields;
use kinds::simulated_addresses::{FIRST_RANGE, IPV6_PREFIX, SECOND_RANGE, is_simulated_address};
use serde_json::{Value, json};

use crate::ReconcilePass;
use crate::cluster::Index;
use crate::cluster::object::{Object, Resource, hash};
use crate::reconcile::bounds;

/// How many addresses at the start of the first range are reserved for the server's initial nodes.
const RESERVED_FOR_NODES: u32 = 1 << 13;

/// Once the cluster has more pods than this, IP addresses come from the second, larger range. At
/// that point the first range is about half full, and searching it for a free address gets slow.
const PODS_IN_FIRST_RANGE: usize = 60_000 / bounds::SCALE;

pub(crate) fn nth_address(offset: u32) -> String {
    Ipv4Addr::from_bits(FIRST_RANGE.start + offset).to_string()
}

/// Returns the IP address of a pod, a node or a load balancer Service.
pub(crate) fn of(object: &Object) -> Option<&str> {
    object.summary.address.as_deref()
}

/// A pod's address in the family `IPv4` or `IPv6`.
pub(crate) fn in_family<'a>(pod: &'a Object, family: &str) -> Option<&'a str> {
    let mut all = of(pod).into_iter().chain(pod.pod.second_address.as_deref());
    all.find(|address| address.contains(':') == (family == "IPv6"))
}

/// Adds an IPv6 address to the status of a pod that has only a simulated IPv4 address.
pub(crate) fn add_ipv6(status: &mut Value) {
    if let [only] = status.items("podIPs")
        && let Ok(first) = only.text("ip").parse::<Ipv4Addr>()
        && is_simulated_address(first.into())
    {
        let second = Ipv6Addr::from_bits(IPV6_PREFIX | u128::from(first.to_bits()));
        status.push_item("podIPs", json!({ "ip": second.to_string() }));
    }
}

/// Reads the IP address from the status of a pod, a node or a load balancer Service.
pub(crate) fn in_status(resource: Resource, status: &Value) -> Option<&str> {
    match resource {
        Resource::Pod => status.member("podIP").as_str(),
        Resource::Service => status["loadBalancer"]["ingress"][0]["ip"].as_str(),
        Resource::Node => status
            .items("addresses")
            .iter()
            .find(|address| address.text("type") == "InternalIP")?["address"]
            .as_str(),
        _ => None,
    }
}

/// Returns the object's current IP address, or else reserves a free address for it.
pub(crate) fn assign(pass: &mut ReconcilePass<'_>) -> Option<String> {
    if let Some(address) = of(pass.object) {
        return Some(address.to_owned());
    }
    let is_crowded = pass.cluster.pod_count() > PODS_IN_FIRST_RANGE;
    let range = if is_crowded {
        SECOND_RANGE
    } else {
        FIRST_RANGE.start + RESERVED_FOR_NODES..FIRST_RANGE.end - 1
    };
    let start = range.start + hash(pass.object.uid()) % (range.end - range.start);
    let candidates = (start..range.end).chain(range.start..start);
    let mut candidates = candidates.map(|bits| Ipv4Addr::from_bits(bits).to_string());
    let free =
        candidates.find(|address| pass.cluster.find(&Index::Address(address.clone())).len() == 0);
    if free.is_none() {
        pass.warn("AddressesExhausted", "every simulated address is taken");
    }
    pass.plan.reserved = free.clone().map(Index::Address);
    free
}
