//! Sends a review to a webhook, and tries again as kube-apiserver does.

use std::path::Path;
use std::time::Duration;

use bytes::Bytes;
use http::{Method, Request};
use https::client::{self, Cause};
use https::internal::{LogLimit, call_within, is_client_restriction, is_parser_restriction};
use https::webhook::{retry_after, successful_body};
use serde_json::{Value, json};

use crate::kubeconfig::{self, Connection, KubeconfigError};
use crate::review;

const TRIES: usize = 5;
const FIRST_PAUSE: Duration = Duration::from_millis(500);
const PAUSE_FACTOR: f64 = 1.5;

static FAILURES: LogLimit = LogLimit::new();

/// The API version of the reviews that a webhook takes.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Version {
    /// `v1`
    V1,
    /// `v1beta1`
    V1beta1,
}

impl Version {
    /// The version of that name.
    #[must_use]
    pub fn named(name: &str) -> Option<Self> {
        [Self::V1, Self::V1beta1].into_iter().find(|version| version.name() == name)
    }

    fn name(self) -> &'static str {
        match self {
            Self::V1 => "v1",
            Self::V1beta1 => "v1beta1",
        }
    }
}

/// Why a webhook gave no review.
pub(crate) struct Failure {
    pub(crate) why: String,
    /// Whether kube-apiserver might have got one.
    pub(crate) is_restriction: bool,
}

impl From<client::Error> for Failure {
    fn from(error: client::Error) -> Self {
        Self { why: error.to_string(), is_restriction: is_client_restriction(&error.cause) }
    }
}

/// A webhook for TokenReviews or SubjectAccessReviews.
pub struct Endpoint {
    connection: Connection,
    pub(crate) version: Version,
    timeout: Duration,
}

impl Endpoint {
    /// The webhook of a kubeconfig. `timeout` covers a review with all its tries.
    ///
    /// # Errors
    ///
    /// [`KubeconfigError`]
    pub fn read(path: &Path, version: Version, timeout: Duration) -> Result<Self, KubeconfigError> {
        Ok(Self { connection: kubeconfig::read(path)?, version, timeout })
    }

    /// Sends a review and returns its `status`. Errors have Go's messages.
    pub(crate) async fn review(
        &self,
        group: &str,
        kind: &str,
        spec: Value,
    ) -> Result<Value, Failure> {
        let api_version = format!("{group}/{}", self.version.name());
        let review = json!({"kind": kind, "apiVersion": api_version, "metadata": {}, "spec": spec});
        let request = self.connection.post(review.to_string().into());
        let late = |_| {
            client::Error::new(&Method::POST, &self.connection.url.to_string(), Cause::Deadline)
        };
        let sending = Box::pin(send(self.connection.client.clone(), request));
        let body = call_within(self.timeout, sending).await.map_err(late)??;
        review::status(&body, group, self.version.name(), kind).map_err(|why| {
            let is_restriction = is_parser_restriction(&body);
            Failure { why, is_restriction }
        })
    }

    /// `which` begins the line, as in "an authorization".
    pub(crate) fn log_failure(&self, which: &str, why: &str) {
        if let Some(skipped) = FAILURES.admit(&format!("{which} {}", self.connection.url)) {
            tracing::error!(why = format!("{why:.1000}"), skipped, "{which} webhook failed");
        }
    }
}

async fn send(client: client::Client, request: Request<Bytes>) -> Result<Bytes, Failure> {
    let (mut pause, mut tries) = (FIRST_PAUSE, 1);
    loop {
        let sent = client.send(&request).await;
        let is_transient = match &sent {
            Ok(response) => {
                matches!(response.status().as_u16(), 429 | 500 | 504)
                    || retry_after(response).is_some()
            }
            Err(error) => matches!(error.cause, Cause::Closed | Cause::BodyCutOff),
        };
        if !is_transient || tries == TRIES {
            return successful_body(sent?).map_err(|why| Failure { why, is_restriction: false });
        }
        tokio::time::sleep(pause).await;
        (pause, tries) = (pause.mul_f64(PAUSE_FACTOR), tries + 1);
    }
}
