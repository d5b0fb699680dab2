//! Items for the other crates of the workspace. They may change in any commit.

use std::path::Path;
use std::time::Duration;

use crate::aggregation::Aggregator;
pub use crate::aggregation::content::{ContentError, RemoteNamespace};
use crate::{AccessWebhook, AuditWebhook, Endpoint, KubeconfigError, Policy, Version, kubeconfig};

/// Like [`Endpoint::read`]. With `reloads_ca`, it follows the file `certificate-authority`.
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

/// Whether kube-apiserver may accept the kubeconfig.
#[must_use]
pub fn is_kubeconfig_restriction(error: &KubeconfigError) -> bool {
    error.is_restriction(kubeconfig::is_in_pod())
}

/// A webhook that this server cannot call. It denies every request that it would be asked about.
#[must_use]
pub fn denying_webhook(why: String, policy: Policy) -> AccessWebhook {
    AccessWebhook::of(Err(why), policy)
}

/// Like [`AuditWebhook::read`]. With `reloads_ca`, it follows the file `certificate-authority`.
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
