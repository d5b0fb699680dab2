//! Computes the replica counts for the strategies `RollingUpdate` and `Recreate`.

use api::json::Fields;

use crate::cluster::object::{Object, Round, resolve_int_or_percent};

/// The desired and actual pod counts of one ReplicaSet.
#[derive(Debug, Clone, Copy, Default)]
pub(super) struct ReplicaCounts {
    pub(super) replicas: i64,
    pub(super) active: i64,
    pub(super) available: i64,
    /// Whether the ReplicaSet has any pods that have not ended, including terminating ones.
    pub(super) has_pods: bool,
    /// Whether the ReplicaSet controller has not yet observed the latest spec.
    pub(super) is_busy: bool,
}

/// The maximum total and the minimum available replicas that a Deployment's strategy allows.
pub(super) struct RolloutLimits {
    desired: i64,
    pub(super) most: i64,
    pub(super) least_available: i64,
    pub(super) recreates: bool,
}

impl RolloutLimits {
    pub(super) fn of(deployment: &Object) -> Self {
        let desired = deployment.replicas();
        let strategy = deployment.spec().member("strategy");
        let rolling = strategy.member("rollingUpdate");
        let recreates = strategy.text("type") == "Recreate";
        let surge = resolve_int_or_percent(&rolling["maxSurge"], desired, Round::Up);
        // `maxSurge` and `maxUnavailable` may both be rounded to 0, which would block the rollout.
        let unavailable = resolve_int_or_percent(&rolling["maxUnavailable"], desired, Round::Down)
            .max(i64::from(surge == 0 && !recreates));
        Self {
            desired,
            most: desired + surge,
            least_available: (desired - unavailable).max(0),
            recreates,
        }
    }

    /// Moves replicas one step towards the new ReplicaSet, which is last in `sizes`. Returns
    /// whether the new ReplicaSet may be created yet. Upstream: `rolloutRolling` and
    /// `rolloutRecreate`.
    pub(super) fn step(&self, sizes: &mut [ReplicaCounts]) -> bool {
        let sum = |of: fn(&ReplicaCounts) -> i64| sizes.iter().map(of).sum::<i64>();
        let room = self.most - sum(|size| size.replicas.max(size.active));
        let spare = sum(|size| size.available) - self.least_available;
        let [old @ .., new] = sizes else { return false };

        if self.recreates {
            let are_gone = old.iter().all(|old| old.replicas == 0 && !old.has_pods && !old.is_busy);
            for size in old.iter_mut() {
                size.replicas = 0;
            }
            if are_gone {
                new.replicas = self.desired;
            }
            return are_gone;
        }
        if old.iter().any(|old| old.is_busy) {
            return true;
        }

        let grown = (new.replicas + room.max(0)).min(self.desired);
        if grown != new.replicas {
            new.replicas = grown;
        } else if !new.is_busy {
            // Unavailable old pods may still become available, so keep as many of them as the
            // minimum availability needs.
            let unavailable = |old: &ReplicaCounts| old.replicas - old.available;
            let removable = spare + old.iter().map(unavailable).sum::<i64>();
            shrink(old, removable, unavailable);
            shrink(old, spare, |old| old.replicas);
        }
        true
    }
}

/// Scales down the old ReplicaSets by up to `total` replicas, oldest first. `most` returns how many
/// replicas one ReplicaSet may lose.
fn shrink(old: &mut [ReplicaCounts], mut total: i64, most: impl Fn(&ReplicaCounts) -> i64) {
    for size in old {
        let removed = total.min(most(size)).max(0);
        size.replicas -= removed;
        total -= removed;
    }
}
