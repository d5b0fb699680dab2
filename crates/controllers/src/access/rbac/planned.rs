//! Keeps a starting server from granting permissions that its `--load` manifests revoke.
//!
//! A loaded role or binding may have to wait for an admission webhook, and so may the aggregated
//! roles that copy its rules. Meanwhile the authorizer has a *ceiling*: a second policy, with the
//! manifests already applied, that must allow each request too. Access that both policies grant
//! keeps working, so the webhook itself can read the API.
//!
//! If aggregated roles grant their stored rules (see `rbac::aggregated`), the ceiling stays until
//! the server stops. An aggregation controller, even one in another process, may have copied a rule
//! before its removal, and a slow webhook can let that write land at any later time. Once no
//! manifest is pending, the ceiling withholds only such outdated copies.

use std::collections::BTreeSet;
use std::sync::Arc;

use api::json::Fields as _;
use auth::authorize::rbac::{PolicyChange, PolicyObjects, RbacAuthorizer};
use parking_lot::Mutex;
use registry::objects::{ObjectStore, metadata};
use serde_json::Value;

use super::aggregated::AggregatedRoles;
use crate::access::role_aggregation::{has_outdated_copies, has_own_rules};
use crate::informer::follower::Change;

/// A kind, a namespace and a name.
pub(crate) type ObjectKey = [String; 3];

/// Sets and removes the ceiling of the RBAC authorizer.
pub(crate) struct PlannedPolicy {
    rbac: Arc<RbacAuthorizer>,
    stores: Vec<Arc<ObjectStore>>,
    aggregated: Arc<Mutex<AggregatedRoles>>,
    ceiling: Mutex<Option<Ceiling>>,
}

struct Ceiling {
    policy: Arc<RbacAuthorizer>,
    /// The objects whose manifests count instead of what is stored.
    replaced: BTreeSet<ObjectKey>,
}

impl PlannedPolicy {
    pub(super) fn new(
        rbac: Arc<RbacAuthorizer>,
        stores: Vec<Arc<ObjectStore>>,
        aggregated: Arc<Mutex<AggregatedRoles>>,
    ) -> Self {
        Self { rbac, stores, aggregated, ceiling: Mutex::default() }
    }

    /// Sets a ceiling if an aggregated role has outdated rules. An earlier run of the server may
    /// have removed a rule, and ended before its copies were corrected.
    pub(super) fn withhold_outdated_copies(&self) {
        if self.awaits_aggregation() {
            self.set_ceiling(&[]);
        }
    }

    /// Updates the ceiling, given the roles and bindings that are still to be stored. Removes the
    /// ceiling if it is no longer needed.
    pub(crate) fn set_pending(&self, pending: &[Value]) {
        let counts_copies = self.aggregated.lock().counts_stored_rules();
        if !pending.is_empty() || counts_copies || self.awaits_aggregation() {
            return self.set_ceiling(pending);
        }
        let mut ceiling = self.ceiling.lock();
        self.rbac.set_ceiling(None);
        *ceiling = None;
    }

    fn set_ceiling(&self, pending: &[Value]) {
        // Locked before the caches are read, so that `follow` brings every later change.
        let mut ceiling = self.ceiling.lock();
        let policy = Arc::new(RbacAuthorizer::default());
        for store in &self.stores {
            let list = store.cache.peek_list();
            let objects = list.entries.iter().map(|entry| entry.object.value(&store.resource));
            policy.apply(objects.map(|object| put(&object)).collect());
        }
        policy.apply(pending.iter().map(put).collect());

        self.rbac.set_ceiling(Some(Arc::clone(&policy)));
        *ceiling = Some(Ceiling { policy, replaced: pending.iter().map(key).collect() });
    }

    /// Applies stored changes to the ceiling. Call this after the authorizer has received them.
    pub(super) fn follow(&self, changes: &[Change]) {
        let ceiling = self.ceiling.lock();
        let Some(Ceiling { policy, replaced }) = &*ceiling else { return };
        for Change { store, current, is_deleted, .. } in changes {
            let object = current.object.value(&store.resource);
            if !replaced.contains(&key(&object)) {
                policy.apply(vec![if *is_deleted { delete(&object) } else { put(&object) }]);
            }
        }
    }

    fn awaits_aggregation(&self) -> bool {
        let mut stores = self.stores.iter();
        stores.any(|store| store.resource.kind.kind == "ClusterRole" && has_outdated_copies(store))
    }
}

pub(crate) fn key(object: &Value) -> ObjectKey {
    [object.text("kind"), metadata::text(object, "namespace"), metadata::text(object, "name")]
        .map(str::to_owned)
}

fn delete(object: &Value) -> PolicyChange {
    let [kind, namespace, name] = key(object);
    PolicyChange::Delete { kind, namespace, name }
}

fn put(object: &Value) -> PolicyChange {
    let mut objects = PolicyObjects::default();
    if objects.add(object).is_err() {
        return delete(object);
    }
    for role in &mut objects.cluster_roles {
        if role.aggregation_rule.is_some() && !has_own_rules(object) {
            role.rules.clear();
        }
    }
    PolicyChange::Put(objects)
}
