//! Authentication: finds the user of a request.
//!
//! Credentials are tried in kube-apiserver's order: front proxy, client certificate, bearer tokens,
//! and the token in a WebSocket protocol. The first valid credential wins. If there are only
//! invalid credentials, the request is unauthorized. A request without credentials is anonymous, if
//! that is allowed.

mod anonymous;
mod bearer;
mod bootstrap;
mod csv;
mod front_proxy;
mod jws;
pub mod jwt;
mod recent;
pub mod service_account;
mod token;
mod token_cache;
mod token_file;
mod web_socket;
mod x509;

#[cfg(test)]
mod tests;

use std::fmt;
use std::sync::Arc;

use http::HeaderMap;

pub use anonymous::Anonymous;
pub use bootstrap::{
    BootstrapTokens, NAMESPACE as BOOTSTRAP_TOKEN_NAMESPACE, SecretLookup, StoredSecret,
};
pub use csv::CsvError;
pub use front_proxy::{FrontProxy, NameNotAllowed};
pub use jws::RSA_BITS_MIN;
pub use token::{Known, TokenAuthenticator, TokenUser};
pub use token_cache::TokenCache;
pub use token_file::{TokenFile, TokenFileError};
pub use web_socket::is_web_socket;
pub use x509::{CertificateError, Holder, requested_subject};
pub(crate) use x509::{credential_id, sha256_hex};

use crate::user::User;
use bearer::Bearer;
use jwt::ExternalTokens;

/// The error for a token that no authenticator recognizes.
pub(crate) const INVALID_BEARER_TOKEN: &str = "invalid bearer token";
const UNKNOWN_AUTHORITY: &str = "x509: certificate signed by unknown authority";

/// The parts of a request that authentication reads.
#[derive(Debug, Clone, Copy)]
pub struct Credentials<'a> {
    /// The request's headers.
    pub headers: &'a HeaderMap,
    /// The decoded path. Anonymous access may be limited to certain paths.
    pub path: &'a str,
    /// The TLS client certificate, if any.
    pub certificate: Option<PeerCertificate<'a>>,
}

/// A TLS client certificate, and which CAs currently verify it for client authentication.
#[derive(Debug, Clone, Copy)]
pub struct PeerCertificate<'a> {
    /// The subject of the leaf certificate.
    pub holder: &'a Holder,
    /// Whether the certificate chains to a client CA, such as one of `--client-ca-file`.
    pub is_client: bool,
    /// Whether the certificate chains to a trusted CA of `--requestheader-client-ca-file`.
    pub is_front_proxy: bool,
}

/// The result of authenticating a request.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Authentication {
    /// The user, or the failure.
    pub outcome: Outcome,
    /// The credential's audiences, if it has any.
    pub audiences: Arc<[String]>,
    /// Messages for `Warning` headers.
    pub warnings: Vec<&'static str>,
}

/// Whether a request is authenticated, anonymous or unauthorized.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Outcome {
    /// An authenticated user, with the same groups as in `Known::user`.
    Authenticated(Arc<User>),
    /// The request has no credential, and anonymous access is allowed.
    Anonymous,
    /// The credential is invalid, or is missing but required. The response is usually 401.
    Unauthorized(AuthenticationError),
}

impl Outcome {
    /// The authenticated or anonymous user.
    ///
    /// # Errors
    /// The [`AuthenticationError`] of an unauthorized request.
    pub fn into_user(self) -> Result<Arc<User>, AuthenticationError> {
        match self {
            Self::Authenticated(user) => Ok(user),
            Self::Anonymous => Ok(Arc::new(User::anonymous())),
            Self::Unauthorized(error) => Err(error),
        }
    }
}

/// Why credentials were rejected. This is for logs and TokenReviews, and never appears in a 401.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct AuthenticationError {
    /// The error of each authenticator; empty if there was no credential.
    pub errors: Vec<String>,
}

impl AuthenticationError {
    fn push(&mut self, error: impl Into<String>) {
        let error = error.into();
        if !self.errors.contains(&error) {
            self.errors.push(error);
        }
    }
}

impl fmt::Display for AuthenticationError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.errors.as_slice() {
            [] => f.write_str("no credentials"),
            [only] => f.write_str(only),
            several => write!(f, "[{}]", several.join(", ")),
        }
    }
}

impl std::error::Error for AuthenticationError {}

/// The token of a request, from `Authorization` or from a WebSocket protocol.
#[must_use]
pub fn bearer_token(headers: &HeaderMap) -> Option<String> {
    match Bearer::read(headers) {
        Bearer::Token(token) => Some(token.to_string()),
        Bearer::Absent | Bearer::ExtraSpace => web_socket::token(headers).ok()?,
    }
}

/// The configured authenticators that need no network call.
#[derive(Default)]
pub struct Authenticator {
    /// The `--requestheader-*` settings; `None` without `--requestheader-client-ca-file`.
    pub front_proxy: Option<FrontProxy>,
    /// Whether client certificates are used to authenticate.
    pub client_certificates: bool,
    /// The token authenticators, in the order in which they are tried.
    pub tokens: Vec<Box<dyn TokenAuthenticator>>,
    /// The authenticator for external JWT issuers, which is tried after `tokens`.
    pub external: Option<ExternalTokens>,
    /// The cache of recently authenticated tokens.
    pub cache: TokenCache,
    /// Which requests may be anonymous.
    pub anonymous: Anonymous,
    /// `--api-audiences`: a token must have one of them.
    pub api_audiences: Vec<String>,
}

