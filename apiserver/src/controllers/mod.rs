//! What the server does by itself.

mod availability;
mod config_consumer;
mod config_producer;
mod config_view;
mod definitions;
mod dynamic_admission;
mod follow;
mod furnish;
mod garbage;
mod identity;
mod namespaces;
mod node_graph;
mod policy;
mod policy_status;
mod quota;
mod role_aggregation;
mod storage_protection;
mod system_objects;
mod watched;
mod writer;

use std::net::SocketAddr;
use std::sync::Arc;

use crate::options::{Config, Controller};
use crate::server::Server;

/// Creates the objects that every cluster has: the first of three steps of a start.
pub(crate) async fn bootstrap(
    server: &Arc<Server>,
    config: &Config,
    known: &Known<'_>,
) -> Result<(), String> {
    // On another core, if there is one.
    let produced = Arc::clone(server);
    let flow_control = tokio::spawn(async move { config_producer::start(&produced).await });
    // Some of the policy is in namespaces, which are made first.
    system_objects::start(server, config, known).await?;
    policy::create_defaults(server).await?;
    flow_control.await.map_err(|error| error.to_string())?
}

/// Serves the stored CRDs, and starts the controllers that write objects.
pub(crate) async fn start(
    server: &Arc<Server>,
    config: &Config,
    known: &Known<'_>,
) -> Result<(), String> {
    definitions::start(server).await?;
    availability::start(server)?;
    start_switchable(server, config, known).await?;
    if config.feature_gates.enabled("APIServerIdentity") {
        let address = system_objects::advertised_address(config);
        identity::start(server, address.map(|address| SocketAddr::new(address, known.port)))?;
    }
    if !config.compaction_interval.is_zero() {
        until_stopped(server, server.keep_compacting(config.compaction_interval));
    }
    Ok(())
}

/// Puts the stored RBAC, flow control and admission configuration in force, and follows it from
/// then on. It is the last step, so that loaded manifests hold from the first request on.
pub(crate) async fn enforce(server: &Arc<Server>) -> Result<(), String> {
    let noted = Arc::clone(server);
    until_stopped(server, async move {
        noted.flow_control.keep_noting_watermarks(&noted.metrics).await;
    });
    let flow_control = tokio::spawn(enforce_flow_control(Arc::clone(server)));
    policy::start(server).await?;
    // The first count is of custom resources, too: after a start everybody lists them.
    let counted = Arc::clone(server);
    until_stopped(server, async move {
        counted.object_counts.keep_counting(&counted.metrics).await;
    });
    dynamic_admission::start(server)?;
    node_graph::start(server);
    if let Some(reload) = server.access.reload.clone() {
        let issuers = Arc::clone(&server.access.issuers);
        until_stopped(server, async move { issuers.keep_reloading(reload).await });
    }
    flow_control.await.map_err(|error| error.to_string())?
}

async fn enforce_flow_control(server: Arc<Server>) -> Result<(), String> {
    if server.flow_control.controller().is_none() {
        server.health.set_consumer_synced();
        return Ok(());
    }
    config_consumer::start(&server).await?;
    let adjusted = Arc::clone(&server);
    until_stopped(&server, async move { adjusted.flow_control.keep_adjusting().await });
    Ok(())
}

/// What is known only once the server listens.
pub(crate) struct Known<'a> {
    /// The port it listens on.
    pub(crate) port: u16,
    /// Who signs client certificates, in PEM.
    pub(crate) client_authorities: &'a str,
    /// Who signs the certificates of proxies that name users in headers, in PEM.
    pub(crate) front_proxy_authorities: Option<&'a str>,
    /// What clients have to trust, in PEM.
    pub(crate) root_certificate: &'a str,
}

/// Those that `--controllers` names.
async fn start_switchable(
    server: &Arc<Server>,
    config: &Config,
    known: &Known<'_>,
) -> Result<(), String> {
    let runs = |controller| config.controllers.has(controller);
    if runs(Controller::Namespace) {
        namespaces::start(server)?;
    }
    if runs(Controller::ServiceAccount) {
        furnish::keep_service_accounts(server)?;
    }
    if runs(Controller::RootCertificate) {
        furnish::publish_root_certificate(server, known.root_certificate)?;
    }
    if runs(Controller::RoleAggregation) {
        role_aggregation::start(server).await?;
    }
    if runs(Controller::GarbageCollector) {
        garbage::start(server);
    }
    if runs(Controller::ResourceQuota) {
        quota::start(server)?;
    }
    if runs(Controller::ClaimProtection) {
        storage_protection::release_claims(server)?;
    }
    if runs(Controller::VolumeProtection) {
        storage_protection::release_volumes(server)?;
    }
    if runs(Controller::PolicyStatus) {
        policy_status::start(server)?;
    }
    if runs(Controller::AttributesClassProtection) {
        storage_protection::release_classes(server)?;
    }
    Ok(())
}

/// Does something until the server stops.
fn until_stopped(server: &Server, work: impl Future<Output = ()> + Send + 'static) {
    tokio::spawn(server.stop.clone().run_until_cancelled_owned(work));
}
