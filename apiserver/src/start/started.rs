//! The last phase of startup, which can run while the server is already serving requests.

use std::sync::Arc;
use std::time::Duration;

use settings::config::ManifestSource;
use storage::Backend;

use super::StartError;
use super::load::{LoadPlan, ManifestError, ManifestLoader, PendingManifestLoader};
use crate::connections::ConnectionInfo;
use crate::data::encryption::StoreEncryption;
use crate::identity::pki::{Authority, Kubeconfig};
use crate::serving::server::Server;

/// The handle with which the caller finishes startup, while [`super::Ready`] serves requests.
pub(crate) struct StartedServer {
    pub(crate) server: Arc<Server>,
    pub(crate) kubeconfig: Kubeconfig,
    /// The generated CA, or `None` in cluster mode.
    pub(crate) authority: Option<Arc<Authority>>,
    pub(super) administrator: Arc<ConnectionInfo>,
    /// Applies the remaining manifests. `None` once startup is complete.
    pub(super) reloader: Option<PendingManifestLoader>,
    pub(super) encryption: Arc<StoreEncryption>,
    pub(super) raw: Arc<dyn Backend>,
}

impl StartedServer {
    /// Applies the remaining manifests, which makes the server ready. Blocked manifests are retried
    /// until there has been no progress for `limit`. A failure stops the controllers.
    pub(crate) async fn complete(&mut self, limit: Duration) -> Result<(), StartError> {
        let Some(reloader) = self.reloader.take() else { return Ok(()) };
        Box::pin(reloader.run(limit)).await.inspect_err(|_| self.server.stop.cancel())?;
        // Re-encrypt the values that cannot be updated through the API, such as the server's
        // private keys. This breaks replicas that lack the new encryption key, so do it only once
        // startup can no longer fail.
        self.encryption.reencrypt_internal_values(&*self.raw).await;
        self.server.health.set_lacks_manifests(false);
        Ok(())
    }

    /// Applies more manifests. Unlike `--load`, it does not wait for controllers to react to them,
    /// except that a pod waits for the `default` service account of its namespace.
    pub(crate) async fn load(&self, sources: &[ManifestSource]) -> Result<(), ManifestError> {
        let plan = LoadPlan::read(sources)?;
        let loader = ManifestLoader::new(&self.server, Arc::clone(&self.administrator));
        let loader = ManifestLoader { is_starting: false, ..loader };
        loader.apply(&plan.foundations).await?;
        loader.apply(&plan.objects).await
    }
}
