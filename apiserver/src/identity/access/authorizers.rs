//! Builds the chain of authorizers from flags or from a file.

use std::sync::Arc;
use std::time::Duration;

use auth::authorize::node::NodeAuthorizer;
use auth::authorize::rbac::RbacAuthorizer;
use auth::authorize::{AuthorizationMode, Decision, Union};
use delegation::{AccessWebhook, Chain, Endpoint, Link, Policy};

use crate::settings::config::{AccessWebhookFlags, Config};
use crate::settings::files::authorization::{self, Configured};

/// The timeout of a webhook that is configured by flags, including retries.
pub(super) const WEBHOOK_TIMEOUT: Duration = Duration::from_secs(30);

/// The authorizer chain, and the authorizers in it that controllers keep up to date.
pub(super) struct Authorizers {
    pub(super) chain: Chain,
    pub(super) rbac: Option<Arc<RbacAuthorizer>>,
    pub(super) node: Option<Arc<NodeAuthorizer>>,
}

impl Authorizers {
    pub(super) fn new(config: &Config) -> Result<Self, String> {
        let configured = match &config.authorization_config {
            Some(path) => authorization::read(path)?,
            None => of_flags(config)?,
        };
        let rbac = Arc::new(RbacAuthorizer::default());
        let node = Arc::new(
            NodeAuthorizer::for_features(&config.features()).map_err(|error| error.to_string())?,
        );
        let has = |wanted| {
            configured.iter().any(|each| matches!(each, Configured::Mode(mode) if *mode == wanted))
        };
        let (has_rbac, has_node) = (has(AuthorizationMode::Rbac), has(AuthorizationMode::Node));
        let links = configured.into_iter().map(|each| match each {
            Configured::Mode(mode) => Link::Local(Arc::new(Union::of_modes(&[mode], &rbac, &node))),
            Configured::Webhook(webhook) => Link::Webhook(webhook.into()),
        });
        let first = config.rehearsal.then(|| Link::Local(Arc::new(rehearsal::MastersOnly)));
        let chain = Chain(first.into_iter().chain(links).collect());
        Ok(Self { chain, rbac: has_rbac.then_some(rbac), node: has_node.then_some(node) })
    }
}

fn of_flags(config: &Config) -> Result<Vec<Configured>, String> {
    let mut configured: Vec<_> =
        config.authorization_modes.iter().copied().map(Configured::Mode).collect();
    if let Some(AccessWebhookFlags { position, file, version, authorized_ttl, unauthorized_ttl }) =
        config.access_webhook.clone()
    {
        let endpoint = Endpoint::read(&file, version, WEBHOOK_TIMEOUT);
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
