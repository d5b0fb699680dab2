//! Decides what each container of a pod does next, and which phase follows from that.

use std::collections::BTreeMap;

use api::json::Fields;
use serde_json::Value;

use crate::kubelet::CONTAINER_LISTS;
use crate::object::{Object, number};
use crate::state::{ANNOTATION, INVALID_STATE, PodOutcome, State};
use crate::{ReconcilePass, failed_pull, time};

/// The reason of a container that waits for an earlier init container.
pub(crate) const INITIALIZING: &str = "PodInitializing";
pub(crate) const CRASHING: &str = "CrashLoopBackOff";

/// What a container is doing.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum ContainerStage<'a> {
    AwaitingInit,
    /// `is_restart` says that the container has run with another image.
    Pulling {
        reason: Option<&'a str>,
        is_restart: bool,
    },
    Running {
        ready: bool,
    },
    /// `is_restart` says that the container has just been restarted, and has crashed again.
    Crashing {
        exit: Exit<'a>,
        is_restart: bool,
    },
    Ended(Exit<'a>),
}

/// How a container has ended.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) struct Exit<'a> {
    pub(crate) code: i64,
    /// Replaces the reason `Completed` or `Error`.
    pub(crate) reason: Option<&'a str>,
}

impl Exit<'_> {
    pub(crate) const SUCCESS: Self = Self { code: 0, reason: None };
    /// The end after SIGKILL.
    pub(crate) const KILLED: Self = Self { code: 137, reason: None };
}

#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum ContainerRole {
    /// An init container that runs to its end before the next container starts.
    Init,
    /// An init container with `restartPolicy: Always`.
    Sidecar,
    Regular,
}

/// One container of a pod.
pub(crate) struct Container<'a> {
    pub(crate) spec: &'a Value,
    /// Its status so far, or null.
    pub(crate) old: &'a Value,
    pub(crate) role: ContainerRole,
    /// What it does next.
    pub(crate) stage: ContainerStage<'a>,
    restart_policy: &'a str,
}

impl<'a> Container<'a> {
    /// The pod's containers in the order in which they start. Their stages are yet to be set.
    pub(crate) fn all(pod: &'a Object, status: &'a Value) -> Vec<Self> {
        let pod_policy = pod.spec().text("restartPolicy");
        let mut all = Vec::new();
        for (specs, statuses) in CONTAINER_LISTS {
            let old: BTreeMap<_, _> =
                status.items(statuses).iter().map(|old| (old.text("name"), old)).collect();
            for spec in pod.spec().items(specs) {
                let (role, restart_policy) = match (specs, spec.text("restartPolicy")) {
                    ("containers", _) => (ContainerRole::Regular, pod_policy),
                    (_, "Always") => (ContainerRole::Sidecar, "Always"),
                    _ if pod_policy == "Never" => (ContainerRole::Init, "Never"),
                    _ => (ContainerRole::Init, "OnFailure"),
                };
                let old = old.get(spec.text("name")).copied().unwrap_or_default();
                let stage = ContainerStage::AwaitingInit;
                all.push(Self { spec, old, role, stage, restart_policy });
            }
        }
        all
    }

    pub(crate) fn name(&self) -> &'a str {
        self.spec.text("name")
    }

    /// As in Kubernetes, an init container is ready once it has completed.
    pub(crate) fn is_ready(&self) -> bool {
        match self.role {
            ContainerRole::Init => self.exit_code() == Some(0),
            _ => self.stage == ContainerStage::Running { ready: true },
        }
    }

    fn exit_code(&self) -> Option<i64> {
        match self.stage {
            ContainerStage::Ended(exit) => Some(exit.code),
            _ => None,
        }
    }

    fn was(&self, state: &str) -> bool {
        self.old.member("state").has(state)
    }

    fn has_run(&self) -> bool {
        self.was("running") || self.was("terminated") || self.old["lastState"].has("terminated")
    }

    fn old_exit(&self) -> Option<Exit<'a>> {
        let end = self.old.member("state").get("terminated")?;
        Some(Exit { code: number(end, "exitCode"), reason: None })
    }

    /// How the container has ended, if it never runs again.
    fn final_exit(&self) -> Option<Exit<'a>> {
        self.old_exit().filter(|exit| !is_restarted(self.restart_policy, *exit))
    }

    /// A container runs before it ends, so that watchers see both.
    fn run_then_end(&self, exit: Exit<'a>) -> ContainerStage<'a> {
        if self.was("running") || self.was("terminated") {
            ContainerStage::Ended(exit)
        } else {
            ContainerStage::Running { ready: true }
        }
    }

    fn default_stage(&self) -> ContainerStage<'a> {
        match (self.role, self.restart_policy) {
            (ContainerRole::Init, _) => ContainerStage::Ended(Exit::SUCCESS),
            (_, "Always") => ContainerStage::Running { ready: true },
            _ => self.run_then_end(Exit::SUCCESS),
        }
    }
}

