//! Builds the statuses of a pod's containers.

use std::collections::BTreeMap;

use api::json::Fields;
use features::Gate;
use serde_json::{Value, json};

use crate::container_stage::{
    CRASHING, Container, ContainerRole, ContainerStage, Exit, INITIALIZING,
};
use crate::object::number;
use crate::{ReconcilePass, container_id, failed_pull, resize};

/// Sets the statuses of the init and the regular containers. `suffix` is for their IDs.
pub(crate) fn set_all(
    pass: &ReconcilePass<'_>,
    status: &mut Value,
    containers: &[Container<'_>],
    suffix: &str,
    now: &Value,
) {
    let init = containers.partition_point(|it| it.role != ContainerRole::Regular);
    let (init, regular) = containers.split_at(init);
    for (list, containers) in [("initContainerStatuses", init), ("containerStatuses", regular)] {
        if !containers.is_empty() {
            let each = containers.iter().map(|it| of_container(pass, it, suffix, now));
            status.set(list, Value::from_iter(each));
        }
    }
}

fn of_container(
    pass: &ReconcilePass<'_>,
    container: &Container<'_>,
    suffix: &str,
    now: &Value,
) -> Value {
    let Container { spec, old, stage, .. } = *container;
    let id = match (stage, old["containerID"].as_str()) {
        (ContainerStage::Ended(_), Some(id)) => id.to_owned(),
        _ => container_id::with_suffix(pass.object, spec, old, suffix),
    };

    let mut status = for_stage(spec, &id, old, stage, now);
    status.set("ready", container.is_ready());
    if pass.cluster.features.on(Gate::InPlacePodVerticalScaling) {
        resize::set_allocated_resources(&mut status, if old.has("resources") { old } else { spec });
    }

    let has_id = match stage {
        ContainerStage::AwaitingInit => false,
        ContainerStage::Pulling { is_restart, .. } => is_restart || !suffix.is_empty(),
        _ => true,
    };
    if has_id {
        status.set("containerID", id);
    }
    status
}

/// Sets the statuses of the ephemeral containers, which run until the pod ends.
pub(crate) fn set_ephemeral(pass: &ReconcilePass<'_>, status: &mut Value) {
    const STATUSES: &str = "ephemeralContainerStatuses";
    let pod = pass.object;
    let has_ended = matches!(status.text("phase"), "Succeeded" | "Failed");
    let stage = if has_ended {
        ContainerStage::Ended(Exit::KILLED)
    } else {
        ContainerStage::Running { ready: false }
    };

    let old: BTreeMap<_, _> =
        pod.status().items(STATUSES).iter().map(|old| (old.text("name"), old)).collect();
    let each = pod.spec().items("ephemeralContainers").iter().map(|spec| {
        let old = old.get(spec.text("name")).copied().unwrap_or_default();
        if !old.is_null() && !has_ended {
            return old.clone();
        }
        let id = container_id::with_suffix(pod, spec, old, "");
        let mut status = for_stage(spec, &id, old, stage, &pass.timestamp());
        status.set("containerID", id);
        status
    });

    if pod.spec().has("ephemeralContainers") {
        status.set(STATUSES, Value::from_iter(each));
    }
}

fn for_stage(spec: &Value, id: &str, old: &Value, stage: ContainerStage<'_>, now: &Value) -> Value {
    let image = spec.text("image");
    let old_state = old.member("state");
    let restarts = number(old, "restartCount");
    let mut status = json!({
        "name": spec["name"], "image": image, "imageID": "",
        "lastState": old["lastState"], "restartCount": restarts,
        "started": matches!(stage, ContainerStage::Running { .. }),
    });

    let state = match stage {
        ContainerStage::AwaitingInit => json!({ "waiting": { "reason": INITIALIZING } }),
        ContainerStage::Pulling { reason, .. } => failed_pull::state(image, reason, old),
        ContainerStage::Running { .. } => {
            // A crash loop has counted this restart already.
            if old_state.get("waiting").is_some_and(|it| it["reason"] != CRASHING)
                && old["lastState"].has("terminated")
            {
                status.set("restartCount", restarts + 1);
            }
            json!({ "running": { "startedAt": started_at(old, now) } })
        }
        ContainerStage::Crashing { exit, is_restart } => {
            let crash = terminated(exit, id, old, now);
            let is_other =
                |field: &str| crash["terminated"][field] != old["lastState"]["terminated"][field];
            if is_restart || is_other("exitCode") || is_other("reason") {
                status.set("restartCount", restarts + i64::from(is_restart));
                status.set("lastState", crash);
            }
            let message = "back-off restarting failed container";
            json!({ "waiting": { "reason": CRASHING, "message": message } })
        }
        ContainerStage::Ended(_) if old_state.has("terminated") => {
            // It keeps the image that it ran with.
            status.set("image", old["image"].as_str().unwrap_or(image));
            old_state.clone()
        }
        ContainerStage::Ended(exit) => terminated(exit, id, old, now),
    };
    status.set("state", state);
    status
}

fn started_at<'a>(old: &'a Value, now: &'a Value) -> &'a Value {
    old["state"]["running"].get("startedAt").unwrap_or(now)
}

/// The state of a container that ends now, given its `old` status.
pub(crate) fn terminated(exit: Exit<'_>, id: &str, old: &Value, now: &Value) -> Value {
    let reason = exit.reason.unwrap_or(if exit.code == 0 { "Completed" } else { "Error" });
    json!({ "terminated": {
        "exitCode": exit.code, "reason": reason, "startedAt": started_at(old, now),
        "finishedAt": now, "containerID": id,
    } })
}
