//! The Ready, Status and Restarts columns of a pod. Upstream: `printPod`.

use std::collections::BTreeSet;

use api::time::Timestamp;
use serde_json::Value;

use crate::common::fields::{
    boolean, elapsed, holds, integer, is_terminating, list, present, string, string_or, time,
};

/// The `status.reason` of a pod whose node is unreachable.
const NODE_LOST: &str = "NodeLost";
const SCHEDULING_GATED: &str = "SchedulingGated";

pub(super) struct PodSummary {
    ready: usize,
    total: usize,
    /// The Status cell: the reason why the pod is not running, or else its phase.
    pub(super) status: String,
    restarts: Restarts,
}

impl PodSummary {
    /// With `prefers_failure`, a failed container sets the status instead of a completed one.
    pub(super) fn of(pod: &Value, prefers_failure: bool) -> Self {
        let sidecars = Sidecars::of(pod);
        let mut summary = Self {
            ready: 0,
            total: list(pod, "/spec/containers").len() + sidecars.count,
            status: status_without_containers(pod).to_owned(),
            restarts: Restarts::default(),
        };
        let initializing = summary.add_init_containers(pod, &sidecars);
        if !initializing || holds(pod, "Initialized") {
            summary.add_containers(pod, &sidecars, prefers_failure);
        }
        if is_terminating(pod) {
            summary.terminate(pod);
        }
        summary
    }

    /// The Ready cell: ready and total containers, like `1/2`.
    pub(super) fn ready(&self) -> String {
        format!("{}/{}", self.ready, self.total)
    }

    /// The number of restarts, and how long ago the last one was.
    pub(super) fn restarts(&self, now: Timestamp) -> String {
        match (self.restarts.count, self.restarts.last) {
            (0, _) | (_, None) => self.restarts.count.to_string(),
            (count, last) => format!("{count} ({} ago)", elapsed(last, now)),
        }
    }

    /// Adds the init container statuses up to the first container that has neither succeeded nor
    /// started as a sidecar. Returns whether there is such a container.
    fn add_init_containers(&mut self, pod: &Value, sidecars: &Sidecars<'_>) -> bool {
        let total = list(pod, "/spec/initContainers").len();
        for (index, status) in list(pod, "/status/initContainerStatuses").iter().enumerate() {
            self.restarts.add(status);
            match InitState::of(status, sidecars.contain(status)) {
                InitState::Done => {}
                InitState::Started { ready } => self.ready += usize::from(ready),
                InitState::Blocked(why) => {
                    self.status = format!("Init:{why}");
                    return true;
                }
                InitState::Running => {
                    self.status = format!("Init:{index}/{total}");
                    return true;
                }
            }
        }
        false
    }

    fn add_containers(&mut self, pod: &Value, sidecars: &Sidecars<'_>, prefers_failure: bool) {
        // After initialization, restarts of init containers count only for sidecars.
        self.restarts = sidecars.restarts(pod);
        let mut any_runs = false;
        // Reversed, so that the first waiting or terminated container sets the status.
        for status in list(pod, "/status/containerStatuses").iter().rev() {
            self.restarts.add(status);
            if let Some(why) = waiting(status).or_else(|| terminated(status)) {
                self.status = why;
            } else if is_running_and_ready(status) {
                any_runs = true;
                self.ready += 1;
            }
        }
        if self.status != "Completed" {
            return;
        }

        if any_runs && condition_holds_anywhere(pod, "Ready") {
            "Running".clone_into(&mut self.status);
        } else if prefers_failure && let Some(failure) = first_failure(pod) {
            self.status = failure;
        } else if any_runs {
            "NotReady".clone_into(&mut self.status);
        }
    }

    fn terminate(&mut self, pod: &Value) {
        if string(pod, "/status/reason") == NODE_LOST {
            "Unknown".clone_into(&mut self.status);
        } else if !matches!(string(pod, "/status/phase"), "Succeeded" | "Failed") {
            "Terminating".clone_into(&mut self.status);
        }
    }
}

