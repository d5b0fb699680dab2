//! Items for the other crates of the workspace. They may change in any commit.

use std::path::Path;
use std::time::Duration;

use crate::aggregation::Aggregator;
pub use crate::aggregation::content::{ContentError, RemoteNamespace};
use crate::{AccessWebhook, AuditWebhook, Endpoint, KubeconfigError, Policy, Version, kubeconfig};

/// Like [`Endpoint::read`]. With `reloads_ca`, the `certificate-authority` file is reloaded when it
/// changes.
///
/// # Errors
///
/// [`KubeconfigError`]
pub fn read_endpoint(
    path: &Path,
    version: Version,
    timeout: Duration,
    reloads_ca: bool,
) -> Result<Endpoint, KubeconfigError> {
    Ok(Endpoint::new(kubeconfig::read(path, reloads_ca)?, version, timeout))
}

/// Whether the error may be a limitation of this server, so that kube-apiserver might accept the
/// kubeconfig.
#[must_use]
pub fn is_kubeconfig_restriction(error: &KubeconfigError) -> bool {
    error.is_restriction(kubeconfig::is_in_pod())
}

/// Stands in for a webhook that this server cannot call. It denies every request that meets the
/// webhook's match conditions.
#[must_use]
pub fn denying_webhook(why: String, policy: Policy) -> AccessWebhook {
    AccessWebhook::of(Err(why), policy)
}

/// Like [`AuditWebhook::read`]. With `reloads_ca`, the `certificate-authority` file is reloaded
/// when it changes.
///
/// # Errors
///
/// [`KubeconfigError`]
pub fn read_audit_webhook(path: &Path, reloads_ca: bool) -> Result<AuditWebhook, KubeconfigError> {
    kubeconfig::read(path, reloads_ca).map(AuditWebhook)
}

/// The plural of a kind on an available aggregated API server, and whether it is namespaced.
#[must_use]
pub fn resource_of_kind(
    aggregator: &Aggregator,
    api_service: &str,
    is_kind: &dyn Fn(&str) -> bool,
) -> Option<(String, bool)> {
    aggregator.listing().remote(api_service)?.resource_of_kind(is_kind)
}
