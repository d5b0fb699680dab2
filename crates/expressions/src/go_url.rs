//! URLs as Go's `net/url` reads them, with its error messages.

use std::net::Ipv6Addr;

use api::quote::go_quote;

/// The punctuation that each part may hold unescaped, beside `-_.~`.
const IN_HOST: &str = "!$&'()*+,;=:[]<>\"";
const IN_USER: &str = "!$&'()*+,;=:%@";
const IN_WRITTEN_PATH: &str = "!$&'()*+,;=:@[]%/";
const IN_ESCAPED_PATH: &str = "$&+,/:;=@";

/// Why a string is no URL.
#[derive(Debug, PartialEq, Eq, thiserror::Error)]
enum Problem {
    #[error("net/url: invalid control character in URL")]
    Control,
    #[error("empty url")]
    Empty,
    #[error("missing protocol scheme")]
    NoScheme,
    #[error("invalid URI for request")]
    Relative,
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

/// A string that is no URL.
#[derive(Debug, PartialEq, Eq, thiserror::Error)]
#[error("parse {}: {problem}", go_quote(.text))]
pub(crate) struct UrlError {
    text: String,
    problem: Problem,
}

/// The parts of a URL, as written.
#[derive(Debug, Default)]
pub(crate) struct Parts<'t> {
    pub(crate) scheme: &'t str,
    pub(crate) host: &'t str,
    pub(crate) path: &'t str,
    pub(crate) query: &'t str,
}

/// Reads an absolute URL or path, in which `#` has no meaning (`ParseRequestURI`).
pub(crate) fn request_uri(text: &str) -> Result<Parts<'_>, UrlError> {
    split(text, false).map_err(|problem| UrlError { text: text.to_owned(), problem })
}

/// Reads a valid request URI again as a reference, which may have a fragment (`Parse`).
pub(crate) fn reference(text: &str) -> Result<Parts<'_>, UrlError> {
    let error = |text: &str, problem| UrlError { text: text.to_owned(), problem };
    let (url, fragment) = text.split_once('#').unwrap_or((text, ""));
    let parts = split(url, true).map_err(|problem| error(url, problem))?;
    decode(fragment).map_err(|problem| error(text, problem))?;
    Ok(parts)
}

/// Why Go's `url.Parse` rejects a text, if it does.
#[must_use]
pub fn url_problem(text: &str) -> Option<String> {
    let error = reference(text)
        .err()
        .filter(|error| !matches!(error.problem, Problem::Empty | Problem::Relative))?;
    Some(error.to_string())
}

/// The further rule of the Go versions since [`features::Change::OnePortInUrls`].
pub(crate) fn check_one_port(text: &str) -> Result<(), UrlError> {
    let Parts { scheme, host, .. } = request_uri(text).unwrap_or_default();
    let is_web = ["http", "https"].iter().any(|web| scheme.eq_ignore_ascii_case(web));
    match host.split_once(':') {
        Some((_, port)) if is_web && port.contains(':') && !host.starts_with('[') => {
            Err(UrlError { text: text.to_owned(), problem: Problem::Port(format!(":{port}")) })
        }
        _ => Ok(()),
    }
}

fn split(text: &str, is_reference: bool) -> Result<Parts<'_>, Problem> {
    match text {
        _ if text.bytes().any(|byte| byte.is_ascii_control()) => return Err(Problem::Control),
        _ if text.starts_with(':') => return Err(Problem::NoScheme),
        "" => return Err(Problem::Empty),
        "*" => return Ok(Parts { path: text, ..Parts::default() }),
        _ => {}
    }
    let is_scheme = |scheme: &str| {
        scheme.starts_with(|first: char| first.is_ascii_alphabetic())
            && scheme.chars().all(|each| each.is_ascii_alphanumeric() || "+-.".contains(each))
    };
    let (scheme, rest) =
        text.split_once(':').filter(|(scheme, _)| is_scheme(scheme)).unwrap_or(("", text));
    let (rest, query) = rest.split_once('?').unwrap_or((rest, ""));
    let mut parts = Parts { scheme, query, ..Parts::default() };
    if !rest.starts_with('/') {
        // An opaque URL, such as `mailto:a`, has neither host nor path.
        return if scheme.is_empty() { Err(Problem::Relative) } else { Ok(parts) };
    }
    parts.path = rest;
    let may_have_host = !scheme.is_empty() || (is_reference && !rest.starts_with("///"));
    if let Some(rest) = rest.strip_prefix("//").filter(|_| may_have_host) {
        let (authority, path) = rest.split_at(rest.find('/').unwrap_or(rest.len()));
        let (user, host) = authority.rsplit_once('@').unwrap_or(("", authority));
        check_host(host)?;
        if !user.chars().all(|each| is_plain(each, IN_USER)) {
            return Err(Problem::User);
        }
        decode(user)?;
        (parts.host, parts.path) = (host, path);
    }
    decode(parts.path)?;
    Ok(parts)
}

