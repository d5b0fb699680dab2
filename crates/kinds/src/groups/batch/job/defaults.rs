//! Defaults of Jobs.

use api::json::Fields;
use serde_json::Value;

use crate::common::objects::drop_zero_deletion_time;
use crate::groups::core::pod::defaults::pod_spec;
use crate::groups::core::pod::workload::inherit_template_labels;

/// The pod label that a Job's generated selector matches.
pub(super) const CONTROLLER_UID: &str = "batch.kubernetes.io/controller-uid";
/// The label that names a pod's Job.
pub(super) const JOB_NAME: &str = "batch.kubernetes.io/job-name";
/// The legacy, unprefixed forms of `CONTROLLER_UID` and `JOB_NAME`.
pub(super) const OLD_LABELS: [&str; 2] = ["controller-uid", "job-name"];

/// Upstream: `SetDefaults_Job`.
pub(super) fn default_job(job: &mut Value) {
    inherit_template_labels(job);
    let Some(spec) = job.present_mut("spec") else { return };
    if !spec.has("completions") && !spec.has("parallelism") {
        spec.set("completions", 1);
    }
    spec.set_default("parallelism", 1);
    let backoff_limit = if spec.has("backoffLimitPerIndex") { i32::MAX } else { 6 };
    spec.set_default("backoffLimit", backoff_limit);
    spec.set_absent("completionMode", "NonIndexed");
    spec.set_default("suspend", false);
    spec.set_default("manualSelector", false);
    let replacement = if spec.has("podFailurePolicy") { "Failed" } else { "TerminatingOrFailed" };
    spec.set_absent("podReplacementPolicy", replacement);
    default_failure_policy(spec);
    if let Some(template) = spec.present_mut("template") {
        pod_spec::fill_template(template);
    }
}

pub(crate) fn default_failure_policy(spec: &mut Value) {
    if let Some(policy) = spec.present_mut("podFailurePolicy") {
        for rule in policy.items_mut("rules") {
            for pattern in rule.items_mut("onPodConditions") {
                pattern.set_default("status", "True");
            }
        }
    }
}

/// Generates the selector and template labels unless `manualSelector` is true. `metadata.uid` must
/// already be set. Upstream: `generateSelector`.
pub(super) fn prepare_create_job(job: &mut Value) {
    if let Some(template) = job.pointer_mut("/spec/template") {
        drop_zero_deletion_time(template);
    }

    let metadata = job.member("metadata");
    let uid = metadata.text("uid").to_owned();
    let name = metadata.text("name").to_owned();
    if job.member("spec").flag("manualSelector") {
        return;
    }

    // In kube-apiserver, a Job whose labels were defaulted from its template shares one Go map with
    // the template, so the Job gets the generated labels too. Here, equal labels are taken as
    // shared. If the client set the Job's labels itself, the registry restores them afterwards
    // (`Traits::shares_template_labels`).
    let given = job.member("metadata").member("labels").clone();
    let Some(spec) = job.present_mut("spec") else { return };
    let labels = spec.ensure("template").ensure("metadata").ensure("labels");
    let shared = given == *labels && given.as_object().is_some_and(|given| !given.is_empty());

    let [old_uid, old_name] = OLD_LABELS;
    for (label, value) in
        [(CONTROLLER_UID, &uid), (JOB_NAME, &name), (old_uid, &uid), (old_name, &name)]
    {
        set_if_absent(labels, label, value);
    }

    let wanted = spec.ensure("selector").ensure("matchLabels");
    set_if_absent(wanted, CONTROLLER_UID, &uid);
    if shared {
        let labels = job.member("spec").member("template").member("metadata").member("labels");
        let labels = labels.clone();
        job.ensure("metadata").set("labels", labels);
    }
}

/// Adds a missing label and sorts the keys. A conflicting value is left for validation to reject.
fn set_if_absent(labels: &mut Value, label: &str, value: &str) {
    if !labels.has(label) {
        labels.set(label, value);
    }
    if let Value::Object(labels) = labels {
        labels.sort_keys();
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    fn filled(mut job: Value) -> Value {
        default_job(&mut job);
        job
    }

    #[test]
    fn a_job_with_parallelism_alone_has_no_number_of_completions() {
        let job = filled(json!({"spec": {"parallelism": 2}}));
        assert!(!job["spec"].has("completions"));
        let job = filled(json!({"spec": {"completions": 2}}));
        assert_eq!(job["spec"]["parallelism"], 1);
    }

    #[test]
    fn backoff_and_replacement_defaults_depend_on_other_fields() {
        let job = filled(json!({"spec": {"backoffLimitPerIndex": 1,
            "podFailurePolicy": {"rules": [{"onPodConditions": [{"type": "X"}]}]}}}));
        assert_eq!(job["spec"]["backoffLimit"], i32::MAX);
        assert_eq!(job["spec"]["podReplacementPolicy"], "Failed");
        let rule = &job["spec"]["podFailurePolicy"]["rules"][0];
        assert_eq!(rule["onPodConditions"][0]["status"], "True");
    }

    #[test]
    fn a_manual_selector_is_left_alone() {
        let mut job = json!({"metadata": {"uid": "u"}, "spec": {"manualSelector": true}});
        prepare_create_job(&mut job);
        assert!(!job["spec"].has("selector"));
    }
}
