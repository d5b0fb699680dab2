//! What a CA demands of the certificates below it: path length, names and policies.

use std::collections::BTreeSet;

use x509_parser::extensions::{GeneralName, NameConstraints, ParsedExtension};

use super::{Certificate, ChainError, hostname};

/// The policy that stands for all, 2.5.29.32.0.
const ANY_POLICY: &[u8] = &[0x55, 0x1d, 0x20, 0];

/// Checks a CA's constraints on a chain, which begins with the leaf.
pub(super) fn check(ca: &Certificate<'_>, below: &[&Certificate<'_>]) -> Result<(), ChainError> {
    for extension in ca.extensions() {
        match extension {
            ParsedExtension::BasicConstraints(basic)
                if basic.path_len_constraint.is_some_and(|max| below.len() - 1 > max as usize) =>
            {
                return Err(ChainError::TooManyIntermediates);
            }
            ParsedExtension::NameConstraints(constraints) => {
                let mut names = below.iter().flat_map(|link| link.names().unwrap_or_default());
                names.try_for_each(|name| check_name(constraints, name))?;
            }
            _ => {}
        }
    }
    Ok(())
}

/// Whether names of this type can be constrained.
pub(super) fn is_supported(name: &GeneralName<'_>) -> bool {
    describe(name).is_some()
}

fn describe(name: &GeneralName<'_>) -> Option<String> {
    Some(match name {
        GeneralName::DNSName(name) => format!("DNS name {name:?}"),
        GeneralName::RFC822Name(name) => format!("email address {name:?}"),
        GeneralName::URI(name) => format!("URI {name:?}"),
        GeneralName::IPAddress(octets) => {
            let address = hostname::address(octets).map(|address| address.to_string());
            format!("IP address {:?}", address.unwrap_or_default())
        }
        _ => return None,
    })
}

fn check_name(constraints: &NameConstraints<'_>, name: &GeneralName<'_>) -> Result<(), ChainError> {
    let mut excluded = constraints.excluded_subtrees.iter().flatten().map(|subtree| &subtree.base);
    let permitted = constraints.permitted_subtrees.iter().flatten();
    let permitted: Vec<_> =
        permitted.filter_map(|subtree| covers(&subtree.base, name, false)).collect();
    let why = match excluded.find(|base| covers(base, name, true) == Some(true)) {
        Some(
            GeneralName::DNSName(base) | GeneralName::RFC822Name(base) | GeneralName::URI(base),
        ) => {
            format!("is excluded by constraint {base:?}")
        }
        Some(_) => "is excluded by constraint".to_owned(),
        None if permitted.is_empty() || permitted.contains(&true) => return Ok(()),
        None => "is not permitted by any constraint".to_owned(),
    };
    Err(ChainError::NameNotPermitted(format!("{} {why}", describe(name).unwrap_or_default())))
}

/// Whether a constraint covers a name; `None` if it is about names of another type. A name that
/// cannot be compared is excluded by every constraint and permitted by none.
fn covers(base: &GeneralName<'_>, name: &GeneralName<'_>, is_excluded: bool) -> Option<bool> {
    let covered = match (base, name) {
        (GeneralName::DNSName(base), GeneralName::DNSName(name)) => {
            // A wildcard would also match a host that is excluded.
            let overlaps = name.strip_prefix("*.").zip(base.split_once('.'));
            let overlaps =
                overlaps.is_some_and(|(own, (_, parent))| own.eq_ignore_ascii_case(parent));
            Some(is_in_domain(name, base) || is_excluded && overlaps)
        }
        (GeneralName::RFC822Name(base), GeneralName::RFC822Name(name)) => {
            name.rsplit_once('@').map(|(user, host)| match base.rsplit_once('@') {
                Some((only, domain)) => only == user && domain.eq_ignore_ascii_case(host),
                None => is_in_domain(host, base),
            })
        }
        (GeneralName::URI(base), GeneralName::URI(name)) => {
            let uri = name.parse::<http::Uri>().ok().filter(|uri| uri.scheme().is_some());
            let host = uri.as_ref().and_then(http::Uri::host);
            let is_named =
                |host: &&str| !host.starts_with('[') && host.parse::<std::net::Ipv4Addr>().is_err();
            host.filter(is_named).map(|host| is_in_domain(host, base))
        }
        (GeneralName::IPAddress(base), GeneralName::IPAddress(address)) => {
            let (network, mask) = base.split_at(base.len() / 2);
            let mut octets = address.iter().zip(network).zip(mask);
            Some(mask.len() == address.len() && octets.all(|((a, b), mask)| a & mask == b & mask))
        }
        _ => return None,
    };
    Some(covered.unwrap_or(is_excluded))
}

/// A domain with a dot in front covers only the hosts below it; the empty one covers all.
fn is_in_domain(host: &str, domain: &str) -> bool {
    let (host, domain) = (host.to_ascii_lowercase(), domain.to_ascii_lowercase());
    host.strip_suffix(&domain).is_some_and(|front| match domain.chars().next() {
        None => true,
        Some('.') => !front.is_empty(),
        Some(_) => front.is_empty() || front.ends_with('.'),
    })
}

/// Where `requireExplicitPolicy` applies, a chain without its root must have a policy in common.
/// Policy mappings are not followed.
pub(super) fn check_policies(chain: &[&Certificate<'_>]) -> Result<(), ChainError> {
    let mut is_required = false;
    let mut common: Option<BTreeSet<&[u8]>> = None;
    for (below, certificate) in chain.iter().enumerate() {
        let mut own = BTreeSet::new();
        for extension in certificate.extensions() {
            match extension {
                ParsedExtension::PolicyConstraints(constraints) => {
                    let skipped = constraints.require_explicit_policy;
                    is_required |= skipped.is_some_and(|skipped| skipped as usize <= below);
                }
                ParsedExtension::CertificatePolicies(policies) => {
                    own.extend(policies.iter().map(|policy| policy.policy_id.as_bytes()));
                }
                _ => {}
            }
        }
        if !own.contains(ANY_POLICY) {
            common = Some(common.map_or_else(|| own.clone(), |common| &common & &own));
        }
    }
    let is_met = common.is_none_or(|common| !common.is_empty());
    if is_required && !is_met { Err(ChainError::NoPolicy) } else { Ok(()) }
}
