//! Whether a server's certificate is for the host that was called.

use std::net::IpAddr;

use auth::pkix::AltName;
use rustls_pki_types::ServerName;

use super::{Certificate, ChainError};

/// With this many names or more, the error message gives only their number.
const LISTED_MAX: usize = 100;

/// Checks the subject alternative names. The common name only improves the error message.
pub(super) fn verify(leaf: &Certificate<'_>, name: &ServerName<'_>) -> Result<(), ChainError> {
    let (host, is_address) = match name {
        ServerName::IpAddress(ip) => (IpAddr::from(*ip).to_canonical().to_string(), true),
        _ => (name.to_str().into_owned(), false),
    };

    let names = &leaf.extensions().names;
    let of_its_type = |name: &AltName<'_>| match name {
        AltName::Address(address) if is_address => Some(address.to_canonical().to_string()),
        AltName::Dns(name) if !is_address => Some((*name).to_owned()),
        _ => None,
    };
    let valid: Vec<String> = names.iter().flatten().filter_map(of_its_type).collect();
    if valid.iter().any(|pattern| matches(pattern, &host)) {
        return Ok(());
    }

    // Go accepts a DNS name with a trailing dot if the host has one too, but `ServerName` has
    // already dropped the host's dot.
    let dotted = format!("{host}.");
    if valid.iter().any(|pattern| pattern.eq_ignore_ascii_case(&dotted)) {
        return Err(ChainError::Malformed("the server's DNS name ends in a dot"));
    }

    Err(match valid.len() {
        0 if names.is_none() && matches(leaf.0.subject.common_name(), &host) => {
            ChainError::CommonNameOnly
        }
        0 if is_address => ChainError::NoAddresses(host),
        0 => ChainError::NoNames(host),
        1..LISTED_MAX => ChainError::OtherHost { valid: valid.join(", "), host },
        count => ChainError::OtherHost { valid: format!("{count} names"), host },
    })
}

/// Whether a pattern matches a host. A wildcard matches exactly the whole first label.
fn matches(pattern: &str, host: &str) -> bool {
    let host = host.strip_suffix('.').unwrap_or(host);
    match (pattern.strip_prefix("*."), host.split_once('.')) {
        (Some(domain), Some((_, own))) => domain.eq_ignore_ascii_case(own),
        _ => pattern.eq_ignore_ascii_case(host),
    }
}
