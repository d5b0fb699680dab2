//! Throttles bulk deletions, so that a lagging watcher can keep up with their events.
//!
//! One small request can delete objects faster than any client reads the events. The server cannot
//! tell quickly whether a client is still reading, because socket buffers absorb seconds of data.
//! The delay therefore depends only on how full the watcher's event buffer is. If a client has
//! stopped reading, that buffer still overflows after a few seconds.

use std::time::Duration;

use tokio::time::Instant;

/// Deletions are not delayed while at most this fraction of the watcher's buffer is in use.
const THROTTLE_THRESHOLD: f64 = 0.25;
/// Sets the strongest throttling: one full watch buffer of delete events per this duration.
const SLOWEST_FILL: Duration = Duration::from_secs(30);
/// The maximum total delay that one watcher can cause. The total is reset when a deletion finds the
/// watcher's buffer empty.
const TOTAL_DELAY_MAX: Duration = Duration::from_secs(30);

/// Schedules deletions at a rate that one watcher can keep up with. All deleting requests share the
/// schedule, so concurrency does not raise the rate.
#[derive(Debug, Default)]
pub(super) struct DeletionPacer {
    last_slot: Option<Instant>,
    paused: Duration,
}

impl DeletionPacer {
    /// Returns the earliest time for the next deletion, or `None` if it need not wait. `fullness`
    /// is the fraction of the watcher's buffer in use, and `share` is the fraction that this
    /// deletion's event will add.
    pub(super) fn next_deletion_time(
        &mut self,
        fullness: f64,
        share: f64,
        now: Instant,
    ) -> Option<Instant> {
        if fullness == 0.0 {
            *self = Self::default();
        }
        if fullness <= THROTTLE_THRESHOLD || self.paused >= TOTAL_DELAY_MAX {
            return None;
        }
        let urgency = (fullness - THROTTLE_THRESHOLD) / (1.0 - THROTTLE_THRESHOLD);
        let pause = SLOWEST_FILL.mul_f64(share * urgency * urgency);
        self.paused += pause;
        self.last_slot = Some(self.last_slot.map_or(now, |last| last.max(now)) + pause);
        self.last_slot
    }
}
