//! GET requests to the cluster, through the proxy's socket.

use std::path::PathBuf;
use std::time::Duration;

use bytes::Bytes;
use http::{Request, StatusCode};
use http_body_util::{BodyExt as _, Empty, Limited};
use hyper_util::rt::TokioIo;
use tokio::net::UnixStream;
use tokio_util::task::AbortOnDropHandle;

use super::login::Login;

/// How kubectl reports the failure of a credential plugin, and of its own OIDC client.
const LOGIN_FAILURES: [&str; 4] =
    ["getting credentials", "refresh token", "refresh-token", "oidc:"];
const CERTIFICATE_FAILURE: &str = "x509: ";
const BODY_BYTES_MAX: usize = 64 << 20;
const MESSAGE_CHARACTERS_MAX: usize = 400;

/// Why a request failed. The page or the report shows the message.
#[derive(Debug, thiserror::Error)]
pub(crate) enum FetchError {
    #[error("The connection to the cluster is lost: {0}")]
    Unreachable(String),
    #[error("The cluster did not respond within {} seconds.", .0.as_secs())]
    Timeout(Duration),
    // kubectl reads the kubeconfig only when it starts.
    #[error(
        "The cluster's certificate is not trusted: {0}. If the cluster has new certificates, update \
         the kubeconfig and start this command again."
    )]
    Certificate(String),
    #[error("The login failed: {0}")]
    Login(String),
    #[error("A permission is missing: {0}")]
    Forbidden(String),
    #[error("The cluster does not serve {0}. It needs --enable-priority-and-fairness.")]
    NotServed(&'static str),
    #[error("The cluster responded with {0}: {1}")]
    Failed(StatusCode, String),
}

pub(crate) struct Upstream {
    pub(crate) socket: PathBuf,
    pub(crate) login: Login,
    /// A sentence on how to try again after a failed login.
    pub(crate) login_advice: &'static str,
}

impl Upstream {
    pub(crate) async fn get(
        &self,
        path: &'static str,
        headers: &[(&str, &str)],
    ) -> Result<String, FetchError> {
        self.login.guard(self.read(path, headers)).await
    }

    async fn read(
        &self,
        path: &'static str,
        headers: &[(&str, &str)],
    ) -> Result<String, FetchError> {
        let (code, body) = self
            .exchange(path, headers)
            .await
            .map_err(|why| FetchError::Unreachable(why.to_string()))?;
        let text = String::from_utf8_lossy(&body);
        let failed_login = |why: &str| FetchError::Login(format!("{why}. {}", self.login_advice));

        match code {
            StatusCode::OK => Ok(text.into_owned()),
            StatusCode::UNAUTHORIZED => {
                Err(failed_login("the cluster does not accept this context's credentials"))
            }
            StatusCode::FORBIDDEN => Err(FetchError::Forbidden(message(&text))),
            StatusCode::NOT_FOUND => Err(FetchError::NotServed(path)),
            // The cluster sends its errors as a JSON Status, so this one comes from kubectl proxy.
            StatusCode::INTERNAL_SERVER_ERROR if !text.starts_with('{') => {
                if LOGIN_FAILURES.iter().any(|words| text.contains(words)) {
                    Err(failed_login(&message(&text)))
                } else if text.contains(CERTIFICATE_FAILURE) {
                    Err(FetchError::Certificate(message(&text)))
                } else {
                    Err(FetchError::Unreachable(message(&text)))
                }
            }
            _ => Err(FetchError::Failed(code, message(&text))),
        }
    }

    async fn exchange(
        &self,
        path: &str,
        headers: &[(&str, &str)],
    ) -> Result<(StatusCode, Bytes), Box<dyn std::error::Error + Send + Sync>> {
        let socket = TokioIo::new(UnixStream::connect(&self.socket).await?);
        let (mut sender, connection) = hyper::client::conn::http1::handshake(socket).await?;
        let _connection = AbortOnDropHandle::new(tokio::spawn(connection));
        let request =
            Request::get(path).header("host", "localhost").header("user-agent", "apf-view");
        let request = headers
            .iter()
            .fold(request, |request, (name, value)| request.header(*name, value.as_bytes()));
        let response = sender.send_request(request.body(Empty::<Bytes>::new())?).await?;
        let code = response.status();
        Ok((code, Limited::new(response.into_body(), BODY_BYTES_MAX).collect().await?.to_bytes()))
    }
}

/// The message of a Status, or else the body itself, shortened for the page.
fn message(body: &str) -> String {
    let status = api::json::parse(body.as_bytes()).unwrap_or_default();
    status["message"].as_str().unwrap_or(body).trim().chars().take(MESSAGE_CHARACTERS_MAX).collect()
}
