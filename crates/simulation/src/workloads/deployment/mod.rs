//! The Deployment controller. It creates a ReplicaSet for each version of the pod template, and
//! moves the replicas to the newest ReplicaSet.

mod proportion;
mod rollout;
mod status;

use api::json::Fields;
use serde_json::{Value, json};

use self::rollout::{ReplicaCounts, RolloutLimits};
use crate::cluster::object::{Object, Resource, count, number};
use crate::cluster::summary::LAST_APPLIED;
use crate::reconcile::generation;
use crate::workloads::owner::TemplateName;
use crate::{ReconcilePass, Verb};

const HASH: &str = "pod-template-hash";
const REVISION: &str = "deployment.kubernetes.io/revision";
const HISTORY: &str = "deployment.kubernetes.io/revision-history";
const DESIRED: &str = "deployment.kubernetes.io/desired-replicas";
const MAX: &str = "deployment.kubernetes.io/max-replicas";
const NOT_COPIED: [&str; 5] = [REVISION, HISTORY, DESIRED, MAX, LAST_APPLIED];
const HISTORY_BYTES_MAX: usize = 2000;

/// The ReplicaSets of a Deployment.
struct ReplicaSets<'a> {
    /// The ReplicaSets of earlier templates, oldest first.
    old: Vec<&'a Object>,
    /// The ReplicaSet of the current template.
    new: Option<&'a Object>,
    /// The name that `new` has, or will get.
    name: String,
    /// The `pod-template-hash` for `new`, if it must be created.
    hash: String,
    /// How many names for `new` are taken by the ReplicaSets of other owners.
    collisions: i64,
}

impl<'a> ReplicaSets<'a> {
    /// Finds the Deployment's ReplicaSets. Returns `None` if some must first be adopted or
    /// orphaned.
    fn of(pass: &mut ReconcilePass<'a>) -> Option<Self> {
        let mut old = pass.claim_children(Resource::ReplicaSet, |_| true)?;
        old.sort_by_key(|set| (set.created(), revision(set)));
        let TemplateName { name, hash, collisions } = pass.template_name(Resource::ReplicaSet);
        let template = template_of(pass.object);
        // Match by name first, which works even if a webhook has mutated the ReplicaSet's template.
        let found = old
            .iter()
            .position(|set| set.name() == name)
            .or_else(|| old.iter().position(|set| template_of(set) == template));
        let new = found.map(|index| old.remove(index));
        let name = new.map_or(name, |new| new.name().to_owned());
        Some(Self { old, new, name, hash, collisions })
    }

    fn all(&self) -> impl Iterator<Item = &'a Object> {
        self.old.iter().copied().chain(self.new)
    }

    fn next_revision(&self) -> i64 {
        let following = self.old.iter().map(|set| revision(set).saturating_add(1));
        following.chain(self.new.map(revision)).fold(1, i64::max)
    }
}

/// Upstream: `DeploymentController.syncDeployment`.
pub(crate) fn sync(pass: &mut ReconcilePass<'_>) {
    let deployment = pass.object;
    let Some(sets) = ReplicaSets::of(pass) else { return };
    let bounds = RolloutLimits::of(deployment);
    let mut sizes: Vec<ReplicaCounts> = sets.all().map(|set| replica_counts(pass, set)).collect();
    let is_paused = deployment.spec().flag("paused");

    let mut creates = false;
    if !deployment.is_deleted {
        let is_scaling = scale(deployment, &bounds, &sets, &mut sizes);
        if !is_scaling && !is_paused {
            sizes.resize(sets.old.len() + 1, ReplicaCounts::default());
            creates = bounds.step(&mut sizes) && sets.new.is_none();
        }
        for (set, size) in sets.all().zip(&sizes) {
            update_set(pass, &sets, set, size.replicas, is_scaling);
        }
        if creates {
            create_set(pass, &sets, sizes[sets.old.len()].replicas);
        }
    } else if let Some(new) = sets.new {
        update_set(pass, &sets, new, new.replicas(), false);
    }

    let mut status = status::of(pass, &sets, sizes.iter().map(|size| size.replicas).sum(), creates);
    if pass.plan.writes.is_empty()
        && !deployment.is_deleted
        && (is_paused || status::is_complete(deployment, &status))
    {
        trim_history(pass, &sets);
    }

    let revision = sets.next_revision().to_string();
    if (creates || sets.new.is_some()) && deployment.annotation(REVISION) != Some(&revision) {
        // Write the annotation through `status`, because an ordinary update would raise the
        // generation.
        let mut object = deployment.value().clone();
        object["metadata"].ensure("annotations").set(REVISION, revision);
        generation::stamp(pass, &mut status);
        object.set("status", status);
        pass.write(Verb::UpdateStatus, Resource::Deployment, object);
    } else {
        pass.set_status(status);
    }
}

