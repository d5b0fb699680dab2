//! The startup steps that detect an invalid flag, file or manifest. They write nothing, except that
//! under envtest they may create the store in the etcd stub's directory.
//!
//! A new file that a start reads belongs in `ConfigFiles::read`, so that `kind-config` checks it too.

use std::net::SocketAddr;
use std::sync::Arc;

use admission::dynamic::WebhookCredentials;
use delegation::aggregation::Aggregator;
use registry::resources::Resources;
use settings::{checks, config::Settings, files};
use system::shutdown::Shutdown;

use super::build::ServerParts;
use super::load::LoadPlan;
use super::{ServerSetup, StartError, trial};
use crate::connections::{TlsListener, secure_serving};
use crate::data::cluster_keys;
use crate::data::encryption::{StoreEncryption, UndecryptableObjects};
use crate::data::store::LazyStore;
use crate::identity::access::{AccessFiles, TokenKeys};
use crate::identity::pki::{self, Authority, ClusterKeys, Kubeconfig, Pki, UnsavedFiles};
use crate::telemetry::{create_log::CreateLog, metrics::Counting, write_record::WriteRecord};

/// Everything that startup reads and validates before its first write.
pub(super) struct PreparedStart {
    pub(super) parts: ServerParts,
    pub(super) plan: Arc<LoadPlan>,
    pub(super) listener: TlsListener,
    pub(super) store: LazyStore,
    pub(super) encryption: Arc<StoreEncryption>,
    /// The objects of deleted CRDs that cannot be decrypted. `None` if there is no store yet.
    pub(super) unreadable: Option<UndecryptableObjects>,
    pub(super) certificates: ServerCertificates,
    /// The CA and token key that this replica proposes if etcd has none yet. Another replica may
    /// store its own keys first.
    pub(super) offered_keys: Option<ClusterKeys>,
}

/// The contents of the configuration files given by flags. Certificates, the etcd client's files
/// and the audit policy are read elsewhere.
pub(super) struct ConfigFiles {
    pub(super) admission: admission::Config,
    pub(super) restrictions: admission::Restrictions,
    pub(super) credentials: WebhookCredentials,
    pub(super) plan: LoadPlan,
    pub(super) encryption: Arc<StoreEncryption>,
    pub(super) access: AccessFiles,
    pub(super) aggregator: Aggregator,
}

impl ConfigFiles {
    /// Reads and validates the files, without writes or network calls.
    pub(super) fn read(settings: &Settings) -> Result<Self, StartError> {
        files::admission::check_plugins(&settings.admission.options).map_err(StartError::flag)?;
        let (admission, restrictions, credentials) =
            files::admission::complete(settings).map_err(StartError::file)?;
        let plan = LoadPlan::read(&settings.storage.load)?;
        let encryption = StoreEncryption::from_flags(settings.storage.encryption.as_ref())
            .map_err(StartError::file)?;
        let access = AccessFiles::read(settings)?;
        let aggregator =
            files::outgoing::aggregator(&settings.aggregation).map_err(StartError::file)?;
        if let Some(Err(why)) = settings.kubelet.as_ref().map(files::outgoing::kubelet) {
            if settings.cluster_mode.is_some() {
                return Err(StartError::file(why));
            }
            // Only warn: earlier versions of this server did not read the kubelet client's files,
            // and a configuration that worked then must still start.
            tracing::warn!("no kubelet can be reached: {why}");
        }
        Ok(Self { admission, restrictions, credentials, plan, encryption, access, aggregator })
    }
}

/// Checks the flags, reads the files and an existing store, and binds the port.
pub(super) async fn prepare(
    settings: &Settings,
    shutdown: &Shutdown,
    setup: ServerSetup,
) -> Result<PreparedStart, StartError> {
    checks::check_flags(settings).map_err(StartError::flag)?;
    let strict_transport_security =
        checks::strict_transport_security(settings).map_err(StartError::flag)?;
    check_log_files(settings)?;

    // Building the type tables is slow, so do it in parallel with reading the files and the store.
    let features = settings.features;
    let runtime_config = settings.generic.runtime_config.clone();
    let resources = on_another_thread(move || Resources::built_in(features, &runtime_config));
    let ConfigFiles { admission, restrictions, credentials, plan, encryption, access, aggregator } =
        ConfigFiles::read(settings)?;
    let plan = Arc::new(plan);

    let is_real_cluster = settings.cluster_mode.is_some();
    let store = LazyStore::open_if_exists(settings, setup.kept.memory)
        .await
        .map_err(|error| error.with_etcd_hint(settings))?;
    let mut unreadable = None;
    let mut stored_keys = None;
    if let Some(raw) = store.existing() {
        unreadable = Some(encryption.check(&**raw).await.map_err(StartError::store)?);
        stored_keys = cluster_keys::read(&*encryption.wrap(raw)).await?;
    }

    // Standalone replicas keep their generated keys in etcd. In cluster mode the keys come from
    // flags.
    let mut offered_keys = None;
    if settings.storage.etcd().is_some() && !is_real_cluster && stored_keys.is_none() {
        offered_keys =
            Some(ClusterKeys::load_or_generate(settings).map_err(StartError::certificate)?);
    }
    let now = setup.clock.timestamp().unix_seconds();
    let shared_keys = stored_keys.or(offered_keys.clone()).or(setup.kept.keys);
    let certificates = ServerCertificates::prepare(settings, now, shared_keys).await?;
    let keys = TokenKeys::new(settings, &certificates.pki).map_err(StartError::certificate)?;
    let (listener, address) = listen(settings, &certificates.pki)?;
    certificates.unsaved.check().map_err(StartError::certificate)?;
    if settings.output.writes_kubeconfig {
        Kubeconfig::check(&settings.output.kubeconfig_out).map_err(StartError::file)?;
    }

    let resources = resources.await?;
    for warning in settings.generic.runtime_config.warnings(&resources) {
        tracing::warn!("{warning}");
    }
    let parts = ServerParts {
        resources,
        keys,
        access,
        tokens: setup.tokens,
        admission,
        restrictions,
        credentials: Arc::new(credentials),
        aggregator,
        counting: Counting::of(features.release()),
        clock: setup.clock,
        address,
        strict_transport_security,
        runtimes: setup.workers.handles().cloned().collect(),
        shutdown: shutdown.clone(),
    };

    // A dry run of startup is needed only if failing halfway would leave data on disk or in etcd.
    let would_leave_data =
        store.is_durable() || !certificates.unsaved.is_empty() || writes_logs(settings);
    if would_leave_data && trial::is_needed(settings) {
        let copy = trial::copy(store.existing(), &*encryption).await?;
        trial::run(settings, &parts, &certificates.pki, copy, &plan).await?;
    }
    Ok(PreparedStart {
        parts,
        plan,
        listener,
        store,
        encryption,
        unreadable,
        certificates,
        offered_keys,
    })
}

