//! Responses that come from a kubelet, a pod or an aggregated API server, and may last long.

use std::sync::Arc;

use axum::body::Body;
use futures_util::{StreamExt as _, stream};
use http::{Request, Response};
use hyper::upgrade::OnUpgrade;
use hyper_util::rt::TokioIo;
use relay::internal::{Answer, Backend, Chunks, Error, Upgrade, chunks};
use tokio::sync::{OwnedSemaphorePermit, Semaphore};
use tokio_util::sync::CancellationToken;

use crate::connections::Abort;
use crate::serving::request::Authorized;
use crate::serving::response::{Failure, Reply};

/// Flow control does not limit them, and one HTTP/2 connection can ask for hundreds.
const STREAMS_MAX: usize = 4096;

/// The open connections to backends.
pub(crate) struct Relays {
    free: Arc<Semaphore>,
    stop: CancellationToken,
}

/// The right to one such connection.
pub(crate) struct Slot {
    _permit: OwnedSemaphorePermit,
    stop: CancellationToken,
}

/// A request for an upgrade, on a connection that can be upgraded.
pub(crate) struct Upgrading {
    pub(crate) upgrade: Upgrade,
    client: OnUpgrade,
}

impl Relays {
    /// `stop` ends all streams.
    pub(crate) fn new(stop: CancellationToken) -> Self {
        Self { free: Arc::new(Semaphore::new(STREAMS_MAX)), stop }
    }

    pub(crate) fn slot(&self) -> Result<Slot, Failure> {
        let permit = Arc::clone(&self.free).try_acquire_owned();
        let permit = permit.map_err(|_| Failure::TooManyRequests { retry_after_seconds: 1 })?;
        Ok(Slot { _permit: permit, stop: self.stop.clone() })
    }
}

impl Upgrading {
    pub(crate) fn of(request: &mut Authorized) -> Option<Self> {
        let upgrade = Upgrade::requested(&request.parts.headers)?;
        Some(Self { upgrade, client: request.parts.extensions.remove()? })
    }
}

impl Slot {
    /// A body that fails at shutdown, so that the client does not take a part for the whole.
    pub(crate) fn body(self, chunks: Chunks) -> Body {
        Body::from_stream(stream::try_unfold((self, chunks), |(slot, mut chunks)| async move {
            let next = slot.stop.run_until_cancelled(chunks.next()).await.ok_or(Abort)?;
            Ok::<_, axum::BoxError>(next.transpose()?.map(|data| (data, (slot, chunks))))
        }))
    }

    pub(crate) fn reply(self, response: Response<Chunks>) -> Reply {
        Reply::Raw(Box::new(response.map(|chunks| self.body(chunks))))
    }

    /// Sends `outgoing` to the backend. If that switches protocols, so does the client's connection.
    pub(crate) async fn upgrade(
        self,
        request: &mut Authorized,
        Upgrading { upgrade, client }: Upgrading,
        backend: &Backend,
        outgoing: Request<()>,
    ) -> Result<Reply, Error> {
        let switched = match Box::pin(upgrade.ask(backend, outgoing)).await? {
            Answer::Switched(switched) => switched,
            Answer::Refused(response) => return Ok(self.reply(chunks(response))),
        };
        let response = switched.response().map(|()| Body::empty());
        let (record, code) = (Arc::clone(&request.record), response.status().as_u16());
        let watching = record.watching.lock().take();
        request.connection.continue_with(async move {
            let _counted = watching.map(|watching| watching.answered(code));
            // The upgrade fails if the client disconnects before it gets the response.
            if let Ok(client) = client.await {
                self.stop.run_until_cancelled(Box::pin(switched.join(TokioIo::new(client)))).await;
            }
            // Dropping the record reports the end of the stream to the audit log.
            drop((self, record));
        });
        Ok(Reply::Handshake(Box::new(response)))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_slot_is_free_again_when_its_body_is_dropped() {
        let relays = Relays::new(CancellationToken::new());
        let open = || relays.slot().unwrap().body(stream::pending().boxed());
        let mut bodies: Vec<_> = (0..STREAMS_MAX).map(|_| open()).collect();
        assert!(matches!(relays.slot(), Err(Failure::TooManyRequests { .. })));
        bodies.pop();
        assert!(relays.slot().is_ok());
    }
}
