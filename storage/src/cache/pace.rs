//! Slows the deletion of many objects down to the speed of a watcher that has fallen behind.
//!
//! A few bytes of request can delete objects faster than any client reads them. Whether a client still
//! reads cannot be seen for seconds, because of the buffers of sockets. So the pause depends only on how
//! full the watcher's buffer is, and a client that has stopped reading overflows it after a few seconds.

use std::time::Duration;

use tokio::time::Instant;

/// Up to this fullness of the buffer there is no pause.
const UNPACED: f64 = 0.25;
/// At the slowest pace, deletions take this long to fill a whole buffer.
const SLOWEST_FILL: Duration = Duration::from_secs(30);
/// The limit on the total pause that one watcher can cause before it has caught up.
const PAUSES_MAX: Duration = Duration::from_secs(30);

/// The pauses for one watcher. All deleters share them, so that many are no faster than one.
#[derive(Debug, Default)]
pub(super) struct DeletionPacer {
    last_slot: Option<Instant>,
    paused: Duration,
}

impl DeletionPacer {
    /// The earliest time for a deletion whose event fills the fraction `share` of the buffer;
    /// `None` if no pause is needed.
    pub(super) fn next_slot(&mut self, fullness: f64, share: f64, now: Instant) -> Option<Instant> {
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
