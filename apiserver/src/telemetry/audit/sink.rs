//! The queue between requests and an audit backend, bounded in events and in bytes.

use std::sync::Arc;

use audit::Event;
use futures_util::future::join_all;
use registry::blocking;
use registry::work::{self, CpuCost};
use settings::config::AuditMode;
use tokio::runtime::Handle;
use tokio::sync::mpsc::{self, OwnedPermit};
use tokio::sync::{OwnedSemaphorePermit, Semaphore, oneshot};
use tokio_util::sync::CancellationToken;

use super::encoding::{AuditEncoding, AuditLine, is_large};
use super::writer::{self, AuditBackend};
use crate::telemetry::metrics::AuditMetrics;

/// The queue length in the blocking modes.
const WAITING_MAX: usize = 1024;
/// The limit on the total size of queued events. It applies to large and small events separately.
const WAITING_KILOBYTES_MAX: u32 = 64 * 1024;
/// The `plugin` label in the error metric for events that the queue drops.
const BUFFERED: &str = "buffered";

/// The configured backends. Every event is offered to each of them, but a backend with a full queue
/// may drop it.
pub(super) struct AuditSinks(pub(super) Vec<AuditSink>);

impl AuditSinks {
    /// Encodes the event and enqueues it for all backends at once, after it has reserved a slot in
    /// each queue. The returned future completes when the blocking backends have written the event.
    /// It resolves to false if the request must be rejected.
    pub(super) async fn put(&self, event: Event) -> impl Future<Output = bool> + Send + use<> {
        let is_long = is_large(event.size_bytes());
        if is_long {
            work::announce(CpuCost::scanning(event.size_bytes())).await;
        }
        let lines = blocking::run(is_long, move || self.encode(&event));
        let mut slots = Vec::new();
        let mut may_proceed = true;
        for (sink, line) in self.0.iter().zip(lines) {
            let Some(line) = line else { continue };
            match sink.reserve_slot(&line).await {
                Some(slot) => slots.push((slot, line)),
                None => may_proceed &= sink.mode != AuditMode::BlockingStrict,
            }
        }
        let written = join_all(slots.into_iter().map(|(slot, line)| slot.put(line)));
        async move { written.await.into_iter().all(|is_good| is_good) && may_proceed }
    }

    /// Encodes the event for each backend. Backends with the same encoding share the line.
    fn encode(&self, event: &Event) -> Vec<Option<AuditLine>> {
        let mut lines: Vec<Option<AuditLine>> = Vec::with_capacity(self.0.len());
        for sink in &self.0 {
            let same = self.0.iter().position(|other| other.encoding == sink.encoding);
            let shared = same.and_then(|at| lines.get(at)?.clone());
            lines.push(shared.or_else(|| sink.encoding.encode(event, &sink.metrics)));
        }
        lines
    }

    /// Like [`Self::put`], and awaits the returned future.
    pub(super) async fn emit(&self, event: Event) -> bool {
        self.put(event).await.await
    }

    /// Enqueues the events of one request in order, without waiting. A full queue drops them.
    pub(super) fn emit_without_waiting(&self, events: impl IntoIterator<Item = Event>) {
        // Reserve the queue slots before encoding, so that the queue's limit also covers events
        // that are still being encoded.
        let mut placed = Vec::new();
        let mut is_long = false;
        for event in events {
            let bytes = event.size_bytes();
            is_long |= is_large(bytes);
            let slots = self.0.iter().filter_map(|sink| {
                let slot = sink.try_reserve_slot(bytes, &event.facts.audit_id)?;
                Some((slot, sink.encoding, sink.metrics.clone()))
            });
            placed.push((Vec::from_iter(slots), event));
        }

        let enqueue = move || {
            for (slots, event) in placed {
                for (slot, encoding, metrics) in slots {
                    if let Some(line) = encoding.encode(&event, &metrics) {
                        drop(slot.put(line));
                    }
                }
            }
        };
        if is_long && let Ok(runtime) = Handle::try_current() {
            drop(runtime.spawn_blocking(enqueue));
        } else {
            enqueue();
        }
    }

