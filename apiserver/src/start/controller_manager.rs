//! Starts the controllers in three steps, and hands each what it needs. Manifests from `--load`
//! are applied between the steps.

use std::net::SocketAddr;
use std::ops::Range;
use std::sync::Arc;
use std::time::Duration;

use auth::internal::issue_secret_token;
use auth::user::ServiceAccountName;
use controllers::flow_control::{EventCounter, consumer, producer};
use controllers::internal::{
    EndpointReconciler, OptionalObjects, bootstrap_policy, identity_name, start_identity,
    start_simulation, start_system_objects,
};
use controllers::system_objects::{self, ClusterInfo, TrustedCas};
use controllers::{
    Client, api_service_availability, crd, dynamic_admission, event_expiry, leadership, node_graph,
    rbac, token_use,
};
use features::Gate;
use registry::resources::Resource;
use simulation::internal::{Signed, Signer};
use storage::BackendKind;
use tokio::sync::watch;
use tokio::time::Instant;

use crate::data::store;
use crate::identity::access;
use crate::identity::pki::{self, Authority, Pki};
use crate::serving::handlers::rescale;
use crate::serving::server::Server;
use crate::settings::config::{Config, OBJECTS};
use crate::settings::files::outgoing;
use crate::telemetry::metrics::{Endpoint, Files, Metrics};

/// What the three steps share.
pub(crate) struct ControllerManager<'a> {
    server: &'a Arc<Server>,
    config: &'a Config,
    client: Client,
    cluster: ClusterInfo<'a>,
    root_ca: &'a str,
    /// Whether to keep from calling admission webhooks, aggregated servers and etcd.
    is_trial: bool,
    signer: Option<Arc<dyn Signer>>,
}

impl<'a> ControllerManager<'a> {
    pub(crate) fn new(
        server: &'a Arc<Server>,
        config: &'a Config,
        pki: &'a Pki,
        port: u16,
        is_trial: bool,
    ) -> Self {
        let front_proxy = config.front_proxy.as_ref().zip(pki.front_proxy_authorities.as_ref());
        let cluster = ClusterInfo {
            address: system_objects::advertised_address(
                config.advertise_address,
                config.bind_address,
            ),
            port,
            service_address: config.service_address,
            services: &server.services,
            client_ca: &pki.client_authorities.text,
            front_proxy: front_proxy.map(|(flags, ca)| (&flags.proxy, &*ca.text)),
        };
        let client = Client::new(Arc::clone(&server.registry), server.stop.clone());
        Self {
            server,
            config,
            client,
            cluster,
            root_ca: &pki.server_authority,
            is_trial,
            signer: None,
        }
    }

    /// Lets the simulation issue tokens, and certificates of this CA.
    pub(crate) fn signing_with(self, authority: Option<Arc<Authority>>) -> Self {
        let Some(authority) = authority else { return self };
        let (server, root_ca) = (Arc::clone(self.server), self.root_ca.to_owned());
        Self { signer: Some(Arc::new(Keys { server, authority, root_ca })), ..self }
    }

    /// Creates the objects that every cluster has.
    pub(crate) async fn bootstrap(
        &self,
        keeps_endpoints: bool,
        cas: watch::Receiver<TrustedCas>,
    ) -> Result<Option<EndpointReconciler>, String> {
        // Spawned so that it can run in parallel.
        let client = self.client.clone();
        let flow_control = tokio::spawn(async move { producer::start(&client).await });
        // Some default roles are namespaced, so the namespaces come first.
        let has_kubeconfig = self.server.settings.cluster_mode.is_none();
        let keeps_account = has_kubeconfig && access::kubeconfig_account::is_created(self.config);
        let optional = OptionalObjects { keeps_endpoints, keeps_account };
        let endpoints = start_system_objects(&self.client, &self.cluster, optional, cas).await?;
        if self.server.access.rbac.is_some() {
            bootstrap_policy(&self.client, self.config.features()).await?;
            if has_kubeconfig {
                let policy = access::kubeconfig_policy().into_iter().map(Ok);
                rbac::create_defaults(&self.client, policy).await?;
            }
        }
        flow_control.await.map_err(|error| error.to_string())??;
        self.server.health.set_bootstrapped();
        Ok(endpoints)
    }

    /// Serves the stored CRDs, and starts the controllers that write objects.
    pub(crate) async fn start(&self, renews_identity: bool) -> Result<(), String> {
        let Self { server, config, client, cluster, root_ca, is_trial, .. } = self;
        crd::start(client).await?;
        let needs = leadership::Needs {
            enabled: config.controllers.clone(),
            root_ca: (*root_ca).to_owned(),
            quota_locks: server.quota_locks.clone(),
        };
        leadership::start(client, needs).await?;
        client.spawn(server.metrics.count_outages(&server.catalog));
        if !is_trial {
            api_service_availability::start(client, Arc::clone(&server.aggregator))?;
        }
        if config.features().on(Gate::APIServerIdentity) {
            let address = cluster.address.map(|address| SocketAddr::new(address, cluster.port));
            match pki::hostname() {
                Some(hostname) => start_identity(client, hostname, address, renews_identity),
                None => {
                    tracing::warn!("this machine has no host name, so there is no identity Lease");
                }
            }
        }
        if let Some(tokens) = &server.access.secret_tokens {
            token_use::start(client, Arc::clone(&tokens.used));
        }
        if let Some(rehearsal) = &server.rehearsal {
            client.spawn(Arc::clone(rehearsal).run());
        }
        if !config.compaction_interval.is_zero() {
            client.spawn(server.keep_compacting(config.compaction_interval));
        }
        Ok(())
    }

