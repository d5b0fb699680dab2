//! Starts a CronJob's Jobs, and deletes old ones.

use api::json::Fields;
use serde_json::{Value, json};

use crate::cluster::Index;
use crate::cluster::object::{Object, Resource, number};
use crate::reconcile::bounds::{self, CREATED_PER_SECOND, ENDED_MAX, MILLIS_PER_UNIT};
use crate::reconcile::conditions;
use crate::workloads::job;
use crate::workloads::timetable::{self, CronSchedule};
use crate::{Millis, ReconcilePass, Verb, time};

/// The annotation of a scheduled Job. A Job from `kubectl create job --from` lacks it, and does not
/// count as active.
const SCHEDULED: &str = "batch.kubernetes.io/cronjob-scheduled-timestamp";
const MINUTE: Millis = 60_000;
/// The limit on a CronJob's Jobs that are unfinished or being deleted. A large Job counts as
/// several.
pub(crate) const ACTIVE_MAX: usize = ENDED_MAX / 10;

/// Upstream: `ControllerV2.syncCronJob`.
pub(crate) fn sync(pass: &mut ReconcilePass<'_>) {
    let cron_job = pass.object;
    let jobs = pass.cluster.owned(Resource::Job, cron_job);
    let (mut ended, mut active): (Vec<_>, Vec<_>) =
        jobs.partition(|job| job::finished_condition(job).is_some());
    ended.retain(|job| !job.is_deleted);
    // A Job that is being deleted stays active, unless it was replaced.
    let listed = cron_job.status().items("active");
    let is_listed = |job: &Object| listed.iter().any(|it| it.text("uid") == job.uid());
    active.retain(|job| job.annotation(SCHEDULED).is_some() && (!job.is_deleted || is_listed(job)));
    let mut status = json!({
        "active": Value::from_iter(active.iter().map(|job| job.reference())),
        "lastScheduleTime": cron_job.status()["lastScheduleTime"],
    });
    let successes = ended.iter().map(|job| &job.status()["completionTime"]);
    let successes = successes.chain([&cron_job.status()["lastSuccessfulTime"]]);
    status.set("lastSuccessfulTime", successes.filter_map(Value::as_str).max());
    if let Some(time) = due_schedule_time(pass).filter(|time| start_job(pass, *time, &active)) {
        status.set("lastScheduleTime", time::format(time));
        if cron_job.spec().text("concurrencyPolicy") == "Replace" {
            status.set("active", json!([]));
        }
    }
    pass.plan.skips_status_on_failure = true;
    // Delete an old Job only after the status has recorded its run, or it would be started again.
    if !pass.set_status(status) {
        trim_history(pass, ended);
    }
}

/// Returns the scheduled time for which a Job should start now, if any. Of several missed times,
/// only the latest is used.
fn due_schedule_time(pass: &mut ReconcilePass<'_>) -> Option<Millis> {
    let cron_job = pass.object;
    let spec = pass.object.spec();
    if cron_job.is_deleted || spec.flag("suspend") {
        return None;
    }
    let scheduled = time::parse(&cron_job.status()["lastScheduleTime"]);
    let since = scheduled.or(time::parse(&cron_job.metadata()["creationTimestamp"]))?;
    let Some((last, next)) =
        CronSchedule::of(spec).and_then(|it| it.previous_and_next(since, pass.now))
    else {
        pass.warn("InvalidSchedule", "spec.schedule names no time that exists");
        return None;
    };
    // A Job's name contains its scheduled minute, so at most one Job can start per minute.
    let earliest = scheduled.map_or(since + 1, |time| (time / MINUTE + 1) * MINUTE);
    pass.has_reached(next.max(earliest));
    let is_late =
        spec.int("startingDeadlineSeconds").is_some_and(|it| (pass.now - last) / 1000 > it);
    (last >= earliest && !is_late).then_some(last)
}

