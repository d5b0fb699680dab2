//! The IP address ranges of `--simulate-nodes`. The simulation assigns addresses from them, and a
//! server that simulates nodes must not connect to those addresses.

use std::net::{IpAddr, Ipv4Addr, Ipv6Addr};
use std::ops::Range;

/// 198.18.0.0/15, which is reserved for network benchmarks.
pub const FIRST_RANGE: Range<u32> =
    Ipv4Addr::new(198, 18, 0, 0).to_bits()..Ipv4Addr::new(198, 20, 0, 0).to_bits();

/// 240.0.0.0/12, from the reserved IPv4 space. It is used in large clusters, whose pods could
/// exhaust `FIRST_RANGE`.
pub const SECOND_RANGE: Range<u32> =
    Ipv4Addr::new(240, 0, 0, 0).to_bits()..Ipv4Addr::new(240, 16, 0, 0).to_bits();

/// A pod's IPv6 address is this prefix followed by its IPv4 address, so IPv6 addresses need no
/// allocation of their own.
pub const IPV6_PREFIX: u128 = Ipv6Addr::new(0x2001, 2, 0, 0, 0, 0, 0, 0).to_bits();

/// Whether an address lies in 198.18.0.0/15, 240.0.0.0/12 or `2001:2::/96`.
#[must_use]
pub fn is_simulated_address(address: IpAddr) -> bool {
    match address.to_canonical() {
        IpAddr::V4(address) => {
            [FIRST_RANGE, SECOND_RANGE].iter().any(|range| range.contains(&address.to_bits()))
        }
        IpAddr::V6(address) => address.to_bits() >> 32 == IPV6_PREFIX >> 32,
    }
}
