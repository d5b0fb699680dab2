//! The tracing span and the log line of each request. Both are enabled at verbosity `-v=2` or
//! higher.

use axum::body::Body;
use http::Response;
use tokio::time::Instant;
use tracing::Span;
use tracing::field::Empty;

use crate::serving::request::{ReceivedRequest, RequestContext};
use crate::telemetry::audit::Part;

/// The maximum logged length of an audit ID, and of the name of a FlowSchema or priority level.
const LOGGED_BYTES_MAX: usize = 64;

/// The logged fields of a request. The query, headers and body are left out: they may hold secrets.
pub(crate) struct AccessLog {
    method: http::Method,
    path: String,
    at: Instant,
}

/// Truncates `text` to `LOGGED_BYTES_MAX` bytes.
fn truncated(text: &str) -> &str {
    &text[..text.floor_char_boundary(LOGGED_BYTES_MAX)]
}

/// The span around a request's filters and handler; the filters fill in `verb` and `user`. Below
/// the debug level it is disabled, and no field is evaluated.
pub(crate) fn span(received: &ReceivedRequest) -> Span {
    tracing::debug_span!(
        "request",
        audit_id = truncated(&received.record.audit_id),
        path = received.parts.uri.path(),
        verb = Empty,
        user = Empty,
    )
}

impl AccessLog {
    /// Returns `None` if request logging is disabled.
    pub(crate) fn of(received: &ReceivedRequest) -> Option<Self> {
        let ReceivedRequest { parts, at, .. } = received;
        if !tracing::enabled!(tracing::Level::DEBUG) {
            return None;
        }
        Some(Self { method: parts.method.clone(), path: parts.uri.path().to_owned(), at: *at })
    }

    pub(crate) fn write(&self, record: &RequestContext, response: &Response<Body>) {
        let turn = record.turn.get();
        let classified = turn.map(|turn| &turn.classification);
        let work = turn.map(|turn| &turn.work);
        let parts = record.audit.parts.taken();
        let took = |part: Part| {
            let took = parts.iter().find(|(taken, _)| *taken == part);
            took.map(|(_, took)| took.as_secs_f64())
        };

        tracing::debug!(
            audit_id = truncated(&record.audit_id),
            method = %self.method,
            verb = record.info.get().map(|info| info.verb.as_str()),
            path = self.path,
            status = response.status().as_u16(),
            user = record.user.get().map(|user| user.name.as_str()),
            apf_fs = classified.map(|classified| truncated(classified.flow_schema_name())),
            apf_pl = classified.map(|classified| truncated(classified.priority_level_name())),
            apf_iseats = work.map(|work| work.initial_seats),
            apf_fseats = work.map(|work| work.final_seats),
            apf_additional_latency_seconds =
                work.map(|work| work.additional_latency.as_secs_f64()),
            apf_queue_wait_seconds = turn.map(|turn| turn.waited.as_secs_f64()),
            authentication_seconds = took(Part::Authentication),
            impersonation_seconds = took(Part::Impersonation),
            authorization_seconds = took(Part::Authorization),
            serialization_seconds = took(Part::SerializeResponseObject),
            latency_seconds = Instant::now().duration_since(self.at).as_secs_f64(),
            "served"
        );
    }
}
