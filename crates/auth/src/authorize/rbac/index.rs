//! RBAC policy indexed by subject, so that a request reads only the bindings of its user.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use validation::text::go_quote;

use super::aggregate::{ClusterRole, Parts};
use super::objects::{Binding, PolicyChange, PolicyObjects, RoleRef, Subject};
use super::roles::{Roles, Rules};
use super::rule::PolicyRule;
use crate::authorize::rules::{NonResourceRule, ResourceRule, UserRules};
use crate::authorize::{Attributes, Authorization, Decision, Target};
use crate::user::{ServiceAccountName, User};

/// All roles and bindings, ready for lookups. A grant names its role and does not copy it, so that a
/// change of one object touches no other.
#[derive(Debug, Default)]
pub struct RbacIndex {
    roles: Roles,
    cluster_wide: Grants,
    by_namespace: BTreeMap<String, Grants>,
}

/// Grants by the name of their subject, and then in the order of their bindings' names.
type BySubject = BTreeMap<String, BTreeMap<Arc<str>, Vec<Grant>>>;

/// The bindings of one namespace or of the cluster, indexed by subject.
#[derive(Debug, Default)]
struct Grants {
    bindings: BTreeMap<Arc<str>, Arc<Binding>>,
    by_user: BySubject,
    by_group: BySubject,
}

/// A binding for one of its subjects.
#[derive(Debug, Clone)]
struct Grant {
    /// Names the binding, role and subject in the reason of an Allow decision.
    description: String,
    binding: Arc<Binding>,
}

/// A change of one object. All that grows with the object's size is done when this is made, so that
/// applying it holds the authorizer's lock only briefly.
pub(super) struct Prepared(Edit);

enum Edit {
    ClusterRole(Arc<ClusterRole>),
    Role { namespace: String, name: String, rules: Rules },
    Binding { is_cluster_wide: bool, binding: Arc<Binding>, grants: Vec<(Holder, Grant)> },
    Delete { kind: String, namespace: String, name: String },
}

/// The name under which a subject's grants are found.
enum Holder {
    User(String),
    Group(String),
}

/// What a change has taken out of the index, to be freed after the lock is released.
#[derive(Default)]
pub(super) struct Replaced {
    cluster_roles: Vec<Arc<ClusterRole>>,
    roles: Vec<Rules>,
    bindings: Vec<Arc<Binding>>,
}

impl Prepared {
    pub(super) fn all(changes: Vec<PolicyChange>) -> Vec<Self> {
        let mut edits = Vec::new();
        for change in changes {
            match change {
                PolicyChange::Put(objects) => edits.extend(Edit::puts(objects)),
                PolicyChange::Delete { kind, namespace, name } => {
                    edits.push(Edit::Delete { kind, namespace, name });
                }
            }
        }
        edits.into_iter().map(Self).collect()
    }
}

impl Edit {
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
        let binding = Arc::new(binding);
        let grant = |subject: &Subject| {
            let description = describe(&binding, subject);
            let grant = Grant { description, binding: Arc::clone(&binding) };
            Some((Holder::of(subject, &binding)?, grant))
        };
        let grants = binding.subjects.iter().filter_map(grant).collect();
        Self::Binding { is_cluster_wide, binding, grants }
    }
}

impl Holder {
    fn of(subject: &Subject, binding: &Binding) -> Option<Self> {
        match subject.kind.as_str() {
            "User" => Some(Self::User(subject.name.clone())),
            "Group" => Some(Self::Group(subject.name.clone())),
            "ServiceAccount" => service_account_user(subject, binding).map(Self::User),
            _ => None,
        }
    }
}

/// The roles that a user's bindings grant, or the references to those that do not exist.
pub(super) struct Granted(Vec<Result<Parts, RoleRef>>);