fn status_without_containers(pod: &Value) -> &str {
    let gated = list(pod, "/status/conditions").iter().any(|condition| {
        string(condition, "/type") == "PodScheduled"
            && string(condition, "/reason") == SCHEDULING_GATED
    });
    if gated {
        SCHEDULING_GATED
    } else {
        string_or(pod, "/status/reason", string(pod, "/status/phase"))
    }
}

/// Unlike [`holds`], looks at all conditions of the type and not only the first.
fn condition_holds_anywhere(pod: &Value, condition_type: &str) -> bool {
    list(pod, "/status/conditions").iter().any(|condition| {
        string(condition, "/type") == condition_type && string(condition, "/status") == "True"
    })
}

/// The init containers with `restartPolicy: Always`.
struct Sidecars<'a> {
    names: BTreeSet<&'a str>,
    count: usize,
}

impl<'a> Sidecars<'a> {
    fn of(pod: &'a Value) -> Self {
        let restarted = list(pod, "/spec/initContainers")
            .iter()
            .filter(|container| string(container, "/restartPolicy") == "Always");
        let names = restarted.clone().map(|container| string(container, "/name")).collect();
        Self { names, count: restarted.count() }
    }

    fn contain(&self, status: &Value) -> bool {
        self.names.contains(string(status, "/name"))
    }

    /// Sums the restarts of the sidecars, up to and including the init container that the pod is
    /// waiting for.
    fn restarts(&self, pod: &Value) -> Restarts {
        let mut restarts = Restarts::default();
        for status in list(pod, "/status/initContainerStatuses") {
            let is_sidecar = self.contain(status);
            if is_sidecar {
                restarts.add(status);
            }
            if matches!(
                InitState::of(status, is_sidecar),
                InitState::Blocked(_) | InitState::Running
            ) {
                break;
            }
        }
        restarts
    }
}

enum InitState {
    /// Exited with code 0.
    Done,
    /// A sidecar that has started.
    Started {
        ready: bool,
    },
    /// Failed or cannot start, for the given reason.
    Blocked(String),
    Running,
}

impl InitState {
    fn of(status: &Value, is_sidecar: bool) -> Self {
        let end = present(status, "/state/terminated");
        if end.is_some_and(|end| integer(end, "/exitCode") == 0) {
            Self::Done
        } else if is_sidecar && boolean(status, "/started") {
            Self::Started { ready: boolean(status, "/ready") }
        } else if let Some(why) = terminated(status) {
            Self::Blocked(why)
        } else {
            match waiting(status) {
                Some(why) if why != "PodInitializing" => Self::Blocked(why),
                _ => Self::Running,
            }
        }
    }
}

/// The reason of a waiting container.
fn waiting(status: &Value) -> Option<String> {
    Some(string(status, "/state/waiting/reason"))
        .filter(|reason| !reason.is_empty())
        .map(str::to_owned)
}

/// The reason of a terminated container, else its signal or exit code.
fn terminated(status: &Value) -> Option<String> {
    let end = present(status, "/state/terminated")?;
    Some(match (string(end, "/reason"), integer(end, "/signal")) {
        ("", 0) => format!("ExitCode:{}", integer(end, "/exitCode")),
        ("", signal) => format!("Signal:{signal}"),
        (reason, _) => reason.to_owned(),
    })
}

/// The reason of the first container that has exited with an error.
fn first_failure(pod: &Value) -> Option<String> {
    let mut statuses = list(pod, "/status/containerStatuses").iter();
    terminated(statuses.find(|status| integer(status, "/state/terminated/exitCode") != 0)?)
}

fn is_running_and_ready(status: &Value) -> bool {
    boolean(status, "/ready") && present(status, "/state/running").is_some()
}

/// The total restart count, and the latest `lastState.terminated.finishedAt`.
#[derive(Default)]
struct Restarts {
    count: i64,
    last: Option<Timestamp>,
}

impl Restarts {
    fn add(&mut self, status: &Value) {
        self.count = self.count.saturating_add(integer(status, "/restartCount"));
        self.last = self.last.max(time(status, "/lastState/terminated/finishedAt"));
    }
}
