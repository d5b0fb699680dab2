//! The ranges from which cluster IPs and node ports are allocated.

use std::fmt;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr};
use std::str::FromStr;

// The minimum and maximum size of a range's lower band, which is allocated last to keep it free for
// explicit requests. Within these bounds, the band is 1/16 of a network or 1/32 of a port range.
const RESERVED_ADDRESSES: (u128, u128) = (16, 256);
const RESERVED_PORTS: (u32, u32) = (16, 128);

/// The error for a string that is not a valid range.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum RangeError {
    /// The string is not a CIDR with at least two addresses.
    #[error("not a network such as 10.0.0.0/24")]
    Network,
    /// The string is not a port range.
    #[error("not a range of ports such as 30000-32767")]
    Ports,
}

/// A network from which cluster IPs are allocated.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Network {
    base: IpAddr,
    length: u32,
}

impl FromStr for Network {
    type Err = RangeError;

    fn from_str(text: &str) -> Result<Self, RangeError> {
        let (address, length) = text.split_once('/').ok_or(RangeError::Network)?;
        let address: IpAddr = address.parse().map_err(|_| RangeError::Network)?;
        let length: u32 = length.parse().map_err(|_| RangeError::Network)?;
        let network = Self { base: address, length };
        if length >= network.width() {
            return Err(RangeError::Network);
        }
        let base = network.address(network.number() & !network.mask());
        Ok(Self { base, length })
    }
}

impl fmt::Display for Network {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}/{}", self.base, self.length)
    }
}

impl Network {
    /// `IPv4` or `IPv6`, as in `spec.ipFamilies`.
    #[must_use]
    pub fn family(self) -> &'static str {
        if self.base.is_ipv4() { "IPv4" } else { "IPv6" }
    }

    /// The first allocatable address. In the cluster's primary network, it belongs to the
    /// `kubernetes` Service.
    #[must_use]
    pub fn first(self) -> IpAddr {
        self.address(self.number() + 1)
    }

    /// Whether an address is in the network, even if it is not allocatable.
    #[must_use]
    pub fn contains(self, address: IpAddr) -> bool {
        address.is_ipv4() == self.base.is_ipv4()
            && number_of(address) & !self.mask() == self.number()
    }

    /// Whether an address is allocatable, which excludes the network and IPv4 broadcast addresses.
    #[must_use]
    pub fn offers(self, address: IpAddr) -> bool {
        let (low, high) = self.bounds();
        self.contains(address) && (low..=high).contains(&number_of(address))
    }

    /// The network's own address, which no Service gets.
    pub(super) fn base(self) -> IpAddr {
        self.base
    }

    /// Finds a free address. `random` picks where the search starts.
    pub fn choose(self, random: u64, is_taken: impl Fn(IpAddr) -> bool) -> Option<IpAddr> {
        let (low, high) = self.bounds();
        let size = high.checked_sub(low)?.saturating_add(1);
        let reserved = if size < RESERVED_ADDRESSES.0 {
            0
        } else {
            (size / 16).clamp(RESERVED_ADDRESSES.0, RESERVED_ADDRESSES.1).min(size - 1)
        };

        let begin = low + reserved;
        let count = size - reserved;
        let start = u128::from(random) % count;
        let upper = (start..count).chain(0..start).map(|at| begin + at);
        upper
            .chain(low..begin)
            .map(|number| self.address(number))
            .find(|address| !is_taken(*address))
    }

    fn bounds(self) -> (u128, u128) {
        let last = self.number() | self.mask();
        (self.number() + 1, if self.base.is_ipv4() { last - 1 } else { last })
    }

    fn width(self) -> u32 {
        if self.base.is_ipv4() { 32 } else { 128 }
    }

    /// The mask of the host bits.
    fn mask(self) -> u128 {
        let rest = self.width().saturating_sub(self.length);
        1_u128.checked_shl(rest).map_or(u128::MAX, |power| power - 1)
    }

    fn number(self) -> u128 {
        number_of(self.base)
    }

    fn address(self, number: u128) -> IpAddr {
        if self.base.is_ipv4() {
            IpAddr::V4(Ipv4Addr::from_bits(u32::try_from(number).unwrap_or(u32::MAX)))
        } else {
            IpAddr::V6(Ipv6Addr::from_bits(number))
        }
    }
}

fn number_of(address: IpAddr) -> u128 {
    match address {
        IpAddr::V4(address) => u128::from(address.to_bits()),
        IpAddr::V6(address) => address.to_bits(),
    }
}

/// The range from which node ports are allocated.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct NodePorts {
    first: u16,
    last: u16,
}

impl Default for NodePorts {
    fn default() -> Self {
        Self { first: 30_000, last: 32_767 }
    }
}

impl FromStr for NodePorts {
    type Err = RangeError;

