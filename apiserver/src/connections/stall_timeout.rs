//! Times out HTTP/2 responses that the client has stopped reading. With flow control, a client can
//! stall one response and keep it in the server's memory while the connection stays healthy.

use std::collections::BTreeMap;
use std::sync::Arc;

use axum::body::Body;
use http::Response;
use hyper::body::Body as _;
use parking_lot::Mutex;
use tokio::sync::Notify;
use tokio::time::{Instant, sleep_until};

use super::unread_watch::{WatchBody, drop_when_unread};
use super::{ConnectionInfo, in_chunks, limits};

/// Responses up to this size get no stall timeout. Even if one is stalled on every stream of a
/// connection, together they use only about a megabyte at the default stream limit.
const SMALL_BYTES: u64 = 4 * 1024;

/// Tracks when each large response of a connection last made progress.
#[derive(Debug, Default)]
pub(super) struct StallTimeout {
    responses: Mutex<ResponseProgress>,
    begun: Notify,
}

#[derive(Debug, Default)]
struct ResponseProgress {
    next: u64,
    progress_at: BTreeMap<u64, Instant>,
}

impl StallTimeout {
    /// Completes when a response has made no progress for [`limits::ANSWER_STALL_MAX`].
    pub(super) async fn expired(&self) {
        loop {
            self.begun.notified().await;
            while let Some(since) = self.oldest_progress_time() {
                let due = since + limits::ANSWER_STALL_MAX;
                if due <= Instant::now() {
                    return;
                }
                sleep_until(due).await;
            }
        }
    }

    fn oldest_progress_time(&self) -> Option<Instant> {
        self.responses.lock().progress_at.values().min().copied()
    }

    /// Starts tracking a response, and returns its ID.
    fn track_response(&self) -> u64 {
        let mut responses = self.responses.lock();
        let number = responses.next;
        responses.next += 1;
        responses.progress_at.insert(number, Instant::now());
        self.begun.notify_one();
        number
    }
}

/// A response extension that applies the stall timeout to a body of unknown size. It is for bodies
/// that only a slow client can delay, such as a large list.
#[derive(Debug, Clone, Copy)]
pub(crate) struct LargeBody;

/// Applies the stall timeout to a large response, and `drop_when_unread` to a watch. Other streams,
/// such as logs, get no timeout here, because their memory is bounded.
pub(super) fn track(response: Response<Body>, connection: &Arc<ConnectionInfo>) -> Response<Body> {
    if response.extensions().get::<WatchBody>().is_some() {
        return response.map(drop_when_unread);
    }
    let bytes = response.body().size_hint().exact();
    let is_large = bytes.is_some_and(|bytes| bytes > SMALL_BYTES)
        || response.extensions().get::<LargeBody>().is_some();
    if !is_large {
        return response;
    }
    let tracked = TrackedResponse {
        number: connection.stall_timeout.track_response(),
        connection: Arc::clone(connection),
    };
    response.map(|body| in_chunks(body, move || tracked.record_progress()))
}

/// A guard that keeps a response registered with the stall timeout until it is dropped.
struct TrackedResponse {
    number: u64,
    connection: Arc<ConnectionInfo>,
}

impl TrackedResponse {
    fn record_progress(&self) {
        self.connection
            .stall_timeout
            .responses
            .lock()
            .progress_at
            .insert(self.number, Instant::now());
    }
}

impl Drop for TrackedResponse {
    fn drop(&mut self) {
        self.connection.stall_timeout.responses.lock().progress_at.remove(&self.number);
    }
}
