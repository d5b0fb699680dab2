//! Where a request came from.

use std::net::IpAddr;

/// The addresses that a request came by: those that `X-Forwarded-For` and `X-Real-Ip` claim, and
/// at last the one that it did come from. What is no address is left out.
#[must_use]
pub fn source_addresses(forwarded_for: &str, real_ip: &str, peer: IpAddr) -> Vec<IpAddr> {
    let forwarded = forwarded_for.split(',').filter_map(|part| part.trim().parse().ok());
    let mut addresses: Vec<IpAddr> = forwarded.collect();
    if let Ok(real) = real_ip.parse()
        && !addresses.contains(&real)
    {
        addresses.push(real);
    }
    let peer = peer.to_canonical();
    if addresses.last() != Some(&peer) {
        addresses.push(peer);
    }
    addresses
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn claims_come_first_and_the_peer_last_and_once() {
        let peer: IpAddr = "127.0.0.1".parse().unwrap();
        for (forwarded, real, addresses) in [
            ("", "", "127.0.0.1"),
            ("10.1.2.3, nonsense, 10.1.2.4", "10.9.9.9", "10.1.2.3 10.1.2.4 10.9.9.9 127.0.0.1"),
            ("10.1.2.3", "10.1.2.3", "10.1.2.3 127.0.0.1"),
            ("127.0.0.1", "", "127.0.0.1"),
            ("127.0.0.1,::1", "x", "127.0.0.1 ::1 127.0.0.1"),
        ] {
            let found = source_addresses(forwarded, real, peer);
            let found: Vec<String> = found.iter().map(ToString::to_string).collect();
            assert_eq!(found.join(" "), addresses);
        }
    }
}
