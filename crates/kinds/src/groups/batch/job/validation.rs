//! Validation of Jobs.

use api::json::Fields;
use features::Gate;
use serde_json::Value;
use validation::field::{Detail, Error, Path, Shown};

use super::defaults::{CONTROLLER_UID, JOB_NAME, OLD_LABELS};
use super::{indexes, policies};
use crate::common::Errors;
use crate::common::{checks, selector};
use crate::groups::core::pod;
use crate::groups::core::pod::validation::pod_spec;
use crate::groups::networking;

const MANAGER_BYTES_MAX: usize = 63;

/// Upstream: `ValidateJob`.
pub(super) fn validate_job(errors: &mut Errors, job: &Value) {
    validate_generated_selector(errors, job);
    let spec = job.member("spec");
    let path = Path::new("spec");
    validate_spec(errors, spec, &path);

    let selected = spec.member("selector");
    let template = spec.member("template");
    if selected.is_null() {
        errors.push(Error::required(&path.child("selector"), ""));
    } else {
        selector::validate(errors, selected, &path.child("selector"));
    }
    let labels = template.member("metadata").member("labels");
    if selector::matches(selected, labels) == Some(false) {
        let path = path.child("template").child("metadata").child("labels");
        let detail = "`selector` does not match template `labels`";
        errors.push(Error::invalid(&path, checks::shown_map(labels), detail));
    }
    indexes::validate_host_names(errors, job);
}

/// Checks the generated template labels and selector, unless `manualSelector` is true.
/// Upstream: `validateGeneratedSelector`.
fn validate_generated_selector(errors: &mut Errors, job: &Value) {
    let spec = job.member("spec");
    let metadata = job.member("metadata");
    if spec.flag("manualSelector") || !spec.has("selector") {
        return;
    }

    let uid = metadata.text("uid");
    let name = metadata.text("name");
    let labels = spec.member("template").member("metadata").member("labels");
    let path = Path::new("spec").child("template").child("metadata").child("labels");
    let [old_uid, old_name] = OLD_LABELS;
    let expected = [(old_uid, uid), (old_name, name), (CONTROLLER_UID, uid), (JOB_NAME, name)];
    for (label, value) in expected {
        let path = path.key(label);
        let detail = Detail::with_rule(
            format!("must be '{value}'"),
            "must keep the value that the server generates",
        );
        if !labels.has(label) {
            errors.push(Error::required(&path, detail));
        } else if labels.text(label) != value {
            errors.push(Error::invalid(&path, checks::shown_map(labels), detail));
        }
    }

    let expected: Value =
        expected.into_iter().map(|(k, v)| (k.to_owned(), Value::from(v))).collect();
    if selector::matches(spec.member("selector"), &expected) == Some(false) {
        let shown = Shown::json(spec.member("selector"));
        let path = Path::new("spec").child("selector");
        errors.push(Error::invalid(&path, shown, "`selector` not auto-generated"));
    }
}

pub(crate) fn validate_spec(errors: &mut Errors, spec: &Value, path: &Path) {
    checks::not_negative(errors, spec, path, &["backoffLimitPerIndex", "maxFailedIndexes"]);
    if spec.has("maxFailedIndexes") && !spec.has("backoffLimitPerIndex") {
        let detail = "when maxFailedIndexes is specified";
        errors.push(Error::required(&path.child("backoffLimitPerIndex"), detail));
    }

    let parallelism = spec.int("parallelism").unwrap_or(1);
    if let Some(count) = scheduling_policy(spec).member("gang").int("minCount")
        && count > parallelism
    {
        let path = format!("{path}.scheduling.schedulingPolicy.gang.minCount");
        errors.push(Error::invalid(
            &path,
            count,
            format!("must not be greater than parallelism ({parallelism})"),
        ));
    }
    validate_disruption_mode(errors, spec, path);

    if spec.has("managedBy") {
        let manager = spec.text("managedBy");
        let path = path.child("managedBy");
        networking::validation::domain_prefixed(errors, manager, &path);
        if manager.len() > MANAGER_BYTES_MAX {
            errors.push(Error::too_long(&path, MANAGER_BYTES_MAX));
        }
    }

    checks::one_of_if_any(errors, spec, path, "completionMode", &["NonIndexed", "Indexed"]);
    indexes::validate_spec(errors, spec, path);
    policies::validate(errors, spec, path);
    let replacements = ["Failed", "TerminatingOrFailed"];
    let allowed = if spec.has("podFailurePolicy") { &replacements[..1] } else { &replacements };
    checks::one_of_if_any(errors, spec, path, "podReplacementPolicy", allowed);

    let template = spec.member("template");
    let path = path.child("template");
    pod_spec::validate_template(errors, template, &path);
    let path = path.child("spec").child("restartPolicy");
    let policy = template.member("spec").text("restartPolicy");
    if matches!(policy, "" | "Always") {
        errors.push(Error::required(&path, "valid values: \"OnFailure\", \"Never\""));
    } else if !matches!(policy, "OnFailure" | "Never") {
        errors.push(Error::not_supported(&path, Shown::json(&policy), &["OnFailure", "Never"]));
    } else if spec.has("podFailurePolicy") && policy != "Never" {
        let detail = "only \"Never\" is supported when podFailurePolicy is specified";
        errors.push(Error::invalid(&path, Shown::json(&policy), detail));
    }
}

