//! Who may read and write Faults.

use std::borrow::Cow;

use auth::User;
use auth::authorize::{Attributes, Authorization, Authorizer, Decision, Target, UserRules};

use crate::GROUP;

/// Denies access to Faults to everyone outside `system:masters`. It runs before the other
/// authorizers, because a Fault can block any request, and no wildcard in an RBAC role was meant to
/// allow that. Only lists and watches by kube-controller-manager are left to the other authorizers.
#[derive(Debug, Clone, Copy)]
pub struct MastersOnly;

impl Authorizer for MastersOnly {
    fn authorize(&self, attributes: &Attributes<'_>) -> Authorization {
        match attributes.target {
            Target::Resource(target)
                if target.group == GROUP
                    && !attributes.user.is_in("system:masters")
                    && !is_garbage_collectors_read(attributes) =>
            {
                Authorization {
                    decision: Decision::Deny,
                    reason: Cow::Borrowed("only the group system:masters may use Faults"),
                }
            }
            _ => Authorization::NO_OPINION,
        }
    }

    fn rules_for(&self, _: &User, _: &str) -> UserRules {
        UserRules::default()
    }
}

/// Whether kube-controller-manager lists or watches. Its garbage collector watches every resource
/// in discovery. If it cannot list one, it waits 30 seconds at startup and after each discovery
/// change.
fn is_garbage_collectors_read(attributes: &Attributes<'_>) -> bool {
    attributes.user.name == "system:kube-controller-manager"
        && matches!(attributes.verb, "list" | "watch")
}
