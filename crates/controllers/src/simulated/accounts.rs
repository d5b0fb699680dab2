//! Tells the simulation which Secrets and ConfigMaps its programs might have written, so that no
//! pod waits for those.
//!
//! An account's rights are read when one of its pods starts, and again while any pod waits. Neither
//! is repeated unless roles or bindings have changed.
//!
//! A namespace keeps the rights that have ever applied in it. But rights in all namespaces reach a
//! new namespace only if they are still granted, so that an uninstalled operator excuses nothing.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use auth::authorize::rbac::Binding;
use auth::user::ServiceAccountName;
use registry::objects::{ObjectEntry, ObjectStore};
use simulation::config::ConfigStore;
use simulation::{Cluster, Id, Resource};
use storage::EventKind;
use tokio::time::Instant;

use super::client_for;
use super::config::user_of;
use crate::Client;
use crate::informer::InformerEvent;
use crate::runtime::pause::pause_after;

/// How long the simulation waits for changed roles to be in force, before it goes on and retries.
const ROLES_WAIT: Duration = Duration::from_secs(1);

const WORKLOADS: [Resource; 8] = [
    Resource::Pod,
    Resource::Deployment,
    Resource::ReplicaSet,
    Resource::ReplicationController,
    Resource::StatefulSet,
    Resource::DaemonSet,
    Resource::Job,
    Resource::CronJob,
];

/// If a namespace already has a workload at the start, nobody knows which hooks ran there, or which
/// Secrets a dump has left out.
pub(super) fn namespaces_with_workloads(client: &Client) -> BTreeSet<String> {
    let mut namespaces = BTreeSet::new();
    for workloads in WORKLOADS.iter().filter_map(|it| client_for(client, *it).ok()) {
        let list = workloads.store.cache.peek_list();
        namespaces.extend(list.entries.iter().map(|it| it.object.metadata.namespace.clone()));
    }
    namespaces
}

pub(super) fn is_policy(store: &ObjectStore) -> bool {
    store.resource.kind.group == "rbac.authorization.k8s.io" && store.resource.is_typed()
}

/// The ServiceAccounts of the pods that have started.
#[derive(Default)]
pub(super) struct StartedAccounts {
    all: BTreeSet<Id>,
    /// The accounts whose rights have been read since the last change of a role or a binding.
    up_to_date: BTreeSet<Id>,
    /// The accounts whose rights are to be read.
    due: BTreeSet<Id>,
    /// The accounts that have supplied rights in all namespaces.
    cluster_wide: BTreeSet<Id>,
    /// Whether one of those accounts may have lost such rights since they were read.
    may_have_lost_rights: bool,
    /// The namespaces that have appeared since the last call of `read_rights`.
    new_namespaces: BTreeSet<String>,
    /// For a user or a group, the namespaces in which a RoleBinding has named it. An account's own
    /// namespace may be left out.
    bound_in: BTreeMap<String, BTreeSet<String>>,
    /// The end of the pause after the rights of all accounts were read.
    next_review: Option<Instant>,
}

impl StartedAccounts {
    pub(super) fn add(&mut self, account: Id) {
        if !self.up_to_date.contains(&account) {
            self.all.insert(account.clone());
            self.due.insert(account);
        }
    }

    pub(super) fn add_namespace(&mut self, namespace: &str) {
        self.new_namespaces.insert(namespace.to_owned());
    }

    pub(super) fn forget_namespace(&mut self, namespace: &str) {
        let cluster_wide_before = self.cluster_wide.len();
        for accounts in [&mut self.all, &mut self.up_to_date, &mut self.due, &mut self.cluster_wide]
        {
            // The second bound comes after all accounts of the namespace, and before any other.
            let [first, end] = [namespace, &format!("{namespace}\0")]
                .map(|namespace| Resource::ServiceAccount.id(namespace, ""));
            accounts.extract_if(first..end, |_| true).for_each(drop);
        }
        self.may_have_lost_rights |= self.cluster_wide.len() < cluster_wide_before;

        self.bound_in.retain(|_, namespaces| {
            namespaces.remove(namespace);
            !namespaces.is_empty()
        });
    }

