//! Shares a changed replica count among the ReplicaSets of an unfinished rollout.

use std::cmp::Reverse;

use super::MAX;
use super::rollout::ReplicaCounts;
use crate::cluster::object::{Object, number};

/// Scales the active ReplicaSets proportionally, so that their replicas add up to `most`.
/// Upstream: `scale` and `GetReplicaSetProportion`.
pub(super) fn resize(deployment: &Object, most: i64, active: &mut [(&Object, &mut ReplicaCounts)]) {
    let mut left = most - active.iter().map(|(_, size)| size.replicas).sum::<i64>();
    let grows = left > 0;
    // Of two ReplicaSets with the same size, the newer grows first and the older shrinks first.
    active.sort_by(|(one, _), (other, _)| one.created().cmp(other.created()));
    if grows {
        active.reverse();
    }
    active.sort_by_key(|(_, size)| Reverse(size.replicas));
    for (set, size) in &mut *active {
        if left == 0 {
            return;
        }
        let change = proportional_replicas(deployment, set, most) - size.replicas;
        let change = if grows { change.min(left) } else { change.max(left) };
        size.replicas += change;
        left = left.saturating_sub(change);
    }
    if let Some((_, largest)) = active.first_mut() {
        largest.replicas = (largest.replicas + left).max(0);
    }
}

/// Scales a ReplicaSet's replicas by the ratio of the new total (`most`) to the previous total.
fn proportional_replicas(deployment: &Object, set: &Object, most: i64) -> i64 {
    let noted = set.annotation(MAX).and_then(|noted| noted.parse::<i64>().ok());
    match noted.filter(|noted| *noted > 0).unwrap_or(number(deployment.status(), "replicas")) {
        0 => set.replicas(),
        former => set.replicas().saturating_mul(most).saturating_add(former / 2) / former,
    }
}
