//! Lets the writer thread recover from a failed or full disk, by checking the disk periodically.

use std::time::Duration;

use tasks::Backoff;
use tokio::time::Instant;

use super::journal::Journal;
use super::tools::Contents;
use super::writer::JournalWriter;
use crate::backend::Change;
use crate::backend::SpaceClass;

/// How often the writer polls for requests while the disk is failed or full.
pub(super) const REQUEST_POLL: Duration = Duration::from_millis(5);

/// The backoff between checks. Each check of a failed disk reopens the whole store.
const PAUSE_MIN: Duration = Duration::from_millis(250);
const PAUSE_MAX: Duration = Duration::from_secs(8);

/// The state of the recovery from a failed or full disk.
#[derive(Default)]
pub(super) struct DiskFailure {
    /// The changes that were in flight when the disk failed. Each may or may not be on disk.
    pub(super) uncertain: Vec<Change>,
    /// The time of the next check, and the current backoff.
    next: Option<(Instant, Duration)>,
    /// Set if the log could be reopened but lacks acknowledged changes. No more checks follow.
    is_permanent: bool,
}

impl DiskFailure {
    /// Whether a check is due. The first call only starts the backoff.
    fn is_due(&mut self) -> bool {
        let now = Instant::now();
        let (at, pause) = *self.next.get_or_insert((now + PAUSE_MIN, PAUSE_MIN));
        if self.is_permanent || now < at {
            return false;
        }
        let pause = Backoff { first: PAUSE_MIN, max: PAUSE_MAX }.after(pause);
        self.next = Some((now + pause, pause));
        true
    }
}

impl<J: Journal> JournalWriter<J> {
    /// Whether the disk is failed or full.
    pub(super) fn is_degraded(&self) -> bool {
        self.engine.failure().is_some() || self.engine.is_full()
    }

    /// Checks whether a failed or full disk has recovered, if a check is due.
    pub(super) fn check_disk(&mut self) {
        if !self.is_degraded() {
            self.disk_failure = DiskFailure::default();
        } else if self.disk_failure.is_due() {
            if self.engine.failure().is_some() {
                self.reopen();
            } else if self.journal.room(SpaceClass::Usual) > 0 {
                self.engine.set_full(false);
            }
        }
    }

    fn reopen(&mut self) {
        match self.journal.reopen() {
            Ok(recovered) => self.resume(&recovered),
            Err(error) => tracing::warn!(%error, "the store is still read-only"),
        }
    }

    /// Makes the store writable again after the log was reopened. If `recovered` lacks an
    /// acknowledged write, the store stays read-only permanently.
    fn resume(&mut self, recovered: &Contents) {
        let uncertain = std::mem::take(&mut self.disk_failure.uncertain);
        // These changes were reported as failed. Apply the ones that reached the disk, as a restart
        // would.
        for change in uncertain {
            if self.engine.revision() < recovered.revision
                && let Err(error) = self.engine.apply(&change)
            {
                tracing::error!(%error, "a change on disk conflicts with the index");
            }
        }
        if !self.engine.has_exact_contents(recovered.revision, &recovered.entries) {
            self.disk_failure.is_permanent = true;
            self.engine
                .fail("the disk lost changes that were acknowledged; they are kept in memory only");
            return;
        }
        self.engine.clear_failure();
        tracing::warn!("the store takes changes again");
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(start_paused = true)]
    async fn the_pause_between_checks_doubles_up_to_its_limit() {
        let mut failure = DiskFailure::default();
        assert!(!failure.is_due());
        for millis in [250, 500, 1000, 2000, 4000, 8000, 8000] {
            tokio::time::advance(Duration::from_millis(millis - 1)).await;
            assert!(!failure.is_due(), "{millis}");
            tokio::time::advance(Duration::from_millis(1)).await;
            assert!(failure.is_due(), "{millis}");
        }
    }
}
