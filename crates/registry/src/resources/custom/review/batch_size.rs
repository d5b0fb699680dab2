//! Chooses how many objects to send in the next call to a conversion webhook.
//!
//! kube-apiserver sends one stored object per call, so webhooks are only known to handle that. A
//! larger batch may fail because of a gateway, a body size limit or a slow webhook. Batches
//! therefore start with one object and grow as long as calls succeed.

use std::time::Duration;

/// The maximum number of objects in one call.
const OBJECTS_MAX: usize = 256;
/// The maximum factor by which a batch grows from one call to the next.
const GROWTH_MAX: usize = 16;
/// The target duration of a call. It is used only to choose batch sizes, and is not a timeout.
const TARGET_CALL_DURATION: Duration = Duration::from_secs(super::TIMEOUT.as_secs() / 2);

/// The number of objects to send to a conversion webhook at once, adapted to its responses during
/// one request.
pub(crate) struct BatchSize {
    next: usize,
    /// The largest size to try, which is below every size that has failed.
    ceiling: usize,
    /// The size and duration of the last full batch, unless a call has failed since.
    last: Option<(usize, Duration)>,
}

impl BatchSize {
    pub(crate) fn new() -> Self {
        Self { next: 1, ceiling: OBJECTS_MAX, last: None }
    }

    pub(super) fn next(&self) -> usize {
        self.next
    }

    /// Records a successful call, and uses its duration to size the next batch, aiming for
    /// [`TARGET_CALL_DURATION`].
    pub(super) fn record_success(&mut self, objects: usize, took: Duration) {
        // Ignore a partial batch: its duration says little about a full one.
        if objects < self.next {
            return;
        }
        let if_proportional = objects.saturating_mul(divide_durations(TARGET_CALL_DURATION, took));
        let if_partly_fixed = match self.last {
            Some((fewer, before)) if fewer < objects => {
                let steps = divide_durations(
                    TARGET_CALL_DURATION.saturating_sub(took),
                    took.abs_diff(before),
                );
                objects.saturating_add(steps.saturating_mul(objects - fewer))
            }
            // Estimating the constant overhead per call needs timings for two different batch
            // sizes, so double the size. That is safe, because twice this duration is still within
            // the timeout.
            None if took < TARGET_CALL_DURATION => objects * 2,
            _ => objects,
        };
        let most = (objects * GROWTH_MAX).min(self.ceiling);
        self.next = if_proportional.max(if_partly_fixed).min(most);
        self.last = Some((objects, took));
    }

    /// Records a failed call. The next call sends a single object, which shows whether the webhook
    /// works at all.
    pub(super) fn record_failure(&mut self, objects: usize, took: Duration) {
        // After a slow failure, lower the ceiling sharply. Repeated halving would take too long.
        let divisor = if took > TARGET_CALL_DURATION { GROWTH_MAX } else { 2 };
        *self = Self { next: 1, ceiling: (objects / divisor).max(1), last: None };
    }
}

/// Returns `whole / part`, rounded down.
fn divide_durations(whole: Duration, part: Duration) -> usize {
    usize::try_from(whole.as_millis() / part.as_millis().max(1)).unwrap_or(usize::MAX)
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns the first eight batch sizes for a webhook that takes `each` per object and fails on
    /// more than `limit` objects.
    fn sizes(each: Duration, limit: usize) -> Vec<usize> {
        sizes_with_delay(Duration::ZERO, each, limit)
    }

    fn sizes_with_delay(fixed: Duration, each: Duration, limit: usize) -> Vec<usize> {
        let mut size = BatchSize::new();
        let call = |_| {
            let objects = size.next();
            let took = fixed + each * u32::try_from(objects).unwrap();
            if objects > limit {
                size.record_failure(objects, took);
            } else {
                size.record_success(objects, took);
            }
            objects
        };
        (0..8).map(call).collect()
    }

    #[test]
    fn webhook_latency_limits_the_batch_size() {
        assert_eq!(sizes(Duration::ZERO, 999), [1, 16, 256, 256, 256, 256, 256, 256]);
        assert_eq!(sizes(Duration::from_millis(200), 999), [1, 16, 64, 64, 64, 64, 64, 64]);
        assert_eq!(sizes(Duration::from_secs(20), 999), [1; 8]);
    }

    #[test]
    fn a_constant_delay_per_call_does_not_keep_batches_small() {
        let sizes = |each| sizes_with_delay(Duration::from_secs(8), each, 999);
        assert_eq!(sizes(Duration::ZERO), [1, 2, 32, 256, 256, 256, 256, 256]);
        assert_eq!(sizes(Duration::from_secs(1)), [1, 2, 7, 7, 7, 7, 7, 7]);
    }

    #[test]
    fn after_a_failure_batches_restart_at_one_and_stay_below_the_failed_size() {
        assert_eq!(sizes(Duration::ZERO, 200), [1, 16, 256, 1, 16, 128, 128, 128]);
        let mut size = BatchSize::new();
        size.record_failure(16, super::super::TIMEOUT);
        size.record_success(1, Duration::ZERO);
        assert_eq!(size.next(), 1);
    }
}
