//! Decides what each container of a pod does next, and which phase follows from that.

use std::collections::BTreeMap;

use api::json::Fields;
use features::Features;
use serde_json::Value;

use crate::cluster::object::number;
use crate::config::missing::{self, Need};
use crate::kubelet::CONTAINER_LISTS;
use crate::kubelet::probe_port::BrokenProbe;
use crate::kubelet::{container_id, failed_pull, invalid_image, non_root, pod_in_messages};
use crate::reconcile::event::{NOT_SIMULATED, not_simulated_message};
use crate::steering::state::{ANNOTATION, INVALID_STATE, Outcome, PodOutcome, State};
use crate::{Cluster, Event, ReconcilePass, time};

/// The reason of a container that waits for an earlier init container.
pub(crate) const INITIALIZING: &str = "PodInitializing";
pub(crate) const CREATING: &str = "ContainerCreating";
pub(crate) const CONFIG_ERROR: &str = "CreateContainerConfigError";
pub(crate) const CRASHING: &str = "CrashLoopBackOff";
/// The reason of a container whose pod has stopped before the container could start.
pub(crate) const NEVER_RAN: &str = "ContainerStatusUnknown";
/// At most this many volumes or containers of a pod get an event about the same kind of mistake.
pub(crate) const MISTAKE_EVENTS_MAX: usize = 8;

