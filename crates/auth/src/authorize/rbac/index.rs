//! The index of all roles and bindings: applies changes to them, and authorizes requests.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use api::quote::go_quote;

use super::aggregate::{ClusterRole, RuleSnapshot};
use super::grants::{Grant, Grants, IndexedBinding};
use super::name_key::NameKey;
use super::objects::{Binding, PolicyChange, PolicyObjects, RoleRef};
use super::roles::{Roles, Rules};
use super::rule::PolicyRule;
use crate::authorize::rules::{NonResourceRule, ResourceRule, UserRules};
use crate::authorize::{Attributes, Authorization, Decision, Target};
use crate::user::User;

/// The most times that one role's rules appear in the list of a user's rules. Kubernetes repeats
/// them for every binding, but many small bindings to a large role would then take gigabytes.
const ROLE_LISTINGS_MAX: usize = 4;

/// All roles and bindings, ready for lookups. A grant names its role and does not copy it, so that
/// a change of one object touches no other.
#[derive(Debug, Default)]
pub struct RbacIndex {
    roles: Roles,
    cluster_wide: Grants,
    by_namespace: BTreeMap<String, Grants>,
}

/// A change of one object, ready to be applied. The expensive work is done when it is created, so
/// that applying it holds the authorizer's lock only briefly.
pub(super) struct PreparedChange(IndexEdit);

enum IndexEdit {
    ClusterRole(Arc<ClusterRole>),
    Role { namespace: String, name: String, rules: Rules },
    Binding { is_cluster_wide: bool, binding: Arc<IndexedBinding> },
    Delete { kind: String, namespace: String, name: String },
}

/// The objects that changes have removed from the index, to be freed after the lock is released.
#[derive(Default)]
pub(super) struct ReplacedObjects {
    cluster_roles: Vec<Arc<ClusterRole>>,
    roles: Vec<Rules>,
    bindings: Vec<Arc<IndexedBinding>>,
}

impl PreparedChange {
    pub(super) fn all(changes: Vec<PolicyChange>) -> Vec<Self> {
        let mut edits = Vec::new();
        for change in changes {
            match change {
                PolicyChange::Put(objects) => edits.extend(IndexEdit::puts(objects)),
                PolicyChange::Delete { kind, namespace, name } => {
                    edits.push(IndexEdit::Delete { kind, namespace, name });
                }
            }
        }
        edits.into_iter().map(Self).collect()
    }
}

impl IndexEdit {
    fn puts(objects: PolicyObjects) -> impl Iterator<Item = Self> {
        let PolicyObjects { cluster_roles, cluster_role_bindings, roles, role_bindings } = objects;
        let cluster_roles = cluster_roles.into_iter().map(ClusterRole::new).map(Arc::new);
        let roles = roles.into_iter().map(|role| Self::Role {
            namespace: role.metadata.namespace,
            name: role.metadata.name,
            rules: role.rules.into(),
        });
        cluster_roles
            .map(Self::ClusterRole)
            .chain(roles)
            .chain(cluster_role_bindings.into_iter().map(|it| Self::binding(true, it)))
            .chain(role_bindings.into_iter().map(|it| Self::binding(false, it)))
    }

    fn binding(is_cluster_wide: bool, binding: Binding) -> Self {
        Self::Binding { is_cluster_wide, binding: Arc::new(IndexedBinding::new(binding)) }
    }
}

/// The rules of each role that is bound to a user, or the `roleRef` if the role does not exist.
pub(super) struct GrantedRoles(Vec<Result<RuleSnapshot, RoleRef>>);

impl GrantedRoles {
    pub(super) fn list(&self) -> UserRules {
        let mut found = UserRules::default();
        let mut errors = Vec::new();
        for role in &self.0 {
            match role {
                Ok(parts) => {
                    for rule in parts.iter() {
                        list_rule(&mut found, rule);
                    }
                }
                Err(error) => errors.push(error),
            }
        }
        if !errors.is_empty() {
            found.evaluation_error = join_errors(&errors);
        }
        found
    }
}

impl RbacIndex {
    /// Builds the index. Aggregated ClusterRoles get the rules of the roles they select.
    #[must_use]
    pub fn build(objects: &PolicyObjects) -> Self {
        let mut index = Self::default();
        index.apply(PreparedChange::all(vec![PolicyChange::Put(objects.clone())]));
        index
    }

    pub(super) fn apply(&mut self, changes: Vec<PreparedChange>) -> ReplacedObjects {
        let mut replaced = ReplacedObjects::default();

        for PreparedChange(edit) in changes {
            match edit {
                IndexEdit::ClusterRole(role) => {
                    replaced.cluster_roles.extend(self.roles.cluster_wide.put(role));
                }
                IndexEdit::Role { namespace, name, rules } => {
                    replaced.roles.extend(self.roles.put(namespace, name, rules));
                }
                IndexEdit::Binding { is_cluster_wide, binding } => {
                    let namespace = &binding.namespace;
                    let all = match is_cluster_wide {
                        true => &mut self.cluster_wide,
                        false => self.by_namespace.entry(namespace.clone()).or_default(),
                    };
                    replaced.bindings.extend(all.put(binding));
                }
                IndexEdit::Delete { kind, namespace, name } => {
                    self.remove(&kind, &namespace, &name, &mut replaced);
                }
            }
        }

        replaced
    }

