//! Keeps a workload between the `minReplicas` and `maxReplicas` of its HorizontalPodAutoscaler.
//! There are no metrics, as in a cluster without a metrics server.

use std::collections::BTreeSet;

use api::json::Fields;
use serde_json::Value;

use crate::cluster::Index;
use crate::cluster::object::{Id, Object, Resource, number};
use crate::reconcile::conditions;
use crate::{ReconcilePass, Verb, time};

/// If somebody undoes the autoscaler's scaling, it waits this long before it scales again. This is
/// the sync period in Kubernetes.
const REPEAT_SECONDS: i64 = 15;

const ABLE: &str = "AbleToScale";
const ACTIVE: &str = "ScalingActive";
pub(crate) const OWN_CONDITIONS: [&str; 2] = [ABLE, ACTIVE];
const REJECTED: &str = "FailedUpdateScale";
const NO_RESOURCE_METRIC: &str = "FailedGetResourceMetric";

/// The workload that an autoscaler names, if its kind is simulated.
pub(crate) fn target_of(autoscaler: &Object) -> Option<Id> {
    let target = autoscaler.spec().member("scaleTargetRef");
    let group = target.text("apiVersion").split_once('/').unwrap_or_default().0;
    let resource = Resource::all()
        .find(|it| it.has_scale() && (it.group(), it.kind()) == (group, target.text("kind")))?;
    Some(resource.id(&autoscaler.id.namespace, target.text("name")))
}

/// Reconciles one HorizontalPodAutoscaler.
/// Upstream: `reconcileAutoscaler`.
pub(crate) fn sync(pass: &mut ReconcilePass<'_>) {
    let Some(id) = target_of(pass.object) else {
        return pass.warn_not_simulated_if(true, "the kind in spec.scaleTargetRef");
    };

    let mut status = pass.object.status().clone();
    let now = pass.timestamp();
    let found = if let Some(target) = pass.cluster.object(&id) {
        scale(pass, target, &mut status)
    } else {
        let why = format!("{} {:?} not found", id.resource.qualified_plural(), id.name);
        let message =
            format!("the HPA controller was unable to get the target's current scale: {why}");
        pass.warn("FailedGetScale", why);
        vec![conditions::new(ABLE, false, "FailedGetScale", &message)]
    };
    for condition in found {
        conditions::set(&mut status, condition, &now);
    }

    // Put `AbleToScale` first, whatever the stored order is: tools derive the autoscaler's health
    // from the first condition that they recognize.
    if let Some(all) = status["conditions"].as_array_mut() {
        all.sort_by_key(|condition| condition["type"] != ABLE);
    }

    pass.plan.skips_status_on_failure = true;
    pass.set_status(status);
}

/// Applies the autoscaler's limits to `target`, and returns the autoscaler's new conditions.
fn scale(pass: &mut ReconcilePass<'_>, target: &Object, status: &mut Value) -> Vec<Value> {
    let spec = pass.object.spec();
    let current = target.replicas();
    status.set("currentReplicas", current);

    let (reason, message) = if current == 0 && number(spec, "minReplicas") > 0 {
        status.set("desiredReplicas", 0);
        ("ScalingDisabled", "scaling is disabled since the replica count of the target is zero")
    } else if pass.cluster.find(&Index::Scaling(target.id.clone())).len() > 1
        || pass.cluster.controller_of(target).is_some()
    {
        ("AmbiguousSelector", "another autoscaler or a Deployment scales the target")
    } else if let Some(condition) = clamp_replicas(pass, target, status) {
        return vec![condition];
    } else {
        (
            warn_of_missing_metrics(pass),
            "the HPA was unable to compute the replica count: metrics are not simulated",
        )
    };

    let able = "the HPA controller was able to get the target's current scale";
    vec![
        conditions::new(ABLE, true, "SucceededGetScale", able),
        conditions::new(ACTIVE, false, reason, message),
    ]
}

/// Scales a target that is outside `minReplicas..=maxReplicas`, and returns the `AbleToScale`
/// condition. Returns `None` if the target is within the limits, or it is too early to scale again.
fn clamp_replicas(
    pass: &mut ReconcilePass<'_>,
    target: &Object,
    status: &mut Value,
) -> Option<Value> {
    let spec = pass.object.spec();
    let current = target.replicas();
    let desired = current.max(number(spec, "minReplicas")).min(number(spec, "maxReplicas"));
    let scaled = time::parse(&status["lastScaleTime"])
        .filter(|_| number(status, "desiredReplicas") == desired);
    if desired == current
        || scaled.is_some_and(|since| !pass.has_waited(since, REPEAT_SECONDS * 1000))
    {
        return None;
    }

    // If the previous reconcile failed to scale the target, it also skipped its status update.
    // Report that failure in the status now.
    if let Some(failure) = pass.failure.filter(|failure| failure.verb == Verb::Update)
        && conditions::find(status, ABLE)["reason"] != REJECTED
    {
        let message = format!(
            "the HPA controller was unable to update the target scale: {}",
            failure.message
        );
        return Some(conditions::new(ABLE, false, REJECTED, &message));
    }

    let limit = if current < desired { "below Spec.Min" } else { "above Spec.Max" };
    let change = format!("New size: {desired}; reason: Current number of replicas {limit}Replicas");
    pass.plan.scales = true;
    pass.set_rejection_event("FailedRescale", format!("{change}; error: "));
    pass.update(target, |target| target["spec"].set("replicas", desired));
    pass.event("SuccessfulRescale", change);

    status.set("desiredReplicas", desired);
    status.set("lastScaleTime", pass.timestamp());
    let message = format!("the HPA controller was able to update the target scale to {desired}");
    Some(conditions::new(ABLE, true, "SucceededRescale", &message))
}

/// Warns that each type of metric in the spec is unavailable, and returns the reason for the first
/// metric.
fn warn_of_missing_metrics(pass: &mut ReconcilePass<'_>) -> &'static str {
    let metrics = pass.object.spec().items("metrics").iter();
    let reasons: Vec<_> = metrics
        .map(|metric| match metric.text("type") {
            "ContainerResource" => "FailedGetContainerResourceMetric",
            "External" => "FailedGetExternalMetric",
            "Object" => "FailedGetObjectMetric",
            "Pods" => "FailedGetPodsMetric",
            _ => NO_RESOURCE_METRIC,
        })
        .collect();
    for reason in BTreeSet::from_iter(&reasons).into_iter().chain([&"FailedComputeMetricsReplicas"])
    {
        pass.warn(reason, "metrics are not simulated");
    }
    reasons.first().unwrap_or(&NO_RESOURCE_METRIC)
}