/// Creates the Job for a scheduled time, if `concurrencyPolicy` and the limits allow it. Returns
/// whether that Job exists or is about to be created.
fn start_job(pass: &mut ReconcilePass<'_>, time: Millis, active: &[&Object]) -> bool {
    let spec = pass.object.spec();
    let name = format!("{}-{}", pass.object.name(), time / MINUTE);
    if pass.get_in_namespace(Resource::Job, &name).is_some() {
        return true;
    }

    let policy = spec.text("concurrencyPolicy");
    let template = spec.member("jobTemplate");
    if policy == "Forbid" && !active.is_empty() {
        return false;
    }

    let pods = planned_pod_units(pass, template.member("spec"));
    let pause = Millis::try_from(pods).unwrap_or(0) * MILLIS_PER_UNIT;
    if time::parse(&pass.object.status()["lastScheduleTime"]).is_some_and(|it| time < it + pause) {
        let limit =
            format!("A run is left out: a CronJob may start {CREATED_PER_SECOND} pods a second");
        pass.warn("SimulationLimit", limit);
        return false;
    }

    if policy == "Replace" {
        for job in active {
            delete(pass, job);
        }
    }
    if !may_start_job(pass) {
        return false;
    }

    let mut metadata = pass.child_metadata(&template["metadata"]["labels"]);
    metadata.set("name", name);
    metadata["annotations"] = template["metadata"]["annotations"].clone();
    metadata["annotations"][SCHEDULED] = timetable::local_time(spec, time).into();
    pass.create(Resource::Job, json!({ "metadata": metadata, "spec": template["spec"] }))
        .event("SuccessfulCreate", "Created job {name}");
    pass.was_last_write_planned
}

/// Whether the limits allow another Job. Jobs that are being deleted still count, because
/// finalizers can keep them and their pods alive.
fn may_start_job(pass: &mut ReconcilePass<'_>) -> bool {
    let jobs = pass.cluster.owned(Resource::Job, pass.object);
    let jobs: Vec<_> =
        jobs.filter(|job| job.is_deleted || job::finished_condition(job).is_none()).collect();
    let most = bounds::max_units_per_owner(pass.cluster);
    let has_room = jobs.iter().map(|job| job.units()).sum::<usize>() < ACTIVE_MAX
        && jobs.iter().map(|job| job_pod_units(pass, job)).sum::<usize>() < most;
    if !has_room {
        let limit = format!(
            "No more is created: a CronJob may have {ACTIVE_MAX} active Jobs with {most} pods"
        );
        pass.warn("SimulationLimit", limit);
    }
    has_room
}

/// Estimates the total size of a Job's current or future pods. An ordinary pod counts as 1.
fn job_pod_units(pass: &ReconcilePass<'_>, job: &Object) -> usize {
    let mut pods = pass.cluster.find(&Index::Owned(Resource::Pod, job.uid().to_owned()));
    let present = pods.len() * pods.next().map_or(0, Object::units);
    present.max(planned_pod_units(pass, job.spec()))
}

/// Estimates the total size of the pods that a Job with this spec creates if none fails.
fn planned_pod_units(pass: &ReconcilePass<'_>, spec: &Value) -> usize {
    let count = spec.int("completions").or(spec.int("parallelism")).unwrap_or(1);
    let each = bounds::units(spec.member("template"));
    usize::try_from(count)
        .unwrap_or(0)
        .saturating_mul(each)
        .min(bounds::max_units_per_owner(pass.cluster))
}

fn trim_history(pass: &mut ReconcilePass<'_>, mut ended: Vec<&Object>) {
    ended.sort_by_key(|job| std::cmp::Reverse((job.created(), job.name())));
    for (kind, limit) in
        [("Complete", "successfulJobsHistoryLimit"), ("Failed", "failedJobsHistoryLimit")]
    {
        let limit = number(pass.object.spec(), limit);
        let mut units = 0;
        let mut pods = 0;
        let jobs = ended.iter().filter(|job| conditions::is_true(job.status(), kind));
        for (newer, job) in (0..).zip(jobs) {
            if newer >= limit
                || units >= ENDED_MAX
                || pods >= bounds::max_units_per_owner(pass.cluster)
            {
                delete(pass, job);
            }
            units += job.units();
            pods += job_pod_units(pass, job);
        }
    }
}

/// Deletes a Job with its pods, which the default propagation policy would orphan. If finalizers
/// can hold the pods, the Job stays with them, so that they still count against the limits.
fn delete(pass: &mut ReconcilePass<'_>, job: &Object) {
    let is_held = job::has_held_pods(pass.cluster, job);
    let verb = if is_held { Verb::DeleteForeground } else { Verb::DeleteBackground };
    pass.delete(verb, job).event("SuccessfulDelete", "Deleted job {name}");
}
