//! Name constraints: which names a CA allows in the certificates below it.

use std::net::IpAddr;

use auth::pkix::{AltName, Mailbox, NameConstraints, Subtree, is_domain};

use super::search::ComparisonBudget;
use super::{Certificate, ChainError};

/// Each full block of this many bytes in a name adds one unit to the cost of comparing the name.
const BYTES_PER_COMPARISON: usize = 256;

/// Checks the names of the certificates below a CA.
pub(super) fn check(
    ca: &Certificate<'_>,
    below: &[&Certificate<'_>],
    budget: &mut ComparisonBudget,
) -> Result<(), ChainError> {
    let Some(constraints) = &ca.extensions().name_constraints else { return Ok(()) };
    let subtrees = constraints.permitted.len() + constraints.excluded.len();
    for name in below.iter().flat_map(|link| link.extensions().names.iter().flatten()) {
        let length = match name {
            AltName::Dns(text) | AltName::Email(text) | AltName::Uri { text, .. } => text.len(),
            _ => 0,
        };
        budget.spend(subtrees * (1 + length / BYTES_PER_COMPARISON))?;
        check_name(constraints, name).map_err(ChainError::NameNotPermitted)?;
        // Go accepts such a certificate, so use an error that `is_restriction` recognizes.
        if hides_excluded_ipv4(constraints, name) {
            return Err(ChainError::Malformed("an excluded IPv4 address is written as IPv6"));
        }
    }
    Ok(())
}

/// Whether the name is an IPv4-mapped IPv6 address whose IPv4 form is excluded. Such a name would
/// also match the IPv4 host.
fn hides_excluded_ipv4(constraints: &NameConstraints<'_>, name: &AltName<'_>) -> bool {
    let AltName::Address(address @ IpAddr::V6(_)) = *name else { return false };
    let plain = ComparableName::Address(address.to_canonical());
    constraints.excluded.iter().any(|base| covers(base, &plain, true) == Some(true))
}

/// A subject alternative name, parsed for comparison with name constraints.
enum ComparableName<'a> {
    Dns(&'a str),
    Email(Mailbox<'a>),
    UriHost(&'a str),
    Address(IpAddr),
}

/// A name that cannot be compared is rejected, even if no constraint is of its type.
fn check_name(constraints: &NameConstraints<'_>, name: &AltName<'_>) -> Result<(), String> {
    let (kind, text, compared) = match *name {
        AltName::Dns(text) => {
            ("DNS name", text, is_domain(text).then_some(ComparableName::Dns(text)))
        }
        AltName::Email(text) => {
            ("email address", text, Mailbox::parse(text).map(ComparableName::Email))
        }
        AltName::Uri { text, host } => ("URI", text, host_name(host).map(ComparableName::UriHost)),
        AltName::Address(ip) => ("IP address", &*ip.to_string(), Some(ComparableName::Address(ip))),
        AltName::Other => return Ok(()),
    };
    let rejected = |why: &str| Err(format!("{kind} {text:?} {why}"));
    let Some(compared) = compared else { return rejected("cannot be matched against constraints") };

    let permitted = constraints.permitted.iter();
    let mut permitted = permitted.filter_map(|base| covers(base, &compared, false)).peekable();
    if permitted.peek().is_some() && !permitted.any(|is_covered| is_covered) {
        return rejected("is not permitted by any constraint");
    }

    match constraints.excluded.iter().find(|base| covers(base, &compared, true) == Some(true)) {
        Some(Subtree::Dns(base) | Subtree::EmailDomain(base) | Subtree::Uri(base)) => {
            rejected(&format!("is excluded by constraint {base:?}"))
        }
        Some(_) => rejected("is excluded by constraint"),
        None => Ok(()),
    }
}

/// A URI's host without its port. `None` if it is empty, an IP address or not a valid domain.
fn host_name(host: &str) -> Option<&str> {
    let name = host.split_once(':').map_or(host, |(name, _)| name);
    let is_address = name.starts_with('[') || name.parse::<IpAddr>().is_ok();
    (!name.is_empty() && !is_address && is_domain(name)).then_some(name)
}

/// Whether a subtree covers a name; `None` if it is about names of another type.
fn covers(base: &Subtree<'_>, name: &ComparableName<'_>, is_excluded: bool) -> Option<bool> {
    Some(match (base, name) {
        (Subtree::Dns(domain), ComparableName::Dns(host))
        | (Subtree::Uri(domain), ComparableName::UriHost(host))
        | (Subtree::EmailDomain(domain), ComparableName::Email(Mailbox { domain: host, .. })) => {
            is_in_domain(host, domain) || is_excluded && wildcard_overlaps(host, domain)
        }
        (Subtree::Mailbox(only), ComparableName::Email(mailbox)) => {
            only.local == mailbox.local && only.domain.eq_ignore_ascii_case(mailbox.domain)
        }
        (Subtree::Network(network, prefix), ComparableName::Address(address)) => {
            let is_same_family =
                address.to_canonical().is_ipv4() == network.to_canonical().is_ipv4();
            is_in_network(*address, *network, *prefix) && (is_excluded || is_same_family)
        }
        _ => return None,
    })
}

/// Whether `host` is in `domain`. A domain with a leading dot covers only its subdomains, and the
/// empty domain covers every host.
fn is_in_domain(host: &str, domain: &str) -> bool {
    let parts = host.len().checked_sub(domain.len()).and_then(|at| host.split_at_checked(at));
    parts.is_some_and(|(front, end)| {
        let is_whole_label = front.is_empty() || front.ends_with('.') || end.starts_with('.');
        end.is_empty() || is_whole_label && end.eq_ignore_ascii_case(domain)
    })
}

/// Whether a host is a wildcard that would match `domain` itself.
fn wildcard_overlaps(host: &str, domain: &str) -> bool {
    let parents =
        host.strip_prefix('*').and_then(|it| it.split_once('.').zip(domain.split_once('.')));
    parents.is_some_and(|((_, own), (_, other))| own.eq_ignore_ascii_case(other))
}

fn is_in_network(address: IpAddr, network: IpAddr, prefix: u32) -> bool {
    match (address, network) {
        (IpAddr::V4(a), IpAddr::V4(b)) => (a.to_bits() ^ b.to_bits()).leading_zeros() >= prefix,
        (IpAddr::V6(a), IpAddr::V6(b)) => (a.to_bits() ^ b.to_bits()).leading_zeros() >= prefix,
        _ => false,
    }
}
