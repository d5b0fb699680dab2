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

/// How one try is sent. Each try is told, because concurrent calls can switch the [`Fallback`].
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum ProtocolChoice {
    Negotiated,
    Http1,
    Http1OnNewConnection,
}

/// Whether a client's calls begin with HTTP/1.1.
#[derive(Default)]
pub(super) struct Fallback(AtomicBool);

impl Fallback {
    /// Sends a request. If its outcome changes the protocol, a repeatable one is sent again.
    pub(super) async fn send<B, F: Future<Output = Result<Response<B>, Failure>>>(
        &self,
        send: impl Fn(ProtocolChoice) -> F,
        is_repeatable: impl Fn() -> bool,
    ) -> Result<Response<B>, Failure> {
        let began_with_http1 = self.0.load(Ordering::Relaxed);
        let mut protocol =
            if began_with_http1 { ProtocolChoice::Http1 } else { ProtocolChoice::Negotiated };
        let mut http2_failure = None;

        loop {
            let outcome = http2::until_processed(|| send(protocol)).await;
            let Some(next) = next_protocol(protocol, &outcome) else { return outcome };
            self.0.store(next != ProtocolChoice::Negotiated, Ordering::Relaxed);
            if !is_repeatable() {
                return outcome;
            }

            // If both protocols fail, the call fails with the response that Go would have accepted.
            if protocol == ProtocolChoice::Negotiated {
                if began_with_http1 {
                    return outcome;
                }
                http2_failure = outcome.err();
            } else if next == ProtocolChoice::Negotiated
                && let Some(failure) = http2_failure
            {
                return Err(failure);
            }
            protocol = next;
        }
    }
}

/// What to try after an outcome that may be due to the protocol.
fn next_protocol<B>(
    protocol: ProtocolChoice,
    outcome: &Result<Response<B>, Failure>,
) -> Option<ProtocolChoice> {
    if protocol == ProtocolChoice::Negotiated {
        let is_malformed = matches!(outcome, Err(Failure { kind: Kind::MalformedHttp2, .. }));
        return is_malformed.then_some(ProtocolChoice::Http1);
    }

    match outcome {
        Ok(response) => {
            let refusals = [StatusCode::HTTP_VERSION_NOT_SUPPORTED, StatusCode::UPGRADE_REQUIRED];
            refusals.contains(&response.status()).then_some(ProtocolChoice::Negotiated)
        }
        Err(Failure { cause: Cause::Unreachable { .. } | Cause::NoSuchHost(_), .. }) => None,
        // The server has sent an alert, as it does if it has no protocol in common with the client.
        Err(Failure { cause: Cause::Other(_), kind: Kind::Tls }) => {
            Some(ProtocolChoice::Negotiated)
        }
        // The server may just have closed an idle connection. Over HTTP/2 it would have announced
        // that, and Go would have repeated the request.
        Err(_) if protocol == ProtocolChoice::Http1 => Some(ProtocolChoice::Http1OnNewConnection),
        // The server may speak only HTTP/2.
        Err(_) => Some(ProtocolChoice::Negotiated),
    }
}
