//! Metrics of reloading the configuration of authentication and authorization.

use std::sync::Arc;
use std::time::UNIX_EPOCH;

use api::time::Clock;
use data_encoding::HEXLOWER;
use ring::digest::{SHA256, digest};

use super::Metrics;
use super::families::{MetricFamilies, labels};

/// The names of the reload metrics of one configuration file.
#[derive(Clone, Copy)]
pub(crate) struct ReloadMetricNames {
    total: &'static str,
    last: &'static str,
}

impl ReloadMetricNames {
    pub(crate) const AUTHENTICATION: Self = Self {
        total: "apiserver_authentication_config_controller_automatic_reloads_total",
        last: "apiserver_authentication_config_controller_automatic_reload_last_timestamp_seconds",
    };
    pub(crate) const AUTHORIZATION: Self = Self {
        total: "apiserver_authorization_config_controller_automatic_reloads_total",
        last: "apiserver_authorization_config_controller_automatic_reload_last_timestamp_seconds",
    };
}

/// Counts reloads.
pub(crate) struct ReloadMetrics {
    file: ReloadMetricNames,
    families: Arc<MetricFamilies>,
    clock: Arc<dyn Clock>,
    /// The hash of the server's identity; empty without one.
    id_hash: String,
}

impl Metrics {
    /// Creates the reload metrics of one file. `identity` is the name of the server's identity
    /// Lease.
    pub(crate) fn reloads(
        &self,
        file: ReloadMetricNames,
        identity: Option<&str>,
        clock: Arc<dyn Clock>,
    ) -> ReloadMetrics {
        let hash = |identity: &str| {
            let hash = digest(&SHA256, identity.as_bytes());
            format!("sha256:{}", HEXLOWER.encode(hash.as_ref()))
        };
        let id_hash = identity.map(hash).unwrap_or_default();
        ReloadMetrics { file, families: Arc::clone(&self.families), clock, id_hash }
    }
}

impl ReloadMetrics {
    pub(crate) fn count(&self, succeeded: bool) {
        let status = if succeeded { "success" } else { "failure" };
        let labels = labels([("apiserver_id_hash", &self.id_hash), ("status", status)]);
        let now = self.clock.now().duration_since(UNIX_EPOCH).unwrap_or_default();
        self.families.gauge(self.file.last, labels.clone()).get().set(now.as_secs_f64());
        self.families.counter(self.file.total, labels).get().inc();
    }
}
