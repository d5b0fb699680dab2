//! Writes the status of a bound pod as if its containers ran.

use std::collections::{BTreeMap, BTreeSet};

use api::json::Fields;
use features::Gate;
use serde_json::{Value, json};

use crate::object::{Object, Resource, digest, number};
use crate::plan::is_same;
use crate::rules::{self, Rules};
use crate::state::{ANNOTATION, PodOutcome, State};
use crate::{
    Millis, ReconcilePass, Verb, address, conditions, container_events, failed_pull, outage,
    resize, time,
};

/// The exit code after SIGKILL.
const KILLED: u8 = 137;
/// A DELETE with no grace period first sets `deletionTimestamp`, and then removes the pod. The
/// kubelet waits this long for the second step before it removes the pod itself.
const REMOVAL_WAIT: Millis = 2000;
/// Each list of containers in a pod's spec, with the matching list in its status.
pub(crate) const CONTAINER_LISTS: [(&str, &str); 2] =
    [("initContainers", "initContainerStatuses"), ("containers", "containerStatuses")];

/// The kubelet lists its conditions in this order, after all others.
const OWN_CONDITIONS: [&str; 5] =
    ["PodReadyToStartContainers", "Initialized", "Ready", "ContainersReady", "PodScheduled"];

/// What the containers are doing.
#[derive(Clone, Copy, PartialEq, Eq)]
enum ContainerStage {
    Pulling,
    Running { ready: bool },
    Crashing { code: u8, restarts: i64 },
    Ended(u8),
}

/// Computes and writes the status of a pod on a simulated node.
/// Upstream: `Kubelet.generateAPIPodStatus`.
pub(crate) fn sync(pass: &mut ReconcilePass<'_>) {
    let pod = pass.object;
    let Some(node) = pass
        .cluster
        .get(Resource::Node, "", pod.node())
        .filter(|node| node.status().has("addresses"))
    else {
        return;
    };
    if pod.has_ended {
        return finish_deletion(pass);
    }

    let deadline =
        time::after(pod.status().member("startTime"), pod.spec().int("activeDeadlineSeconds"));
    let mut status = pod.status().clone();
    if pod.is_deleted {
        let Some(code) = exit_code_once_stopped(pass) else {
            return container_events::add_for_status(pass, &status);
        };
        apply_stage(pass, node, &mut status, ContainerStage::Ended(code), None);
    } else if deadline.is_some_and(|deadline| pass.has_reached(deadline)) {
        apply_stage(pass, node, &mut status, ContainerStage::Ended(KILLED), None);
        status.set("reason", "DeadlineExceeded");
        status.set("message", "Pod was active on the node longer than the specified deadline");
    } else if let Some(outcome) = desired_outcome(pass) {
        let state = current_state(pass, outcome);
        let stage = next_stage(pass, state);
        let outcome_from_rules = pod.annotation(ANNOTATION).is_none().then_some(outcome);
        apply_stage(pass, node, &mut status, stage, outcome_from_rules);
        failed_pull::back_off(pass, &mut status, Some(outcome));
    } else if failed_pull::is_waiting(first_container_status(pod)) {
        failed_pull::back_off(pass, &mut status, None);
    } else if (pod.spec().has("readinessGates") || outage::is_unready_due_to_node(pod, node))
        && conditions::is_true(&status, "ContainersReady")
    {
        let ready = ready_condition_from_gates(pod, node);
        conditions::set(&mut status, ready, &pass.timestamp());
    }

    if pass.cluster.has_ipv6 {
        address::add_ipv6(&mut status);
    }
    if status.has("startTime") {
        set_ephemeral_statuses(pass, &mut status);
        resize::apply(pass, node, &mut status);
    }

    if !is_same(&status, pod.status()) {
        status.set("observedGeneration", pod.generation());
        container_events::add_for_status(pass, &status);
        pass.set_status(status);
    }
}

/// Removes a deleted pod that has ended.
pub(crate) fn finish_deletion(pass: &mut ReconcilePass<'_>) {
    let pod = pass.object;
    if pod.summary.is_in_grace_period || is_deletion_half_done(pass) {
        pass.delete(Verb::DeleteNow, pod);
    }
}

