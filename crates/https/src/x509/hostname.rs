//! Whether a server's certificate is for the host that was called.

use std::net::IpAddr;

use rustls_pki_types::ServerName;
use x509_parser::extensions::GeneralName;

use super::{Certificate, ChainError};

/// Only subject alternative names count; the common name only improves the error.
pub(super) fn verify(leaf: &Certificate<'_>, name: &ServerName<'_>) -> Result<(), ChainError> {
    let host = name.to_str().into_owned();
    let names = leaf.names().unwrap_or_default().iter();
    let is_address = matches!(name, ServerName::IpAddress(_));
    let valid: Vec<String> = names
        .filter_map(|name| match name {
            GeneralName::IPAddress(octets) if is_address => Some(address(octets)?.to_string()),
            GeneralName::DNSName(name) if !is_address => Some((*name).to_owned()),
            _ => None,
        })
        .collect();
    if valid.iter().any(|pattern| matches(pattern, &host)) {
        return Ok(());
    }
    let mut common_names = leaf.0.subject().iter_common_name().filter_map(|it| it.as_str().ok());
    Err(if leaf.names().is_none() && common_names.any(|pattern| matches(pattern, &host)) {
        ChainError::CommonNameOnly
    } else if !valid.is_empty() {
        ChainError::OtherHost { valid: valid.join(", "), host }
    } else if is_address {
        ChainError::NoAddresses(host)
    } else {
        ChainError::NoNames(host)
    })
}

pub(super) fn address(octets: &[u8]) -> Option<IpAddr> {
    let v4 = <[u8; 4]>::try_from(octets).map(IpAddr::from);
    v4.or_else(|_| <[u8; 16]>::try_from(octets).map(IpAddr::from)).ok().map(|it| it.to_canonical())
}

/// A wildcard stands for the whole first label, and for one label only.
fn matches(pattern: &str, host: &str) -> bool {
    let host = host.strip_suffix('.').unwrap_or(host);
    match (pattern.strip_prefix("*."), host.split_once('.')) {
        (Some(domain), Some((_, own))) => domain.eq_ignore_ascii_case(own),
        _ => pattern.eq_ignore_ascii_case(host),
    }
}
