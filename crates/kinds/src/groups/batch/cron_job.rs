//! Defaults, validation, warnings and Table columns of CronJobs.

use api::json::Fields;
use api::time::Timestamp;
use serde_json::Value;
use validation::field::{Detail, Error, Path, Shown};

use super::job::defaults::default_failure_policy;
use super::job::validation::validate_spec;
use super::job::warnings::job_spec_warnings;
use super::schedule;
use crate::common::Errors;
use crate::common::cells::{CONTAINERS, IMAGES, NONE, SELECTOR, age_of, containers};
use crate::common::fields::{count, name, optional_or, present, since, text};
use crate::common::objects::empty;
use crate::common::{checks, selector_cell};
use crate::groups::core::pod::defaults::pod_spec;
use crate::groups::core::pod::workload::{POD_NAMES, is_changed};
use crate::kind::{Column, Kind, SPEC, Table, Warnings};

pub(crate) const KINDS: &[Kind] = &[Kind::new("batch", "CronJob", "cronjobs")
    .table(&CRON_JOB)
    .warnings(cron_job_warnings)
    .rules(validate_cron_job_create)
    .update_rules(validate_cron_job_update)
    .fill_defaults(default_cron_job)
    .status(empty)
    .generation(SPEC)
    .lenient_generate_name()
    .status_rules_as_update()];

/// Upstream: `SetDefaults_CronJob`.
fn default_cron_job(cron_job: &mut Value) {
    let Some(spec) = cron_job.present_mut("spec") else { return };
    spec.set_default("concurrencyPolicy", "Allow");
    spec.set_default("suspend", false);
    spec.set_default("successfulJobsHistoryLimit", 3);
    spec.set_default("failedJobsHistoryLimit", 1);
    if let Some(job) = spec.present_mut("jobTemplate")
        && let Some(job) = job.present_mut("spec")
    {
        default_failure_policy(job);
        if let Some(template) = job.present_mut("template") {
            pod_spec::fill_template(template);
        }
    }
}

/// Job names are limited to 63 characters, and the controller appends 11 to the CronJob's name.
const CRON_JOB_NAME_CHARACTERS_MAX: usize = 52;

/// Upstream: `ValidateCronJobCreate`.
fn validate_cron_job_create(errors: &mut Errors, object: &Value) {
    validate_cron_job(errors, object);
    let name = object.member("metadata").text("name");
    if name.len() > CRON_JOB_NAME_CHARACTERS_MAX {
        let path = Path::new("metadata").child("name");
        let detail = format!("must be no more than {CRON_JOB_NAME_CHARACTERS_MAX} characters");
        errors.push(Error::invalid(&path, name, detail));
    }
}

/// Upstream: `ValidateCronJobUpdate`.
fn validate_cron_job_update(errors: &mut Errors, object: &Value, _: &Value) {
    validate_cron_job(errors, object);
}

fn validate_cron_job(errors: &mut Errors, object: &Value) {
    let spec = object.member("spec");
    let path = Path::new("spec");
    if !spec.is_blank("schedule") {
        validate_schedule(errors, spec.text("schedule"), &path.child("schedule"));
    }

    validate_time_zone(errors, spec, &path.child("timeZone"));
    let policies = ["Allow", "Forbid", "Replace"];
    checks::one_of(errors, spec, &path, "concurrencyPolicy", &policies);
    let job = spec.member("jobTemplate").member("spec");
    let job_path = path.child("jobTemplate").child("spec");
    validate_spec(errors, job, &job_path);
    if job.flag("manualSelector") {
        let path = job_path.child("manualSelector");
        errors.push(Error::not_supported(&path, true, &["nil", "false"]));
    }
    if job.has("selector") {
        let detail = "`selector` will be auto-generated";
        let shown = Shown::json(job.member("selector"));
        errors.push(Error::invalid(&job_path.child("selector"), shown, detail));
    }
    // A missing schedule is reported last, because kube-apiserver checks it with a validation tag,
    // and tags run last.
    checks::required(errors, spec, &path, "schedule");
}

fn validate_schedule(errors: &mut Errors, schedule: &str, path: &Path) {
    if let Err(text) = schedule::check(schedule) {
        let rule = "must be five cron fields, a macro such as @daily, or @every with h, m or s";
        errors.push(Error::invalid(path, schedule, Detail::with_rule(text, rule)));
    }
    if schedule.contains("TZ") {
        let detail = "cannot use TZ or CRON_TZ in schedule, use timeZone field instead";
        errors.push(Error::invalid(path, schedule, detail));
    }
}

