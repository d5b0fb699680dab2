//! Impersonation: making a request as another user.
//!
//! There are two kinds of permission. The classic one is the verb `impersonate` on the target user.
//! The constrained ones need `impersonate:<mode>` on the target user, and also
//! `impersonate-on:<mode>:<verb>` on the target of the request.

mod extra;
mod headers;
mod identity;
#[cfg(test)]
mod tests;

pub use headers::{NoUserName, requested_user, strip_headers};
pub(crate) use headers::{extra_key, header_text};

use std::collections::BTreeMap;

use crate::authorize::{Attributes, Authorizer, Forbidden};
use crate::user::{ANONYMOUS, NODE_NAME_KEY, ServiceAccountName, UNAUTHENTICATED_GROUP, User};
use crate::user::{is_service_account, node_name};
use identity::IdentityCheck;

/// Whether constrained impersonation is on (feature gate `ConstrainedImpersonation`).
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ConstrainedImpersonation {
    /// The constrained modes are tried before the classic one.
    Enabled,
    /// Only the classic permission counts.
    Disabled,
}

/// A mode of constrained impersonation. The modes are tried in this order.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum ConstrainedMode {
    /// A service account acts as the node that its own token names.
    AssociatedNode,
    /// Any requester acts as any node.
    ArbitraryNode,
    /// Any requester acts as a service account.
    ServiceAccount,
    /// Any requester acts as a user that is neither a node nor a service account.
    UserInfo,
}

/// The result of an allowed impersonation.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Impersonated {
    /// The impersonated user, including implied groups such as `system:authenticated`.
    pub user: User,
    /// The verb of the constrained mode that allowed the impersonation, for the audit log. `None`
    /// if the classic permission allowed it.
    pub constraint: Option<&'static str>,
}

/// In the mode `associated-node`, the requester's extras are replaced by this one key, which lists
/// their keys. The permission checks then cannot depend on which node the token names.
const ASSOCIATED_NODE_KEYS: &str = "authentication.kubernetes.io/associated-node-keys";

/// Decides whether the user of `attributes` may make that request as the `wanted` user, who comes
/// from [`requested_user`].
///
/// # Errors
/// The [`Forbidden`] error of the first constrained mode that applies to the `wanted` user, or that
/// of the classic permission if the gate is off or no mode applies.
pub fn impersonate(
    authorizer: &dyn Authorizer,
    gate: ConstrainedImpersonation,
    attributes: &Attributes<'_>,
    wanted: &User,
) -> Result<Impersonated, Forbidden> {
    let mut first_refusal = None;
    if gate == ConstrainedImpersonation::Enabled {
        for mode in
            ConstrainedMode::ALL.into_iter().filter(|mode| mode.applies(attributes.user, wanted))
        {
            match mode.try_impersonate(authorizer, attributes, wanted) {
                Ok(user) => {
                    return Ok(Impersonated { user, constraint: Some(mode.identity_verb()) });
                }
                Err(refusal) => first_refusal = first_refusal.or(Some(refusal)),
            }
        }
    }

    match IdentityCheck::classic(authorizer, attributes.user).check(wanted) {
        Ok(user) => Ok(Impersonated { user: with_implied_group(user), constraint: None }),
        Err(refusal) => Err(first_refusal.unwrap_or(refusal)),
    }
}

impl ConstrainedMode {
    const ALL: [Self; 4] =
        [Self::AssociatedNode, Self::ArbitraryNode, Self::ServiceAccount, Self::UserInfo];

    fn name(self) -> &'static str {
        match self {
            Self::AssociatedNode => "associated-node",
            Self::ArbitraryNode => "arbitrary-node",
            Self::ServiceAccount => "serviceaccount",
            Self::UserInfo => "user-info",
        }
    }

    fn identity_verb(self) -> &'static str {
        match self {
            Self::AssociatedNode => "impersonate:associated-node",
            Self::ArbitraryNode => "impersonate:arbitrary-node",
            Self::ServiceAccount => "impersonate:serviceaccount",
            Self::UserInfo => "impersonate:user-info",
        }
    }

    fn applies(self, requester: &User, wanted: &User) -> bool {
        let only_name =
            wanted.uid.is_empty() && wanted.groups.is_empty() && wanted.extra.is_empty();
        let node = node_name(&wanted.name);
        match self {
            Self::AssociatedNode => only_name && node.is_some() && bound_node(requester) == node,
            Self::ArbitraryNode => only_name && node.is_some(),
            Self::ServiceAccount => only_name && is_service_account(&wanted.name),
            Self::UserInfo => node.is_none() && !is_service_account(&wanted.name),
        }
    }

    fn try_impersonate(
        self,
        authorizer: &dyn Authorizer,
        attributes: &Attributes<'_>,
        wanted: &User,
    ) -> Result<User, Forbidden> {
        let masked = (self == Self::AssociatedNode).then(|| mask_extra(attributes.user));
        let requester = masked.as_ref().unwrap_or(attributes.user);
        let verb = format!("impersonate-on:{}:{}", self.name(), attributes.verb);
        authorizer.check(&Attributes { user: requester, verb: &verb, ..*attributes })?;
        IdentityCheck::constrained(authorizer, requester, self)
            .check(wanted)
            .map(with_implied_group)
    }
}

/// The node that a service account's token names: the bound node, or the node of the bound pod.
fn bound_node(requester: &User) -> Option<&str> {
    ServiceAccountName::from_user_name(&requester.name)?;
    match requester.extra.get(NODE_NAME_KEY)?.as_slice() {
        [node] => Some(node),
        _ => None,
    }
}

fn mask_extra(requester: &User) -> User {
    let keys = requester.extra.keys().cloned().collect();
    let extra = BTreeMap::from([(ASSOCIATED_NODE_KEYS.to_owned(), keys)]);
    User { extra, ..requester.clone() }
}

/// Adds `system:authenticated` or `system:unauthenticated`.
fn with_implied_group(mut user: User) -> User {
    if user.name == ANONYMOUS {
        user.ensure_group(UNAUTHENTICATED_GROUP);
    }
    user.ensure_authenticated();
    user
}
