//! Calling webhooks: one HTTPS request, to whom their configuration names and nobody else.

pub(crate) mod services;
mod target;

use std::io;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use http::header::{ACCEPT, CONTENT_TYPE, HOST, USER_AGENT};
use http::{Method, Request};
use http_body_util::{BodyExt as _, Full, Limited};
use hyper::client::conn::http1;
use hyper_util::rt::TokioIo;
use rustls::{CertificateError, ClientConfig};
use serde_json::Value;
use tokio::net::TcpStream;
use tokio_rustls::TlsConnector;

use crate::pki::{self, CaBundle, ChainError};

pub use target::{ConfigError, Target};

/// How large an answer may be.
const ANSWER_BYTES_MAX: usize = 64 * 1024 * 1024;

/// Knows where services are.
pub trait Services: Send + Sync {
    /// Host and port by which a port of a service can be reached.
    ///
    /// # Errors
    ///
    /// Why it cannot, in words.
    fn address(&self, namespace: &str, name: &str, port: u16) -> Result<String, String>;
}

/// Why a webhook gave no answer.
#[derive(Debug, thiserror::Error)]
#[error("Post {url:?}: {why}")]
pub struct CallError {
    url: String,
    why: String,
}

/// A webhook that can be called.
pub struct Webhook {
    target: Target,
    tls: TlsConnector,
    timeout: Duration,
}

/// The TLS configuration for the `caBundle` of a `clientConfig`.
fn tls(client_config: &Value) -> Result<ClientConfig, ConfigError> {
    let bundle = CaBundle::try_new(target::authorities(client_config)?)
        .map_err(|error| ConfigError::Authorities(error.to_string()))?;
    pki::client_config(bundle).map_err(|error| ConfigError::Authorities(error.to_string()))
}

impl Webhook {
    /// That of a `clientConfig`, which may take so long to answer. Nobody is trusted but the
    /// authorities that it names.
    ///
    /// # Errors
    ///
    /// If the configuration cannot be used.
    pub fn new(client_config: &Value, timeout: Duration) -> Result<Self, ConfigError> {
        let target = Target::parse(client_config)?;
        let config = tls(client_config)?;
        Ok(Self { target, tls: TlsConnector::from(Arc::new(config)), timeout })
    }

    /// Sends a JSON document and takes the answer.
    ///
    /// # Errors
    ///
    /// If it cannot be reached, does not answer in time, or with anything but 200.
    pub async fn call(&self, services: &dyn Services, document: Bytes) -> Result<Bytes, CallError> {
        let answer = tokio::time::timeout(self.timeout, self.send(services, document)).await;
        let answer = answer.unwrap_or_else(|_| Err("context deadline exceeded".to_owned()));
        answer.map_err(|why| CallError { url: self.url(), why })
    }

    fn url(&self) -> String {
        self.target.url(self.timeout.as_secs())
    }

    async fn send(&self, services: &dyn Services, document: Bytes) -> Result<Bytes, String> {
        let address = self.target.address(services)?;
        let stream =
            TcpStream::connect(&address).await.map_err(|error| unreachable(&address, &error))?;
        let name = self.target.server_name()?;
        let stream = self.tls.connect(name, stream).await.map_err(|error| no_handshake(&error))?;
        let (mut sender, connection) =
            http1::handshake(TokioIo::new(stream)).await.map_err(|error| error.to_string())?;
        let exchange = async {
            let request = self.request(document)?;
            let response = sender.send_request(request).await.map_err(|e| e.to_string())?;
            let status = response.status();
            let body = Limited::new(response.into_body(), ANSWER_BYTES_MAX).collect().await;
            let body = body.map_err(|error| error.to_string())?.to_bytes();
            if status.as_u16() == 200 {
                Ok(body)
            } else {
                Err(format!("unexpected status {status}"))
            }
        };
        // However the connection ends, what came before may be the whole answer.
        let driven = async {
            drop(connection.await);
            std::future::pending().await
        };
        tokio::select! {
            answer = exchange => answer,
            never = driven => never,
        }
    }

    fn request(&self, document: Bytes) -> Result<Request<Full<Bytes>>, String> {
        Request::builder()
            .method(Method::POST)
            .uri(self.target.path_and_query(self.timeout.as_secs()))
            .header(HOST, self.target.authority())
            .header(USER_AGENT, "kube-apiserver-admission")
            .header(CONTENT_TYPE, "application/json")
            .header(ACCEPT, "application/json, */*")
            .body(Full::new(document))
            .map_err(|error| error.to_string())
    }
}

/// Why nobody was there, in the reference's words: those of the system in small letters, without its
/// numbers.
fn unreachable(address: &str, error: &io::Error) -> String {
    if error.raw_os_error().is_none() {
        let host = address.rsplit_once(':').map_or(address, |(host, _)| host);
        return format!("dial tcp: lookup {host}: no such host");
    }
    let text = error.to_string();
    let text = text.split(" (os error").next().unwrap_or_default().to_lowercase();
    format!("dial tcp {address}: connect: {text}")
}

/// Why the connection was not made safe, in the reference's words where they are known.
fn no_handshake(error: &io::Error) -> String {
    let cause = error.get_ref().and_then(|cause| cause.downcast_ref::<rustls::Error>());
    if let Some(rustls::Error::InvalidCertificate(CertificateError::Other(other))) = cause
        && let Some(why) = other.0.downcast_ref::<ChainError>()
    {
        return format!("tls: failed to verify certificate: {why}");
    }
    if error.kind() == io::ErrorKind::UnexpectedEof { "EOF".to_owned() } else { error.to_string() }
}

impl std::fmt::Debug for Webhook {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_tuple("Webhook").field(&self.url()).finish()
    }
}

#[cfg(test)]
pub(crate) mod testing;

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::testing::{Answering, NoServices};
    use super::*;

    const TIMEOUT: Duration = Duration::from_secs(10);

    #[tokio::test]
    async fn a_webhook_is_asked_over_tls_and_answers() {
        let answering = Answering::start(|asked| json!({ "got": asked })).await;
        let webhook = Webhook::new(&answering.client_config(), TIMEOUT).unwrap();
        let answer = webhook.call(&NoServices, Bytes::from_static(b"{\"a\":1}")).await.unwrap();
        assert_eq!(answer.as_ref(), br#"{"got":{"a":1}}"#);
    }

    #[tokio::test]
    async fn nobody_is_trusted_but_the_authorities_that_are_named() {
        let answering = Answering::start(|asked| asked).await;
        let other = Answering::start(|asked| asked).await;
        let mut config = answering.client_config();
        config["caBundle"] = other.client_config()["caBundle"].clone();
        let webhook = Webhook::new(&config, TIMEOUT).unwrap();
        let error = webhook.call(&NoServices, Bytes::from_static(b"{}")).await.unwrap_err();
        let why =
            "tls: failed to verify certificate: x509: certificate signed by unknown authority";
        assert!(error.to_string().ends_with(why), "{error}");
    }

    #[tokio::test]
    async fn a_webhook_that_is_not_there_is_named_with_its_url() {
        let config = json!({ "url": "https://127.0.0.1:1/convert" });
        let webhook = Webhook::new(&config, TIMEOUT).unwrap();
        let error = webhook.call(&NoServices, Bytes::new()).await.unwrap_err().to_string();
        assert_eq!(
            error,
            "Post \"https://127.0.0.1:1/convert?timeout=10s\": dial tcp 127.0.0.1:1: connect: \
             connection refused"
        );
    }
}
