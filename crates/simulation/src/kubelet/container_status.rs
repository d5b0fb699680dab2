//! Builds the statuses of a pod's containers.

use std::collections::BTreeMap;
use std::time::Duration;

use api::json::Fields;
use api::time::go_duration;
use features::Gate;
use serde_json::{Value, json};

use crate::cluster::object::{Object, number};
use crate::config::{awaited, missing};
use crate::kubelet::container_stage::{
    self, CONFIG_ERROR, CRASHING, CREATING, Container, ContainerRole, ContainerStage, Exit,
    INITIALIZING, MISTAKE_EVENTS_MAX, NEVER_RAN,
};
use crate::kubelet::{
    container_id, failed_pull, invalid_image, non_root, pod_in_messages, resize, run_details,
};
use crate::{ReconcilePass, time};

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
    let pod = pass.object;
    let image = reported_image(pod, spec, old, stage);
    let mark = if container.broken_probe.is_some() { container_id::BROKEN_PROBE } else { "" };
    let id = match (stage, old["containerID"].as_str()) {
        (ContainerStage::Ended(_) | ContainerStage::Abandoned(_), Some(id))
            if old["image"] == image =>
        {
            id.to_owned()
        }
        _ => container_id::for_image(pod, container.name(), image, old) + mark + suffix,
    };

    let mut status = for_stage(pod, spec, &id, old, stage, now);
    status.set("ready", container.is_ready());
    if container.fails_startup_probe() {
        status.set("started", false);
    }
    if pass.cluster.features.on(Gate::InPlacePodVerticalScaling) {
        resize::set_allocated_resources(&mut status, if old.has("resources") { old } else { spec });
    }

    let has_id = match stage {
        ContainerStage::AwaitingInit
        | ContainerStage::AwaitingVolumes
        | ContainerStage::AwaitingConfig(_)
        | ContainerStage::Abandoned(None) => false,
        ContainerStage::InvalidImage { .. }
        | ContainerStage::Pulling { .. }
        | ContainerStage::RefusedAsRoot => container.last_exit().is_some() || !suffix.is_empty(),
        _ => true,
    };
    if has_id {
        status.set("containerID", id);
    }
    status
}

/// The image that runs or last ran, or else the one in the spec.
fn reported_image<'a>(
    pod: &Object,
    spec: &'a Value,
    old: &'a Value,
    stage: ContainerStage<'_>,
) -> &'a str {
    let old_state = old.member("state");
    let is_same_run = match stage {
        ContainerStage::Ended(_) if old_state.has("terminated") => true,
        _ if container_id::in_status(pod, old).is_none() => false,
        ContainerStage::Running { .. }
        | ContainerStage::Crashing { .. }
        | ContainerStage::Ended(_) => old_state.has("running"),
        _ => old["lastState"].has("terminated"),
    };
    old["image"].as_str().filter(|_| is_same_run).unwrap_or(spec.text("image"))
}