/// Checks that the files of `--log-creates` and `--record-writes` can be created later.
fn check_log_files(settings: &Settings) -> Result<(), StartError> {
    if let Some(path) = &settings.output.create_log {
        CreateLog::check(path).map_err(StartError::file)?;
    }
    if let Some(directory) = &settings.output.write_record {
        WriteRecord::check(directory).map_err(StartError::file)?;
    }
    Ok(())
}

fn writes_logs(settings: &Settings) -> bool {
    settings.audit.log.is_some()
        || settings.output.create_log.is_some()
        || settings.output.write_record.is_some()
}

/// Binds `--bind-address` and `--secure-port`. For port 0, the returned address has the actual
/// port.
fn listen(settings: &Settings, pki: &Pki) -> Result<(TlsListener, SocketAddr), StartError> {
    let tls = secure_serving::tls(settings, pki).map_err(StartError::certificate)?;
    let address = SocketAddr::new(settings.serving.bind_address, settings.serving.secure_port);
    let failed = |cause| StartError::Listen { address, cause };
    let listener =
        TlsListener::bind(address, tls).map_err(failed)?.with_bounds(settings.serving.connections);
    let bound = listener.local_address().map_err(failed)?;
    Ok((listener, bound))
}

/// The server's certificates and keys.
pub(super) struct ServerCertificates {
    pub(super) pki: Pki,
    /// The generated CA, or `None` in cluster mode.
    pub(super) authority: Option<Arc<Authority>>,
    /// The generated files. They are saved only after the startup checks have passed.
    pub(super) unsaved: UnsavedFiles,
}

impl ServerCertificates {
    /// Reads the certificates. In standalone mode, missing certificates are generated in memory.
    /// `shared` holds the keys that all replicas on one etcd use, or that outlast a restart.
    pub(super) async fn prepare(
        settings: &Settings,
        now: i64,
        shared: Option<ClusterKeys>,
    ) -> Result<Self, StartError> {
        if settings.cluster_mode.is_some() {
            if shared.is_some() {
                tracing::warn!(
                    "the store was used outside a real cluster: its generated keys are not used here, \
                     and its ClusterRoleBindings apiserver:* grant nothing unless you have edited them"
                );
            }
            let pki = Pki::from_configured_files(settings).map_err(StartError::certificate)?;
            return Ok(Self { pki, authority: None, unsaved: UnsavedFiles::default() });
        }

        let settings = settings.clone();
        // Scripts for kube-apiserver read the certificates in `--cert-dir`. But the keys beside a
        // sled store are that store's, and must stay.
        let saves_shared =
            settings.has_found_real_etcd() && !crate::data::store::has_sled_store(&settings);
        let mut hosts = settings.serving.server_names.clone();
        let prepared = on_another_thread(move || {
            hosts.extend(pki::hostname());
            let hosts: Vec<_> = hosts.iter().map(String::as_str).collect();
            Pki::prepare(&settings, &hosts, now, shared, saves_shared)
        });
        let (pki, authority, unsaved) = prepared.await?.map_err(StartError::certificate)?;
        Ok(Self { pki, authority: Some(Arc::new(authority)), unsaved })
    }
}

/// Runs blocking work on another thread. It begins at once, before the result is awaited.
pub(super) fn on_another_thread<T: Send + 'static>(
    work: impl FnOnce() -> T + Send + 'static,
) -> impl Future<Output = Result<T, StartError>> {
    let begun = tokio::task::spawn_blocking(work);
    async { begun.await.map_err(|_panic| StartError::Panicked) }
}
