//! Simulates the `Retry-After` header of one priority level. The value grows while rejections
//! continue, so it also depends on rejections before the audit log starts.

use apf::retry_after::RetryAfter;

use crate::trace::SECOND;

/// `Retry-After` reaches its maximum after this many seconds of rejections.
pub(super) const GROWTH_SECONDS: u64 = 32;
/// This many rejections in a second are enough to make `Retry-After` grow.
const OVERLOAD_REJECTIONS_PER_SECOND: usize = 8;

#[derive(Debug, Clone, Default)]
pub(super) struct RetryAfterState {
    retry_after: RetryAfter,
    /// The server's clock at the start, in microseconds.
    clock: u64,
}

impl RetryAfterState {
    /// Creates the state of a level that has been rejecting requests for the last
    /// `overloaded_seconds`. `phase` is the sub-second part of the server's clock when the
    /// simulation starts, in microseconds.
    pub(super) fn new(phase: u64, overloaded_seconds: u64) -> Self {
        let mut retry_after = RetryAfter::default();
        let start = 2 * GROWTH_SECONDS;
        for second in start - overloaded_seconds..start {
            (0..OVERLOAD_REJECTIONS_PER_SECOND)
                .for_each(|_| retry_after.record_drop(second.cast_signed()));
        }
        Self { retry_after, clock: start * SECOND + phase }
    }

    /// Records a rejection, and returns its `Retry-After` in seconds.
    pub(super) fn reject(&mut self, now: u64) -> u64 {
        self.retry_after.record_drop(((self.clock + now) / SECOND).cast_signed());
        self.retry_after.seconds().unsigned_abs()
    }
}
