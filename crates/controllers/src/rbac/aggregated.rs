//! Decides what the authorizer is told about aggregated ClusterRoles.
//!
//! Usually it aggregates by itself, so that a changed part is in force at once. But a webhook or policy
//! may deny the aggregation controller's write. If one matches the role, only its stored rules count.

use std::collections::BTreeMap;
use std::sync::Arc;

use auth::authorize::rbac::{PolicyChange, PolicyObjects, Role};
use registry::Registry;
use registry::objects::{ObjectEntry, ObjectStore};

use crate::informer::follower::Change;
use crate::role_aggregation::{has_own_rules, is_reviewed};

/// The aggregated roles that the authorizer has, by name.
#[derive(Default)]
pub(super) struct AggregatedRoles(BTreeMap<String, Told>);

struct Told {
    store: Arc<ObjectStore>,
    entry: ObjectEntry,
    is_reviewed: bool,
}

impl Told {
    fn adjust(&self, role: &mut Role) {
        if self.is_reviewed {
            role.aggregation_rule = None;
        } else if !has_own_rules(&self.entry.object.value(&self.store.resource)) {
            // They are copies, which may be outdated.
            role.rules.clear();
        }
    }
}

impl AggregatedRoles {
    /// Adjusts what was read from a stored change, before the authorizer gets it.
    pub(super) fn adjust(&mut self, registry: &Registry, stored: &Change, read: &mut PolicyChange) {
        let Change { store, previous, current, .. } = stored;
        if store.resource.kind.kind != "ClusterRole" {
            return;
        }
        self.0.remove(&previous.as_ref().unwrap_or(current).object.metadata.name);
        let PolicyChange::Put(objects) = read else { return };
        for role in objects.cluster_roles.iter_mut().filter(|it| it.aggregation_rule.is_some()) {
            let is_reviewed = is_reviewed(registry, store, &role.metadata.name);
            let told = Told { store: Arc::clone(store), entry: Arc::clone(current), is_reviewed };
            told.adjust(role);
            self.0.insert(role.metadata.name.clone(), told);
        }
    }

    /// What a change of webhooks and policies means for the authorizer.
    pub(super) fn after_admission_change(&mut self, registry: &Registry) -> Vec<PolicyChange> {
        let mut changes = Vec::new();
        for (name, told) in &mut self.0 {
            let is_reviewed = is_reviewed(registry, &told.store, name);
            if std::mem::replace(&mut told.is_reviewed, is_reviewed) != is_reviewed
                && let Ok(mut role) = told.entry.object.parse::<Role>()
            {
                told.adjust(&mut role);
                let objects = PolicyObjects { cluster_roles: vec![role], ..Default::default() };
                changes.push(PolicyChange::Put(objects));
            }
        }
        changes
    }
}
