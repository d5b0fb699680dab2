//! Lets a busy simulation work in waves, so that many changes of pods share one write to their owner and Service.
//!
//! The controllers of workloads, Services and disruption budgets are called *owners* here. A wave allows so many
//! writes. After those, the owners wait until the scheduler and the kubelets have finished. That also bounds the
//! number of pods that are starting at a time. A small cluster comes to rest before any owner has to wait.

use std::time::Duration;

use simulation::Resource;
use tokio::time::Instant;
use tuning::Tunable;

/// The writes of a wave. A large object counts several times.
const WRITES_MAX: Tunable = Tunable::new(128).at_least(8);
/// The longest wait of the owners, if pods keep changing.
const WAIT_MAX: Duration = Duration::from_secs(1);

/// How long the owners wait for a plan with so many writes. One that takes longer is waiting for a webhook or the
/// store, and must not hold up other namespaces.
pub(super) fn time_for(writes: usize) -> Duration {
    Duration::from_millis(20 + 3 * writes as u64)
}

pub(super) fn is_owner(resource: Resource) -> bool {
    matches!(
        resource,
        Resource::ReplicaSet
            | Resource::ReplicationController
            | Resource::Deployment
            | Resource::StatefulSet
            | Resource::DaemonSet
            | Resource::Job
            | Resource::Service
            | Resource::Budget
    )
}

#[derive(Default)]
pub(super) struct Wave {
    writes: usize,
    /// It began before the last one had finished, and so is only for the owners that were waiting.
    is_overdue: bool,
    closed_at: Option<Instant>,
}

impl Wave {
    /// Whether an owner may begin a plan.
    pub(super) fn admits_owners(&mut self, now: Instant) -> bool {
        if self.closed_at.is_some_and(|closed| now >= closed + WAIT_MAX) {
            *self = Self { is_overdue: true, ..Self::default() };
        }
        self.closed_at.is_none()
    }

    /// Counts a plan. An owner's plan counts even if it is empty, because it has read many pods.
    pub(super) fn count(&mut self, resource: Resource, writes: usize, now: Instant) {
        self.writes += writes.max(usize::from(is_owner(resource)));
        if self.writes >= WRITES_MAX.get() || (self.is_overdue && !is_owner(resource)) {
            self.closed_at.get_or_insert(now);
        }
    }

    pub(super) fn is_closed(&self) -> bool {
        self.closed_at.is_some()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn owners_wait_after_many_writes_but_not_for_ever() {
        let (mut wave, now) = (Wave::default(), Instant::now());
        wave.count(Resource::Pod, WRITES_MAX.get() - 1, now);
        wave.count(Resource::Pod, 0, now);
        assert!(wave.admits_owners(now));
        wave.count(Resource::Service, 0, now);
        wave.count(Resource::Pod, 1, now + WAIT_MAX / 2);
        assert!(!wave.admits_owners(now + WAIT_MAX / 2));

        let later = now + WAIT_MAX;
        assert!(wave.admits_owners(later));
        wave.count(Resource::Service, 1, later);
        assert!(wave.admits_owners(later));
        wave.count(Resource::Pod, 0, later);
        assert!(!wave.admits_owners(later));
    }
}
