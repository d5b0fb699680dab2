//! In-place pod resize: applies changed resources to running containers if the node has capacity.

use std::collections::BTreeMap;

use api::json::Fields;
use api::quantity::Quantity;
use serde_json::{Value, json};

use crate::cluster::Index;
use crate::cluster::object::{Object, number};
use crate::kubelet::{CONTAINER_LISTS, pod_resources};
use crate::reconcile::plan::is_same;
use crate::reconcile::{conditions, generation};
use crate::{Millis, ReconcilePass};

pub(crate) const PENDING: &str = "PodResizePending";
const AMOUNTS: [&str; 2] = ["limits", "requests"];
/// The interval between retries of a pending resize. A failed retry causes no write.
const RETRY: Millis = 2000;

/// Sets `resources` and `allocatedResources` in a container's status. `source` is the container's
/// spec or its previous status.
pub(crate) fn set_allocated_resources(status: &mut Value, source: &Value) {
    let mut resources = json!({});
    for field in AMOUNTS.into_iter().filter(|field| source["resources"].has(field)) {
        resources.set(field, source["resources"][field].clone());
    }
    status.set("allocatedResources", resources["requests"].clone());
    status.set("resources", resources);
}

/// Applies a requested resize to `status`, or sets `PodResizePending` if the node lacks capacity.
/// Upstream: `handlePodResourcesResize`.
pub(crate) fn apply(pass: &mut ReconcilePass<'_>, node: &Object, status: &mut Value) {
    let pod = pass.object;
    let now = pass.timestamp();
    // A spec that has never changed has nothing to resize.
    if pod.generation() == 1 {
        return;
    }

    if matches!(status.text("phase"), "Succeeded" | "Failed") {
        conditions::remove(status, PENDING);
        return;
    }

    let mut resized = status.clone();
    let mut differs = false;
    for (containers, statuses) in CONTAINER_LISTS {
        let containers: BTreeMap<_, _> =
            pod.spec().items(containers).iter().map(|it| (it.text("name"), it)).collect();
        for status in resized.items_mut(statuses).filter(|status| status.has("resources")) {
            if let Some(container) = containers.get(status.text("name")) {
                differs |= resize(container, status, &now);
            }
        }
    }

    // A status that lacks the totals, as one written by hand may, gets them only with a new spec.
    if status.has("resources") || generation::has_advanced(pass, pod.status()) {
        pod_resources::set(pass, &mut resized);
        let is_changed = |field| !is_same(status.member(field), resized.member(field));
        differs |= status.has("resources")
            && ["resources", "allocatedResources"].into_iter().any(is_changed);
    }

    if differs && let Some((reason, resource)) = pending_reason(pass, node) {
        let message = format!("Node didn't have enough resource: {resource}");
        conditions::set(status, conditions::new(PENDING, true, reason, &message), &now);
        pass.has_reached(pass.now + RETRY);
    } else {
        conditions::remove(&mut resized, PENDING);
        *status = resized;
    }
}

/// Copies a container's resources to its status, and restarts it if its `resizePolicy` says so.
/// Returns whether the resources changed.
fn resize(container: &Value, status: &mut Value, now: &Value) -> bool {
    let old = status["resources"].clone();
    set_allocated_resources(status, container);
    let restarts = container.items("resizePolicy").iter().any(|policy| {
        let name = policy.text("resourceName");
        policy["restartPolicy"] == "RestartContainer"
            && AMOUNTS.iter().any(|field| old[field][name] != status["resources"][field][name])
    });
    if restarts && status["state"].has("running") {
        status.set("restartCount", number(status, "restartCount") + 1);
        status.set("state", json!({ "running": { "startedAt": now } }));
    }
    !is_same(&old, &status["resources"])
}

/// If the resize does not fit the node, returns `Infeasible` or `Deferred`, and the lacking
/// resource.
fn pending_reason(pass: &ReconcilePass<'_>, node: &Object) -> Option<(&'static str, &'static str)> {
    let pod = pass.object;
    let usage = pod_resources::usage_of_spec(pod);
    let lacking = |others: &[&Object]| {
        ["cpu", "memory"].into_iter().find(|resource| {
            let wanted = usage.get(*resource).copied().unwrap_or(Quantity::ZERO);
            others
                .iter()
                .map(|other| allocated_amount(other, resource))
                .fold(wanted, Quantity::plus)
                > Quantity::of(&node.status()["allocatable"][resource])
        })
    };
    let others = pass.cluster.find(&Index::Running(node.name().to_owned()));
    let others: Vec<_> = others.filter(|it| it.id != pod.id).collect();
    Some("Infeasible").zip(lacking(&[])).or_else(|| Some("Deferred").zip(lacking(&others)))
}

/// How much of a resource is allocated to a pod. While a resize is pending, this is the old amount.
fn allocated_amount(pod: &Object, resource: &str) -> Quantity {
    if !pod.pod.awaits_resize {
        return pod.request(resource).unwrap_or(Quantity::ZERO);
    }
    if let Some(totals) = pod.status().get("allocatedResources") {
        return Quantity::of(&totals[resource]);
    }
    let statuses = CONTAINER_LISTS.into_iter().flat_map(|(_, list)| pod.status().items(list));
    statuses
        .filter(|status| !status["state"].has("terminated"))
        .map(|status| Quantity::of(&status["allocatedResources"][resource]))
        .fold(Quantity::of(&pod.spec()["overhead"][resource]), Quantity::plus)
}
