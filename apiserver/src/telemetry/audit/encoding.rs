//! Turns an event into its line. The request does this before the line is queued, so that the one
//! writer of a backend does no work that grows with the objects in an event.

use std::borrow::Cow;
use std::sync::Arc;

use audit::{Event, line};
use registry::internal::work::CpuCost;
use settings::config::AuditFormat;

use super::writer::failed;
use crate::telemetry::metrics::AuditMetrics;

/// An encoded event. Backends with the same [`AuditEncoding`] share it.
#[derive(Clone)]
pub(super) struct AuditLine {
    pub(super) text: Arc<str>,
    pub(super) audit_id: String,
}

/// How one backend wants its events.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct AuditEncoding {
    pub(super) format: AuditFormat,
    /// The size beyond which an event loses its objects.
    pub(super) bytes_max: Option<usize>,
}

impl AuditEncoding {
    /// `None` if the event is too large and must be dropped. As in kube-apiserver, that does not
    /// fail the request.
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