    /// Starts the simulation, if any. It follows [`Self::enforce`], so that the pods of loaded
    /// workloads pass the loaded webhooks and policies.
    pub(crate) async fn simulate(&self) -> Result<(), String> {
        start_simulation(&self.client, &self.config.controllers, self.signer.clone(), rescale).await
    }

    /// Starts removing expired Events. A TTL under one second disables this, as in kube-apiserver.
    pub(crate) async fn expire_events(&self, ttl: Duration) {
        if ttl.as_secs() > 0 {
            let now = self.server.clock.timestamp().unix_seconds();
            let since = store::events_expire_since(&*self.server.backend, now).await;
            event_expiry::start(&self.client, ttl, since);
        }
    }

    /// Applies and watches the stored RBAC, flow control and admission configuration. This is the
    /// last step, so that loaded manifests apply from the first request on.
    pub(crate) async fn enforce(&self) -> Result<(), String> {
        let (server, client) = (self.server, &self.client);
        let noted = Arc::clone(server);
        client
            .spawn(async move { noted.flow_control.keep_noting_watermarks(&noted.metrics).await });
        let flow_control = tokio::spawn(enforce_flow_control(Arc::clone(server), client.clone()));
        if let Some(authorizer) = &server.access.rbac {
            rbac::start(client, authorizer).await?;
        }
        // The first count includes custom resources: after a restart every client lists them.
        let counted = Arc::clone(server);
        client.spawn(async move { counted.object_counts.keep_counting(&counted.metrics).await });
        if !self.is_trial {
            dynamic_admission::start(client, server.dynamic.clone())?;
        }
        if let Some(authorizer) = &server.access.node {
            node_graph::start(client, authorizer);
        }
        if let Some(reload) = server.access.reload.clone() {
            let issuers = Arc::clone(&server.access.issuers);
            let has_identity = self.config.features().on(Gate::APIServerIdentity);
            let identity = pki::hostname().filter(|_| has_identity).map(|it| identity_name(&it));
            let metrics = server.metrics.reloads(identity.as_deref(), Arc::clone(&server.clock));
            client.spawn(async move { issuers.keep_reloading(reload, metrics).await });
        }
        if !self.is_trial
            && let Some(files) = files(self.config)
        {
            let metrics = Arc::clone(&server.metrics);
            client.spawn(async move { metrics.keep_measuring(files).await });
        }
        flow_control.await.map_err(|error| error.to_string())?
    }
}

/// What the simulation signs with.
struct Keys {
    server: Arc<Server>,
    authority: Arc<Authority>,
    root_ca: String,
}

impl std::fmt::Debug for Keys {
    fn fmt(&self, out: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        out.debug_struct("Keys").finish_non_exhaustive()
    }
}

impl Signer for Keys {
    fn root_ca(&self) -> &str {
        &self.root_ca
    }

    fn token(&self, namespace: &str, secret: &str, name: &str, uid: &str) -> Signed {
        let account = ServiceAccountName { namespace, name };
        Ok(issue_secret_token(&self.server.keys.issuer, account, uid, secret)?)
    }

    fn certificate(&self, request: &[u8], valid: Range<i64>) -> Signed {
        let front_proxy = self.server.settings.config.front_proxy.as_ref();
        let proxies = front_proxy.map(|it| &*it.proxy.allowed_names).unwrap_or_default();
        Ok(self.authority.sign_request(request, valid, proxies)?)
    }
}

/// Where the store has its files; `None` if it is in memory.
fn files(config: &Config) -> Option<Files> {
    match (&config.etcd, config.storage_backend) {
        (Some(flags), _) => Some(Files::Etcd(Box::new(outgoing::etcd(flags).ok()?))),
        (None, BackendKind::Sled) => Some(Files::Directory(config.data_dir.join(OBJECTS))),
        (None, BackendKind::Memory) => None,
    }
}

async fn enforce_flow_control(server: Arc<Server>, client: Client) -> Result<(), String> {
    if let Some(controller) = server.flow_control.controller() {
        let count = |resource: &Resource, initial| count_watch(&server.metrics, resource, initial);
        consumer::start(&client, Arc::clone(controller), &count).await?;
        let adjusted = Arc::clone(&server);
        client.spawn(async move { adjusted.flow_control.keep_adjusting().await });
    }
    server.health.set_consumer_synced();
    Ok(())
}

fn count_watch(metrics: &Metrics, resource: &Resource, initial: usize) -> EventCounter {
    let (kind, plural) = (&resource.kind, &resource.described.plural);
    let endpoint = Endpoint::watch_of(&kind.group, &kind.version, plural);
    let watching = metrics.requests.watching(&endpoint, Instant::now());
    let events = metrics.watch_of(resource);
    events.begins_with(initial);
    Box::new(move |bytes| {
        let _open = &watching;
        events.sent(bytes);
    })
}
