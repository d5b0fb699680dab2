//! Runs the pods of a Job until it is complete or has failed.

mod indexes;
mod policies;
mod retries;
mod tally;

use std::collections::BTreeSet;

use api::json::Fields;
use features::Gate;
use serde_json::Value;

use self::tally::{FINALIZER, JobPodCounts, has_job_finalizer, remove_job_finalizer};
use crate::cluster::object::{Object, Resource, count, number};
use crate::reconcile::conditions;
use crate::reconcile::expected::IdentifyingFields;
use crate::workloads::owner::sort_for_deletion;
use crate::{Cluster, Millis, ReconcilePass, Verb, time};

const SUCCEEDING: &str = "SuccessCriteriaMet";
const FAILING: &str = "FailureTarget";
/// The shortest back-off while another pod is active. Pods that fail together must all be counted
/// before one is replaced, as within Kubernetes' ten seconds. `finishedAt` is rounded down, so this
/// leaves at least a second.
const BACK_OFF_BESIDE_ACTIVE_PODS: Millis = 2000;

/// Upstream: `syncJob`.
pub(crate) fn sync(pass: &mut ReconcilePass<'_>) {
    let job = pass.object;
    let spec = pass.object.spec();
    if !is_managed(job) || finished_condition(job).is_some() {
        return;
    }

    let Some(pods) = pass.claim_children(Resource::Pod, |_| true) else { return };
    let mut status = job.status().clone();
    let tally = JobPodCounts::update(job, &pods, &mut status);
    let active: Vec<_> = pods.iter().copied().filter(|pod| pod.is_active()).collect();
    let terminating = count(&pods, |pod| pod.is_deleted && !pod.has_ended);
    status.set("active", active.len());
    status.set("ready", count(&active, |pod| pod.is_ready()));
    status.set("terminating", terminating);

    // Reset `startTime` on resume, because `activeDeadlineSeconds` counts from the latest start.
    if !spec.flag("suspend")
        && !job.is_deleted
        && (!status.has("startTime") || (conditions::is_true(&status, "Suspended")))
    {
        status.set("startTime", pass.timestamp());
    }

    let verdict = success_or_failure_condition(pass, &status, &tally, &pods);
    let mut event = None;
    if !job.is_deleted && (verdict.is_none() || !spec.flag("suspend")) {
        event = suspend_or_resume(pass, &mut status);
    }
    if let Some(verdict) = &verdict {
        let is_all_counted = tally.counted.is_empty() && tally.predecessors.is_empty();
        let is_settled = is_all_counted && active.is_empty() && terminating == 0;
        event = finish(pass, &mut status, verdict, is_settled);
    }

    // Write the status before removing finalizers, so that no pod can disappear before it is
    // counted.
    if pass.set_status(status)
        && let Some((reason, message)) = event
    {
        pass.event(reason, message);
    }
    // A deleted Job can still end, but leaves its pods to the garbage collector.
    if job.is_deleted {
        return;
    }
    for pod in &tally.counted {
        remove_job_finalizer(pass, pod);
    }

    let Some(verdict) = verdict else { return reconcile_active_pods(pass, &tally, &pods, active) };
    // Under `TerminatingOrFailed`, a terminating pod has already been counted as failed.
    if verdict["type"] == SUCCEEDING && spec["podReplacementPolicy"] == "Failed" {
        for pod in
            pods.iter().filter(|pod| pod.is_deleted && !pod.has_ended && has_job_finalizer(pod))
        {
            remove_job_finalizer(pass, pod);
        }
    }

    for pod in active {
        // Pods that still run when the Job succeeds do not count as failed.
        if verdict["type"] == SUCCEEDING {
            remove_job_finalizer(pass, pod);
        }
        pass.delete_pod(pod);
    }
}

/// Returns the Job's `SuccessCriteriaMet` or `FailureTarget` condition, if either is true.
fn existing_outcome_condition(status: &Value) -> Option<&Value> {
    let kind = [SUCCEEDING, FAILING].into_iter().find(|kind| conditions::is_true(status, kind))?;
    Some(conditions::find(status, kind))
}

