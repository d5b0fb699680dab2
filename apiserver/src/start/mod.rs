//! From settings to a running server.
//!
//! `prepare` does all that can fail without a write, and may run a `trial` in memory. Then the store
//! is opened, `build` makes the server and its first objects, and it is `ready`.

mod build;
mod controller_manager;
pub(crate) mod load;
pub(crate) mod offline;
mod prepare;
mod ready;
pub(crate) mod test_server;
mod trial;

use std::sync::Arc;

use api::time::{Clock, SystemClock};
use auth::authenticate::TokenAuthenticator;
use storage::Backend;
use tokio::sync::watch;

use self::build::{Logs, administrator, build, populate, url};
use self::controller_manager::ControllerManager;
use self::load::ManifestError;
use self::prepare::{Prepared, aside, prepare};
pub use self::ready::Ready;
use crate::connections::{Shutdown, Workers, secure_serving};
use crate::data::encryption::{Encryption, Unreadable};
use crate::data::store::{self, Store};
use crate::identity::access::TokenKeys;
use crate::identity::pki::{self, Kubeconfig};
pub use crate::serving::server::Server;
use crate::settings::config::{Config, Settings};
use crate::telemetry::{audit::Audit, create_log::CreateLog, write_record::WriteRecord};

/// What a server is handed besides its flags.
pub(crate) struct Setup {
    pub(crate) clock: Arc<dyn Clock>,
    /// The threads for connections.
    pub(crate) workers: Workers,
    /// Bearer tokens besides those that flags configure.
    pub(crate) tokens: Option<Box<dyn TokenAuthenticator>>,
}

