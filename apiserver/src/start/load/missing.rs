//! Keeps a test from beginning while a stored webhook or an authorizer holds up one of its manifests.

use std::time::Duration;

use tokio::sync::watch;
use tokio::time::timeout;

use super::{ManifestError, ManifestFault};

const WAIT_MAX: Duration = Duration::from_secs(10);

/// The first manifest that is not applied, and why. Clones share it.
#[derive(Clone, Default)]
pub(crate) struct MissingManifest(watch::Sender<Option<ManifestError>>);

impl MissingManifest {
    pub(super) fn set(&self, first: Option<ManifestError>) {
        self.0.send_replace(first);
    }

    pub(crate) fn is_none(&self) -> bool {
        self.0.borrow().is_none()
    }

    /// Waits for as long as it takes until all manifests are applied.
    pub(crate) async fn applied(&self) {
        drop(self.0.subscribe().wait_for(Option::is_none).await);
    }

    /// Waits a limited time for all manifests to be applied.
    pub(crate) async fn wait(&self) -> Result<(), ManifestError> {
        let _in_time = timeout(WAIT_MAX, self.applied()).await;
        let first = self.0.borrow().clone();
        let Some(ManifestError { location, cause }) = first else { return Ok(()) };
        Err(location.error(ManifestFault::NotReady(format!(
            "not applied within {WAIT_MAX:?}: {cause}. If a webhook is down, start it first. \
             Otherwise start without this manifest, and change the webhook, policy or role that holds it up"
        ))))
    }
}
