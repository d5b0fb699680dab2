//! Holds back the `--log-failures` lines about a pod's wait for a node, a volume, a Secret or a
//! ConfigMap. Most waits end within milliseconds, and their lines would blame a healthy pod.
//!
//! A wait is logged if it still goes on after `LASTING`, when its pod is deleted, or when the server
//! stops. The waits come from the plans and not from the stored Events, because each plan lists what
//! its pod still waits for, and does so before a client can see the wait and react to it.
//!
//! A claim can wait for its first consumer for as long as its user likes. So that wait is logged
//! only when the server stops.

use std::collections::{BTreeMap, BTreeSet};

use api::json::Fields as _;
use https::log_limit::PERIOD;
use registry::failure_log::{FailureLog, LASTING};
use serde_json::Value;
use simulation::reconcile::Run;
use simulation::{CONTROLLERS, Cluster, Event, Id};
use tokio::time::Instant;

use super::queue::Key;
use crate::Client;

/// The controllers that together give a pod its volumes.
const VOLUME_CONTROLLERS: [&str; 3] =
    ["ephemeral-volume", "persistentvolume-binder", "provisioner"];

/// The waits of all pods and claims. Dropping it logs those that are held back.
pub(super) struct HeldWaits {
    client: Client,
    pods: BTreeMap<Key, WaitingPod>,
    /// The `due` of each pod that has one.
    timers: BTreeSet<(Instant, Key)>,
    /// When to try the dropped lines again, if there are any.
    retry_at: Option<Instant>,
    /// Since when each claim has waited for a consumer.
    claims: BTreeMap<Key, Instant>,
    /// Whether all `VOLUME_CONTROLLERS` are enabled. They log their own failures.
    simulates_volumes: bool,
}

/// What a pod waits for, according to the latest plan of one controller.
#[derive(Default)]
struct WaitingPod {
    /// An ObjectReference to the pod.
    subject: Value,
    held: Vec<Event>,
    /// When to log `held`.
    due: Option<Instant>,
    /// The waits whose lines were dropped, because another pod had just been logged in the same
    /// words. That pod may start, and this one stay stuck.
    dropped: Vec<Event>,
    /// The identities of the waits that are logged, and still go on.
    logged: BTreeSet<String>,
}

impl HeldWaits {
    /// `enabled` has the indexes of the enabled controllers.
    pub(super) fn new(client: &Client, enabled: &[usize]) -> Self {
        let is_enabled = |name| enabled.iter().any(|index| CONTROLLERS[*index].is_named(name));
        Self {
            client: client.clone(),
            pods: BTreeMap::new(),
            timers: BTreeSet::new(),
            retry_at: None,
            claims: BTreeMap::new(),
            simulates_volumes: VOLUME_CONTROLLERS.into_iter().all(is_enabled),
        }
    }

    /// Replaces the waits of `key` with those of its new plan.
    pub(super) fn update(&mut self, key: &Key, run: &Run, now: Instant) {
        if self.client.failure_log.is_none() {
            return;
        }
        if run.plan.awaits_consumer {
            self.claims.entry(key.clone()).or_insert(now);
        } else {
            self.claims.remove(key);
        }

        let earlier = self.remove(key).unwrap_or_default();
        if run.waits().is_empty() || (run.plan.awaits_simulated_volume && self.simulates_volumes) {
            return;
        }

        let mut pod = WaitingPod { subject: run.plan.subject.clone(), ..WaitingPod::default() };
        for wait in run.waits() {
            let identity = wait.identity(&pod.subject);
            if earlier.logged.contains(&identity) {
                pod.logged.insert(identity);
            } else if earlier.dropped.iter().any(|it| it.identity(&earlier.subject) == identity) {
                pod.dropped.push(wait.clone());
            } else {
                pod.held.push(wait.clone());
            }
        }

        // A new cause does not restart the delay, or a pod whose cause keeps changing would never
        // be logged.
        if !pod.held.is_empty() {
            let due = earlier.due.unwrap_or(now + LASTING);
            pod.due = Some(due);
            self.timers.insert((due, key.clone()));
        }
        self.pods.insert(key.clone(), pod);
    }

