//! Completes a request once its response is built: seats, metrics and the audit log.

use std::sync::Arc;
use std::sync::atomic::Ordering;

use axum::body::Body;
use bytes::Bytes;
use http::{Response, StatusCode};
use http_body_util::BodyExt as _;
use hyper::body::Body as _;
use tokio::time::Instant;

use crate::connections::in_chunks;
use crate::serving::request::Record;
use crate::serving::request::seats::Seats;
use crate::serving::response::{self, Failure, Unfinished};
use crate::serving::server::Server;
use crate::telemetry::audit::{Ending, Next, Trail};
use crate::telemetry::metrics::{Answer, Endpoint, Metrics};

/// Responses up to this size fit in the connection's buffer, so their seats are released at once.
const BUFFERED_BYTES: u64 = 256 * 1024;

/// Releases the seats now or, for a large or unfinished response, when the client has read it or at
/// `deadline`: the seats of a list account for its memory and its encoding.
pub(super) fn release_seats(seats: Seats, deadline: Instant, response: &mut Response<Body>) {
    if is_unfinished(response) || response.body().size_hint().lower() > BUFFERED_BYTES {
        let body = in_chunks(std::mem::take(response.body_mut()), || ());
        *response.body_mut() = response::with_guard(body, seats.sending_until(deadline));
    }
}

pub(super) fn is_unfinished(response: &Response<Body>) -> bool {
    response.extensions().get::<Unfinished>().is_some()
}

/// Records the response in the audit log; for a stream, also its end.
pub(super) async fn audit_response(
    trail: Trail,
    ending: Ending,
    record: &Record,
    response: &mut Response<Body>,
) {
    let code = response.status();
    let Next::Streams(trail) = trail.answered(ending, code.as_u16()).await else { return };
    if code == StatusCode::SWITCHING_PROTOCOLS {
        // The task that takes over the upgraded connection logs its end.
        *record.trail.lock() = Some(trail);
        return;
    }
    let body = std::mem::take(response.body_mut());
    *response.body_mut() = response::with_guard(body, trail);
}

/// Guards a request that has no response yet. Dropping it means that the client left, which
/// kube-apiserver counts as a timeout.
pub(super) struct Unanswered<'a> {
    server: &'a Server,
    record: Option<&'a Record>,
    since: Instant,
}

impl<'a> Unanswered<'a> {
    pub(super) fn new(server: &'a Server, record: &'a Record, since: Instant) -> Self {
        Self { server, record: Some(record), since }
    }

    /// Disarms the guard: the request is counted with its response instead.
    pub(super) fn end(mut self) {
        self.record = None;
    }
}

impl Drop for Unanswered<'_> {
    fn drop(&mut self) {
        let Some(record) = self.record else { return };
        // Leaving is how a watch usually ends.
        let Some(endpoint) = record.endpoint.get().filter(|it| !it.is_watch()) else { return };
        // Only a request with a deadline can be terminated.
        let is_terminated = !endpoint.is_long_running();
        let mut response = response::write(record, Err(Failure::TimedOut));
        record_metrics(self.server, record, self.since, is_terminated, &mut response);
    }
}

/// Records the request's metrics; for a stream, when it ends.
pub(super) fn record_metrics(
    server: &Server,
    record: &Record,
    since: Instant,
    is_terminated: bool,
    response: &mut Response<Body>,
) {
    let Some(endpoint) = record.endpoint.get() else { return };
    let code = response.status().as_u16();
    let watching = record.watching.lock().take();
    let body_bytes = record.body_bytes.get().copied();
    // Once the body is read, the code is a handler's: a webhook can deny with any.
    if !is_terminated && body_bytes.is_none() && endpoint.is_unrouted(code, &record.accept) {
        return;
    }
    if let (Some(watching), 200, None) = (watching, code, response.body().size_hint().exact()) {
        let mut watching = watching.answered(code);
        let body = std::mem::take(response.body_mut()).map_frame(move |frame| {
            watching.sent(frame.data_ref().map_or(0, Bytes::len));
            frame
        });
        *response.body_mut() = Body::new(body);
        return;
    }
    if code == StatusCode::SWITCHING_PROTOCOLS {
        // The task that takes over the upgraded connection records them.
        return;
    }
    let answer = Answer {
        code,
        is_terminated,
        took: Instant::now().saturating_duration_since(since),
        waited: record.audit.parts.outside_sli(),
        body_bytes,
        bytes: response.body().size_hint().exact(),
    };
    if is_unfinished(response) {
        let metrics = Arc::clone(&server.metrics);
        let mut sending = Sending { metrics, endpoint: Arc::clone(endpoint), answer, since };
        let body = std::mem::take(response.body_mut()).map_frame(move |frame| {
            sending.sent(frame.data_ref().map_or(0, Bytes::len));
            frame
        });
        *response.body_mut() = Body::new(body);
    } else if record.is_authorized.load(Ordering::Relaxed) {
        server.metrics.requests.answered(endpoint, &answer);
    } else {
        server.metrics.requests.turned_away(endpoint, &answer);
    }
}

/// Records the metrics of an unfinished response when its body is dropped.
struct Sending {
    metrics: Arc<Metrics>,
    endpoint: Arc<Endpoint>,
    answer: Answer,
    since: Instant,
}

impl Sending {
    fn sent(&mut self, bytes: usize) {
        *self.answer.bytes.get_or_insert(0) += bytes as u64;
    }
}

impl Drop for Sending {
    fn drop(&mut self) {
        self.answer.took = self.since.elapsed();
        self.metrics.requests.answered(&self.endpoint, &self.answer);
    }
}
