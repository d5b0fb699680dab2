//! Recognizes the status of a pod that waits for config. Nothing else records the wait, so that it
//! survives a change of the leading replica.
//!
//! The status must match closely, so that one that a test has written is left alone.

use std::collections::BTreeSet;

use api::json::Fields;
use serde_json::Value;

use super::needs::{self, Need};
use crate::kubelet::CONTAINER_LISTS;
use crate::kubelet::container_stage::{CONFIG_ERROR, CREATING, INITIALIZING};
use crate::reconcile::conditions;

/// What missing config holds up.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum HeldUp {
    /// A volume holds up the whole pod.
    Pod,
    /// A variable holds up an init container or a regular container.
    Container,
    EphemeralContainer,
}

/// The wait of one pod.
#[derive(Debug)]
pub(crate) struct AwaitedConfig {
    pub(crate) held_up: HeldUp,
    /// The names of the objects whose change may end the wait.
    pub(crate) names: BTreeSet<String>,
}

impl AwaitedConfig {
    pub(crate) fn of(namespace: &str, pod: &Value) -> Option<Box<Self>> {
        const EPHEMERAL: (&str, &str) = ("ephemeralContainers", "ephemeralContainerStatuses");
        let status = pod.member("status");
        let in_list = |list| needs_of_waiting_containers(namespace, pod, list);

        let (held_up, needs) = match status.text("phase") {
            "Pending" if lacks_sandbox(status) => {
                let sources = pod.member("spec").items("volumes").iter().flat_map(needs::of_volume);
                (HeldUp::Pod, sources.map(|(object, _)| object).collect())
            }
            "Pending" => match CONTAINER_LISTS.map(in_list).concat() {
                needs if needs.is_empty() => (HeldUp::EphemeralContainer, in_list(EPHEMERAL)),
                needs => (HeldUp::Container, [needs, in_list(EPHEMERAL)].concat()),
            },
            "Running" => (HeldUp::EphemeralContainer, in_list(EPHEMERAL)),
            _ => return None,
        };
        let names: BTreeSet<_> = needs.iter().map(|need| need.name.to_owned()).collect();
        (!names.is_empty()).then(|| Box::new(Self { held_up, names }))
    }
}

/// Whether this is the status of a pod whose volumes are not mounted yet.
pub(crate) fn lacks_sandbox(status: &Value) -> bool {
    let is_uncreated = |container: &Value| {
        matches!(waiting(container).text("reason"), CREATING | INITIALIZING)
            && !container.has("containerID")
    };
    let containers = status.items("containerStatuses");
    !containers.is_empty()
        && containers.iter().all(is_uncreated)
        && conditions::find(status, "PodReadyToStartContainers").text("status") == "False"
        // A pod in the host's network has the node's addresses from the start.
        && (!status.has("podIP") || status["podIP"] == status["hostIP"])
}

/// Whether the container with this spec and status waits for one of its variables.
pub(crate) fn lacks_variable(namespace: &str, container: &Value, status: &Value) -> bool {
    let is_reported =
        |need: Need<'_>| waiting(status).text("message") == need.variable_error(namespace);
    waiting(status).text("reason") == CONFIG_ERROR
        && !status.has("containerID")
        && needs::of_variables(container)
            .any(|need| is_reported(need) || is_reported(need.whole_object()))
}

fn needs_of_waiting_containers<'a>(
    namespace: &str,
    pod: &'a Value,
    (specs, statuses): (&str, &str),
) -> Vec<Need<'a>> {
    let statuses = pod.member("status").items(statuses);
    let containers = pod.member("spec").items(specs).iter().zip(statuses);
    let waiting = containers.filter(|(spec, status)| lacks_variable(namespace, spec, status));
    waiting.flat_map(|(spec, _)| needs::of_variables(spec)).collect()
}

fn waiting(container: &Value) -> &Value {
    container.member("state").member("waiting")
}
