//! The flags and the history of the store that change how objects are handled.

use std::sync::OnceLock;

use serde_json::Value;

use crate::catalog::Catalog;

/// Server-wide settings that are fixed during the start. The [`Catalog`] carries them, because a
/// new field in `Registry` would break its public API.
#[derive(Debug)]
pub struct ServerModes {
    /// `--enable-garbage-collector`: whether a delete sets the collector's finalizers.
    pub collects_garbage: bool,
    /// `--simulate-webhooks`: whether an admission webhook behind simulated pods allows every request.
    pub simulates_webhooks: bool,
    /// Under envtest: the `--max-request-bytes` of the etcd that the store stands in for, if known.
    pub imitated_etcd_limit: Option<usize>,
    /// `--simulate-nodes`
    pub(crate) simulates: bool,
    was_simulated: bool,
    pub(crate) has_other_releases: bool,
    /// When this version of the server first opened a store that another version created.
    upgraded_at: OnceLock<String>,
}

impl Default for ServerModes {
    fn default() -> Self {
        Self {
            collects_garbage: true,
            simulates_webhooks: true,
            imitated_etcd_limit: None,
            simulates: false,
            was_simulated: false,
            has_other_releases: false,
            upgraded_at: OnceLock::new(),
        }
    }
}

impl Catalog {
    /// Sets whether the store may hold objects that were written as another release.
    #[must_use]
    pub fn with_other_releases(mut self, has_other_releases: bool) -> Self {
        self.modes.has_other_releases = has_other_releases;
        self
    }

    /// Says whether this server simulates nodes.
    #[must_use]
    pub fn with_simulation(mut self, simulates: bool) -> Self {
        self.modes.simulates = simulates;
        self
    }

    /// Says whether any server has simulated nodes on this store.
    #[must_use]
    pub fn with_simulated_store(mut self, was_simulated: bool) -> Self {
        self.modes.was_simulated = was_simulated;
        self
    }

    /// Whether the store may have simulated pods, which outlast a restart without
    /// `--simulate-nodes`.
    #[must_use]
    pub fn is_simulated(&self) -> bool {
        self.modes.simulates || self.modes.was_simulated
    }
}

/// Says that the objects created until this timestamp were validated by another version of the server.
pub fn set_upgrade_time(catalog: &Catalog, timestamp: String) {
    catalog.modes.upgraded_at.get_or_init(|| timestamp);
}

/// Whether another version of the server created the object.
#[must_use]
pub fn predates_upgrade(catalog: &Catalog, object: &Value) -> bool {
    // Timestamps in UTC sort like their text.
    let created = crate::objects::metadata::text(object, "creationTimestamp");
    catalog.modes.upgraded_at.get().is_some_and(|upgrade| created <= upgrade.as_str())
}
