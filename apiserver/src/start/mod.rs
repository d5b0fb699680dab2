//! The composition root: the only place that builds everything.

pub(crate) mod controller_manager;
pub(crate) mod load;
pub(crate) mod test_server;
mod trial;

use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use api::time::{Clock, SystemClock};
use auth::authenticate::TokenAuthenticator;
use delegation::aggregation::Aggregator;
use features::Gate;
use storage::Backend;
use tokio::runtime::Handle;
use tokio::sync::watch;
use validation::flowcontrol::Gates;

use self::controller_manager::ControllerManager;
use self::load::{Loader, ManifestError, Plan};
use crate::connections::secure_serving;
use crate::connections::{ConnectionInfo, Listener, Shutdown, Workers};
use crate::data::encryption::{Encryption, Unreadable};
use crate::data::migration;
use crate::data::store;
use crate::data::store::Store;
use crate::identity::access::{Access, AccessFiles, TokenKeys};
use crate::identity::pki::{self, ClusterKeys, Kubeconfig, Pki};
use crate::serving::draining::Draining;
use crate::serving::filters::Service;
use crate::serving::flow_control::FlowControl;
use crate::serving::health::Health;
use crate::serving::nonresource::{AboutServer, build_info};
use crate::serving::watch_lag::WatchLag;
use crate::settings::checks;
use crate::settings::config::{Config, ManifestSource, Settings};
use crate::settings::files;
use crate::settings::files::outgoing;
use crate::telemetry::audit::Audit;
use crate::telemetry::create_log::CreateLog;
use crate::telemetry::metrics::{About, Counting};
use crate::telemetry::object_counts::ObjectCounts;
use admission::QuotaLocks;
use admission::dynamic::WebhookCredentials;
use controllers::system_objects::TrustedCas;
use registry::Registry;
use registry::catalog::Catalog;
use registry::hooks::Hooks;
use registry::hooks::services::ServiceNetwork;
use registry::resources::Resources;

pub use crate::serving::server::Server;

/// How long the audit log may take to write its last events.
const AUDIT_CLOSE_MAX: Duration = Duration::from_secs(5);
/// A server that is ready to serve.
pub struct Ready {
    pub(crate) server: Arc<Server>,
    listener: Listener,
    workers: Workers,
    shutdown: Shutdown,
    /// Where it can be reached.
    pub url: String,
    pub(crate) kubeconfig: Kubeconfig,
    pub(crate) authority: Arc<pki::Authority>,
    administrator: Arc<ConnectionInfo>,
}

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
    let setup = Setup { clock, workers, tokens: None };
    start_with(settings, shutdown, setup).await.map_err(|error| error.to_string())
}

