//! Creates the claims of a StatefulSet's pods, and gives them the owners that the retention policy
//! asks for.

use api::json::Fields;
use serde_json::{Value, json};

use super::StatefulSetPods;
use crate::ReconcilePass;
use crate::cluster::object::{Object, Resource, controller_of};

impl StatefulSetPods<'_> {
    /// Each claim template, with the name of its claim for one pod.
    pub(super) fn claims(&self, ordinal: i64) -> impl Iterator<Item = (&Value, String)> {
        self.set.spec().items("volumeClaimTemplates").iter().map(move |template| {
            (
                template,
                format!("{}-{}-{ordinal}", template["metadata"].text("name"), self.set.name()),
            )
        })
    }

    pub(super) fn has_claims(&self, pass: &ReconcilePass<'_>, ordinal: i64) -> bool {
        self.claims(ordinal).all(|(_, name)| {
            pass.get_in_namespace(Resource::Claim, &name).is_some_and(|claim| !claim.is_deleted)
        })
    }

    /// Creates the missing claims for one pod. Returns false if the pod must wait, because one of
    /// its claims is being deleted or is still controlled by its former pod, or because the limits do not
    /// allow creating all claims.
    pub(super) fn create_claims(&self, pass: &mut ReconcilePass<'_>, ordinal: i64) -> bool {
        self.claims(ordinal).all(|(template, name)| {
            if let Some(claim) = pass.get_in_namespace(Resource::Claim, &name) {
                let pod = claim.controller().filter(|it| it.resource == Some(Resource::Pod));
                return !claim.is_deleted
                    && pod.is_none_or(|it| *it.name != self.pod_name(ordinal));
            }
            if !pass.may_create(Resource::Claim) {
                return false;
            }

            let mut metadata = template["metadata"].clone();
            metadata.set("name", name);
            metadata.set("namespace", &*self.set.id.namespace);
            for (key, value) in self.set.spec()["selector"].entries("matchLabels") {
                metadata.ensure("labels").set(key, value.clone());
            }
            if self.deletes_claims("whenDeleted")
                && controller_of(template).is_none()
                && !self.is_name_taken(pass, ordinal)
            {
                metadata.push_item("ownerReferences", self.set.as_owner());
            }

            let claim = json!({ "metadata": metadata, "spec": template["spec"] });
            pass.create(Resource::Claim, claim)
                .event("SuccessfulCreate", self.message("create Claim"));
            true
        })
    }

    /// Whether the claim retention policy is `Delete` for `when` (`whenDeleted` or `whenScaled`).
    fn deletes_claims(&self, when: &str) -> bool {
        self.set.spec()["persistentVolumeClaimRetentionPolicy"][when] == "Delete"
    }

    /// Counts the claims of one pod against the limit on what one object may own.
    pub(super) fn count_claims(&self, pass: &mut ReconcilePass<'_>, ordinal: i64) {
        for (_, name) in self.claims(ordinal) {
            if let Some(claim) = pass.get_in_namespace(Resource::Claim, &name) {
                pass.count_as_owned(claim);
            }
        }
    }

    /// Sets the owner references of one pod's claims, so that the garbage collector applies the
    /// retention policy. `pod` is `None` if it is yet to be created.
    /// Upstream: `UpdatePodClaimForRetentionPolicy`.
    pub(super) fn set_claim_owners(
        &self,
        pass: &mut ReconcilePass<'_>,
        ordinal: i64,
        pod: Option<&Object>,
    ) {
        let goes_with_pod = !self.ordinals.contains(&ordinal) && self.deletes_claims("whenScaled");
        let owner = if goes_with_pod {
            pod
        } else {
            self.deletes_claims("whenDeleted").then_some(self.set)
        };
        let former = [self.set, pod.unwrap_or(self.set)];
        for (_, name) in self.claims(ordinal) {
            let Some(claim) = pass.get_in_namespace(Resource::Claim, &name) else { continue };
            if claim.controller().is_none_or(|other| former.iter().any(|it| it.uid() == other.uid))
            {
                pass.set_owner(claim, &former, owner);
            }
        }
    }
}
