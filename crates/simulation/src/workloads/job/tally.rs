//! Counts each succeeded or failed pod of a Job exactly once, even if the pod is deleted or the
//! server restarts midway.
//!
//! This takes three steps: add the pod to `uncountedTerminatedPods`, remove its finalizer, and move
//! it from that list to `status.succeeded` or `status.failed`. A succeeded pod of an Indexed Job is
//! recorded in `completedIndexes` instead of that list. kube-controller-manager uses the same
//! steps, so either can take over from the other.

use std::collections::{BTreeMap, BTreeSet};

use api::json::Fields;
use serde_json::Value;

use super::indexes::{self, CompletionIndexes};
use super::policies::{self, PodFailureAction};
use super::{FAILING, existing_outcome_condition, retries};
use crate::ReconcilePass;
use crate::cluster::object::{Object, count, number};
use crate::reconcile::conditions;

pub(super) const FINALIZER: &str = "batch.kubernetes.io/job-tracking";
const UNCOUNTED: &str = "uncountedTerminatedPods";

#[derive(Default)]
pub(super) struct JobPodCounts<'a> {
    pub(super) succeeded: i64,
    pub(super) failed: i64,
    pub(super) completed: CompletionIndexes,
    pub(super) failed_indexes: CompletionIndexes,
    /// The message of a `FailJob` rule that a pod has matched.
    pub(super) fatal: Option<String>,
    /// The pods whose outcome is recorded in the Job's status or is ignored, so their finalizer can
    /// be removed.
    pub(super) counted: Vec<&'a Object>,
    /// The latest failed pod of each completion index that awaits a retry. These pods [keep their
    /// finalizer](super::retries), and are not counted in the status yet.
    pub(super) predecessors: BTreeMap<i64, &'a Object>,
}

