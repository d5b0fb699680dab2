//! Warns once if a workload, such as a Deployment, is created while no controller is running to
//! create its pods. There is no warning if all controllers are disabled.

use std::sync::Once;

use super::ResourceRequest;

static LOGGED: Once = Once::new();

/// Logs a warning, once per process, if the object just created is a workload for which no
/// controller will create pods. Logs nothing if all controllers are disabled.
pub(super) fn warn(call: &ResourceRequest) {
    let kind = &call.resource.kind;
    let is_workload = matches!(
        (&*kind.group, &*kind.kind),
        ("apps", "DaemonSet" | "Deployment" | "ReplicaSet" | "StatefulSet")
            | ("batch", "CronJob" | "Job")
            | ("", "ReplicationController")
    );
    if !is_workload || LOGGED.is_completed() {
        return;
    }

    let settings = &call.server.settings;
    let enabled = &settings.controllers;
    let gets_pods = settings.simulation.is_some()
        || settings.cluster_mode.is_some()
        || call.server.has_controller_manager();
    // Do not warn if all controllers are disabled, as under envtest: nobody expects pods then.
    if !gets_pods && enabled.has_any() {
        LOGGED.call_once(|| {
            tracing::warn!(
                "a {} gets no pods on this server: start it with --simulate-nodes=1",
                kind.kind
            );
        });
    }
}
