//! A server that has started: it serves until it is told to stop.

use std::sync::Arc;
use std::time::Duration;

use controllers::system_objects::TrustedCas;
use storage::Backend;
use tokio::sync::watch;

use super::build::loader;
use super::load::{Loader, ManifestError, Plan};
use crate::connections::{ConnectionInfo, Listener, Shutdown, Workers, secure_serving};
use crate::data::encryption::Encryption;
use crate::identity::pki::{self, Kubeconfig, Pki};
use crate::serving::{filters::Service, server::Server};
use crate::settings::config::ManifestSource;

/// How long the audit log may take to write its last events.
const AUDIT_CLOSE_MAX: Duration = Duration::from_secs(5);

/// A server that is ready to serve.
pub struct Ready {
    pub(crate) server: Arc<Server>,
    pub(super) listener: Listener,
    pub(super) workers: Workers,
    pub(super) shutdown: Shutdown,
    /// Where it can be reached.
    pub url: String,
    pub(crate) kubeconfig: Kubeconfig,
    /// The generated CA; a real cluster has none.
    pub(crate) authority: Option<Arc<pki::Authority>>,
    pub(super) administrator: Arc<ConnectionInfo>,
}

impl Ready {
    /// Applies more manifests. Unlike `--load`, it does not wait for controllers to react to them.
    pub(crate) async fn load(&self, sources: &[ManifestSource]) -> Result<(), ManifestError> {
        let (plan, server) = (Plan::read(sources)?, &self.server);
        let loader = loader(server, &server.settings.config, Arc::clone(&self.administrator));
        let loader = Loader { is_starting: false, ..loader };
        loader.apply(&plan.foundations).await?;
        loader.apply(&plan.objects).await
    }

    /// Serves until `stop`, then closes all connections at once. The audit log is still flushed.
    pub(crate) async fn run_until(self, stop: impl Future<Output = ()>) {
        let (audit, shutdown) = (self.server.audit.clone(), self.shutdown.clone());
        let stopping = async {
            stop.await;
            shutdown.immediate.cancel();
            shutdown.initiated.cancel();
        };
        tokio::join!(self.run(), stopping);
        if let Some(audit) = audit {
            let _in_time = tokio::time::timeout(AUDIT_CLOSE_MAX, audit.close()).await;
        }
    }

    /// Serves until the server is told to stop.
    pub async fn run(self) {
        let Self { server, listener, workers, shutdown, .. } = self;
        let (service, leading) = (Service(Arc::clone(&server)), Arc::clone(&server));
        tokio::spawn(async move { leading.draining.lead().await });
        // The workers outlive the audit log, because aborted streams still write events to it.
        listener.with_workers(workers.clone()).run(service, shutdown.clone()).await;
        for warning in server.watch_lag.iter().flat_map(|lag| lag.warnings()) {
            tracing::warn!("{warning}");
        }
        if let Some(record) = &server.write_record {
            record.close().await;
        }
        if let Some(audit) = &server.audit {
            let closed = tokio::time::timeout(AUDIT_CLOSE_MAX, audit.close());
            // A second signal skips the wait.
            let _in_time = shutdown.immediate.run_until_cancelled(closed).await;
        }
    }
}

/// Starts the tasks that follow the store, and reload encryption keys and certificates.
pub(super) fn follow_changes(
    Ready { server, listener, shutdown, .. }: &Ready,
    raw: &Arc<dyn Backend>,
    encryption: Arc<Encryption>,
    pki: Pki,
    cas: watch::Sender<TrustedCas>,
) {
    let followed = server.served().stores.find("", "namespaces").map(Arc::downgrade);
    let followed = followed.unwrap_or_default();
    server.health.following.observe(raw, &server.backend, followed.clone());
    let reloading = encryption.keep_reloading(Arc::downgrade(raw), followed);
    tokio::spawn(shutdown.graceful.clone().run_until_cancelled_owned(reloading));
    let reloading =
        secure_serving::keep_reloading(server.settings.clone(), pki, listener.reloader(), cas);
    tokio::spawn(shutdown.graceful.clone().run_until_cancelled_owned(reloading));
}