fn is_restarted(policy: &str, exit: Exit<'_>) -> bool {
    policy == "Always" || (policy == "OnFailure" && exit.code != 0)
}

/// Sets the stages of a pod that is deleted or past its deadline. `exit` is the end of the
/// containers that were running.
pub(crate) fn stop<'a>(containers: &mut [Container<'a>], exit: Exit<'a>) {
    for container in containers {
        container.stage = match container.old_exit() {
            Some(earlier) => ContainerStage::Ended(earlier),
            None if container.old["state"]["waiting"]["reason"] == INITIALIZING => continue,
            None if container.was("running") => ContainerStage::Ended(exit),
            None if container.role == ContainerRole::Init && container.old.is_null() => {
                ContainerStage::Ended(Exit::SUCCESS)
            }
            None => ContainerStage::Ended(Exit::KILLED),
        };
    }
}

/// Sets the stages that `outcome` asks for now. Upstream: `computePodActions`.
pub(crate) fn advance<'a>(
    pass: &mut ReconcilePass<'_>,
    containers: &mut [Container<'a>],
    outcome: &'a PodOutcome,
) {
    let is_steered = |container: &Container<'_>| match &outcome.container {
        Some(name) => container.name() == name,
        None => container.role != ContainerRole::Init,
    };
    // Timers and back-offs follow the named container, or else the first regular one that has not
    // ended: an ended one never backs off, so the others would restart without a pause.
    let candidates = containers.iter().filter(|it| match outcome.container {
        Some(_) => is_steered(it),
        None => it.role == ContainerRole::Regular,
    });
    let Some(lead) = candidates.min_by_key(|it| it.final_exit().is_some()) else { return };
    let steering = Steering::new(pass, outcome, lead);

    let mut is_blocked = false;
    for container in containers.iter_mut() {
        container.stage = match container.final_exit() {
            Some(exit) => ContainerStage::Ended(exit),
            None if is_blocked && !container.has_run() => ContainerStage::AwaitingInit,
            None if is_steered(container) => steering.stage_of(container),
            None => container.default_stage(),
        };
        is_blocked |= match container.role {
            ContainerRole::Init => !container.is_ready(),
            ContainerRole::Sidecar => {
                outcome.container.is_some()
                    && matches!(container.stage, ContainerStage::Pulling { .. })
            }
            ContainerRole::Regular => false,
        };
    }

    if matches!(phase(containers), "Succeeded" | "Failed") {
        stop_sidecars(containers);
    }
    warn_about_failures(pass, containers);
}

/// The state that an outcome has reached, and what else decides the stage of its containers.
struct Steering<'a> {
    state: &'a State,
    /// The restart policy of all steered containers.
    restart_policy: &'a str,
    /// Whether `state` is the first of two, and so must not end an init container.
    is_timed: bool,
    is_restart_due: bool,
    /// Whether a rule has made the pull of a new image fail, which leaves other containers running.
    spares_running: bool,
}

impl<'a> Steering<'a> {
    fn new(pass: &mut ReconcilePass<'_>, outcome: &'a PodOutcome, lead: &Container<'a>) -> Self {
        let next = next_state_if_due(pass, outcome, lead);
        let state = next.unwrap_or(&outcome.first);
        let is_by_rule = pass.object.annotation(ANNOTATION).is_none();

        let is_final = outcome.then.is_none() || next.is_some();
        let completes = is_final && matches!(state, State::Ready | State::Exit(0, _));
        if !is_by_rule && !completes && lead.role == ContainerRole::Init && lead.was("terminated") {
            let why = format!("the init container {:?} has already completed", lead.name());
            pass.warn(INVALID_STATE, format!("annotation {ANNOTATION} of the pod: {why}"));
        }

        Self {
            state,
            restart_policy: lead.restart_policy,
            is_timed: !is_final,
            is_restart_due: matches!(state, State::Exit(..)) && !is_backing_off(pass, lead),
            spares_running: is_by_rule && next.is_none(),
        }
    }