/// Upstream: `ValidateJobUpdate`.
pub(super) fn validate_job_update(errors: &mut Errors, job: &Value, old: &Value) {
    validate_job(errors, job);
    let spec = job.member("spec");
    let before = old.member("spec");
    let path = Path::new("spec");
    validate_completions(errors, spec, before, &path);
    checks::immutable(errors, spec, before, &path, "selector");
    validate_template_change(errors, job, old, &path);
    validate_policy_change(errors, spec, before);
    for field in [
        ("completionMode", ""),
        ("podFailurePolicy", "PodFailurePolicy"),
        ("backoffLimitPerIndex", ""),
        ("managedBy", ""),
        ("successPolicy", "SuccessPolicy"),
    ] {
        checks::immutable_of_type(errors, spec, before, &path, field);
    }
}

fn scheduling_policy(spec: &Value) -> &Value {
    spec.member("scheduling").member("schedulingPolicy")
}

/// The `all` disruption mode requires the `gang` scheduling policy. A Job without a scheduling
/// policy counts as `basic`.
fn validate_disruption_mode(errors: &mut Errors, spec: &Value, path: &Path) {
    let is_all = spec.member("scheduling").member("disruptionMode").has("all");
    if is_all && !scheduling_policy(spec).has("gang") {
        let detail = "the disruptionMode `all` is not supported with the Basic scheduling policy";
        errors.push(Error::invalid(&path.child("scheduling").child("disruptionMode"), "", detail));
    }
}

/// Forbids switching between the `basic` and `gang` scheduling policies. Adding or removing the
/// policy is rejected by validation tags.
fn validate_policy_change(errors: &mut Errors, spec: &Value, old: &Value) {
    let [new, old] = [spec, old].map(scheduling_policy);
    if new.is_object() && old.is_object() && new.has("basic") != old.has("basic") {
        let detail = "the basic/gang policy variant is immutable after creation; only \
            schedulingPolicy.gang.minCount may be updated";
        errors.push(Error::invalid(&"spec.scheduling.schedulingPolicy", Shown::null(), detail));
    }
}

/// `completions` is immutable, except that an Indexed Job may change it along with `parallelism`.
fn validate_completions(errors: &mut Errors, spec: &Value, old: &Value, path: &Path) {
    if spec.text("completionMode") != "Indexed" || !old.has("completions") {
        checks::immutable(errors, spec, old, path, "completions");
        return;
    }
    let completions = spec.int("completions");
    if completions.is_some()
        && completions != old.int("completions")
        && completions != spec.int("parallelism")
    {
        let detail = "can only be modified in tandem with spec.parallelism";
        let shown = Shown::json(&completions);
        errors.push(Error::invalid(&path.child("completions"), shown, detail));
    }
}

