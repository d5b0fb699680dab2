//! Deprecated items, which are kept for programs that were written against a release.

use features::Features;
use serde_json::Value;

use crate::authorize::node::NodeAuthorizer;
use crate::authorize::rbac::PolicyObjects;
use crate::authorize::rbac::bootstrap::{BootstrapError, objects_for, policy_mentioning};
use crate::request_info::{MutatingKind, RequestInfo};

/// [`objects_for`] for the default Kubernetes version.
#[deprecated(
    since = "0.1.5",
    note = "assumes Kubernetes 1.37; use `auth::authorize::rbac::bootstrap::objects_for`"
)]
pub fn objects() -> impl Iterator<Item = Result<Value, BootstrapError>> {
    objects_for(Features::default())
}

/// The default roles and bindings, parsed for the authorizer.
///
/// # Errors
/// [`BootstrapError`] if the data is broken.
#[deprecated(
    since = "0.1.5",
    note = "assumes Kubernetes 1.37; use `auth::authorize::rbac::bootstrap::objects_for`"
)]
pub fn policy() -> Result<PolicyObjects, BootstrapError> {
    policy_mentioning("", &Features::default())
}

impl NodeAuthorizer {
    /// [`Self::for_features`] for the default Kubernetes version.
    #[deprecated(
        since = "0.1.5",
        note = "assumes Kubernetes 1.37; use `auth::authorize::node::NodeAuthorizer::for_features`"
    )]
    pub fn try_new() -> Result<Self, BootstrapError> {
        Self::for_features(&Features::default())
    }
}

impl RequestInfo {
    /// The in-flight limit that the request counts against, unless it is long-running.
    #[must_use]
    #[deprecated(since = "0.1.5", note = "use `apf::digest::RequestKind::of_verb`")]
    pub fn mutating_kind(&self) -> MutatingKind {
        match self.verb.as_str() {
            "get" | "list" | "watch" => MutatingKind::ReadOnly,
            _ => MutatingKind::Mutating,
        }
    }
}
