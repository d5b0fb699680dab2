//! Batches the work of a busy simulation, so that many changes of pods lead to one write of their
//! workload or Service.
//!
//! The controllers of workloads, Services and PodDisruptionBudgets are called *owners* here. A
//! *wave* is a burst of activity in one workload. It lasts while the workload's controller is
//! writing, or while its pods have work for the scheduler or a kubelet. Owners that the workload's
//! changes affect are held back until the wave ends or a deadline passes. A small cluster becomes
//! idle before it counts as busy, so its owners never wait.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use simulation::{Id, Resource};
use tokio::sync::watch;
use tokio::time::Instant;
use tuning::Tunable;

use super::pace::Pace;
use super::queue::Key;

/// After this many writes without an idle moment, the simulation counts as busy. A large object
/// counts as several writes.
const WRITES_MAX: Tunable = Tunable::new(128).at_least(8);
/// Owners wait for a wave for at most this time multiplied by the number of waves, which share the
/// CPU. The result is clamped to `WAIT_MIN` and `WAIT_MAX`.
const WAIT_PER_WAVE: Duration = Duration::from_millis(200);
const WAIT_MIN: Duration = Duration::from_secs(1);
const WAIT_MAX: Duration = Duration::from_secs(10);
/// If a wave of a busy simulation has more members than this, its pods are queued in their lane's
/// backlog.
const FEW_MEMBERS: usize = 16;
/// While a wave of a busy simulation has at least this many members, its workload waits for a
/// limited time before it creates another pod.
const CROWDED_MEMBERS: usize = 6;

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
struct Wave {
    /// The number of keys that have joined and not left. The wave ends when all have left.
    members: usize,
    /// The owners that wait for the wave to end.
    held: BTreeSet<Key>,
    /// When the held owners run even if the wave has not ended.
    deadline: Option<Instant>,
    /// Exists once a plan has asked for its [`Pace`].
    has_room: Option<watch::Sender<bool>>,
}

impl Wave {
    fn set_members(&mut self, members: usize) {
        self.members = members;
        if let Some(sender) = &self.has_room {
            let has_room = members < CROWDED_MEMBERS;
            sender.send_if_modified(|sent| std::mem::replace(sent, has_room) != has_room);
        }
    }
}

#[derive(Default)]
pub(super) struct Waves {
    by_workload: BTreeMap<Id, Wave>,
    workload_of: BTreeMap<Key, Id>,
    deadlines: BTreeSet<(Instant, Id)>,
    /// The number of writes since the simulation was last idle.
    writes: usize,
}

impl Waves {
    pub(super) fn count(&mut self, writes: usize) {
        self.writes += writes;
    }

    /// Marks the simulation as idle. Call this when no key is due or running.
    pub(super) fn rest(&mut self) {
        self.writes = 0;
    }

    /// Adds a key to its workload's wave, which then lasts at least until the key calls
    /// [`Self::leave`].
    pub(super) fn join(&mut self, key: &Key, workload: impl FnOnce() -> Option<Id>) {
        if !self.workload_of.contains_key(key)
            && let Some(workload) = workload()
        {
            let wave = self.by_workload.entry(workload.clone()).or_default();
            wave.set_members(wave.members + 1);
            self.workload_of.insert(key.clone(), workload);
        }
    }

    /// Whether the simulation is busy, and this key is one of many in its wave.
    pub(super) fn is_backlog(&self, key: &Key) -> bool {
        let wave = self.workload_of.get(key).and_then(|workload| self.by_workload.get(workload));
        self.writes >= WRITES_MAX.get() && wave.is_some_and(|wave| wave.members > FEW_MEMBERS)
    }

    /// The `Pace` for the plan of an owner that has joined its wave. It never waits unless the
    /// simulation is busy.
    pub(super) fn pace_of(&mut self, owner: &Key) -> Pace {
        if self.writes >= WRITES_MAX.get()
            && let Some(workload) = self.workload_of.get(owner)
            && let Some(wave) = self.by_workload.get_mut(workload)
        {
            let sender = wave.has_room.get_or_insert_with(|| watch::Sender::new(true));
            return Pace::new(sender.subscribe());
        }
        Pace::default()
    }

    /// Removes a key from its wave. If that ends the wave, returns the owners that were held back.
    pub(super) fn leave(&mut self, key: &Key) -> Option<BTreeSet<Key>> {
        let workload = self.workload_of.remove(key)?;
        let wave = self.by_workload.get_mut(&workload)?;
        wave.set_members(wave.members - 1);
        if wave.members > 0 {
            return None;
        }
        let wave = self.by_workload.remove(&workload)?;
        self.deadlines.remove(&(wave.deadline?, workload));
        Some(wave.held)
    }

