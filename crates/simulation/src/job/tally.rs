//! Counts each ended pod exactly once, whenever it is deleted or the server stops.
//!
//! A pod is listed in `uncountedTerminatedPods`, then loses its finalizer, and then moves to the
//! counter. kube-controller-manager does the same, so either can take over from the other.

use std::collections::BTreeSet;

use api::json::Fields;
use serde_json::Value;

use super::indexes::{self, Indexes};
use crate::Pass;
use crate::object::{Object, count, number};

pub(super) const FINALIZER: &str = "batch.kubernetes.io/job-tracking";
const UNCOUNTED: &str = "uncountedTerminatedPods";

pub(super) struct Tally<'a> {
    pub(super) succeeded: i64,
    pub(super) failed: i64,
    pub(super) completed: Indexes,
    /// The pods that are in the status and still have their finalizer.
    pub(super) counted: Vec<&'a Object>,
}

impl<'a> Tally<'a> {
    /// Upstream: `trackJobStatusAndRemoveFinalizers`.
    pub(super) fn update(job: &Object, pods: &[&'a Object], status: &mut Value) -> Self {
        let fails_when_deleted = job.spec()["podReplacementPolicy"] != "Failed";
        let has_outcome = |pod: &&Object| {
            (pod.has_ended || (pod.is_deleted && fails_when_deleted)) && is_tracked(pod)
        };
        let counted: Vec<_> = pods.iter().copied().filter(has_outcome).collect();
        let known_failures: BTreeSet<_> = status[UNCOUNTED].texts("failed").into_iter().collect();
        let (successes, failures): (Vec<&Object>, Vec<_>) = counted
            .iter()
            .partition(|pod| pod.phase() == "Succeeded" && !known_failures.contains(pod.uid()));
        let failed = advance(status, "failed", &failures);
        if !indexes::are_used(job) {
            return Self {
                succeeded: advance(status, "succeeded", &successes),
                failed,
                completed: Indexes::default(),
                counted,
            };
        }
        let completed = Indexes::new(
            status.text("completedIndexes"),
            successes.iter().filter_map(|pod| indexes::of(job, pod)),
            number(job.spec(), "completions"),
        );
        status.set("completedIndexes", (completed.count() > 0).then(|| completed.format()));
        status.set("succeeded", completed.count());
        Self { succeeded: number(status, "succeeded"), failed, completed, counted }
    }
}

/// Lists `pods` as uncounted, counts those that were listed before, and returns the total.
fn advance(status: &mut Value, outcome: &str, pods: &[&Object]) -> i64 {
    let uids: BTreeSet<_> = pods.iter().map(|pod| pod.uid()).collect();
    let counted = number(status, outcome)
        + count(status[UNCOUNTED].texts(outcome), |uid| !uids.contains(&*uid));
    status.set(outcome, counted);
    status.ensure(UNCOUNTED).set(outcome, Value::from_iter(uids));
    counted + count(pods, |_| true)
}

pub(super) fn is_tracked(pod: &Object) -> bool {
    pod.summary.finalizers.iter().any(|finalizer| finalizer == FINALIZER)
}

pub(super) fn untrack(pass: &mut Pass<'_>, pod: &Object) {
    let others = pod.summary.finalizers.iter().filter(|finalizer| *finalizer != FINALIZER).cloned();
    pass.update(pod, |pod| pod["metadata"].set("finalizers", Value::from_iter(others)));
}
