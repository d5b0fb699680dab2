//! The addresses of nodes, pods and load balancers, from the range that is reserved for benchmarks.

use std::net::{IpAddr, Ipv4Addr};

use api::json::Fields;

use crate::Pass;
use crate::cluster::Index;
use crate::object::{Object, Resource, hash};

const FIRST: u32 = Ipv4Addr::new(198, 18, 0, 0).to_bits();
const SIZE: u32 = 1 << 17;
/// The addresses below this are kept for the nodes that the server starts with.
const KEPT: u32 = 1 << 13;

/// Whether an address lies in 198.18.0.0/15.
#[must_use]
pub fn is_simulated_address(address: IpAddr) -> bool {
    matches!(address.to_canonical(), IpAddr::V4(address) if (FIRST..FIRST + SIZE).contains(&address.to_bits()))
}

pub(crate) fn nth(offset: u32) -> String {
    Ipv4Addr::from_bits(FIRST + offset).to_string()
}

pub(crate) fn of(object: &Object) -> Option<&str> {
    let status = object.status();
    match object.id.resource {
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
    let (start, size) = (hash(pass.object.uid()), SIZE - KEPT - 1);
    let mut candidates = (0..size).map(|step| nth(KEPT + (start % size + step) % size));
    let free =
        candidates.find(|address| pass.cluster.find(&Index::Address(address.clone())).len() == 0);
    if free.is_none() {
        pass.warn("AddressesExhausted", "every address of 198.18.0.0/15 is taken");
    }
    pass.plan.reserved = free.clone().map(Index::Address);
    free
}
