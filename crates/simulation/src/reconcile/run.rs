//! The state machine that executes a plan, without I/O. It yields the requests, interprets their
//! responses, and decides when the controller runs again.

use std::collections::VecDeque;

use api::json::Fields;
use serde_json::{Value, json};

use crate::reconcile::bounds;
use crate::reconcile::expected::CreatingOwner;
use crate::reconcile::memory::Memory;
use crate::reconcile::step::{Refusal, Step, take_steps};
use crate::{
    Cluster, Controller, Event, Failure, Id, Millis, Plan, Program, Resource, Verb, Write,
};

/// Rejection messages are truncated to this many characters. A webhook's message can be huge, and
/// may be kept for every pod.
const MESSAGE_MAX: usize = 4096;

/// The execution of one plan: the requests still to send, and the results so far.
#[derive(Debug)]
pub struct Run {
    /// The plan being executed. Its `writes` and `warnings` have been moved out, and are empty.
    pub plan: Plan,
    /// The events to record after the writes, in addition to the plan's `state_events`.
    pub(crate) events: Vec<Event>,
    /// The index in `events` of the Event about a rejected write.
    pub(super) rejection_event: Option<usize>,
    pub(super) source: &'static str,
    /// The node's name, if the controller is a kubelet.
    pub(super) host: Option<String>,
    pub(super) steps: VecDeque<Step>,
    memory: Memory,
    creator: Option<CreatingOwner>,
    pub(super) has_written: bool,
    has_failed: bool,
    /// Whether the server rejected the pod's last binding, and this time no node fits. The cause
    /// may be other pods' temporary reservations, so the run is treated as failed and the back-off
    /// continues. Otherwise such pods would trigger each other's retries in a busy loop.
    is_blocked: bool,
    /// Whether an update was skipped because something else has reverted it too many times in a
    /// row.
    pub is_undone: bool,
}

impl Run {
    /// Runs the controller on one object, and prepares the requests of the resulting plan.
    #[must_use]
    pub fn new(
        controller: &Controller,
        cluster: &Cluster,
        id: &Id,
        memory: Memory,
        now: Millis,
    ) -> Self {
        let object = cluster.object(id);
        let mut memory = memory.for_new_plan(object, now);

        let allowance =
            bounds::max_units_per_owner(cluster).saturating_sub(memory.recently_created_units(now));
        let failure = memory.failure.as_ref();
        let mut plan = controller.plan(cluster, id, now, failure, memory.deadline, allowance);
        memory.deadline = plan.deadline;

        let creator = object.and_then(|owner| CreatingOwner::of(cluster, owner, &plan.writes));
        let (steps, is_undone) = take_steps(&mut plan, controller, cluster, &mut memory, now);

        let is_blocked = memory.failure.as_ref().is_some_and(|it| it.verb == Verb::Bind)
            && plan.reserved.is_none()
            && object.is_some_and(|pod| pod.node().is_empty());
        let is_kubelet = matches!(controller.program, Program::Kubelet | Program::Heartbeat);
        let host = object.filter(|_| is_kubelet).map(|object| match id.resource {
            Resource::Pod => object.node().to_owned(),
            _ => object.name().to_owned(),
        });

        Self {
            source: controller.source,
            host,
            events: std::mem::take(&mut plan.warnings),
            rejection_event: None,
            creator,
            plan,
            steps,
            memory,
            has_written: false,
            has_failed: false,
            is_blocked,
            is_undone,
        }
    }