    pub(super) fn observe(&mut self, event: &InformerEvent) {
        let (store, is_deletion) = match event {
            InformerEvent::Changed(store, event) => (store, event.kind != EventKind::Put),
            InformerEvent::All(store, _) => (store, false),
            InformerEvent::Unserved(_) => return,
        };
        if !is_policy(store) {
            return;
        }
        let kind = store.resource.kind.kind.as_str();
        self.may_have_lost_rights |=
            matches!(kind, "ClusterRole" | "ClusterRoleBinding") && !self.cluster_wide.is_empty();
        if is_deletion {
            return;
        }

        self.up_to_date.clear();
        if kind == "RoleBinding" {
            for entry in event.entries() {
                self.note_subjects(entry);
            }
        }
    }

    fn note_subjects(&mut self, entry: &ObjectEntry) {
        let place = &entry.object.metadata.namespace;
        for subject in entry.object.parse::<Binding>().unwrap_or_default().subjects {
            let name = match (subject.kind.as_str(), subject.namespace.as_str()) {
                ("ServiceAccount", home) if home.is_empty() || home == place => continue,
                ("ServiceAccount", namespace) => {
                    ServiceAccountName { namespace, name: &subject.name }.user_name()
                }
                _ if subject.name.starts_with("system:") => subject.name,
                _ => continue,
            };
            self.bound_in.entry(name).or_default().insert(place.clone());
        }
    }

    /// Reads the rights that are due into the cluster's suppliers. Returns the pods whose wait this
    /// may end.
    pub(super) async fn read_rights(
        &mut self,
        client: &Client,
        store: &impl ConfigStore,
        cluster: &mut Cluster,
    ) -> Vec<Id> {
        self.withhold_lost_rights(cluster);

        let is_review = self.up_to_date.len() < self.all.len()
            && self.next_review.is_none_or(|time| time <= Instant::now())
            && cluster.pods_awaiting_any("").next().is_some();
        if (self.due.is_empty() && !is_review)
            || client.roles.in_force.wait(Instant::now() + ROLES_WAIT).await.is_err()
        {
            return Vec::new();
        }

        let begun = Instant::now();
        if is_review {
            self.due.extend(self.all.difference(&self.up_to_date).cloned());
        }
        let mut widened = BTreeSet::new();
        let mut cluster_wide = BTreeSet::new();
        for account in std::mem::take(&mut self.due) {
            for namespace in self.namespaces_of(&account) {
                let rights = store.rights(&account, namespace).unwrap_or_default();
                if namespace.is_empty() && !rights.is_empty() {
                    cluster_wide.insert(account.clone());
                }
                if cluster.add_write_rights(namespace, rights) {
                    widened.insert(namespace.to_owned());
                }
            }
            self.up_to_date.insert(account);
        }
        self.cluster_wide.extend(cluster_wide);
        if is_review {
            self.next_review = Some(Instant::now() + pause_after(begun.elapsed()));
        }
        widened.iter().flat_map(|namespace| cluster.pods_awaiting_any(namespace)).collect()
    }

    /// If there is a new namespace, leaves the rights in all namespaces to the older ones, and has
    /// them read again. This runs after all pending events, because those of bindings and of
    /// namespaces arrive in any order.
    fn withhold_lost_rights(&mut self, cluster: &mut Cluster) {
        let new = std::mem::take(&mut self.new_namespaces);
        if new.is_empty() || !std::mem::take(&mut self.may_have_lost_rights) {
            return;
        }
        cluster.withhold_write_rights_from(&new);
        self.due.append(&mut self.cluster_wide);
    }

    /// Where an account may have rights. The empty name stands for rights in all namespaces.
    fn namespaces_of<'a>(&'a self, account: &'a Id) -> BTreeSet<&'a str> {
        let user = user_of(account);
        let subjects = user.groups.iter().chain([&user.name]);
        let others = subjects.filter_map(|subject| self.bound_in.get(subject)).flatten();
        others.map(String::as_str).chain(["", &account.namespace]).collect()
    }
}
