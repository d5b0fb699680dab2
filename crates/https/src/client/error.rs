//! Client errors, with Go's messages because users search for those.

use std::error::Error as StdError;
use std::io;

use http::Method;
use rustls::CertificateError;
use validation::text::go_quote;

use super::failure::{Failure, Kind};
use crate::x509::ChainError;

/// A request that got no response.
#[derive(Debug, thiserror::Error)]
#[error("{operation} {}: {cause}", go_quote(url))]
pub struct Error {
    operation: &'static str,
    url: String,
    /// Why the request failed.
    pub cause: Cause,
    pub(crate) kind: Kind,
}

impl Error {
    /// The failure of a request to `url`.
    pub fn new(method: &Method, url: &str, cause: Cause) -> Self {
        Self::of(method, url, cause.into())
    }

    pub(super) fn of(method: &Method, url: &str, Failure { cause, kind }: Failure) -> Self {
        let operation = if method == Method::POST { "Post" } else { "Get" };
        Self { operation, url: without_password(url), cause, kind }
    }
}

/// A URL for messages, with `***` for its password as in Go. It need not be well formed.
#[must_use]
pub fn without_password(url: &str) -> String {
    let start = url.find("//").map_or(0, |at| at + 2);
    let end = url[start..].find(['/', '?', '#']).map_or(url.len(), |at| start + at);
    let user =
        url[start..end].rfind('@').and_then(|at| Some((url[start..start + at].find(':')?, at)));
    match user {
        Some((colon, at)) => format!("{}:***{}", &url[..start + colon], &url[start + at..]),
        None => url.to_owned(),
    }
}

/// Why a request failed.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[allow(missing_docs, reason = "each variant has its message")]
pub enum Cause {
    #[error("dial tcp: lookup {0}: no such host")]
    NoSuchHost(String),
    #[error("dial tcp {address}: connect: {why}")]
    Unreachable { address: String, why: String },
    #[error("proxyconnect tcp: {0}")]
    Proxy(Box<Self>),
    #[error("tls: failed to verify certificate: {0}")]
    Certificate(ChainError),
    #[error("http: server gave HTTP response to HTTPS client")]
    NoTls,
    #[error("EOF")]
    Closed,
    #[error("unexpected EOF")]
    BodyCutOff,
    #[error("the response is larger than the limit of {0} bytes")]
    TooLarge(usize),
    #[error("failed to parse Location header {}", go_quote(&without_password(.0)))]
    Location(String),
    #[error("stopped after {} redirects", super::REQUESTS_MAX)]
    TooManyRedirects,
    #[error("context deadline exceeded")]
    Deadline,
    #[error("{0}")]
    Other(String),
}

impl Cause {
    /// The first recognized cause in the error's source chain, or else the innermost error.
    pub(super) fn of(error: &(dyn StdError + 'static)) -> Self {
        let innermost = || Self::Other(sources(error).last().unwrap_or(error).to_string());
        sources(error).find_map(Self::known).unwrap_or_else(innermost)
    }

    fn known(error: &(dyn StdError + 'static)) -> Option<Self> {
        if let Some(own) = error.downcast_ref::<Failure>() {
            return Some(own.cause.clone());
        }
        match error.downcast_ref() {
            Some(rustls::Error::InvalidCertificate(CertificateError::Other(other))) => {
                return other.0.downcast_ref().cloned().map(Self::Certificate);
            }
            Some(rustls::Error::InvalidMessage(rustls::InvalidMessage::InvalidContentType)) => {
                return Some(Self::NoTls);
            }
            _ => {}
        }
        if error.downcast_ref().map(io::Error::kind) == Some(io::ErrorKind::ConnectionReset) {
            return Some(Self::Other("connection reset by peer".to_owned()));
        }
        // Only the pings have a timeout in hyper.
        if error.downcast_ref().is_some_and(hyper::Error::is_timeout) {
            return Some(Self::Other("http2: client connection lost".to_owned()));
        }
        // HTTP/2 reports the end of its connection as a broken pipe that is not the system's.
        let is_eof = |error: &io::Error| {
            error.kind() == io::ErrorKind::UnexpectedEof
                || error.kind() == io::ErrorKind::BrokenPipe && error.raw_os_error().is_none()
        };
        let is_closed = error.downcast_ref().is_some_and(hyper::Error::is_incomplete_message);
        (is_closed || error.downcast_ref().is_some_and(is_eof)).then_some(Self::Closed)
    }

    /// The cause of a failed TCP connect. Only a failed DNS lookup has no OS error number.
    pub(super) fn of_dial(error: &(dyn StdError + 'static), host: &str, port: u16) -> Self {
        let mut errors = sources(error).filter_map(|error| error.downcast_ref::<io::Error>());
        let Some(error) = errors.find(|error| error.raw_os_error().is_some()) else {
            return Self::NoSuchHost(host.to_owned());
        };
        let text = error.to_string();
        let why = text.split(" (os error").next().unwrap_or_default().to_lowercase();
        Self::Unreachable { address: format!("{host}:{port}"), why }
    }
}

/// An error and its source chain. `io::Error::source` skips the error that it wraps.
pub(super) fn sources<'e>(
    error: &'e (dyn StdError + 'static),
) -> impl Iterator<Item = &'e (dyn StdError + 'static)> {
    std::iter::successors(Some(error), |&error| {
        match error.downcast_ref::<io::Error>().and_then(io::Error::get_ref) {
            Some(wrapped) => Some(wrapped),
            None => error.source(),
        }
    })
}
