//! The ControllerRevisions of StatefulSets and DaemonSets.

use api::json::Fields;
use serde_json::{Value, json};

use crate::cluster::object::{Object, Resource, number};
use crate::workloads::owner::TemplateName;
use crate::{ReconcilePass, Verb};

/// The label with which a pod names its revision.
pub(crate) const POD_LABEL: &str = "controller-revision-hash";

pub(crate) struct RevisionHistory<'a> {
    /// The revisions of earlier templates, oldest first.
    pub(crate) old: Vec<&'a Object>,
    /// The revision of the current template.
    pub(crate) latest: &'a Object,
}

impl<'a> RevisionHistory<'a> {
    /// Returns the ControllerRevisions of the reconciled object. Returns `None` if a revision must
    /// be adopted or orphaned first, or if the current template has no revision yet. A missing
    /// revision is created with its hash in the label `hash_label`, unless the garbage collector
    /// is working on the owner's dependents.
    /// Upstream: `getStatefulSetRevisions` and `constructHistory`.
    pub(crate) fn of(pass: &mut ReconcilePass<'a>, hash_label: &str) -> Option<Self> {
        let owner = pass.object;
        let mut old = pass.claim_children(Resource::Revision, |_| true)?;
        old.sort_by_key(|revision| number(revision.value(), "revision"));
        let next = old.last().map_or(1, |last| number(last.value(), "revision").saturating_add(1));

        // `kubectl rollout undo` sends the data as a strategic merge patch.
        let mut patch = owner.spec()["template"].clone();
        patch.set("$patch", "replace");
        let TemplateName { name, hash, .. } = pass.template_name(Resource::Revision);

        if let Some(index) =
            old.iter().rposition(|revision| revision.name() == name || *template(revision) == patch)
        {
            let latest = old.remove(index);
            if index < old.len() {
                pass.update(latest, |latest| latest.set("revision", next));
            }
            return Some(Self { old, latest });
        }

        if !awaits_garbage_collector(owner) {
            patch.sort_all_objects();
            let mut metadata = pass.child_metadata(&patch["metadata"]["labels"]);
            metadata.set("name", name);
            metadata.set("annotations", owner.metadata()["annotations"].clone());
            metadata.ensure("labels").set(hash_label, hash);
            let data = json!({ "spec": { "template": patch } });
            pass.create(
                Resource::Revision,
                json!({ "metadata": metadata, "data": data, "revision": next }),
            );
        }
        None
    }

    /// Deletes the unused revisions beyond `revisionHistoryLimit`, oldest first. A DaemonSet's limit
    /// includes the old revisions that are in use, and a StatefulSet's does not.
    /// Upstream: `truncateHistory` and `cleanupHistory`.
    pub(crate) fn trim(&self, pass: &mut ReconcilePass<'_>, is_used: impl Fn(&Object) -> bool) {
        let owner = pass.object;
        let limit =
            usize::try_from(number(owner.spec(), "revisionHistoryLimit")).unwrap_or(usize::MAX);
        let unused: Vec<_> = self.old.iter().filter(|revision| !is_used(revision)).collect();
        let counted =
            if owner.id.resource == Resource::DaemonSet { self.old.len() } else { unused.len() };

        let excess = unused.into_iter().take(counted.saturating_sub(limit));
        for revision in excess.filter(|revision| !revision.is_deleted) {
            pass.delete(Verb::Delete, revision);
        }
    }
}

/// A new dependent would hold up such a deletion. An owner that only other finalizers hold still
/// needs a revision for its status.
pub(crate) fn awaits_garbage_collector(owner: &Object) -> bool {
    let mut finalizers = owner.summary.finalizers.iter();
    owner.is_deleted && finalizers.any(|it| it == "foregroundDeletion" || it == "orphan")
}

pub(crate) fn template(revision: &Object) -> &Value {
    &revision.value()["data"]["spec"]["template"]
}

pub(crate) fn of_pod(pod: &Object) -> &str {
    pod.labels().text(POD_LABEL)
}

/// Selects the outdated pods that a rolling update may replace now. It returns all unavailable
/// pods, plus at most `spare` available pods.
pub(crate) fn next_to_replace<'a>(
    pass: &mut ReconcilePass<'_>,
    mut outdated: Vec<&'a Object>,
    mut spare: i64,
) -> Vec<&'a Object> {
    outdated.retain(|pod| {
        let is_available = pass.is_available(pod, pass.object);
        spare -= i64::from(is_available);
        !is_available || spare >= 0
    });
    outdated
}
