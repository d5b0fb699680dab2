//! The way from requests to the log: a queue with bounds, in events and in bytes.

use std::sync::Arc;

use audit::Event;
use tokio::sync::mpsc::{self, OwnedPermit};
use tokio::sync::{OwnedSemaphorePermit, Semaphore, oneshot};
use tokio_util::sync::CancellationToken;

use super::destination::Output;
use super::writer::Writer;
use crate::config::{AuditLogFlags, AuditMode};
use crate::metrics::AuditMetrics;

/// Events that wait to be written, where requests wait for them.
const WAITING_MAX: usize = 1024;
/// How large the events may be together that wait, in units of a kilobyte.
const WAITING_KILOBYTES_MAX: u32 = 64 * 1024;
/// Who loses events that the queue has no place for.
const BUFFERED: &str = "buffered";

/// The way to the log.
pub(super) struct Sink {
    queue: mpsc::Sender<Waiting>,
    room: Arc<Semaphore>,
    mode: AuditMode,
    metrics: AuditMetrics,
    closing: CancellationToken,
    closed: CancellationToken,
}

/// An event that waits to be written.
pub(super) struct Waiting {
    pub(super) event: Event,
    /// Who waits for it.
    pub(super) written: Option<oneshot::Sender<bool>>,
    _room: OwnedSemaphorePermit,
}

/// A place in the queue.
pub(super) struct Place {
    permit: OwnedPermit<Waiting>,
    room: OwnedSemaphorePermit,
    waits: bool,
    must_succeed: bool,
}

impl Place {
    /// Puts an event into the queue at once. The future waits for what the mode says, and says
    /// whether the request may go on.
    pub(super) fn put(self, event: Event) -> impl Future<Output = bool> + Send {
        let Self { permit, room, waits, must_succeed } = self;
        let (sender, receiver) = oneshot::channel();
        permit.send(Waiting { event, written: waits.then_some(sender), _room: room });
        async move {
            if !waits {
                return true;
            }
            // A writer that is gone wrote nothing.
            let written = receiver.await.unwrap_or(false);
            written || !must_succeed
        }
    }
}

impl Sink {
    /// Starts the writer of a log.
    #[must_use]
    pub(super) fn start(
        flags: &AuditLogFlags,
        output: Box<dyn Output>,
        metrics: AuditMetrics,
    ) -> Self {
        let length = match &flags.mode {
            AuditMode::Batch(batch) => batch.buffer_size,
            AuditMode::Blocking | AuditMode::BlockingStrict => WAITING_MAX,
        };
        let (queue, waiting) = mpsc::channel(length);
        let (closing, closed) = (CancellationToken::new(), CancellationToken::new());
        let writer = Writer::new(flags, output, metrics.clone());
        let (told, done) = (closing.clone(), closed.clone().drop_guard());
        tokio::spawn(async move {
            writer.run(waiting, told).await;
            drop(done);
        });
        let room = Arc::new(Semaphore::new(WAITING_KILOBYTES_MAX as usize));
        Self { queue, room, mode: flags.mode.clone(), metrics, closing, closed }
    }

    /// Puts an event into the queue and waits as the mode says: for a place and until it was
    /// written, or not at all. Says whether the request may go on.
    pub(super) async fn tell(&self, event: Event) -> bool {
        match self.place(&event).await {
            Some(place) => place.put(event).await,
            None => self.mode != AuditMode::BlockingStrict,
        }
    }

    /// A place for an event, for which the modes that block wait; none if the event is lost.
    pub(super) async fn place(&self, event: &Event) -> Option<Place> {
        if let AuditMode::Batch(_) = self.mode {
            return self.place_at_once(event);
        }
        let room = Arc::clone(&self.room).acquire_many_owned(kilobytes(event)).await.ok();
        let permit = self.queue.clone().reserve_owned().await.ok();
        let (Some(room), Some(permit)) = (room, permit) else {
            self.lost(event);
            return None;
        };
        let must_succeed = self.mode == AuditMode::BlockingStrict;
        Some(Place { permit, room, waits: true, must_succeed })
    }

    fn place_at_once(&self, event: &Event) -> Option<Place> {
        let room = Arc::clone(&self.room).try_acquire_many_owned(kilobytes(event)).ok();
        let permit = self.queue.clone().try_reserve_owned().ok();
        let (Some(room), Some(permit)) = (room, permit) else {
            self.lost(event);
            return None;
        };
        Some(Place { permit, room, waits: false, must_succeed: false })
    }

    /// Puts an event into the queue for which nobody can wait.
    pub(super) fn tell_at_once(&self, event: Event) {
        if let Some(place) = self.place_at_once(&event) {
            drop(place.put(event));
        }
    }

    fn lost(&self, event: &Event) {
        self.metrics.failed(BUFFERED, 1);
        tracing::error!(
            audit_id = event.facts.audit_id,
            "an audit event is lost: the queue of the log is full or closed"
        );
    }

