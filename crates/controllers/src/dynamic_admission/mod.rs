//! Reloads webhook configurations and admission policies when they change, and lets the other
//! controllers wait for that.
//!
//! Contention: writes wait while one task parses the changed objects, and copies a pointer for each
//! unchanged one.

pub mod early_rules;
pub(crate) mod policy_status;
pub(crate) mod postponed;

use std::sync::{Arc, OnceLock};
use std::time::Duration;

use admission::dynamic::{DynamicAdmission, GROUP, PLURALS};
use api::status::Status;
use futures_util::future::BoxFuture;
use registry::objects::ObjectStore;
use registry::own_writes::set_may_have_webhooks_or_policies;
use registry::{Registry, blocking};
use tokio::time::Instant;
use tokio_util::sync::CancellationToken;

use self::early_rules::EarlyRules;
use self::postponed::Postponed;
use crate::Client;
use crate::informer::follower::follow;
use crate::informer::in_force::InForce;

/// How long a controller's write waits for a reload before it fails.
pub(crate) const WAIT_MAX: Duration = Duration::from_secs(10);

type Listener = Box<dyn Fn(&Registry) + Send + Sync>;

/// Tracks whether the stored admission webhooks and policies have taken effect.
#[derive(Default)]
pub(crate) struct AdmissionProgress {
    /// Cancelled once the server's start has loaded the stored webhooks and policies. `None` if
    /// controllers need not wait for that.
    started: Option<CancellationToken>,
    /// Cancelled once the start has also tried to apply its `--load` manifests. Some of them may
    /// still be waiting for a retry.
    pub(crate) loaded: Option<CancellationToken>,
    /// The start's writes that must pass admission. `None` unless the store already had webhooks or
    /// policies at the start.
    pub(crate) postponed: Option<Postponed>,
    pub(crate) early: EarlyRules,
    in_force: InForce,
    /// Called after each reload, before the requests that wait for the reload continue.
    pub(crate) listener: OnceLock<Listener>,
}

impl AdmissionProgress {
    pub(crate) fn of_starting_server(has_stored_rules: bool, has_manifests: bool) -> Self {
        let started = (has_stored_rules || !has_manifests).then(CancellationToken::new);
        let postponed = has_stored_rules.then(Postponed::default);
        Self { started, postponed, loaded: Some(CancellationToken::new()), ..Self::default() }
    }

    /// The signal to wait for, if webhooks or policies are stored but the start has not yet read
    /// them.
    pub(crate) fn pending_start(&self, client: &Client) -> Option<CancellationToken> {
        let started = self.started.as_ref().filter(|started| !started.is_cancelled())?;
        has_stored_rules(client).then(|| started.clone())
    }

    /// Waits until the start has loaded the stored webhooks and policies, if there are any.
    pub(crate) async fn wait_for_start(&self) {
        if let Some(started) = self.postponed.as_ref().and(self.started.as_ref()) {
            started.cancelled().await;
        }
    }

    /// Waits until all changes of webhooks and policies that are in the watch caches have taken
    /// effect. Fails with a 429 after `WAIT_MAX`.
    pub(crate) async fn catch_up(&self) -> Result<(), Status> {
        self.in_force.wait(Instant::now() + WAIT_MAX).await
    }
}

impl Client {
    /// Whether the store already had webhooks or policies at the start, so that the writes of
    /// built-in objects wait for [`Self::write_postponed`].
    #[must_use]
    pub fn postpones_writes(&self) -> bool {
        self.rules.postponed.is_some()
    }

    /// Writes the built-in objects that have waited for the stored webhooks and policies to be in
    /// force.
    pub fn write_postponed(&self) -> BoxFuture<'_, ()> {
        Box::pin(async move {
            if let Some(postponed) = &self.rules.postponed {
                postponed.run().await;
            }
        })
    }

    /// Releases the controllers that delete objects or remove finalizers. They wait for this call,
    /// so that they do not run before each `--load` manifest has been tried.
    pub fn allow_deletions(&self) {
        if let Some(loaded) = &self.rules.loaded {
            loaded.cancel();
        }
    }

    /// The webhooks and policies of `--load` that are applied ahead of its namespaces and CRDs.
    #[must_use]
    pub fn early_rules(&self) -> &EarlyRules {
        &self.rules.early
    }
}

/// Loads the stored webhook configurations and policies, now and after every change.
pub fn start(client: &Client, dynamic: DynamicAdmission, in_force: &InForce) {
    // The callback below runs only once there is an object, so begin by assuming that there is
    // none.
    set_may_have_webhooks_or_policies(client, false);
    let kept = client.clone();
    follow(client, (in_force, "admission webhooks and policies"), stores(client), move |_| {
        blocking::run(true, || {
            set_may_have_webhooks_or_policies(&kept, true);
            dynamic.reload(&kept.served());
            if let Some(listener) = kept.rules.listener.get() {
                listener(&kept);
            }
        });
    });

    client.rules.in_force.mirror(in_force);
    if let Some(started) = &client.rules.started {
        started.cancel();
    }
}

pub(crate) fn has_stored_rules(registry: &Registry) -> bool {
    stores(registry).iter().any(|store| store.cache.size().0 > 0)
}

fn stores(registry: &Registry) -> Vec<Arc<ObjectStore>> {
    let served = registry.catalog.peek();
    PLURALS.iter().filter_map(|plural| served.stores.find(GROUP, plural).cloned()).collect()
}
