//! Parses IP addresses and CIDRs as kube-apiserver does, with the same error messages.

use std::net::{IpAddr, Ipv4Addr, Ipv6Addr};

use api::quote::go_quote;

const INVALID_IP: &str = "must be a valid IP address, (e.g. 10.9.8.7 or 2001:db8::ffff)";
pub(crate) const MAPPED: &str = "must not be an IPv4-mapped IPv6 address";
/// The length of the prefix that all IPv4-mapped addresses share.
const MAPPED_PREFIX_BITS: u8 = 96;
const INVALID_CIDR: &str = "must be a valid CIDR value, (e.g. 10.9.8.0/24 or 2001:db8::/64)";

/// Parses an IP address, rejecting the ambiguous forms: leading zeros and IPv4-mapped IPv6.
pub(super) fn address(text: &str) -> Result<IpAddr, &'static str> {
    match lenient(text).ok_or(INVALID_IP)? {
        (_, true) => Err("must not have leading 0s"),
        (address, _) if is_mapped(address) => Err(MAPPED),
        (address, _) => Ok(address),
    }
}

/// Whether a string is not an IP address even if ambiguous forms are allowed.
pub(crate) fn is_no_address(text: &str) -> bool {
    lenient(text).is_none()
}

/// Parses an IP address that must be in canonical form.
pub(crate) fn canonical_address(text: &str) -> Result<IpAddr, String> {
    let address = address(text)?;
    require_canonical(text, &address.to_string())?;
    Ok(address)
}

/// Parses a CIDR into address and prefix length, rejecting ambiguous forms and host bits.
pub(super) fn network(text: &str) -> Result<(IpAddr, u8), &'static str> {
    let (address, length, has_zeros) = parts(text).ok_or(INVALID_CIDR)?;
    if has_zeros {
        return Err("must not have leading 0s in IP or prefix length");
    }
    if is_mapped(address) {
        return Err("must not have an IPv4-mapped IPv6 address");
    }

    let number = match address {
        IpAddr::V4(address) => u128::from(address.to_bits()) << 96,
        IpAddr::V6(address) => address.to_bits(),
    };
    if number.checked_shl(length.into()).unwrap_or(0) != 0 {
        return Err("must not have bits set beyond the prefix length");
    }
    Ok((address, length))
}

/// Parses a CIDR, allowing ambiguous forms and host bits.
pub(crate) fn lenient_network(text: &str) -> Option<(IpAddr, u8)> {
    parts(text).map(|(address, length, _)| (address, length))
}

/// The address without the bits beyond the prefix length.
pub(super) fn masked(address: IpAddr, length: u8) -> IpAddr {
    match address {
        IpAddr::V4(address) => {
            let host = u32::MAX.checked_shr(length.into()).unwrap_or(0);
            Ipv4Addr::from(u32::from(address) & !host).into()
        }
        IpAddr::V6(address) => {
            let host = u128::MAX.checked_shr(length.into()).unwrap_or(0);
            Ipv6Addr::from(u128::from(address) & !host).into()
        }
    }
}

/// Whether the range `inner` is a strict subset of `outer`. As in Go, an IPv4-mapped range contains
/// IPv4 addresses, but its prefix length is compared as it is written.
pub(crate) fn is_strict_subset(inner: (IpAddr, u8), outer: (IpAddr, u8)) -> bool {
    let (inner, inner_length) = inner;
    let (outer, outer_length) = outer;
    let network = masked(outer, outer_length);
    let length = if is_mapped(network) { outer_length - MAPPED_PREFIX_BITS } else { outer_length };
    let first = masked(inner, inner_length).to_canonical();
    masked(first, length) == network.to_canonical() && inner_length > outer_length
}

/// Checks that a string is a CIDR in canonical form.
pub(crate) fn canonical(text: &str) -> Result<(), String> {
    let (address, length) = network(text)?;
    require_canonical(text, &format!("{address}/{length}"))
}

fn require_canonical(text: &str, canonical: &str) -> Result<(), String> {
    if text == canonical {
        Ok(())
    } else {
        Err(format!("must be in canonical form ({})", go_quote(canonical)))
    }
}

/// The address and prefix length of a CIDR, and whether either has leading zeros.
fn parts(text: &str) -> Option<(IpAddr, u8, bool)> {
    let (address_text, length_text) = text.split_once('/')?;
    let (address, has_zeros) = lenient(address_text)?;
    let width = if address.is_ipv4() { 32 } else { 128 };
    let is_number = length_text.bytes().all(|byte| byte.is_ascii_digit());
    let length = length_text.parse().ok().filter(|length| is_number && *length <= width)?;
    Some((address, length, has_zeros || (length_text.len() > 1 && length_text.starts_with('0'))))
}

fn is_mapped(address: IpAddr) -> bool {
    matches!(address, IpAddr::V6(address) if address.to_ipv4_mapped().is_some())
}

/// Whether an address is IPv4; `None` if it cannot be parsed.
pub(crate) fn address_family(text: &str) -> Option<bool> {
    lenient(text).map(|(address, _)| address.to_canonical().is_ipv4())
}

/// Whether a list of addresses has at most one item, or exactly one IPv4 and one IPv6 item. Each
/// entry of `families` says whether an item is IPv4, and is `None` for an invalid item.
pub(crate) fn is_one_per_family(families: &[Option<bool>]) -> bool {
    families.len() < 2 || matches!(families, [Some(first), Some(second)] if first != second)
}