/// Decides whether the Job succeeds or fails. Returns the condition `SuccessCriteriaMet` or
/// `FailureTarget`, or `None` while that is undecided.
fn success_or_failure_condition(
    pass: &mut ReconcilePass<'_>,
    status: &Value,
    tally: &JobPodCounts<'_>,
    pods: &[&Object],
) -> Option<Value> {
    if let Some(verdict) = existing_outcome_condition(status) {
        return Some(verdict.clone());
    }

    let spec = pass.object.spec();
    let limit = number(spec, "backoffLimit");
    let failed_indexes = tally.failed_indexes.count();
    let success = policies::matching_success_rule(pass.object, &tally.completed)
        .map(|position| format!("Matched rules at index {position}"));
    let has_active = pods.iter().any(|pod| pod.is_active());
    // The restarts of a terminating pod count too.
    let running = pods.iter().filter(|pod| !pod.has_ended && pod.phase() != "Unknown");
    let restarts: i64 = running.map(|pod| pod.pod.restarts).sum();
    let counts_restarts = spec["template"]["spec"]["restartPolicy"] == "OnFailure";
    let deadline = time::after(&status["startTime"], spec.int("activeDeadlineSeconds"))
        .filter(|_| !spec.flag("suspend"));

    let (kind, reason, message) = if let Some(message) = &tally.fatal {
        (FAILING, "PodFailurePolicy", message.as_str())
    } else if tally.failed > limit || (counts_restarts && restarts >= limit.max(1)) {
        (FAILING, "BackoffLimitExceeded", "Job has reached the specified backoff limit")
    } else if deadline.is_some_and(|deadline| pass.has_reached(deadline)) {
        (FAILING, "DeadlineExceeded", "Job was active longer than specified deadline")
    } else if spec.int("maxFailedIndexes").is_some_and(|most| failed_indexes > most) {
        let message = "Job has exceeded the specified maximal number of failed indexes";
        (FAILING, "MaxFailedIndexesExceeded", message)
    } else if failed_indexes > 0 && failed_indexes + tally.succeeded >= number(spec, "completions")
    {
        (FAILING, "FailedIndexes", "Job has failed indexes")
    } else if let Some(message) = &success {
        (SUCCEEDING, "SuccessPolicy", message.as_str())
    } else if !has_active && tally.succeeded >= spec.int("completions").unwrap_or(1) {
        (SUCCEEDING, "CompletionsReached", "Reached expected number of succeeded pods")
    } else {
        return None;
    };

    Some(conditions::new(kind, true, reason, message))
}

/// The reason and message of a Normal event.
type OptionalEvent = Option<(&'static str, &'static str)>;

/// Adds `verdict`, a `SuccessCriteriaMet` or `FailureTarget` condition, to the status. If all pods
/// have terminated and been counted (`is_settled`), also marks the Job `Complete` or `Failed`.
fn finish(
    pass: &mut ReconcilePass<'_>,
    status: &mut Value,
    verdict: &Value,
    is_settled: bool,
) -> OptionalEvent {
    let now = pass.timestamp();
    status.set_absent("startTime", now.clone());
    set_condition(status, verdict.clone(), &now);
    if !is_settled {
        return None;
    }

    let succeeds = verdict["type"] == SUCCEEDING;
    let reason = verdict.text("reason");
    let message = verdict.text("message");
    set_condition(
        status,
        conditions::new(if succeeds { "Complete" } else { "Failed" }, true, reason, message),
        &now,
    );
    if succeeds {
        status.set("completionTime", now);
        return Some(("Completed", "Job completed"));
    }

    let known =
        ["DeadlineExceeded", "PodFailurePolicy", "MaxFailedIndexesExceeded", "FailedIndexes"];
    pass.warn(
        known.into_iter().find(|it| *it == reason).unwrap_or("BackoffLimitExceeded"),
        message,
    );
    None
}