/// What a container is doing.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum ContainerStage<'a> {
    AwaitingInit,
    /// A volume lacks config, in a pod without init containers.
    AwaitingVolumes,
    /// `is_restart` says that the container has run with another image.
    Pulling {
        reason: Option<&'a str>,
        is_restart: bool,
    },
    /// The image is not a valid reference. `is_restart` is as for `Pulling`.
    InvalidImage {
        is_restart: bool,
    },
    /// A variable lacks this config.
    AwaitingConfig(Need<'a>),
    /// The container would run as root, which its `runAsNonRoot` forbids.
    RefusedAsRoot,
    Running {
        ready: bool,
    },
    /// `is_restart` says that the container has just been restarted, and has crashed again.
    Crashing {
        exit: Exit<'a>,
        is_restart: bool,
    },
    Ended(Exit<'a>),
    /// The pod has stopped while the container was waiting. This is how its last run ended.
    Abandoned(Option<Exit<'a>>),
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

    fn in_state(state: &Value) -> Option<Self> {
        Some(Self { code: number(state.get("terminated")?, "exitCode"), reason: None })
    }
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
    /// Whether it is taken for a server, which does not end unless a state says so.
    runs_by_default: bool,
    is_refused_as_root: bool,
    /// Whether the image is not a valid reference, and the container has not run with it.
    pub(crate) has_invalid_image: bool,
    /// The probe that keeps the container unready.
    pub(crate) broken_probe: Option<BrokenProbe<'a>>,
    /// What its variables lack, if it has yet to run. It is set together with the stage.
    missing_config: Option<Need<'a>>,
}

impl<'a> Container<'a> {
    /// The pod's containers in the order in which they start. Their stages are yet to be set.
    pub(crate) fn all(pass: &ReconcilePass<'a>, status: &'a Value) -> Vec<Self> {
        let pod = pass.object;
        let pod_policy = pod.spec().text("restartPolicy");
        let mut all = Vec::new();
        for (specs, statuses) in CONTAINER_LISTS {
            let old: BTreeMap<_, _> =
                status.items(statuses).iter().map(|old| (old.text("name"), old)).collect();
            for spec in pod.spec().items(specs) {
                let (role, restart_policy) = match (specs, spec.text("restartPolicy")) {
                    ("containers", "") => (ContainerRole::Regular, pod_policy),
                    ("containers", own) => (ContainerRole::Regular, own),
                    (_, "Always") => (ContainerRole::Sidecar, "Always"),
                    (_, "") if pod_policy == "Never" => (ContainerRole::Init, "Never"),
                    (_, "") => (ContainerRole::Init, "OnFailure"),
                    (_, own) => (ContainerRole::Init, own),
                };
                let mut container = Self {
                    spec,
                    old: old.get(spec.text("name")).copied().unwrap_or_default(),
                    role,
                    stage: ContainerStage::AwaitingInit,
                    restart_policy,
                    runs_by_default: restart_policy == "Always" || pod_policy == "Always",
                    is_refused_as_root: non_root::is_violated(pod, spec),
                    has_invalid_image: false,
                    broken_probe: None,
                    missing_config: None,
                };
                container.find_spec_errors(pass.cluster);
                all.push(container);
            }
        }
        all
    }

    /// A container that has run in spite of its spec, as in a dump, stays as it is.
    fn find_spec_errors(&mut self, cluster: &Cluster) {
        let is_new = !self.has_run();
        let awaits_new_image = self.was("waiting")
            && container_id::is_simulated(self.old)
            && self.old["image"] != self.spec["image"];
        self.has_invalid_image =
            (is_new || awaits_new_image) && invalid_image::is_refused(cluster, self.spec);

        let is_marked = self.old.text("containerID").contains(container_id::BROKEN_PROBE);
        if cluster.finds_spec_errors && (is_new || is_marked) {
            self.broken_probe = BrokenProbe::of(self.spec);
        }
    }

    pub(crate) fn fails_startup_probe(&self) -> bool {
        self.broken_probe.is_some_and(|probe| probe.is_startup)
    }

    /// Which probe keeps this container unready, and why. Without a probe, a kubelet says nothing.
    fn probe_failure(&self, features: Features) -> Option<String> {
        if let Some(probe) = self.broken_probe {
            return Some(probe.message(features));
        }
        let probes = [("readinessProbe", "Readiness"), ("startupProbe", "Startup")];
        let (_, kind) = probes.into_iter().find(|(field, _)| self.spec.has(field))?;
        Some(format!("{kind} probe failed: the simulated state is unready"))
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

    /// The index of the outcome that this container follows.
    fn position_in(&self, outcomes: &PodOutcome) -> Option<usize> {
        outcomes.0.iter().position(|outcome| match &outcome.container {
            Some(name) => name == self.name(),
            None => self.role != ContainerRole::Init,
        })
    }

    /// The state that the container is given, if its status alone is enough to keep it there.
    pub(crate) fn lasting_state<'o>(&self, outcomes: &'o PodOutcome) -> Option<&'o State> {
        let state = match self.position_in(outcomes).map(|index| &outcomes.0[index]) {
            Some(outcome) if !outcome.is_constant() => return None,
            Some(outcome) => &outcome.first,
            None => &State::Default,
        };
        match state {
            State::Default if self.runs_by_default || self.role == ContainerRole::Init => {
                Some(&State::Ready)
            }
            State::Ready | State::Unready | State::ImageError(None) => Some(state),
            _ => None,
        }
    }

    fn exit_code(&self) -> Option<i64> {
        match self.stage {
            ContainerStage::Ended(exit) => Some(exit.code),
            ContainerStage::Abandoned(last) => Some(last.unwrap_or(Exit::KILLED).code),
            _ => None,
        }
    }

    fn was(&self, state: &str) -> bool {
        self.old.member("state").has(state)
    }

    fn has_run(&self) -> bool {
        self.was("running") || self.was("terminated") || self.last_exit().is_some()
    }

    /// A container that an earlier version of this server has started stays as it is.
    fn cannot_start(&self) -> bool {
        self.has_invalid_image
            || self.missing_config.is_some()
            || (self.is_refused_as_root && !self.has_run())
    }

    /// Whether the stage is the container's first run.
    pub(crate) fn is_starting(&self) -> bool {
        let runs = matches!(
            self.stage,
            ContainerStage::Running { .. }
                | ContainerStage::Crashing { .. }
                | ContainerStage::Ended(_)
        );
        runs && !self.has_run()
    }

    fn old_exit(&self) -> Option<Exit<'a>> {
        Exit::in_state(self.old.member("state"))
    }

    /// How the run before the current state has ended.
    pub(crate) fn last_exit(&self) -> Option<Exit<'a>> {
        Exit::in_state(self.old.member("lastState"))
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
        match self.role {
            ContainerRole::Init => ContainerStage::Ended(Exit::SUCCESS),
            _ if self.runs_by_default => ContainerStage::Running { ready: true },
            _ => self.run_then_end(Exit::SUCCESS),
        }
    }
}

fn is_restarted(policy: &str, exit: Exit<'_>) -> bool {
    policy == "Always" || (policy == "OnFailure" && exit.code != 0)
}

/// Sets the stages of a pod that is deleted or past its deadline. `exit` is the end of the
/// containers that were running. Upstream: `TerminatePod`.
pub(crate) fn stop<'a>(containers: &mut [Container<'a>], exit: Exit<'a>) {
    for (index, container) in containers.iter_mut().enumerate() {
        // The kubelet gives an end to an init container that never ran only if it is the first.
        let stays_waiting = index > 0
            && (container.old["state"]["waiting"]["reason"] == INITIALIZING
                || (container.role != ContainerRole::Regular && container.was("waiting")));
        container.stage = match container.old_exit() {
            Some(earlier) => ContainerStage::Ended(earlier),
            None if container.was("running") => ContainerStage::Ended(exit),
            None if stays_waiting && !container.has_run() => ContainerStage::AwaitingInit,
            None if container.role == ContainerRole::Init && container.old.is_null() => {
                ContainerStage::Ended(Exit::SUCCESS)
            }
            None => ContainerStage::Abandoned(container.last_exit()),
        };
    }
}

