//! The webhook backend, which sends each batch as an `EventList`. Events count against the queue's
//! byte limit until they are sent, which bounds the memory that a slow or dead receiver can cost.
//!
//! All requests share one sender, so it only concatenates lines that are already encoded. A large
//! event that a request waits for is sent in a call of its own.

use std::sync::Arc;

use audit::line;
use bytes::Bytes;
use delegation::AuditWebhook;
use features::{Features, Gate};
use registry::blocking;
use settings::config::{AuditFormat, AuditMode, AuditWebhookFlags};
use tokio::sync::Semaphore;
use tokio::task::JoinSet;
use tokio_util::sync::CancellationToken;

use super::encoding::{AuditEncoding, is_large};
use super::sink::QueuedEvent;
use super::writer::{AuditBackend, DEFAULT_BATCH_SIZE};
use crate::telemetry::metrics::AuditMetrics;

/// The limit of concurrent calls. With several, one batch in backoff does not block the others.
const CALLS_MAX: usize = 8;
/// The limit of additional concurrent calls for large events. Each such call sends one event that a
/// request is blocked on.
const LARGE_CALLS_MAX: usize = 2;
const TRIES: u32 = 5;
const PAUSE_FACTOR: f64 = 1.5;

pub(super) struct WebhookBackend {
    sender: Arc<AuditBatchSender>,
    calls: JoinSet<()>,
    large_calls: JoinSet<()>,
}

struct AuditBatchSender {
    receiver: AuditWebhook,
    large_calls: Semaphore,
    flags: AuditWebhookFlags,
    metrics: AuditMetrics,
    closing: CancellationToken,
}

impl WebhookBackend {
    pub(super) fn new(
        flags: &AuditWebhookFlags,
        features: Features,
        metrics: AuditMetrics,
        closing: CancellationToken,
    ) -> Result<Self, String> {
        let receiver = AuditWebhook::read(&flags.file, features.on(Gate::ClientsAllowCARotation))
            .map_err(|error| format!("--audit-webhook-config-file {error}"))?;
        let large_calls = Semaphore::new(LARGE_CALLS_MAX);
        let sender =
            AuditBatchSender { receiver, large_calls, flags: flags.clone(), metrics, closing };
        Ok(Self { sender: Arc::new(sender), calls: JoinSet::new(), large_calls: JoinSet::new() })
    }
}

impl AuditBackend for WebhookBackend {
    fn encoding(&self) -> AuditEncoding {
        let bytes_max = self.sender.flags.truncation.map(|limits| limits.event_bytes_max);
        AuditEncoding { format: AuditFormat::Json, bytes_max }
    }

    fn batch_size(&self, mode: &AuditMode) -> usize {
        if let AuditMode::Batch(batch) = mode { batch.max_size } else { DEFAULT_BATCH_SIZE.usual() }
    }

    async fn write(&mut self, mut events: Vec<QueuedEvent>) {
        // Send a large event separately if its request waits for it, so that other requests need
        // not wait too. That request's events stay in order, because it emits the next one only
        // after this one is sent.
        while self.large_calls.try_join_next().is_some() {}
        for large in
            events.extract_if(.., |event| event.is_awaited() && is_large(event.line.text.len()))
        {
            let sender = Arc::clone(&self.sender);
            self.large_calls.spawn(async move {
                let _permit = sender.large_calls.acquire().await;
                sender.send(vec![large]).await;
            });
        }
        if events.is_empty() {
            return;
        }
        if self.calls.len() == CALLS_MAX {
            self.calls.join_next().await;
        }
        let sender = Arc::clone(&self.sender);
        self.calls.spawn(async move { sender.send_all(events).await });
    }

    async fn finish(mut self) {
        while self.calls.join_next().await.is_some() {}
        while self.large_calls.join_next().await.is_some() {}
    }
}

impl AuditBatchSender {
    /// Sends a batch, in as many calls as its size limit needs.
    async fn send_all(&self, events: Vec<QueuedEvent>) {
        let limits = self.flags.truncation;
        let mut call = Vec::new();
        let mut bytes = 0;
        for waiting in events {
            let length = waiting.line.text.len();
            if limits.is_some_and(|limits| bytes + length > limits.batch_bytes_max) {
                self.send(std::mem::take(&mut call)).await;
                bytes = 0;
            }
            bytes += length;
            call.push(waiting);
        }
        self.send(call).await;
    }

    async fn send(&self, events: Vec<QueuedEvent>) {
        if events.is_empty() {
            return;
        }

        let lines: Vec<&str> = events.iter().map(|waiting| &*waiting.line.text).collect();
        let is_long = is_large(lines.iter().map(|line| line.len()).sum());
        let list = Bytes::from(blocking::run(is_long, || line::list(lines)));

        let mut sent = self.receiver.send(list.clone()).await;
        let mut pause = self.flags.initial_backoff;
        for _ in 1..TRIES {
            if sent.is_ok() || self.closing.is_cancelled() {
                break;
            }
            // On shutdown, skip the rest of the backoff and make one last attempt.
            self.closing.run_until_cancelled(tokio::time::sleep(pause)).await;
            sent = self.receiver.send(list.clone()).await;
            pause = pause.mul_f64(PAUSE_FACTOR);
        }

        if let Err(why) = &sent {
            self.metrics.failed("webhook", events.len() as u64);
            tracing::error!(
                events = events.len(),
                why,
                "audit events were not sent to the webhook"
            );
        }

        for waiting in events {
            waiting.report_result(sent.is_ok());
        }
    }
}
