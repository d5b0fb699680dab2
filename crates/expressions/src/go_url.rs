//! URLs as Go's `net/url` reads them, with its error messages.

use std::net::Ipv6Addr;

use api::quote::go_quote;
use features::{Change, Release};

/// The punctuation that each part of a URL may contain unescaped, in addition to `-_.~`.
const IN_HOST: &str = "!$&'()*+,;=:[]<>\"";
const IN_USER: &str = "!$&'()*+,;=:%@";
const IN_ESCAPED_USER: &str = "$&+,;=";
const IN_WRITTEN_PATH: &str = "!$&'()*+,;=:@[]%/";
const IN_ESCAPED_PATH: &str = "$&+,/:;=@";

/// Why a string is not a valid URL.
#[derive(Debug, PartialEq, Eq, thiserror::Error)]
enum UrlProblem {
    #[error("net/url: invalid control character in URL")]
    Control,
    #[error("empty url")]
    Empty,
    #[error("missing protocol scheme")]
    NoScheme,
    #[error("invalid URI for request")]
    Relative,
    #[error("first path segment in URL cannot contain colon")]
    ColonInFirstSegment,
    #[error("net/url: invalid userinfo")]
    User,
    #[error("missing ']' in host")]
    OpenBracket,
    #[error("invalid IP-literal")]
    IpLiteral,
    #[error("invalid port {} after host", go_quote(.0))]
    Port(String),
    #[error("invalid character {} in host name", go_quote(.0))]
    HostCharacter(String),
    #[error("invalid URL escape {}", go_quote(.0))]
    Escape(String),
}

/// The error for a string that is not a valid URL.
#[derive(Debug, PartialEq, Eq, thiserror::Error)]
#[error("parse {}: {problem}", go_quote(.text))]
pub struct UrlError {
    text: String,
    problem: UrlProblem,
}

/// The parts of a URL, as written.
#[derive(Debug, Default)]
pub struct UrlParts<'t> {
    /// The scheme, in upper or lower case.
    pub scheme: &'t str,
    /// The user name and password, if the host follows an `@`.
    pub user: Option<&'t str>,
    /// The host and port.
    pub host: &'t str,
    pub(crate) path: &'t str,
    /// The query, without its `?`.
    pub query: &'t str,
    /// The fragment, without its `#`.
    pub fragment: &'t str,
}

impl UrlParts<'_> {
    /// The user name and password as Go prints them (`Userinfo.String`).
    #[must_use]
    pub fn escaped_user(&self) -> Option<String> {
        let parts = self.user?.splitn(2, ':').map(|part| encode_again(part, IN_ESCAPED_USER));
        Some(Vec::from_iter(parts).join(":"))
    }

    /// The fragment with its escapes decoded.
    #[must_use]
    pub fn unescaped_fragment(&self) -> String {
        unescaped(self.fragment).unwrap_or_default()
    }
}

/// Reads an absolute URL or path, in which `#` has no meaning (`ParseRequestURI`).
///
/// # Errors
///
/// Go's error for an invalid URL.
pub fn parse_request_uri(text: &str) -> Result<UrlParts<'_>, UrlError> {
    split(text, false).map_err(|problem| UrlError { text: text.to_owned(), problem })
}

/// Reads an absolute or relative URL, which may have a fragment (`Parse`).
///
/// # Errors
///
/// Go's error for an invalid URL.
pub fn parse_url(text: &str) -> Result<UrlParts<'_>, UrlError> {
    let error = |text: &str, problem| UrlError { text: text.to_owned(), problem };
    let (url, fragment) = text.split_once('#').unwrap_or((text, ""));
    let parts = split(url, true).map_err(|problem| error(url, problem))?;
    decode(fragment).map_err(|problem| error(text, problem))?;
    Ok(UrlParts { fragment, ..parts })
}

