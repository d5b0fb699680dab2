//! The address ranges of `--simulate-nodes`. The simulation assigns them, and the server must not dial them.

use std::net::{IpAddr, Ipv4Addr, Ipv6Addr};
use std::ops::Range;

/// The range that is reserved for benchmarks.
pub const FIRST_RANGE: Range<u32> =
    Ipv4Addr::new(198, 18, 0, 0).to_bits()..Ipv4Addr::new(198, 20, 0, 0).to_bits();

/// A large cluster has more pods than that range has addresses, so it also uses a reserved range.
pub const SECOND_RANGE: Range<u32> =
    Ipv4Addr::new(240, 0, 0, 0).to_bits()..Ipv4Addr::new(240, 16, 0, 0).to_bits();

/// A pod's IPv6 address is this prefix and its IPv4 address, so it needs no reservation.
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
