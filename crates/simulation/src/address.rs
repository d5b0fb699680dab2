//! The addresses of nodes, pods and load balancers, from the range that is reserved for benchmarks.

use std::net::{IpAddr, Ipv4Addr};
use std::ops::Range;

use api::json::Fields;
use serde_json::Value;

use crate::cluster::Index;
use crate::object::{Object, Resource, hash};
use crate::{Pass, bounds};

const FIRST: u32 = Ipv4Addr::new(198, 18, 0, 0).to_bits();
const SIZE: u32 = 1 << 17;
/// The addresses below this are kept for the nodes that the server starts with.
const KEPT: u32 = 1 << 13;

/// A large cluster has more pods than that range has addresses, so it also uses a reserved range.
const SECOND_RANGE: Range<u32> =
    Ipv4Addr::new(240, 0, 0, 0).to_bits()..Ipv4Addr::new(240, 16, 0, 0).to_bits();
/// So many pods fill half of the first range. In a fuller one, finding a free address takes long.
const PODS_IN_FIRST_RANGE: usize = 60_000 / bounds::SCALE;

/// Whether an address lies in 198.18.0.0/15 or 240.0.0.0/12.
#[must_use]
pub fn is_simulated_address(address: IpAddr) -> bool {
    let IpAddr::V4(address) = address.to_canonical() else { return false };
    [FIRST..FIRST + SIZE, SECOND_RANGE].iter().any(|range| range.contains(&address.to_bits()))
}

pub(crate) fn nth(offset: u32) -> String {
    Ipv4Addr::from_bits(FIRST + offset).to_string()
}

pub(crate) fn of(object: &Object) -> Option<&str> {
    object.summary.address.as_deref()
}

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

/// The address that the object has, or else a free one.
pub(crate) fn assign(pass: &mut Pass<'_>) -> Option<String> {
    if let Some(address) = of(pass.object) {
        return Some(address.to_owned());
    }
    let is_crowded = pass.cluster.pod_count() > PODS_IN_FIRST_RANGE;
    let range = if is_crowded { SECOND_RANGE } else { FIRST + KEPT..FIRST + SIZE - 1 };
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
