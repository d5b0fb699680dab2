//! Helpers for all workload controllers: adopting and orphaning objects by selector, and building
//! pods from a template.

use std::sync::Arc;

use api::json::Fields;
use serde_json::{Value, json};

use crate::cluster::Index;
use crate::cluster::object::{Object, Resource, digest, shortened};
use crate::{ReconcilePass, Verb};

/// How the ReplicaSet or ControllerRevision of a template is named.
pub(crate) struct TemplateName {
    pub(crate) name: String,
    pub(crate) hash: String,
    /// How many names were tried before, and were taken.
    pub(crate) collisions: i64,
}

impl<'a> ReconcilePass<'a> {
    /// Returns the objects of `resource` that the reconciled object controls. If any must first be
    /// adopted or orphaned, plans those updates and returns `None`.
    /// Upstream: `ClaimObject`.
    pub(crate) fn claim_children(
        &mut self,
        resource: Resource,
        is_member: impl Fn(&Object) -> bool,
    ) -> Option<Vec<&'a Object>> {
        let Self { cluster, object: owner, .. } = *self;
        let belongs = |object: &&Object| owner.selects(object) && is_member(object);
        let (owned, mut strays): (Vec<_>, Vec<_>) =
            cluster.owned(resource, owner).partition(belongs);
        // These two owners look only at active pods, so they never let go of another.
        if matches!(owner.id.resource, Resource::ReplicaSet | Resource::ReplicationController) {
            strays.retain(|pod| pod.is_active());
        }
        if resource == Resource::Pod {
            owned.iter().for_each(|pod| self.count_as_owned(pod));
        }
        if owner.is_deleted {
            return Some(owned);
        }
        let before = self.plan.writes.len();
        let orphans = cluster.find(&Index::Orphans(resource, Arc::clone(&owner.id.namespace)));
        for object in orphans.filter(|orphan| !orphan.is_deleted).filter(belongs).chain(strays) {
            self.set_owner(object, &[owner], belongs(&object).then_some(owner));
        }
        (self.plan.writes.len() == before).then_some(owned)
    }

    /// Removes the object's owner references to `former`, and adds a reference to `owner` if given.
    pub(crate) fn set_owner(
        &mut self,
        object: &Object,
        former: &[&Object],
        owner: Option<&Object>,
    ) {
        if self.plan.is_full {
            return;
        }
        let present = object.metadata().items("ownerReferences");
        let (replaced, others): (Vec<_>, Vec<_>) = present
            .iter()
            .partition(|reference| former.iter().any(|owner| owner.uid() == reference.text("uid")));
        let new = owner.map(Object::as_owner);
        if !replaced.into_iter().eq(&new) {
            self.update(object, |object| {
                let wanted = others.into_iter().cloned().chain(new);
                object["metadata"].set("ownerReferences", Value::from_iter(wanted));
            });
        }
    }

    /// Builds the metadata for a new object whose controller is the reconciled object.
    pub(crate) fn child_metadata(&self, labels: &Value) -> Value {
        json!({ "namespace": *self.object.id.namespace, "labels": labels, "ownerReferences": [self.object.as_owner()] })
    }

    /// Builds a pod from a template, owned by the reconciled object.
    /// Upstream: `GetPodFromTemplate`.
    pub(crate) fn new_pod(&self, template: &Value) -> Value {
        let given = template.member("metadata");
        let mut metadata = self.child_metadata(given.member("labels"));
        metadata.set("generateName", format!("{}-", shortened(self.object.name(), 252)));
        for field in ["annotations", "finalizers"] {
            metadata.set(field, given.member(field).clone());
        }
        json!({ "metadata": metadata, "spec": template.member("spec") })
    }

    pub(crate) fn create_pod(&mut self, pod: Value) {
        self.create(Resource::Pod, pod).event("SuccessfulCreate", "Created pod: {name}");
    }

    pub(crate) fn delete_pod(&mut self, pod: &Object) {
        self.delete(Verb::Delete, pod).event("SuccessfulDelete", "Deleted pod: {name}");
    }

    /// Returns the name and hash for the current template's ReplicaSet or ControllerRevision.
    /// Hashes again if the name is taken by an object that this owner does not control.
    pub(crate) fn template_name(&self, resource: Resource) -> TemplateName {
        let mut template = self.object.spec().member("template").clone();
        template.sort_all_objects();
        let mut hash = digest(&template.to_string());
        let mut collisions = 0;
        loop {
            let name = format!("{}-{hash}", shortened(self.object.name(), 242));
            let is_own = |found: &Object| {
                found.controller().is_some_and(|owner| owner.uid == self.object.uid())
            };
            if self.get_in_namespace(resource, &name).is_none_or(is_own) {
                return TemplateName { name, hash, collisions };
            }
            hash = digest(&hash);
            collisions += 1;
        }
    }
}

/// Sorts pods so that the best candidates for deletion come first. Upstream: `getPodsToDelete`.
pub(crate) fn sort_for_deletion(pods: &mut [&Object]) {
    pods.sort_by_cached_key(|&pod| {
        let cost = pod
            .annotation("controller.kubernetes.io/pod-deletion-cost")
            .and_then(|cost| cost.parse().ok());
        let is_running = pod.phase() == "Running";
        (
            !pod.node().is_empty(),
            is_running,
            pod.is_ready(),
            cost.unwrap_or(0_i32),
            std::cmp::Reverse((pod.ready_since, pod.created())),
        )
    });
}
