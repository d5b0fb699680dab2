//! Encodes an audit event as a line of text. Each request does this before queueing the event, so
//! that large objects do not slow down the backend's single writer.

use std::borrow::Cow;
use std::sync::Arc;

use audit::{Event, line};
use registry::work::CpuCost;
use settings::config::AuditFormat;

use super::writer::failed;
use crate::telemetry::metrics::AuditMetrics;

/// An encoded event. Backends with the same [`AuditEncoding`] share it.
#[derive(Clone)]
pub(super) struct AuditLine {
    pub(super) text: Arc<str>,
    pub(super) audit_id: String,
}

/// The format and size limit of the events for one audit backend.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct AuditEncoding {
    pub(super) format: AuditFormat,
    /// An event larger than this is logged without its request and response objects, or is dropped
    /// if it is still too large.
    pub(super) bytes_max: Option<usize>,
}

impl AuditEncoding {
    /// Encodes the event, or returns `None` if it is too large and must be dropped. As in
    /// kube-apiserver, a dropped event does not fail the request.
    pub(super) fn encode(self, event: &Event, metrics: &AuditMetrics) -> Option<AuditLine> {
        let audit_id = event.facts.audit_id.clone();
        let fitting = |bytes_max| line::truncated(event, bytes_max);
        let Ok(event) = self.bytes_max.map_or(Ok(Cow::Borrowed(event)), fitting) else {
            failed(metrics, "truncate", &audit_id, "it is too large even without its objects");
            return None;
        };
        let text = match self.format {
            AuditFormat::Json => line::json(&event),
            AuditFormat::Legacy => line::legacy(&event),
        };
        Some(AuditLine { text: text.into(), audit_id })
    }
}

/// Whether an event of this size takes so long to encode or send that other events must not queue
/// behind it.
pub(super) fn is_large(bytes: usize) -> bool {
    CpuCost::scanning(bytes).is_long()
}