fn suspend_or_resume(pass: &ReconcilePass<'_>, status: &mut Value) -> OptionalEvent {
    let suspends = pass.object.spec().flag("suspend");
    let now = pass.timestamp();
    if suspends && pass.cluster.features.on(Gate::MutableSchedulingDirectivesForSuspendedJobs) {
        status.take_member("startTime");
    }
    if suspends == conditions::is_true(status, "Suspended") {
        return None;
    }
    let (reason, message) =
        if suspends { ("Suspended", "Job suspended") } else { ("Resumed", "Job resumed") };
    set_condition(
        status,
        conditions::new("Suspended", suspends, &format!("Job{reason}"), message),
        &now,
    );
    Some((reason, message))
}

fn set_condition(status: &mut Value, mut condition: Value, now: &Value) {
    condition.set_absent("lastProbeTime", now.clone());
    conditions::set(status, condition, now);
}

/// Creates and deletes pods until the Job has the desired number of active pods.
/// Upstream: `manageJob`.
fn reconcile_active_pods(
    pass: &mut ReconcilePass<'_>,
    tally: &JobPodCounts<'_>,
    pods: &[&Object],
    mut active: Vec<&Object>,
) {
    let job = pass.object;
    let spec = pass.object.spec();
    let remaining = match spec.int("completions") {
        _ if spec.flag("suspend") => 0,
        Some(completions) => completions - tally.succeeded - tally.failed_indexes.count(),
        None if tally.succeeded > 0 => count(&active, |_| true),
        None => i64::MAX,
    };
    let wanted = usize::try_from(remaining.min(number(spec, "parallelism"))).unwrap_or(0);

    sort_for_deletion(&mut active);
    let ended = tally.ended_indexes();
    let mut taken = BTreeSet::new();
    let mut kept = 0;
    for pod in active.iter().rev() {
        let is_needed = !indexes::is_indexed_job(job)
            || indexes::of(job, pod)
                .is_some_and(|index| !ended.contains(index) && taken.insert(index));
        if is_needed && kept < wanted {
            kept += 1;
            // An adopted pod has no finalizer yet.
            if !has_job_finalizer(pod) {
                pass.update(pod, |pod| pod["metadata"].push_item("finalizers", FINALIZER.into()));
            }
        } else {
            // Remove the finalizer first, so that the deleted pod does not count as failed.
            remove_job_finalizer(pass, pod);
            pass.delete_pod(pod);
        }
    }

    for pod in pods
        .iter()
        .filter(|pod| pod.is_deleted && !pod.has_ended && spec["podReplacementPolicy"] == "Failed")
    {
        kept += 1;
        taken.extend(indexes::of(job, pod));
    }

    if kept < wanted {
        let free = ended.missing().filter(|index| !taken.contains(index));
        create_pods(pass, tally, pods, free.take(wanted - kept));
    }
}

/// Creates a pod for each completion index in `free`, unless the Job or that index is still backing
/// off after a failure. For a Job that is not Indexed, only the number of items in `free` matters.
fn create_pods(
    pass: &mut ReconcilePass<'_>,
    tally: &JobPodCounts<'_>,
    pods: &[&Object],
    free: impl Iterator<Item = i64>,
) {
    let job = pass.object;
    let spec = pass.object.spec();
    let has_active = pods.iter().any(|pod| pod.is_active());
    let shortest_back_off = if has_active { BACK_OFF_BESIDE_ACTIVE_PODS } else { 0 };
    if !retries::has_backoff_limit_per_index(job) && is_backing_off(pass, pods, shortest_back_off) {
        return;
    }

    // Kubernetes keeps a Job's ended pods, and tests read them. Delete them only if the Job's pods
    // would exceed the limit.
    let successes = spec.int("completions").unwrap_or(number(spec, "parallelism"));
    // Also count the pods directly: `tally.failed` omits the failures that `podFailurePolicy`
    // ignores.
    let failures = tally.failed.max(count(pods, |pod| pod.phase() == "Failed"));
    if !pass.has_room_for(successes + failures, pods) {
        pass.delete_excess_ended_pods(pods);
    }

    for index in free {
        let predecessor = tally.predecessors.get(&index).copied();
        if predecessor.is_some_and(|pod| retries::is_backing_off(pass, pod, shortest_back_off)) {
            continue;
        }
        if !pass.may_create(Resource::Pod) {
            break;
        }

        let mut pod = pass.new_pod(spec.member("template"));
        pod["metadata"].push_item("finalizers", FINALIZER.into());
        if indexes::is_indexed_job(job) {
            indexes::assign(&mut pod, job, index);
        }
        if retries::has_backoff_limit_per_index(job) {
            retries::annotate(&mut pod, job, predecessor);
        }
        pass.create_pod(pod);
    }
}

