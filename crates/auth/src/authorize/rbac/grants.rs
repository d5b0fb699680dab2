//! Bindings indexed by subject, so that a request reads only those of its user.

use std::collections::{BTreeMap, BTreeSet};
use std::ptr;
use std::sync::Arc;

use api::quote::go_quote;

use super::name_key::NameKey;
use super::objects::{Binding, RoleRef, Subject};
use crate::user::{ServiceAccountName, User};

/// Grants by the name of their subject, and then in the order of their bindings' names.
type BySubject = BTreeMap<Arc<str>, BTreeMap<NameKey, Grant>>;

/// The bindings of one namespace or of the cluster.
#[derive(Debug, Default)]
pub(super) struct Grants {
    bindings: BTreeMap<NameKey, Arc<IndexedBinding>>,
    by_user: BySubject,
    by_group: BySubject,
}

/// A binding, prepared for lookups. The grants of all its subjects share it.
#[derive(Debug)]
pub(super) struct IndexedBinding {
    key: NameKey,
    pub(super) namespace: String,
    pub(super) role_ref: RoleRef,
    /// The text that names the binding and its role in the reason of an Allow decision.
    description: String,
    /// The distinct subjects, each with the text that names it in the reason of an Allow decision.
    holders: BTreeMap<SubjectKey, Arc<str>>,
}

/// The user or group name under which a subject is indexed. A service account is indexed as a user.
#[derive(Debug, PartialEq, Eq, PartialOrd, Ord)]
enum SubjectKey {
    User(Arc<str>),
    Group(Arc<str>),
}

/// A binding together with one of its subjects.
#[derive(Debug)]
pub(super) struct Grant {
    pub(super) binding: Arc<IndexedBinding>,
    subject: Arc<str>,
}

impl Grant {
    /// The reason of an Allow decision.
    pub(super) fn reason(&self) -> String {
        ["RBAC: allowed by ", &self.binding.description, " to ", &self.subject].concat()
    }
}

impl IndexedBinding {
    pub(super) fn new(Binding { metadata, subjects, role_ref }: Binding) -> Self {
        let mut holders = BTreeMap::new();
        for (holder, described) in subjects.iter().filter_map(|it| holder(it, &metadata.namespace))
        {
            holders.entry(holder).or_insert(described);
        }

        let (kind, name) = match metadata.namespace.as_str() {
            "" => ("ClusterRoleBinding", go_quote(&metadata.name)),
            namespace => ("RoleBinding", go_quote(&format!("{}/{namespace}", metadata.name))),
        };
        Self {
            key: NameKey::of(&metadata.name),
            namespace: metadata.namespace,
            description: format!("{kind} {name} of {} {}", role_ref.kind, go_quote(&role_ref.name)),
            role_ref,
            holders,
        }
    }

    /// The namespace and name of the bound role. The namespace is `None` for a ClusterRole.
    pub(super) fn role(&self) -> (Option<&str>, &str) {
        let is_namespaced = self.role_ref.kind != "ClusterRole";
        (is_namespaced.then_some(&self.namespace), &self.role_ref.name)
    }
}

/// Returns a subject's index key and description, or `None` if the subject can match no user.
fn holder(subject: &Subject, binding_namespace: &str) -> Option<(SubjectKey, Arc<str>)> {
    let name = subject.name.as_str();
    let namespace =
        if subject.namespace.is_empty() { binding_namespace } else { &subject.namespace };
    let (holder, quoted) = match subject.kind.as_str() {
        "User" => (SubjectKey::User(name.into()), go_quote(name)),
        "Group" => (SubjectKey::Group(name.into()), go_quote(name)),
        "ServiceAccount" if !namespace.is_empty() => {
            let user = ServiceAccountName { namespace, name }.user_name();
            (SubjectKey::User(user.into()), go_quote(&format!("{name}/{namespace}")))
        }
        _ => return None,
    };
    Some((holder, format!("{} {quoted}", subject.kind).into()))
}

impl Grants {
    pub(super) fn is_empty(&self) -> bool {
        self.bindings.is_empty()
    }

    /// Adds a binding, and returns the previous binding of that name.
    pub(super) fn put(&mut self, binding: Arc<IndexedBinding>) -> Option<Arc<IndexedBinding>> {
        let replaced = self.remove(&binding.key);
        for (holder, subject) in &binding.holders {
            let grant = Grant { binding: Arc::clone(&binding), subject: Arc::clone(subject) };
            let (map, who) = self.place(holder);
            map.entry(Arc::clone(who)).or_default().insert(binding.key.clone(), grant);
        }
        self.bindings.insert(binding.key.clone(), binding);
        replaced
    }

    pub(super) fn remove(&mut self, key: &NameKey) -> Option<Arc<IndexedBinding>> {
        let binding = self.bindings.remove(key)?;
        for holder in binding.holders.keys() {
            let (map, who) = self.place(holder);
            let Some(grants) = map.get_mut(who) else { continue };
            grants.remove(key);
            if grants.is_empty() {
                map.remove(who);
            }
        }
        Some(binding)
    }

    /// Returns the map that holds a subject's grants, and the subject's key in that map.
    fn place<'h>(&mut self, holder: &'h SubjectKey) -> (&mut BySubject, &'h Arc<str>) {
        match holder {
            SubjectKey::User(name) => (&mut self.by_user, name),
            SubjectKey::Group(name) => (&mut self.by_group, name),
        }
    }

    /// Returns one grant for each binding that applies to a user, even if several of the binding's
    /// subjects match the user.
    pub(super) fn of<'a>(&'a self, user: &'a User) -> impl Iterator<Item = &'a Grant> {
        let mut seen_groups = BTreeSet::new();
        let mut seen_bindings = BTreeSet::new();
        let as_user = self.by_user.get(user.name.as_str());
        let as_member = user.groups.iter().filter_map(|group| self.by_group.get(group.as_str()));
        let as_member = as_member.filter(move |grants| seen_groups.insert(ptr::from_ref(*grants)));
        as_user.into_iter().chain(as_member).flat_map(BTreeMap::values).filter(move |grant| {
            grant.binding.holders.len() == 1 || seen_bindings.insert(Arc::as_ptr(&grant.binding))
        })
    }
}
