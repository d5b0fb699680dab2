//! Writes the status of a bound pod as if its containers ran.

use std::collections::{BTreeMap, BTreeSet};

use api::json::Fields;
use serde_json::{Value, json};

use crate::object::{Object, Resource, digest, number};
use crate::state::{self, ANNOTATION, State};
use crate::{Pass, Verb, address, conditions, time};

/// The exit code after SIGKILL.
const KILLED: u8 = 137;
/// In a container ID, this precedes the code with which the container will exit. The namespace's
/// annotation is read only once, and the status is where its verdict outlasts a restart.
const WILL_EXIT: &str = "-exit-";

/// What the containers are doing.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Stage {
    Pulling,
    Running { ready: bool },
    Crashing { code: u8, restarts: i64 },
    Ended(u8),
}

/// Upstream: `Kubelet.generateAPIPodStatus`.
pub(crate) fn sync(pass: &mut Pass<'_>) {
    let pod = pass.object;
    let Some(node) = pass
        .cluster
        .get(Resource::Node, "", pod.node())
        .filter(|node| node.status().has("addresses"))
    else {
        return;
    };
    if pod.has_ended {
        if number(pod.metadata(), "deletionGracePeriodSeconds") > 0 {
            pass.delete(Verb::DeleteNow, pod);
        }
        return;
    }
    let deadline =
        time::after(pod.status().member("startTime"), pod.spec().int("activeDeadlineSeconds"));
    let mut status = pod.status().clone();
    if pod.is_deleted {
        let stops_cleanly =
            pod.spec().text("restartPolicy") == "Always" && first(pod)["state"].has("running");
        enter(pass, node, &mut status, Stage::Ended(if stops_cleanly { 0 } else { KILLED }), None);
    } else if deadline.is_some_and(|deadline| pass.has_reached(deadline)) {
        enter(pass, node, &mut status, Stage::Ended(KILLED), None);
        status.set("reason", "DeadlineExceeded");
        status.set("message", "Pod was active on the node longer than the specified deadline");
    } else if let Some(state) = wanted(pass) {
        let will_exit = match state {
            State::Exit(code) if pod.annotation(ANNOTATION).is_none() => Some(code),
            _ => None,
        };
        let stage = next_stage(pass, state);
        enter(pass, node, &mut status, stage, will_exit);
    } else if pod.spec().has("readinessGates") && conditions::holds(&status, "ContainersReady") {
        let ready = gated_readiness(pod);
        conditions::set(&mut status, ready, &pass.timestamp());
    }
    pass.ignores(pod.spec().has("ephemeralContainers"), "spec.ephemeralContainers");
    pass.set_status(status);
}

/// The status of the first container, which stands for all.
fn first(pod: &Object) -> &Value {
    &pod.status().member("containerStatuses")[0]
}

/// `None` if the pod is to be left as it is.
fn wanted(pass: &mut Pass<'_>) -> Option<State> {
    let pod = pass.object;
    let (place, state) = if let Some(own) = pod.annotation(ANNOTATION) {
        ("pod", own.parse())
    } else if pod.status().has("startTime") || pod.status().text("phase") != "Pending" {
        return first(pod)
            .text("containerID")
            .split_once(WILL_EXIT)?
            .1
            .parse()
            .ok()
            .map(State::Exit);
    } else {
        let namespace = pass.cluster.get(Resource::Namespace, "", &pod.id.namespace);
        let rules =
            namespace.and_then(|namespace| namespace.annotation(ANNOTATION)).unwrap_or_default();
        let labels = serde_json::from_value(pod.labels().clone()).unwrap_or_default();
        let usual = if pod.spec().text("restartPolicy") == "Always" {
            State::Ready
        } else {
            State::Exit(0)
        };
        ("namespace", state::of_rules(rules, &labels).map(|state| state.unwrap_or(usual)))
    };
    state
        .map_err(|why| {
            pass.warn(
                "InvalidSimulationState",
                format!("annotation {ANNOTATION} of the {place}: {why}"),
            );
        })
        .ok()
}

fn next_stage(pass: &mut Pass<'_>, state: State) -> Stage {
    let pod = pass.object;
    let code = match state {
        State::Ready | State::Unready => return Stage::Running { ready: state == State::Ready },
        State::ImageError => {
            let image = pod.spec()["containers"][0].text("image");
            pass.warn(
                "Failed",
                format!("Failed to pull image {image:?}: the simulated state is image-error"),
            );
            return Stage::Pulling;
        }
        State::Exit(code) => code,
    };
    match (pod.spec().text("restartPolicy"), code) {
        ("Always", _) | ("OnFailure", 1..) => {
            let restarts = number(first(pod), "restartCount");
            let crashed = time::parse(&first(pod)["lastState"]["terminated"]["finishedAt"])
                .filter(|_| first(pod)["state"].has("waiting"));
            let is_due =
                crashed.is_none_or(|crashed| pass.has_reached(crashed + time::backoff(restarts)));
            pass.warn("BackOff", "Back-off restarting failed container");
            Stage::Crashing { code, restarts: restarts + i64::from(is_due) }
        }
        _ if pod.status().text("phase") == "Pending" => Stage::Running { ready: true },
        _ => Stage::Ended(code),
    }
}

