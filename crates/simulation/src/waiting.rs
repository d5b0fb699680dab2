//! The scheduler's queue: which waiting pod gets free room, and how often the others say why they wait.
//!
//! If a node lacks resources and also fails a volume, spread or pod affinity rule, the message
//! names that rule. kube-scheduler names the resources.

use std::cmp::Reverse;
use std::collections::BTreeMap;

use api::json::Fields;

use crate::cluster::{Cluster, Index};
use crate::event::FAILED_SCHEDULING;
use crate::repulsion::Repelled;
use crate::run::hash;
use crate::verdicts::Needs;
use crate::{Id, Millis, Pass, conditions, scheduler, time};

/// kube-scheduler's shortest and longest back-off.
const BACKOFF_MIN: Millis = 1000;
const BACKOFF_MAX: Millis = 10_000;
/// The back-off also grows with the waiting pods, so that all together cause few writes.
const BACKOFF_PER_POD: Millis = 50;
/// After this long, kube-scheduler tries any pod again.
const WAIT_MAX: Millis = 300_000;

/// Offers the free room to the unscheduled pods, by priority and then by age.
#[derive(Debug, Default)]
pub struct Round {
    /// The remaining pods, in reverse order.
    pods: Vec<Id>,
    /// Maps the hash of each unmet set of needs to the hash of its message. If placing another pod
    /// could meet those needs, its binding causes another round.
    unmet: BTreeMap<u64, u64>,
}

/// The result of an offer.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Offer {
    /// A node is reserved for the pod, and the scheduler's next plan binds it.
    Taken,
    /// The pod does not fit, and its condition gives another reason or none.
    Unreported,
    /// There is nothing to write.
    Unchanged,
}

impl Round {
    /// A round among the pods that have no node now.
    #[must_use]
    pub fn new(cluster: &Cluster) -> Self {
        let mut pods: Vec<_> =
            cluster.unscheduled().filter(|pod| scheduler::needs_node(cluster, pod)).collect();
        pods.sort_unstable_by_key(|&it| (it.pod.priority, Reverse((it.created(), it.arrival))));
        Self { pods: pods.into_iter().map(|pod| pod.id.clone()).collect(), unmet: BTreeMap::new() }
    }

    /// Whether every pod has had its turn.
    #[must_use]
    pub fn is_over(&self) -> bool {
        self.pods.is_empty()
    }

    /// The pod whose turn it is.
    pub fn next_pod(&mut self) -> Option<Id> {
        self.pods.pop()
    }

    /// Reserves a node for the pod, if one suits it.
    pub fn offer(&mut self, cluster: &mut Cluster, id: &Id) -> Offer {
        cluster.drop_oldest_parsed_json();
        // A gang was complete when the round began. Its first pods may have ended since.
        let Some(pod) = cluster.object(id).filter(|pod| scheduler::lacks_node(cluster, pod)) else {
            return Offer::Unchanged;
        };
        if !cluster.node_name(pod).is_empty() {
            return Offer::Taken;
        }
        let needs =
            pod.pod.claims.is_empty().then(|| Needs::of(pod).all(&Repelled::new(cluster, pod)));
        let message = match needs.and_then(|needs| self.unmet.get(&needs)) {
            Some(message) => *message,
            None => match scheduler::place(cluster, pod) {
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

/// Says why a pod fits nowhere: at once the first time, and then after a back-off. Each plan hands
/// the time of the last report to the next.
pub(crate) fn report(pass: &mut Pass<'_>, message: String) {
    let pod = pass.object;
    let shown = conditions::find(pod.status(), "PodScheduled");
    pass.plan.deadline = pass.deadline;
    if pod.pod.is_unschedulable {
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
    pass.warn(FAILED_SCHEDULING, message);
    pass.plan.deadline = Some(pass.now);
}

/// The next back-off. It is as long as the pod has already `waited`, within limits, so it doubles
/// each time.
fn backoff(cluster: &Cluster, waited: Millis) -> Millis {
    let shared = Millis::try_from(cluster.load_of("")).map_or(WAIT_MAX, |it| it * BACKOFF_PER_POD);
    waited.clamp(BACKOFF_MIN, BACKOFF_MAX).max(shared).min(WAIT_MAX)
}
