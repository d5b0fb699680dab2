//! How many connections there are: in all, and of each address.

use std::collections::BTreeMap;
use std::net::{IpAddr, Ipv6Addr};
use std::sync::Arc;

use parking_lot::Mutex;

use crate::config::Bounds;

/// Places for connections.
#[derive(Clone)]
pub(super) struct Places {
    all_max: usize,
    each_max: usize,
    taken: Arc<Mutex<Taken>>,
}

#[derive(Default)]
struct Taken {
    all: usize,
    /// Of addresses that have none there is no entry.
    by_address: BTreeMap<IpAddr, usize>,
}

/// A connection's place, given back when it is dropped.
pub(super) struct Place {
    taken: Arc<Mutex<Taken>>,
    address: IpAddr,
}

impl Places {
    pub(super) fn of(bounds: Bounds) -> Self {
        Self::new(bounds.connections_max, bounds.connections_per_address_max)
    }

    fn new(all_max: usize, each_max: usize) -> Self {
        Self { all_max, each_max, taken: Arc::default() }
    }

    /// A place for a connection from that address, if there is one.
    pub(super) fn take(&self, address: IpAddr) -> Option<Place> {
        let address = host(address);
        let mut taken = self.taken.lock();
        let of_address = taken.by_address.get(&address).copied().unwrap_or_default();
        if taken.all >= self.all_max || of_address >= self.each_max {
            return None;
        }
        taken.all += 1;
        taken.by_address.insert(address, of_address + 1);
        Some(Place { taken: Arc::clone(&self.taken), address })
    }

    /// How many are taken.
    #[cfg(test)]
    pub(super) fn taken(&self) -> usize {
        self.taken.lock().all
    }
}

impl Drop for Place {
    fn drop(&mut self) {
        let mut taken = self.taken.lock();
        taken.all -= 1;
        if let Some(of_address) = taken.by_address.get_mut(&self.address) {
            *of_address -= 1;
            if *of_address == 0 {
                taken.by_address.remove(&self.address);
            }
        }
    }
}

/// What counts as one address: of IPv6, the network of which a host has all addresses (64 bits), or
/// it would have a limit for each.
fn host(address: IpAddr) -> IpAddr {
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

    fn take(places: &Places, address: &str) -> Option<Place> {
        places.take(address.parse().unwrap())
    }

    #[test]
    fn one_address_leaves_places_for_others() {
        let places = Places::new(3, 2);
        let first = take(&places, "192.0.2.1").unwrap();
        let _second = take(&places, "192.0.2.1").unwrap();
        assert!(take(&places, "192.0.2.1").is_none());
        let _other = take(&places, "192.0.2.2").unwrap();
        assert!(take(&places, "192.0.2.3").is_none(), "all are taken");
        drop(first);
        assert!(take(&places, "192.0.2.1").is_some());
    }

    #[test]
    fn a_host_has_one_limit_for_all_its_addresses() {
        let places = Places::new(9, 1);
        let _place = take(&places, "2001:db8::1").unwrap();
        assert!(take(&places, "2001:db8::ffff:1").is_none());
        assert!(take(&places, "2001:db8:0:1::1").is_some());
        let _mapped = take(&places, "::ffff:192.0.2.1").unwrap();
        assert!(take(&places, "192.0.2.1").is_none());
    }

    #[test]
    fn addresses_that_have_gone_are_forgotten() {
        let places = Places::new(9, 9);
        drop(take(&places, "192.0.2.1"));
        assert_eq!(places.taken(), 0);
        assert!(places.taken.lock().by_address.is_empty());
    }
}
