//! Builds a server on a store, and gives it its first objects. Nothing here reads a file, because
//! the trial takes the same steps.

use std::net::SocketAddr;
use std::sync::Arc;

use admission::QuotaLocks;
use admission::dynamic::WebhookCredentials;
use api::time::Clock;
use auth::authenticate::TokenAuthenticator;
use controllers::internal::EndpointReconciler;
use controllers::system_objects::TrustedCas;
use delegation::aggregation::Aggregator;
use features::Gate;
use registry::Registry;
use registry::catalog::Catalog;
use registry::hooks::{Hooks, services::ServiceNetwork};
use registry::resources::Resources;
use storage::Backend;
use tokio::runtime::Handle;
use tokio::sync::watch;
use validation::flowcontrol::Gates;

use super::StartError;
use super::controller_manager::ControllerManager;
use super::load::{Loader, Plan};
use crate::connections::{ConnectionInfo, Shutdown};
use crate::data::{migration, store};
use crate::identity::access::{Access, AccessFiles, TokenKeys};
use crate::identity::pki::{self, Pki};
use crate::serving::cpu::Cpu;
use crate::serving::nonresource::{AboutServer, build_info};
use crate::serving::relayed::Relays;
use crate::serving::{draining::Draining, filters::Service, flow_control::FlowControl};
use crate::serving::{health::Health, server::Server, skew::SkewWarning, watch_lag::WatchLag};
use crate::settings::config::{Config, Settings};
use crate::settings::files::outgoing;
use crate::telemetry::metrics::{About, Counting};
use crate::telemetry::write_record::WriteRecord;
use crate::telemetry::{audit::Audit, create_log::CreateLog, object_counts::ObjectCounts};

pub(super) fn url(address: SocketAddr) -> String {
    format!("https://{}", pki::reachable(address))
}

/// What a server is built from, besides what it writes to.
pub(super) struct Parts {
    pub(super) resources: Resources,
    pub(super) keys: TokenKeys,
    pub(super) access: AccessFiles,
    pub(super) tokens: Option<Box<dyn TokenAuthenticator>>,
    pub(super) admission: admission::Config,
    pub(super) restrictions: admission::Restrictions,
    pub(super) credentials: WebhookCredentials,
    pub(super) aggregator: Aggregator,
    pub(super) counting: Counting,
    pub(super) clock: Arc<dyn Clock>,
    pub(super) address: SocketAddr,
    pub(super) strict_transport_security: Option<http::HeaderValue>,
    /// Those besides the present one.
    pub(super) runtimes: Vec<Handle>,
    pub(super) shutdown: Shutdown,
}

/// The files that requests are recorded in.
#[derive(Default)]
pub(super) struct Logs {
    pub(super) audit: Option<Arc<Audit>>,
    pub(super) create_log: Option<CreateLog>,
    pub(super) write_record: Option<Arc<WriteRecord>>,
}

/// Notes the start in the store, and builds a server on it.
pub(super) async fn build(
    settings: &Settings,
    parts: Parts,
    backend: Arc<dyn Backend>,
    Logs { audit, create_log, write_record }: Logs,
) -> Result<Arc<Server>, StartError> {
    let Parts { resources, keys, admission, counting, clock, address, shutdown, .. } = parts;
    let (config, features) = (&settings.config, settings.config.features());
    let now = clock.timestamp().unix_seconds();
    // In a real cluster the clients are on other machines.
    let advertised = config.advertise_address.filter(|_| settings.cluster_mode.is_some());
    let published = advertised.map_or(address, |ip| SocketAddr::new(ip, address.port()));
    let about_server = AboutServer::new(&keys, &url(published), pki::reachable(published))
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
    let (has_kubeconfig, tokens) = (settings.cluster_mode.is_none(), Arc::new(metrics.tokens()));
    let mut access = Access::with(parts.access, config, &keys, &catalog, &tokens, has_kubeconfig);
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
        admission: admission::restricted_chain(
            &admission,
            &parts.restrictions,
            &dynamic,
            &quota_locks,
        ),
        hooks: Hooks::built_in(services.clone(), access.rbac.is_some())
            .with_pod_deletion_pause(settings.pod_deletion_pause),
    };
    Ok(Arc::new(Server {
        runtimes: parts.runtimes.into_iter().chain([Handle::current()]).collect(),
        registry: Arc::new(registry),
        watch_lag: WatchLag::start(
            &settings.watch_lag,
            &catalog,
            write_record.clone(),
            &shutdown.graceful,
        ),
        create_log,
        write_record,
        skew: settings
            .cluster_mode
            .filter(|mode| !mode.names_release)
            .map(|_| SkewWarning::new(features.release())),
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
        relays: Relays::new(shutdown.refusing.child_token(), metrics.streams()),
        cpu: Arc::new(Cpu::new(metrics.stalls())),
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
pub(super) async fn populate(
    server: &Arc<Server>,
    settings: &Settings,
    pki: &Pki,
    controllers: ControllerManager<'_>,
    cas: watch::Receiver<TrustedCas>,
    plan: &Plan,
) -> Result<Option<EndpointReconciler>, StartError> {
    let loader = loader(server, &settings.config, administrator(pki)?);
    let endpoints = controllers.bootstrap(settings.keeps_endpoints, cas).await?;
    // Before the manifests, which may be applied to such objects.
    migration::run(&*server.backend).await;
    loader.apply(&plan.foundations).await?;
    controllers.start(settings.renews_identity).await?;
    controllers.expire_events(settings.event_ttl).await;
    loader.settle(&plan.foundations).await?;
    loader.apply(&plan.objects).await?;
    loader.settle(&plan.objects).await?;
    controllers.enforce().await?;
    controllers.simulate().await?;
    Ok(endpoints)
}

pub(super) fn administrator(pki: &Pki) -> Result<Arc<ConnectionInfo>, String> {
    let holder = pki.administrator().ok_or("the administrator has no certificate")?;
    Ok(Arc::new(ConnectionInfo::in_process(holder)))
}

pub(super) fn loader<'a>(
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
