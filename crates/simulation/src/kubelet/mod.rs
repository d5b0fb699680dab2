//! Writes the status of a bound pod as if its containers ran.

pub(crate) mod container_events;
mod container_id;
pub(crate) mod container_stage;
mod container_status;
mod failed_pull;
mod invalid_image;
mod new_image;
mod non_root;
mod pod_resources;
mod probe_port;
pub(crate) mod resize;
mod run_details;

use std::collections::BTreeSet;

use api::json::Fields;
use serde_json::{Value, json};

use self::container_stage::{Container, ContainerRole, ContainerStage, Exit};
use self::new_image::StoppedContainers;
use crate::cluster::object::{Object, Resource, number};
use crate::config::awaited::HeldUp;
use crate::config::missing;
use crate::network::address;
use crate::nodes::outage;
use crate::reconcile::plan::is_same;
use crate::reconcile::{conditions, generation};
use crate::steering::rules::{self, Rules};
use crate::steering::state::{ANNOTATION, INVALID_STATE, Outcome, PodOutcome, State, StateError};
use crate::{Millis, ReconcilePass, Verb, time};

/// A DELETE with no grace period first sets `deletionTimestamp`, and then removes the pod. The
/// kubelet waits this long for the second step before it removes the pod itself.
const REMOVAL_WAIT: Millis = 2000;
const DEADLINE_EXCEEDED: &str = "DeadlineExceeded";
/// Each list of containers in a pod's spec, with the matching list in its status.
pub(crate) const CONTAINER_LISTS: [(&str, &str); 2] =
    [("initContainers", "initContainerStatuses"), ("containers", "containerStatuses")];

/// The kubelet lists its conditions in this order, after all others.
pub(crate) const OWN_CONDITIONS: [&str; 5] =
    ["PodReadyToStartContainers", "Initialized", "Ready", "ContainersReady", "PodScheduled"];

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
        let Some(exit) = exit_once_stopped(pass) else {
            container_events::add_for_status(pass, &status);
            if generation::needs_stamp(pass, &status) {
                pass.set_status(status);
            }
            return;
        };
        end_pod(pass, node, &mut status, exit);
    } else if deadline.is_some_and(|deadline| pass.has_reached(deadline)) {
        end_pod(pass, node, &mut status, Exit::KILLED);
        status.set("phase", "Failed");
        status.set("reason", DEADLINE_EXCEEDED);
        status.set("message", "Pod was active on the node longer than the specified deadline");
    } else if let Some(stopped) = StoppedContainers::of(pass) {
        // With an invalid state, the new image stays unobserved until the state is corrected.
        let Some(outcome) = read_outcome(pass) else { return };
        start_new_images(pass, node, &mut status, &stopped, &outcome);
    } else if let Some(outcome) = desired_outcome(pass) {
        apply_outcome(pass, node, &mut status, pod.status(), &outcome, has_read_rules(pod));
    } else {
        maintain_unsteered_pod(pass, node, &mut status);
    }

    if pass.cluster.has_ipv6 {
        address::add_ipv6(&mut status);
    }
    if status.has("startTime") {
        container_status::set_ephemeral(pass, &mut status);
        resize::apply(pass, node, &mut status);
    }

    if !is_same(&status, pod.status()) || generation::needs_stamp(pass, pod.status()) {
        container_events::add_for_status(pass, &status);
        pass.set_status(status);
    }
}

/// Updates the few things that still change in a pod whose status is otherwise left alone.
fn maintain_unsteered_pod(pass: &mut ReconcilePass<'_>, node: &Object, status: &mut Value) {
    let pod = pass.object;
    failed_pull::back_off(pass, status, None);
    if (pod.spec().has("readinessGates") || outage::is_unready_due_to_node(pod, node))
        && conditions::is_true(status, "ContainersReady")
    {
        conditions::set(status, ready_condition_from_gates(pod, node), &pass.timestamp());
    }
}

