//! What a controller remembers about one object between its runs.

use crate::cluster::object::Object;
use crate::reconcile::bounds::{MILLIS_PER_UNIT, RETRY_MAX};
use crate::reconcile::repeats::RepeatedUpdates;
use crate::{Failure, Millis, backoff};

/// The retry and rate limit state that a controller keeps for one object between runs. Losing it,
/// as in a restart, is safe.
#[derive(Debug, Default, Clone)]
pub struct Memory {
    /// The uid and generation of the object. A new generation resets the counters.
    subject: (String, i64),
    /// How many runs in a row have failed, and the last rejection.
    pub(super) failures: i64,
    pub(super) failure: Option<Failure>,
    /// How many created objects admission has made unrecognizable to their owner. Once this is
    /// above zero, each create is tried as a dry run first.
    pub(super) strays: usize,
    /// The state of the create rate limiter: the time at which the full burst is available again.
    burst_refilled_at: Millis,
    pub(super) repeats: RepeatedUpdates,
    /// The previous plan's deadline.
    pub(super) deadline: Option<Millis>,
    /// When the latest plan was made.
    planned_at: Millis,
}

impl Memory {
    /// Whether the last run has failed, so that a retry is already scheduled.
    #[must_use]
    pub const fn is_retrying(&self) -> bool {
        self.failures > 0
    }

    /// Whether this state can still affect a future run. If not, the caller can drop it.
    #[must_use]
    pub fn matters(&self, now: Millis) -> bool {
        self.is_retrying()
            || self.strays > 0
            || self.burst_refilled_at > now
            || self.repeats.has_recent(now)
            || self.deadline.is_some()
    }

    /// The part of this state that still holds for a plan that is made now, for this version of
    /// the object.
    pub(super) fn for_new_plan(mut self, object: Option<&Object>, now: Millis) -> Self {
        self.follow_clock(now);
        let subject = object.map(|it| (it.uid().to_owned(), it.generation())).unwrap_or_default();
        if self.subject != subject {
            // Reset the counters, but keep the last error if this is still the same object.
            // Otherwise the condition that reports the error would be removed.
            let Self { failure, deadline, .. } =
                if self.subject.0 == subject.0 { self } else { Self::default() };
            self = Self { subject, failure, deadline, ..Self::default() };
        }
        Self { planned_at: now, ..self }
    }

    /// How many size units of earlier creates still count against the rate limit.
    pub(super) fn recently_created_units(&self, now: Millis) -> usize {
        usize::try_from((self.burst_refilled_at - now) / MILLIS_PER_UNIT).unwrap_or(0)
    }

    /// Counts a created object of this size against the rate limit.
    pub(super) fn charge_create(&mut self, units: usize, now: Millis) {
        let cost = Millis::try_from(units).unwrap_or(0) * MILLIS_PER_UNIT;
        self.burst_refilled_at = self.burst_refilled_at.max(now) + cost;
    }

    /// Counts a failed run, and returns when to retry it.
    pub(super) fn back_off(&mut self, now: Millis) -> Millis {
        self.failures += 1;
        now + backoff(self.failures).min(RETRY_MAX)
    }

    pub(super) fn forget_failures(&mut self) {
        self.failures = 0;
        self.failure = None;
    }

    /// How far the clock is known to have stepped back since the latest plan.
    pub(super) fn step_back(&self, now: Millis) -> Millis {
        (self.planned_at - now).max(0)
    }

    /// Moves the remembered times back with the clock, so that no wait grows by its step.
    fn follow_clock(&mut self, now: Millis) {
        let step = self.step_back(now);
        self.burst_refilled_at -= step;
        self.repeats.move_back(step);
        self.deadline = self.deadline.map(|deadline| deadline - step);
    }
}
