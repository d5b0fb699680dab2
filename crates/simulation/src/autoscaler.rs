//! Keeps a workload between the `minReplicas` and `maxReplicas` of its HorizontalPodAutoscaler.
//! There are no metrics, as in a cluster without a metrics server.

use api::json::Fields;
use serde_json::Value;

use crate::cluster::Index;
use crate::object::{Id, Object, Resource, number};
use crate::{Pass, conditions, time};

/// If somebody undoes a correction, it is repeated no more often than in Kubernetes.
const REPEAT_SECONDS: i64 = 15;

/// The workload that an autoscaler names, if its kind is simulated.
pub(crate) fn target_of(autoscaler: &Object) -> Option<Id> {
    let target = autoscaler.spec().member("scaleTargetRef");
    let group = target.text("apiVersion").split_once('/').unwrap_or_default().0;
    let resource = Resource::all()
        .find(|it| it.has_scale() && (it.group(), it.kind()) == (group, target.text("kind")))?;
    Some(resource.id(&autoscaler.id.namespace, target.text("name")))
}

/// Upstream: `reconcileAutoscaler`.
pub(crate) fn sync(pass: &mut Pass<'_>) {
    let Some(id) = target_of(pass.object) else {
        return pass.ignores(true, "the kind in spec.scaleTargetRef");
    };
    let (mut status, now) = (pass.object.status().clone(), pass.timestamp());
    let able = match pass.cluster.object(&id) {
        None => conditions::new("AbleToScale", false, "FailedGetScale", "the target is not found"),
        Some(target) => {
            let (reason, message) = scale(pass, target, &mut status);
            let active = conditions::new("ScalingActive", false, reason, message);
            conditions::set(&mut status, active, &now);
            conditions::new("AbleToScale", true, "SucceededGetScale", "")
        }
    };
    conditions::set(&mut status, able, &now);
    pass.plan.status_needs_writes = true;
    pass.set_status(status);
}

/// Returns why it scales no further, as a reason and a message.
fn scale(pass: &mut Pass<'_>, target: &Object, status: &mut Value) -> (&'static str, &'static str) {
    let (spec, current) = (pass.object.spec(), target.replicas());
    status.set("currentReplicas", current);
    if current == 0 {
        status.set("desiredReplicas", 0);
        return ("ScalingDisabled", "the target has no replicas");
    }
    if pass.cluster.find(&Index::Scaling(target.id.clone())).len() > 1
        || pass.cluster.controller_of(target).is_some()
    {
        return ("AmbiguousSelector", "another autoscaler or a Deployment scales the target");
    }
    let desired = current.max(number(spec, "minReplicas")).min(number(spec, "maxReplicas"));
    let repeats_at = time::after(&status["lastScaleTime"], Some(REPEAT_SECONDS))
        .filter(|_| number(status, "desiredReplicas") == desired);
    if desired != current && repeats_at.is_none_or(|time| pass.has_reached(time)) {
        let limit = if current < desired { "below Spec.Min" } else { "above Spec.Max" };
        pass.update(target, |target| target["spec"].set("replicas", desired));
        pass.event(
            "SuccessfulRescale",
            format!("New size: {desired}; reason: Current number of replicas {limit}Replicas"),
        );
        status.set("desiredReplicas", desired);
        status.set("lastScaleTime", pass.timestamp());
    }
    ("FailedGetResourceMetric", "metrics are not simulated")
}
