//! The kubelet's events about containers that start and stop.

use std::sync::Arc;

use api::json::Fields;
use features::Change;
use serde_json::Value;

use crate::ReconcilePass;
use crate::cluster::Index;
use crate::cluster::object::Resource;
use crate::kubelet::container_stage::{CRASHING, NEVER_RAN};
use crate::kubelet::{DEADLINE_EXCEEDED, failed_pull, invalid_image};

/// If a pod's owner has more pods than this, the pod's containers get start and stop events only
/// with `--simulate-pod-events`. Those events double the writes of a rollout. The pods of a
/// namespace that have no controller are counted together.
const PODS_MAX: usize = 100;
/// Only this many containers of each type (init, regular, ephemeral) get events.
const CONTAINERS_MAX: usize = 8;

/// Adds the events for containers that start or stop with this status. Only a restart for a new image
/// gets events, since a crash loop has no end.
pub(crate) fn add_for_status(pass: &mut ReconcilePass<'_>, status: &Value) {
    let pod = pass.object;
    let siblings = match pod.controller() {
        Some(owner) => Index::Owned(Resource::Pod, owner.uid.clone()),
        None => Index::Orphans(Resource::Pod, Arc::clone(&pod.id.namespace)),
    };
    if !pass.allows_pod_events(pass.cluster.find(&siblings).len() > PODS_MAX) {
        return;
    }

    let is_past_deadline = status["phase"] == "Failed" && status["reason"] == DEADLINE_EXCEEDED;
    if is_past_deadline {
        pass.event_once(DEADLINE_EXCEEDED, status.text("message"));
    }

    for list in ["initContainerStatuses", "containerStatuses", "ephemeralContainerStatuses"] {
        for (index, new) in status.items(list).iter().enumerate().take(CONTAINERS_MAX) {
            let old = &pod.status()[list][index];
            let name = new.text("name");
            let is_replaced =
                new["image"] != old["image"] && new["containerID"] != old["containerID"];
            let awaits_new_image = failed_pull::awaited_image(new)
                .is_some_and(|image| new["image"] != image)
                || invalid_image::is_reported(new);
            if (is_replaced || awaits_new_image) && !pod.is_deleted && old["state"].has("running") {
                let why = format!("Container {name} definition changed, will be restarted");
                pass.event_on_success("Killing", why);
            }

            failed_pull::add_events(pass, old, new);
            if (pod.is_deleted || is_past_deadline) && old["state"].has("running") {
                pass.event_once("Killing", format!("Stopping container {name}"));
            } else if !pod.is_deleted && has_run(new) && (is_replaced || !has_run(old)) {
                add_for_start(pass, new);
            }
        }
    }
}

/// Adds the events for the start of the container with this status.
fn add_for_start(pass: &mut ReconcilePass<'_>, status: &Value) {
    let name = status.text("name");
    let image = status.text("image");
    let present = format!("Container image \"{image:.500}\" already present on machine");
    let messages = if pass.cluster.features.has(Change::UnnamedContainerEvents) {
        let pulled = present + " and can be accessed by the pod";
        [pulled, "Container created".to_owned(), "Container started".to_owned()]
    } else {
        [present, format!("Created container: {name}"), format!("Started container {name}")]
    };

    for (reason, message) in ["Pulled", "Created", "Started"].into_iter().zip(messages) {
        pass.container_event_on_success(name, reason, message);
    }
}

/// Whether the container with this status runs, has ended or is crashing.
pub(crate) fn has_run(container: &Value) -> bool {
    let waiting = container["state"].get("waiting");
    !container.is_null()
        && container["state"]["terminated"]["reason"] != NEVER_RAN
        && waiting.is_none_or(|waiting| waiting["reason"] == CRASHING)
}
