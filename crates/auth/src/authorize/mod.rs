//! Authorization: the authorizers, their union, and the Forbidden error.

mod attributes;
mod deferred;
mod forbidden;
mod modes;
pub mod node;
pub mod rbac;
mod rules;
#[cfg(test)]
mod tests;

use std::borrow::Cow;

pub use attributes::{Attributes, ResourceTarget, Target};
pub use deferred::{Deferred, RemoteAuthorizer, Verdict, decide};
pub use forbidden::Forbidden;
pub use modes::{AlwaysAllow, AlwaysDeny, AuthorizationMode, Union, UnknownMode};
pub use rules::{NonResourceRule, ResourceRule, UserRules};

use crate::user::User;

/// An authorizer's decision on a request.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Decision {
    /// The request is allowed; later authorizers are skipped.
    Allow,
    /// The request is denied; later authorizers are skipped.
    Deny,
    /// The next authorizer decides. The request is denied if none does.
    NoOpinion,
}

/// A decision with its reason.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Authorization {
    /// The decision.
    pub decision: Decision,
    /// The reason; may be empty.
    pub reason: Cow<'static, str>,
}

impl Authorization {
    /// Allow, without a reason.
    pub const ALLOW: Self = Self { decision: Decision::Allow, reason: Cow::Borrowed("") };
    /// No opinion, without a reason.
    pub const NO_OPINION: Self = Self { decision: Decision::NoOpinion, reason: Cow::Borrowed("") };

    /// Whether the request is allowed.
    #[must_use]
    pub fn is_allowed(&self) -> bool {
        self.decision == Decision::Allow
    }
}

/// Decides what users may do.
pub trait Authorizer: Send + Sync {
    /// Decides on one request.
    fn authorize(&self, attributes: &Attributes<'_>) -> Authorization;

    /// Lists a user's permissions in a namespace, as far as this authorizer can.
    fn rules_for(&self, user: &User, namespace: &str) -> UserRules;

    /// Returns the asynchronous interface of an authorizer that may call a webhook. Synchronous
    /// code needs [`Deferred`] to have the webhook called.
    fn remote(&self) -> Option<&dyn RemoteAuthorizer> {
        None
    }

    /// Whether a user has a permission on a resource.
    fn allows(&self, user: &User, verb: &str, target: ResourceTarget<'_>) -> bool {
        self.authorize(&Attributes { user, verb, target: Target::Resource(target) }).is_allowed()
    }

    /// Authorizes a request, and turns a denial into an error.
    ///
    /// # Errors
    /// [`Forbidden`] unless the decision is [`Decision::Allow`].
    fn check(&self, attributes: &Attributes<'_>) -> Result<(), Forbidden> {
        let authorization = self.authorize(attributes);
        if authorization.is_allowed() {
            return Ok(());
        }
        Err(Forbidden::new(attributes, &authorization.reason))
    }
}
