//! The scheduler's queue. It decides the order in which pending pods are retried, and how often
//! their `Unschedulable` message is updated.

use std::cmp::Reverse;
use std::collections::BTreeMap;

use api::json::Fields;

use crate::cluster::{Cluster, Index};
use crate::hashing::hash;
use crate::reconcile::event::FAILED_SCHEDULING;
use crate::reconcile::{conditions, generation};
use crate::scheduler::claims::usable_claims;
use crate::scheduler::repulsion::AntiAffinityFilter;
use crate::scheduler::verdicts::RequirementHashes;
use crate::{Event, Id, Millis, ReconcilePass, scheduler, time};

/// kube-scheduler's shortest and longest back-off.
const BACKOFF_MIN: Millis = 1000;
const BACKOFF_MAX: Millis = 10_000;
/// A pod's back-off is at least this value times the number of unscheduled pods, up to `WAIT_MAX`.
/// This limits the total rate of status writes.
const BACKOFF_PER_POD: Millis = 50;
/// The upper limit on the back-off. kube-scheduler also retries every pending pod after this time.
const WAIT_MAX: Millis = 300_000;

/// One scheduling attempt for each unscheduled pod, in order of priority and then of age.
#[derive(Debug, Default)]
pub struct Round {
    /// The remaining pods, in reverse order.
    pods: Vec<Id>,
    /// Caches this round's failures: maps the hash of a pod's requirements to the hash of its
    /// failure message. If scheduling another pod satisfies those requirements, that pod's binding
    /// triggers a new round.
    unmet: BTreeMap<u64, u64>,
}

/// The result of trying to find a node for one pod.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Offer {
    /// A node is reserved for the pod, and the scheduler must now run to bind the pod.
    Taken,
    /// No node fits, and the pod's `PodScheduled` condition does not show the current reason yet.
    Unreported,
    /// The pod needs no write: its condition is up to date, or it no longer needs a node.
    Unchanged,
}

impl Round {
    /// Starts a scheduling round over the pods that currently need a node.
    #[must_use]
    pub fn new(cluster: &Cluster) -> Self {
        let mut pods: Vec<_> =
            cluster.unscheduled().filter(|pod| scheduler::needs_node(cluster, pod)).collect();
        pods.sort_unstable_by_key(|&it| (it.pod.priority, Reverse((it.created(), it.arrival))));
        Self { pods: pods.into_iter().map(|pod| pod.id.clone()).collect(), unmet: BTreeMap::new() }
    }

    /// Whether every pod of this round has been tried.
    #[must_use]
    pub fn is_over(&self) -> bool {
        self.pods.is_empty()
    }

    /// Removes and returns the next pod to try.
    pub fn next_pod(&mut self) -> Option<Id> {
        self.pods.pop()
    }

    /// Tries to find a feasible node for the pod, and reserves it.
    pub fn offer(&mut self, cluster: &mut Cluster, id: &Id) -> Offer {
        cluster.drop_oldest_parsed_json();

        // Do not check the PodGroup again. It had enough pods when the round began, but its first
        // pods may have ended since.
        let Some(pod) =
            cluster.object(id).filter(|pod| scheduler::needs_node_ignoring_group(cluster, pod))
        else {
            return Offer::Unchanged;
        };
        if !cluster.node_name(pod).is_empty() {
            return Offer::Taken;
        }

        let needs = pod
            .pod
            .claims
            .is_empty()
            .then(|| RequirementHashes::of(pod).all(&AntiAffinityFilter::new(cluster, pod)));
        let message = match needs.and_then(|needs| self.unmet.get(&needs)) {
            Some(message) => *message,
            None => match scheduler::find_node_and_claims(cluster, pod) {
                Ok((node, _)) => {
                    let room = Index::Running(node.name().to_owned());
                    cluster.reserve_key(id, &room);
                    return Offer::Taken;
                }
                Err(message) => hash(message),
            },
        };
        self.unmet.extend(needs.map(|needs| (needs, message)));

        if message == pod.pod.scheduling_message { Offer::Unchanged } else { Offer::Unreported }
    }
}

/// Writes the pod's `Unschedulable` condition and event: at once for a new spec, and later only
/// after a back-off. `plan.deadline` carries the time of the last report to the next plan.
pub(crate) fn report_unschedulable(pass: &mut ReconcilePass<'_>, message: String) {
    let pod = pass.object;
    let shown = conditions::find(pod.status(), "PodScheduled");
    pass.plan.deadline = pass.deadline;
    note_wait(pass, &message);
    if pod.pod.is_unschedulable && !generation::needs_stamp(pass, shown) {
        let since = time::parse(&shown["lastTransitionTime"]).unwrap_or(0);
        let due = pass.deadline.map(|last| last + backoff(pass.cluster, last - since));
        if shown.text("message") == message || due.is_some_and(|due| !pass.has_reached(due)) {
            return;
        }
    }
    let mut status = pod.status().clone();
    let condition = conditions::new("PodScheduled", false, "Unschedulable", &message);
    conditions::set(&mut status, condition, &pass.timestamp());
    pass.set_status(status);
    pass.plan.warnings.push(Event { is_wait: true, ..Event::warning(FAILED_SCHEDULING, message) });
    pass.plan.deadline = Some(pass.now);
}

/// Tells the log what the pod waits for.
fn note_wait(pass: &mut ReconcilePass<'_>, message: &str) {
    let cluster = pass.cluster;
    let loggable = match usable_claims(cluster, pass.object) {
        Ok(_) => message.to_owned(),
        Err(obstacle) => {
            pass.plan.awaits_simulated_volume = obstacle.is_up_to_simulation(cluster);
            scheduler::no_node_message(cluster, &obstacle.loggable().message())
        }
    };
    pass.plan.waits.push(Event::warning(FAILED_SCHEDULING, loggable));
}

/// Returns the next back-off. It equals the time that the pod has already `waited`, so it doubles
/// with each retry. It is clamped to the limits above, and grows with the number of pending pods.
fn backoff(cluster: &Cluster, waited: Millis) -> Millis {
    let shared =
        Millis::try_from(cluster.pod_count_on("")).map_or(WAIT_MAX, |it| it * BACKOFF_PER_POD);
    waited.clamp(BACKOFF_MIN, BACKOFF_MAX).max(shared).min(WAIT_MAX)
}