    /// Writes what waits, after which nothing more is written.
    pub(super) async fn close(&self) {
        self.closing.cancel();
        self.closed.cancelled().await;
    }
}

/// How much room an event takes; never more than there is.
fn kilobytes(event: &Event) -> u32 {
    let kilobytes = u32::try_from(event.size_bytes() / 1024 + 1).unwrap_or(u32::MAX);
    kilobytes.min(WAITING_KILOBYTES_MAX)
}

#[cfg(test)]
mod tests {
    use std::io;
    use std::sync::mpsc as blocking;
    use std::time::Duration;

    use audit::{Level, Stage};

    use super::super::notes::Course;
    use super::super::notes::tests::begun;
    use super::*;
    use crate::config::BatchFlags;

    /// A log that takes a line when it is told to, and can fail.
    struct Gate(blocking::Receiver<bool>, mpsc::Sender<String>);

    impl Output for Gate {
        fn write(&mut self, line: &str) -> io::Result<()> {
            match self.0.recv() {
                Ok(true) => {
                    drop(self.1.try_send(line.to_owned()));
                    Ok(())
                }
                _ => Err(io::Error::other("closed")),
            }
        }
    }

    fn sink(mode: AuditMode) -> (Sink, blocking::Sender<bool>, mpsc::Receiver<String>) {
        let (open, gate) = blocking::channel();
        let (lines, written) = mpsc::channel(100);
        let flags = AuditLogFlags { mode, ..AuditLogFlags::to_stdout() };
        (Sink::start(&flags, Box::new(Gate(gate, lines)), AuditMetrics::for_tests()), open, written)
    }

    fn event() -> Event {
        let notes = begun(Level::Metadata, Course::Usual { streams: false });
        notes.event(Stage::ResponseComplete, None).unwrap()
    }

    #[tokio::test]
    async fn a_blocking_log_holds_up_the_request_until_its_event_is_written() {
        let (sink, open, mut written) = sink(AuditMode::Blocking);
        let mut told = std::pin::pin!(sink.tell(event()));
        tokio::select! {
            biased;
            _told = &mut told => panic!("told before it was written"),
            () = tokio::task::yield_now() => {}
        }
        open.send(true).unwrap();
        assert!(told.await);
        assert!(written.recv().await.unwrap().contains("\"stage\":\"ResponseComplete\""));
    }

    #[tokio::test]
    async fn only_a_strict_log_refuses_requests_whose_events_it_cannot_write() {
        for (mode, goes_on) in [(AuditMode::Blocking, true), (AuditMode::BlockingStrict, false)] {
            let (sink, open, _written) = sink(mode);
            open.send(false).unwrap();
            assert_eq!(sink.tell(event()).await, goes_on);
        }
    }

    #[tokio::test]
    async fn a_batching_log_holds_nobody_up_and_loses_what_it_has_no_place_for() {
        let batch = BatchFlags { buffer_size: 2, ..BatchFlags::default() };
        let (sink, open, mut written) = sink(AuditMode::Batch(batch));
        // The writer takes one and hangs; two more wait.
        for _ in 0..10 {
            assert!(sink.tell(event()).await);
            tokio::task::yield_now().await;
        }
        (0..10).for_each(|_| open.send(true).unwrap());
        sink.close().await;
        let mut lines = 0;
        while written.try_recv().is_ok() {
            lines += 1;
        }
        assert!((2..=4).contains(&lines), "{lines}");
    }

    #[tokio::test]
    async fn closing_writes_what_waits_and_takes_nothing_more() {
        let (sink, open, mut written) = sink(AuditMode::Batch(BatchFlags::default()));
        (0..5).for_each(|_| open.send(true).unwrap());
        for _ in 0..5 {
            sink.tell_at_once(event());
        }
        sink.close().await;
        for _ in 0..5 {
            assert!(written.try_recv().is_ok());
        }
        sink.tell_at_once(event());
        assert!(written.recv().await.is_none());
    }

    #[tokio::test(start_paused = true)]
    async fn a_batch_is_written_when_it_is_full_or_has_waited_enough() {
        let batch =
            BatchFlags { max_size: 3, max_wait: Duration::from_secs(30), ..BatchFlags::default() };
        let (sink, open, mut written) = sink(AuditMode::Batch(batch));
        (0..9).for_each(|_| open.send(true).unwrap());
        let begin = tokio::time::Instant::now();
        (0..3).for_each(|_| sink.tell_at_once(event()));
        for _ in 0..3 {
            written.recv().await.unwrap();
        }
        assert!(begin.elapsed() < Duration::from_secs(30));
        sink.tell_at_once(event());
        written.recv().await.unwrap();
        assert!(begin.elapsed() >= Duration::from_secs(30));
    }
}
