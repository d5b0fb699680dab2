//! Detects a stalled writer thread: writes are pending but none completes, for example because of a
//! deadlock or a hung disk.

use std::io;
use std::sync::Arc;
use std::sync::atomic::{AtomicU32, AtomicUsize, Ordering};
use std::sync::mpsc::{RecvTimeoutError, SyncSender, sync_channel};
use std::time::Duration;

/// The interval between checks for a stall. Checks are counted instead of elapsed time, so that a
/// suspended process does not report a stall when it resumes.
pub(super) const TICK: Duration = Duration::from_secs(5);
/// This many ticks without progress count as a stall. That is at least a minute, which is the
/// default `--request-timeout`.
pub(super) const STALLED_TICKS: u32 = 13;
const STALLED: &str = "writes are waiting, but the store has committed none for a minute";

#[derive(Debug, Default)]
pub(super) struct StallDetector {
    waiting: AtomicUsize,
    /// How many ticks in a row have found waiting writes and no progress.
    ticks: AtomicU32,
}

/// A guard that counts one write as waiting until the guard is dropped.
pub(super) struct WaitingWrite(Arc<StallDetector>);

impl WaitingWrite {
    /// Marks the write as answered, which resets the stall timer. Merely dropping the guard does
    /// not.
    pub(super) fn finish(self) {
        self.0.record_progress();
    }
}

impl Drop for WaitingWrite {
    fn drop(&mut self) {
        self.0.waiting.fetch_sub(1, Ordering::Relaxed);
    }
}

impl StallDetector {
    /// Spawns a thread that calls `tick` at every `period`, until the returned sender is dropped.
    pub(super) fn spawn_tick_thread(
        self: Arc<Self>,
        period: Duration,
    ) -> io::Result<SyncSender<()>> {
        let (stop, stopped) = sync_channel(0);
        let span = tracing::Span::current();
        std::thread::Builder::new().name("storage-stalls".to_owned()).spawn(move || {
            while stopped.recv_timeout(period) == Err(RecvTimeoutError::Timeout) {
                span.in_scope(|| self.tick());
            }
        })?;
        Ok(stop)
    }

    pub(super) fn track_waiting_write(self: &Arc<Self>) -> WaitingWrite {
        self.waiting.fetch_add(1, Ordering::Relaxed);
        WaitingWrite(Arc::clone(self))
    }

    /// Resets the stall timer, because the writer has made progress or no write is waiting.
    pub(super) fn record_progress(&self) {
        if self.ticks.swap(0, Ordering::Relaxed) >= STALLED_TICKS {
            tracing::warn!("writes are no longer stalled");
        }
    }

    pub(super) fn tick(&self) {
        let waiting = self.waiting.load(Ordering::Relaxed);
        if waiting == 0 {
            self.record_progress();
        } else if self.ticks.fetch_add(1, Ordering::Relaxed) + 1 == STALLED_TICKS {
            tracing::error!(waiting, "{STALLED}");
        }
    }

    pub(super) fn failure(&self) -> Option<String> {
        (self.ticks.load(Ordering::Relaxed) >= STALLED_TICKS).then(|| STALLED.to_owned())
    }
}

#[cfg(test)]
mod tests {
    use eventually::wait_for;

    use super::*;

    #[test]
    fn the_thread_reports_a_write_that_keeps_waiting_and_ends_with_its_sender() {
        let detector = Arc::<StallDetector>::default();
        let stop = Arc::clone(&detector).spawn_tick_thread(Duration::from_millis(1)).unwrap();

        let write = detector.track_waiting_write();
        wait_for("the stall").until(|| detector.failure(), Option::is_some);
        drop(write);
        wait_for("the end of the stall").until(|| detector.failure(), Option::is_none);

        drop(stop);
        wait_for("the thread to end").until(|| Arc::strong_count(&detector), |count| *count == 1);
    }
}
