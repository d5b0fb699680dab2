//! Slows the deletion of many objects down to the speed of a watcher that has fallen behind.
//!
//! One small request can delete objects faster than any client reads the events. Socket buffers
//! hide for seconds whether a client is still reading. So the pause depends only on how full the
//! watcher's buffer is. A client that has stopped reading overflows that buffer after a few
//! seconds.

use std::time::Duration;

use tokio::time::Instant;

/// Deletions are not delayed while at most this fraction of the watcher's buffer is in use.
const UNPACED: f64 = 0.25;
/// At the slowest pace, deletions take this long to fill a whole buffer.
const SLOWEST_FILL: Duration = Duration::from_secs(30);
/// The limit on the total pause that one watcher can cause before it has caught up.
const PAUSES_MAX: Duration = Duration::from_secs(30);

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
        if fullness <= UNPACED || self.paused >= PAUSES_MAX {
            return None;
        }
        let urgency = (fullness - UNPACED) / (1.0 - UNPACED);
        let pause = SLOWEST_FILL.mul_f64(share * urgency * urgency);
        self.paused += pause;
        self.last_slot = Some(self.last_slot.map_or(now, |last| last.max(now)) + pause);
        self.last_slot
    }
}
