//! Status validation of Jobs: consistent conditions, times and counters, and legal transitions.

use std::collections::BTreeSet;

use api::json::Fields;
use serde_json::Value;
use validation::field::{Detail, Error, Path, Shown};

use super::indexes;
use crate::common::Errors;
use crate::common::checks;

/// Validates a Job's status update. Inconsistencies that the old status already had are allowed.
/// Upstream: `ValidateJobUpdateStatus`.
pub(super) fn validate_job_status_update(errors: &mut Errors, job: &Value, old: &Value) {
    let status = JobStatus::of(job);
    let before = JobStatus::of(old);
    let counts = ["active", "succeeded", "failed", "ready", "terminating"];
    checks::not_negative(errors, status.value, &Path::new("status"), &counts);
    let tolerated: BTreeSet<_> = before.contradictions().map(|error| error.to_string()).collect();
    errors.extend(status.contradictions().filter(|error| !tolerated.contains(&error.to_string())));
    status.validate_transition(errors, before);
    validate_uncounted(errors, status.value.member("uncountedTerminatedPods"));
    indexes::validate(errors, job, old);
}

fn validate_uncounted(errors: &mut Errors, pods: &Value) {
    let mut seen = BTreeSet::new();
    for list in ["succeeded", "failed"] {
        for (index, uid) in checks::strings(pods, list) {
            let path =
                Path::new("status").child("uncountedTerminatedPods").child(list).index(index);
            if uid.is_empty() {
                errors.push(Error::invalid(&path, uid, "must not be empty"));
            } else if !seen.insert(uid) {
                errors.push(Error::duplicate(&path, uid));
            }
        }
    }
}

#[derive(Clone, Copy)]
struct JobStatus<'a> {
    value: &'a Value,
    spec: &'a Value,
}

impl<'a> JobStatus<'a> {
    fn of(job: &'a Value) -> Self {
        Self { value: job.member("status"), spec: job.member("spec") }
    }

    fn is(self, condition: &str) -> bool {
        let mut all = self.value.items("conditions").iter();
        all.any(|each| each.text("type") == condition && each.text("status") == "True")
    }

    fn count(self, field: &str) -> i64 {
        self.value.int(field).unwrap_or(0)
    }

    fn contradictions(self) -> impl Iterator<Item = Error> {
        let [complete, failed, failing, succeeding] =
            ["Complete", "Failed", "FailureTarget", "SuccessCriteriaMet"].map(|name| self.is(name));
        let finished = complete || failed;
        // Timestamps are already normalized to UTC, so they can be compared as strings.
        let [start, end] = ["startTime", "completionTime"].map(|name| self.value[name].as_str());
        let never_starts = self.spec.flag("suspend") && self.spec.int("completions") == Some(0);
        let uncounted = self.value.member("uncountedTerminatedPods");

        let rules = [
            (
                finished && !(uncounted.is_blank("succeeded") && uncounted.is_blank("failed")),
                "uncountedTerminatedPods",
                "must be empty for finished job",
            ),
            (
                succeeding && failed,
                "conditions",
                "cannot set SuccessCriteriaMet=True and Failed=true conditions",
            ),
            (
                succeeding && failing,
                "conditions",
                "cannot set SuccessCriteriaMet=True and FailureTarget=true conditions",
            ),
            (
                complete && !succeeding && self.spec.has("successPolicy"),
                "conditions",
                "cannot set Complete=True for Job with SuccessPolicy unless SuccessCriteriaMet=True",
            ),
            (
                complete && failed,
                "conditions",
                "cannot set Complete=True and Failed=true conditions",
            ),
            (
                complete && failing,
                "conditions",
                "cannot set Complete=True and FailureTarget=true conditions",
            ),
            (
                end.is_some() && !complete,
                "completionTime",
                "cannot set completionTime when there is no Complete=True condition",
            ),
            (
                end.is_none() && complete,
                "completionTime",
                "completionTime is required for Complete jobs",
            ),
            (
                end.is_some() && end < start,
                "completionTime",
                "must be equal to or after `startTime`",
            ),
            (
                failed && !failing,
                "conditions",
                "cannot set Failed=True condition without the FailureTarget=true condition",
            ),
            (
                complete && !succeeding,
                "conditions",
                "cannot set Complete=True condition without the SuccessCriteriaMet=true condition",
            ),
            (
                finished && self.count("active") > 0,
                "active",
                "active>0 is invalid for finished job",
            ),
            (
                finished && start.is_none() && !never_starts,
                "startTime",
                "startTime is required for finished job",
            ),
            (
                finished && self.count("terminating") > 0,
                "terminating",
                "terminating>0 is invalid for finished job",
            ),
            (
                self.value.int("ready") > Some(self.count("active")),
                "ready",
                "cannot set more ready pods than active",
            ),
        ];

        let broken = rules.into_iter().filter(|(is_broken, ..)| *is_broken);
        broken.map(move |(_, field, detail)| self.error(field, detail))
    }

    fn validate_transition(self, errors: &mut Errors, before: Self) {
        for condition in ["Failed", "Complete", "FailureTarget"] {
            if before.is(condition) && !self.is(condition) {
                let detail = format!("cannot disable the terminal {condition}=True condition");
                errors.push(self.error("conditions", detail));
            }
        }
        if before.is("SuccessCriteriaMet") && !self.is("SuccessCriteriaMet") {
            errors.push(
                self.error("conditions", "cannot disable the SuccessCriteriaMet=True condition"),
            );
        }

        let is_resumed = before.is("Suspended")
            && self
                .value
                .items("conditions")
                .iter()
                .any(|each| each["type"] == "Suspended" && each["status"] == "False");
        let start_time_changed = before.value.has("startTime")
            && before.value.member("startTime") != self.value.member("startTime");
        if start_time_changed && !is_resumed && !self.spec.flag("suspend") {
            let detail = "startTime cannot be removed for unsuspended job";
            errors.push(Error::required(&Path::new("status").child("startTime"), detail));
        }

        // Scaling down an elastic Indexed Job removes indexes, so `succeeded` may decrease.
        let is_elastic = self.spec.text("completionMode") == "Indexed"
            && self.spec.int("completions") == self.spec.int("parallelism");
        for (field, may_decrease) in [("failed", false), ("succeeded", is_elastic)] {
            if self.count(field) < before.count(field) && !may_decrease {
                let detail = format!("cannot decrease the {field} counter");
                errors.push(Error::invalid(
                    &Path::new("status").child(field),
                    self.count(field),
                    detail,
                ));
            }
        }

        if before.value.has("completionTime") && self.value.has("completionTime") {
            checks::immutable(
                errors,
                self.value,
                before.value,
                &Path::new("status"),
                "completionTime",
            );
        }
    }

    fn error(self, field: &str, detail: impl Into<Detail>) -> Error {
        let path = Path::new("status").child(field);
        match (field, self.value.member(field)) {
            ("conditions", _) => Error::invalid(&path, Shown::omitted(), detail),
            (_, Value::Null) => Error::required(&path, detail),
            (_, value) => {
                // The type has the same fields in every release.
                let shown =
                    checks::shown_as(features::Release::LATEST, "UncountedTerminatedPods", value);
                Error::invalid(&path, shown, detail)
            }
        }
    }
}
