//! Stops the containers whose image has changed in the pod's spec, so that they start again.

use std::collections::BTreeMap;

use api::json::Fields;
use serde_json::{Value, json};

use crate::container_stage::{Exit, INITIALIZING};
use crate::kubelet::CONTAINER_LISTS;
use crate::object::{Object, number};
use crate::{ReconcilePass, container_id, container_status, failed_pull, generation};

/// A pod's status in which the containers with a new image wait to start. It is never written as
/// it is.
pub(crate) struct StoppedContainers {
    pub(crate) status: Value,
    /// The list and the index of each stopped container's status.
    positions: Vec<(&'static str, usize)>,
}

impl StoppedContainers {
    /// Returns `None` if no container has a new image.
    pub(crate) fn of(pass: &ReconcilePass<'_>) -> Option<Self> {
        let pod = pass.object;
        if pod.is_deleted || !generation::has_advanced(pass, pod.status()) {
            return None;
        }

        let mut status = pod.status().clone();
        let mut positions = Vec::new();
        let is_steered = container_id::stored_outcome(&status).is_some();
        for (specs, list) in CONTAINER_LISTS {
            let specs = pod.spec().items(specs).iter();
            let images: BTreeMap<_, _> =
                specs.map(|spec| (spec.text("name"), spec.text("image"))).collect();
            for (index, container) in status.items_mut(list).enumerate() {
                if let Some(image) = images.get(container.text("name"))
                    && has_other_image(pod, container, image, is_steered)
                {
                    stop(pass, container, image);
                    positions.push((list, index));
                }
            }
        }
        (!positions.is_empty()).then_some(Self { status, positions })
    }

    /// Whether all stopped containers were ready.
    pub(crate) fn were_ready(&self) -> bool {
        self.positions.iter().all(|(list, index)| self.status[list][index].flag("ready"))
    }

    /// Starts the stopped containers in `status`, and changes nothing else.
    pub(crate) fn restart_in(&self, status: &mut Value, now: &Value) {
        for (list, index) in &self.positions {
            let container = &mut status[list][index];
            container.set("restartCount", number(container, "restartCount") + 1);
            container.set("state", json!({ "running": { "startedAt": now } }));
        }
    }
}

/// Whether the simulation wrote this container's status for another image. A container that has
/// ended does not run again.
fn has_other_image(pod: &Object, status: &Value, image: &str, is_steered: bool) -> bool {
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
            reported != image && (awaits_init || failed_pull::is_simulated(status))
        }
    }
}

/// An image's name without the parts that a container runtime adds to it.
fn short_name(image: &str) -> &str {
    let image = image.strip_prefix("docker.io/").unwrap_or(image);
    let image = image.strip_prefix("library/").unwrap_or(image);
    image.strip_suffix(":latest").unwrap_or(image)
}

fn stop(pass: &ReconcilePass<'_>, status: &mut Value, image: &str) {
    if status["state"].has("running") {
        let id = status.text("containerID");
        let ended = container_status::terminated(Exit::SUCCESS, id, status, &pass.timestamp());
        status.set("lastState", ended);
    }
    status.set("containerID", container_id::new(pass.object, status.text("name"), image));
    status.set("image", image);
    status.set("state", json!({ "waiting": { "reason": "ContainerCreating" } }));
}
