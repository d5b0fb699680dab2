//! Warns when a deletion cannot finish because no garbage collector is running.

use controllers::Controller;
use https::log_limit::LogLimit;
use registry::options::DeleteOptions;
use registry::write::Deleted;

use super::ResourceRequest;

const COLLECTOR_FINALIZERS: [&str; 2] = ["foregroundDeletion", "orphan"];

static LOGGED: LogLimit = LogLimit::new();

pub(super) fn warn(call: &ResourceRequest, deleted: &Deleted, options: &DeleteOptions) {
    let Deleted::Waiting(object) = deleted else { return };
    let mut finalizers = object.metadata.finalizers.iter();
    let Some(finalizer) = finalizers.find(|name| COLLECTOR_FINALIZERS.contains(&name.as_str()))
    else {
        return;
    };

    let settings = &call.server.settings;
    let enabled = &settings.controllers;
    // In cluster mode, assume that a kube-controller-manager runs, even if it holds no Lease.
    let has_collector = (settings.storage.collects_garbage
        && enabled.has(Controller::GarbageCollector))
        || settings.cluster_mode.is_some()
        || call.server.has_controller_manager();
    if has_collector || options.dry_run {
        return;
    }

    let remedy = if settings.storage.collects_garbage {
        "or delete again with --cascade=background"
    } else {
        "and without --enable-garbage-collector=false"
    };
    let warning = format!(
        "this deletion waits for a garbage collector to remove the finalizer {finalizer}, but the \
         controller garbage-collector is off: start the server with --controllers='*', {remedy}"
    );

    let resource = call.resource.described.plural.as_str();
    if LOGGED.admit(resource).is_some() {
        tracing::warn!(resource, name = %object.metadata.name, "{warning}");
    }

    // To match kube-apiserver's response, there is no warning if the client set no propagation
    // policy, or if all controllers are off, as under envtest.
    if options.propagation.is_some() && enabled.has_any() {
        call.request.record.warn_and_log_as(warning.clone(), &warning);
    }
}
