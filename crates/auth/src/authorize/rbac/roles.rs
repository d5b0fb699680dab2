//! The rules of every Role and ClusterRole, indexed for lookup by `roleRef`.

use std::collections::BTreeMap;
use std::sync::Arc;

use super::aggregate::{ClusterRoles, RuleSnapshot};
use super::objects::RoleRef;
use super::rule::PolicyRule;

/// The rules that one role lists.
pub(super) type Rules = Arc<[PolicyRule]>;

#[derive(Debug, Default)]
pub(super) struct Roles {
    pub(super) cluster_wide: ClusterRoles,
    /// The rules of the Roles, by namespace and name.
    namespaced: BTreeMap<String, BTreeMap<String, Rules>>,
}

impl Roles {
    /// The rules that a binding in a namespace refers to; `None` if there is no such role.
    pub(super) fn find(&self, role: &RoleRef, namespace: &str) -> Option<RuleSnapshot> {
        match role.kind.as_str() {
            "ClusterRole" => self.cluster_wide.find(&role.name),
            _ => Some(RuleSnapshot::of(self.namespaced.get(namespace)?.get(&role.name)?)),
        }
    }

    /// Whether any rule of the referenced role passes `test`; `None` if there is no such role.
    pub(super) fn any(
        &self,
        role: &RoleRef,
        namespace: &str,
        test: impl Fn(&PolicyRule) -> bool,
    ) -> Option<bool> {
        match role.kind.as_str() {
            "ClusterRole" => self.cluster_wide.any(&role.name, test),
            _ => Some(self.namespaced.get(namespace)?.get(&role.name)?.iter().any(test)),
        }
    }

    /// Adds a Role, and returns the rules of the previous Role of that name.
    pub(super) fn put(&mut self, namespace: String, name: String, rules: Rules) -> Option<Rules> {
        self.namespaced.entry(namespace).or_default().insert(name, rules)
    }

    pub(super) fn remove(&mut self, namespace: &str, name: &str) -> Option<Rules> {
        let roles = self.namespaced.get_mut(namespace)?;
        let removed = roles.remove(name);
        if roles.is_empty() {
            self.namespaced.remove(namespace);
        }
        removed
    }
}