    /// Holds back an owner that a change of `workload` affects, until that workload's wave ends or
    /// its deadline passes. Returns false if the owner should run now.
    pub(super) fn hold(&mut self, owner: &Key, workload: &Id, now: Instant) -> bool {
        if self.writes < WRITES_MAX.get() {
            return false;
        }
        let waves = u32::try_from(self.by_workload.len()).unwrap_or(u32::MAX);
        let Some(wave) = self.by_workload.get_mut(workload) else { return false };
        if wave.deadline.is_none() {
            let deadline = now + (WAIT_PER_WAVE * waves).clamp(WAIT_MIN, WAIT_MAX);
            wave.deadline = Some(deadline);
            self.deadlines.insert((deadline, workload.clone()));
        }
        wave.held.insert(owner.clone());
        true
    }

    pub(super) fn next_deadline(&self) -> Option<Instant> {
        self.deadlines.first().map(|(time, _)| *time)
    }

    /// The owners that one wave has held for too long.
    pub(super) fn take_overdue(&mut self, now: Instant) -> Option<BTreeSet<Key>> {
        if self.next_deadline()? > now {
            return None;
        }
        let wave = self.by_workload.get_mut(&self.deadlines.pop_first()?.1)?;
        wave.deadline = None;
        Some(std::mem::take(&mut wave.held))
    }
}

#[cfg(test)]
mod tests {
    use futures_util::FutureExt as _;

    use super::*;

    #[tokio::test(start_paused = true)]
    async fn a_plan_waits_only_while_its_own_wave_is_crowded() {
        let mut waves = Waves::default();
        waves.count(WRITES_MAX.get());
        let owners = ["busy", "other"].map(|name| (Resource::Job.id("n", name), 0));
        let mut paces = owners.each_ref().map(|owner| {
            waves.join(owner, || Some(owner.0.clone()));
            waves.pace_of(owner)
        });
        let must_wait = |pace: &mut Pace| pace.wait_for_room().now_or_never().is_none();
        let pod = |number: usize| (Resource::Pod.id("n", &number.to_string()), 0);
        for number in 1..CROWDED_MEMBERS {
            waves.join(&pod(number), || Some(owners[0].0.clone()));
        }
        assert_eq!(paces.each_mut().map(must_wait), [true, false]);
        waves.leave(&pod(1));
        assert_eq!(paces.each_mut().map(must_wait), [false, false]);
    }

    #[test]
    fn only_a_large_wave_of_a_busy_simulation_has_a_backlog() {
        let mut waves = Waves::default();
        let pod = |number: usize| (Resource::Pod.id("n", &number.to_string()), 0);
        waves.join(&pod(0), || Some(Resource::Job.id("n", "small")));
        for number in 1..FEW_MEMBERS * 2 {
            waves.join(&pod(number), || Some(Resource::Job.id("n", "large")));
        }
        assert!(!waves.is_backlog(&pod(1)));
        waves.count(WRITES_MAX.get());
        assert!(waves.is_backlog(&pod(1)) && !waves.is_backlog(&pod(0)));
    }

    #[test]
    fn an_owner_waits_only_for_its_own_pods_and_not_for_ever() {
        let mut waves = Waves::default();
        let now = Instant::now();
        let [busy, other] = ["busy", "other"].map(|it| (Resource::StatefulSet.id("n", it), 0));
        let pods = ["0", "1", "2"].map(|name| (Resource::Pod.id("n", name), 0));
        for (pod, owner) in pods.iter().zip([&busy, &busy, &other]) {
            waves.join(pod, || Some(owner.0.clone()));
        }
        assert!(!waves.hold(&busy, &busy.0, now), "a small cluster shows every step");

        waves.count(WRITES_MAX.get());
        assert!(waves.hold(&busy, &busy.0, now) && waves.hold(&other, &other.0, now));
        assert_eq!(waves.leave(&pods[2]), Some([other.clone()].into()));
        assert!(!waves.hold(&other, &other.0, now));

        assert_eq!(waves.leave(&pods[0]), None);
        assert_eq!(waves.take_overdue(now + WAIT_MIN / 2), None);
        assert_eq!(waves.take_overdue(now + WAIT_MIN), Some([busy].into()));
        assert_eq!(waves.leave(&pods[1]), None);
        assert!(waves.by_workload.is_empty() && waves.deadlines.is_empty());
    }
}