/// Like `parse_url`, with the behaviour of the Go version that a Kubernetes release is built with.
///
/// # Errors
///
/// Go's error for an invalid URL.
pub fn parse_url_in(text: &str, release: Release) -> Result<UrlParts<'_>, UrlError> {
    if release.has(Change::OnePortInUrls) {
        check_one_port(text)?;
    }
    parse_url(text)
}

/// Rejects an HTTP or HTTPS URL with more than one port, such as `https://a:1:2/`, as Go does since
/// [`Change::OnePortInUrls`].
pub(crate) fn check_one_port(text: &str) -> Result<(), UrlError> {
    let UrlParts { scheme, host, .. } = parse_request_uri(text).unwrap_or_default();
    let is_web = ["http", "https"].iter().any(|web| scheme.eq_ignore_ascii_case(web));
    match host.split_once(':') {
        Some((_, port)) if is_web && port.contains(':') && !host.starts_with('[') => {
            Err(UrlError { text: text.to_owned(), problem: UrlProblem::Port(format!(":{port}")) })
        }
        _ => Ok(()),
    }
}

fn split(text: &str, is_reference: bool) -> Result<UrlParts<'_>, UrlProblem> {
    match text {
        _ if text.bytes().any(|byte| byte.is_ascii_control()) => return Err(UrlProblem::Control),
        _ if text.starts_with(':') => return Err(UrlProblem::NoScheme),
        "" if !is_reference => return Err(UrlProblem::Empty),
        "*" => return Ok(UrlParts { path: text, ..UrlParts::default() }),
        _ => {}
    }

    let is_scheme = |scheme: &str| {
        scheme.starts_with(|first: char| first.is_ascii_alphabetic())
            && scheme.chars().all(|each| each.is_ascii_alphanumeric() || "+-.".contains(each))
    };
    let (scheme, rest) =
        text.split_once(':').filter(|(scheme, _)| is_scheme(scheme)).unwrap_or(("", text));
    let (rest, query) = rest.split_once('?').unwrap_or((rest, ""));
    let mut parts = UrlParts { scheme, query, ..UrlParts::default() };

    if !rest.starts_with('/') {
        if !scheme.is_empty() {
            // An opaque URL, such as `mailto:a`, has neither host nor path.
            return Ok(parts);
        }
        if !is_reference {
            return Err(UrlProblem::Relative);
        }
        if rest.split('/').next().is_some_and(|segment| segment.contains(':')) {
            return Err(UrlProblem::ColonInFirstSegment);
        }
    }

    parts.path = rest;
    let may_have_host = !scheme.is_empty() || (is_reference && !rest.starts_with("///"));
    if may_have_host && let Some(rest) = rest.strip_prefix("//") {
        let (authority, path) = rest.split_at(rest.find('/').unwrap_or(rest.len()));
        let (user, host) = authority.rsplit_once('@').unwrap_or(("", authority));
        check_host(host)?;
        if !user.chars().all(|each| is_plain(each, IN_USER)) {
            return Err(UrlProblem::User);
        }
        for part in user.splitn(2, ':') {
            decode(part)?;
        }
        parts.user = authority.contains('@').then_some(user);
        parts.host = host;
        parts.path = path;
    }

    decode(parts.path)?;
    Ok(parts)
}

fn is_plain(character: char, punctuation: &str) -> bool {
    character.is_ascii_alphanumeric()
        || "-_.~".contains(character)
        || punctuation.contains(character)
}

