//! Relays long-lived responses from a kubelet, a pod or an aggregated API server to the client.
//!
//! A proxied protocol upgrade runs in the task of the client's connection, and still counts against
//! the connection limit, like a WebSocket watch. This module limits the number of such streams, and
//! ends them at shutdown.

use std::sync::Arc;

use axum::body::Body;
use futures_util::{StreamExt as _, stream};
use http::{Request, Response, Version};
use hyper::upgrade::OnUpgrade;
use hyper_util::rt::TokioIo;
use relay::backend::Backend;
use relay::error::Error;
use relay::proxy::{Chunks, chunks};
use relay::upgrade::{Answer, Join, Upgrade};
use tokio_util::sync::CancellationToken;

use crate::connections::AbortResponse;
use crate::serving::request::{AuthorizedRequest, RequestContext};
use crate::serving::response::{HandlerReply, RequestFailure};
use crate::serving::stream_limit::{StreamLimit, StreamPermit};
use crate::telemetry::metrics::StreamMetrics;

/// The open connections to backends.
pub(crate) struct BackendRelays {
    limit: StreamLimit,
    stop: CancellationToken,
    metrics: StreamMetrics,
}

/// A permit for one connection to a backend.
pub(crate) struct RelaySlot {
    /// `None` for a forwarded webhook call that exceeds the stream limit. Such a call is allowed,
    /// because the webhook's timeout soon ends it.
    _permit: Option<StreamPermit>,
    stop: CancellationToken,
    metrics: StreamMetrics,
}

/// A client's protocol upgrade request that has not been answered yet.
pub(crate) struct PendingUpgrade {
    pub(crate) upgrade: Upgrade,
    client: OnUpgrade,
}

impl BackendRelays {
    /// Creates the state with no open streams. Cancelling `stop` ends the streams of clients.
    pub(crate) fn new(stop: CancellationToken, metrics: StreamMetrics) -> Self {
        Self { limit: StreamLimit::default(), stop, metrics }
    }

    /// Acquires a permit for one backend connection. At the stream limit this fails with a 429,
    /// except for a forwarded webhook call. Also disables the write timeout on HTTP/1: a stream's
    /// memory is bounded, so its client may stop reading, as in `kubectl logs | less`.
    pub(crate) fn slot(&self, request: &AuthorizedRequest) -> Result<RelaySlot, RequestFailure> {
        let slot = self.take_slot(&request.user.name, &request.record)?;
        // HTTP/2 keeps the timeout: a paused stream does not block the socket, which other streams
        // share.
        if request.parts.version < Version::HTTP_2 {
            request.connection.write_timeout_waiver.grant();
        }
        Ok(slot)
    }

    fn take_slot(&self, user: &str, record: &RequestContext) -> Result<RelaySlot, RequestFailure> {
        let permit = self.limit.take(user);
        if permit.is_none() && !record.is_forwarded_webhook_call() {
            return Err(RequestFailure::TooManyRequests { retry_after_seconds: 1 });
        }
        let stop = record.stop_token(&self.stop);
        Ok(RelaySlot { _permit: permit, stop, metrics: self.metrics.clone() })
    }
}

impl PendingUpgrade {
    pub(crate) fn of(request: &mut AuthorizedRequest) -> Option<Self> {
        let upgrade = Upgrade::requested(&request.parts.headers)?;
        Some(Self { upgrade, client: request.parts.extensions.remove()? })
    }
}

impl RelaySlot {
    /// Streams `chunks` as a response body. At shutdown the body ends with an error, so that the
    /// client can tell that it is truncated.
    pub(crate) fn body(self, chunks: Chunks) -> Body {
        Body::from_stream(stream::try_unfold((self, chunks), |(slot, mut chunks)| async move {
            let next = slot.stop.run_until_cancelled(chunks.next()).await.ok_or(AbortResponse)?;
            Ok::<_, axum::BoxError>(next.transpose()?.map(|data| (data, (slot, chunks))))
        }))
    }

    pub(crate) fn reply(self, response: Response<Chunks>) -> HandlerReply {
        HandlerReply::Raw(Box::new(response.map(|chunks| self.body(chunks))))
    }

    /// Sends the upgrade request `outgoing` to the backend. If the backend accepts it, the client's
    /// connection is upgraded too.
    pub(crate) async fn upgrade(
        self,
        request: &mut AuthorizedRequest,
        PendingUpgrade { upgrade, client }: PendingUpgrade,
        backend: &Backend,
        outgoing: Request<()>,
    ) -> Result<HandlerReply, Error> {
        let join = upgrade.join();
        let answer = Box::pin(upgrade.ask(backend, outgoing)).await?;
        if join == Join::Tunnel {
            self.metrics.tunnelled(match &answer {
                Answer::Switched(_) => 101,
                Answer::Refused(response) => response.status().as_u16(),
            });
        }

        let switched = match answer {
            Answer::Switched(switched) => switched,
            Answer::Refused(response) => return Ok(self.reply(chunks(response))),
        };

        let response = switched.response().map(|()| Body::empty());
        let record = Arc::clone(&request.record);
        let code = response.status().as_u16();
        let watching = record.watching.lock().take();
        request.connection.continue_with(async move {
            let _counted = watching.map(|watching| watching.answered(code));
            let joined = Box::pin(async {
                // The upgrade fails if the client disconnects before it gets the response.
                let Ok(client) = client.await else { return false };
                switched.join(TokioIo::new(client)).await
            });
            let has_exited = self.stop.run_until_cancelled(joined).await == Some(true);
            if matches!(join, Join::Channels(_)) {
                self.metrics.translated(has_exited);
            }
            // Dropping the request context reports the end of the stream to the audit log.
            drop((self, record));
        });
        Ok(HandlerReply::Handshake(Box::new(response)))
    }
}

#[cfg(test)]
mod tests {
    use system::shutdown::Shutdown;

    use super::*;
    use crate::connections::{ConnectionInfo, IncomingBody};
    use crate::serving::request::ReceivedRequest;
    use crate::serving::testing::start;

    #[tokio::test]
    async fn neither_the_stream_limit_nor_shutdown_applies_to_a_webhook_call() {
        let ready = start("", Shutdown::default()).await;
        let relays = &ready.server.relays;
        let connection = Arc::new(ConnectionInfo::new(([127, 0, 0, 1], 0).into(), None));
        let request = Request::new(IncomingBody::whole("".into()));
        let record = ReceivedRequest::new(request, connection).record;
        let take_slot = || relays.take_slot("user", &record).ok();
        let of_clients = Vec::from_iter(std::iter::from_fn(take_slot).take(10_000));
        assert!(take_slot().is_none());

        record.mark_as_forwarded_webhook_call();
        let of_webhook = take_slot().unwrap();
        relays.stop.cancel();
        assert!(of_clients[0].stop.is_cancelled());
        assert!(!of_webhook.stop.is_cancelled());
    }
}
