//! Client errors, with Go's messages because users search for those.

use http::Method;
use validation::text::go_quote;

use super::failure::{Failure, FailureKind};
use crate::x509::ChainError;

/// A request that got no response, or whose response could not be read or followed.
#[derive(Debug, thiserror::Error)]
#[error("{operation} {}: {cause}", go_quote(url))]
pub struct Error {
    operation: &'static str,
    url: String,
    /// Why the request failed.
    pub cause: Cause,
    pub(crate) kind: FailureKind,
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

/// Replaces a URL's password with `***` for error messages, as Go does. The URL may be malformed.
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
