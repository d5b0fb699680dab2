//! The audit webhook backend.

use std::path::Path;
use std::time::Duration;

use bytes::Bytes;
use https::internal::call_within;

use crate::kubeconfig::{self, Connection, KubeconfigError};

const TIMEOUT: Duration = Duration::from_secs(30);

/// The webhook of `--audit-webhook-config-file`.
pub struct AuditWebhook(Connection);

impl AuditWebhook {
    /// The webhook of a kubeconfig.
    ///
    /// # Errors
    ///
    /// [`KubeconfigError`]
    pub fn read(path: &Path) -> Result<Self, KubeconfigError> {
        kubeconfig::read(path).map(Self)
    }

    /// Sends an `EventList`, once.
    ///
    /// # Errors
    ///
    /// A message, if the webhook did not accept the events.
    pub async fn send(&self, list: Bytes) -> Result<(), String> {
        let request = self.0.post(list);
        let client = self.0.client.clone();
        let sent = call_within(TIMEOUT, Box::pin(async move { client.send(&request).await })).await;
        let response = sent.map_err(|_| format!("no response within {TIMEOUT:?}"))?;
        match response.map_err(|error| error.to_string())?.status() {
            status if status.is_success() => Ok(()),
            status => Err(format!("the webhook responded with {status}")),
        }
    }
}