/// Returns a ReplicaSet's replica counts. They are taken from its pods, because its status lags.
fn replica_counts(pass: &mut ReconcilePass<'_>, set: &Object) -> ReplicaCounts {
    let cluster = pass.cluster;
    let pods = || cluster.owned(Resource::Pod, set);
    ReplicaCounts {
        replicas: set.replicas(),
        active: count(pods(), Object::is_active),
        available: count(pods(), |pod| pass.is_available(pod, set)).min(set.replicas()),
        has_pods: pods().any(|pod| !pod.has_ended),
        is_busy: number(set.status(), "observedGeneration") < set.generation(),
    }
}

/// Resizes the ReplicaSets if `spec.replicas` has changed or the Deployment is paused. Returns true
/// if it did, in which case the rollout must not advance in this pass.
/// Upstream: `scale`.
fn scale(
    deployment: &Object,
    bounds: &RolloutLimits,
    sets: &ReplicaSets<'_>,
    sizes: &mut [ReplicaCounts],
) -> bool {
    let desired = deployment.replicas();
    let mut active: Vec<_> =
        sets.all().zip(&mut *sizes).filter(|(_, size)| size.replicas > 0).collect();
    let is_scaled = active
        .iter()
        .any(|(set, _)| set.annotation(DESIRED).is_some_and(|noted| noted.parse() != Ok(desired)));
    if !is_scaled && !deployment.spec().flag("paused") {
        return false;
    }

    if active.len() > 1 && desired > 0 {
        if sets.new.is_some_and(|new| is_saturated(new, desired)) {
            for old in &mut sizes[..sets.old.len()] {
                old.replicas = 0;
            }
        } else if bounds.recreates {
            return false;
        } else {
            proportion::resize(deployment, bounds.most, &mut active);
        }
        return true;
    }

    for (_, size) in &mut active {
        size.replicas = desired;
    }
    if active.is_empty()
        && let Some(latest) = sizes.last_mut()
    {
        latest.replicas = desired;
    }
    true
}

/// Whether this ReplicaSet alone has all of the Deployment's desired replicas available.
/// Upstream: `IsSaturated`.
fn is_saturated(set: &Object, desired: i64) -> bool {
    set.replicas() == desired
        && number(set.status(), "availableReplicas") == desired
        && set.annotation(DESIRED).is_some_and(|noted| noted.parse() == Ok(desired))
}

/// Creates the ReplicaSet for the Deployment's current template.
/// Upstream: `getNewReplicaSet`.
fn create_set(pass: &mut ReconcilePass<'_>, sets: &ReplicaSets<'_>, replicas: i64) {
    let spec = pass.object.spec();
    let mut template = spec["template"].clone();
    let mut selector = spec["selector"].clone();
    template.ensure("metadata").ensure("labels").set(HASH, &*sets.hash);
    selector.ensure("matchLabels").set(HASH, &*sets.hash);
    let mut metadata = pass.child_metadata(&template["metadata"]["labels"]);
    metadata.set("name", &*sets.name);
    let mut set =
        json!({ "metadata": metadata, "spec": { "selector": selector, "template": template } });
    mark_as_latest_revision(&mut set, pass.object, sets.next_revision());
    set_replicas(&mut set, pass.object, replicas);
    pass.create(Resource::ReplicaSet, set);
    report_scaling(pass, 0, replicas);
}

