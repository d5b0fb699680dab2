//! Stamps `observedGeneration` on a status, and on the conditions that its controller owns.

use api::json::Fields;
use features::Gate;
use serde_json::Value;

use crate::cluster::object::{Resource, number};
use crate::kubelet::{self, resize};
use crate::nodes::eviction;
use crate::reconcile::conditions;
use crate::workloads::{autoscaler, disruption};
use crate::{Program, ReconcilePass};

const FIELD: &str = "observedGeneration";

/// Records in `status` that the controller has seen the object's current spec, if the kind has a
/// field for that in this Kubernetes version.
pub(crate) fn stamp(pass: &ReconcilePass<'_>, status: &mut Value) {
    let object = pass.object;
    if !is_tracked(pass) {
        return;
    }

    let resource = object.id.resource;
    for condition in status.items_mut("conditions") {
        let kind = condition.text("type");
        let is_owned = match (resource, pass.program) {
            (Resource::Pod, Program::Kubelet) => {
                kubelet::OWN_CONDITIONS.contains(&kind) || kind == resize::PENDING
            }
            (Resource::Pod, Program::Scheduler) => kind == "PodScheduled",
            // Several controllers write this condition, and each stamps only its own.
            (Resource::Pod, _) => {
                kind == eviction::TARGET && *condition != *conditions::find(object.status(), kind)
            }
            (Resource::Autoscaler, _) => autoscaler::OWN_CONDITIONS.contains(&kind),
            (Resource::Budget, _) => kind == disruption::ALLOWED,
            _ => false,
        };
        if is_owned {
            condition.set(FIELD, object.generation());
        }
    }

    // A pod's status as a whole is the kubelet's, which finds a new image by this field. Only
    // the pod garbage collector stamps it too, when it ends the pod.
    let ends_pod = !object.has_ended && status.text("phase") == "Failed";
    if resource != Resource::Pod || pass.program == Program::Kubelet || ends_pod {
        status.set(FIELD, object.generation());
    }
}

/// Whether the spec has changed since this status or condition was stamped. Without a stamp, it
/// counts as describing the first spec.
pub(crate) fn has_advanced(pass: &ReconcilePass<'_>, stamped: &Value) -> bool {
    pass.object.generation() > number(stamped, FIELD).max(1)
}

/// Whether this status or condition must be written again, even if nothing else in it changes.
pub(crate) fn needs_stamp(pass: &ReconcilePass<'_>, stamped: &Value) -> bool {
    is_tracked(pass) && has_advanced(pass, stamped)
}

fn is_tracked(pass: &ReconcilePass<'_>) -> bool {
    let features = &pass.cluster.features;
    match pass.object.id.resource {
        Resource::Pod => features.on(Gate::PodObservedGenerationTracking),
        Resource::Autoscaler => features.on(Gate::HPAGeneration),
        Resource::Budget | Resource::DaemonSet => true,
        resource => resource.has_scale(),
    }
}
