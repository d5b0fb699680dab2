//! The log backend: a line for each event, in order.
//!
//! All requests share one writer, so it only writes lines that are already encoded. Another thread
//! compresses and deletes backups.

use settings::config::{AuditLogFlags, AuditMode};

use super::destination::AuditOutput;
use super::encoding::{AuditEncoding, AuditLine};
use super::sink::QueuedEvent;
use super::writer::{AuditBackend, DEFAULT_BATCH_SIZE, failed};
use crate::telemetry::metrics::AuditMetrics;

pub(super) struct LogBackend {
    encoding: AuditEncoding,
    /// The writer. It is `None` while it is moved to a blocking task, and stays `None` if that task
    /// panics.
    lines: Option<AuditLineWriter>,
}

struct AuditLineWriter {
    output: Box<dyn AuditOutput>,
    metrics: AuditMetrics,
}

impl LogBackend {
    pub(super) fn new(
        flags: &AuditLogFlags,
        output: Box<dyn AuditOutput>,
        metrics: AuditMetrics,
    ) -> Self {
        let encoding = AuditEncoding { format: flags.format, bytes_max: flags.event_bytes_max };
        Self { encoding, lines: Some(AuditLineWriter { output, metrics }) }
    }
}

impl AuditBackend for LogBackend {
    fn encoding(&self) -> AuditEncoding {
        self.encoding
    }

    fn batch_size(&self, mode: &AuditMode) -> usize {
        match mode {
            AuditMode::Batch(batch) if batch.max_size > 1 || batch.throttle.is_some() => {
                batch.max_size
            }
            _ => DEFAULT_BATCH_SIZE.get(),
        }
    }

    async fn write(&mut self, events: Vec<QueuedEvent>) {
        let Some(mut lines) = self.lines.take() else { return };
        let written = tokio::task::spawn_blocking(move || {
            for waiting in events {
                let is_written = lines.write(&waiting.line);
                waiting.report_result(is_written);
            }
            lines
        });
        match written.await {
            Ok(lines) => self.lines = Some(lines),
            Err(error) => tracing::error!(%error, "the audit log cannot be written any more"),
        }
    }

    async fn finish(self) {
        // Closing a rotated log waits until its last backup is compressed.
        let _closed = tokio::task::spawn_blocking(|| drop(self)).await;
    }
}

impl AuditLineWriter {
    /// Writes one event, and returns whether that succeeded.
    fn write(&mut self, AuditLine { text, audit_id }: &AuditLine) -> bool {
        let written = self.output.write(text);
        written
            .inspect_err(|error| failed(&self.metrics, "log", audit_id, &error.to_string()))
            .is_ok()
    }
}
