//! Creates a StatefulSet's pods and claims by ascending ordinal, one by one or in batches. Updates
//! and removes the pods by descending ordinal.

mod claims;

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;

use api::json::Fields;
use features::{Change, Gate};
use serde_json::json;

use crate::cluster::object::{Object, Resource, Round, count, number, resolve_int_or_percent};
use crate::workloads::revisions::{self, RevisionHistory};
use crate::{ReconcilePass, Verb};

const POD_NAME: &str = "statefulset.kubernetes.io/pod-name";
/// Under `Parallel`, the batches of ordinals double in size up to this.
const BATCH_MAX: i64 = 500;

struct StatefulSetPods<'a> {
    set: &'a Object,
    pods: BTreeMap<i64, &'a Object>,
    ordinals: Range<i64>,
    /// The ControllerRevisions that a rollout goes from (`current`) and to (`update`).
    current: &'a Object,
    update: &'a Object,
    is_ordered: bool,
}

/// Upstream: `UpdateStatefulSet`.
pub(crate) fn sync(pass: &mut ReconcilePass<'_>) {
    let set = pass.object;
    let spec = pass.object.spec();
    let ordinal = |pod: &Object| {
        pod.name().strip_prefix(set.name())?.strip_prefix('-')?.parse::<u32>().ok().map(i64::from)
    };

    let Some(pods) = pass.claim_children(Resource::Pod, |pod| ordinal(pod).is_some()) else {
        return;
    };
    let Some(history) = RevisionHistory::of(pass, "controller.kubernetes.io/hash") else {
        // Kubernetes creates the revision again and again, so its status follows the terminating pods.
        if revisions::awaits_garbage_collector(set) {
            let name = pass.template_name(Resource::Revision).name;
            set_status(pass, &pods, &name, &name);
        }
        return;
    };

    let start = number(spec.member("ordinals"), "start");
    let current =
        history.old.iter().find(|revision| revision.name() == set.status().text("currentRevision"));
    let members = StatefulSetPods {
        set,
        pods: pods.iter().filter_map(|&pod| Some((ordinal(pod)?, pod))).collect(),
        ordinals: start..start + set.replicas(),
        current: current.unwrap_or(&history.latest),
        update: history.latest,
        is_ordered: spec.text("podManagementPolicy") != "Parallel",
    };

    pass.warn_not_simulated_if(
        spec["updateStrategy"]["type"] == "Recreate",
        "spec.updateStrategy.type Recreate",
    );

    if !set.is_deleted {
        for ordinal in members.pods.keys() {
            members.count_claims(pass, *ordinal);
        }
        if members.create_missing_pods(pass)
            && members.delete_excess_pods(pass)
            && uses_rolling_update(set)
        {
            if pass.cluster.features.on(Gate::MaxUnavailableStatefulSet) {
                members.replace_up_to_max_unavailable(pass);
            } else {
                members.replace_next_outdated_pod(pass);
            }
        }
    }

    history.trim(pass, |revision| {
        revision.id == members.current.id
            || pods.iter().any(|pod| revisions::of_pod(pod) == revision.name())
    });
    set_status(pass, &pods, members.current.name(), members.update.name());
}

/// `current` and `update` name the revisions that a rollout goes from and to.
fn set_status(pass: &mut ReconcilePass<'_>, pods: &[&Object], current: &str, update: &str) {
    let set = pass.object;
    let of = |revision| count(pods, |pod| !pod.is_deleted && revisions::of_pod(pod) == revision);
    let replicas = count(pods, |_| true);
    let ready = count(pods, |pod| pod.is_ready());
    let is_rolled = (uses_rolling_update(set)
        || pass.cluster.features.has(Change::OnDeleteFinishes))
        && [replicas, ready, of(update)] == [set.replicas(); 3];
    let current = if is_rolled { update } else { current };
    let status = json!({
        "replicas": replicas,
        "readyReplicas": ready,
        "availableReplicas": count(pods, |pod| pass.is_ready_long_enough(pod, set)),
        "currentReplicas": of(current),
        "updatedReplicas": of(update),
        "currentRevision": current,
        "updateRevision": update,
        "collisionCount": number(set.status(), "collisionCount"),
        "conditions": set.status().items("conditions"),
    });
    pass.set_status(status);
}

