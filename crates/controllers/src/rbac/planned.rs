//! Keeps a start from granting what its manifests take away.
//!
//! A role or binding of `--load` may have to wait for a webhook, and so may the aggregated roles that
//! copy its rules. Meanwhile a request must also be allowed by the policy as it will be afterwards.
//! Access that both policies grant goes on, so the webhook itself can read the API.
//!
//! Where the copied rules count, this ceiling stays until the server stops. A controller, also one in
//! another process, may have copied a rule before its removal, and a slow webhook can let that write
//! land at any later time. Once no manifest is pending, the ceiling withholds only outdated copies.

use std::collections::BTreeSet;
use std::sync::Arc;

use api::json::Fields as _;
use auth::authorize::rbac::{PolicyChange, PolicyObjects, RbacAuthorizer};
use parking_lot::Mutex;
use registry::objects::{ObjectStore, metadata};
use serde_json::Value;

use super::aggregated::AggregatedRoles;
use crate::informer::follower::Change;
use crate::role_aggregation::{has_outdated_copies, has_own_rules};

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

    /// An earlier start may have removed a rule, and ended before the copies were corrected.
    pub(super) fn withhold_outdated_copies(&self) {
        if self.awaits_aggregation() {
            self.set_ceiling(&[]);
        }
    }

    /// Says which roles and bindings are still to be stored.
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

    /// Takes in stored changes that the authorizer already has.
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
