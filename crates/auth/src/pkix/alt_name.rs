//! Subject alternative names, and the subtrees of name constraints.

use std::net::{IpAddr, Ipv6Addr};

use super::elements::{Element, PRIMITIVE};

const EMAIL: u8 = PRIMITIVE + 1;
const DNS: u8 = PRIMITIVE + 2;
const URI: u8 = PRIMITIVE + 6;
const ADDRESS: u8 = PRIMITIVE + 7;

/// A subject alternative name.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum AltName<'a> {
    /// A host name. Parsing only checks that it is ASCII.
    Dns(&'a str),
    /// An email address. Parsing only checks that it is ASCII.
    Email(&'a str),
    /// A URI.
    Uri {
        /// The whole URI.
        text: &'a str,
        /// The URI's host and port; empty if it has none.
        host: &'a str,
    },
    /// An IP address.
    Address(IpAddr),
    /// A name of a type that Go ignores.
    Other,
}

/// The set of names that a name constraint covers.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Subtree<'a> {
    /// Host names in a domain.
    Dns(&'a str),
    /// Email addresses in a domain.
    EmailDomain(&'a str),
    /// One email address.
    Mailbox(Mailbox<'a>),
    /// URIs whose host is in a domain.
    Uri(&'a str),
    /// The addresses of a network, with the length of its prefix.
    Network(IpAddr, u32),
    /// Names of a type that Go ignores.
    Other,
}

/// An email address of RFC 5321.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Mailbox<'a> {
    /// The part before the `@`, without quotes and escapes.
    pub local: String,
    /// The part after the `@`.
    pub domain: &'a str,
}

impl<'a> AltName<'a> {
    pub(super) fn read(name: Element<'a>) -> Option<Self> {
        Some(match name.tag {
            EMAIL => Self::Email(ascii(name)?),
            DNS => Self::Dns(ascii(name)?),
            URI => {
                let text = ascii(name)?;
                Self::Uri { text, host: uri_host(text).filter(|host| is_domain(host))? }
            }
            ADDRESS => Self::Address(address(name.value)?),
            _ => Self::Other,
        })
    }
}

impl<'a> Subtree<'a> {
    pub(super) fn read(base: Element<'a>) -> Option<Self> {
        let domain = || {
            let below = |text: &'a str| text.strip_prefix('.').filter(|rest| !rest.is_empty());
            ascii(base).filter(|text| is_domain(below(text).unwrap_or(text)))
        };

        Some(match base.tag {
            DNS => Self::Dns(domain()?),
            EMAIL if base.value.contains(&b'@') => Self::Mailbox(Mailbox::parse(ascii(base)?)?),
            EMAIL => Self::EmailDomain(domain()?),
            URI => Self::Uri(domain().filter(|domain| domain.parse::<IpAddr>().is_err())?),
            ADDRESS => {
                let (network, mask) = base.value.split_at(base.value.len() / 2);
                let (ones, zeros) = match address(mask)? {
                    IpAddr::V4(mask) => {
                        (mask.to_bits().count_ones(), mask.to_bits().trailing_zeros())
                    }
                    IpAddr::V6(mask) => {
                        (mask.to_bits().count_ones(), mask.to_bits().trailing_zeros())
                    }
                };
                let is_prefix = (ones + zeros) as usize == 8 * network.len();
                Self::Network(address(network).filter(|_| is_prefix)?, ones)
            }
            _ => Self::Other,
        })
    }
}

impl<'a> Mailbox<'a> {
    /// Parses an email address; `None` if it is invalid.
    #[must_use]
    pub fn parse(text: &'a str) -> Option<Self> {
        let quoted = text.strip_prefix('"');
        let mut rest = quoted.unwrap_or(text).chars();
        let mut local = String::new();

        let domain = loop {
            let character = match (rest.next()?, quoted) {
                ('"', Some(_)) => break rest.as_str().strip_prefix('@')?,
                ('@', None) => break rest.as_str(),
                ('\\', _) => rest.next()?,
                ('\t', Some(_)) => return None,
                (any, Some(_)) => any,
                (atom, None) if atom.is_ascii_graphic() && !"\"(),:;<>[]".contains(atom) => atom,
                _ => return None,
            };
            local.push(Some(character).filter(|it| !matches!(it, '\0' | '\n' | '\r'))?);
        };

        let is_valid = quoted.is_some() || !local.split('.').any(str::is_empty);
        (is_valid && is_domain(domain)).then_some(Self { local, domain })
    }
}

/// Whether a name can be compared with a name constraint: it is empty, or has only visible ASCII
/// characters and no empty label. Without this check, a trailing dot would bypass an excluded
/// subtree.
#[must_use]
pub fn is_domain(name: &str) -> bool {
    let is_label = |label: &str| !label.is_empty() && label.bytes().all(|it| it.is_ascii_graphic());
    name.is_empty() || name.split('.').all(is_label)
}

fn ascii(name: Element<'_>) -> Option<&str> {
    str::from_utf8(name.value).ok().filter(|text| text.is_ascii())
}

fn address(octets: &[u8]) -> Option<IpAddr> {
    let v4 = <[u8; 4]>::try_from(octets).map(IpAddr::from);
    v4.or_else(|_| <[u8; 16]>::try_from(octets).map(IpAddr::from)).ok()
}

/// Returns the host and port of a URI, or `None` if Go's `url.Parse` rejects the URI or the host
/// has a percent escape. URI libraries differ from Go in both cases, and could therefore reach
/// another result for a name constraint.
fn uri_host(uri: &str) -> Option<&str> {
    let only = |text: &str, others: &str| {
        text.chars().all(|it| it.is_ascii_alphanumeric() || others.contains(it))
    };
    let is_escaped = |text: &str| {
        let is_hex = |digits: &str| digits.bytes().all(|digit| digit.is_ascii_hexdigit());
        text.split('%').skip(1).all(|rest| rest.get(..2).is_some_and(is_hex))
    };

    let (rest, fragment) = uri.split_once('#').unwrap_or((uri, ""));
    if uri.bytes().any(|byte| byte.is_ascii_control()) || !is_escaped(fragment) {
        return None;
    }

    let rest = rest.split_once('?').map_or(rest, |(rest, _query)| rest);
    let rest = match rest.split_once(':').filter(|(scheme, _)| !scheme.contains('/')) {
        None => rest,
        Some((scheme, rest)) => {
            scheme.chars().next().filter(|it| it.is_ascii_alphabetic() && only(scheme, "+-."))?;
            if !rest.starts_with('/') {
                return Some("");
            }
            rest
        }
    };

    let below = Some(rest).filter(|rest| is_escaped(rest))?.strip_prefix("//");
    let authority = below.and_then(|below| below.split('/').next()).unwrap_or_default();
    let (user, host) = authority.rsplit_once('@').unwrap_or(("", authority));

    let port = match host.strip_prefix('[') {
        Some(rest) => rest.split_once(']').filter(|(ip, _)| ip.parse::<Ipv6Addr>().is_ok())?.1,
        None => {
            let (name, port) = host.split_at(host.find(':').unwrap_or(host.len()));
            only(name, "-._~!$&'()*+,;=]<>\"").then_some(port)?
        }
    };

    let has_port = port.is_empty() || port.strip_prefix(':')?.bytes().all(|it| it.is_ascii_digit());
    (has_port && only(user, "-._~!$&'()*+,;=:%@")).then_some(host)
}