fn uses_rolling_update(set: &Object) -> bool {
    set.spec()["updateStrategy"]["type"] == "RollingUpdate"
}

impl StatefulSetPods<'_> {
    fn partition(&self) -> Option<i64> {
        self.set.spec()["updateStrategy"]["rollingUpdate"].int("partition")
    }

    /// Creates missing pods and replaces ended pods. Returns whether scaling down may proceed.
    fn create_missing_pods(&self, pass: &mut ReconcilePass<'_>) -> bool {
        let mut start = self.ordinals.start;
        let mut size = 1;
        // If no more pods may be created, go on to scaling down, which can bring the set below its
        // limit.
        while start < self.ordinals.end && !pass.budget.create_limit_reached {
            let batch = start..self.ordinals.end.min(start + size);
            self.process_batch(pass, batch.clone());

            let is_available = |pod: &&Object| pass.is_available(pod, self.set);
            let must_wait = self.is_ordered && !self.pods.get(&start).is_some_and(is_available);
            if must_wait || pass.plan.is_full {
                return false;
            }
            start = batch.end;
            size = if self.is_ordered { 1 } else { BATCH_MAX.min(2 * size) };
        }
        true
    }

    /// Kubernetes sends the requests of a batch at once, and stops after a batch in which one has
    /// failed. Here the first failure ends the plan, so the likeliest failures come last.
    fn process_batch(&self, pass: &mut ReconcilePass<'_>, batch: Range<i64>) {
        for (ordinal, pod) in self.pods.range(batch.clone()) {
            self.maintain(pass, *ordinal, pod);
        }

        let mut missing = Vec::from_iter(batch.filter(|it| !self.pods.contains_key(it)));
        missing.sort_by_cached_key(|ordinal| self.is_name_taken(pass, *ordinal));
        for ordinal in missing {
            // This comes first, because a create can fill the plan. If it is refused, the retry
            // creates the pod all the same.
            if pass.failure.is_none_or(|failure| failure.verb != Verb::Update)
                && !self.is_name_taken(pass, ordinal)
                && self.has_claims(pass, ordinal)
            {
                self.set_claim_owners(pass, ordinal, None);
            }
            self.create(pass, ordinal);
        }
    }

    /// Whether a pod that is not the set's has this ordinal's name. Its claims are left alone.
    fn is_name_taken(&self, pass: &ReconcilePass<'_>, ordinal: i64) -> bool {
        !self.pods.contains_key(&ordinal)
            && pass.get_in_namespace(Resource::Pod, &self.pod_name(ordinal)).is_some()
    }

    fn pod_name(&self, ordinal: i64) -> String {
        format!("{}-{ordinal}", self.set.name())
    }

    /// Deletes a pod that has ended. Gives any other its claims, their owners and its label, as far
    /// as Kubernetes does in the pod's state. Upstream: `processReplica`.
    fn maintain(&self, pass: &mut ReconcilePass<'_>, ordinal: i64, pod: &Object) {
        let is_available = pass.is_available(pod, self.set);
        if pod.has_ended {
            if !pod.is_deleted {
                self.delete(pass, pod);
            }
            return;
        }
        if !is_available && !pod.is_deleted {
            self.create_claims(pass, ordinal);
        }

        let is_awaited = self.is_ordered && !is_available;
        if !is_awaited || pod.phase() == "Pending" {
            self.set_claim_owners(pass, ordinal, Some(pod));
        }
        if !is_awaited && pod.labels().text(POD_NAME) != pod.name() {
            pass.update(pod, |edited| {
                edited["metadata"].ensure("labels").set(POD_NAME, pod.name());
            });
        }
    }

    /// Deletes the pods whose ordinals are out of range. Returns whether a rolling update may
    /// proceed.
    /// Upstream: `processCondemned`.
    fn delete_excess_pods(&self, pass: &mut ReconcilePass<'_>) -> bool {
        let first_unavailable =
            self.pods.values().find(|pod| !pass.is_available(pod, self.set)).map(|pod| &pod.id);
        let excess = self.pods.iter().rev().filter(|(ordinal, _)| !self.ordinals.contains(ordinal));
        for (ordinal, pod) in excess.clone() {
            self.set_claim_owners(pass, *ordinal, Some(pod));
        }
        for (_, pod) in excess {
            let may_go = !self.is_ordered
                || pass.is_available(pod, self.set)
                || first_unavailable == Some(&pod.id);
            if may_go && !pod.is_deleted {
                self.delete(pass, pod);
            }
            if self.is_ordered {
                return false;
            }
        }
        true
    }

    /// Deletes as many outdated pods as `maxUnavailable` allows, highest ordinal first.
    /// Upstream: `updateStatefulSetAfterInvariantEstablished`.
    fn replace_up_to_max_unavailable(&self, pass: &mut ReconcilePass<'_>) {
        let first = self.ordinals.start + self.partition().unwrap_or(0);
        let mut counted = self.ordinals.clone();
        if pass.cluster.features.has(Change::UnavailableAbovePartition) {
            counted.start = first.min(counted.end);
        }
        let replicas = counted.end - counted.start;

        let limit = &self.set.spec()["updateStrategy"]["rollingUpdate"]["maxUnavailable"];
        let pods = || self.pods.iter().filter(|(ordinal, _)| counted.contains(ordinal));
        let available = count(pods(), |(_, pod)| pass.is_available(pod, self.set));
        let spare =
            resolve_int_or_percent(limit, replicas, Round::Down).max(1) - (replicas - available);
        let outdated = pods()
            .rev()
            .filter(|(ordinal, _)| **ordinal >= first)
            .map(|(_, pod)| *pod)
            .filter(|pod| pod.is_active() && revisions::of_pod(pod) != self.update.name());
        let replaced = if pass.cluster.features.has(Change::UnavailablePodsReplacedFirst) {
            revisions::next_to_replace(pass, outdated.collect(), spare)
        } else {
            outdated.take(usize::try_from(spare).unwrap_or(0)).collect()
        };
        for pod in replaced {
            self.delete(pass, pod);
        }
    }

    fn replace_next_outdated_pod(&self, pass: &mut ReconcilePass<'_>) {
        for ordinal in
            (self.ordinals.start + self.partition().unwrap_or(0)..self.ordinals.end).rev()
        {
            match self.pods.get(&ordinal) {
                Some(pod) if pod.is_active() && revisions::of_pod(pod) != self.update.name() => {
                    return self.delete(pass, pod);
                }
                Some(pod) if pass.is_available(pod, self.set) => {}
                _ => return,
            }
        }
    }

    fn create(&self, pass: &mut ReconcilePass<'_>, ordinal: i64) {
        self.count_claims(pass, ordinal);
        if !self.create_claims(pass, ordinal) || !pass.may_create(Resource::Pod) {
            return;
        }

        let kept = self.partition().unwrap_or(number(self.set.status(), "currentReplicas"));
        let revision = if uses_rolling_update(self.set) && ordinal < self.ordinals.start + kept {
            self.current
        } else {
            self.update
        };

        let mut pod = pass.new_pod(revisions::template(revision));
        let name = self.pod_name(ordinal);
        pod["metadata"].set("name", &*name);
        let labels = pod["metadata"].ensure("labels");
        labels.set(POD_NAME, &*name);
        labels.set("apps.kubernetes.io/pod-index", ordinal.to_string());
        labels.set(revisions::POD_LABEL, revision.name());

        let spec = pod.ensure("spec");
        spec.set("hostname", name);
        spec.set("subdomain", self.set.spec().text("serviceName"));

        let mut volumes: Vec<_> = self
            .claims(ordinal)
            .map(|(template, claim)| {
                let name = &template["metadata"]["name"];
                json!({ "name": name, "persistentVolumeClaim": { "claimName": claim } })
            })
            .collect();
        let claimed: BTreeSet<_> =
            self.claims(ordinal).map(|(template, _)| template["metadata"].text("name")).collect();
        let others = spec.items("volumes").iter().filter(|it| !claimed.contains(it.text("name")));
        volumes.extend(others.cloned());
        spec.set("volumes", volumes);

        pass.create(Resource::Pod, pod).event("SuccessfulCreate", self.message("create Pod"));
    }

    fn delete(&self, pass: &mut ReconcilePass<'_>, pod: &Object) {
        pass.delete(Verb::Delete, pod).event("SuccessfulDelete", self.message("delete Pod"));
    }

    fn message(&self, action: &str) -> String {
        format!("{action} {{name}} in StatefulSet {} successful", self.set.name())
    }
}