/// The template is immutable, except that a suspended Job that has not started may change its
/// labels, annotations and scheduling fields. Feature gates extend this to a suspended Job whose
/// pods have stopped, and to container resources. Upstream: `validatePodTemplateUpdate`.
fn validate_template_change(errors: &mut Errors, job: &Value, old: &Value, path: &Path) {
    let mut spec = job.member("spec").clone();
    let before = old.member("spec");
    let status = old.member("status");
    let mut conditions = status.items("conditions").iter();
    let has_stopped =
        conditions.any(|each| each.text("type") == "Suspended" && each.text("status") == "True");
    let is_idle =
        (has_stopped || !status.has("startTime")) && status.int("active").unwrap_or(0) == 0;

    let may_reschedule = if errors.features.on(Gate::MutableSchedulingDirectivesForSuspendedJobs) {
        is_idle
    } else {
        !status.has("startTime")
    };

    if before.flag("suspend") && may_reschedule {
        let template = spec.ensure("template");
        let before = before.member("template");
        for field in ["labels", "annotations"] {
            pod::validation::put_back(
                template.ensure("metadata"),
                before.member("metadata"),
                field,
            );
        }
        let pod = template.ensure("spec");
        let before = before.member("spec");
        for field in ["nodeSelector", "tolerations", "schedulingGates"] {
            pod::validation::put_back(pod, before, field);
        }
        pod::validation::put_back_node_affinity(pod, before);
    }

    if before.flag("suspend")
        && is_idle
        && errors.features.on(Gate::MutablePodResourcesForSuspendedJobs)
    {
        let pod = spec.ensure("template").ensure("spec");
        let before = before.member("template").member("spec");
        for list in ["containers", "initContainers"] {
            for (container, before) in pod.items_mut(list).zip(before.items(list)) {
                pod::validation::put_back(container, before, "resources");
            }
        }
    }

    // `spec` has the allowed changes reverted, so any remaining difference is forbidden. The error
    // shows the template as the client sent it.
    if !checks::is_same(spec.member("template"), before.member("template")) {
        let sent = job.member("spec");
        checks::immutable_of_type(errors, sent, before, path, ("template", "PodTemplateSpec"));
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;
    use crate::common::testing;
    use crate::common::testing::messages;

    fn job(spec: &Value) -> Value {
        let mut job = json!({"metadata": {"name": "j", "uid": "u"}, "spec": {"template": {"spec":
            {"restartPolicy": "Never", "containers": [{"name": "c", "image": "i"}]}}}});
        for (field, value) in spec.as_object().unwrap() {
            job["spec"][field] = value.clone();
        }
        testing::built_in("batch", "Job").fill_defaults(&mut job);
        testing::prepare_and_read("batch", "Job", &mut job);
        job
    }

    #[test]
    fn restart_policy_always_is_rejected() {
        let mut always = job(&json!({}));
        always["spec"]["template"]["spec"]["restartPolicy"] = "Always".into();
        assert_eq!(
            messages(|errors| validate_job(errors, &always)),
            [
                "spec.template.spec.restartPolicy: Required value: valid values: \"OnFailure\", \"Never\""
            ]
        );
        assert_eq!(messages(|errors| validate_job(errors, &job(&json!({})))), Vec::<String>::new());
    }

    #[test]
    fn a_custom_selector_requires_manual_selector() {
        let own = json!({"selector": {"matchLabels": {"a": "b"}}});
        let texts = messages(|errors| validate_job(errors, &job(&own)));
        assert!(texts[0].contains("`selector` not auto-generated"), "{texts:?}");
    }

    #[test]
    fn the_template_is_immutable_unless_suspended() {
        let old = job(&json!({}));
        let mut new = old.clone();
        new["spec"]["template"]["spec"]["nodeSelector"] = json!({"a": "b"});
        let changed = messages(|errors| validate_job_update(errors, &new, &old));
        assert!(changed[0].starts_with("spec.template: Invalid value: {"), "{changed:?}");
        let mut waiting = old;
        waiting["spec"]["suspend"] = true.into();
        assert!(messages(|errors| validate_job_update(errors, &new, &waiting)).is_empty());
    }

    #[test]
    fn indexed_completions_change_only_with_parallelism() {
        let old = job(&json!({"completionMode": "Indexed", "completions": 3, "parallelism": 3}));
        let mut new = old.clone();
        new["spec"]["completions"] = 4.into();
        assert_eq!(messages(|errors| validate_job_update(errors, &new, &old)).len(), 1);
        new["spec"]["parallelism"] = 4.into();
        assert!(messages(|errors| validate_job_update(errors, &new, &old)).is_empty());
    }
}