/// Whether a pod's deletion was left half done. A DELETE sets `deletionTimestamp` and then removes
/// the pod, and a server shutdown or an admission denial can prevent the second step.
fn is_deletion_half_done(pass: &mut ReconcilePass<'_>) -> bool {
    let pod = pass.object;
    pod.is_deleted
        && pod.summary.finalizers.is_empty()
        && time::parse(&pod.metadata()["deletionTimestamp"])
            .is_none_or(|since| pass.has_waited(since, REMOVAL_WAIT))
}

/// The exit code of a deleted pod's containers, once they have stopped.
fn exit_code_once_stopped(pass: &mut ReconcilePass<'_>) -> Option<u8> {
    let pod = pass.object;
    if !first_container_status(pod)["state"].has("running") {
        return Some(KILLED);
    }
    let takes = desired_outcome(pass).map_or(0, |outcome| outcome.stops_in);
    let grace = number(pod.metadata(), "deletionGracePeriodSeconds").saturating_mul(1000);
    if takes.min(grace) > 0 {
        // `deletionTimestamp` is the end of the grace period, rounded down to a second.
        let killed = time::parse(&pod.metadata()["deletionTimestamp"]).unwrap_or(0);
        if !pass.has_waited(killed.saturating_sub(grace), takes.min(grace) + 1000) {
            return None;
        }
    }
    Some(if takes <= grace && pod.spec()["restartPolicy"] == "Always" { 0 } else { KILLED })
}

/// Sets the statuses of the ephemeral containers, which run until the pod ends.
fn set_ephemeral_statuses(pass: &ReconcilePass<'_>, status: &mut Value) {
    const STATUSES: &str = "ephemeralContainerStatuses";
    let pod = pass.object;
    let has_ended = matches!(status.text("phase"), "Succeeded" | "Failed");
    let stage = if has_ended {
        ContainerStage::Ended(KILLED)
    } else {
        ContainerStage::Running { ready: false }
    };

    let old: BTreeMap<_, _> =
        pod.status().items(STATUSES).iter().map(|old| (old.text("name"), old)).collect();
    let each = pod.spec().items("ephemeralContainers").iter().map(|container| {
        let old = old.get(container.text("name")).copied().unwrap_or_default();
        if !old.is_null() && !has_ended {
            return old.clone();
        }
        let id = container_id(pod, container, "");
        let mut status = container_status(container, &id, old, stage, &pass.timestamp());
        status.set("containerID", id);
        status
    });

    if pod.spec().has("ephemeralContainers") {
        status.set(STATUSES, Value::from_iter(each));
    }
}

fn container_id(pod: &Object, container: &Value, suffix: &str) -> String {
    format!("simulated://{}-{}{suffix}", pod.uid(), digest(container.text("name")))
}

/// The status of the first container. All regular containers of a simulated pod share one state.
fn first_container_status(pod: &Object) -> &Value {
    &pod.status().member("containerStatuses")[0]
}

/// Returns the pod's simulated behaviour, from its annotation or from the rules. `None` means that
/// the annotation is invalid, or that the pod has started and its container ID encodes no outcome.
fn desired_outcome(pass: &mut ReconcilePass<'_>) -> Option<PodOutcome> {
    let pod = pass.object;
    let (place, state) = if let Some(own) = pod.annotation(ANNOTATION) {
        ("pod", own.parse())
    } else if pod.status().has("startTime") || pod.status().text("phase") != "Pending" {
        return PodOutcome::of_container_id(first_container_status(pod).text("containerID"));
    } else {
        let namespace = pass.cluster.get(Resource::Namespace, "", &pod.id.namespace);
        let rules =
            namespace.and_then(|namespace| namespace.annotation(ANNOTATION)).unwrap_or_default();
        let choose = |rules: Rules| {
            let found = [&rules, &pass.cluster.rules].iter().find_map(|it| it.outcome(pod.value()));
            found.unwrap_or_else(|| rules::default_outcome(pod.value()))
        };
        ("namespace", rules.parse().map(choose))
    };

    match state {
        Ok(outcome) => Some(outcome),
        Err(why) => {
            pass.warn(
                "InvalidSimulationState",
                format!("annotation {ANNOTATION} of the {place}: {why}"),
            );
            None
        }
    }
}