    /// Whether there is nothing to send.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.steps.is_empty() && self.events.is_empty() && self.plan.state_events.is_empty()
    }

    /// Whether this run claims node capacity that a [`crate::scheduler::Round`] could give to another
    /// pod. A retry does not count, because scheduling rounds skip pods whose last run has failed.
    #[must_use]
    pub fn competes_for_room(&self) -> bool {
        self.plan.takes_room && !self.memory.is_retrying()
    }

    /// How many runs on this object have failed in a row before this one.
    #[must_use]
    pub fn earlier_failures(&self) -> i64 {
        self.memory.failures
    }

    /// The total size of the remaining writes. An ordinary object counts as 1, and a large object
    /// as more.
    #[must_use]
    pub fn size(&self) -> usize {
        self.steps.iter().map(|step| step.units).sum()
    }

    /// The node's name, if the controller is a kubelet.
    #[must_use]
    pub fn host(&self) -> Option<&str> {
        self.host.as_deref()
    }

    /// The remaining writes, except dry runs and status writes.
    #[cfg(test)]
    pub(crate) fn planned(&self) -> impl Iterator<Item = &Write> {
        let writes = self.steps.iter().filter(|step| !step.is_dry_run).map(|step| &step.write);
        writes.filter(|write| write.verb != Verb::UpdateStatus)
    }

    /// The next request. After a failure, at most status writes follow, and the deletion of a new
    /// ReplicaSet that its Deployment does not recognize.
    pub fn next_step(&mut self) -> Option<Step> {
        loop {
            let mut step = self.steps.pop_front()?;
            let Write { verb, resource, ref object, .. } = step.write;
            if self.has_failed && (!step.is_sent_after_failure || self.plan.skips_status_on_failure)
            {
                continue;
            }

            let Some(creator) = self.creator.as_ref().filter(|_| verb == Verb::Create) else {
                return Some(step);
            };
            let Some(why) = creator.reason_not_to_create(resource, object, self.memory.strays)
            else {
                step.identifying_fields = creator.identifying_fields(resource, object);
                return Some(step);
            };
            self.fail(verb, Refusal::Rejected(why));
        }
    }

    /// Records the server's response to a request. The object in `response` is used only if the
    /// request was a create.
    pub fn record(&mut self, step: Step, response: Result<Value, Refusal>, now: Millis) {
        let Step { write: Write { verb, resource, event, .. }, is_dry_run, mut name, .. } = step;
        let written = match response {
            Ok(written) => written,
            Err(refusal) => return self.fail(verb, refusal),
        };

        self.has_written |= !is_dry_run;
        if let Some(update) = step.update_hash {
            self.memory.repeats.count_as_sent(update, now);
        }

        let mut why_unusable = None;
        if let Some(creator) = self.creator.as_ref().filter(|_| verb == Verb::Create) {
            written.member("metadata").text("name").clone_into(&mut name);
            why_unusable = creator.why_unusable(&step.identifying_fields, resource, &written);
            if !is_dry_run {
                self.memory.charge_create(step.units, now);
                self.memory.strays += usize::from(why_unusable.is_some());
            }
        }

        self.events.extend(
            event.map(|event| Event { message: event.message.replace("{name}", &name), ..event }),
        );
        if self.steps.is_empty() && !self.has_failed {
            self.events.append(&mut self.plan.success_events);
        }

        if let Some(why) = why_unusable {
            self.fail(verb, Refusal::Rejected(why));
            // Delete a ReplicaSet that its Deployment does not recognize, because it would create
            // pods that nothing counts. Unrecognized objects of other kinds are harmless.
            if resource == Resource::ReplicaSet && !is_dry_run {
                let object = json!({ "metadata": written["metadata"] });
                let write = Write { verb: Verb::Delete, resource, object, event: None };
                self.steps.push_front(Step { is_sent_after_failure: true, ..Step::new(write) });
            }
        }
    }

    /// Marks the run as failed. If the run's first failure is a rejection, it also gets a Warning
    /// event, unless this run is already retrying after a rejection.
    fn fail(&mut self, verb: Verb, refusal: Refusal) {
        if let (false, Refusal::Rejected(message)) = (self.has_failed, refusal) {
            let failure = Failure { verb, message: message.chars().take(MESSAGE_MAX).collect() };
            let event = match self.plan.rejection.take().filter(|_| verb != Verb::UpdateStatus) {
                Some(event) => Event { message: event.message + &failure.message, ..event },
                None => failure.event(),
            };
            if self.memory.failure.is_none() {
                self.rejection_event = Some(self.events.len());
                self.events.push(event);
            }
            self.memory.failure = Some(failure);
        }
        self.has_failed = true;
    }

    /// Ends the run. Returns the state to keep for the next run, if any, and when to run again even
    /// if nothing changes.
    #[must_use]
    pub fn finish(self, now: Millis) -> (Option<Memory>, Option<Millis>) {
        let Self { plan, mut memory, has_written, has_failed, is_blocked, creator, .. } = self;
        let has_failed = has_failed || is_blocked;
        let again = if has_failed {
            Some(memory.back_off(now))
        } else {
            memory.forget_failures();
            // Always reconcile again after a create. If the new object is deleted before it reaches
            // the cache, no change notification would requeue its owner.
            (has_written && (plan.is_full || creator.is_some())).then_some(now)
        };
        let wake = plan.wake.map(|wake| wake - memory.step_back(now));
        (memory.matters(now).then_some(memory), again.into_iter().chain(wake).min())
    }
}
