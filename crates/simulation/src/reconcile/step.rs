//! The requests that carry out a plan's writes.

use std::collections::VecDeque;

use api::json::Fields;

use crate::reconcile::bounds::{self, ENDED_MAX};
use crate::reconcile::expected::IdentifyingFields;
use crate::reconcile::memory::Memory;
use crate::reconcile::repeats::hash_of_update;
use crate::reconcile::verbs;
use crate::{Cluster, Controller, Millis, Plan, Verb, Write};

/// One request. Pass it to [`Run::record`](super::Run::record) with its response.
#[derive(Debug)]
pub struct Step {
    /// The write to send. The caller may move its `object` out.
    pub write: Write,
    /// Whether it is sent as a dry run.
    pub is_dry_run: bool,
    /// Whether only the object's `replicas` are sent, to its subresource `scale`.
    pub is_scale: bool,
    /// Whether this update is authorized as a `patch`.
    pub is_patch: bool,
    /// Whether the step is sent even after an earlier request has failed, unless the plan sets
    /// `skips_status_on_failure`.
    pub(super) is_sent_after_failure: bool,
    pub(super) name: String,
    /// For an update, the hash by which its repetitions are counted.
    pub(super) update_hash: Option<u64>,
    /// For a create, the fields that admission must leave as they were sent.
    pub(super) identifying_fields: IdentifyingFields,
    pub(super) units: usize,
}

impl Step {
    pub(super) fn new(write: Write) -> Self {
        let name = write.object.member("metadata").text("name").to_owned();
        let is_sent_after_failure = write.verb == Verb::UpdateStatus;
        Self {
            units: bounds::units(&write.object),
            write,
            is_dry_run: false,
            is_scale: false,
            is_patch: false,
            is_sent_after_failure,
            name,
            update_hash: None,
            identifying_fields: IdentifyingFields::new(),
        }
    }
}

/// Why a request has failed.
#[derive(Debug)]
pub enum Refusal {
    /// The write conflicted with a concurrent change to the object, or the object is gone.
    Outdated,
    /// The server or the run's own checks rejected the write, with this message.
    Rejected(String),
}

/// Moves the writes out of a plan, and returns their requests. Also returns whether an update was
/// left out, because something else has reverted it too many times in a row.
pub(super) fn take_steps(
    plan: &mut Plan,
    controller: &Controller,
    cluster: &Cluster,
    memory: &mut Memory,
    now: Millis,
) -> (VecDeque<Step>, bool) {
    let earlier_repeats = std::mem::take(&mut memory.repeats);
    let mut steps = VecDeque::new();
    let mut is_undone = false;
    for mut write in std::mem::take(&mut plan.writes) {
        let update_hash = hash_of_update(cluster, &write);
        if update_hash.is_some_and(|it| !memory.repeats.admit(it, &earlier_repeats, now)) {
            is_undone = true;
            continue;
        }

        if write.verb == Verb::Create && memory.strays > 0 {
            let trial = Write { object: write.object.clone(), event: None, ..write };
            steps.push_back(Step { is_dry_run: true, ..Step::new(trial) });
        }
        // Drop the event if the owner has created many objects recently. Events outlive their
        // pods, and would pile up.
        if write.verb == Verb::Create && memory.recently_created_units(now) > ENDED_MAX {
            write.event = None;
        }

        let is_scale = plan.scales && write.verb == Verb::Update;
        let is_patch = verbs::is_patch(controller, cluster, &write);
        steps.push_back(Step { is_scale, is_patch, update_hash, ..Step::new(write) });
    }
    (steps, is_undone)
}
