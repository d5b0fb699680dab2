//! Fetches an issuer's keys, from the issuer or from a file.

use std::path::PathBuf;

use api::quote::go_quote;
use auth::authenticate::jwt::{KeySet, KeySetError};
use bytes::Bytes;
use http::header::{ACCEPT, AUTHORIZATION, USER_AGENT};
use http::{Request, StatusCode};
use serde::Deserialize;
use serde::de::IgnoredAny;
use serde_json::Value;

use super::config::IssuerConfig;
use super::limits;
use crate::identity::pki::{self, CaBundle};
use https::client::{self, Cause, Roots};
use https::restriction::{is_client_restriction, is_parser_restriction};

/// A failure to fetch or parse a document.
#[derive(Debug, thiserror::Error)]
pub(super) enum KeySourceError {
    #[error(transparent)]
    Tls(#[from] rustls::Error),
    #[error("{}: {source}", go_quote(&client::without_password(url)))]
    Request { url: String, source: http::Error },
    #[error(transparent)]
    Call(#[from] client::Error),
    #[error("{}: {status}", client::without_password(url))]
    Status { url: String, status: StatusCode },
    #[error("{path}: {source}")]
    File { path: String, source: std::io::Error },
    #[error("oidc: failed to decode provider discovery object: {0}")]
    Discovery(serde_json::Error),
    /// This server cannot parse the discovery document, but kube-apiserver may. An example is a
    /// document with a repeated field.
    #[error("oidc: failed to decode provider discovery object: {0}")]
    UnsupportedDiscovery(serde_json::Error),
    #[error(
        "oidc: issuer did not match the issuer returned by provider, expected {} got {}",
        go_quote(expected),
        go_quote(found)
    )]
    OtherIssuer { expected: String, found: String },
    #[error(transparent)]
    Keys(#[from] KeySetError),
    /// This server rejects the key set, but kube-apiserver decodes it. An example is `{}`.
    #[error(transparent)]
    UnsupportedKeys(KeySetError),
}

impl KeySourceError {
    /// Whether the error comes from a limitation of this server. In that case kube-apiserver might
    /// have accepted the document and replaced its keys.
    pub(super) fn is_restriction(&self) -> bool {
        match self {
            Self::Call(error) => is_client_restriction(error),
            Self::UnsupportedKeys(_) | Self::UnsupportedDiscovery(_) => true,
            _ => false,
        }
    }
}

fn parse_key_set(text: &[u8]) -> Result<KeySet, KeySourceError> {
    KeySet::from_json(text).map_err(|why| {
        let decoded = api::text::decode_lossy(text).unwrap_or_default();
        let is_restriction = match api::json::try_parse(&decoded) {
            Ok(set @ (Value::Null | Value::Object(_))) => {
                matches!(set["keys"], Value::Null | Value::Array(_))
            }
            Ok(_) => false,
            Err(_) => is_parser_restriction(text),
        };
        if is_restriction {
            KeySourceError::UnsupportedKeys(why)
        } else {
            KeySourceError::Keys(why)
        }
    })
}

/// Returns the error for a discovery document that failed to parse, depending on whether
/// kube-apiserver might accept it. Its Go parser needs only the `issuer` field, and matches the
/// field name case-insensitively.
fn discovery_error(text: &[u8], issuer: &str, why: serde_json::Error) -> KeySourceError {
    let text = api::text::decode_lossy(text).unwrap_or_default();
    let is_restriction = match api::json::try_parse(&text) {
        Ok(Value::Object(fields)) => fields.iter().any(|(name, value)| {
            name.eq_ignore_ascii_case("issuer") && value.as_str() == Some(issuer)
        }),
        Ok(_) => false,
        // `IgnoredAny` checks only the syntax, not depth, numbers or surrogates.
        Err(_) => serde_json::from_str::<IgnoredAny>(&text).is_ok(),
    };
    if is_restriction {
        KeySourceError::UnsupportedDiscovery(why)
    } else {
        KeySourceError::Discovery(why)
    }
}

/// The default URL of an issuer's discovery document.
pub(super) fn discovery_url(issuer: &str) -> String {
    format!("{}/.well-known/openid-configuration", issuer.trim_end_matches('/'))
}

/// Fetches documents with the CAs that are configured for an issuer.
#[derive(Clone)]
pub(super) struct IssuerClient(Result<client::Client, rustls::Error>);

impl IssuerClient {
    pub(super) fn new(config: &IssuerConfig) -> Self {
        let roots = config.certificate_authority.as_deref().map_or(Roots::System, |pem| {
            Roots::Only(CaBundle::of_parsable(pki::certificates(pem)))
        });
        Self(client::Client::new(roots, limits::DOCUMENT_BYTES_MAX))
    }

