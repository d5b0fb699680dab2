//! The log backend: a line for each event, in order.
//!
//! Contention: the single writer only writes finished lines. Another thread compresses and deletes
//! backups.

use settings::config::{AuditLogFlags, AuditMode};

use super::destination::Output;
use super::encoding::{Encoding, Line};
use super::sink::Waiting;
use super::writer::{AT_ONCE_MAX, Backend, failed};
use crate::telemetry::metrics::AuditMetrics;

pub(super) struct Log {
    encoding: Encoding,
    /// `None` while a blocking thread has the file, and after a panic there.
    lines: Option<Lines>,
}

struct Lines {
    output: Box<dyn Output>,
    metrics: AuditMetrics,
}

impl Log {
    pub(super) fn new(
        flags: &AuditLogFlags,
        output: Box<dyn Output>,
        metrics: AuditMetrics,
    ) -> Self {
        let encoding = Encoding { format: flags.format, bytes_max: flags.event_bytes_max };
        Self { encoding, lines: Some(Lines { output, metrics }) }
    }
}

impl Backend for Log {
    fn encoding(&self) -> Encoding {
        self.encoding
    }

    fn batch_size(&self, mode: &AuditMode) -> usize {
        match mode {
            AuditMode::Batch(batch) if batch.max_size > 1 || batch.throttle.is_some() => {
                batch.max_size
            }
            _ => AT_ONCE_MAX.get(),
        }
    }

    async fn write(&mut self, events: Vec<Waiting>) {
        let Some(mut lines) = self.lines.take() else { return };
        let written = tokio::task::spawn_blocking(move || {
            for waiting in events {
                let is_written = lines.write(&waiting.line);
                waiting.settle(is_written);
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

impl Lines {
    /// Writes one event. Returns false only on an I/O error.
    fn write(&mut self, Line { text, audit_id }: &Line) -> bool {
        let written = self.output.write(text);
        written
            .inspect_err(|error| failed(&self.metrics, "log", audit_id, &error.to_string()))
            .is_ok()
    }
}