    /// Logs and forgets the waits of the object `id`, if it has just been deleted.
    pub(super) fn log_if_deleted(&mut self, cluster: &Cluster, id: &Id) {
        let known = self.pods.range((id.clone(), 0)..=(id.clone(), usize::MAX));
        let deleted = known.filter(|(_, pod)| !cluster.is_undeleted(id, pod.subject.text("uid")));
        let keys: Vec<_> = deleted.map(|(key, _)| key.clone()).collect();
        for key in keys {
            if let Some(mut pod) = self.remove(&key)
                && let Some(log) = &self.client.failure_log
            {
                pod.held.append(&mut pod.dropped);
                pod.log_held(log);
            }
        }
    }

    pub(super) fn contains(&self, key: &Key) -> bool {
        self.pods.contains_key(key) || self.claims.contains_key(key)
    }

    pub(super) fn next_due(&self) -> Option<Instant> {
        self.timers.first().map(|(due, _)| *due).into_iter().chain(self.retry_at).min()
    }

    /// Logs the waits that have lasted for `LASTING`, and tries dropped lines again in time.
    pub(super) fn log_lasting(&mut self, now: Instant) {
        if self.retry_at.is_some_and(|time| time <= now) {
            self.retry_dropped();
        }

        let Some(log) = &self.client.failure_log else { return };
        while self.timers.first().is_some_and(|(due, _)| *due <= now)
            && let Some((_, key)) = self.timers.pop_first()
        {
            let Some(pod) = self.pods.get_mut(&key) else { continue };
            pod.log_held(log);
            if !pod.dropped.is_empty() {
                self.retry_at.get_or_insert_with(|| Instant::now() + PERIOD);
            }
        }
    }

    /// Of the dropped lines with the same words only one is tried, because the log would drop the
    /// others again, and thousands of pods may wait.
    fn retry_dropped(&mut self) {
        let Some(log) = &self.client.failure_log else { return };
        let mut tried = BTreeSet::new();
        for ((id, _), pod) in &mut self.pods {
            for wait in std::mem::take(&mut pod.dropped) {
                let words =
                    (&id.namespace, wait.reason, wait.field_path.clone(), wait.message.clone());
                if tried.insert(words) {
                    pod.log(log, wait);
                } else {
                    pod.dropped.push(wait);
                }
            }
        }

        let has_dropped = self.pods.values().any(|pod| !pod.dropped.is_empty());
        self.retry_at = has_dropped.then(|| Instant::now() + PERIOD);
    }

    fn remove(&mut self, key: &Key) -> Option<WaitingPod> {
        let pod = self.pods.remove(key)?;
        if let Some(due) = pod.due {
            self.timers.remove(&(due, key.clone()));
        }
        Some(pod)
    }
}

impl Drop for HeldWaits {
    fn drop(&mut self) {
        let client = self.client.clone();
        let Some(log) = &client.failure_log else { return };

        // This is the last chance for each line, so an earlier one must not suppress it.
        log.allow_events_again();
        for pod in self.pods.values_mut() {
            pod.dropped.append(&mut pod.held);
        }
        self.retry_dropped();

        for ((claim, _), since) in &self.claims {
            if since.elapsed() >= LASTING {
                log.claim_without_consumer(&claim.namespace, &claim.name);
            }
        }
    }
}

impl WaitingPod {
    fn log_held(&mut self, log: &FailureLog) {
        self.due = None;
        for wait in std::mem::take(&mut self.held) {
            self.log(log, wait);
        }
    }

    fn log(&mut self, log: &FailureLog, wait: Event) {
        // A line has neither the Event's source nor its time.
        if log.event(&wait.object(&self.subject, "", 0), &wait.message) {
            self.logged.insert(wait.identity(&self.subject));
        } else {
            self.dropped.push(wait);
        }
    }
}