fn check_host(host: &str) -> Result<(), UrlProblem> {
    let literal = host.strip_prefix('[');
    let literal =
        literal.map(|rest| rest.rsplit_once(']').ok_or(UrlProblem::OpenBracket)).transpose()?;
    let port =
        literal.map_or_else(|| host.rfind(':').map_or("", |at| &host[at..]), |(_, port)| port);
    let is_number = |digits: &str| digits.bytes().all(|byte| byte.is_ascii_digit());
    if !port.is_empty() && !port.strip_prefix(':').is_some_and(is_number) {
        return Err(UrlProblem::Port(port.to_owned()));
    }

    let zone_start = literal.and_then(|_| host.find("%25")).unwrap_or(host.len());
    for (at, character) in host.char_indices() {
        if character == '%' {
            // The only ASCII character that may be escaped is `%` itself, except in an IPv6 zone.
            let may_be_escaped = |byte: u8| match byte {
                b'%' => true,
                _ if at > zone_start => byte == b' ' || is_plain(byte.into(), IN_HOST),
                _ => !byte.is_ascii(),
            };
            let rest = &host.as_bytes()[at..];
            if !escaped_byte(rest).is_some_and(may_be_escaped) {
                return Err(bad_escape(rest));
            }
        } else if character.is_ascii() && !is_plain(character, IN_HOST) {
            return Err(UrlProblem::HostCharacter(character.into()));
        }
    }

    let address = literal.and_then(|(address, _)| address.split("%25").next());
    match address.map(str::parse::<Ipv6Addr>) {
        Some(Err(_)) => Err(UrlProblem::IpLiteral),
        _ => Ok(()),
    }
}

/// The byte that a `%` and two hexadecimal digits stand for.
fn escaped_byte(text: &[u8]) -> Option<u8> {
    let digit = |index: usize| char::from(*text.get(index)?).to_digit(16);
    u8::try_from(digit(1)? * 16 + digit(2)?).ok()
}

fn bad_escape(text: &[u8]) -> UrlProblem {
    UrlProblem::Escape(String::from_utf8_lossy(text.get(..3).unwrap_or(text)).into_owned())
}

fn decode(text: &str) -> Result<Vec<u8>, UrlProblem> {
    let mut bytes = Vec::with_capacity(text.len());
    let mut rest = text.as_bytes();
    while let Some(&first) = rest.first() {
        let (byte, length) = match first {
            b'%' => (escaped_byte(rest).ok_or_else(|| bad_escape(rest))?, 3),
            plain => (plain, 1),
        };
        bytes.push(byte);
        rest = &rest[length..];
    }
    Ok(bytes)
}

/// The text with its escapes decoded; `None` if one is invalid.
pub(crate) fn unescaped(text: &str) -> Option<String> {
    decode(text).ok().map(|bytes| String::from_utf8_lossy(&bytes).into_owned())
}

/// The path as written if it is validly encoded, and otherwise decoded and encoded again.
pub(crate) fn escaped_path(path: &str) -> String {
    if path.chars().all(|each| is_plain(each, IN_WRITTEN_PATH)) {
        return path.to_owned();
    }
    encode_again(path, IN_ESCAPED_PATH)
}

fn encode_again(text: &str, punctuation: &str) -> String {
    let escape = |byte: u8| match char::from(byte) {
        plain if is_plain(plain, punctuation) => plain.to_string(),
        _ => format!("%{byte:02X}"),
    };
    decode(text).unwrap_or_default().into_iter().map(escape).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn errors_are_those_of_go() {
        for (text, problem) in [
            ("a\nb", "net/url: invalid control character in URL"),
            ("a b", "invalid URI for request"),
            ("http://[::1", "missing ']' in host"),
            ("http://h:b/", r#"invalid port ":b" after host"#),
            ("http://a b/", r#"invalid character " " in host name"#),
            ("http://%zz$#@", "net/url: invalid userinfo"),
            ("/a%2", r#"invalid URL escape "%2""#),
        ] {
            assert_eq!(parse_request_uri(text).unwrap_err().problem.to_string(), problem);
        }
        assert!(parse_request_uri("/a?#%zz").is_ok() && parse_url("/a?#%zz").is_err());
    }

    #[test]
    fn a_path_is_escaped_and_a_fragment_is_dropped() {
        let parts = parse_url("https://u@[::1]:80/a b%2F?x=1#f").unwrap();
        assert_eq!((parts.host, parts.query), ("[::1]:80", "x=1"));
        assert_eq!(escaped_path(parts.path), "/a%20b/");
        assert_eq!(escaped_path("/a%2F"), "/a%2F");
        assert_eq!(parse_request_uri("mailto:a@example.com").unwrap().scheme, "mailto");
    }
}