fn enter(
    pass: &mut Pass<'_>,
    node: &Object,
    status: &mut Value,
    stage: Stage,
    will_exit: Option<u8>,
) {
    let (pod, now) = (pass.object, pass.timestamp());
    status.set("observedGeneration", pod.generation());
    status.set(
        "phase",
        match stage {
            Stage::Pulling => "Pending",
            Stage::Running { .. } | Stage::Crashing { .. } => "Running",
            Stage::Ended(0) => "Succeeded",
            Stage::Ended(_) => "Failed",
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
    for (containers, statuses) in
        [("initContainers", "initContainerStatuses"), ("containers", "containerStatuses")]
    {
        let old: BTreeMap<_, _> =
            pod.status().items(statuses).iter().map(|old| (old.text("name"), old)).collect();
        let each = pod.spec().items(containers).iter().map(|container| {
            let runs_once =
                containers == "initContainers" && container["restartPolicy"] != "Always";
            let mut status = container_status(
                container,
                old.get(container.text("name")).copied().unwrap_or_default(),
                if runs_once { Stage::Ended(0) } else { stage },
                &now,
            );
            status.set("ready", runs_once || stage == Stage::Running { ready: true });
            if runs_once || stage != Stage::Pulling {
                let exit = will_exit.map(|code| format!("{WILL_EXIT}{code}")).unwrap_or_default();
                status.set(
                    "containerID",
                    format!("simulated://{}-{}{exit}", pod.uid(), digest(container.text("name"))),
                );
            }
            status
        });
        let each: Vec<_> = each.collect();
        if !each.is_empty() {
            status.set(statuses, each);
        }
    }
    set_conditions(pod, status, stage, &now);
}

fn container_status(container: &Value, old: &Value, stage: Stage, now: &Value) -> Value {
    let (image, state) = (container.text("image"), old.member("state"));
    let started = state["running"].get("startedAt").unwrap_or(now);
    let terminated = |code: u8| {
        let reason = if code == 0 { "Completed" } else { "Error" };
        json!({ "terminated": {
            "exitCode": code, "reason": reason, "startedAt": started, "finishedAt": now,
        } })
    };
    let waiting = |reason: &str, message: &str| json!({ "waiting": { "reason": reason, "message": message } });
    let mut status = json!({
        "name": container["name"], "image": image, "imageID": "",
        "lastState": old["lastState"], "restartCount": number(old, "restartCount"),
        "started": matches!(stage, Stage::Running { .. }),
    });
    let state = match stage {
        Stage::Pulling => waiting("ImagePullBackOff", &format!("Back-off pulling image {image:?}")),
        Stage::Running { .. } => json!({ "running": { "startedAt": started } }),
        Stage::Crashing { code, restarts } => {
            if status["restartCount"] != restarts
                || status["lastState"]["terminated"]["exitCode"] != code
            {
                status.set("restartCount", restarts);
                status.set("lastState", terminated(code));
            }
            waiting("CrashLoopBackOff", "back-off restarting failed container")
        }
        Stage::Ended(_) if state.has("terminated") => state.clone(),
        Stage::Ended(code) => terminated(code),
    };
    status.set("state", state);
    status
}

fn set_conditions(pod: &Object, status: &mut Value, stage: Stage, now: &Value) {
    let (reason, message) = match stage {
        Stage::Running { ready: true } => ("", String::new()),
        Stage::Ended(0) => ("PodCompleted", String::new()),
        Stage::Ended(_) => ("PodFailed", String::new()),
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
    let scheduled = conditions::remove(status, "PodScheduled");
    for condition in [
        conditions::new("PodReadyToStartContainers", !matches!(stage, Stage::Ended(_)), "", ""),
        conditions::new(
            "Initialized",
            true,
            if stage == Stage::Ended(0) { reason } else { "" },
            "",
        ),
        if reason.is_empty() { gated_readiness(pod) } else { readiness("Ready") },
        readiness("ContainersReady"),
    ] {
        conditions::set(status, condition, now);
    }
    // The kubelet lists this one last.
    match scheduled {
        Some(scheduled) => status.push_item("conditions", scheduled),
        None => conditions::set(status, conditions::new("PodScheduled", true, "", ""), now),
    }
}

/// The Ready condition of a pod whose containers are ready.
fn gated_readiness(pod: &Object) -> Value {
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