/// Sets the statuses of the ephemeral containers, which run until the pod ends.
pub(crate) fn set_ephemeral(pass: &mut ReconcilePass<'_>, status: &mut Value) {
    const STATUSES: &str = "ephemeralContainerStatuses";
    let pod = pass.object;
    if !pod.spec().has("ephemeralContainers") || awaited::lacks_sandbox(status) {
        return;
    }

    let has_ended = matches!(status.text("phase"), "Succeeded" | "Failed");
    let stage = if has_ended {
        ContainerStage::Ended(Exit::KILLED)
    } else {
        ContainerStage::Running { ready: false }
    };

    let old: BTreeMap<_, _> =
        pod.status().items(STATUSES).iter().map(|old| (old.text("name"), old)).collect();
    let mut invalid_images = Vec::new();
    let mut missing_config = Vec::new();
    let each = pod.spec().items("ephemeralContainers").iter().map(|spec| {
        let old = old.get(spec.text("name")).copied().unwrap_or_default();
        let is_new =
            old.is_null() || (!has_ended && awaited::lacks_variable(&pod.id.namespace, spec, old));
        if is_new && invalid_image::is_refused(pass.cluster, spec) {
            invalid_images.push(spec);
            let stage = ContainerStage::InvalidImage { is_restart: false };
            return for_stage(pod, spec, "", old, stage, &pass.timestamp());
        }
        if is_new && let Some(need) = missing::for_variables(pass.cluster, pod, spec) {
            missing_config.push((spec.text("name"), need));
            let stage = ContainerStage::AwaitingConfig(need);
            return for_stage(pod, spec, "", old, stage, &pass.timestamp());
        }
        if is_new && non_root::is_violated(pod, spec) {
            return for_stage(pod, spec, "", old, ContainerStage::RefusedAsRoot, &pass.timestamp());
        }
        let is_refused =
            old["state"]["waiting"]["reason"] == CONFIG_ERROR || invalid_image::is_reported(old);
        if !is_new && (!has_ended || is_refused) {
            return old.clone();
        }

        let id = container_id::for_image(pod, spec.text("name"), spec.text("image"), old);
        let mut status = for_stage(pod, spec, &id, old, stage, &pass.timestamp());
        status.set("containerID", id);
        status
    });

    status.set(STATUSES, Value::from_iter(each));
    for spec in invalid_images.into_iter().take(MISTAKE_EVENTS_MAX) {
        invalid_image::warn(pass, spec);
    }
    container_stage::warn_about_variables(pass, missing_config.into_iter());
}

fn for_stage(
    pod: &Object,
    spec: &Value,
    id: &str,
    old: &Value,
    stage: ContainerStage<'_>,
    now: &Value,
) -> Value {
    let image = reported_image(pod, spec, old, stage);
    let old_state = old.member("state");
    let restarts = number(old, "restartCount");
    let mut status = json!({
        "name": spec["name"], "image": image,
        "lastState": old["lastState"], "restartCount": restarts,
        "started": matches!(stage, ContainerStage::Running { .. }),
    });

    let state = match stage {
        ContainerStage::AwaitingInit => json!({ "waiting": { "reason": INITIALIZING } }),
        ContainerStage::AwaitingVolumes => json!({ "waiting": { "reason": CREATING } }),
        ContainerStage::AwaitingConfig(need) => {
            let message = need.variable_error(&pod.id.namespace);
            json!({ "waiting": { "reason": CONFIG_ERROR, "message": message } })
        }
        ContainerStage::InvalidImage { .. } => invalid_image::state(spec.text("image")),
        ContainerStage::Pulling { reason, .. } => {
            failed_pull::state(spec.text("image"), reason, old)
        }
        ContainerStage::RefusedAsRoot => non_root::state(pod, spec.text("name")),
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
            if is_restart || old_state["waiting"]["reason"] != CRASHING {
                crash_loop_state(pod, spec.text("name"), number(&status, "restartCount"))
            } else {
                old_state.clone()
            }
        }
        ContainerStage::Ended(_) if old_state.has("terminated") => old_state.clone(),
        ContainerStage::Ended(exit) => terminated(exit, id, old, now),
        ContainerStage::Abandoned(Some(_)) => old["lastState"].clone(),
        ContainerStage::Abandoned(None) => json!({ "terminated": {
            "exitCode": Exit::KILLED.code, "reason": NEVER_RAN,
            "message": "The container could not be located when the pod was terminated",
        } }),
    };
    status.set("state", state);
    run_details::set(&mut status, spec, old);
    status
}

/// The message has the back-off after this many restarts, rounded up to whole seconds.
fn crash_loop_state(pod: &Object, container: &str, restarts: i64) -> Value {
    let seconds = time::backoff(restarts).unsigned_abs().div_ceil(1000);
    let delay = go_duration(Duration::from_secs(seconds));
    let pod = pod_in_messages(pod);
    let message = format!("back-off {delay} restarting failed container={container} pod={pod}");
    json!({ "waiting": { "reason": CRASHING, "message": message } })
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
