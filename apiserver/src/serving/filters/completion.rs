//! The last stage of a request: encodes the response, releases the flow control seats, and records
//! the metrics and the audit event.

use std::pin::pin;
use std::sync::Arc;
use std::sync::atomic::Ordering;

use axum::body::Body;
use bytes::Bytes;
use http::header::CONTENT_LENGTH;
use http::{Response, StatusCode};
use http_body_util::BodyExt as _;
use https::header_text;
use hyper::body::Body as _;
use tokio::time::Instant;

use super::before_end::run_before_end;
use super::cut_off::count_if_terminated;
use crate::connections::in_chunks;
use crate::serving::request::RequestContext;
use crate::serving::request::seats::HeldSeats;
use crate::serving::response::{self, BodyDeadline, RequestFailure, UnfinishedBody};
use crate::serving::server::Server;
use crate::telemetry::audit::{Ending, Next, Part, Trail};
use crate::telemetry::metrics::{Answer, Endpoint, Metrics};

/// A fully encoded response up to this size is assumed to fit in the connection's buffers, so its
/// seats are released at once.
const BUFFERED_BYTES: u64 = 256 * 1024;

/// Encodes the response, releases the seats, and records the metrics and the audit event.
/// `outcome` is an `Err` if the handler panicked, and `trail` is `None` without an audit log.
pub(super) async fn complete(
    server: &Server,
    record: &Arc<RequestContext>,
    outcome: std::thread::Result<Response<Body>>,
    trail: Option<Trail>,
) -> Response<Body> {
    // Extract the data for the audit log and the metrics first, because encoding consumes
    // `outcome`.
    let ending = trail.is_some().then(|| match &outcome {
        Ok(response) => Ending::of_response(response, &record.audit),
        Err(panic) => Ending::of_panic(&**panic),
    });
    let is_terminated = matches!(
        outcome.as_ref().ok().and_then(response::failure_of),
        Some(RequestFailure::TooManyRequests { .. } | RequestFailure::TimedOut)
    );

    let begin = Instant::now();
    let mut response = match outcome {
        Ok(response) => response::encode(record, response),
        Err(_panic) => response::write_panic(record),
    };
    record.audit.took(Part::SerializeResponseObject, begin.elapsed());

    release_seats(
        record.take_seats(),
        record.received + server.settings.generic.request_timeout,
        &mut response,
    );
    record_metrics(server, record, record.received, is_terminated, &mut response);
    if let Some((trail, ending)) = trail.zip(ending) {
        Box::pin(audit_response(server, trail, ending, record, &mut response)).await;
    }
    response
}

/// Releases the request's flow control seats. A response that may exceed the send buffer keeps them
/// until the client has read it, or until `deadline`, because it still uses memory and CPU time.
fn release_seats(seats: HeldSeats, deadline: Instant, response: &mut Response<Body>) {
    if may_exceed_send_buffer(response) {
        let body = in_chunks(std::mem::take(response.body_mut()), || ());
        *response.body_mut() = response::with_guard(body, seats.hold_until(deadline));
    }
}

/// Whether the response may be too large for the connection's buffer. Sending it then takes as long
/// as the client needs to read it.
pub(super) fn may_exceed_send_buffer(response: &Response<Body>) -> bool {
    is_encoded_while_sent(response) || response.body().size_hint().lower() > BUFFERED_BYTES
}

/// Whether the body is still being produced while it is sent, as for a large list or the response
/// of an aggregated server. Watches do not count.
fn is_encoded_while_sent(response: &Response<Body>) -> bool {
    response.extensions().get::<UnfinishedBody>().is_some()
}

/// Records the response in the audit log, or arranges for that to happen when its body ends.
async fn audit_response(
    server: &Server,
    trail: Trail,
    ending: Ending,
    record: &Arc<RequestContext>,
    response: &mut Response<Body>,
) {
    let code = response.status();
    match trail.answered(ending, code.as_u16()).await {
        Next::Ended => {}
        // The request holds its seats while a large body is sent, so its event covers that time.
        // A forwarded webhook call holds none, and must not wait for a CPU time slice.
        Next::Sends(trail) if sends_large_body(response) && !record.is_forwarded_webhook_call() => {
            let cpu = Arc::clone(&server.cpu);
            let record = Arc::clone(record);
            let logging = async move { cpu.run_response(&*record, pin!(trail.complete())).await };
            let length = body_length(response);
            let body = std::mem::take(response.body_mut());
            *response.body_mut() = run_before_end(body, length, logging);
        }
        Next::Sends(trail) => trail.complete().await,
        // The task that takes over the upgraded connection logs its end.
        Next::Streams(trail) if code == StatusCode::SWITCHING_PROTOCOLS => {
            *record.trail.lock() = Some(trail);
        }
        Next::Streams(trail) => {
            let body = std::mem::take(response.body_mut());
            *response.body_mut() = response::with_guard(body, trail);
        }
    }
}