    fn remove(&mut self, kind: &str, namespace: &str, name: &str, replaced: &mut ReplacedObjects) {
        match kind {
            "ClusterRole" => replaced.cluster_roles.extend(self.roles.cluster_wide.remove(name)),
            "Role" => replaced.roles.extend(self.roles.remove(namespace, name)),
            "ClusterRoleBinding" => {
                replaced.bindings.extend(self.cluster_wide.remove(&NameKey::of(name)));
            }
            "RoleBinding" => {
                let Some(grants) = self.by_namespace.get_mut(namespace) else { return };
                replaced.bindings.extend(grants.remove(&NameKey::of(name)));
                if grants.is_empty() {
                    self.by_namespace.remove(namespace);
                }
            }
            _ => {}
        }
    }

    /// Decides on one request: allowed if any rule of any of the user's bindings allows it,
    /// cluster-wide bindings first, then those of the request's namespace.
    #[must_use]
    pub fn authorize(&self, attributes: &Attributes<'_>) -> Authorization {
        let namespace = match attributes.target {
            Target::Resource(target) => target.namespace,
            Target::NonResource { .. } => "",
        };

        let mut errors = Vec::new();
        let mut tried = BTreeSet::new();
        for grant in self.grants(attributes.user, namespace) {
            let role = grant.binding.role();
            if tried.contains(&role) {
                continue;
            }
            let IndexedBinding { namespace, role_ref, .. } = &*grant.binding;
            match self.roles.any(role_ref, namespace, |rule| rule.allows(attributes)) {
                Some(true) => {
                    return Authorization {
                        decision: Decision::Allow,
                        reason: grant.reason().into(),
                    };
                }
                Some(false) => {}
                None => errors.push(role_ref),
            }
            tried.insert(role);
        }

        if errors.is_empty() {
            return Authorization::NO_OPINION;
        }
        let reason = format!("RBAC: {}", join_errors(&errors)).into();
        Authorization { decision: Decision::NoOpinion, reason }
    }

    /// Everything that a user's bindings allow in a namespace and cluster-wide.
    #[must_use]
    pub fn rules_for(&self, user: &User, namespace: &str) -> UserRules {
        self.granted(user, namespace).list()
    }

    pub(super) fn granted(&self, user: &User, namespace: &str) -> GrantedRoles {
        let mut listings = BTreeMap::new();
        let mut roles = Vec::new();
        for Grant { binding, .. } in self.grants(user, namespace) {
            let count: &mut usize = listings.entry(binding.role()).or_default();
            *count += 1;
            if *count <= ROLE_LISTINGS_MAX {
                let found = self.roles.find(&binding.role_ref, &binding.namespace);
                roles.push(found.ok_or_else(|| binding.role_ref.clone()));
            }
        }
        GrantedRoles(roles)
    }

    fn grants<'a>(&'a self, user: &'a User, namespace: &str) -> impl Iterator<Item = &'a Grant> {
        let namespaced = self.by_namespace.get(namespace).filter(|_| !namespace.is_empty());
        std::iter::once(&self.cluster_wide).chain(namespaced).flat_map(|grants| grants.of(user))
    }
}

fn list_rule(found: &mut UserRules, rule: &PolicyRule) {
    if !rule.resources.is_empty() {
        found.resource_rules.push(ResourceRule {
            verbs: rule.verbs.clone(),
            api_groups: rule.api_groups.clone(),
            resources: rule.resources.clone(),
            resource_names: rule.resource_names.clone(),
        });
    }
    if !rule.non_resource_urls.is_empty() {
        found.non_resource_rules.push(NonResourceRule {
            verbs: rule.verbs.clone(),
            non_resource_urls: rule.non_resource_urls.clone(),
        });
    }
}

/// The message for missing roles, without duplicates. Several errors are put in brackets.
fn join_errors(missing: &[&RoleRef]) -> String {
    let not_found = |role: &&RoleRef| {
        let kind = if role.kind == "ClusterRole" { "clusterrole" } else { "role" };
        format!("{kind}.rbac.authorization.k8s.io {} not found", go_quote(&role.name))
    };
    let mut seen = BTreeSet::new();
    let unique: Vec<_> =
        missing.iter().map(not_found).filter(|error| seen.insert(error.clone())).collect();
    match unique.as_slice() {
        [only] => only.clone(),
        several => format!("[{}]", several.join(", ")),
    }
}
