//! Defaults, validation and warnings shared by the kinds that embed a pod template.

use api::json::Fields;
use serde_json::Value;
use validation::field::{Error, Path, Shown};

use super::defaults::pod_spec;
use super::warnings;
use crate::common::Errors;
use crate::common::checks;
use crate::kind::Warnings;

pub(crate) fn with_spec(object: &mut Value, fill: impl FnOnce(&mut Value)) {
    if let Some(spec) = object.present_mut("spec") {
        fill(spec);
        if let Some(template) = spec.present_mut("template") {
            pod_spec::fill_template(template);
        }
    }
}

/// The counters of a workload's status, which must not be negative.
pub(crate) struct Counts {
    pub(crate) numbers: &'static [&'static str],
    /// Upper bounds, as (counter, the counter that bounds it, that bound's name in the error
    /// message).
    pub(crate) parts: &'static [(&'static str, &'static str, &'static str)],
}

pub(crate) const ALL: (&str, &str) = ("replicas", "status.replicas");

const REPLICAS: Counts = Counts {
    numbers: &[
        "replicas",
        "fullyLabeledReplicas",
        "readyReplicas",
        "availableReplicas",
        "observedGeneration",
    ],
    parts: &[
        ("fullyLabeledReplicas", ALL.0, ALL.1),
        ("readyReplicas", ALL.0, ALL.1),
        ("availableReplicas", ALL.0, ALL.1),
        ("availableReplicas", "readyReplicas", "readyReplicas"),
    ],
};

pub(crate) fn count(errors: &mut Errors, object: &Value, counts: &Counts) {
    let status = object.member("status");
    let path = Path::new("status");
    checks::not_negative(errors, status, &path, counts.numbers);
    for (part, whole, called) in counts.parts {
        let [part_count, whole] = [part, whole].map(|name| status.int(name).unwrap_or(0));
        if part_count > whole {
            let detail = format!("cannot be greater than {called}");
            errors.push(Error::invalid(&path.child(part), part_count, detail));
        }
    }
}

/// The status rules of ReplicaSets and ReplicationControllers.
pub(crate) fn replicas(errors: &mut Errors, object: &Value, _: &Value) {
    count(errors, object, &REPLICAS);
}

pub(crate) const NO_MATCH: &str = "`selector` does not match template `labels`";

pub(crate) fn always_running(errors: &mut Errors, template: &Value, path: &Path, kind: &str) {
    let spec = template.member("spec");
    let path = path.child("spec");
    let policy = spec.text("restartPolicy");
    if policy != "Always" {
        let path = path.child("restartPolicy");
        errors.push(Error::not_supported(&path, Shown::json(&policy), &["Always"]));
    }
    if spec.has("activeDeadlineSeconds") {
        let detail = format!("activeDeadlineSeconds in {kind} is not Supported");
        errors.push(Error::forbidden(&path.child("activeDeadlineSeconds"), detail));
    }
}

/// The warnings for ReplicationControllers, ReplicaSets and Deployments.
pub(crate) fn replicated(object: &Value, old: Option<&Value>, warnings: &mut Warnings) {
    if old.is_none() {
        warnings.name(object, POD_NAMES);
    }
    of_spec_template(object, old, warnings);
}

pub(crate) const POD_NAMES: &str = "Pod names and hostnames";

/// Whether the object is new or its generation changed.
pub(crate) fn is_changed(object: &Value, old: Option<&Value>) -> bool {
    let generation = |object: &Value| object.member("metadata").int("generation");
    old.is_none_or(|old| generation(object) != generation(old))
}

pub(crate) fn of_spec_template(object: &Value, old: Option<&Value>, warnings: &mut Warnings) {
    if is_changed(object, old) {
        let template = object.member("spec").member("template");
        warnings::of_template(template, &Path::new("spec").child("template"), warnings);
    }
}

/// Copies the labels of the pod template to an object that has no labels.
pub(crate) fn inherit_template_labels(object: &mut Value) {
    let template = object.member("spec").member("template").member("metadata");
    if object.member("metadata").is_blank("labels") && !template.is_blank("labels") {
        let labels = template.member("labels").clone();
        object.ensure("metadata").set("labels", labels);
    }
}