    /// Parses `30000-32767`, the equivalent `30000+2767`, or a single port.
    fn from_str(text: &str) -> Result<Self, RangeError> {
        let number = |text: &str| text.trim().parse::<u16>().map_err(|_| RangeError::Ports);
        let (first, last) = if let Some((first, last)) = text.split_once('-') {
            (number(first)?, number(last)?)
        } else if let Some((first, more)) = text.split_once('+') {
            let first = number(first)?;
            let more = number(more)?;
            (first, first.checked_add(more).ok_or(RangeError::Ports)?)
        } else {
            (number(text)?, number(text)?)
        };
        if first == 0 || first > last { Err(RangeError::Ports) } else { Ok(Self { first, last }) }
    }
}

impl fmt::Display for NodePorts {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}-{}", self.first, self.last)
    }
}

impl NodePorts {
    /// Whether a port is in the range.
    #[must_use]
    pub fn offers(self, port: i64) -> bool {
        (i64::from(self.first)..=i64::from(self.last)).contains(&port)
    }

    /// Finds a free port. `random` picks where the search starts.
    pub fn choose(self, random: u64, is_taken: impl Fn(i64) -> bool) -> Option<i64> {
        self.candidates(random).find(|port| !is_taken(*port))
    }

    /// All ports, in the order in which they are tried.
    pub(super) fn candidates(self, random: u64) -> impl Iterator<Item = i64> {
        let size = u32::from(self.last - self.first) + 1;
        let reserved = if size < RESERVED_PORTS.0 {
            0
        } else {
            (size / 32).clamp(RESERVED_PORTS.0, RESERVED_PORTS.1).min(size - 1)
        };
        let begin = i64::from(self.first) + i64::from(reserved);
        let count = i64::from(size - reserved);
        let start = i64::try_from(random % u64::from(size - reserved)).unwrap_or(0);
        let upper = (start..count).chain(0..start).map(move |at| begin + at);
        upper.chain(i64::from(self.first)..begin)
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::*;

    fn network(text: &str) -> Network {
        text.parse().unwrap()
    }

    #[test]
    fn a_cidr_is_parsed_and_masked() {
        for (text, shown, first) in [
            ("10.0.0.0/24", "10.0.0.0/24", "10.0.0.1"),
            ("10.96.77.5/12", "10.96.0.0/12", "10.96.0.1"),
            ("0.0.0.0/0", "0.0.0.0/0", "0.0.0.1"),
            ("fd00:10::/108", "fd00:10::/108", "fd00:10::1"),
            ("::/0", "::/0", "::1"),
        ] {
            let network = network(text);
            assert_eq!(
                (network.to_string().as_str(), network.first().to_string().as_str()),
                (shown, first)
            );
            assert!(network.offers(network.first()) && !network.offers(network.base));
        }
        for wrong in ["", "10.0.0.0", "10.0.0.0/", "10.0.0.0/33", "10.0.0.0/32", "x/24", "::/129"] {
            assert_eq!(wrong.parse::<Network>(), Err(RangeError::Network), "{wrong}");
        }
    }

    #[test]
    fn network_broadcast_and_outside_addresses_are_not_allocatable() {
        let network = network("10.0.0.0/30");
        for (address, contained, offered) in [
            ("10.0.0.0", true, false),
            ("10.0.0.2", true, true),
            ("10.0.0.3", true, false),
            ("10.0.0.4", false, false),
            ("fd00::1", false, false),
        ] {
            let address = address.parse().unwrap();
            assert_eq!((network.contains(address), network.offers(address)), (contained, offered));
        }
    }

    #[test]
    fn every_address_is_allocated_once_and_the_lower_band_last() {
        let network = network("10.0.0.0/24");
        let mut taken = BTreeSet::from([network.first()]);
        for random in 0..253 {
            let address =
                network.choose(random * 7_919, |address| taken.contains(&address)).unwrap();
            assert!(network.offers(address) && taken.insert(address));
            if random == 200 {
                assert!(!taken.contains(&"10.0.0.5".parse().unwrap()));
            }
        }
        assert_eq!(network.choose(3, |address| taken.contains(&address)), None);
        assert!(self::network("::/0").choose(u64::MAX, |_| false).is_some());
        assert_eq!(self::network("10.0.0.6/31").choose(1, |_| false), None);
    }

    #[test]
    fn every_port_is_allocated_once() {
        let ports: NodePorts = "30000-30040".parse().unwrap();
        let mut taken = BTreeSet::new();
        for random in 0..41 {
            let port = ports.choose(random, |port| taken.contains(&port)).unwrap();
            assert!(ports.offers(port) && taken.insert(port));
        }
        assert_eq!(ports.choose(0, |port| taken.contains(&port)), None);
        assert_eq!("30000+2767".parse::<NodePorts>(), Ok(NodePorts::default()));
        for wrong in ["", "a-b", "2-1", "0-5", "65535+1"] {
            assert_eq!(wrong.parse::<NodePorts>(), Err(RangeError::Ports), "{wrong}");
        }
    }
}
