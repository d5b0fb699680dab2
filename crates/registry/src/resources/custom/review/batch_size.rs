//! How many objects the next call to a conversion webhook takes.
//!
//! kube-apiserver sends each stored object alone, so only that is known to work: a gateway, a body limit or
//! a slow webhook may fail on several. Batches therefore start with one object and grow while they succeed.

use std::time::Duration;

/// The most objects in one call.
const OBJECTS_MAX: usize = 256;
/// The most that a batch grows from one call to the next.
const GROWTH_MAX: usize = 16;
/// What a call should take at most. It only sizes batches, and never fails a call.
const CALL_AIM: Duration = Duration::from_secs(super::TIMEOUT.as_secs() / 2);

pub(super) struct BatchSize {
    next: usize,
    /// It is below every size that has failed.
    ceiling: usize,
}

impl BatchSize {
    pub(super) fn new() -> Self {
        Self { next: 1, ceiling: OBJECTS_MAX }
    }

    pub(super) fn next(&self) -> usize {
        self.next
    }

    /// Grows as far as is safe if each object takes the same time.
    pub(super) fn succeeded(&mut self, took: Duration) {
        let growth = CALL_AIM.as_millis() / took.as_millis().max(1);
        let growth = usize::try_from(growth).unwrap_or(GROWTH_MAX).clamp(1, GROWTH_MAX);
        self.next = (self.next * growth).min(self.ceiling);
    }

    /// Goes back to a single object, whose call shows whether the webhook works at all.
    pub(super) fn failed(&mut self, objects: usize, took: Duration) {
        // There is no time to find the limit by halving if each try takes that long.
        let divisor = if took > CALL_AIM { GROWTH_MAX } else { 2 };
        *self = Self { next: 1, ceiling: (objects / divisor).max(1) };
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The sizes of the first calls, if a batch takes so long for each object and fails above `limit`.
    fn sizes(each: Duration, limit: usize) -> Vec<usize> {
        let mut size = BatchSize::new();
        let call = |_| {
            let objects = size.next();
            let took = each * u32::try_from(objects).unwrap();
            if objects > limit {
                size.failed(objects, took)
            } else {
                size.succeeded(took)
            }
            objects
        };
        (0..8).map(call).collect()
    }

    #[test]
    fn batches_grow_only_as_far_as_the_webhook_is_fast_enough() {
        assert_eq!(sizes(Duration::ZERO, 999), [1, 16, 256, 256, 256, 256, 256, 256]);
        assert_eq!(sizes(Duration::from_millis(200), 999), [1, 16, 64, 64, 64, 64, 64, 64]);
        assert_eq!(sizes(Duration::from_secs(20), 999), [1; 8]);
    }

    #[test]
    fn a_failed_batch_is_followed_by_a_single_object_and_is_not_reached_again() {
        assert_eq!(sizes(Duration::ZERO, 200), [1, 16, 256, 1, 16, 128, 128, 128]);
        let mut size = BatchSize::new();
        size.failed(16, super::super::TIMEOUT);
        size.succeeded(Duration::ZERO);
        assert_eq!(size.next(), 1);
    }
}
