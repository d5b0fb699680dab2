//! What is left to do when the answer is written: seats, metrics and the audit log.

use axum::body::Body;
use http::{Response, StatusCode};
use hyper::body::Body as _;
use tokio::time::Instant;

use crate::audit::{Ending, Next, Trail};
use crate::flow_state::Seats;
use crate::metrics::Answer;
use crate::request::Record;
use crate::response;
use crate::state::Server;
use crate::transport::in_pieces;

/// Connections buffer so much anyway.
const BUFFERED_BYTES: u64 = 256 * 1024;

/// Frees the seats now or, if the answer is large, when its client has taken it: the seats of a list
/// stand for its memory.
pub(super) fn give_seats_back(seats: Seats, deadline: Instant, response: &mut Response<Body>) {
    if response.body().size_hint().lower() > BUFFERED_BYTES {
        let body = in_pieces(std::mem::take(response.body_mut()), || ());
        *response.body_mut() = response::with_guard(body, seats.sending_until(deadline));
    }
}

/// Tells the audit log how the request was answered; that an answer ended, when it does.
pub(super) async fn tell(
    trail: Trail,
    ending: Ending,
    record: &Record,
    response: &mut Response<Body>,
) {
    let code = response.status();
    let Next::Streams(trail) = trail.answered(ending, code.as_u16()).await else { return };
    if code == StatusCode::SWITCHING_PROTOCOLS {
        // It goes with whoever took the connection over.
        *record.trail.lock() = Some(trail);
        return;
    }
    let body = std::mem::take(response.body_mut());
    *response.body_mut() = response::with_guard(body, trail);
}

/// Counts the answer; that to a watch when it ends.
pub(super) fn count(
    server: &Server,
    record: &Record,
    since: Instant,
    is_terminated: bool,
    response: &mut Response<Body>,
) {
    let Some(endpoint) = record.endpoint.get() else { return };
    let code = response.status().as_u16();
    let watching = record.watching.lock().take();
    if let (Some(watching), 200) = (watching, code) {
        let body = std::mem::take(response.body_mut());
        *response.body_mut() = response::with_guard(body, watching.answered(code));
        return;
    }
    if code == StatusCode::SWITCHING_PROTOCOLS {
        // Whoever took the connection over counts how it ends.
        return;
    }
    let answer = Answer {
        code,
        is_terminated,
        took: Instant::now().saturating_duration_since(since),
        waited: record.turn.get().map(|turn| turn.waited).unwrap_or_default(),
        body_bytes: record.body_bytes.get().copied(),
        bytes: response.body().size_hint().exact(),
    };
    server.metrics.requests.answered(endpoint, &answer);
}
