//! Items for the other crates of the workspace. They may change in any commit.

use std::collections::BTreeSet;
use std::sync::Arc;

use crate::QuotaLocks;
pub use crate::dynamic::exemption::Exemption;
use crate::dynamic::{DynamicAdmission, WebhookCredentials};
pub use crate::observer::{
    CallEnding, Observer, PodSecurityCounter, PodSecurityEvent, PodSecurityRequest, PolicyCheck,
    WebhookCall,
};

/// Like [`DynamicAdmission::with_credentials`], but it and the chains made with it report to `observer`.
#[must_use]
pub fn observed(
    credentials: Arc<WebhookCredentials>,
    observer: Arc<dyn Observer>,
) -> DynamicAdmission {
    DynamicAdmission::new(credentials, Some(observer))
}

/// For the trial of a start, which calls no webhook.
#[must_use]
pub fn for_trial(credentials: Arc<WebhookCredentials>) -> DynamicAdmission {
    DynamicAdmission::for_trial(credentials)
}

/// Says which quotas of a namespace, by their resourceVersions, will get no status.
pub fn set_uncountable_quotas(locks: &QuotaLocks, namespace: &str, versions: BTreeSet<String>) {
    locks.set_uncountable(namespace, versions);
}

/// Says whether a kube-controller-manager has taken over. Writes then do not wait until a quota is counted.
pub fn leave_quotas_to_others(locks: &QuotaLocks, is_left: bool) {
    locks.leave_to_others(is_left);
}
