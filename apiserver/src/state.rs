//! [`Server`]: the state that all requests share. [`crate::server`] builds it.

use std::sync::Arc;
use std::time::Duration;

use api::time::Clock;
use storage::Backend;
use tokio::runtime::Handle;
use tokio_util::sync::CancellationToken;
use validation::flowcontrol::{Context, Gates};

use crate::access::{Access, TokenKeys};
use crate::audit::Audit;
use crate::draining::Draining;
use crate::flow_control::FlowControl;
use crate::health::Health;
use crate::metrics::{Metrics, ValidationObserver};
use crate::object_counts::ObjectCounts;
use admission::QuotaLocks;
use admission::dynamic::DynamicAdmission;
use registry::catalog::{Catalog, Served};
use registry::hooks::services::ServiceNetwork;

/// Everything that answers requests.
pub struct Server {
    /// Creates, updates and deletes objects.
    pub registry: Arc<registry::Registry>,
    /// The kinds that are served, their objects and documents.
    pub catalog: Arc<Catalog>,
    /// Who senders are and what they may do.
    pub access: Access,
    /// What service accounts' tokens are signed with.
    pub keys: TokenKeys,
    /// What is looked at before it is stored.
    pub admission: admission::Config,
    /// Who else looks at it: webhooks and policies.
    pub dynamic: DynamicAdmission,
    /// Where services get their addresses and ports from.
    pub services: ServiceNetwork,
    /// Who may charge quotas.
    pub quota_locks: QuotaLocks,
    /// When they may do it.
    pub flow_control: FlowControl,
    /// How many objects there are.
    pub object_counts: Arc<ObjectCounts>,
    /// What is counted.
    pub metrics: Arc<Metrics>,
    /// The time.
    pub clock: Arc<dyn Clock>,
    /// Which rules are enforced.
    pub gates: Gates,
    /// Who counts what is found out about the rules.
    pub rules_observer: ValidationObserver,
    /// How long a request may take.
    pub request_timeout: Duration,
    /// How long a watch lasts at the least.
    pub min_request_timeout: Duration,
    /// Whether it is well.
    pub health: Health,
    /// The audit log, where there is one.
    pub audit: Option<Arc<Audit>>,
    /// What is being served, and whether the server is about to end.
    pub draining: Draining,
    /// Where its tasks run.
    pub runtimes: Vec<Handle>,
    /// The chance that a request ends its connection of many streams.
    pub goaway_chance: f64,
    /// Cancelled when the server stops.
    pub stop: CancellationToken,
    pub(crate) backend: Arc<dyn Backend>,
}

impl Server {
    /// What is served now.
    #[must_use]
    pub fn served(&self) -> Arc<Served> {
        self.catalog.now()
    }

    /// How the store is.
    #[must_use]
    pub fn storage_status(&self) -> storage::Status {
        self.backend.status()
    }

    /// What decides about validation, and who is told about it.
    #[must_use]
    pub fn validation(&self) -> Context<'_> {
        Context { gates: self.gates, observer: &self.rules_observer }
    }

    /// Forgets what was overwritten or deleted, each interval, for ever.
    pub fn keep_compacting(&self, interval: Duration) -> impl Future<Output = ()> + Send + use<> {
        storage::compact_each(interval, &self.backend)
    }
}