/// Like [`may_exceed_send_buffer`], but false if an aggregated server announces a small body or
/// none. hyper never polls a body that it does not send.
fn sends_large_body(response: &Response<Body>) -> bool {
    may_exceed_send_buffer(response)
        && !matches!(response.status(), StatusCode::NO_CONTENT | StatusCode::NOT_MODIFIED)
        && body_length(response).is_none_or(|length| length > BUFFERED_BYTES)
}

/// The length of the body, if it is known before it is sent.
fn body_length(response: &Response<Body>) -> Option<u64> {
    let length = response.body().size_hint().exact();
    length.or_else(|| header_text(response.headers(), &CONTENT_LENGTH).parse().ok())
}

/// Records the request as timed out if the client disconnects before the response is ready, as
/// kube-apiserver does. A disconnect drops the request's future, and this guard with it. Watches
/// and requests that have no metric labels yet are not recorded.
pub(super) struct ClientDisconnectGuard<'a> {
    server: &'a Server,
    record: Option<&'a RequestContext>,
    since: Instant,
}

impl<'a> ClientDisconnectGuard<'a> {
    pub(super) fn new(server: &'a Server, record: &'a RequestContext, since: Instant) -> Self {
        Self { server, record: Some(record), since }
    }

    /// Disarms the guard once there is a response, which is then recorded in the metrics as usual.
    pub(super) fn end(mut self) {
        self.record = None;
    }
}

impl Drop for ClientDisconnectGuard<'_> {
    fn drop(&mut self) {
        let Some(record) = self.record else { return };
        let Some(endpoint) = record.endpoint.get() else { return };
        // Watches normally end with the client disconnecting, so that is not counted as a timeout.
        if endpoint.is_watch() {
            return;
        }
        // A long-running request has no deadline, so its disconnect is not a termination.
        let is_terminated = !endpoint.is_long_running();
        let mut response = response::write(record, Err(RequestFailure::TimedOut));
        record_metrics(self.server, record, self.since, is_terminated, &mut response);
    }
}

/// Records the request's metrics. For a streamed response, that happens when the stream ends.
/// `is_terminated` is true if the request failed with `RequestFailure::TooManyRequests` or timed
/// out, or if it is not long-running and its client disconnected early.
fn record_metrics(
    server: &Server,
    record: &RequestContext,
    since: Instant,
    is_terminated: bool,
    response: &mut Response<Body>,
) {
    let Some(endpoint) = record.endpoint.get() else { return };
    let code = response.status().as_u16();
    let watching = record.watching.lock().take();
    let body_bytes = record.body_bytes.get().copied();

    // kube-apiserver's metrics do not count the errors of its router, such as a 405. If the body
    // has been read, the request got past the router, so any status code is counted.
    let is_router_error =
        !is_terminated && body_bytes.is_none() && endpoint.is_unrouted(code, &record.accept);
    if is_router_error {
        return;
    }

    let is_open_stream = code == 200 && response.body().size_hint().exact().is_none();
    if is_open_stream && let Some(watching) = watching {
        // The body owns this guard, which records the request when the stream ends.
        let mut watching = watching.answered(code);
        let body = std::mem::take(response.body_mut()).map_frame(move |frame| {
            watching.sent(frame.data_ref().map_or(0, Bytes::len));
            frame
        });
        *response.body_mut() = Body::new(body);
        return;
    }

    if code == StatusCode::SWITCHING_PROTOCOLS {
        // The task that takes over the upgraded connection records the metrics.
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

    if let Some(BodyDeadline(deadline)) = response.extensions_mut().remove() {
        let body = std::mem::take(response.body_mut());
        let metrics = Arc::clone(&server.metrics);
        *response.body_mut() = count_if_terminated(body, deadline, metrics, Arc::clone(endpoint));
    }

    if is_encoded_while_sent(response) {
        let metrics = Arc::clone(&server.metrics);
        let mut sending =
            StreamMetricsGuard { metrics, endpoint: Arc::clone(endpoint), answer, since };
        let body = std::mem::take(response.body_mut()).map_frame(move |frame| {
            sending.sent(frame.data_ref().map_or(0, Bytes::len));
            frame
        });
        *response.body_mut() = Body::new(body);
    } else if record.is_authorized.load(Ordering::Relaxed) {
        server.metrics.requests.answered(endpoint, &answer);
    } else {
        // The request ended before it was authorized, for example with a 429 or a timeout.
        server.metrics.requests.turned_away(endpoint, &answer);
    }
}

/// Records the request metrics of a streamed response when its body is dropped.
struct StreamMetricsGuard {
    metrics: Arc<Metrics>,
    endpoint: Arc<Endpoint>,
    answer: Answer,
    since: Instant,
}

impl StreamMetricsGuard {
    fn sent(&mut self, bytes: usize) {
        *self.answer.bytes.get_or_insert(0) += bytes as u64;
    }
}

impl Drop for StreamMetricsGuard {
    fn drop(&mut self) {
        self.answer.took = self.since.elapsed();
        self.metrics.requests.answered(&self.endpoint, &self.answer);
    }
}
