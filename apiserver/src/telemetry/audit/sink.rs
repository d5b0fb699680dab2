//! The queue between requests and an audit backend, bounded in events and in bytes.

use std::sync::Arc;

use audit::Event;
use futures_util::future::join_all;
use tokio::sync::mpsc::{self, OwnedPermit};
use tokio::sync::{OwnedSemaphorePermit, Semaphore, oneshot};
use tokio_util::sync::CancellationToken;

use super::writer::{self, Backend};
use crate::settings::config::AuditMode;
use crate::telemetry::metrics::AuditMetrics;

/// The queue length in the blocking modes.
const WAITING_MAX: usize = 1024;
/// The maximum total size of the queued events.
const WAITING_KILOBYTES_MAX: u32 = 64 * 1024;
/// The `plugin` label in the error metric for events that the queue drops.
const BUFFERED: &str = "buffered";

/// The configured backends. Each gets every event.
pub(super) struct Sinks(pub(super) Vec<Sink>);

impl Sinks {
    /// Reserves a slot in every queue, then enqueues the event in all at once. The returned future
    /// waits for the blocking backends, and yields whether the request may proceed.
    pub(super) async fn put(&self, event: Event) -> impl Future<Output = bool> + Send + use<> {
        let (mut places, mut goes_on) = (Vec::new(), true);
        for sink in &self.0 {
            match sink.place(&event).await {
                Some(place) => places.push(place),
                None => goes_on &= sink.mode != AuditMode::BlockingStrict,
            }
        }
        let events = std::iter::repeat_n(event, places.len());
        let written =
            join_all(places.into_iter().zip(events).map(|(place, event)| place.put(event)));
        async move { written.await.into_iter().all(|is_good| is_good) && goes_on }
    }

    /// Like [`Self::put`], and awaits the returned future.
    pub(super) async fn tell(&self, event: Event) -> bool {
        self.put(event).await.await
    }

    /// Enqueues an event without waiting. A full queue drops it.
    pub(super) fn tell_at_once(&self, event: Event) {
        for (sink, event) in self.0.iter().zip(std::iter::repeat_n(event, self.0.len())) {
            if let Some(place) = sink.place_at_once(&event) {
                drop(place.put(event));
            }
        }
    }

    /// Flushes the queues and closes them.
    pub(super) async fn close(&self) {
        self.0.iter().for_each(|sink| sink.closing.cancel());
        join_all(self.0.iter().map(|sink| sink.closed.cancelled())).await;
    }
}

/// The queue of one backend.
pub(super) struct Sink {
    queue: mpsc::Sender<Waiting>,
    room: Arc<Semaphore>,
    mode: AuditMode,
    metrics: AuditMetrics,
    closing: CancellationToken,
    closed: CancellationToken,
}

/// A queued event.
pub(super) struct Waiting {
    pub(super) event: Event,
    /// Reports the result to the request, in the blocking modes.
    written: Option<oneshot::Sender<bool>>,
    _room: OwnedSemaphorePermit,
}

impl Waiting {
    /// Frees the event's bytes in the queue, and reports the result to a waiting request.
    pub(super) fn settle(self, is_written: bool) {
        if let Some(written) = self.written {
            let _heard = written.send(is_written);
        }
    }
}

/// A reserved slot in the queue.
struct Place {
    permit: OwnedPermit<Waiting>,
    room: OwnedSemaphorePermit,
    waits: bool,
    must_succeed: bool,
}

impl Place {
    /// Enqueues an event immediately. The future waits for the write in the blocking modes, and
    /// yields whether the request may proceed.
    fn put(self, event: Event) -> impl Future<Output = bool> + Send {
        let Self { permit, room, waits, must_succeed } = self;
        let (sender, receiver) = oneshot::channel();
        permit.send(Waiting { event, written: waits.then_some(sender), _room: room });
        async move {
            if !waits {
                return true;
            }
            // A dropped sender means that the event was not written.
            let written = receiver.await.unwrap_or(false);
            written || !must_succeed
        }
    }
}

impl Sink {
    /// Starts the writer of a backend. [`Sinks::close`] cancels `closing`.
    #[must_use]
    pub(super) fn start(
        mode: &AuditMode,
        backend: impl Backend,
        metrics: AuditMetrics,
        closing: CancellationToken,
    ) -> Self {
        let length = match mode {
            AuditMode::Batch(batch) => batch.buffer_size,
            AuditMode::Blocking | AuditMode::BlockingStrict => WAITING_MAX,
        };
        let (queue, waiting) = mpsc::channel(length);
        let closed = CancellationToken::new();
        let writing = writer::run(mode.clone(), backend, waiting, closing.clone());
        let done = closed.clone().drop_guard();
        tokio::spawn(async move {
            writing.await;
            drop(done);
        });
        let room = Arc::new(Semaphore::new(WAITING_KILOBYTES_MAX as usize));
        Self { queue, room, mode: mode.clone(), metrics, closing, closed }
    }

    /// Reserves a slot, waiting for one in the blocking modes; `None` if the event is dropped.
    async fn place(&self, event: &Event) -> Option<Place> {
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

    fn lost(&self, event: &Event) {
        self.metrics.failed(BUFFERED, 1);
        tracing::error!(
            audit_id = event.facts.audit_id,
            "an audit event is lost: its queue is full or closed"
        );
    }
}

/// An event's size in the queue, capped at the queue's capacity.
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

    use super::super::destination::Output;
    use super::super::log_sink;
    use super::super::notes::Course;
    use super::super::notes::tests::begun;
    use super::*;
    use crate::settings::config::{AuditLogFlags, BatchFlags};

    /// An output whose writes block until the test lets them succeed or fail.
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

    fn sink(mode: AuditMode) -> (Sinks, blocking::Sender<bool>, mpsc::Receiver<String>) {
        let (open, gate) = blocking::channel();
        let (lines, written) = mpsc::channel(100);
        let flags = AuditLogFlags { mode, ..AuditLogFlags::to_stdout() };
        (
            Sinks(vec![log_sink(&flags, Box::new(Gate(gate, lines)), &AuditMetrics::for_tests())]),
            open,
            written,
        )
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
        // The writer blocks on one event, and the queue holds two more.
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