/// If a volume lacks config, makes all containers wait, and returns true.
/// Upstream: `WaitForAttachAndMount`.
pub(crate) fn await_volumes(
    pass: &mut ReconcilePass<'_>,
    containers: &mut [Container<'_>],
) -> bool {
    let errors = missing::mount_errors(pass.cluster, pass.object);
    if errors.is_empty() {
        return false;
    }
    for error in errors.into_iter().take(MISTAKE_EVENTS_MAX) {
        pass.warn_of_wait(Event::warning("FailedMount", error.message), error.loggable);
    }

    let has_init = containers.iter().any(|it| it.role != ContainerRole::Regular);
    for container in containers {
        container.stage =
            if has_init { ContainerStage::AwaitingInit } else { ContainerStage::AwaitingVolumes };
    }
    true
}

/// Records the event of each container whose variables lack config. `missing` has their names.
pub(crate) fn warn_about_variables<'a>(
    pass: &mut ReconcilePass<'_>,
    missing: impl Iterator<Item = (&'a str, Need<'a>)>,
) {
    for (name, need) in missing.take(MISTAKE_EVENTS_MAX) {
        let [message, loggable] = [need, need.loggable()]
            .map(|need| format!("Error: {}", need.variable_error(&pass.object.id.namespace)));
        let event = pass.container_warning(name, "Failed", message);
        pass.warn_of_wait(event, loggable);
    }
}

/// Sets the stages that `outcomes` asks for now. Upstream: `computePodActions`.
pub(crate) fn advance<'a>(
    pass: &mut ReconcilePass<'_>,
    containers: &mut [Container<'a>],
    outcomes: &'a PodOutcome,
) {
    for container in containers.iter_mut().filter(|it| !it.has_run()) {
        container.missing_config =
            missing::for_variables(pass.cluster, pass.object, container.spec);
    }

    let mut steerings = Vec::new();
    for (index, outcome) in outcomes.0.iter().enumerate() {
        // An outcome has one timer, which follows its first regular container that can still run.
        let steered = containers.iter().filter(|it| it.position_in(outcomes) == Some(index));
        let lead = steered.min_by_key(|it| {
            (it.role != ContainerRole::Regular, it.final_exit().is_some() || it.cannot_start())
        });
        steerings.push(lead.map(|lead| Steering::new(pass, outcome, lead)));
    }

    let mut is_blocked = false;
    for container in containers.iter_mut() {
        let steering = container.position_in(outcomes).and_then(|index| steerings[index].as_ref());
        container.stage = match container.final_exit() {
            Some(exit) => ContainerStage::Ended(exit),
            None if is_blocked && !container.has_run() => ContainerStage::AwaitingInit,
            None => next_stage(pass, container, steering),
        };
        is_blocked |= match (container.role, container.stage) {
            (ContainerRole::Init, _) => !container.is_ready(),
            (ContainerRole::Sidecar, _) if container.fails_startup_probe() => true,
            (
                ContainerRole::Sidecar,
                ContainerStage::InvalidImage { .. }
                | ContainerStage::AwaitingConfig(_)
                | ContainerStage::RefusedAsRoot,
            ) => true,
            (ContainerRole::Sidecar, ContainerStage::Pulling { .. }) => {
                steering.is_some_and(|it| it.names_container)
            }
            _ => false,
        };
    }

    if matches!(phase(containers), "Succeeded" | "Failed") {
        stop_sidecars(containers);
    }
    warn_about_failures(pass, containers);
    if let Some(container) = containers.iter().find(|it| !it.spec.is_blank("restartPolicyRules")) {
        let message = not_simulated_message("a container's restartPolicyRules");
        pass.warn_about_container(container.name(), NOT_SIMULATED, message);
    }
}

fn next_stage<'a>(
    pass: &mut ReconcilePass<'_>,
    container: &Container<'a>,
    steering: Option<&Steering<'a>>,
) -> ContainerStage<'a> {
    // The kubelet parses the image's name, pulls the image, reads the variables, and then checks
    // the user.
    let stage = match steering {
        _ if container.has_invalid_image => {
            ContainerStage::InvalidImage { is_restart: container.has_run() }
        }
        _ if container.cannot_start()
            && !steering.is_some_and(|it| matches!(it.state, State::ImageError(_))) =>
        {
            container
                .missing_config
                .map_or(ContainerStage::RefusedAsRoot, ContainerStage::AwaitingConfig)
        }
        Some(steering) => steering.stage_of(pass, container),
        None => container.default_stage(),
    };
    match stage {
        ContainerStage::Running { .. } if container.broken_probe.is_some() => {
            ContainerStage::Running { ready: false }
        }
        _ => stage,
    }
}

