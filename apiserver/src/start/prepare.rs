//! The steps of a start that can fail for a flag, a file or a manifest. They write nothing.

use std::sync::Arc;

use admission::dynamic::WebhookCredentials;
use delegation::aggregation::Aggregator;
use registry::resources::Resources;

use super::build::Parts;
use super::load::Plan;
use super::{Setup, StartError, trial};
use crate::connections::{Listener, Shutdown, secure_serving};
use crate::data::encryption::{Encryption, Unreadable};
use crate::data::store::{self, Store};
use crate::identity::access::{AccessFiles, TokenKeys};
use crate::identity::pki::{self, Authority, ClusterKeys, Kubeconfig, Pki, Unsaved};
use crate::settings::{checks, config::Settings, files};
use crate::telemetry::{create_log::CreateLog, metrics::Counting, write_record::WriteRecord};

/// What the writes of a start need.
pub(super) struct Prepared {
    pub(super) parts: Parts,
    pub(super) plan: Arc<Plan>,
    pub(super) listener: Listener,
    pub(super) store: Store,
    pub(super) encryption: Arc<Encryption>,
    /// `None` if there is no store yet.
    pub(super) unreadable: Option<Unreadable>,
    pub(super) certificates: (Pki, Option<Authority>, Unsaved),
    /// The keys for a new etcd. Another replica may store its own first.
    pub(super) offered_keys: Option<ClusterKeys>,
}

/// What the files of the flags say, but for those of certificates, etcd and the audit log.
pub(super) struct Files {
    pub(super) admission: admission::Config,
    pub(super) restrictions: admission::Restrictions,
    pub(super) credentials: WebhookCredentials,
    pub(super) plan: Plan,
    pub(super) encryption: Arc<Encryption>,
    pub(super) access: AccessFiles,
    pub(super) aggregator: Aggregator,
}

impl Files {
    pub(super) fn read(settings: &Settings) -> Result<Self, StartError> {
        let config = &settings.config;
        let (admission, restrictions, credentials) = files::admission::complete(settings)?;
        let plan = Plan::read(&config.load)?;
        let encryption = Encryption::configured(settings.encryption.as_ref())?;
        let access = AccessFiles::read(config)?;
        let aggregator =
            files::outgoing::aggregator(&config.aggregation).map_err(|it| it.to_string())?;
        match settings.kubelet.as_ref().map(files::outgoing::kubelet) {
            Some(Err(why)) if settings.cluster_mode.is_some() => {
                return Err(why.to_string().into());
            }
            // Released versions did not read these files.
            Some(Err(why)) => tracing::warn!("no kubelet can be reached: {why}"),
            _ => {}
        }
        Ok(Self { admission, restrictions, credentials, plan, encryption, access, aggregator })
    }
}

pub(super) async fn prepare(
    settings: &Settings,
    shutdown: &Shutdown,
    setup: Setup,
) -> Result<Prepared, StartError> {
    let config = &settings.config;
    checks::check_flags(settings)?;
    let strict_transport_security = checks::strict_transport_security(settings)?;
    let create_log = settings.create_log.as_deref();
    create_log.map(CreateLog::check).transpose().map_err(|error| error.to_string())?;
    let write_record = settings.write_record.as_deref();
    write_record.map(WriteRecord::check).transpose().map_err(|error| error.to_string())?;
    // The type tables are built meanwhile.
    let (features, runtime_config) = (config.features(), config.runtime_config.clone());
    let resources = aside(move || Ok(Resources::for_features(features, &runtime_config)));
    let Files { admission, restrictions, credentials, plan, encryption, access, aggregator } =
        Files::read(settings)?;
    let plan = Arc::new(plan);
    let is_real_cluster = settings.cluster_mode.is_some();
    let store = Store::find(config).await;
    let store =
        store.map_err(|error| if is_real_cluster { error.in_real_cluster() } else { error })?;
    let (mut unreadable, mut stored_keys) = (None, None);
    if let Some(raw) = store.existing() {
        unreadable = Some(encryption.check(&**raw).await?);
        stored_keys = store::cluster_keys(&*encryption.wrap(raw)).await?;
    }
    let offers_keys = stored_keys.is_none() && config.etcd.is_some() && !is_real_cluster;
    let offered_keys = offers_keys.then(|| ClusterKeys::offer(config)).transpose()?;
    let now = setup.clock.timestamp().unix_seconds();
    let certificates = certificates(settings, now, stored_keys.or(offered_keys.clone())).await?;
    let (pki, _, unsaved) = &certificates;
    let keys = TokenKeys::new(config, pki)?;
    let listener = secure_serving::listen(settings, pki)?;
    unsaved.check()?;
    if config.writes_kubeconfig {
        Kubeconfig::check(&config.kubeconfig_out)?;
    }
    let resources = resources.await?;
    config.runtime_config.warnings(&resources).iter().for_each(|text| tracing::warn!("{text}"));
    let parts = Parts {
        resources,
        keys,
        access,
        tokens: setup.tokens,
        admission,
        restrictions,
        credentials,
        aggregator,
        counting: Counting::of(features.release()),
        clock: setup.clock,
        address: listener.local_address().map_err(|error| error.to_string())?,
        strict_transport_security,
        runtimes: setup.workers.handles().cloned().collect(),
        shutdown: shutdown.clone(),
    };
    let writes_logs = config.audit.log.is_some() || create_log.or(write_record).is_some();
    let leaves_traces = store.is_durable() || !unsaved.is_empty() || writes_logs;
    if leaves_traces && trial::is_needed(config) {
        let copy = trial::copy(store.existing(), &*encryption).await?;
        trial::run(settings, &parts, pki, copy, &plan).await?;
    }
    Ok(Prepared {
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

pub(super) async fn certificates(
    settings: &Settings,
    now: i64,
    shared: Option<ClusterKeys>,
) -> Result<(Pki, Option<Authority>, Unsaved), String> {
    if settings.cluster_mode.is_some() {
        if shared.is_some() {
            tracing::warn!(
                "the store was used outside a real cluster: its generated keys are not used here, \
                 but the ClusterRoleBindings apiserver:* stay until you delete them"
            );
        }
        let pki = Pki::of_flags(&settings.config).map_err(|error| error.to_string())?;
        return Ok((pki, None, Unsaved::default()));
    }
    let (config, mut hosts) = (settings.config.clone(), settings.server_names.clone());
    aside(move || {
        hosts.extend(pki::hostname());
        let hosts: Vec<_> = hosts.iter().map(String::as_str).collect();
        let (pki, authority, unsaved) =
            Pki::prepare_with(&config, &hosts, now, shared).map_err(|error| error.to_string())?;
        Ok((pki, Some(authority), unsaved))
    })
    .await
}

/// Starts blocking work on another thread at once.
pub(super) fn aside<T: Send + 'static>(
    work: impl FnOnce() -> Result<T, String> + Send + 'static,
) -> impl Future<Output = Result<T, String>> {
    let begun = tokio::task::spawn_blocking(work);
    async { begun.await.map_err(|error| error.to_string())? }
}