/// Returns the state that the pod should be in now. For `A for 5s then B`, it depends on the time.
fn current_state(pass: &mut ReconcilePass<'_>, outcome: PodOutcome) -> State {
    let Some((lasts, next)) = outcome.then else { return outcome.first };
    let pod = pass.object;
    let mut since = &pod.status()["startTime"];
    // For an outcome such as `ready for 5s then exit 1`, the timer starts again with each container
    // restart.
    if let (State::Ready | State::Unready, State::Exit(_)) = (outcome.first, next) {
        if is_backing_off(pass) {
            return next;
        }
        since = &first_container_status(pod)["state"]["running"]["startedAt"];
    }
    // Add a second, because timestamps are rounded down and the state must not end early.
    let is_over = time::parse(since).is_some_and(|since| pass.has_waited(since, lasts + 1000));
    if is_over { next } else { outcome.first }
}

/// Whether the containers have crashed, and must still wait for their restart.
fn is_backing_off(pass: &mut ReconcilePass<'_>) -> bool {
    let container = first_container_status(pass.object);
    let backoff = time::backoff(number(container, "restartCount"));
    container["state"].has("waiting")
        && time::parse(&container["lastState"]["terminated"]["finishedAt"])
            .is_some_and(|crashed| !pass.has_waited(crashed, backoff))
}

fn next_stage(pass: &mut ReconcilePass<'_>, state: State) -> ContainerStage {
    let pod = pass.object;
    let code = match state {
        State::Ready | State::Unready => {
            return ContainerStage::Running { ready: state == State::Ready };
        }
        State::ImageError => {
            let image = pod.spec()["containers"][0].text("image");
            let error = failed_pull::error(image);
            pass.warn(
                "Failed",
                format!(
                    "Failed to pull image {image:?}: {error}; the simulated state is image-error"
                ),
            );
            return ContainerStage::Pulling;
        }
        State::Exit(code) => code,
    };

    match (pod.spec().text("restartPolicy"), code) {
        ("Always", _) | ("OnFailure", 1..) => {
            let restarts = number(first_container_status(pod), "restartCount");
            let is_due = !is_backing_off(pass);
            pass.warn("BackOff", "Back-off restarting failed container");
            ContainerStage::Crashing { code, restarts: restarts + i64::from(is_due) }
        }
        _ if pod.status().text("phase") == "Pending" => ContainerStage::Running { ready: true },
        _ => ContainerStage::Ended(code),
    }
}

fn apply_stage(
    pass: &mut ReconcilePass<'_>,
    node: &Object,
    status: &mut Value,
    stage: ContainerStage,
    outcome_from_rules: Option<PodOutcome>,
) {
    let pod = pass.object;
    let now = pass.timestamp();

    status.set("observedGeneration", pod.generation());
    status.set(
        "phase",
        match stage {
            ContainerStage::Pulling => "Pending",
            ContainerStage::Running { .. } | ContainerStage::Crashing { .. } => "Running",
            ContainerStage::Ended(0) => "Succeeded",
            ContainerStage::Ended(_) => "Failed",
        },
    );
    status.set_absent("startTime", now.clone());

    let host = address::of(node).map(str::to_owned);
    let own = if pod.spec().flag("hostNetwork") { host.clone() } else { address::assign(pass) };
    for (one, all, address) in [("hostIP", "hostIPs", host), ("podIP", "podIPs", own)] {
        if address.is_some() && !status.has(one) {
            status.set(all, json!([{ "ip": address }]));
            status.set(one, address);
        }
    }

    let suffix = outcome_from_rules.map(PodOutcome::container_id_suffix).unwrap_or_default();
    for (containers, statuses) in CONTAINER_LISTS {
        let old: BTreeMap<_, _> =
            pod.status().items(statuses).iter().map(|old| (old.text("name"), old)).collect();
        let each = pod.spec().items(containers).iter().map(|container| {
            let runs_once =
                containers == "initContainers" && container["restartPolicy"] != "Always";
            let old = old.get(container.text("name")).copied().unwrap_or_default();
            let own_stage = if runs_once { ContainerStage::Ended(0) } else { stage };
            // An ended container keeps its ID. A rebuilt ID could have a different `suffix`.
            let id = match (own_stage, old["containerID"].as_str()) {
                (ContainerStage::Ended(_), Some(id)) => id.to_owned(),
                _ => container_id(pod, container, &suffix),
            };

            let mut status = container_status(container, &id, old, own_stage, &now);
            status.set("ready", runs_once || stage == ContainerStage::Running { ready: true });
            if pass.cluster.features.on(Gate::InPlacePodVerticalScaling) {
                resize::set_allocated_resources(
                    &mut status,
                    if old.has("resources") { old } else { container },
                );
            }
            if runs_once || stage != ContainerStage::Pulling || !suffix.is_empty() {
                status.set("containerID", id);
            }
            status
        });

        let each: Vec<_> = each.collect();
        if !each.is_empty() {
            status.set(statuses, each);
        }
    }

    set_conditions(pod, node, status, stage, &now);
}