    /// Fetches a document, sending `token` as a bearer token unless it is empty.
    pub(super) async fn get(&self, url: &str, token: &str) -> Result<Bytes, KeySourceError> {
        let client = self.0.as_ref().map_err(Clone::clone)?;
        let mut request = Request::get(url)
            .header(ACCEPT, "*/*")
            .header(USER_AGENT, concat!("apiserver/", env!("CARGO_PKG_VERSION")));
        if !token.is_empty() {
            request = request.header(AUTHORIZATION, format!("Bearer {token}").into_bytes());
        }
        let request = request.body(Bytes::new());
        let request =
            request.map_err(|source| KeySourceError::Request { url: url.to_owned(), source })?;
        let response = tokio::time::timeout(limits::FETCH_MAX, client.send(&request)).await;
        let response =
            response.map_err(|_| client::Error::new(request.method(), url, Cause::Deadline))??;
        match response.status() {
            status if status.is_success() => Ok(response.into_body()),
            status => Err(KeySourceError::Status { url: url.to_owned(), status }),
        }
    }

    /// Fetches the discovery document, and returns the URL of the issuer's key set.
    pub(super) async fn discover(&self, issuer: &str, url: &str) -> Result<String, KeySourceError> {
        #[derive(Deserialize)]
        struct Document {
            issuer: String,
            jwks_uri: String,
        }
        let document = self.get(url, "").await?;
        let Document { issuer: found, jwks_uri } = serde_json::from_slice(&document)
            .map_err(|why| discovery_error(&document, issuer, why))?;
        if found != issuer {
            return Err(KeySourceError::OtherIssuer { expected: issuer.to_owned(), found });
        }
        Ok(jwks_uri)
    }

    pub(super) async fn keys(&self, jwks_uri: &str) -> Result<KeySet, KeySourceError> {
        parse_key_set(&self.get(jwks_uri, "").await?)
    }
}

/// The source of an issuer's keys.
pub(super) enum KeySource {
    /// A file with a key set.
    File(PathBuf),
    /// The issuer, whose discovery document has the URL of its key set.
    Issuer {
        fetcher: Box<IssuerClient>,
        url: String,
        discovery_url: String,
        jwks_uri: Option<String>,
        has_failed: bool,
    },
}

impl KeySource {
    /// Uses the issuer's entry in `files` if it has one, and discovery otherwise.
    pub(super) fn new(
        config: &IssuerConfig,
        fetcher: &IssuerClient,
        files: &[(String, PathBuf)],
    ) -> Self {
        let url = &config.issuer.url;
        match files.iter().find(|(issuer, _)| issuer == url) {
            Some((_, path)) => Self::File(path.clone()),
            None => Self::Issuer {
                fetcher: Box::new(fetcher.clone()),
                url: url.clone(),
                discovery_url: config.discovery_url.clone(),
                jwks_uri: None,
                has_failed: false,
            },
        }
    }

    pub(super) fn is_discovered(&self) -> bool {
        matches!(self, Self::Issuer { jwks_uri: Some(_), .. })
    }

    /// Fetches the key set. Discovery is repeated only after a failure.
    pub(super) async fn fetch(&mut self) -> Result<KeySet, KeySourceError> {
        match self {
            Self::File(path) => {
                let owned = path.clone();
                let read = tokio::task::spawn_blocking(move || api::text::read(&owned)).await;
                let text = read.unwrap_or_else(|error| Err(error.into()));
                let path = path.display().to_string();
                let text = text.map_err(|source| KeySourceError::File { path, source })?;
                parse_key_set(text.as_bytes())
            }
            Self::Issuer { fetcher, url, discovery_url, jwks_uri, has_failed } => {
                let known = match jwks_uri.take() {
                    // If discovery fails, fetch from the known URL anyway, so that a revoked key is
                    // still noticed.
                    Some(known) if *has_failed => {
                        fetcher.discover(url, discovery_url).await.unwrap_or(known)
                    }
                    Some(known) => known,
                    None => fetcher.discover(url, discovery_url).await?,
                };

                let keys = fetcher.keys(&known).await;
                *jwks_uri = Some(known);
                *has_failed = keys.is_err();
                keys
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_discovery_document_that_only_kube_apiserver_parses_counts_as_unsupported() {
        for (text, expected) in [
            (r#"{"Issuer":"a"}"#, true),
            (r#"{"issuer":"b","issuer":"a"}"#, true),
            (r#"{"issuer":"a","b":"\ud800"}"#, true),
            (r#"{"issuer":"b"}"#, false),
            ("{", false),
        ] {
            let error = discovery_error(text.as_bytes(), "a", serde::de::Error::custom("any"));
            assert_eq!(error.is_restriction(), expected, "{text}");
        }
    }
}
