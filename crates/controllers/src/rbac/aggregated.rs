//! Decides what the authorizer is told about aggregated ClusterRoles.
//!
//! Usually it aggregates by itself, so that a changed part is in force at once. But if admission or the
//! authorizers may refuse the aggregation controller's write, only a role's stored rules count.
//! Without any such controller the stored rules stay empty, so it always aggregates then.

use std::collections::BTreeMap;
use std::sync::Arc;

use auth::authorize::rbac::{PolicyChange, PolicyObjects, RbacAuthorizer, Role};
use registry::Registry;
use registry::objects::{ObjectEntry, ObjectStore};

use crate::informer::follower::Change;
use crate::role_aggregation::{has_own_rules, is_authorized, needs_admission};

/// The aggregated roles that the authorizer has.
pub(super) struct AggregatedRoles {
    by_name: BTreeMap<String, Told>,
    /// A controller that is turned off needs no permission.
    has_controller: bool,
    /// Whether the authorizers may refuse the controller.
    may_be_refused: bool,
}

struct Told {
    store: Arc<ObjectStore>,
    entry: ObjectEntry,
    needs_admission: bool,
}

impl Told {
    fn adjust(&self, role: &mut Role, may_be_refused: bool) {
        if self.needs_admission || may_be_refused {
            role.aggregation_rule = None;
        } else if !has_own_rules(&self.entry.object.value(&self.store.resource)) {
            // They are copies, which may be outdated.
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

    /// Whether any aggregated role grants its stored rules, instead of those of its parts.
    pub(super) fn counts_stored_rules(&self) -> bool {
        self.may_be_refused || self.by_name.values().any(|told| told.needs_admission)
    }

    /// Adjusts what was read from a stored change, before the authorizer gets it.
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
            let told =
                Told { store: Arc::clone(store), entry: Arc::clone(current), needs_admission };
            told.adjust(role, self.may_be_refused);
            self.by_name.insert(role.metadata.name.clone(), told);
        }
    }

    /// Gives the authorizer adjusted changes, which may take or restore the controller's permission.
    pub(super) fn apply(
        &mut self,
        registry: &Registry,
        rbac: &RbacAuthorizer,
        changes: Vec<PolicyChange>,
    ) {
        if !self.has_controller {
            return rbac.apply(changes);
        }
        // This calls no webhook: one that would be asked counts as a denial. A reload can add one.
        let is_allowed = || is_authorized(|request| registry.authorizer.authorize(request));
        let was_allowed = !self.may_be_refused && is_allowed();
        // In one step, or a part that comes with the loss of the permission would be granted for a moment.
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
        self.by_name.values().filter_map(|told| told.put_again(may_be_refused)).collect()
    }

    /// What a change of webhooks and policies means for the authorizer.
    pub(super) fn after_admission_change(&mut self, registry: &Registry) -> Vec<PolicyChange> {
        let mut changes = Vec::new();
        for (name, told) in &mut self.by_name {
            let needs_admission = needs_admission(registry, &told.store, name)
                && (self.has_controller || has_other_controller(&told.store));
            if std::mem::replace(&mut told.needs_admission, needs_admission) != needs_admission {
                changes.extend(told.put_again(self.may_be_refused));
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
