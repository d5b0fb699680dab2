//! The log backend: a line for each event, in order.

use audit::{Event, line};

use super::destination::Output;
use super::sink::Waiting;
use super::writer::{AT_ONCE_MAX, Backend, failed, truncated};
use crate::settings::config::{AuditFormat, AuditLogFlags, AuditMode};
use crate::telemetry::metrics::AuditMetrics;

/// `None` while a blocking thread has the file, and after a panic there.
pub(super) struct Log(Option<Lines>);

struct Lines {
    format: AuditFormat,
    event_bytes_max: Option<usize>,
    output: Box<dyn Output>,
    metrics: AuditMetrics,
}

impl Log {
    pub(super) fn new(
        flags: &AuditLogFlags,
        output: Box<dyn Output>,
        metrics: AuditMetrics,
    ) -> Self {
        Self(Some(Lines {
            format: flags.format,
            event_bytes_max: flags.event_bytes_max,
            output,
            metrics,
        }))
    }
}

impl Backend for Log {
    fn batch_size(&self, mode: &AuditMode) -> usize {
        match mode {
            AuditMode::Batch(batch) if batch.max_size > 1 || batch.throttle.is_some() => {
                batch.max_size
            }
            _ => AT_ONCE_MAX,
        }
    }

    async fn write(&mut self, events: Vec<Waiting>) {
        let Some(mut lines) = self.0.take() else { return };
        let written = tokio::task::spawn_blocking(move || {
            for waiting in events {
                let is_written = lines.write(&waiting.event);
                waiting.settle(is_written);
            }
            lines
        });
        match written.await {
            Ok(lines) => self.0 = Some(lines),
            Err(error) => tracing::error!(%error, "the audit log cannot be written any more"),
        }
    }

    async fn finish(self) {}
}

impl Lines {
    /// Writes one event. Returns false only on an I/O error.
    fn write(&mut self, event: &Event) -> bool {
        let Some(event) = truncated(event, self.event_bytes_max, &self.metrics) else {
            return true;
        };
        let text = match self.format {
            AuditFormat::Json => line::json(&event),
            AuditFormat::Legacy => line::legacy(&event),
        };
        let written = self.output.write(&text);
        written
            .inspect_err(|error| failed(&self.metrics, "log", &event, &error.to_string()))
            .is_ok()
    }
}