/// Whatever can fail for a flag, a file or a manifest comes before the first write.
pub(crate) async fn start_with(
    settings: &Settings,
    shutdown: Shutdown,
    setup: Setup,
) -> Result<Ready, StartError> {
    let config = &settings.config;
    let Setup { clock, workers, tokens } = setup;
    https::crypto::install_default();
    checks::check_without_effect(settings)?;
    checks::check_gates(config)?;
    let strict_transport_security = checks::strict_transport_security(settings)?;
    checks::check_jwks_uri(settings)?;
    let (admission, restrictions, credentials) = files::admission::complete(settings)?;
    let plan = Arc::new(Plan::read(&config.load)?);
    let encryption = Encryption::configured(settings.encryption.as_ref())?;
    let create_log = settings.create_log.as_deref();
    create_log.map(CreateLog::check).transpose().map_err(|error| error.to_string())?;
    let now = clock.timestamp().unix_seconds();
    // The type tables are built meanwhile.
    let (features, runtime_config) = (config.features(), config.runtime_config.clone());
    let resources = aside(move || Ok(Resources::for_features(features, &runtime_config)));
    let access = AccessFiles::read(config)?;
    let aggregator =
        outgoing::aggregator(&config.aggregation).map_err(|error| error.to_string())?;
    let mut store = Store::find(config).await?;
    let (mut unreadable, mut stored_keys) = (None, None);
    if let Some(raw) = store.existing() {
        unreadable = Some(encryption.check(&**raw).await?);
        stored_keys = store::cluster_keys(&*encryption.wrap(raw)).await?;
    }
    let offers_keys = stored_keys.is_none() && config.etcd.is_some();
    let offered_keys = offers_keys.then(|| ClusterKeys::offer(config)).transpose()?;
    let (mut pki, mut authority, unsaved) =
        prepare_pki(settings, now, stored_keys.or(offered_keys.clone())).await?;
    let mut keys = TokenKeys::new(config, &pki)?;
    let listener = secure_serving::listen(settings, &pki)?;
    let address = listener.local_address().map_err(|error| error.to_string())?;
    unsaved.check()?;
    if config.writes_kubeconfig {
        Kubeconfig::check(&config.kubeconfig_out)?;
    }
    let resources = resources.await?;
    config.runtime_config.warnings(&resources).iter().for_each(|text| tracing::warn!("{text}"));
    let parts = Parts {
        resources,
        access,
        tokens,
        admission,
        restrictions,
        credentials,
        aggregator,
        counting: Counting::of(features.release()),
        clock: Arc::clone(&clock),
        address,
        strict_transport_security,
        runtimes: workers.handles().cloned().collect(),
        shutdown: shutdown.clone(),
    };
    let writes_logs = config.audit.log.is_some() || create_log.is_some();
    let leaves_traces = store.is_durable() || !unsaved.is_empty() || writes_logs;
    if leaves_traces && trial::is_needed(config) {
        let copy = trial::copy(store.existing(), &*encryption).await?;
        trial::run(settings, &parts, &pki, copy, &plan).await?;
    }

    // The writes begin with the audit log's file, which is created after its policy is read.
    let webhook = settings.audit_webhook.as_ref();
    let audit = Audit::open_with(&config.audit, webhook, parts.counting.audit(), clock)?;
    let create_log =
        create_log.map(CreateLog::open).transpose().map_err(|error| error.to_string())?;
    let raw = open_store(&mut store, &encryption, unreadable).await?;
    unsaved.save()?;
    let backend = encryption.wrap(&raw);
    if let Some(offered) = offered_keys {
        let stored = store::set_cluster_keys(&*backend, &offered).await?;
        if stored != offered {
            (pki, authority, _) = prepare_pki(settings, now, Some(stored)).await?;
            secure_serving::replace(&listener, settings, &pki)?;
            keys = TokenKeys::new(config, &pki)?;
        }
    }
    let server =
        Box::pin(build(settings, parts, keys, backend, Logs { audit, create_log })).await?;
    // The controllers of a start that fails must not go on writing.
    let stopping = server.stop.clone().drop_guard();
    let (reloaded_cas, cas) = watch::channel(secure_serving::trusted_cas(&pki));
    let authority = Arc::new(authority);
    let controllers = ControllerManager::new(&server, config, &pki, address.port(), false)
        .signing_with(Arc::clone(&authority));
    Box::pin(populate(&server, settings, &pki, controllers, cas, &plan)).await?;
    let token = server.keys.kubeconfig_token(config, &server.catalog.peek().stores, now)?;
    let kubeconfig = pki.kubeconfig(url(address), vec![(pki::SERVICE_ACCOUNT_CONTEXT, token)]);
    if config.writes_kubeconfig {
        write_kubeconfig(&kubeconfig, &config.kubeconfig_out, &shutdown).await?;
    }
    let administrator = administrator(&pki)?;
    stopping.disarm();

    // Last, because it stops the replicas that lack the key.
    encryption.rewrite_unserved(&*raw).await;
    let url = url(address);
    let ready =
        Ready { server, listener, workers, shutdown, url, kubeconfig, authority, administrator };
    follow_changes(&ready, &raw, encryption, pki, reloaded_cas);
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

/// Starts the tasks that follow the store, and reload encryption keys and certificates.
fn follow_changes(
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

async fn prepare_pki(
    settings: &Settings,
    now: i64,
    shared: Option<ClusterKeys>,
) -> Result<(Pki, pki::Authority, pki::Unsaved), String> {
    let (config, mut hosts) = (settings.config.clone(), settings.server_names.clone());
    aside(move || {
        hosts.extend(pki::hostname());
        let hosts: Vec<_> = hosts.iter().map(String::as_str).collect();
        Pki::prepare_with(&config, &hosts, now, shared).map_err(|error| error.to_string())
    })
    .await
}

fn url(address: SocketAddr) -> String {
    format!("https://{}", pki::reachable(address))
}

/// What a server is built from, besides its keys and what it writes to.
struct Parts {
    resources: Resources,
    access: AccessFiles,
    tokens: Option<Box<dyn TokenAuthenticator>>,
    admission: admission::Config,
    restrictions: admission::Restrictions,
    credentials: WebhookCredentials,
    aggregator: Aggregator,
    counting: Counting,
    clock: Arc<dyn Clock>,
    address: SocketAddr,
    strict_transport_security: Option<http::HeaderValue>,
    /// Those besides the present one.
    runtimes: Vec<Handle>,
    shutdown: Shutdown,
}

/// The files that requests are recorded in.
#[derive(Default)]
struct Logs {
    audit: Option<Arc<Audit>>,
    create_log: Option<CreateLog>,
}

/// Notes the start in the store, and builds a server on it. It reads no file: a trial calls it too.
async fn build(
    settings: &Settings,
    parts: Parts,
    keys: TokenKeys,
    backend: Arc<dyn Backend>,
    Logs { audit, create_log }: Logs,
) -> Result<Arc<Server>, StartError> {
    let Parts { resources, admission, restrictions, counting, clock, address, shutdown, .. } =
        parts;
    let (config, features) = (&settings.config, settings.config.features());
    let now = clock.timestamp().unix_seconds();
    let about_server = AboutServer::new(&keys, &url(address), pki::reachable(address))
        .with_keys_at(settings.jwks_uri.as_deref());
    let is_new = store::note_installation(&*backend, now, features.release()).await?;
    let has_other_releases = store::note_release(&*backend, features.release()).await;
    let simulates = config.controllers.simulates();
    let was_simulated =
        store::note_simulation(&*backend, simulates).await.map_err(|error| error.to_string())?;
    let catalog = Catalog::open(&backend, resources, about_server).await;
    let catalog = catalog
        .map_err(|error| error.to_string())?
        .with_simulation(simulates)
        .with_simulated_store(was_simulated)
        .with_other_releases(has_other_releases || (!is_new && features.changes_fields()));
    let aggregator = Arc::new(parts.aggregator);
    let discovery = outgoing::AggregatedDiscovery(Arc::clone(&aggregator));
    let catalog = registry::internal::serving::with_discovery(catalog, Arc::new(discovery));
    let (catalog, faults) = with_faults(catalog, config, &clock).await?;
    let object_counts = Arc::new(ObjectCounts::new(&catalog, config.count_objects_period));
    let flow_control =
        FlowControl::new(config, Arc::clone(&object_counts) as _, &counting, &*clock);
    let (in_flight, controller) = (flow_control.in_flight(), flow_control.controller());
    let rehearsal = faults.map(|faults| Arc::new(faults.with(controller.cloned())));
    let metrics =
        counting.into_metrics(about(config, now), Arc::clone(in_flight), controller.cloned());
    let metrics = Arc::new(metrics.started_at(clock.now()));
    let mut access =
        Access::with(parts.access, config, &keys, &catalog, &Arc::new(metrics.tokens()));
    access.authenticator.tokens.extend(parts.tokens);
    let dynamic = admission::internal::observed(parts.credentials, metrics.admission());
    let quota_locks =
        QuotaLocks::new(config.controllers.has(controllers::Controller::ResourceQuota));
    let services = ServiceNetwork::new(config.service_networks.clone(), config.service_node_ports);
    let gates = Gates { declarative_beta: features.enforces_beta_tags() };
    let registry = Registry {
        catalog: Arc::clone(&catalog),
        clock: Arc::clone(&clock),
        authorizer: Arc::clone(&access.chain),
        gates,
        validation_observer: Arc::new(metrics.validation_observer()),
        admission: admission::restricted_chain(&admission, &restrictions, &dynamic, &quota_locks),
        hooks: Hooks::built_in(services.clone(), access.rbac.is_some())
            .with_pod_deletion_pause(settings.pod_deletion_pause),
    };
    Ok(Arc::new(Server {
        runtimes: parts.runtimes.into_iter().chain([Handle::current()]).collect(),
        registry: Arc::new(registry),
        watch_lag: WatchLag::start(&settings.watch_lag, &catalog, &shutdown.graceful),
        create_log,
        admission,
        dynamic,
        services,
        quota_locks,
        access,
        catalog,
        flow_control,
        object_counts,
        keys,
        clock: Arc::clone(&clock),
        gates,
        request_timeout: config.request_timeout,
        min_request_timeout: config.min_request_timeout,
        health: Health::new(config.priority_and_fairness),
        audit,
        draining: Draining::new(config.shutdown, config.request_timeout, shutdown.clone()),
        goaway_chance: config.goaway_chance,
        rules_observer: metrics.validation_observer(),
        metrics,
        stop: shutdown.refusing.child_token(),
        rehearsal,
        aggregator,
        backend,
        strict_transport_security: parts.strict_transport_security,
        settings: settings.clone(),
    }))
}

/// Adds the kind Fault, if it is enabled.
async fn with_faults(
    catalog: Catalog,
    config: &Config,
    clock: &Arc<dyn Clock>,
) -> Result<(Arc<Catalog>, Option<rehearsal::Opened>), String> {
    if !config.rehearsal {
        return Ok((Arc::new(catalog), None));
    }
    let faults =
        rehearsal::Rehearsal::open(Arc::clone(clock)).await.map_err(|error| error.to_string())?;
    Ok((Arc::new(catalog.with(Arc::clone(&faults.store))), Some(faults)))
}

/// Creates the built-in objects, applies the manifests and starts the controllers.
async fn populate(
    server: &Arc<Server>,
    settings: &Settings,
    pki: &Pki,
    controllers: ControllerManager<'_>,
    cas: watch::Receiver<TrustedCas>,
    plan: &Plan,
) -> Result<(), StartError> {
    let loader = loader(server, &settings.config, administrator(pki)?);
    controllers.bootstrap(settings.keeps_endpoints, cas).await?;
    // Before the manifests, which may be applied to such objects.
    migration::run(&*server.backend).await;
    loader.apply(&plan.foundations).await?;
    controllers.start(settings.renews_identity).await?;
    controllers.expire_events(settings.event_ttl).await;
    loader.settle(&plan.foundations).await?;
    loader.apply(&plan.objects).await?;
    loader.settle(&plan.objects).await?;
    controllers.enforce().await?;
    Ok(controllers.simulate().await?)
}

fn administrator(pki: &Pki) -> Result<Arc<ConnectionInfo>, String> {
    let holder = pki.administrator().ok_or("the administrator has no certificate")?;
    Ok(Arc::new(ConnectionInfo::in_process(holder)))
}

fn loader<'a>(
    server: &'a Arc<Server>,
    config: &'a Config,
    connection: Arc<ConnectionInfo>,
) -> Loader<'a> {
    let service = Service(Arc::clone(server));
    Loader {
        service,
        connection,
        catalog: &server.catalog,
        controllers: &config.controllers,
        is_starting: true,
    }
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
        if let Some(audit) = &server.audit {
            let closed = tokio::time::timeout(AUDIT_CLOSE_MAX, audit.close());
            // A second signal skips the wait.
            let _in_time = shutdown.immediate.run_until_cancelled(closed).await;
        }
    }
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

/// Starts blocking work on another thread at once.
fn aside<T: Send + 'static>(
    work: impl FnOnce() -> Result<T, String> + Send + 'static,
) -> impl Future<Output = Result<T, String>> {
    let begun = tokio::task::spawn_blocking(work);
    async { begun.await.map_err(|error| error.to_string())? }
}

/// The start time, build and feature gates that the metrics report.
fn about(config: &Config, now: i64) -> About {
    About {
        start_seconds: now,
        build: build_info(config.features().release()),
        feature_gates: config.feature_gates.iter().collect(),
        impersonation: match config.features().on(Gate::ConstrainedImpersonation) {
            true => "constrainedimpersonation",
            false => "impersonation",
        },
    }
}
