//! The webhook backend, which sends each batch as an `EventList`. Events count against the queue's
//! size until they are sent, so a slow or dead receiver costs no more memory than a full queue.

use std::sync::Arc;

use audit::line;
use bytes::Bytes;
use delegation::AuditWebhook;
use registry::blocking;
use registry::internal::work::Cost;
use tokio::task::JoinSet;
use tokio_util::sync::CancellationToken;

use super::sink::Waiting;
use super::writer::{AT_ONCE_MAX, Backend, truncated};
use crate::settings::config::{AuditMode, AuditWebhookFlags};
use crate::telemetry::metrics::AuditMetrics;

/// The number of concurrent calls, so that a batch in backoff does not block the others.
const CALLS_MAX: usize = 8;
const TRIES: u32 = 5;
const PAUSE_FACTOR: f64 = 1.5;

pub(super) struct Webhook {
    sender: Arc<Sender>,
    calls: JoinSet<()>,
}

struct Sender {
    receiver: AuditWebhook,
    flags: AuditWebhookFlags,
    metrics: AuditMetrics,
    closing: CancellationToken,
}

impl Webhook {
    pub(super) fn new(
        flags: &AuditWebhookFlags,
        metrics: AuditMetrics,
        closing: CancellationToken,
    ) -> Result<Self, String> {
        let receiver = AuditWebhook::read(&flags.file)
            .map_err(|error| format!("--audit-webhook-config-file {error}"))?;
        let sender = Sender { receiver, flags: flags.clone(), metrics, closing };
        Ok(Self { sender: Arc::new(sender), calls: JoinSet::new() })
    }
}

impl Backend for Webhook {
    fn batch_size(&self, mode: &AuditMode) -> usize {
        if let AuditMode::Batch(batch) = mode { batch.max_size } else { AT_ONCE_MAX }
    }

    async fn write(&mut self, events: Vec<Waiting>) {
        if self.calls.len() == CALLS_MAX {
            self.calls.join_next().await;
        }
        let sender = Arc::clone(&self.sender);
        self.calls.spawn(async move { sender.send_all(events).await });
    }

    async fn finish(mut self) {
        while self.calls.join_next().await.is_some() {}
    }
}

impl Sender {
    /// Sends a batch, in as many calls as its size limit needs.
    async fn send_all(&self, events: Vec<Waiting>) {
        let limits = self.flags.truncation;
        let event_bytes_max = limits.map(|limits| limits.event_bytes_max);
        let encode = |waiting: &Waiting| {
            truncated(&waiting.event, event_bytes_max, &self.metrics)
                .map(|event| line::json(&event))
        };
        // Events can hold whole objects, and this thread may also serve connections.
        let lines: Vec<_> = blocking::run(true, || events.iter().map(encode).collect());
        let (mut call, mut bytes) = (Vec::new(), 0);
        for (waiting, line) in events.into_iter().zip(lines) {
            let Some(line) = line else {
                waiting.settle(true);
                continue;
            };
            if limits.is_some_and(|limits| bytes + line.len() > limits.batch_bytes_max) {
                self.send(std::mem::take(&mut call)).await;
                bytes = 0;
            }
            bytes += line.len();
            call.push((waiting, line));
        }
        self.send(call).await;
    }

    async fn send(&self, call: Vec<(Waiting, String)>) {
        if call.is_empty() {
            return;
        }
        let lines = call.iter().map(|(_, line)| line.as_str());
        let is_long = Cost::scanning(lines.clone().map(str::len).sum()).is_long();
        let list = Bytes::from(blocking::run(is_long, || line::list(lines)));
        let events: Vec<_> = call.into_iter().map(|(waiting, _)| waiting).collect();
        let (mut sent, mut pause) =
            (self.receiver.send(list.clone()).await, self.flags.initial_backoff);
        for _ in 1..TRIES {
            if sent.is_ok() || self.closing.is_cancelled() {
                break;
            }
            // A shutdown cuts the backoff short, for one last attempt.
            self.closing.run_until_cancelled(tokio::time::sleep(pause)).await;
            (sent, pause) = (self.receiver.send(list.clone()).await, pause.mul_f64(PAUSE_FACTOR));
        }
        if let Err(why) = &sent {
            self.metrics.failed("webhook", events.len() as u64);
            tracing::error!(
                events = events.len(),
                why,
                "audit events were not sent to the webhook"
            );
        }
        events.into_iter().for_each(|waiting| waiting.settle(sent.is_ok()));
    }
}