fn validate_time_zone(errors: &mut Errors, spec: &Value, path: &Path) {
    if !spec.has("timeZone") {
        return;
    }
    let zone = spec.text("timeZone");
    // jiff looks up time zones case-insensitively, but Go requires the exact name.
    let is_known = jiff::tz::TimeZone::get(zone).is_ok_and(|found| found.iana_name() == Some(zone));
    let detail = if zone.is_empty() {
        "timeZone must be nil or non-empty string".to_owned()
    } else if zone.eq_ignore_ascii_case("Local") {
        "timeZone must be an explicit time zone as defined in \
         https://www.iana.org/time-zones"
            .to_owned()
    } else if !is_known {
        format!("unknown time zone {zone}")
    } else {
        return;
    };
    errors.push(Error::invalid(path, zone, detail));
}

fn cron_job_warnings(object: &Value, old: Option<&Value>, warnings: &mut Warnings) {
    if old.is_none() {
        warnings.name(object, POD_NAMES);
    }
    let spec = object.member("spec");
    if is_changed(object, old) {
        let path = Path::new("spec").child("jobTemplate").child("spec");
        job_spec_warnings(spec.member("jobTemplate").member("spec"), &path, warnings);
    }
    if old.is_some() && spec.text("schedule").contains("TZ") {
        warnings.say(
            "cannot use TZ or CRON_TZ in spec.spec.schedule, use timeZone instead, see \
             https://kubernetes.io/docs/concepts/workloads/controllers/cron-jobs/ for more details",
        );
    }
}

static CRON_JOB: Table = Table::new(
    &[
        Column::NAME,
        Column::text("Schedule", "When the CronJob starts Jobs, in the notation of cron."),
        Column::text("Timezone", "The time zone in which the schedule is meant."),
        Column::text("Suspend", "Whether the CronJob starts no further Jobs for now.")
            .of_type("boolean"),
        Column::text("Active", "How many Jobs of the CronJob are running at this moment.")
            .of_type("integer"),
        Column::text("Last Schedule", "The time since the CronJob last started a Job."),
        Column::AGE,
        CONTAINERS.wide(),
        IMAGES.wide(),
        SELECTOR,
    ],
    cron_job,
);

fn cron_job(object: &Value, now: Timestamp) -> Vec<Value> {
    let [names, images] = containers(object, "/spec/jobTemplate/spec/template/spec");
    vec![
        name(object),
        text(object, "/spec/schedule"),
        optional_or(object, "/spec/timeZone", NONE),
        suspend(object).into(),
        count(object, "/status/active").into(),
        last_schedule(object, now).into(),
        age_of(object, now),
        names,
        images,
        selector_cell::cell(object.pointer("/spec/jobTemplate/spec/selector")),
    ]
}

/// The cell is a string, although the column's type is `boolean`.
fn suspend(cron_job: &Value) -> &'static str {
    match cron_job.pointer("/spec/suspend").and_then(Value::as_bool) {
        Some(true) => "True",
        Some(false) => "False",
        None => "<unset>",
    }
}

fn last_schedule(cron_job: &Value, now: Timestamp) -> String {
    match present(cron_job, "/status/lastScheduleTime") {
        Some(_) => since(cron_job, "/status/lastScheduleTime", now),
        None => NONE.to_owned(),
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;
    use crate::common::testing::{cells, some_cells};

    #[test]
    fn cron_jobs_show_when_they_last_started_a_job() {
        let object = json!({
            "metadata": {"name": "c"},
            "spec": {
                "schedule": "0 * * * *", "timeZone": "Europe/Berlin", "suspend": true,
                "jobTemplate": {"spec": {
                    "selector": {"matchLabels": {"a": "b"}},
                    "template": {"spec": {"containers": [{"name": "c", "image": "i"}]}},
                }},
            },
            "status": {"active": [{}, {}], "lastScheduleTime": "2026-11-30T11:00:00Z"},
        });

        assert_eq!(
            cells(&CRON_JOB, &object),
            json!([
                "c",
                "0 * * * *",
                "Europe/Berlin",
                "True",
                2,
                "60m",
                "<unknown>",
                "c",
                "i",
                "a=b"
            ])
        );
        assert_eq!(
            some_cells(&CRON_JOB, &json!({}), &["Timezone", "Suspend", "Active", "Last Schedule"]),
            json!(["<none>", "<unset>", 0, "<none>"])
        );
    }
}