    /// Flushes the queues and closes them.
    pub(super) async fn close(&self) {
        for sink in &self.0 {
            sink.closing.cancel();
        }
        join_all(self.0.iter().map(|sink| sink.closed.cancelled())).await;
    }
}

/// The queue of one backend.
pub(super) struct AuditSink {
    queue: mpsc::Sender<QueuedEvent>,
    /// The free capacity for small events. Large events have a separate capacity, so that they
    /// cannot use up this space and cause small events to be delayed or dropped.
    small_event_capacity: Arc<Semaphore>,
    large_event_capacity: Arc<Semaphore>,
    encoding: AuditEncoding,
    mode: AuditMode,
    metrics: AuditMetrics,
    closing: CancellationToken,
    closed: CancellationToken,
}

/// A queued event.
pub(super) struct QueuedEvent {
    pub(super) line: AuditLine,
    /// Reports the result to the request, in the blocking modes.
    written: Option<oneshot::Sender<bool>>,
    _room: OwnedSemaphorePermit,
}

impl QueuedEvent {
    /// Whether a request waits until this event is written.
    pub(super) fn is_awaited(&self) -> bool {
        self.written.is_some()
    }

    /// Frees the event's bytes in the queue, and reports the result to a waiting request.
    pub(super) fn report_result(self, is_written: bool) {
        if let Some(written) = self.written {
            let _heard = written.send(is_written);
        }
    }
}

/// A reserved slot in the queue.
struct AuditQueueSlot {
    permit: OwnedPermit<QueuedEvent>,
    room: OwnedSemaphorePermit,
    waits: bool,
    must_succeed: bool,
}

