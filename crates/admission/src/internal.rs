//! Items for the other crates of the workspace. They may change in any commit.

use std::collections::BTreeSet;

use crate::QuotaLocks;
pub use crate::dynamic::exemption::Exemption;
pub use crate::observer::{
    CallEnding, Observer, PodSecurityCounter, PodSecurityEvent, PodSecurityRequest, PolicyCheck,
    WebhookCall,
};

/// Says which quotas of a namespace, by their resourceVersions, will get no status.
pub fn set_uncountable_quotas(locks: &QuotaLocks, namespace: &str, versions: BTreeSet<String>) {
    locks.set_uncountable(namespace, versions);
}

/// Says whether a kube-controller-manager has taken over. Writes then do not wait until a quota is counted.
pub fn leave_quotas_to_others(locks: &QuotaLocks, is_left: bool) {
    locks.leave_to_others(is_left);
}
