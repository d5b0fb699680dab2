//! Role-based access control: roles list permissions, and bindings grant them to subjects.
//!
//! Roles and bindings are kept in an [`index::RbacIndex`], which is updated when they change.
//! Requests read it, and cache in it the rules of the aggregated roles that they look up.
//!
//! Contention: a change locks the index to insert roles and grants that were prepared beforehand. A
//! change that revokes the permission of the ClusterRole aggregation controller also inserts the
//! aggregated roles again. A lookup scans the rules of one user's bindings. After a change of a
//! ClusterRole that a selector may match, the first lookup of each aggregated role searches an
//! index of labels. A selector with only `NotIn` or `DoesNotExist` scans all ClusterRoles.

mod aggregate;
pub mod bootstrap;
mod escalation;
mod grants;
mod held;
mod index;
mod name_key;
mod objects;
mod roles;
mod rule;
#[cfg(test)]
mod tests;

use std::sync::Arc;

use arc_swap::ArcSwapOption;
use parking_lot::RwLock;

pub use aggregate::effective_rules;
pub use escalation::{TooManyRights, has_every_right, uncovered};
pub use index::RbacIndex;
pub use objects::{
    AggregationRule, Binding, LabelSelector, LabelSelectorRequirement, Metadata, ObjectError,
    PolicyChange, PolicyObjects, Role, RoleRef, Subject,
};
pub use rule::PolicyRule;

use super::{Attributes, Authorization, Authorizer, UserRules};
use crate::user::User;

/// The RBAC authorizer. Its policy can be updated while it is in use.
#[derive(Debug, Default)]
pub struct RbacAuthorizer {
    index: RwLock<RbacIndex>,
    ceiling: ArcSwapOption<Self>,
}

impl RbacAuthorizer {
    /// An authorizer with a policy.
    #[must_use]
    pub fn new(index: RbacIndex) -> Self {
        Self { index: RwLock::new(index), ceiling: ArcSwapOption::empty() }
    }

    /// Sets or removes a second policy as an upper bound: a request is allowed only if both
    /// policies allow it.
    pub fn set_ceiling(&self, ceiling: Option<Arc<Self>>) {
        self.ceiling.store(ceiling);
    }

    /// Replaces the whole policy.
    pub fn replace(&self, index: RbacIndex) {
        let old = std::mem::replace(&mut *self.index.write(), index);
        // The lock is already released, so freeing the old policy blocks no request.
        drop(old);
    }

    /// Applies changes in order and atomically: no request sees only some of them.
    pub fn apply(&self, changes: Vec<PolicyChange>) {
        self.apply_and_amend(changes, |_| Vec::new());
    }

    /// Applies `changes`, and then the further changes that `amend` derives from the result, all
    /// atomically. `amend` runs under the authorizer's lock, so it must not call the authorizer.
    pub fn apply_and_amend(
        &self,
        changes: Vec<PolicyChange>,
        amend: impl FnOnce(&RbacIndex) -> Vec<PolicyChange>,
    ) {
        let prepared = index::PreparedChange::all(changes);
        let mut index = self.index.write();
        let replaced = index.apply(prepared);
        let amendments = index::PreparedChange::all(amend(&index));
        let amended = index.apply(amendments);
        drop(index);
        // Free the replaced objects only after the lock is released.
        drop((replaced, amended));
    }
}

impl Authorizer for RbacAuthorizer {
    fn authorize(&self, attributes: &Attributes<'_>) -> Authorization {
        if let Some(ceiling) = &*self.ceiling.load() {
            let authorization = ceiling.authorize(attributes);
            if !authorization.is_allowed() {
                return authorization;
            }
        }
        self.index.read().authorize(attributes)
    }

    fn rules_for(&self, user: &User, namespace: &str) -> UserRules {
        let ceiling = self.ceiling.load_full();
        // The rules are copied after the lock is released.
        let granted = self.index.read().granted(user, namespace);
        let mut rules = granted.list();
        if let Some(ceiling) = ceiling {
            let kept = ceiling.rules_for(user, namespace);
            rules.resource_rules.retain(|rule| kept.resource_rules.contains(rule));
            rules.non_resource_rules.retain(|rule| kept.non_resource_rules.contains(rule));
        }
        rules
    }
}
