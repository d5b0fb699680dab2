//! Lets a migration ask whether the server encrypts as its configuration file says. A server that
//! reloads the file does so first, instead of at its next interval.

use tokio::sync::{mpsc, oneshot};

/// Whether the keys in use are those of the configuration file.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum KeyState {
    /// They are, as far as the server can tell.
    Current,
    /// The automatic reload has failed.
    NotReloaded,
    /// The file has changed, and is loaded only at the start.
    NeedsRestart,
}

/// The storage key of any object of the migrated resource, and where to send the answer.
type Request = (String, oneshot::Sender<KeyState>);

/// Asks the server to read its encryption configuration again.
#[derive(Clone)]
pub struct KeyReloader(mpsc::Sender<Request>);

/// The server's end of a [`KeyReloader`].
pub struct KeyReloadRequests(mpsc::Receiver<Request>);

impl KeyReloader {
    /// Returns both ends.
    #[must_use]
    pub fn channel() -> (Self, KeyReloadRequests) {
        let (sender, receiver) = mpsc::channel(1);
        (Self(sender), KeyReloadRequests(receiver))
    }

    /// The state of the keys for `storage_key`, by a read of the file that began after this call.
    pub(super) async fn reload(&self, storage_key: String) -> KeyState {
        let (reply, replied) = oneshot::channel();
        // If the request is not sent, it is dropped together with `reply`.
        drop(self.0.send((storage_key, reply)).await);
        replied.await.unwrap_or(KeyState::NotReloaded)
    }
}

impl KeyReloadRequests {
    /// Calls `reload` with the storage key of each request.
    pub async fn answer_with<F>(mut self, reload: impl Fn(String) -> F)
    where
        F: Future<Output = KeyState>,
    {
        while let Some((storage_key, reply)) = self.0.recv().await {
            let _unless_cancelled = reply.send(reload(storage_key).await);
        }
    }
}
