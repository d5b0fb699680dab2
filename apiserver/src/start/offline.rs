//! Runs the cluster mode startup checks that need neither etcd nor a socket. The `kind-config`
//! command uses them.

use std::net::{Ipv4Addr, SocketAddr};
use std::sync::Arc;

use api::time::{Clock, SystemClock};
use registry::resources::Resources;
use settings::config::Settings;
use settings::files::outgoing;
use storage::memory::Memory;
use system::shutdown::Shutdown;

use super::build::ServerParts;
use super::prepare::ConfigFiles;
use super::{StartError, trial};
use crate::connections::secure_serving;
use crate::identity::access::TokenKeys;
use crate::identity::pki::Pki;
use crate::telemetry::{audit::Audit, metrics::Counting};

/// Checks the files that startup in cluster mode would read, without writes or network calls. With
/// `applies_manifests`, the `--load` manifests are also applied to an empty store in memory.
pub(crate) fn check_files(settings: Settings, applies_manifests: bool) -> Result<(), StartError> {
    https::crypto::install_default();
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build();
    let runtime = runtime.map_err(StartError::Threads)?;
    runtime.block_on(Box::pin(check(settings, applies_manifests)))
}

/// The steps of [`check_files`]. They read the same files as startup, but create no audit log.
async fn check(mut settings: Settings, applies_manifests: bool) -> Result<(), StartError> {
    settings.audit.log = None;
    // The check does not listen, so it can use loopback instead of the configured address.
    settings.serving.bind_address = Ipv4Addr::LOCALHOST.into();

    let files = ConfigFiles::read(&settings)?;
    if let Some(flags) = settings.storage.etcd() {
        outgoing::etcd(flags).map_err(StartError::file)?;
    }
    let pki = Pki::from_configured_files(&settings).map_err(StartError::certificate)?;
    let keys = TokenKeys::new(&settings, &pki).map_err(StartError::certificate)?;
    secure_serving::tls(&settings, &pki).map_err(StartError::certificate)?;

    let clock: Arc<dyn Clock> = Arc::new(SystemClock);
    let counting = Counting::of(settings.features.release());
    Audit::open(&settings.audit, settings.features, counting.audit(), Arc::clone(&clock))
        .map_err(StartError::file)?;

    if !applies_manifests || !trial::is_needed(&settings) {
        return Ok(());
    }

    let parts = ServerParts {
        resources: Resources::built_in(settings.features, &settings.generic.runtime_config),
        keys,
        access: files.access,
        tokens: None,
        admission: files.admission,
        restrictions: files.restrictions,
        credentials: Arc::new(files.credentials),
        aggregator: files.aggregator,
        counting,
        clock,
        address: SocketAddr::new(settings.serving.bind_address, settings.serving.secure_port),
        strict_transport_security: None,
        runtimes: Vec::new(),
        shutdown: Shutdown::default(),
    };
    let plan = Arc::new(files.plan.without_conversion_webhooks());
    trial::run(&settings, &parts, &pki, Memory::default(), &plan).await
}
