//! The status of a PodDisruptionBudget, which evictions are checked against.

use std::collections::BTreeMap;

use api::json::Fields;
use serde_json::{Map, json};

use crate::cluster::object::{Object, Resource, Round, count, resolve_int_or_percent};
use crate::reconcile::conditions;
use crate::{Cluster, ReconcilePass, time};

pub(crate) const ALLOWED: &str = "DisruptionAllowed";
/// How long a pod in `status.disruptedPods` counts as unhealthy while it is not yet deleted. This
/// can be short, because the eviction request itself deletes the pod.
const EVICTION_SECONDS: i64 = 3;

/// Upstream: `DisruptionController.trySync`.
pub(crate) fn sync(pass: &mut ReconcilePass<'_>) {
    let budget = pass.object;
    let spec = pass.object.spec();
    let pods = pass.cluster.selected_by(budget);

    let mut disrupted = Map::new();
    for pod in pods.iter().filter(|pod| !pod.is_deleted) {
        let evicted = &budget.status()["disruptedPods"][pod.name()];
        // A StatefulSet may have replaced the pod, under the same name, since the last run.
        let is_same_pod = evicted.as_str() >= Some(pod.created()) && pod.status().has("startTime");
        if is_same_pod
            && time::after(evicted, Some(EVICTION_SECONDS))
                .is_some_and(|end| !pass.has_reached(end))
        {
            disrupted.insert(pod.name().to_owned(), evicted.clone());
        }
    }
    let healthy = count(&pods, |pod| {
        pod.is_ready() && !pod.is_deleted && !disrupted.contains_key(pod.name())
    });

    let scale = match (spec.get("minAvailable"), spec.get("maxUnavailable")) {
        (None, None) => Some(0),
        (Some(least), _) if least.is_number() => Some(count(&pods, |_| true)),
        _ => expected_pod_count(pass.cluster, &pods),
    };
    if scale.is_none()
        && let Some(why) = report_missing_scale(pass, &pods)
    {
        return keep_counts(pass, &why);
    }
    let mut owners = pods.iter().filter_map(|pod| pod.controller());
    pass.warn_not_simulated_if(
        scale.is_none() && owners.any(|owner| owner.resource.is_none()),
        "the scale of an owner other than a Deployment, ReplicaSet or StatefulSet",
    );

    let expected = scale.unwrap_or(0);
    let desired = match spec.get("maxUnavailable") {
        Some(most) => (expected - resolve_int_or_percent(most, expected, Round::Up)).max(0),
        None => resolve_int_or_percent(&spec["minAvailable"], expected, Round::Up),
    };
    let allowed = if expected > 0 { (healthy - desired).max(0) } else { 0 };

    let mut status = json!({
        "expectedPods": expected,
        "desiredHealthy": desired,
        "currentHealthy": healthy,
        "disruptionsAllowed": allowed,
        "disruptedPods": disrupted,
        "conditions": budget.status().items("conditions"),
    });

    let reason = match (scale, allowed) {
        (None, _) => "SyncFailed",
        (_, 0) => "InsufficientPods",
        _ => "SufficientPods",
    };
    let mut condition = conditions::new(ALLOWED, allowed > 0, reason, "");
    condition.set("message", "");
    conditions::set(&mut status, condition, &pass.timestamp());

    pass.set_status(status);
}

/// Says why a built-in owner of these pods has no scale: it is gone, or of a kind like DaemonSet.
fn report_missing_scale(pass: &mut ReconcilePass<'_>, pods: &[&Object]) -> Option<String> {
    let (pod, kind, exists) = pods.iter().find_map(|pod| {
        let kind = pod.controller()?.resource?;
        let exists = pass.cluster.controller_of(pod).is_some();
        (!exists || !kind.has_scale()).then_some((pod, kind, exists))
    })?;
    let why = if kind.has_scale() {
        format!("found no controllers for pod {:?}", pod.name())
    } else {
        format!("{} does not implement the scale subresource", kind.qualified_plural())
    };

    // Kubernetes also warns of an owner that is gone, but then every teardown would be logged.
    if exists {
        let message = format!("Failed to calculate the number of expected pods: {why}");
        pass.warn("CalculateExpectedPodCountFailed", message);
    }
    Some(why)
}

/// Allows no disruption, and keeps the counts and the generation of the last status that could be
/// computed. Upstream: `failSafe`.
fn keep_counts(pass: &mut ReconcilePass<'_>, why: &str) {
    let mut status = pass.object.status().clone();
    status.set("disruptionsAllowed", 0);
    let condition = conditions::new(ALLOWED, false, "SyncFailed", why);
    conditions::set(&mut status, condition, &pass.timestamp());
    pass.set_unstamped_status(status);
}

/// Sums the desired replicas of the workloads that own these pods. Returns `None` if any owner's
/// replica count is unknown.
/// Upstream: `getExpectedScale`.
fn expected_pod_count(cluster: &Cluster, pods: &[&Object]) -> Option<i64> {
    let mut replicas = BTreeMap::new();
    for pod in pods.iter().filter(|pod| pod.controller().is_some()) {
        let owner = cluster.controller_of(pod)?;
        let owner = cluster
            .controller_of(owner)
            .filter(|owner| owner.id.resource == Resource::Deployment)
            .unwrap_or(owner);
        replicas.insert(owner.uid(), i64::from(owner.summary.replicas?));
    }
    Some(replicas.values().sum())
}
