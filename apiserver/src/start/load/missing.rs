//! Keeps a test from beginning while a stored webhook holds up one of its manifests.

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

    /// Waits a limited time for all manifests to be applied.
    pub(crate) async fn wait(&self) -> Result<(), ManifestError> {
        let mut changes = self.0.subscribe();
        drop(timeout(WAIT_MAX, changes.wait_for(Option::is_none)).await);
        let first = self.0.borrow().clone();
        let Some(ManifestError { location, cause }) = first else { return Ok(()) };
        Err(location.error(ManifestFault::NotReady(format!(
            "not applied within {WAIT_MAX:?}: {cause}. If a stored webhook is down, start it first, \
             or start without this manifest and remove the webhook"
        ))))
    }
}
