//! Builds the chain of authorizers from flags or from a file.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use auth::authorize::node::NodeAuthorizer;
use auth::authorize::rbac::RbacAuthorizer;
use auth::authorize::{AuthorizationMode, Authorizer, Decision, Union};
use delegation::{AccessWebhook, Chain, Endpoint, Link, Policy};
use features::Gate;
use https::watched_file::WatchedFile;
use settings::config::{AccessWebhookFlags, Settings};
use settings::files::authorization::{self, Configured};

use super::authorization_file::AuthorizationFile;

/// The timeout of a webhook that is configured by flags.
pub(super) const WEBHOOK_TIMEOUT: Duration = Duration::from_secs(30);

/// The authorizer chain, plus handles to the RBAC and Node authorizers, which controllers update.
pub(super) struct Authorizers {
    /// The authorizers for async code. They never block, because webhooks are called asynchronously
    /// through `Authorizer::remote`.
    pub(super) chain: Arc<dyn Authorizer>,
    /// The same authorizers as `chain`, but a call to a webhook blocks the thread.
    pub(super) union: Union,
    pub(super) rbac: Option<Arc<RbacAuthorizer>>,
    pub(super) node: Option<Arc<NodeAuthorizer>>,
    pub(super) file: Option<Arc<AuthorizationFile>>,
}

impl Authorizers {
    pub(super) fn new(settings: &Settings) -> Result<Self, String> {
        let Some(path) = &settings.authorization.config_file else {
            let configured = authorizers_from_flags(settings)?;
            let built_in = BuiltInAuthorizers::new(settings, &configured)?;
            let chain = built_in.chain(configured);
            return Ok(Self {
                union: chain.union(),
                chain: non_blocking_authorizer(chain),
                rbac: built_in.rbac(),
                node: built_in.node(),
                file: None,
            });
        };

        let watched = WatchedFile::open(path)
            .map_err(|why| format!("--authorization-config {}: {why}", path.display()))?;
        let features = settings.features;
        let loaded = authorization::load(&watched, features)
            .map_err(|why| format!("--authorization-config {why}"))?;
        if let Some(why) = &loaded.restriction {
            return Err(format!("--authorization-config {why}"));
        }

        let built_in = BuiltInAuthorizers::new(settings, &loaded.authorizers)?;
        let rbac = built_in.rbac();
        let node = built_in.node();
        let file = Arc::new(AuthorizationFile::new(watched, loaded, built_in, features));
        Ok(Self { chain: file.chain(), union: file.union(), rbac, node, file: Some(file) })
    }
}

/// The authorizers other than webhooks. They are reused when the configuration is reloaded.
pub(super) struct BuiltInAuthorizers {
    /// The authorization modes that the server has started with.
    pub(super) modes: BTreeSet<AuthorizationMode>,
    rbac: Arc<RbacAuthorizer>,
    node: Arc<NodeAuthorizer>,
    protects_faults: bool,
}

impl BuiltInAuthorizers {
    fn new(settings: &Settings, configured: &[Configured]) -> Result<Self, String> {
        let node = NodeAuthorizer::new(&settings.features).map_err(|error| error.to_string())?;
        Ok(Self {
            modes: modes_of(configured),
            rbac: Arc::default(),
            node: Arc::new(node),
            protects_faults: settings.generic.rehearsal,
        })
    }

    fn rbac(&self) -> Option<Arc<RbacAuthorizer>> {
        self.modes.contains(&AuthorizationMode::Rbac).then(|| Arc::clone(&self.rbac))
    }

    fn node(&self) -> Option<Arc<NodeAuthorizer>> {
        self.modes.contains(&AuthorizationMode::Node).then(|| Arc::clone(&self.node))
    }

    pub(super) fn chain(&self, configured: Vec<Configured>) -> Chain {
        let links = configured.into_iter().map(|each| match each {
            Configured::Mode(mode) => {
                Link::Local(Arc::new(Union::of_modes(&[mode], &self.rbac, &self.node)))
            }
            Configured::Webhook(webhook) => Link::Webhook(webhook.into()),
        });
        let first = self.protects_faults.then(|| Link::Local(Arc::new(rehearsal::MastersOnly)));
        Chain(first.into_iter().chain(links).collect())
    }
}

pub(super) fn modes_of(configured: &[Configured]) -> BTreeSet<AuthorizationMode> {
    let mode = |each: &Configured| match each {
        Configured::Mode(mode) => Some(*mode),
        Configured::Webhook(_) => None,
    };
    configured.iter().filter_map(mode).collect()
}

/// Returns an authorizer that never blocks. If there is no webhook, the cheaper synchronous `Union`
/// is enough.
pub(super) fn non_blocking_authorizer(chain: Chain) -> Arc<dyn Authorizer> {
    if chain.has_webhook() { Arc::new(chain) } else { Arc::new(chain.union()) }
}

fn authorizers_from_flags(settings: &Settings) -> Result<Vec<Configured>, String> {
    let mut configured: Vec<_> =
        settings.authorization.modes.iter().copied().map(Configured::Mode).collect();
    if let Some(AccessWebhookFlags { position, file, version, authorized_ttl, unauthorized_ttl }) =
        settings.authorization.webhook.clone()
    {
        let reloads_ca = settings.features.on(Gate::ClientsAllowCARotation);
        let endpoint = Endpoint::read(&file, version, WEBHOOK_TIMEOUT, reloads_ca);
        let endpoint =
            endpoint.map_err(|error| format!("--authorization-webhook-config-file {error}"))?;
        let policy = Policy {
            authorized_ttl,
            unauthorized_ttl,
            on_failure: Decision::NoOpinion,
            conditions: Vec::new(),
        };
        configured.insert(
            position.min(configured.len()),
            Configured::Webhook(Box::new(AccessWebhook::new(endpoint, policy))),
        );
    }
    Ok(configured)
}
