//! Limits the number of connections, in total and per client address.

use std::net::{IpAddr, Ipv6Addr};

use settings::config::Bounds;

use super::tally::{CountedPermit, PermitCounter};

/// Hands out a permit for each connection.
#[derive(Clone)]
pub(super) struct ConnectionLimiter {
    total_max: usize,
    per_address_max: usize,
    taken: PermitCounter<IpAddr>,
}

impl ConnectionLimiter {
    pub(super) fn from_bounds(bounds: Bounds) -> Self {
        Self::new(bounds.connections_max, bounds.connections_per_address_max)
    }

    fn new(total_max: usize, per_address_max: usize) -> Self {
        Self { total_max, per_address_max, taken: PermitCounter::default() }
    }

    /// A permit for a connection from `address`; `None` if a limit is reached.
    pub(super) fn take(&self, address: IpAddr) -> Option<CountedPermit<IpAddr>> {
        self.taken.take(address_limit_key(address), |all, own| {
            all < self.total_max && own < self.per_address_max
        })
    }

    /// The number of permits held.
    #[cfg(test)]
    pub(super) fn taken(&self) -> usize {
        self.taken.permits()
    }
}

/// Returns the key under which an address counts towards the per-address limit. For IPv6 this is
/// the /64 prefix, because a single host can use every address in its /64.
fn address_limit_key(address: IpAddr) -> IpAddr {
    match address.to_canonical() {
        IpAddr::V6(address) => {
            IpAddr::V6(Ipv6Addr::from_bits(address.to_bits() & !u128::from(u64::MAX)))
        }
        address @ IpAddr::V4(_) => address,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn take(limiter: &ConnectionLimiter, address: &str) -> Option<CountedPermit<IpAddr>> {
        limiter.take(address.parse().unwrap())
    }

    #[test]
    fn one_address_cannot_take_all_permits() {
        let limiter = ConnectionLimiter::new(3, 2);
        let first = take(&limiter, "192.0.2.1").unwrap();
        let _second = take(&limiter, "192.0.2.1").unwrap();
        assert!(take(&limiter, "192.0.2.1").is_none());
        let _other = take(&limiter, "192.0.2.2").unwrap();
        assert!(take(&limiter, "192.0.2.3").is_none(), "all are taken");
        drop(first);
        assert!(take(&limiter, "192.0.2.1").is_some());
    }

    #[test]
    fn a_host_has_one_limit_for_all_its_addresses() {
        let limiter = ConnectionLimiter::new(9, 1);
        let _permit = take(&limiter, "2001:db8::1").unwrap();
        assert!(take(&limiter, "2001:db8::ffff:1").is_none());
        assert!(take(&limiter, "2001:db8:0:1::1").is_some());
        let _mapped = take(&limiter, "::ffff:192.0.2.1").unwrap();
        assert!(take(&limiter, "192.0.2.1").is_none());
    }

    #[test]
    fn addresses_without_connections_are_removed() {
        let limiter = ConnectionLimiter::new(9, 9);
        drop(take(&limiter, "192.0.2.1"));
        assert_eq!(limiter.taken(), 0);
        assert_eq!(limiter.taken.holders(), 0);
    }
}
