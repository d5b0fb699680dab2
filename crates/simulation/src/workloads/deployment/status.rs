//! The counts and conditions of a Deployment.

use api::json::Fields;
use serde_json::{Value, json};

use super::{ReplicaSets, RolloutLimits};
use crate::cluster::object::{Object, number};
use crate::reconcile::conditions;
use crate::workloads::replica_set::REPLICA_FAILURE;
use crate::{ReconcilePass, Verb, time};

const PROGRESSING: &str = "Progressing";
const COMPLETE: &str = "NewReplicaSetAvailable";
const UPDATED: &str = "ReplicaSetUpdated";
const PAUSED: &str = "DeploymentPaused";
const TIMED_OUT: &str = "ProgressDeadlineExceeded";

/// Computes a Deployment's status. `asked` is the sum of its ReplicaSets' desired replicas.
/// `creates` says whether this plan creates the new ReplicaSet.
/// Upstream: `calculateStatus`.
pub(super) fn of(
    pass: &mut ReconcilePass<'_>,
    sets: &ReplicaSets<'_>,
    asked: i64,
    creates: bool,
) -> Value {
    let deployment = pass.object;
    let now = pass.timestamp();
    let sum = |field| sets.all().map(|set| number(set.status(), field)).sum::<i64>();
    let available = sum("availableReplicas");

    let mut status = json!({
        "replicas": sum("replicas"),
        "updatedReplicas": sets.new.map_or(0, |new| number(new.status(), "replicas")),
        "readyReplicas": sum("readyReplicas"),
        "availableReplicas": available,
        "unavailableReplicas": (asked - available).max(0),
        "terminatingReplicas": sum("terminatingReplicas"),
        "conditions": deployment.status().items("conditions"),
    });

    let collisions = (creates && sets.collisions > 0).then_some(sets.collisions);
    status.set("collisionCount", deployment.status().int("collisionCount").max(collisions));

    if !deployment.is_deleted
        && let Some(condition) = start_or_pause_condition(pass, sets, creates)
    {
        set_condition(&mut status, condition, &now);
    }

    let availability = match available >= RolloutLimits::of(deployment).least_available {
        true => conditions::new(
            "Available",
            true,
            "MinimumReplicasAvailable",
            "Deployment has minimum availability.",
        ),
        false => conditions::new(
            "Available",
            false,
            "MinimumReplicasUnavailable",
            "Deployment does not have minimum availability.",
        ),
    };
    set_condition(&mut status, availability, &now);
    // A deleted or paused Deployment has no rollout to report on.
    if deployment.is_deleted || deployment.spec().flag("paused") {
        return status;
    }

    if has_no_deadline(deployment) {
        conditions::remove(&mut status, PROGRESSING);
    } else if !creates && let Some(condition) = progress_condition(pass, &sets.name, &status) {
        set_condition(&mut status, condition, &now);
    }

    let failures = sets.all().map(|set| conditions::find(set.status(), REPLICA_FAILURE));
    match failures.filter(|failure| !failure.is_null()).last() {
        Some(failure) => set_condition(&mut status, failure.clone(), &now),
        None => {
            conditions::remove(&mut status, REPLICA_FAILURE);
        }
    }

    status
}

/// The largest value of `progressDeadlineSeconds` turns the Progressing condition off.
fn has_no_deadline(deployment: &Object) -> bool {
    deployment.spec()["progressDeadlineSeconds"] == i32::MAX
}

/// Whether all replicas are updated and available, and no old replicas remain.
/// Upstream: `DeploymentComplete`.
pub(super) fn is_complete(deployment: &Object, status: &Value) -> bool {
    ["replicas", "updatedReplicas", "availableReplicas"]
        .iter()
        .all(|field| number(status, field) == deployment.replicas())
}

/// The Progressing condition when a rollout begins, pauses or resumes.
fn start_or_pause_condition(
    pass: &ReconcilePass<'_>,
    sets: &ReplicaSets<'_>,
    creates: bool,
) -> Option<Value> {
    if has_no_deadline(pass.object) {
        return None;
    }
    let reason = conditions::find(pass.object.status(), PROGRESSING).text("reason");
    let name = &sets.name;
    let (status, reason, message) = match pass.failure {
        _ if pass.object.spec().flag("paused") => {
            (reason != TIMED_OUT).then(|| ("Unknown", PAUSED, "Deployment is paused".to_owned()))?
        }
        Some(failure) if creates && failure.verb == Verb::Create => (
            "False",
            "ReplicaSetCreateError",
            format!("Failed to create new replica set {name:?}: {}", failure.message),
        ),
        _ if creates => {
            ("True", "NewReplicaSetCreated", format!("Created new replica set {name:?}"))
        }
        _ if reason == PAUSED => {
            ("Unknown", "DeploymentResumed", "Deployment is resumed".to_owned())
        }
        _ if reason.is_empty() && sets.new.is_some() => {
            ("True", "FoundNewReplicaSet", format!("Found new replica set {name:?}"))
        }
        _ => return None,
    };

    Some(json!({ "type": PROGRESSING, "status": status, "reason": reason, "message": message }))
}

/// The Progressing condition when a rollout advances, ends or times out.
/// Upstream: `syncRolloutStatus`.
fn progress_condition(pass: &mut ReconcilePass<'_>, name: &str, status: &Value) -> Option<Value> {
    let deployment = pass.object;
    let current = conditions::find(status, PROGRESSING);
    let growth = |field| number(status, field) - number(deployment.status(), field);
    let has_advanced = growth("replicas") < growth("updatedReplicas")
        || ["updatedReplicas", "readyReplicas", "availableReplicas"]
            .into_iter()
            .any(|field| growth(field) > 0);

    let was_complete = current.text("reason") == COMPLETE;
    let deadline =
        time::after(&current["lastUpdateTime"], deployment.spec().int("progressDeadlineSeconds"));

    let (reason, verb) = if was_complete && status["replicas"] == status["updatedReplicas"] {
        return None;
    } else if is_complete(deployment, status) {
        (COMPLETE, "has successfully progressed")
    } else if has_advanced {
        (UPDATED, "is progressing")
    }
    // Wait an extra second, because `lastUpdateTime` is rounded down to whole seconds.
    else if !was_complete && pass.has_reached(deadline? + 1000) {
        (TIMED_OUT, "has timed out progressing")
    } else {
        return None;
    };

    Some(conditions::new(
        PROGRESSING,
        reason != TIMED_OUT,
        reason,
        &format!("ReplicaSet {name:?} {verb}."),
    ))
}

/// Sets a condition and moves it to the end of the list. Does nothing if the reason is unchanged,
/// except for `ReplicaSetUpdated`, whose `lastUpdateTime` records the latest progress.
fn set_condition(status: &mut Value, mut condition: Value, now: &Value) {
    let kind = condition.text("type").to_owned();
    let reason = condition.text("reason");
    if reason != UPDATED && conditions::find(status, &kind).text("reason") == reason {
        return;
    }
    if let Some(old) = conditions::remove(status, &kind) {
        status.push_item("conditions", old);
    }
    condition.set("lastUpdateTime", now.clone());
    conditions::set(status, condition, now);
}