fn is_plain(character: char, punctuation: &str) -> bool {
    character.is_ascii_alphanumeric()
        || "-_.~".contains(character)
        || punctuation.contains(character)
}

fn check_host(host: &str) -> Result<(), Problem> {
    let literal = host.strip_prefix('[');
    let literal =
        literal.map(|rest| rest.rsplit_once(']').ok_or(Problem::OpenBracket)).transpose()?;
    let port =
        literal.map_or_else(|| host.rfind(':').map_or("", |at| &host[at..]), |(_, port)| port);
    let is_number = |digits: &str| digits.bytes().all(|byte| byte.is_ascii_digit());
    if !port.is_empty() && !port.strip_prefix(':').is_some_and(is_number) {
        return Err(Problem::Port(port.to_owned()));
    }
    for (at, character) in host.char_indices() {
        if character == '%' {
            // Of ASCII only the percent sign itself may be escaped.
            let rest = &host.as_bytes()[at..];
            if escaped_byte(rest).is_none_or(|byte| byte.is_ascii() && byte != b'%') {
                return Err(bad_escape(rest));
            }
        } else if character.is_ascii() && !is_plain(character, IN_HOST) {
            return Err(Problem::HostCharacter(character.into()));
        }
    }
    let address = literal.and_then(|(address, _)| address.split("%25").next());
    match address.map(str::parse::<Ipv6Addr>) {
        Some(Err(_)) => Err(Problem::IpLiteral),
        _ => Ok(()),
    }
}

/// The byte that a `%` and two hexadecimal digits stand for.
fn escaped_byte(text: &[u8]) -> Option<u8> {
    let digit = |index: usize| char::from(*text.get(index)?).to_digit(16);
    u8::try_from(digit(1)? * 16 + digit(2)?).ok()
}

fn bad_escape(text: &[u8]) -> Problem {
    Problem::Escape(String::from_utf8_lossy(text.get(..3).unwrap_or(text)).into_owned())
}

fn decode(text: &str) -> Result<Vec<u8>, Problem> {
    let (mut bytes, mut rest) = (Vec::with_capacity(text.len()), text.as_bytes());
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

/// A path as it was written if that is a valid encoding, and else encoded anew.
pub(crate) fn escaped_path(path: &str) -> String {
    if path.chars().all(|each| is_plain(each, IN_WRITTEN_PATH)) {
        return path.to_owned();
    }
    let escape = |byte: u8| match char::from(byte) {
        plain if is_plain(plain, IN_ESCAPED_PATH) => plain.to_string(),
        _ => format!("%{byte:02X}"),
    };
    decode(path).unwrap_or_default().into_iter().map(escape).collect()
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
            assert_eq!(request_uri(text).unwrap_err().problem.to_string(), problem);
        }
        assert!(request_uri("/a?#%zz").is_ok() && reference("/a?#%zz").is_err());
    }

    #[test]
    fn a_path_is_escaped_and_a_fragment_is_dropped() {
        let parts = reference("https://u@[::1]:80/a b%2F?x=1#f").unwrap();
        assert_eq!((parts.host, parts.query), ("[::1]:80", "x=1"));
        assert_eq!(escaped_path(parts.path), "/a%20b/");
        assert_eq!(escaped_path("/a%2F"), "/a%2F");
        assert_eq!(request_uri("mailto:a@example.com").unwrap().scheme, "mailto");
    }
}