/// Gives a ReplicaSet its revision and size. Its annotations record the Deployment's totals when it
/// was last resized, or when the Deployment was last scaled (`is_scaling`).
fn update_set(
    pass: &mut ReconcilePass<'_>,
    sets: &ReplicaSets<'_>,
    set: &Object,
    replicas: i64,
    is_scaling: bool,
) {
    let deployment = pass.object;
    let is_new = set.name() == sets.name;
    let is_resized = replicas != set.replicas() || (is_scaling && replicas > 0);
    let edit = |set: &mut Value| {
        if is_new {
            mark_as_latest_revision(set, deployment, sets.next_revision());
        }
        if is_resized {
            set_replicas(set, deployment, replicas);
        }
    };
    if (is_new || is_resized) && pass.update(set, edit) {
        report_scaling(pass, set.replicas(), replicas);
    }
}

fn report_scaling(pass: &mut ReconcilePass<'_>, from: i64, to: i64) {
    if from != to {
        let direction = if to > from { "up" } else { "down" };
        pass.event(
            "ScalingReplicaSet",
            format!("Scaled {direction} replica set {{name}} from {from} to {to}"),
        );
    }
}

fn set_replicas(set: &mut Value, deployment: &Object, replicas: i64) {
    set["spec"].set("replicas", replicas);
    let annotations = set["metadata"].ensure("annotations");
    annotations.set(DESIRED, deployment.replicas().to_string());
    annotations.set(MAX, RolloutLimits::of(deployment).most.to_string());
}

/// Marks a ReplicaSet as the Deployment's latest revision, and copies the Deployment's annotations
/// and `minReadySeconds` to it.
/// Upstream: `SetNewReplicaSetAnnotations`.
fn mark_as_latest_revision(set: &mut Value, deployment: &Object, revision: i64) {
    set["spec"].set("minReadySeconds", number(deployment.spec(), "minReadySeconds"));
    let annotations = set["metadata"].ensure("annotations");
    for (key, value) in deployment.metadata().entries("annotations") {
        if !NOT_COPIED.contains(&key.as_str()) {
            annotations.set(key, value.clone());
        }
    }
    if let Ok(former) = annotations.text(REVISION).parse::<i64>()
        && former != revision
    {
        let history = format!("{},{former}", annotations.text(HISTORY));
        let mut kept = history.trim_start_matches(',');
        while kept.len() > HISTORY_BYTES_MAX {
            kept = kept.split_once(',').unwrap_or_default().1;
        }
        annotations.set(HISTORY, kept);
    }
    annotations.set(REVISION, revision.to_string());
}

/// Deletes the empty old ReplicaSets beyond `revisionHistoryLimit`.
/// Upstream: `cleanupDeployment`.
fn trim_history(pass: &mut ReconcilePass<'_>, sets: &ReplicaSets<'_>) {
    let limit = usize::try_from(number(pass.object.spec(), "revisionHistoryLimit")).unwrap_or(0);
    let mut old: Vec<_> = sets.old.iter().filter(|set| !set.is_deleted).collect();
    old.sort_by_key(|set| revision(set));
    for set in &old[..old.len().saturating_sub(limit)] {
        if matches!(
            replica_counts(pass, set),
            ReplicaCounts { replicas: 0, active: 0, is_busy: false, .. }
        ) {
            pass.delete(Verb::Delete, set);
        }
    }
}

fn revision(set: &Object) -> i64 {
    set.annotation(REVISION).and_then(|revision| revision.parse().ok()).unwrap_or(0)
}

fn template_of(object: &Object) -> Value {
    let mut template = object.spec()["template"].clone();
    template.ensure("metadata").ensure("labels").take_member(HASH);
    template
}