    fn stage_of(&self, container: &Container<'a>) -> ContainerStage<'a> {
        match self.state {
            State::Ready if container.role == ContainerRole::Init && !self.is_timed => {
                container.run_then_end(Exit::SUCCESS)
            }
            State::Ready => ContainerStage::Running { ready: true },
            State::Unready => ContainerStage::Running { ready: false },
            State::ImageError(_) if self.spares_running && container.was("running") => {
                ContainerStage::Running { ready: container.old.flag("ready") }
            }
            State::ImageError(reason) => ContainerStage::Pulling {
                reason: reason.as_deref(),
                is_restart: self.spares_running && container.has_run(),
            },
            State::Exit(code, reason) => {
                let exit = Exit { code: i64::from(*code), reason: reason.as_deref() };
                if is_restarted(self.restart_policy, exit) {
                    ContainerStage::Crashing { exit, is_restart: self.is_restart_due }
                } else {
                    container.run_then_end(exit)
                }
            }
        }
    }
}

/// For `A for 5s then B`, returns B once its time has come.
fn next_state_if_due<'a>(
    pass: &mut ReconcilePass<'_>,
    outcome: &'a PodOutcome,
    lead: &Container<'_>,
) -> Option<&'a State> {
    let (lasts, next) = outcome.then.as_ref()?;
    let since = match (&outcome.first, next) {
        (State::ImageError(_) | State::Exit(..), _) | (_, State::ImageError(_)) => {
            &pass.object.status()["startTime"]
        }
        _ if lead.final_exit().is_some() => return Some(next),
        (_, State::Exit(..)) if is_backing_off(pass, lead) => return Some(next),
        // The timer of a running container starts again with each restart.
        _ => &lead.old["state"]["running"]["startedAt"],
    };
    // Add a second, because timestamps are rounded down and the state must not end early.
    pass.has_waited(time::parse(since)?, lasts + 1000).then_some(next)
}

/// Whether the container has crashed, and must still wait for its restart.
fn is_backing_off(pass: &mut ReconcilePass<'_>, container: &Container<'_>) -> bool {
    let status = container.old;
    let backoff = time::backoff(number(status, "restartCount"));
    status["state"]["waiting"]["reason"] == CRASHING
        && time::parse(&status["lastState"]["terminated"]["finishedAt"])
            .is_some_and(|crashed| !pass.has_waited(crashed, backoff))
}

fn stop_sidecars(containers: &mut [Container<'_>]) {
    for container in containers {
        container.stage = match container.stage {
            ContainerStage::Running { .. } => ContainerStage::Ended(Exit::SUCCESS),
            ContainerStage::Crashing { exit, .. } => ContainerStage::Ended(exit),
            stage => stage,
        };
    }
}

fn warn_about_failures(pass: &mut ReconcilePass<'_>, containers: &[Container<'_>]) {
    if containers.iter().any(|it| matches!(it.stage, ContainerStage::Crashing { .. })) {
        pass.warn("BackOff", "Back-off restarting failed container");
    }

    let pulling = containers.iter().filter(|it| matches!(it.stage, ContainerStage::Pulling { .. }));
    if let Some(container) = pulling.min_by_key(|it| it.role != ContainerRole::Regular) {
        let image = container.spec.text("image");
        let error = failed_pull::error(image);
        let why = "the simulated state is image-error";
        pass.warn("Failed", format!("Failed to pull image {image:?}: {error}; {why}"));
    }
}

/// Upstream: `getPhase`.
pub(crate) fn phase(containers: &[Container<'_>]) -> &'static str {
    let with_role = |role| containers.iter().filter(move |it| it.role == role);
    let has_failed = |it: &Container<'_>| it.exit_code().is_some_and(|code| code != 0);
    let is_pending = |it: &Container<'_>| {
        matches!(
            it.stage,
            ContainerStage::AwaitingInit | ContainerStage::Pulling { is_restart: false, .. }
        )
    };

    if with_role(ContainerRole::Init).any(has_failed) {
        "Failed"
    } else if with_role(ContainerRole::Regular).any(is_pending) {
        "Pending"
    } else if with_role(ContainerRole::Regular).any(|it| it.exit_code().is_none()) {
        "Running"
    } else if with_role(ContainerRole::Regular).any(has_failed) {
        "Failed"
    } else {
        "Succeeded"
    }
}
