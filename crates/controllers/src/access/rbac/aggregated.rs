//! Decides in which form aggregated ClusterRoles are passed to the RBAC authorizer.
//!
//! Usually the authorizer aggregates the rules itself, so that a change of a selected role takes
//! effect at once. But if admission or authorization may reject the aggregation controller's write,
//! only the aggregated role's stored rules count. If no aggregation controller runs at all, the
//! stored rules stay empty, so the authorizer always aggregates.

use std::collections::BTreeMap;
use std::sync::Arc;

use auth::authorize::rbac::{PolicyChange, PolicyObjects, RbacAuthorizer, Role};
use registry::Registry;
use registry::objects::{ObjectEntry, ObjectStore};

use crate::access::role_aggregation::{has_own_rules, is_authorized, needs_admission};
use crate::informer::follower::Change;

/// The aggregated roles that the authorizer has.
pub(super) struct AggregatedRoles {
    by_name: BTreeMap<String, AggregatedRole>,
    /// Whether the built-in aggregation controller is enabled. If not, its permissions do not
    /// matter.
    has_controller: bool,
    /// Whether the authorizers may deny the aggregation controller's writes.
    may_be_refused: bool,
}

struct AggregatedRole {
    store: Arc<ObjectStore>,
    entry: ObjectEntry,
    needs_admission: bool,
}

impl AggregatedRole {
    fn adjust(&self, role: &mut Role, may_be_refused: bool) {
        if self.needs_admission || may_be_refused {
            role.aggregation_rule = None;
        } else if !has_own_rules(&self.entry.object.value(&self.store.resource)) {
            // The stored rules are the controller's copies, which may be outdated.
            role.rules.clear();
        }
    }

    fn put_again(&self, may_be_refused: bool) -> Option<PolicyChange> {
        let mut role = self.entry.object.parse::<Role>().ok()?;
        self.adjust(&mut role, may_be_refused);
        Some(PolicyChange::Put(PolicyObjects { cluster_roles: vec![role], ..Default::default() }))
    }
}

impl AggregatedRoles {
    pub(super) fn new(has_controller: bool) -> Self {
        Self { by_name: BTreeMap::new(), has_controller, may_be_refused: has_controller }
    }

    /// Whether any aggregated role grants its stored rules, instead of the rules of the roles that
    /// it selects.
    pub(super) fn counts_stored_rules(&self) -> bool {
        self.may_be_refused || self.by_name.values().any(|aggregated| aggregated.needs_admission)
    }

    /// Adjusts the aggregated ClusterRole in `read`, which was parsed from `stored`, before the
    /// authorizer gets it. Other objects are left as they are.
    pub(super) fn adjust(&mut self, registry: &Registry, stored: &Change, read: &mut PolicyChange) {
        let Change { store, previous, current, .. } = stored;
        if store.resource.kind.kind != "ClusterRole" {
            return;
        }
        self.by_name.remove(&previous.as_ref().unwrap_or(current).object.metadata.name);
        let PolicyChange::Put(objects) = read else { return };
        for role in objects.cluster_roles.iter_mut().filter(|it| it.aggregation_rule.is_some()) {
            let needs_admission = needs_admission(registry, store, &role.metadata.name)
                && (self.has_controller || has_other_controller(store));
            let aggregated = AggregatedRole {
                store: Arc::clone(store),
                entry: Arc::clone(current),
                needs_admission,
            };
            aggregated.adjust(role, self.may_be_refused);
            self.by_name.insert(role.metadata.name.clone(), aggregated);
        }
    }

    /// Passes adjusted changes to the authorizer. If they revoke or restore the aggregation
    /// controller's permission, all aggregated roles are adjusted again.
    pub(super) fn apply(
        &mut self,
        registry: &Registry,
        rbac: &RbacAuthorizer,
        changes: Vec<PolicyChange>,
    ) {
        if !self.has_controller {
            return rbac.apply(changes);
        }
        // This calls no authorization webhook. If one would have to be asked, that counts as a
        // denial. It is checked each time, because a reload of the configuration can add a webhook.
        let is_allowed = || is_authorized(|request| registry.authorizer.authorize(request));
        let was_allowed = !self.may_be_refused && is_allowed();
        // Apply both atomically. Otherwise the rules of a selected role that arrives together with
        // the loss of the permission would be granted for a moment.
        rbac.apply_and_amend(changes, |index| {
            let stays_allowed = was_allowed && is_authorized(|request| index.authorize(request));
            self.set_may_be_refused(!stays_allowed)
        });
        if self.may_be_refused && is_allowed() {
            rbac.apply(self.set_may_be_refused(false));
        }
    }

    fn set_may_be_refused(&mut self, may_be_refused: bool) -> Vec<PolicyChange> {
        if std::mem::replace(&mut self.may_be_refused, may_be_refused) == may_be_refused {
            return Vec::new();
        }
        self.by_name
            .values()
            .filter_map(|aggregated| aggregated.put_again(may_be_refused))
            .collect()
    }

    /// Returns the aggregated roles that the authorizer must get again after admission webhooks or
    /// policies have changed.
    pub(super) fn after_admission_change(&mut self, registry: &Registry) -> Vec<PolicyChange> {
        let mut changes = Vec::new();
        for (name, aggregated) in &mut self.by_name {
            let needs_admission = needs_admission(registry, &aggregated.store, name)
                && (self.has_controller || has_other_controller(&aggregated.store));
            if std::mem::replace(&mut aggregated.needs_admission, needs_admission)
                != needs_admission
            {
                changes.extend(aggregated.put_again(self.may_be_refused));
            }
        }
        changes
    }
}

/// Whether another process, such as kube-controller-manager, has filled the aggregated roles.
fn has_other_controller(roles: &ObjectStore) -> bool {
    let view = roles.cache.peek(&roles.resource.key("", "view"));
    view.is_some_and(|view| !has_own_rules(&view.object.value(&roles.resource)))
}
