//! Warnings about IP addresses and CIDRs that are ambiguous or not in canonical form.

use std::net::{IpAddr, Ipv6Addr};

use api::quote::go_quote;
use features::Change;
use validation::field::Path;

use super::cidr;
use crate::kind::Warnings;

/// Warns about an IP address that is not in canonical form. Upstream: `GetWarningsForIP`.
pub(crate) fn of_ip(text: &str, path: &Path, warnings: &mut Warnings) {
    let Some(address) = lenient(text) else { return };
    let quoted = go_quote(text);
    match text.parse::<IpAddr>() {
        Ok(IpAddr::V6(exact)) if exact.to_ipv4_mapped().is_none() => {
            if exact.to_string() != text {
                let canonical = go_quote(&exact.to_string());
                warnings.at(
                    path,
                    format!(
                        "IPv6 address {quoted} should be in RFC 5952 canonical format ({canonical})"
                    ),
                );
            }
        }
        Ok(IpAddr::V4(_)) => {}
        Ok(IpAddr::V6(_)) | Err(_) => {
            let better = go_quote(&address.to_string());
            warnings.at(
                path,
                format!(
                    "non-standard IP address {quoted} {}: use {better}",
                    invalidity_wording(warnings)
                ),
            );
        }
    }
}

/// Warns about an ambiguous or non-canonical CIDR. Upstream: `GetWarningsForCIDR`.
pub(crate) fn of_cidr(text: &str, path: &Path, warnings: &mut Warnings) {
    let Some((address_text, length_text)) = text.split_once('/') else { return };
    let (Some(mut address), Ok(mut length)) = (lenient(address_text), length_text.parse::<u8>())
    else {
        return;
    };

    let is_mapped = address_text.contains(':') && address.is_ipv4();
    if is_mapped {
        match length.checked_sub(96) {
            Some(shorter) => length = shorter,
            // With a prefix shorter than 96 bits, the CIDR is an IPv6 network, and the mask removes
            // the embedded IPv4 address.
            None => address = IpAddr::V6(Ipv6Addr::UNSPECIFIED),
        }
    }

    let width = if address.is_ipv4() { 32 } else { 128 };
    let network = format!("{}/{length}", cidr::masked(address, length));
    let quoted = go_quote(text);
    let before = warnings.list.len();
    if cidr::masked(address, length) != address {
        warnings.at(
            path,
            format!(
                "CIDR value {quoted} is ambiguous in this context (should be {} or {}?)",
                go_quote(&network),
                go_quote(&format!("{address}/{width}"))
            ),
        );
    }

    let exact = address_text.parse::<IpAddr>();
    let has_zeros = length_text.len() > 1 && length_text.starts_with('0');
    if is_mapped || exact.is_err() || has_zeros {
        let better = go_quote(&network);
        warnings.at(
            path,
            format!(
                "non-standard CIDR value {quoted} {}: use {better}",
                invalidity_wording(warnings)
            ),
        );
    }

    if warnings.list.len() == before
        && let Ok(IpAddr::V6(exact)) = exact
    {
        let canonical = format!("{exact}/{length}");
        if canonical != text {
            let canonical = go_quote(&canonical);
            warnings.at(
                path,
                format!(
                    "IPv6 CIDR value {quoted} should be in RFC 5952 canonical format ({canonical})"
                ),
            );
        }
    }
}

/// Parses an address, allowing leading zeros. An IPv4-mapped IPv6 address becomes IPv4.
fn lenient(text: &str) -> Option<IpAddr> {
    cidr::lenient(text).map(|(address, _)| address.to_canonical())
}

fn invalidity_wording(warnings: &Warnings) -> &'static str {
    if warnings.features.has(Change::InvalidAddressWarnings) {
        "is invalid"
    } else {
        "will be considered invalid in a future Kubernetes release"
    }
}