fn start_new_images(
    pass: &mut ReconcilePass<'_>,
    node: &Object,
    status: &mut Value,
    stopped: &StoppedContainers<'_>,
    outcome: &PodOutcome,
) {
    let pod = pass.object;
    let containers = Container::all(pass, &stopped.status);
    let stays_unsteered = containers
        .iter()
        .all(|it| it.lasting_state(outcome) == Some(&State::Ready) && !it.has_invalid_image)
        && pod.annotation(ANNOTATION).is_none()
        && container_id::stored_outcome(pod.status()).is_none();
    if stays_unsteered && stopped.were_ready() {
        // The rest of this status may have been written by hand.
        status.clone_from(&stopped.status);
        stopped.restart_in(pod, status, &pass.timestamp());
        maintain_unsteered_pod(pass, node, status);
    } else {
        apply_outcome(pass, node, status, &stopped.status, outcome, false);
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

/// How a deleted pod's running containers end, once they have stopped.
fn exit_once_stopped(pass: &mut ReconcilePass<'_>) -> Option<Exit<'static>> {
    let pod = pass.object;
    if !pod.status().items("containerStatuses").iter().any(|it| it["state"].has("running")) {
        return Some(Exit::KILLED);
    }
    let takes = desired_outcome(pass).map_or(0, |outcome| outcome.stops_in());
    let grace = number(pod.metadata(), "deletionGracePeriodSeconds").saturating_mul(1000);
    if takes.min(grace) > 0 {
        // `deletionTimestamp` is the end of the grace period, rounded down to a second.
        let killed = time::parse(&pod.metadata()["deletionTimestamp"]).unwrap_or(0);
        if !pass.has_waited(killed.saturating_sub(grace), takes.min(grace) + 1000) {
            return None;
        }
    }
    let is_graceful = takes <= grace && pod.spec()["restartPolicy"] == "Always";
    Some(if is_graceful { Exit::SUCCESS } else { Exit::KILLED })
}

/// How a kubelet's messages name a pod.
fn pod_in_messages(pod: &Object) -> String {
    format!("{}_{}({})", pod.name(), pod.id.namespace, pod.uid())
}

fn held_up(pod: &Object) -> Option<HeldUp> {
    pod.pod.awaited_config.as_ref().map(|awaited| awaited.held_up)
}

/// Whether the pod has got past the mounting of its volumes.
fn has_started(pod: &Object) -> bool {
    (pod.status().has("startTime") || pod.status().text("phase") != "Pending")
        && held_up(pod) != Some(HeldUp::Pod)
}

/// Whether the rules have had their say. A container that waits for config has no ID to keep their
/// result in, so they are read again, unless another container has kept it.
fn has_read_rules(pod: &Object) -> bool {
    has_started(pod)
        && (held_up(pod) != Some(HeldUp::Container)
            || container_id::stored_outcome(pod.status()).is_some())
}

/// Returns the pod's simulated behaviour. `None` means that the annotation is invalid, or that the
/// pod has started and its container IDs encode no outcome.
fn desired_outcome(pass: &mut ReconcilePass<'_>) -> Option<PodOutcome> {
    let pod = pass.object;
    if has_read_rules(pod) && pod.annotation(ANNOTATION).is_none() {
        let stored = container_id::stored_outcome(pod.status());
        return stored.filter(|outcomes| outcomes.0.iter().all(|it| it.fits(pod.value())));
    }
    read_outcome(pass)
}

/// Reads the pod's annotation, or else the rules. Warns and returns `None` if they are invalid.
fn read_outcome(pass: &mut ReconcilePass<'_>) -> Option<PodOutcome> {
    let pod = pass.object;
    let (place, outcome) = if let Some(own) = pod.annotation(ANNOTATION) {
        let check = |outcome: Outcome| match outcome.fits(pod.value()) {
            true => Ok(outcome.into()),
            false => Err(StateError::NoSuchContainer(outcome.container.unwrap_or_default())),
        };
        ("pod", own.parse().and_then(check))
    } else {
        let namespace = pass.cluster.get(Resource::Namespace, "", &pod.id.namespace);
        let rules =
            namespace.and_then(|namespace| namespace.annotation(ANNOTATION)).unwrap_or_default();
        let choose = |own: Rules| rules::outcome(&[&own, &pass.cluster.rules], pod.value());
        ("namespace", rules.parse().map(choose))
    };

    if let Err(why) = &outcome {
        pass.warn(INVALID_STATE, format!("annotation {ANNOTATION} of the {place}: {why}"));
    }
    outcome.ok()
}

/// Takes the pod one step further. The containers' statuses so far are those in `old`.
/// `is_stored` says that their IDs already hold the outcome, unless it is from the annotation.
fn apply_outcome(
    pass: &mut ReconcilePass<'_>,
    node: &Object,
    status: &mut Value,
    old: &Value,
    outcome: &PodOutcome,
    is_stored: bool,
) {
    let pod = pass.object;
    let mut containers = Container::all(pass, old);
    if !has_started(pod) {
        warn_about_unsimulated_volumes(pass);
        if container_stage::await_volumes(pass, &mut containers) {
            return describe_containers(pass, node, status, &containers, "", Sandbox::NeverCreated);
        }
    }
    container_stage::advance(pass, &mut containers, outcome);
    let starting: Vec<_> =
        containers.iter().filter(|it| it.is_starting()).map(|it| it.spec).collect();
    pass.plan.excused_config = missing::excused(pass.cluster, pod, &starting);

    let is_by_rule = pod.annotation(ANNOTATION).is_none();
    let must_store = is_stored
        || containers.iter().any(|it| {
            it.stage == ContainerStage::AwaitingInit || it.lasting_state(outcome).is_none()
        });
    let suffix =
        if is_by_rule && must_store { container_id::suffix(outcome) } else { String::new() };
    status.set("phase", container_stage::phase(&containers));
    describe_containers(pass, node, status, &containers, &suffix, Sandbox::Created);
    failed_pull::back_off(pass, status, Some(outcome));
}

/// A kubelet would wait for these sources of a projected volume, but the pod starts without them.
fn warn_about_unsimulated_volumes(pass: &mut ReconcilePass<'_>) {
    let volumes = pass.object.spec().items("volumes");
    for kind in ["clusterTrustBundle", "podCertificate"] {
        let mut sources = volumes.iter().flat_map(|it| it.member("projected").items("sources"));
        if sources.any(|source| source.has(kind) && !source.member(kind).flag("optional")) {
            pass.warn_not_simulated_if(true, &format!("a projected volume's {kind}"));
        }
    }
}

/// Stops all containers. Those that were running end with `exit`.
fn end_pod(pass: &mut ReconcilePass<'_>, node: &Object, status: &mut Value, exit: Exit<'_>) {
    let pod = pass.object;
    let mut containers = Container::all(pass, pod.status());
    container_stage::stop(&mut containers, exit);

    let has_succeeded = container_stage::phase(&containers) == "Succeeded";
    status.set("phase", if has_succeeded { "Succeeded" } else { "Failed" });
    let sandbox =
        if held_up(pod) == Some(HeldUp::Pod) { Sandbox::NeverCreated } else { Sandbox::Created };
    describe_containers(pass, node, status, &containers, "", sandbox);
}

/// A pod gets its sandbox, and with it its address, once its volumes are mounted.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Sandbox {
    NeverCreated,
    Created,
}

/// Fills in a status whose phase is set.
fn describe_containers(
    pass: &mut ReconcilePass<'_>,
    node: &Object,
    status: &mut Value,
    containers: &[Container<'_>],
    id_suffix: &str,
    sandbox: Sandbox,
) {
    let pod = pass.object;
    let now = pass.timestamp();
    status.set_absent("startTime", now.clone());

    let host = address::of(node).map(str::to_owned);
    let own = match sandbox {
        _ if pod.spec().flag("hostNetwork") => host.clone(),
        Sandbox::Created => address::assign(pass),
        Sandbox::NeverCreated => None,
    };
    for (one, all, address) in [("hostIP", "hostIPs", host), ("podIP", "podIPs", own)] {
        if address.is_some() && !status.has(one) {
            status.set(all, json!([{ "ip": address }]));
            status.set(one, address);
        }
    }

    container_status::set_all(pass, status, containers, id_suffix, &now);
    // Afterwards only a resize changes the totals, and it may have to wait.
    if !status.has("resources") {
        pod_resources::set(pass, status);
    }
    set_conditions(pod, node, status, containers, sandbox, &now);
}

fn set_conditions(
    pod: &Object,
    node: &Object,
    status: &mut Value,
    containers: &[Container<'_>],
    sandbox: Sandbox,
    now: &Value,
) {
    let unready = containers.iter().filter(|it| it.role != ContainerRole::Init && !it.is_ready());
    let unready: Vec<_> = unready.map(Container::name).collect();
    let (reason, message) = match status.text("phase") {
        "Succeeded" => ("PodCompleted", String::new()),
        "Failed" => ("PodFailed", String::new()),
        _ if unready.is_empty() => ("", String::new()),
        _ => {
            let names = unready.join(" ");
            ("ContainersNotReady", format!("containers with unready status: [{names}]"))
        }
    };

    let has_ended = matches!(reason, "PodCompleted" | "PodFailed");
    let readiness = |kind| conditions::new(kind, reason.is_empty(), reason, &message);
    for condition in [
        conditions::new(
            "PodReadyToStartContainers",
            sandbox == Sandbox::Created && !has_ended,
            "",
            "",
        ),
        initialized_condition(containers, status.text("phase")),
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

/// Upstream: `GeneratePodInitializedCondition`.
fn initialized_condition(containers: &[Container<'_>], phase: &str) -> Value {
    if containers.iter().all(|it| it.stage != ContainerStage::AwaitingInit) {
        let reason = if phase == "Succeeded" { "PodCompleted" } else { "" };
        return conditions::new("Initialized", true, reason, "");
    }
    let incomplete =
        containers.iter().filter(|it| it.role != ContainerRole::Regular && !it.is_ready());
    let names = Vec::from_iter(incomplete.map(Container::name)).join(" ");
    let message = format!("containers with incomplete status: [{names}]");
    conditions::new("Initialized", false, "ContainersNotInitialized", &message)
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