impl<'a> JobPodCounts<'a> {
    /// Counts the newly ended pods, and records them in the Job's `status`.
    /// Upstream: `trackJobStatusAndRemoveFinalizers`.
    pub(super) fn update(job: &Object, pods: &[&'a Object], status: &mut Value) -> Self {
        let fails_when_deleted =
            job.spec()["podReplacementPolicy"] != "Failed" || conditions::is_true(status, FAILING);
        let has_outcome = |pod: &&Object| {
            // A pod that is deleted together with its Job has not failed.
            (pod.has_ended || (pod.is_deleted && fails_when_deleted))
                && has_job_finalizer(pod)
                && !(pod.is_deleted && job.is_deleted)
        };
        let listed: BTreeSet<_> = status[UNCOUNTED].texts("failed").into_iter().collect();
        let (successes, failures): (Vec<&Object>, Vec<_>) = pods
            .iter()
            .copied()
            .filter(has_outcome)
            .partition(|pod| pod.phase() == "Succeeded" && !listed.contains(pod.uid()));
        let mut tally = Self::default();
        tally.count_successes(job, successes, status);
        if retries::has_backoff_limit_per_index(job)
            && !job.is_deleted
            && existing_outcome_condition(status).is_none()
        {
            tally.record_failed_indexes(job, &failures, status);
            let unlisted = failures.iter().copied().filter(|pod| !listed.contains(pod.uid()));
            tally.find_pods_awaiting_retry(job, unlisted.collect(), pods);
        }
        tally.count_failures(job, failures, status);
        tally
    }

    /// The completion indexes that have succeeded or have failed for good.
    pub(super) fn ended_indexes(&self) -> CompletionIndexes {
        self.completed.union(&self.failed_indexes)
    }

    fn count_successes(&mut self, job: &Object, pods: Vec<&'a Object>, status: &mut Value) {
        if indexes::is_indexed_job(job) {
            let end = number(job.spec(), "completions");
            let failed =
                CompletionIndexes::new(status.text("failedIndexes"), std::iter::empty(), end);
            let new = pods.iter().filter_map(|pod| indexes::of(job, pod));
            let new = new.filter(|index| !failed.contains(*index));
            self.completed = CompletionIndexes::new(status.text("completedIndexes"), new, end);
            self.succeeded = self.completed.count();
            status.set("completedIndexes", (self.succeeded > 0).then(|| self.completed.format()));
            status.set("succeeded", self.succeeded);
        } else {
            self.succeeded = update_pod_counter(status, "succeeded", &pods);
        }
        self.counted.extend(pods);
    }

    /// Adds the completion indexes that will not be retried to `status.failedIndexes`.
    fn record_failed_indexes(&mut self, job: &Object, failures: &[&Object], status: &mut Value) {
        let last = failures.iter().filter(|pod| retries::is_last_attempt(job, pod));
        let new = last.filter_map(|pod| indexes::of(job, pod));
        let new = new.filter(|index| !self.completed.contains(*index));
        self.failed_indexes = CompletionIndexes::new(
            status.text("failedIndexes"),
            new,
            number(job.spec(), "completions"),
        );
        status.set("failedIndexes", self.failed_indexes.format());
    }

    fn find_pods_awaiting_retry(
        &mut self,
        job: &Object,
        mut failures: Vec<&'a Object>,
        all: &[&Object],
    ) {
        let active = all.iter().filter(|pod| pod.is_active());
        let running: BTreeSet<_> = active.filter_map(|pod| indexes::of(job, pod)).collect();
        let ended = self.ended_indexes();
        // Sort by attempt, so that the map ends up with the latest pod of each index.
        failures.sort_by_key(|pod| retries::earlier_failures(pod));
        let indexed = failures.into_iter().filter_map(|pod| Some((indexes::of(job, pod)?, pod)));
        self.predecessors.extend(
            indexed.filter(|(index, _)| !running.contains(index) && !ended.contains(*index)),
        );
    }

    fn count_failures(&mut self, job: &Object, pods: Vec<&'a Object>, status: &mut Value) {
        let kept: BTreeSet<_> = self.predecessors.values().map(|&pod| pod.uid()).collect();
        let is_failing = conditions::is_true(status, FAILING);
        let mut listed = Vec::new();
        for pod in pods {
            let action = policies::on_failure(job, pod);
            // A pod that was deleted because its Job is failing counts as failed, even if a rule
            // ignores its exit code.
            let is_stopped = is_failing && pod.is_deleted && !pod.pod.is_disrupted;
            let counts = (action != PodFailureAction::Ignore || is_stopped)
                && !indexes::is_invalid(job, pod);
            if let PodFailureAction::FailJob(message) = action {
                self.fatal.get_or_insert(message);
            }
            if kept.contains(pod.uid()) {
                self.failed += i64::from(counts);
            } else {
                self.counted.push(pod);
                listed.extend(counts.then_some(pod));
            }
        }
        self.failed += update_pod_counter(status, "failed", &listed);
    }
}

/// Puts `pods` in `uncountedTerminatedPods`, and adds the pods that drop out of that list to the
/// counter `outcome`. Returns the sum of counted and uncounted pods.
fn update_pod_counter(status: &mut Value, outcome: &str, pods: &[&Object]) -> i64 {
    let uids: BTreeSet<_> = pods.iter().map(|pod| pod.uid()).collect();
    let counted = number(status, outcome)
        + count(status[UNCOUNTED].texts(outcome), |uid| !uids.contains(&*uid));
    status.set(outcome, counted);
    status.ensure(UNCOUNTED).set(outcome, Value::from_iter(uids));
    counted + count(pods, |_| true)
}

pub(super) fn has_job_finalizer(pod: &Object) -> bool {
    pod.summary.finalizers.iter().any(|finalizer| finalizer == FINALIZER)
}

pub(super) fn remove_job_finalizer(pass: &mut ReconcilePass<'_>, pod: &Object) {
    let others = pod.summary.finalizers.iter().filter(|finalizer| *finalizer != FINALIZER).cloned();
    pass.update(pod, |pod| pod["metadata"].set("finalizers", Value::from_iter(others)));
}