impl Granted {
    pub(super) fn list(&self) -> UserRules {
        let mut found = UserRules::default();
        let mut errors = Vec::new();
        for role in &self.0 {
            match role {
                Ok(parts) => parts.iter().for_each(|rule| list_rule(&mut found, rule)),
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
        index.apply(Prepared::all(vec![PolicyChange::Put(objects.clone())]));
        index
    }

    pub(super) fn apply(&mut self, changes: Vec<Prepared>) -> Replaced {
        let mut replaced = Replaced::default();
        for Prepared(edit) in changes {
            match edit {
                Edit::ClusterRole(role) => {
                    replaced.cluster_roles.extend(self.roles.cluster_wide.put(role));
                }
                Edit::Role { namespace, name, rules } => {
                    replaced.roles.extend(self.roles.put(namespace, name, rules));
                }
                Edit::Binding { is_cluster_wide, binding, grants } => {
                    let namespace = &binding.metadata.namespace;
                    let all = match is_cluster_wide {
                        true => &mut self.cluster_wide,
                        false => self.by_namespace.entry(namespace.clone()).or_default(),
                    };
                    replaced.bindings.extend(all.put(binding, grants));
                }
                Edit::Delete { kind, namespace, name } => {
                    self.remove(&kind, &namespace, &name, &mut replaced);
                }
            }
        }
        replaced
    }

    fn remove(&mut self, kind: &str, namespace: &str, name: &str, replaced: &mut Replaced) {
        match kind {
            "ClusterRole" => replaced.cluster_roles.extend(self.roles.cluster_wide.remove(name)),
            "Role" => replaced.roles.extend(self.roles.remove(namespace, name)),
            "ClusterRoleBinding" => replaced.bindings.extend(self.cluster_wide.remove(name)),
            "RoleBinding" => {
                let Some(grants) = self.by_namespace.get_mut(namespace) else { return };
                replaced.bindings.extend(grants.remove(name));
                if grants.bindings.is_empty() {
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
        for grant in self.grants(attributes.user, namespace) {
            let Binding { metadata, role_ref, .. } = &*grant.binding;
            match self.roles.any(role_ref, &metadata.namespace, |rule| rule.allows(attributes)) {
                Some(true) => {
                    let reason = ["RBAC: allowed by ", &grant.description].concat().into();
                    return Authorization { decision: Decision::Allow, reason };
                }
                Some(false) => {}
                None => errors.push(role_ref),
            }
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

    pub(super) fn granted(&self, user: &User, namespace: &str) -> Granted {
        let role = |grant: &Grant| {
            let Binding { metadata, role_ref, .. } = &*grant.binding;
            self.roles.find(role_ref, &metadata.namespace).ok_or_else(|| role_ref.clone())
        };
        Granted(self.grants(user, namespace).map(role).collect())
    }

    fn grants<'a>(&'a self, user: &'a User, namespace: &str) -> impl Iterator<Item = &'a Grant> {
        let namespaced = self.by_namespace.get(namespace).filter(|_| !namespace.is_empty());
        std::iter::once(&self.cluster_wide).chain(namespaced).flat_map(|grants| grants.of(user))
    }
}

impl Grants {
    /// Returns the binding that it replaces.
    fn put(&mut self, binding: Arc<Binding>, grants: Vec<(Holder, Grant)>) -> Option<Arc<Binding>> {
        let name: Arc<str> = Arc::from(binding.metadata.name.as_str());
        let replaced = self.remove(&name);
        for (holder, grant) in grants {
            let (map, who) = self.place(holder);
            map.entry(who).or_default().entry(Arc::clone(&name)).or_default().push(grant);
        }
        self.bindings.insert(name, binding);
        replaced
    }

    fn remove(&mut self, name: &str) -> Option<Arc<Binding>> {
        let binding = self.bindings.remove(name)?;
        for holder in binding.subjects.iter().filter_map(|it| Holder::of(it, &binding)) {
            let (map, who) = self.place(holder);
            let Some(grants) = map.get_mut(&who) else { continue };
            grants.remove(name);
            if grants.is_empty() {
                map.remove(&who);
            }
        }
        Some(binding)
    }

    /// The map that has a subject's grants, and its key there.
    fn place(&mut self, holder: Holder) -> (&mut BySubject, String) {
        match holder {
            Holder::User(name) => (&mut self.by_user, name),
            Holder::Group(name) => (&mut self.by_group, name),
        }
    }

    fn of<'a>(&'a self, user: &'a User) -> impl Iterator<Item = &'a Grant> {
        let as_user = self.by_user.get(&user.name);
        let as_member = user.groups.iter().filter_map(|group| self.by_group.get(group));
        as_user.into_iter().chain(as_member).flat_map(BTreeMap::values).flatten()
    }
}

fn service_account_namespace<'a>(subject: &'a Subject, binding: &'a Binding) -> &'a str {
    if subject.namespace.is_empty() { &binding.metadata.namespace } else { &subject.namespace }
}

fn service_account_user(subject: &Subject, binding: &Binding) -> Option<String> {
    let namespace = service_account_namespace(subject, binding);
    let account = ServiceAccountName { namespace, name: &subject.name };
    (!namespace.is_empty()).then(|| account.user_name())
}

fn describe(binding: &Binding, subject: &Subject) -> String {
    let Binding { metadata, role_ref, .. } = binding;
    let (kind, name) = match metadata.namespace.as_str() {
        "" => ("ClusterRoleBinding", go_quote(&metadata.name)),
        namespace => ("RoleBinding", go_quote(&format!("{}/{namespace}", metadata.name))),
    };
    let to = match subject.kind.as_str() {
        "ServiceAccount" => {
            format!("{}/{}", subject.name, service_account_namespace(subject, binding))
        }
        _ => subject.name.clone(),
    };
    let role = go_quote(&role_ref.name);
    format!("{kind} {name} of {} {role} to {} {}", role_ref.kind, subject.kind, go_quote(&to))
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