impl Authenticator {
    /// Authenticates a request at `now_unix_seconds`.
    pub fn authenticate(
        &self,
        credentials: &Credentials<'_>,
        now_unix_seconds: i64,
    ) -> Authentication {
        let mut error = AuthenticationError::default();
        let bearer = Bearer::read(credentials.headers);
        let warnings = bearer.warning().into_iter().collect();

        let found = self
            .try_front_proxy(credentials, &mut error)
            .map(|user| TokenUser::without_audiences(user).into())
            .or_else(|| self.try_certificate(credentials, &mut error))
            .or_else(|| self.try_bearer(bearer.token()?, now_unix_seconds, &mut error))
            .or_else(|| self.try_web_socket(credentials.headers, now_unix_seconds, &mut error));

        let Some(Known { user, audiences }) = found else {
            let outcome = self.without_user(credentials.path, error);
            return Authentication { outcome, audiences: Arc::default(), warnings };
        };
        Authentication { outcome: Outcome::Authenticated(user), audiences, warnings }
    }

    /// Authenticates a token for a `TokenReview`. Empty `audiences` means the server's own.
    ///
    /// # Errors
    /// [`AuthenticationError`], whose text is the review's `status.error`.
    pub fn review_token(
        &self,
        token: &str,
        audiences: &[String],
        now_unix_seconds: i64,
    ) -> Result<Known, AuthenticationError> {
        let audiences = if audiences.is_empty() { &self.api_audiences } else { audiences };
        self.token_user(token, audiences, now_unix_seconds)
    }

    /// Returns the JWT issuer whose keys must be fetched before the request's token can be
    /// verified, or `None` if a fetch would not help.
    #[must_use]
    pub fn issuer_to_ask(&self, headers: &HeaderMap) -> Option<String> {
        self.external.as_ref()?.issuer_to_ask(&bearer_token(headers)?)
    }

    /// Removes the credentials from the headers after authentication.
    pub fn strip_credentials(&self, headers: &mut HeaderMap) {
        headers.remove(http::header::AUTHORIZATION);
        web_socket::strip_token(headers);
        if let Some(front_proxy) = &self.front_proxy {
            front_proxy.strip_headers(headers);
        }
    }

    fn without_user(&self, path: &str, error: AuthenticationError) -> Outcome {
        if error.errors.is_empty() && self.anonymous.allows(path) {
            return Outcome::Anonymous;
        }
        Outcome::Unauthorized(error)
    }

    fn try_front_proxy(
        &self,
        credentials: &Credentials<'_>,
        error: &mut AuthenticationError,
    ) -> Option<User> {
        let front_proxy = self.front_proxy.as_ref()?;
        let certificate = credentials.certificate?;
        if !certificate.is_front_proxy {
            error.push(UNKNOWN_AUTHORITY);
            return None;
        }

        let name = certificate.holder.common_name.as_ref();
        name.map_err(ToString::to_string)
            .and_then(|name| front_proxy.user(name, credentials.headers).map_err(|e| e.to_string()))
            .unwrap_or_else(|text| {
                error.push(text);
                None
            })
    }

    fn try_certificate(
        &self,
        credentials: &Credentials<'_>,
        error: &mut AuthenticationError,
    ) -> Option<Known> {
        let certificate = credentials.certificate.filter(|_| self.client_certificates)?;
        if !certificate.is_client {
            error.push(UNKNOWN_AUTHORITY);
            return None;
        }
        match &certificate.holder.user {
            Ok(user) => user.clone(),
            Err(why) => {
                error.push(why.to_string());
                None
            }
        }
    }

    fn try_web_socket(
        &self,
        headers: &HeaderMap,
        now_unix_seconds: i64,
        error: &mut AuthenticationError,
    ) -> Option<Known> {
        match web_socket::token(headers) {
            Ok(token) => self.try_bearer(&token?, now_unix_seconds, error),
            Err(why) => {
                error.push(why.to_string());
                None
            }
        }
    }

    fn try_bearer(
        &self,
        token: &str,
        now_unix_seconds: i64,
        error: &mut AuthenticationError,
    ) -> Option<Known> {
        match self.token_user(token, &self.api_audiences, now_unix_seconds) {
            Ok(found) => Some(found),
            Err(refused) => {
                for text in refused.errors {
                    error.push(text);
                }
                None
            }
        }
    }

    fn token_user(
        &self,
        token: &str,
        audiences: &[String],
        now_unix_seconds: i64,
    ) -> Result<Known, AuthenticationError> {
        if let Some(found) = self.cache.get(token, audiences, now_unix_seconds) {
            return Ok(found);
        }

        // kube-apiserver tries its loopback token first, so its errors always begin with this one.
        let mut error = AuthenticationError { errors: vec![INVALID_BEARER_TOKEN.to_owned()] };
        let external = self.external.iter().map(|external| external as &dyn TokenAuthenticator);
        for authenticator in self.tokens.iter().map(Box::as_ref).chain(external) {
            match authenticator.authenticate_token(token, audiences, now_unix_seconds) {
                Ok(Some(found)) => {
                    let found = Known::from(found);
                    self.cache.put(token, audiences, &found, now_unix_seconds);
                    return Ok(found);
                }
                Ok(None) => {}
                Err(text) => error.push(text),
            }
        }
        Err(error)
    }
}