fn container_status(
    container: &Value,
    id: &str,
    old: &Value,
    stage: ContainerStage,
    now: &Value,
) -> Value {
    let image = container.text("image");
    let state = old.member("state");
    let started = state["running"].get("startedAt").unwrap_or(now);

    let terminated = |code: u8| {
        let reason = if code == 0 { "Completed" } else { "Error" };
        json!({ "terminated": {
            "exitCode": code, "reason": reason, "startedAt": started, "finishedAt": now,
            "containerID": id,
        } })
    };
    let waiting = |reason: &str, message: &str| json!({ "waiting": { "reason": reason, "message": message } });

    let mut status = json!({
        "name": container["name"], "image": image, "imageID": "",
        "lastState": old["lastState"], "restartCount": number(old, "restartCount"),
        "started": matches!(stage, ContainerStage::Running { .. }),
    });

    let state = match stage {
        ContainerStage::Pulling => failed_pull::state(image, old),
        ContainerStage::Running { .. } => json!({ "running": { "startedAt": started } }),
        ContainerStage::Crashing { code, restarts } => {
            if status["restartCount"] != restarts
                || status["lastState"]["terminated"]["exitCode"] != code
            {
                status.set("restartCount", restarts);
                status.set("lastState", terminated(code));
            }
            waiting("CrashLoopBackOff", "back-off restarting failed container")
        }
        ContainerStage::Ended(_) if state.has("terminated") => state.clone(),
        ContainerStage::Ended(code) => terminated(code),
    };
    status.set("state", state);
    status
}

fn set_conditions(
    pod: &Object,
    node: &Object,
    status: &mut Value,
    stage: ContainerStage,
    now: &Value,
) {
    let (reason, message) = match stage {
        ContainerStage::Running { ready: true } => ("", String::new()),
        ContainerStage::Ended(0) => ("PodCompleted", String::new()),
        ContainerStage::Ended(_) => ("PodFailed", String::new()),
        _ => {
            let names: Vec<_> = pod
                .spec()
                .items("containers")
                .iter()
                .map(|container| container.text("name"))
                .collect();
            ("ContainersNotReady", format!("containers with unready status: [{}]", names.join(" ")))
        }
    };

    let readiness = |kind| conditions::new(kind, reason.is_empty(), reason, &message);
    for condition in [
        conditions::new(
            "PodReadyToStartContainers",
            !matches!(stage, ContainerStage::Ended(_)),
            "",
            "",
        ),
        conditions::new(
            "Initialized",
            true,
            if stage == ContainerStage::Ended(0) { reason } else { "" },
            "",
        ),
        if reason.is_empty() { ready_condition_from_gates(pod, node) } else { readiness("Ready") },
        readiness("ContainersReady"),
    ] {
        conditions::set(status, condition, now);
    }

    if conditions::find(status, "PodScheduled").is_null() {
        conditions::set(status, conditions::new("PodScheduled", true, "", ""), now);
    }

    if let Some(all) = status["conditions"].as_array_mut() {
        all.sort_by_key(|condition| {
            OWN_CONDITIONS.iter().position(|own| condition["type"] == *own)
        });
    }
}

/// Computes the Ready condition from the readiness gates and the node's health, for a pod whose
/// containers are ready.
fn ready_condition_from_gates(pod: &Object, node: &Object) -> Value {
    if outage::is_down(node) && outage::is_unready_due_to_node(pod, node) {
        return outage::not_ready_condition();
    }
    let mut gates =
        pod.spec().items("readinessGates").iter().map(|gate| gate.text("conditionType"));
    let holding = pod.status().items("conditions").iter().filter(|it| it["status"] == "True");
    let holding: BTreeSet<_> = holding.map(|condition| condition.text("type")).collect();
    match gates.find(|gate| !holding.contains(gate)) {
        Some(gate) => conditions::new(
            "Ready",
            false,
            "ReadinessGatesNotReady",
            &format!("the status of pod readiness gate {gate:?} is not \"True\""),
        ),
        None => conditions::new("Ready", true, "", ""),
    }
}