/// The state that an outcome has reached, and what else decides the stage of its containers.
struct Steering<'a> {
    state: &'a State,
    names_container: bool,
    /// A sidecar that shares its state with regular containers also ends with them.
    sidecar_policy: &'a str,
    /// Whether `state` is the first of two, and so must not end an init container.
    is_timed: bool,
    /// Whether a rule has made the pull of a new image fail, which leaves other containers running.
    spares_running: bool,
}

impl<'a> Steering<'a> {
    fn new(pass: &mut ReconcilePass<'_>, outcome: &'a Outcome, lead: &Container<'a>) -> Self {
        let next = next_state_if_due(pass, outcome, lead);
        let state = next.unwrap_or(&outcome.first);
        let is_by_rule = pass.object.annotation(ANNOTATION).is_none();

        let is_final = outcome.then.is_none() || next.is_some();
        let completes =
            is_final && matches!(state, State::Default | State::Ready | State::Exit(0, _));
        if !is_by_rule && !completes && lead.role == ContainerRole::Init && lead.was("terminated") {
            let why = format!("the init container {:?} has already completed", lead.name());
            pass.warn(INVALID_STATE, format!("annotation {ANNOTATION} of the pod: {why}"));
        }

        Self {
            state,
            names_container: outcome.container.is_some(),
            sidecar_policy: lead.restart_policy,
            is_timed: !is_final,
            spares_running: is_by_rule && next.is_none(),
        }
    }

    fn stage_of(
        &self,
        pass: &mut ReconcilePass<'_>,
        container: &Container<'a>,
    ) -> ContainerStage<'a> {
        match self.state {
            State::Default => container.default_stage(),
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
                let policy = match container.role {
                    ContainerRole::Sidecar => self.sidecar_policy,
                    _ => container.restart_policy,
                };
                if is_restarted(policy, exit) {
                    ContainerStage::Crashing { exit, is_restart: !is_backing_off(pass, container) }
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
    outcome: &'a Outcome,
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
    let crashing =
        containers.iter().filter(|it| matches!(it.stage, ContainerStage::Crashing { .. }));
    for name in crashing.map(Container::name).take(MISTAKE_EVENTS_MAX) {
        let pod = pod_in_messages(pass.object);
        let message = format!("Back-off restarting failed container {name} in pod {pod}");
        pass.warn_about_container(name, "BackOff", message);
    }

    let invalid =
        containers.iter().filter(|it| matches!(it.stage, ContainerStage::InvalidImage { .. }));
    for container in invalid.take(MISTAKE_EVENTS_MAX) {
        invalid_image::warn(pass, container.spec);
    }

    let features = pass.cluster.features;
    let unready =
        containers.iter().filter(|it| it.stage == ContainerStage::Running { ready: false });
    let probes = unready.filter_map(|it| Some((it, it.probe_failure(features)?)));
    for (container, message) in probes.take(MISTAKE_EVENTS_MAX) {
        let mut event = pass.container_warning(container.name(), "Unhealthy", message);
        // A state that the user has asked for is no mistake, so the log leaves it out.
        event.is_wait = container.broken_probe.is_none();
        pass.plan.warnings.push(event);
    }

    let missing = containers.iter().filter_map(|it| match it.stage {
        ContainerStage::AwaitingConfig(need) => Some((it.name(), need)),
        _ => None,
    });
    warn_about_variables(pass, missing);

    if let Some(container) = containers.iter().find(|it| it.stage == ContainerStage::RefusedAsRoot)
    {
        let message = format!("Error: {}", non_root::error(pass.object, container.name()));
        pass.warn_about_container(container.name(), "Failed", message);
    }

    let pulling = containers.iter().filter_map(|it| match it.stage {
        ContainerStage::Pulling { reason, .. } => Some((it.spec, reason)),
        _ => None,
    });
    for (container, reason) in pulling.take(MISTAKE_EVENTS_MAX) {
        failed_pull::warn(pass, container, reason);
    }
}

/// Upstream: `getPhase`.
pub(crate) fn phase(containers: &[Container<'_>]) -> &'static str {
    let with_role = |role| containers.iter().filter(move |it| it.role == role);
    let has_failed = |it: &Container<'_>| it.exit_code().is_some_and(|code| code != 0);
    let is_pending = |it: &Container<'_>| {
        matches!(
            it.stage,
            ContainerStage::AwaitingInit
                | ContainerStage::AwaitingVolumes
                | ContainerStage::AwaitingConfig(_)
                | ContainerStage::RefusedAsRoot
                | ContainerStage::InvalidImage { is_restart: false }
                | ContainerStage::Pulling { is_restart: false, .. }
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