/// Whether the network of a CIDR is IPv4; `None` if it cannot be parsed.
pub(crate) fn family(text: &str) -> Option<bool> {
    lenient_network(text).map(|(address, length)| masked(address, length).to_canonical().is_ipv4())
}

/// Parses an IP address, allowing leading zeros in IPv4, and returns whether it had any.
pub(super) fn lenient(text: &str) -> Option<(IpAddr, bool)> {
    if text.contains(':') {
        return Some((IpAddr::V6(text.parse::<Ipv6Addr>().ok()?), false));
    }

    let mut octets = [0; 4];
    let mut parts = text.split('.');
    let mut has_zeros = false;
    for octet in &mut octets {
        let part = parts.next().filter(|part| part.bytes().all(|byte| byte.is_ascii_digit()))?;
        has_zeros |= part.len() > 1 && part.starts_with('0');
        *octet = part.parse().ok()?;
    }
    parts.next().is_none().then(|| (IpAddr::from(octets), has_zeros))
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The expected messages are kube-apiserver's.
    #[test]
    fn a_cidr_must_be_canonical() {
        for text in ["10.0.0.0/8", "0.0.0.0/0", "2001:db8::/64", "::/0", "10.0.0.1/32"] {
            assert_eq!(canonical(text), Ok(()), "{text}");
        }
        for (text, message) in [
            ("x", INVALID_CIDR),
            ("10.0.0.0", INVALID_CIDR),
            ("10.0.0.0/33", INVALID_CIDR),
            ("10.0.0.0/+8", INVALID_CIDR),
            ("172.16.0.1/28", "must not have bits set beyond the prefix length"),
            ("2001:db8::1/64", "must not have bits set beyond the prefix length"),
            ("172.016.0.0/28", "must not have leading 0s in IP or prefix length"),
            ("172.16.0.0/028", "must not have leading 0s in IP or prefix length"),
            ("::ffff:1.2.3.0/120", "must not have an IPv4-mapped IPv6 address"),
            ("2001:DB8::/64", "must be in canonical form (\"2001:db8::/64\")"),
        ] {
            assert_eq!(canonical(text), Err(message.to_owned()), "{text}");
        }
    }

    /// The expected messages are kube-apiserver's.
    #[test]
    fn leading_zeros_and_mapped_addresses_are_rejected() {
        for text in ["10.0.0.1", "0.0.0.0", "2001:DB8::1"] {
            assert!(address(text).is_ok(), "{text}");
        }
        for (text, message) in [
            ("", INVALID_IP),
            ("1.1.1", INVALID_IP),
            ("fe80::1%eth0", INVALID_IP),
            ("010.1.1.1", "must not have leading 0s"),
            ("::ffff:1.2.3.4", "must not be an IPv4-mapped IPv6 address"),
        ] {
            assert_eq!(address(text), Err(message), "{text}");
        }
        let message = "must be in canonical form (\"2001:db8::1\")".to_owned();
        assert_eq!(canonical_address("2001:DB8::1"), Err(message));
    }

    #[test]
    fn leading_zeros_are_accepted_in_ipv4_but_not_beyond_the_syntax_of_ipv6() {
        for (text, expected) in [
            ("0010.0.00.1", Some(("10.0.0.1", true))),
            ("10.0.0.0", Some(("10.0.0.0", false))),
            ("2001:0db8::0001", Some(("2001:db8::1", false))),
            ("::ffff:1.2.3.4", Some(("::ffff:1.2.3.4", false))),
            ("2001:00db8::1", None),
            ("::ffff:01.2.3.4", None),
            ("+1.2.3.4", None),
            ("1.2..4", None),
            ("1.2.3.0256", None),
            ("1.2.3.4.5", None),
        ] {
            let expected = expected.map(|(address, zeros)| (address.parse().unwrap(), zeros));
            assert_eq!(lenient(text), expected, "{text}");
        }
    }

    #[test]
    fn a_network_has_a_family() {
        assert_eq!(family("10.0.0.0/8"), Some(true));
        assert_eq!(family("fd00::/8"), Some(false));
        assert_eq!(family("bad"), None);
    }

    /// The verdicts are those of kube-apiserver 1.34.3 on a NetworkPolicy.
    #[test]
    fn a_mapped_range_counts_as_ipv4() {
        for (inner, outer, expected) in [
            ("10.1.0.0/16", "10.0.0.0/8", true),
            ("10.0.0.0/8", "10.0.0.0/8", false),
            ("fd00::/8", "::/0", true),
            ("10.0.0.0/8", "::/0", false),
            ("::ffff:169.254.0.0/112", "::/0", false),
            ("::ffff:169.254.0.0/80", "::/0", true),
            ("::ffff:10.1.0.0/112", "10.0.0.0/8", true),
            ("::ffff:11.1.0.0/112", "10.0.0.0/8", false),
            ("::ffff:10.1.0.0/112", "::ffff:10.0.0.0/104", true),
            ("10.1.0.0/16", "::ffff:10.0.0.0/104", false),
        ] {
            let parse = |text| lenient_network(text).unwrap();
            assert_eq!(
                is_strict_subset(parse(inner), parse(outer)),
                expected,
                "{inner} in {outer}"
            );
        }
        assert_eq!(family("::ffff:10.0.0.0/104"), Some(true));
        assert_eq!(family("::ffff:10.0.0.0/64"), Some(false));
    }
}
