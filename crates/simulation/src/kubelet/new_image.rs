//! Stops the containers whose image has changed in the pod's spec, so that they start again.

use std::collections::BTreeMap;

use api::json::Fields;
use serde_json::{Value, json};

use crate::ReconcilePass;
use crate::cluster::object::{Object, number};
use crate::config::awaited;
use crate::kubelet::CONTAINER_LISTS;
use crate::kubelet::container_stage::{CRASHING, CREATING, Exit, INITIALIZING};
use crate::kubelet::{
    container_id, container_status, failed_pull, invalid_image, non_root, run_details,
};
use crate::reconcile::generation;

/// A pod's status in which the containers with a new image wait to start. It is never written as
/// it is.
pub(crate) struct StoppedContainers<'a> {
    pub(crate) status: Value,
    /// The list and the index of each stopped container's status, and its new image.
    positions: Vec<(&'static str, usize, &'a str)>,
}

impl<'a> StoppedContainers<'a> {
    /// Returns `None` if no container has a new image.
    pub(crate) fn of(pass: &ReconcilePass<'a>) -> Option<Self> {
        let pod = pass.object;
        // An init container that was left running gets its new image once it has crashed.
        let has_crashed = |it: &Value| it["state"]["waiting"]["reason"] == CRASHING;
        let may_have_new_image = generation::has_advanced(pass, pod.status())
            || (pod.generation() > 1
                && pod.status().items("initContainerStatuses").iter().any(has_crashed));
        if pod.is_deleted || !may_have_new_image {
            return None;
        }

        let mut status = pod.status().clone();
        let mut positions = Vec::new();
        let is_steered = container_id::stored_outcome(&status).is_some();
        for (specs, list) in CONTAINER_LISTS {
            let specs: BTreeMap<_, _> =
                pod.spec().items(specs).iter().map(|spec| (spec.text("name"), spec)).collect();
            for (index, container) in status.items_mut(list).enumerate() {
                let Some(spec) = specs.get(container.text("name")) else { continue };
                let image = spec.text("image");
                // The kubelet lets an ordinary init container run to its end.
                let is_left_running = list == "initContainerStatuses"
                    && spec["restartPolicy"] != "Always"
                    && container["state"].has("running");
                if !is_left_running && has_other_image(pod, container, spec, is_steered) {
                    stop(pass, container);
                    positions.push((list, index, image));
                }
            }
        }
        (!positions.is_empty()).then_some(Self { status, positions })
    }

    /// Whether all stopped containers were ready.
    pub(crate) fn were_ready(&self) -> bool {
        self.positions.iter().all(|(list, index, _)| self.status[list][index].flag("ready"))
    }

    /// Starts the stopped containers in `status`, and changes nothing else.
    pub(crate) fn restart_in(&self, pod: &Object, status: &mut Value, now: &Value) {
        for &(list, index, image) in &self.positions {
            let container = &mut status[list][index];
            container.set("containerID", container_id::new(pod, container.text("name"), image));
            container.set("image", image);
            container.set("imageID", run_details::image_id(image));
            container.set("restartCount", number(container, "restartCount") + 1);
            container.set("state", json!({ "running": { "startedAt": now } }));
        }
    }
}

/// Whether the simulation wrote this container's status for another image. A container that has
/// ended does not run again.
fn has_other_image(pod: &Object, status: &Value, spec: &Value, is_steered: bool) -> bool {
    let image = spec.text("image");
    if invalid_image::is_reported(status) {
        return status["state"] != invalid_image::state(image);
    }
    if let Some(awaited) = failed_pull::awaited_image(status) {
        // The errors are compared because they shorten a very long name.
        return failed_pull::error(awaited) != failed_pull::error(image);
    }

    let name = status.text("name");
    let reported = status.text("image");
    match container_id::in_status(pod, status) {
        _ if status["state"].has("terminated") => false,
        Some(id) if id == container_id::new(pod, name, image) => false,
        Some(id) if id == container_id::new(pod, name, reported) => true,
        // The ID is from an earlier version, or someone has edited the image in the status.
        Some(_) => short_name(reported) != short_name(image),
        None => {
            let awaits_init = is_steered && status["state"]["waiting"]["reason"] == INITIALIZING;
            reported != image
                && (awaits_init
                    || non_root::is_reported(pod, status)
                    || awaited::lacks_variable(&pod.id.namespace, spec, status))
        }
    }
}

/// An image's name without the parts that a container runtime adds to it.
fn short_name(image: &str) -> &str {
    let image = image.strip_prefix("docker.io/").unwrap_or(image);
    let image = image.strip_prefix("library/").unwrap_or(image);
    image.strip_suffix(":latest").unwrap_or(image)
}

/// The status keeps its image and its ID until the new image runs.
fn stop(pass: &ReconcilePass<'_>, status: &mut Value) {
    if status["state"].has("running") {
        let id = status.text("containerID");
        let ended = container_status::terminated(Exit::SUCCESS, id, status, &pass.timestamp());
        status.set("lastState", ended);
    }
    status.set("state", json!({ "waiting": { "reason": CREATING } }));
}
