//! Server-wide settings that change how objects are handled. They come from flags, and from how the
//! store was used before.

use std::sync::OnceLock;

use serde_json::Value;

use crate::catalog::Catalog;

/// Server-wide settings that are set once at startup. The [`Catalog`] carries them, because a new
/// field in `Registry` would break its public API.
#[derive(Debug)]
pub struct ServerModes {
    /// `--enable-garbage-collector`: whether a delete sets the collector's finalizers.
    pub collects_garbage: bool,
    /// Whether an admission webhook that is backed by simulated pods is treated as allowing every
    /// request (`--simulate-webhooks`).
    pub simulates_webhooks: bool,
    /// The etcd request size limit (`--max-request-bytes`) to enforce when the local store replaces
    /// etcd under envtest, if that limit is known.
    pub imitated_etcd_limit: Option<usize>,
    /// Whether this server simulates nodes and their pods (`--simulate-nodes`).
    pub(crate) simulates: bool,
    was_simulated: bool,
    pub(crate) has_other_releases: bool,
    /// The time of the upgrade: when this version of the server first opened a store that was
    /// created by another version.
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
    /// Sets whether the store may hold objects that were written under another emulated Kubernetes
    /// version or other feature gates, and so may have other fields.
    #[must_use]
    pub fn with_other_releases(mut self, has_other_releases: bool) -> Self {
        self.modes.has_other_releases = has_other_releases;
        self
    }

    /// Sets whether this server simulates nodes.
    #[must_use]
    pub fn with_simulation(mut self, simulates: bool) -> Self {
        self.modes.simulates = simulates;
        self
    }

    /// Sets whether any server has ever run with `--simulate-nodes` on this store.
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

/// Records when the server was upgraded. Objects created up to this time were validated by another
/// version of the server.
pub fn set_upgrade_time(catalog: &Catalog, timestamp: String) {
    catalog.modes.upgraded_at.get_or_init(|| timestamp);
}

/// Whether another version of the server created the object.
#[must_use]
pub fn predates_upgrade(catalog: &Catalog, object: &Value) -> bool {
    // UTC timestamps can be compared as strings.
    let created = crate::objects::metadata::text(object, "creationTimestamp");
    catalog.modes.upgraded_at.get().is_some_and(|upgrade| created <= upgrade.as_str())
}
