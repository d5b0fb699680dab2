//! Limits how long startup waits for a controller whose write may be blocked by an authorizer, a
//! webhook or a policy.

use std::pin::pin;
use std::time::Duration;

use controllers::Controller;
use controllers::may_be_unauthorized;
use registry::own_writes::write_needs_admission;
use registry::write::WriteContext;
use registry::{Registry, Subresource};
use tokio::time::timeout;

use super::apply::CONTROLLER_TIMEOUT;
use super::order::{CRD, NAMESPACE, POD, RESOURCE_QUOTA};
use super::{Manifest, ManifestFault};
use crate::start::controller_manager::StartMode;

/// Waits for the controllers' writes during one step of the load plan.
pub(super) struct ControllerWaits {
    run: StartMode,
    /// Whether a wait has timed out. Later waits then get a timeout of zero, because the
    /// controllers run concurrently and have already had the full timeout.
    has_timed_out: bool,
}

impl ControllerWaits {
    pub(super) const fn new(run: StartMode) -> Self {
        Self { run, has_timed_out: false }
    }

    /// Awaits `written`, which completes when a controller has made the write that the object
    /// depends on. If an authorizer, webhook or policy could block that write, the wait has a
    /// timeout, and this returns `false` when it expires.
    pub(super) async fn wait(
        &mut self,
        registry: &Registry,
        manifest: &Manifest,
        written: impl Future<Output = Result<(), ManifestFault>>,
    ) -> Result<bool, ManifestFault> {
        let mut written = pin!(written);
        let limit = if self.has_timed_out { Duration::ZERO } else { CONTROLLER_TIMEOUT };
        if let Ok(result) = timeout(limit, &mut written).await {
            return result.map(|()| true);
        }
        if !self.controller_may_be_blocked(registry, manifest) {
            return written.await.map(|()| true);
        }
        // Pods need no warning here: they are retried, and their failure is logged then.
        if manifest.group_kind() != POD {
            let location = &manifest.location;
            tracing::warn!("{location}: an authorizer, webhook or policy holds up its controller");
        }
        self.has_timed_out = true;
        Ok(false)
    }

    fn controller_may_be_blocked(&self, registry: &Registry, manifest: &Manifest) -> bool {
        let namespace = manifest.namespace();
        let name = manifest.name();
        let (group, plural, object, part) = match manifest.group_kind() {
            CRD => (CRD.0, "customresourcedefinitions", ("", name), Subresource::STATUS),
            NAMESPACE => ("", "serviceaccounts", (name, "default"), Subresource::NONE),
            POD => ("", "serviceaccounts", (namespace, "default"), Subresource::NONE),
            RESOURCE_QUOTA => ("", "resourcequotas", (namespace, name), Subresource::STATUS),
            _ => return false,
        };
        let served = registry.served();
        let Some(store) = served.stores.find(group, plural) else { return false };
        let write = WriteContext::internal(registry, store, "", object, part);
        if write_needs_admission(&write) {
            return true;
        }
        let (controller, verb) = match manifest.group_kind() {
            NAMESPACE | POD => (Controller::ServiceAccount, "create"),
            RESOURCE_QUOTA => (Controller::ResourceQuota, "update"),
            _ => return false,
        };
        // In the startup dry run, controllers need no permissions.
        self.run == StartMode::Real && may_be_unauthorized(registry, controller, verb, &write)
    }
}