impl AuditQueueSlot {
    /// Enqueues an event immediately. The future waits for the write in the blocking modes, and
    /// yields whether the request may proceed.
    fn put(self, line: AuditLine) -> impl Future<Output = bool> + Send {
        let Self { permit, room, waits, must_succeed } = self;
        let (sender, receiver) = oneshot::channel();
        permit.send(QueuedEvent { line, written: waits.then_some(sender), _room: room });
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

impl AuditSink {
    /// Starts the writer of a backend. [`AuditSinks::close`] cancels `closing`.
    #[must_use]
    pub(super) fn start(
        mode: &AuditMode,
        backend: impl AuditBackend,
        metrics: AuditMetrics,
        closing: CancellationToken,
    ) -> Self {
        let length = match mode {
            AuditMode::Batch(batch) => batch.buffer_size,
            AuditMode::Blocking | AuditMode::BlockingStrict => WAITING_MAX,
        };

        let (queue, waiting) = mpsc::channel(length);
        let closed = CancellationToken::new();
        let encoding = backend.encoding();
        let writing = writer::run(mode.clone(), backend, waiting, closing.clone());
        let done = closed.clone().drop_guard();
        tokio::spawn(async move {
            writing.await;
            drop(done);
        });

        let [small_event_capacity, large_event_capacity] =
            [(); 2].map(|()| Arc::new(Semaphore::new(WAITING_KILOBYTES_MAX as usize)));
        Self {
            queue,
            small_event_capacity,
            large_event_capacity,
            encoding,
            mode: mode.clone(),
            metrics,
            closing,
            closed,
        }
    }

    /// Reserves a slot, waiting for one in the blocking modes; `None` if the event is dropped.
    async fn reserve_slot(
        &self,
        AuditLine { text, audit_id }: &AuditLine,
    ) -> Option<AuditQueueSlot> {
        if let AuditMode::Batch(_) = self.mode {
            return self.try_reserve_slot(text.len(), audit_id);
        }
        let room =
            self.queue_space_for(text.len()).acquire_many_owned(kilobytes(text.len())).await.ok();
        let permit = self.queue.clone().reserve_owned().await.ok();
        let (Some(room), Some(permit)) = (room, permit) else {
            self.report_lost_event(audit_id);
            return None;
        };
        let must_succeed = self.mode == AuditMode::BlockingStrict;
        Some(AuditQueueSlot { permit, room, waits: true, must_succeed })
    }

    fn try_reserve_slot(&self, bytes: usize, audit_id: &str) -> Option<AuditQueueSlot> {
        let room = self.queue_space_for(bytes).try_acquire_many_owned(kilobytes(bytes)).ok();
        let permit = self.queue.clone().try_reserve_owned().ok();
        let (Some(room), Some(permit)) = (room, permit) else {
            self.report_lost_event(audit_id);
            return None;
        };
        Some(AuditQueueSlot { permit, room, waits: false, must_succeed: false })
    }

    fn queue_space_for(&self, bytes: usize) -> Arc<Semaphore> {
        Arc::clone(if is_large(bytes) {
            &self.large_event_capacity
        } else {
            &self.small_event_capacity
        })
    }

    fn report_lost_event(&self, audit_id: &str) {
        self.metrics.failed(BUFFERED, 1);
        tracing::error!(audit_id, "an audit event is lost: its queue is full or closed");
    }
}

/// An event's size in the queue, capped at the queue's capacity.
fn kilobytes(bytes: usize) -> u32 {
    u32::try_from(bytes / 1024 + 1).unwrap_or(u32::MAX).min(WAITING_KILOBYTES_MAX)
}

#[cfg(test)]
mod tests {
    use std::io;
    use std::sync::mpsc as threads;
    use std::time::Duration;

    use audit::{Level, Stage};
    use futures_util::FutureExt as _;
    use settings::config::{AuditLogFlags, BatchFlags};

    use super::super::destination::AuditOutput;
    use super::super::log_sink;
    use super::super::notes::AuditStages;
    use super::super::notes::tests::test_audit_context;
    use super::*;

    /// An output whose writes block until the test lets them succeed or fail.
    struct GatedOutput(threads::Receiver<bool>, mpsc::Sender<String>);

    impl AuditOutput for GatedOutput {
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

    const BATCH: BatchFlags =
        BatchFlags { buffer_size: 10_000, max_size: 1, max_wait: Duration::ZERO, throttle: None };

    fn sink(mode: AuditMode) -> (AuditSinks, threads::Sender<bool>, mpsc::Receiver<String>) {
        let (open, gate) = threads::channel();
        let (lines, written) = mpsc::channel(100);
        let flags = AuditLogFlags { mode, ..super::super::stdout_log_flags() };
        (
            AuditSinks(vec![log_sink(
                &flags,
                Box::new(GatedOutput(gate, lines)),
                &AuditMetrics::for_tests(),
            )]),
            open,
            written,
        )
    }

    fn event() -> Event {
        let notes = test_audit_context(Level::Metadata, AuditStages::Usual { streams: false });
        notes.event(Stage::ResponseComplete, None).unwrap()
    }

    #[tokio::test]
    async fn a_blocking_log_holds_up_the_request_until_its_event_is_written() {
        let (sink, open, mut written) = sink(AuditMode::Blocking);
        let mut emitted = std::pin::pin!(sink.emit(event()));
        tokio::select! {
            biased;
            _emitted = &mut emitted => panic!("emitted before it was written"),
            () = tokio::task::yield_now() => {}
        }
        open.send(true).unwrap();
        assert!(emitted.await);
        assert!(written.recv().await.unwrap().contains("\"stage\":\"ResponseComplete\""));
    }

    fn large_event(stage: Stage) -> Event {
        let object = format!("\"{}\"", "a".repeat(200_000));
        Event { stage, request_object: Some(object.into()), ..event() }
    }

    #[tokio::test]
    async fn a_large_event_holds_no_queue_space_while_it_waits_for_the_cpu() {
        let (sink, open, mut written) = sink(AuditMode::Blocking);
        let mut emitted = Box::pin(sink.emit(large_event(Stage::ResponseStarted)));
        let poll = || emitted.as_mut().now_or_never();
        let (polled, step) = work::run_step(work::RunsOn::Connection, false, poll);
        assert!(polled.is_none() && step.needs_turns);
        for _ in 0..2 {
            open.send(true).unwrap();
        }
        assert!(sink.emit(event()).await && emitted.await);
        assert!(written.recv().await.unwrap().len() < written.recv().await.unwrap().len());
    }

    #[tokio::test]
    async fn small_events_are_queued_while_the_space_for_large_events_is_full() {
        let (sink, open, _written) = sink(AuditMode::Blocking);
        let _all =
            sink.0[0].large_event_capacity.acquire_many(WAITING_KILOBYTES_MAX).await.unwrap();
        let mut emitted = Box::pin(sink.emit(large_event(Stage::ResponseComplete)));
        assert!(emitted.as_mut().now_or_never().is_none());
        open.send(true).unwrap();
        assert!(sink.emit(event()).await);
    }

    #[tokio::test]
    async fn the_last_events_of_an_abandoned_request_keep_their_order_through_a_shutdown() {
        let (sink, open, mut written) = sink(AuditMode::Blocking);
        for _ in 0..2 {
            open.send(true).unwrap();
        }
        sink.emit_without_waiting([large_event(Stage::ResponseStarted), event()]);
        sink.close().await;
        for stage in ["ResponseStarted", "ResponseComplete"] {
            assert!(written.try_recv().unwrap().contains(stage));
        }
    }

    #[tokio::test]
    async fn only_a_strict_log_refuses_requests_whose_events_it_cannot_write() {
        for (mode, may_proceed) in [(AuditMode::Blocking, true), (AuditMode::BlockingStrict, false)]
        {
            let (sink, open, _written) = sink(mode);
            open.send(false).unwrap();
            assert_eq!(sink.emit(event()).await, may_proceed);
        }
    }

    #[tokio::test]
    async fn a_batching_log_never_blocks_and_drops_events_when_full() {
        let batch = BatchFlags { buffer_size: 2, ..BATCH };
        let (sink, open, mut written) = sink(AuditMode::Batch(batch));
        // The writer blocks on one event, and the queue holds two more.
        for _ in 0..10 {
            assert!(sink.emit(event()).await);
            tokio::task::yield_now().await;
        }
        for _ in 0..10 {
            open.send(true).unwrap();
        }
        sink.close().await;
        let mut lines = 0;
        while written.try_recv().is_ok() {
            lines += 1;
        }
        assert!((2..=4).contains(&lines), "{lines}");
    }

    #[tokio::test]
    async fn closing_flushes_the_queue_and_drops_later_events() {
        let (sink, open, mut written) = sink(AuditMode::Batch(BATCH));
        for _ in 0..5 {
            open.send(true).unwrap();
        }
        for _ in 0..5 {
            sink.emit_without_waiting([event()]);
        }
        sink.close().await;
        for _ in 0..5 {
            assert!(written.try_recv().is_ok());
        }
        sink.emit_without_waiting([event()]);
        assert!(written.recv().await.is_none());
    }

    #[tokio::test(start_paused = true)]
    async fn a_batch_is_written_when_it_is_full_or_its_timeout_expires() {
        let batch = BatchFlags { max_size: 3, max_wait: Duration::from_secs(30), ..BATCH };
        let (sink, open, mut written) = sink(AuditMode::Batch(batch));
        for _ in 0..9 {
            open.send(true).unwrap();
        }
        let begin = tokio::time::Instant::now();
        for _ in 0..3 {
            sink.emit_without_waiting([event()]);
        }
        for _ in 0..3 {
            written.recv().await.unwrap();
        }
        assert!(begin.elapsed() < Duration::from_secs(30));
        sink.emit_without_waiting([event()]);
        written.recv().await.unwrap();
        assert!(begin.elapsed() >= Duration::from_secs(30));
    }
}
