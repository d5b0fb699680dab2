//! The nodes and addresses that plans have chosen for objects, but have not written yet.

use super::object::{Id, Object, Resource};
use super::{Cluster, Index};
use crate::Plan;

impl Cluster {
    /// Reserves the node capacity or the IP address that `plan` is about to assign, so that a
    /// concurrent plan cannot assign it too.
    pub fn reserve(&mut self, id: &Id, plan: &Plan) {
        if let Some(key) = &plan.reserved {
            self.reserve_key(id, key);
        }
    }

    pub(crate) fn reserve_key(&mut self, id: &Id, key: &Index) {
        self.change_and_reindex(id, |this| {
            this.reserved.entry(id.clone()).or_default().insert(key.clone())
        });
    }

    /// Frees the plan's reservation, unless the plan asks to keep it. Returns true if a node was
    /// freed without the pod having been bound to it, so that unscheduled pods may fit now.
    pub fn release(&mut self, id: &Id, plan: &Plan) -> bool {
        self.drop_oldest_parsed_json();
        let Some(key) = plan.reserved.as_ref().filter(|_| !plan.keeps_reservation) else {
            return false;
        };
        if self.reserved.contains_key(id) {
            self.change_and_reindex(id, |this| this.unreserve(id, |other| other == key));
        }
        matches!(key, Index::Running(_)) && self.object(id).is_none_or(|pod| pod.node().is_empty())
    }

    /// Removes the object's matching reservations, and returns whether it had any. Must run within
    /// [`Self::change_and_reindex`].
    pub(super) fn unreserve(&mut self, id: &Id, should_remove: impl Fn(&Index) -> bool) -> bool {
        let Some(mut keys) = self.reserved.remove(id) else { return false };
        let before = keys.len();
        keys.retain(|key| !should_remove(key));
        let has_ended = keys.len() < before;
        self.reserved.extend((!keys.is_empty()).then(|| (id.clone(), keys)));
        has_ended
    }

    /// The node that a pod is bound to, or is about to be.
    pub(crate) fn node_of(&self, pod: &Object) -> Option<&Object> {
        self.get(Resource::Node, "", self.node_name(pod))
    }

    pub(crate) fn node_name<'a>(&'a self, pod: &'a Object) -> &'a str {
        let reserved = self.reserved.get(&pod.id).into_iter().flatten().find_map(|key| match key {
            Index::Running(node) => Some(node.as_str()),
            _ => None,
        });
        reserved.unwrap_or(pod.node())
    }

    pub(super) fn is_placed(&self, pod: &Object) -> bool {
        !pod.has_ended && !self.node_name(pod).is_empty()
    }
}
