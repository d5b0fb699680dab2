//! [`Server`]: the state that all requests share. [`crate::start`] builds it.

use std::sync::Arc;
use std::time::Duration;

use settings::config::Settings;
use storage::Backend;
use tokio::runtime::Handle;
use tokio_util::sync::CancellationToken;

use crate::connections::ConnectionInfo;
use crate::identity::access::{Access, TokenKeys};
use crate::serving::cpu::CpuScheduler;
use crate::serving::draining::ShutdownDrain;
use crate::serving::flow_control::FlowControl;
use crate::serving::health::HealthChecks;
use crate::serving::relayed::BackendRelays;
use crate::serving::rules::RulesInForce;
use crate::serving::skew::SkewWarning;
use crate::serving::watch_lag::WatchLag;
use crate::telemetry::audit::Audit;
use crate::telemetry::create_log::CreateLog;
use crate::telemetry::metrics::Metrics;
use crate::telemetry::object_counts::ObjectCounts;
use crate::telemetry::write_record::WriteRecord;
use admission::QuotaLocks;
use admission::dynamic::DynamicAdmission;
use http::header::{HeaderValue, USER_AGENT};
use http::request::Parts;
use registry::catalog::Served;
use registry::failure_log::FailureLog;
use registry::hooks::services::ServiceNetwork;

/// The state shared by all requests.
pub(crate) struct Server {
    /// Holds the served resources and the clock, and creates, updates and deletes objects.
    pub registry: Arc<registry::Registry>,
    /// Authentication and authorization.
    pub access: Access,
    /// The keys for service account tokens.
    pub keys: TokenKeys,
    /// The configuration of built-in admission.
    pub admission: admission::Config,
    /// Webhook and policy admission.
    pub dynamic: DynamicAdmission,
    /// ClusterIP and NodePort allocation.
    pub services: ServiceNetwork,
    /// The locks that serialize ResourceQuota charges.
    pub quota_locks: QuotaLocks,
    /// API Priority and Fairness, or the max-in-flight limit.
    pub flow_control: FlowControl,
    /// The number of stored objects per resource.
    pub object_counts: Arc<ObjectCounts>,
    /// The server's metrics.
    pub metrics: Arc<Metrics>,
    /// The state of the health checks.
    pub health: HealthChecks,
    /// The audit log, if enabled.
    pub audit: Option<Arc<Audit>>,
    /// Tracks in-flight requests and shutdown.
    pub draining: ShutdownDrain,
    /// The runtimes that run the server's tasks.
    pub runtimes: Vec<Handle>,
    /// Stops the controllers. It is cancelled when shutdown starts to refuse requests, or when
    /// startup fails.
    pub stop: CancellationToken,
    /// Decides on which thread, and when, a request does its work.
    pub(crate) cpu: Arc<CpuScheduler>,
    /// Tracks whether the latest RBAC, admission and flow control changes have taken effect.
    pub(crate) rules: RulesInForce,
    /// The state of fault injection; `None` without `--enable-rehearsal`.
    pub(crate) rehearsal: Option<Arc<rehearsal::Rehearsal>>,
    /// The aggregated API servers.
    pub(crate) aggregator: Arc<delegation::aggregation::Aggregator>,
    /// Limits and tracks the streams that are proxied to kubelets and pods, and the upgraded
    /// connections to aggregated API servers.
    pub(crate) relays: BackendRelays,
    pub(crate) backend: Arc<dyn Backend>,
    /// The `Strict-Transport-Security` header of all responses.
    pub(crate) strict_transport_security: Option<HeaderValue>,
    /// The settings that the server was started with.
    pub(crate) settings: Settings,
    /// Warns of version skew; set in cluster mode without `--emulated-version`.
    pub(crate) skew: Option<SkewWarning>,
    /// Delays the events of clients' watches; `None` without `--watch-lag`.
    pub(crate) watch_lag: Option<Arc<WatchLag>>,
    /// Logs the resource of each object that a client creates; `None` without `--log-creates`.
    pub(crate) create_log: Option<CreateLog>,
    /// Records clients' writes for the `stale-check` command; `None` without `--record-writes`.
    pub(crate) write_record: Option<Arc<WriteRecord>>,
}

impl Server {
    /// The log of `--log-failures`, unless the client reports its own errors, as kubectl and
    /// `--load` do.
    pub(crate) fn failure_log_for(
        &self,
        request: &Parts,
        connection: &ConnectionInfo,
    ) -> Option<&FailureLog> {
        let log = self.registry.failure_log.as_ref()?;
        let agent = request.headers.get(USER_AGENT).map_or(&[][..], HeaderValue::as_bytes);
        // Plugins such as `kubectl-kuttl` can be test runners, and do not count.
        let is_kubectl = agent.starts_with(b"kubectl/") || agent.starts_with(b"kubectl.exe/");
        (!is_kubectl && !connection.is_loader).then_some(log)
    }

    /// The resources, stores and documents that are served now.
    #[must_use]
    pub(crate) fn served(&self) -> Arc<Served> {
        self.registry.served()
    }

    /// Whether kube-controller-manager holds its Lease. The controllers observe that Lease, and
    /// record the result in `quota_locks`.
    pub(crate) fn has_controller_manager(&self) -> bool {
        self.quota_locks.is_left_to_others()
    }

    /// The status of the storage backend.
    #[must_use]
    pub(crate) fn storage_status(&self) -> storage::Status {
        self.backend.status()
    }

    /// Compacts old revisions at every `interval`.
    pub(crate) fn keep_compacting(
        &self,
        interval: Duration,
    ) -> impl Future<Output = ()> + Send + use<> {
        storage::compact_each(interval, &self.backend)
    }
}