/// Returns the pod fields that the Job controller needs to track a pod. Admission must not change
/// them.
pub(crate) fn identifying_fields(pod: &Value) -> IdentifyingFields {
    let metadata = pod.member("metadata");
    vec![
        ("finalizer", metadata.items("finalizers").iter().any(|it| it == FINALIZER).into()),
        ("completion index", metadata["annotations"][indexes::KEY].clone()),
        ("failure count", metadata["annotations"][retries::COUNTED].clone()),
    ]
}

/// Whether the Job must wait with its next pod. The back-off grows with the failures since the last
/// success.
fn is_backing_off(pass: &mut ReconcilePass<'_>, pods: &[&Object], shortest: Millis) -> bool {
    let job = pass.object;
    let ends = |phase: &'static str| {
        pods.iter()
            .filter(move |pod| pod.phase() == phase && !indexes::is_invalid(job, pod))
            .filter_map(|pod| pod.pod.finished)
    };
    let Some(last_failure) = ends("Failed").max() else { return false };
    let last_success = ends("Succeeded").max();
    let failures = count(ends("Failed"), |end| Some(end) > last_success);
    !pass.has_waited(last_failure, time::backoff(failures).max(shortest))
}

/// Whether a finalizer other than the Job's own can hold up the deletion of one of its pods.
pub(crate) fn has_held_pods(cluster: &Cluster, job: &Object) -> bool {
    let mut pods = cluster.owned(Resource::Pod, job);
    pods.any(|pod| pod.summary.finalizers.iter().any(|finalizer| finalizer != FINALIZER))
}

/// Whether a pod still has the job-tracking finalizer, although its Job is gone, deleted or
/// finished.
pub(crate) fn is_orphan(cluster: &Cluster, pod: &Object) -> bool {
    let is_awaited =
        |job: &Object| !is_managed(job) || (!job.is_deleted && finished_condition(job).is_none());
    has_job_finalizer(pod) && !cluster.controller_of(pod).is_some_and(is_awaited)
}

/// Removes the job-tracking finalizer from a pod that no Job will count.
/// Upstream: `syncOrphanPod`.
pub(crate) fn remove_orphan_finalizer(pass: &mut ReconcilePass<'_>) {
    remove_job_finalizer(pass, pass.object);
}

/// The TTL controller deletes a Job only once it is at least this old. Simulated pods can finish
/// instantly, and Helm hangs if a hook Job is deleted before Helm has started to watch it.
const LIFETIME_SECONDS_MIN: i64 = 5;

/// Deletes a Job `ttlSecondsAfterFinished` after its end.
/// Upstream: `ttlafterfinished.Controller.processJob`.
pub(crate) fn expire(pass: &mut ReconcilePass<'_>) {
    let job = pass.object;
    let ttl = job.spec().int("ttlSecondsAfterFinished");
    let expiry =
        finished_condition(job).and_then(|end| time::after(&end["lastTransitionTime"], ttl));
    let created = time::parse(&job.metadata()["creationTimestamp"]);
    if !job.is_deleted
        && expiry.is_some_and(|expiry| pass.has_reached(expiry))
        && created.is_none_or(|since| pass.has_waited(since, LIFETIME_SECONDS_MIN * 1000))
    {
        pass.delete(Verb::DeleteForeground, job);
    }
}

/// Whether `spec.managedBy` leaves this Job to the built-in Job controller.
fn is_managed(job: &Object) -> bool {
    matches!(job.spec().text("managedBy"), "" | "kubernetes.io/job-controller")
}

/// Returns the Job's `Complete` or `Failed` condition, if it has finished.
pub(crate) fn finished_condition(job: &Object) -> Option<&Value> {
    ["Complete", "Failed"]
        .into_iter()
        .map(|kind| conditions::find(job.status(), kind))
        .find(|condition| condition["status"] == "True")
}