/// Why a server did not become ready.
#[derive(Debug, thiserror::Error)]
pub(crate) enum StartError {
    #[error(transparent)]
    Manifest(#[from] ManifestError),
    #[error("{0}")]
    Other(String),
}

impl From<store::Error> for StartError {
    fn from(error: store::Error) -> Self {
        Self::Other(error.to_string())
    }
}

impl From<pki::Error> for StartError {
    fn from(error: pki::Error) -> Self {
        Self::Other(error.to_string())
    }
}

impl From<String> for StartError {
    fn from(message: String) -> Self {
        Self::Other(message)
    }
}

/// Builds a server and starts everything but serving.
///
/// # Errors
///
/// A one-line message.
pub async fn start(config: &Config, shutdown: Shutdown) -> Result<Ready, String> {
    start_with_clock(config, shutdown, Arc::new(SystemClock)).await
}

/// Like [`start`], with another clock.
///
/// # Errors
///
/// A one-line message.
pub async fn start_with_clock(
    config: &Config,
    shutdown: Shutdown,
    clock: Arc<dyn Clock>,
) -> Result<Ready, String> {
    start_program(&config.clone().into(), shutdown, clock).await
}

/// Starts a server that has its process to itself.
pub(crate) async fn start_program(
    settings: &Settings,
    shutdown: Shutdown,
    clock: Arc<dyn Clock>,
) -> Result<Ready, String> {
    let workers = Workers::start().map_err(|error| format!("cannot start threads: {error}"))?;
    let workers = if settings.cluster_mode.is_some() { workers.only_for_many() } else { workers };
    let setup = Setup { clock, workers, tokens: None };
    start_with(settings, shutdown, setup).await.map_err(|error| error.to_string())
}

/// Whatever can fail for a flag, a file or a manifest comes before the first write.
pub(crate) async fn start_with(
    settings: &Settings,
    shutdown: Shutdown,
    setup: Setup,
) -> Result<Ready, StartError> {
    https::crypto::install_default();
    let (config, workers) = (&settings.config, setup.workers.clone());
    let prepared = Box::pin(prepare(settings, &shutdown, setup)).await?;
    let Prepared { mut parts, plan, listener, mut store, encryption, .. } = prepared;
    let (mut pki, mut authority, unsaved) = prepared.certificates;
    let (clock, address) = (Arc::clone(&parts.clock), parts.address);
    let now = clock.timestamp().unix_seconds();

    // The writes begin with the audit log's file, which is created after its policy is read.
    let webhook = settings.audit_webhook.as_ref();
    let audit = Audit::open_with(&config.audit, webhook, parts.counting.audit(), clock)?;
    let create_log = settings.create_log.as_deref().map(CreateLog::open);
    let create_log = create_log.transpose().map_err(|error| error.to_string())?;
    let write_record = settings.write_record.as_deref().map(WriteRecord::open);
    let write_record = write_record.transpose().map_err(|error| error.to_string())?;
    let raw = open_store(&mut store, &encryption, prepared.unreadable).await?;
    unsaved.save()?;
    let backend = encryption.wrap(&raw);
    if settings.cluster_mode.is_some() {
        store::withdraw_generated_ca(&*backend).await?;
    }
    if let Some(offered) = prepared.offered_keys {
        let stored = store::set_cluster_keys(&*backend, &offered).await?;
        if stored != offered {
            (pki, authority, _) = prepare::certificates(settings, now, Some(stored)).await?;
            secure_serving::replace(&listener, settings, &pki)?;
            parts.keys = TokenKeys::new(config, &pki)?;
        }
    }
    let logs = Logs { audit, create_log, write_record };
    let server = Box::pin(build(settings, parts, backend, logs)).await?;
    // The controllers of a start that fails must not go on writing.
    let stopping = server.stop.clone().drop_guard();
    let (reloaded_cas, cas) = watch::channel(secure_serving::trusted_cas(&pki));
    let authority = authority.map(Arc::new);
    let controllers = ControllerManager::new(&server, config, &pki, address.port(), false)
        .signing_with(authority.clone());
    let endpoints = Box::pin(populate(&server, settings, &pki, controllers, cas, &plan)).await?;
    let mut tokens = Vec::new();
    if settings.cluster_mode.is_none() {
        let token = server.keys.kubeconfig_token(config, &server.catalog.peek().stores, now)?;
        tokens.push((pki::SERVICE_ACCOUNT_CONTEXT, token));
    }
    let kubeconfig = pki.kubeconfig(url(address), tokens);
    if config.writes_kubeconfig {
        write_kubeconfig(&kubeconfig, &config.kubeconfig_out, &shutdown).await?;
    }
    let administrator = administrator(&pki)?;
    stopping.disarm();

    // Last, because it stops the replicas that lack the key.
    encryption.rewrite_unserved(&*raw).await;
    let url = url(address);
    let ready = Ready {
        server,
        listener,
        workers,
        shutdown,
        url,
        kubeconfig,
        authority,
        administrator,
        endpoints,
    };
    ready::follow_changes(&ready, &raw, encryption, pki, reloaded_cas);
    Ok(ready)
}

/// Opens or creates the store, and sets aside what no key decrypts.
async fn open_store(
    store: &mut Store,
    encryption: &Encryption,
    unreadable: Option<Unreadable>,
) -> Result<Arc<dyn Backend>, StartError> {
    let raw = store.open().await?;
    // Another server may have created the store since it was looked for.
    let unreadable = match unreadable {
        Some(unreadable) => unreadable,
        None => encryption.check(&*raw).await?,
    };
    unreadable.set_aside(&*raw).await?;
    // Before the manifests, which may bring their CRD back.
    encryption.restore_leftovers(&*raw).await;
    Ok(raw)
}

/// A pipe takes it only when it has a reader, and a signal must end that wait.
async fn write_kubeconfig(
    kubeconfig: &Kubeconfig,
    path: &std::path::Path,
    shutdown: &Shutdown,
) -> Result<(), StartError> {
    if !crate::system::os::is_pipe(path) {
        return Ok(kubeconfig.write(path)?);
    }
    let (kubeconfig, pipe) = (kubeconfig.clone(), path.to_owned());
    let writing = aside(move || kubeconfig.write(&pipe).map_err(|error| error.to_string()));
    let unread = || format!("stopped before --kubeconfig-out {} was read", path.display());
    Ok(shutdown.initiated.run_until_cancelled(writing).await.ok_or_else(unread)??)
}
