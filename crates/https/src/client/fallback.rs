//! Falls back to HTTP/1.1 for a server whose HTTP/2 responses h2 rejects.
//!
//! Go's server sends headers such as `Keep-Alive` over HTTP/2, and Go's client accepts them. h2 resets
//! the stream, and has no option to be lenient.

use std::sync::atomic::{AtomicBool, Ordering};

use bytes::Bytes;
use http::{Request, Response, StatusCode};

use super::{Cause, Failure, Kind, http2};

/// A request extension: the server may get this request twice, as a webhook may get a review.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Repeatable;

pub(super) fn is_repeatable(request: &Request<Bytes>) -> bool {
    request.method().is_safe() || request.extensions().get::<Repeatable>().is_some()
}

/// Whether a client's connections offer only HTTP/1.1.
#[derive(Default)]
pub(super) struct Fallback(AtomicBool);

impl Fallback {
    pub(super) fn is_on(&self) -> bool {
        self.0.load(Ordering::Relaxed)
    }

    /// Sends a request. If its outcome changes the protocol, a repeatable one is sent once more.
    pub(super) async fn send<B, F: Future<Output = Result<Response<B>, Failure>>>(
        &self,
        send: impl Fn() -> F,
        is_repeatable: impl Fn() -> bool,
    ) -> Result<Response<B>, Failure> {
        let mut is_first = true;
        loop {
            let was_on = self.is_on();
            let outcome = http2::until_processed(&send).await;
            let is_on = match &outcome {
                Err(Failure { kind: Kind::MalformedHttp2, .. }) => true,
                Err(Failure { cause: Cause::Unreachable { .. }, .. }) => was_on,
                // The server may speak only HTTP/2.
                Err(_) => false,
                Ok(it) => was_on && it.status() != StatusCode::HTTP_VERSION_NOT_SUPPORTED,
            };
            if is_on == was_on {
                return outcome;
            }
            self.0.store(is_on, Ordering::Relaxed);
            if !is_first || !is_repeatable() {
                return outcome;
            }
            is_first = false;
        }
    }
}
