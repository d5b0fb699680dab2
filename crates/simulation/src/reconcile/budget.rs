//! Enforces the limits from `bounds` on the writes of one reconcile.
//!
//! Once a plan has reached its size limit, further writes are dropped, except status updates.
//! A dropped write does not count as a failure, and is left to a later plan. Controllers must stay
//! correct no matter which write is the last to fit.

use api::json::Fields;
use serde_json::Value;

use crate::cluster::object::{Object, Resource};
use crate::reconcile::bounds::{self, ENDED_MAX, PLAN_MAX};
use crate::{ReconcilePass, Verb};

/// Tracks how much of the write limits one controller pass has used. Sizes are in the units of
/// `bounds`, in which an ordinary pod is 1.
#[derive(Default)]
pub(crate) struct WriteBudget {
    /// How many size units the rate limit allows this reconcile to create.
    allowance: usize,
    /// Extra size units charged for each pod if the owner's selector is large, because every pass
    /// matches each pod against that selector.
    surcharge: usize,
    /// How many objects the owner has, and their size.
    held_count: usize,
    held: usize,
    /// How many objects this plan creates, and their size.
    created_count: usize,
    created: usize,
    written: usize,
    /// Whether a limit on creates has been reached. Updates and deletes are still allowed.
    pub(crate) create_limit_reached: bool,
}

impl WriteBudget {
    pub(crate) fn new(owner: &Object, allowance: usize) -> Self {
        let selector = owner.selector.as_ref().map(|_| owner.spec().member("selector"));
        let surcharge = selector.map_or(0, |selector| bounds::units(selector) - 1);
        Self { allowance, surcharge, ..Self::default() }
    }
}

impl ReconcilePass<'_> {
    /// Counts an existing pod, claim or EndpointSlice against the limit on what one object may own.
    pub(crate) fn count_as_owned(&mut self, object: &Object) {
        self.budget.held_count += 1;
        self.budget.held += object.units() + self.budget.surcharge;
    }

    /// Whether the limits allow creating one more object. Call this first, to avoid building an
    /// object that would be dropped.
    pub(crate) fn may_create(&mut self, resource: Resource) -> bool {
        let WriteBudget { allowance, held, created, create_limit_reached, .. } = self.budget;
        if self.plan.is_full || create_limit_reached {
            return false;
        }
        let most = bounds::max_units_per_owner(self.cluster);
        if matches!(resource, Resource::Pod | Resource::Claim | Resource::EndpointSlice)
            && held + created >= most
        {
            self.warn_owner_limit_reached(most);
        } else if created >= allowance {
            self.has_reached(self.now + 1000);
        } else {
            return true;
        }
        self.budget.create_limit_reached = true;
        false
    }

    pub(crate) fn warn_owner_limit_reached(&mut self, most: usize) {
        self.warn(
            "SimulationLimit",
            format!(
                "No more is created: one object may have {most} pods, claims or EndpointSlices, \
                 and a large one counts as several"
            ),
        );
    }

    /// Charges a write to the budget. Returns false if the write exceeds a limit and must be
    /// dropped.
    pub(crate) fn try_charge_write(
        &mut self,
        verb: Verb,
        resource: Resource,
        object: &Value,
    ) -> bool {
        if verb == Verb::UpdateStatus {
            return true;
        }
        if self.plan.is_full || (verb == Verb::Create && !self.may_create(resource)) {
            return false;
        }

        let units = bounds::units(object);
        let budget = &mut self.budget;
        budget.written += units;
        if verb == Verb::Create {
            budget.created_count += 1;
            budget.created += units + budget.surcharge;
        }

        let batch = match self.failure {
            Some(_) => 1,
            // A Job's pods start together. Otherwise the first could fail the Job before the others
            // exist.
            None if self.object.id.resource == Resource::Job => usize::MAX,
            None => bounds::create_batch_size(self.cluster.pod_count(), budget.held_count),
        };
        self.plan.is_full = budget.written >= PLAN_MAX || budget.created_count >= batch;
        true
    }

    /// Whether `total` pods fit the per-owner limit, assuming each is as large as the largest in
    /// `pods`.
    pub(crate) fn has_room_for(&self, total: i64, pods: &[&Object]) -> bool {
        let each = pods.iter().map(|pod| pod.units()).max().unwrap_or(1) + self.budget.surcharge;
        usize::try_from(total)
            .is_ok_and(|total| total <= bounds::max_units_per_owner(self.cluster) / each)
    }

    /// Deletes the oldest succeeded and failed pods if their total size exceeds `ENDED_MAX`. Skips
    /// pods with a finalizer, such as pods that their Job has not counted yet.
    pub(crate) fn delete_excess_ended_pods(&mut self, pods: &[&Object]) {
        let mut ended: Vec<_> = pods
            .iter()
            .filter(|pod| pod.has_ended && !pod.is_deleted && pod.summary.finalizers.is_empty())
            .collect();
        ended.sort_by_cached_key(|pod| std::cmp::Reverse(pod.created()));
        let mut kept = 0;
        for pod in ended {
            if kept >= ENDED_MAX {
                self.delete(Verb::Delete, pod);
            }
            kept += pod.units() + self.budget.surcharge;
        }
    }
}
