//! The `sourceIPs` of a request.

use std::net::IpAddr;

/// The addresses in `X-Forwarded-For` and `X-Real-Ip`, followed by the peer's. Invalid addresses
/// are skipped. So is `X-Real-Ip` if it is already listed, and the peer if it is already last.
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
    fn forwarded_addresses_precede_the_peer() {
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
