//! The `Retry-After` of one level. It grows while rejections last, so it depends on what happened
//! before a log starts.

use apf::retry_after::RetryAfter;

use crate::trace::SECOND;

/// After so many seconds of rejections, `Retry-After` is at its greatest.
pub(super) const GROWTH_SECONDS: u64 = 32;
/// Enough rejections in a second to make it grow.
const FREQUENT: usize = 8;

#[derive(Debug, Clone, Default)]
pub(super) struct Backoff {
    retry_after: RetryAfter,
    /// The server's clock at the start, in microseconds.
    clock: u64,
}

impl Backoff {
    /// For a start at `phase` microseconds into the server's second, after some seconds of overload.
    pub(super) fn new(phase: u64, overloaded_seconds: u64) -> Self {
        let (mut retry_after, start) = (RetryAfter::default(), 2 * GROWTH_SECONDS);
        for second in start - overloaded_seconds..start {
            (0..FREQUENT).for_each(|_| retry_after.record_drop(second.cast_signed()));
        }
        Self { retry_after, clock: start * SECOND + phase }
    }

    /// Records a rejection, and returns its `Retry-After` in seconds.
    pub(super) fn reject(&mut self, now: u64) -> u64 {
        self.retry_after.record_drop(((self.clock + now) / SECOND).cast_signed());
        self.retry_after.seconds().unsigned_abs()
    }
}
